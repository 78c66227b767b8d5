package sql

import (
	"strconv"
	"strings"
	"unicode/utf8"
)

// Unescape converts SQL written for standard_conforming_strings = off to the form that Parse
// accepts, by decoding backslash escapes in plain literals. Shortened literals are followed by
// spaces, so token offsets are preserved.
func Unescape(text string) string {
	if strings.IndexByte(text, '\\') < 0 {
		return text
	}
	out := []byte(text)
	s := scanner{text: text}
	for {
		s.pos = skipSpace(text, s.pos)
		if s.pos >= len(text) {
			return string(out)
		}
		if text[s.pos] != '\'' {
			s.next()
			continue
		}
		start := s.pos
		s.pos = endOfQuoted(text, start, true)
		unescape(out[start:s.pos])
	}
}

// unescape decodes the backslash escapes of a string literal in place. lit includes the quotes, and
// is padded with spaces to keep its length.
func unescape(lit []byte) {
	if len(lit) < 2 || lit[len(lit)-1] != '\'' {
		return // unterminated literal; the parser reports it
	}
	from := string(lit[1 : len(lit)-1])
	to := lit[:1]
	for len(from) > 0 {
		if from[0] != '\\' || len(from) == 1 {
			to = append(to, from[0])
			from = from[1:]
			continue
		}
		r, n, isByte := escape(from)
		from = from[n:]
		switch {
		case r == '\'':
			to = append(to, '\'', '\'')
		case isByte:
			to = append(to, byte(r))
		default:
			to = utf8.AppendRune(to, r)
		}
	}
	to = append(to, '\'')
	for i := len(to); i < len(lit); i++ {
		lit[i] = ' '
	}
}

// escape reads an escape and returns the character or byte that it stands for, and its length.
func escape(s string) (r rune, n int, isByte bool) {
	switch c := s[1]; c {
	case 'b':
		return '\b', 2, true
	case 'f':
		return '\f', 2, true
	case 'n':
		return '\n', 2, true
	case 'r':
		return '\r', 2, true
	case 't':
		return '\t', 2, true
	case 'x':
		if r, n := digits(s[2:], 16, 1, 2); n > 0 {
			return r, 2 + n, true
		}
	case 'u':
		if r, n := digits(s[2:], 16, 4, 4); n > 0 {
			return r, 2 + n, false
		}
	case 'U':
		if r, n := digits(s[2:], 16, 8, 8); n > 0 {
			return r, 2 + n, false
		}
	case '0', '1', '2', '3', '4', '5', '6', '7':
		r, n := digits(s[1:], 8, 1, 3)
		return r & 0xff, 1 + n, true
	}
	return rune(s[1]), 2, true
}

// digits parses a number whose digit count is in [least, most]. n is 0 on failure.
func digits(s string, base, least, most int) (r rune, n int) {
	for n < most && n < len(s) {
		if _, err := strconv.ParseUint(s[n:n+1], base, 8); err != nil {
			break
		}
		n++
	}
	if n < least {
		return 0, 0
	}
	x, _ := strconv.ParseUint(s[:n], base, 32) // validated above
	return rune(x), n
}
