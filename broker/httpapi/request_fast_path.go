package httpapi

import "github.com/alluviumdb/alluvium/internal/json/jsontext"

// parseRequestFast parses the common request body: an object with only "sql" and "queryOptions",
// both unescaped ASCII strings. It returns false for any other body, which needs the much slower
// encoding/json.
func parseRequestFast(body []byte, req *request) bool {
	i := jsontext.SkipSpace(body, 0)
	for sep := byte('{'); ; sep = ',' {
		if i == len(body) || body[i] != sep {
			return false
		}
		key, at := plainText(body, jsontext.SkipSpace(body, i+1))
		at = jsontext.SkipSpace(body, at)
		if key == nil || at == len(body) || body[at] != ':' {
			return false
		}
		value, end := plainText(body, jsontext.SkipSpace(body, at+1))
		if value == nil {
			return false
		}
		switch string(key) {
		case `"sql"`:
			req.SQL = string(value[1 : len(value)-1])
		case `"queryOptions"`:
			req.QueryOptions = value
		default:
			return false
		}
		if i = jsontext.SkipSpace(body, end); i < len(body) && body[i] == '}' {
			return jsontext.SkipSpace(body, i+1) == len(body)
		}
	}
}

// plainText returns the JSON string at b[i:], including its quotes, and its end. It returns nil
// unless the string is unescaped printable ASCII.
func plainText(b []byte, i int) (text []byte, end int) {
	if i >= len(b) || b[i] != '"' {
		return nil, i
	}
	for end = i + 1; end < len(b); end++ {
		switch c := b[end]; {
		case c == '"':
			return b[i : end+1], end + 1
		case c < ' ', c >= 0x7f, c == '\\':
			return nil, end
		}
	}
	return nil, end
}
