package dashboard

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Bind makes parameters of the filters in a query: {region} becomes $1, filled up with spaces
// so that places in errors stay true. It returns the names by number. Only what stands in the
// query itself counts, not what is in its texts, names and comments; values never become a
// part of the text.
func Bind(sql string) (string, []string, error) {
	var out strings.Builder
	var names []string
	for i := 0; i < len(sql); {
		if end := skip(sql, i); end > i {
			out.WriteString(sql[i:end])
			i = end
			continue
		}
		switch {
		case sql[i] == '$' && i+1 < len(sql) && isDigit(sql[i+1]) && (i == 0 || !isWord(sql[i-1])):
			return "", nil, errors.New("use {name} to refer to a filter; $1 is not supported")
		case sql[i] != '{':
			out.WriteByte(sql[i])
			i++
			continue
		}
		length := strings.IndexByte(sql[i:], '}') + 1
		if length == 0 || !filterName.MatchString(sql[i+1:i+length-1]) {
			return "", nil, fmt.Errorf(`"{" at byte %d must be followed by a filter name and "}"`, i+1)
		}
		name := sql[i+1 : i+length-1]
		n := slices.Index(names, name)
		if n < 0 {
			n = len(names)
			names = append(names, name)
		}
		parameter := "$" + strconv.Itoa(n+1)
		out.WriteString(parameter + strings.Repeat(" ", max(0, length-len(parameter))))
		i += length
	}
	return out.String(), names, nil
}

// skip returns the end of the text, quoted name or comment that begins at i; i if none does.
// What is not closed goes to the end.
func skip(sql string, i int) int {
	rest := sql[i:]
	switch {
	case rest[0] == '\'':
		escapes := i > 0 && (sql[i-1] == 'e' || sql[i-1] == 'E') && (i == 1 || !isWord(sql[i-2]))
		return i + quoted(rest, escapes)
	case rest[0] == '"':
		return i + quoted(rest, false)
	case strings.HasPrefix(rest, "--"):
		if n := strings.IndexAny(rest, "\r\n"); n >= 0 {
			return i + n
		}
		return len(sql)
	case strings.HasPrefix(rest, "/*"):
		return i + comment(rest)
	case rest[0] == '$' && (i == 0 || !isWord(sql[i-1])):
		return i + dollars(rest)
	}
	return i
}

// quoted returns the length of what begins with a quote. A doubled quote ends it and begins
// the next, which comes to the same.
func quoted(s string, escapes bool) int {
	for i := 1; i < len(s); i++ {
		switch {
		case escapes && s[i] == '\\':
			i++
		case s[i] == s[0]:
			return i + 1
		}
	}
	return len(s)
}

// comment returns the length of a comment, in which others may lie.
func comment(s string) int {
	depth := 0
	for i := 0; i+1 < len(s); i++ {
		switch s[i : i+2] {
		case "/*":
			depth++
			i++
		case "*/":
			depth--
			i++
			if depth == 0 {
				return i + 1
			}
		}
	}
	return len(s)
}

// dollars returns the length of a text between $tag$ and $tag$, 0 if none begins.
func dollars(s string) int {
	end := strings.IndexByte(s[1:], '$') + 2
	if end < 2 || len(s) > 1 && isDigit(s[1]) || strings.IndexFunc(s[1:end-1], func(r rune) bool { return r < 0x80 && !isWord(byte(r)) }) >= 0 {
		return 0
	}
	if n := strings.Index(s[end:], s[:end]); n >= 0 {
		return end + n + end
	}
	return len(s)
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// isWord tells whether a byte may stand in a name. All bytes of other scripts may.
func isWord(c byte) bool {
	return isDigit(c) || c == '_' || 'a' <= c|0x20 && c|0x20 <= 'z' || c >= 0x80
}
