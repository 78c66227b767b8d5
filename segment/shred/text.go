package shred

import (
	"bytes"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/json/jsonb"
	"github.com/alluviumdb/alluvium/segment"
)

// The scanners in this file read canonical jsonb text. They accept objects and strings only in the
// exact form that the assembler prints, which makes shredding lossless. Arrays and numbers are
// opaque. A position of -1 means that the text is not canonical.

// scanString decodes the string that starts at s[i]. The result aliases s unless it has escapes.
func scanString(s []byte, i int) (text []byte, end int) {
	end, _ = jsonb.SkipUnescaped(s, i+1)
	text = s[i+1 : end : end]
	for end < len(s) && s[end] == '\\' {
		b, size := unescape(s[end:])
		if size == 0 {
			return nil, -1
		}
		i = end + size
		end, _ = jsonb.SkipUnescaped(s, i)
		text = append(append(text, b), s[i:end]...)
	}
	if end == len(s) || s[end] != '"' {
		return nil, -1
	}
	return text, end + 1
}

// unescape decodes the escape at the start of s. size is 0 if the escape is not canonical.
func unescape(s []byte) (b byte, size int) {
	const letters, escaped = `"\bfnrt`, "\"\\\b\f\n\r\t"
	if len(s) >= 2 {
		if k := strings.IndexByte(letters, s[1]); k >= 0 {
			return escaped[k], 2
		}
	}
	if len(s) >= 6 && string(s[:4]) == `\u00` && s[4]-'0' <= 1 {
		low := strings.IndexByte("0123456789abcdef", s[5])
		if b = (s[4]-'0')<<4 | byte(low); low >= 0 && strings.IndexByte(escaped, b) < 0 {
			return b, 6
		}
	}
	return 0, 0
}

// appendQuoted is the inverse of scanString.
func appendQuoted(dst, text []byte) []byte {
	if end, _ := jsonb.SkipUnescaped(text, 0); end < len(text) {
		return jsonb.AppendString(dst, string(text))
	}
	return append(append(append(dst, '"'), text...), '"')
}

// skipValue returns the end of the value that starts at s[start].
func skipValue(s []byte, start int) int {
	depth, i := 0, start
scan:
	for ; i < len(s); i++ {
		switch s[i] {
		case '"':
			for i, _ = jsonb.SkipUnescaped(s, i+1); i+1 < len(s) && s[i] == '\\'; {
				i, _ = jsonb.SkipUnescaped(s, i+2)
			}
			if i == len(s) || s[i] != '"' {
				return -1
			}
		case '{', '[':
			depth++
		case '}', ']':
			if depth == 0 {
				break scan
			}
			depth--
		case ',', ' ', '\n', '\t', '\r':
			if depth == 0 {
				break scan
			}
		}
	}
	if depth > 0 || i == start {
		return -1
	}
	return i
}

// memberScanner iterates over an object. After each call to next, pos is the start of the member's
// value, and the caller must set it to the end of that value or to -1.
type memberScanner struct {
	text []byte
	pos  int // initially the position after the opening brace
	key  []byte
}

// next reads a key. If it returns false, pos is the end of the object or -1. Keys must ascend, which
// rules out duplicates.
func (m *memberScanner) next() bool {
	s, i := m.text, m.pos
	m.pos = -1
	if i < 0 || i == len(s) {
		return false
	}
	if s[i] == '}' {
		m.pos = i + 1
		return false
	}
	if m.key != nil {
		if !separatorAt(s, i, ',') {
			return false
		}
		i += 2
	}
	if s[i] != '"' {
		return false
	}
	key, end := scanString(s, i)
	if end < 0 || !separatorAt(s, end, ':') || m.key != nil && compareKeys(m.key, key) >= 0 {
		return false
	}
	m.key, m.pos = key, end+2
	return true
}

// separatorAt reports whether s[i:] starts with b, a space and at least one more byte.
func separatorAt(s []byte, i int, b byte) bool { return i+2 < len(s) && s[i] == b && s[i+1] == ' ' }

func compareKeys(a, b []byte) int {
	if len(a) != len(b) {
		return len(a) - len(b)
	}
	return bytes.Compare(a, b)
}

// Find returns the text of the value at a path of doc, or nil if the path is missing.
func Find(doc []byte, keys []string) []byte {
	value, ok := findCanonical(doc, keys)
	if !ok {
		if doc, err := jsonb.Canonical(doc); err == nil {
			value, _ = findCanonical(doc, keys)
		}
	}
	return value
}

func findCanonical(doc []byte, keys []string) (value []byte, ok bool) {
	if len(doc) == 0 {
		return nil, true
	}
	value, end := findAt(doc, 0, keys)
	if end != len(doc) {
		return nil, false
	}
	return value, true
}

// findAt searches the value that starts at s[i], and also returns the end of that value.
func findAt(s []byte, i int, keys []string) (value []byte, end int) {
	if len(keys) == 0 || s[i] != '{' {
		if end = skipValue(s, i); end >= 0 && len(keys) == 0 {
			value = s[i:end]
		}
		return value, end
	}
	m := memberScanner{text: s, pos: i + 1}
	for m.next() {
		if string(m.key) == keys[0] {
			value, m.pos = findAt(s, m.pos, keys[1:])
		} else {
			m.pos = skipValue(s, m.pos)
		}
	}
	return value, m.pos
}

// Value is a JSON value in the form that a sub-column stores.
type Value struct {
	Type    segment.JSONType
	text    []byte
	integer int64
}

// ParseValue decodes a non-nil result of Find. ok is false if the text is not canonical.
func ParseValue(text []byte) (v Value, ok bool) {
	v, end := scanValue(text, 0)
	return v, end == len(text)
}

func scanValue(s []byte, i int) (v Value, end int) {
	if s[i] == '"' {
		v.text, end = scanString(s, i)
		return v, end
	}
	if end = skipValue(s, i); end < 0 {
		return v, end
	}
	return unquotedValue(s[i:end]), end
}

// unquotedValue classifies the text of a value that is not a string.
func unquotedValue(text []byte) Value {
	v := Value{text: text}
	switch {
	case text[0] == '{':
		v.Type = segment.JSONObject
	case text[0] == '[':
		v.Type = segment.JSONArray
	case string(v.text) == "null":
		v.Type = segment.JSONNull
	case string(v.text) == "true", string(v.text) == "false":
		v.Type = segment.JSONBool
	default:
		v.Type = segment.JSONNumber
		if x, ok := parseInt(v.text); ok {
			v.Type, v.integer = segment.JSONInt, x
		}
	}
	return v
}

// parseInt accepts exactly the output of strconv.AppendInt.
func parseInt(text []byte) (x int64, ok bool) {
	const maxDigits = 19
	digits, negative := bytes.CutPrefix(text, []byte("-"))
	if len(digits) == 0 || len(digits) > maxDigits || digits[0] == '0' && len(text) > 1 {
		return 0, false
	}
	for _, b := range digits {
		if b-'0' > 9 {
			return 0, false
		}
		x = x*10 + int64(b-'0')
	}
	if negative {
		x = -x
	}
	return x, x < 0 == negative // 19 digits fit a uint64, so an overflow flips the sign
}

// AppendTo appends v to a vector of type v.Type.ColumnType().
func (v *Value) AppendTo(dst *column.Vector) {
	switch v.Type {
	case segment.JSONInt:
		dst.Int64s, dst.N = append(dst.Int64s, v.integer), dst.N+1
	case segment.JSONBool:
		dst.Bools, dst.N = append(dst.Bools, v.text[0] == 't'), dst.N+1
	default:
		dst.AppendBytes(v.text)
	}
}

// appendText appends row i of a sub-column as JSON.
func appendText(dst []byte, t segment.JSONType, v *column.Vector, i int) []byte {
	switch t {
	case segment.JSONString:
		return appendQuoted(dst, v.Bytes(i))
	case segment.JSONInt:
		return strconv.AppendInt(dst, v.Int64s[i], 10)
	case segment.JSONBool:
		return strconv.AppendBool(dst, v.Bools[i])
	}
	return append(dst, v.Bytes(i)...)
}
