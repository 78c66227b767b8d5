package sql

import "strings"

// Shape returns a statement fingerprint, with constants, comments and extra whitespace removed:
//
//	SELECT a FROM t WHERE b IN (1, 2) -- x   ->   SELECT a FROM t WHERE b IN (?…)
//
// It is purely lexical, so it also works on statements that do not parse.
func Shape(text string) string {
	s := shaper{in: text}
	s.out.Grow(len(text))
	for s.at < len(text) {
		s.next()
	}
	return strings.TrimSpace(s.out.String())
}

type shaper struct {
	in   string
	at   int
	out  strings.Builder
	last string // the token that was written last, "" for none
	// constants is the length of the current comma-separated list of constants.
	constants int
	commas    int // commas since the last constant
	space     bool
}

// next consumes one token.
func (s *shaper) next() {
	rest := s.in[s.at:]
	switch c := rest[0]; {
	case c == ' ' || c == '\t' || c == '\n' || c == '\r':
		s.at++
		s.space = true
	case strings.HasPrefix(rest, "--"):
		s.at += upTo(rest, "\n")
		s.space = true
	case strings.HasPrefix(rest, "/*"):
		s.at += 2 + upTo(rest[2:], "*/")
		s.space = true
	case c == '\'':
		s.at += quotedEnd(rest, '\'', !s.space && strings.EqualFold(s.last, "E"))
		s.constant()
	case c == '"':
		n := quotedEnd(rest, '"', false)
		s.write(rest[:n])
		s.at += n
	case c == '$' && dollarTag(rest) > 0:
		n := dollarTag(rest)
		s.at += n + upTo(rest[n:], rest[:n])
		s.constant()
	case c == '$': // a parameter
		n := 1 + digitsEnd(rest[1:])
		s.write(rest[:n])
		s.at += n
	case c >= '0' && c <= '9':
		s.at += numberEnd(rest)
		s.constant()
	case c == ',':
		s.at++
		s.commas++
		if s.constants == 0 {
			s.write(",")
		}
	default:
		n := 1
		if wordByte(c) {
			for n < len(rest) && (wordByte(rest[n]) || rest[n] == '$') {
				n++
			}
		}
		s.write(rest[:n])
		s.at += n
	}
}

// upTo returns the offset after the first occurrence of stop, or len(s).
func upTo(s, stop string) int {
	if i := strings.Index(s, stop); i >= 0 {
		return i + len(stop)
	}
	return len(s)
}

func wordByte(c byte) bool {
	return c == '_' || c >= '0' && c <= '9' || c|0x20 >= 'a' && c|0x20 <= 'z' || c >= 0x80
}

// quotedEnd returns the length of a quoted token. It skips doubled quotes and, if escapes is true,
// backslash escapes.
func quotedEnd(s string, quote byte, escapes bool) int {
	for i := 1; i < len(s); i++ {
		switch {
		case escapes && s[i] == '\\':
			i++
		case s[i] != quote:
		case i+1 < len(s) && s[i+1] == quote:
			i++
		default:
			return i + 1
		}
	}
	return len(s)
}

// dollarTag returns the length of an opening $tag$, 0 if there is none.
func dollarTag(s string) int {
	for i := 1; i < len(s); i++ {
		if s[i] == '$' {
			return i + 1
		}
		if !wordByte(s[i]) || i == 1 && s[i] >= '0' && s[i] <= '9' {
			return 0
		}
	}
	return 0
}

func digitsEnd(s string) int {
	n := 0
	for n < len(s) && s[n] >= '0' && s[n] <= '9' {
		n++
	}
	return n
}

func numberEnd(s string) int {
	n := 1
	for n < len(s) && (wordByte(s[n]) || s[n] == '.' || (s[n] == '-' || s[n] == '+') && s[n-1]|0x20 == 'e') {
		n++
	}
	return n
}

// constant writes a placeholder, collapsing lists of constants.
func (s *shaper) constant() {
	if s.constants > 0 && s.commas > 0 {
		if s.constants == 1 {
			s.out.WriteString("…")
		}
		s.constants++
		s.commas, s.space = 0, false
		return
	}
	s.write("?")
	s.constants = 1
}

// write appends a token to the fingerprint. A comma after a constant is held back in case the list
// of constants continues, so write emits that comma first.
func (s *shaper) write(token string) {
	if s.constants > 0 && s.commas > 0 {
		s.out.WriteByte(',')
		s.last = ","
	}
	s.constants, s.commas = 0, 0
	if s.space && s.last != "" && s.last != "(" && token != ")" && token != "," {
		s.out.WriteByte(' ')
	}
	s.space = false
	s.out.WriteString(token)
	s.last = token
}
