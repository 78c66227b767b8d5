package dashboard

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Bind replaces filter references such as {region} with positional parameters, and returns the
// filter names in parameter order. It pads with spaces to preserve error positions, and skips
// string literals, quoted identifiers and comments. Values are never interpolated into the SQL.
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
			return "", nil, errors.New("positional parameters such as $1 are not supported in dashboard queries: use {name} to refer to a filter")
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

// skip returns the end of the string literal, quoted identifier or comment at i, or i if there is
// none. An unterminated token extends to the end of sql.
func skip(sql string, i int) int {
	rest := sql[i:]
	switch {
	case rest[0] == '\'':
		escapes := i > 0 && (sql[i-1] == 'e' || sql[i-1] == 'E') && (i == 1 || !isWord(sql[i-2]))
		return i + quotedLen(rest, escapes)
	case rest[0] == '"':
		return i + quotedLen(rest, false)
	case strings.HasPrefix(rest, "--"):
		if n := strings.IndexAny(rest, "\r\n"); n >= 0 {
			return i + n
		}
		return len(sql)
	case strings.HasPrefix(rest, "/*"):
		return i + commentLen(rest)
	case rest[0] == '$' && (i == 0 || !isWord(sql[i-1])):
		return i + dollarQuotedLen(rest)
	}
	return i
}

// quotedLen returns the length of the quoted token that starts s. A doubled quote is treated as the
// boundary of two adjacent tokens.
func quotedLen(s string, escapes bool) int {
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

// commentLen returns the length of a block comment, which may be nested.
func commentLen(s string) int {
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

// dollarQuotedLen returns the length of the dollar-quoted string that starts s, or 0.
func dollarQuotedLen(s string) int {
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

// isWord reports whether c may appear in an identifier. All non-ASCII bytes may.
func isWord(c byte) bool {
	return isDigit(c) || c == '_' || 'a' <= c|0x20 && c|0x20 <= 'z' || c >= 0x80
}
