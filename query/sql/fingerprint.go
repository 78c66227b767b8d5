package sql

import "strings"

// Shape returns a statement fingerprint, with constants, comments and extra whitespace removed:
//
//	SELECT a FROM t WHERE b IN (1, 2) -- x   ->   SELECT a FROM t WHERE b IN (?…)
//
// It is purely lexical, so it also works on statements that do not parse.
func Shape(text string) string {
	var s shaper
	s.out.Grow(len(text))
	scan, end := scanner{text: text}, 0
	for t := scan.next(); t.kind != tokEnd; t = scan.next() {
		s.space, end = s.space || t.start > end, t.end
		switch t.kind {
		case tokString, tokNumber:
			s.constant()
		case ',':
			if s.commas++; s.constants == 0 {
				s.write(",")
			}
		default:
			s.write(text[t.start:t.end])
		}
	}
	return s.out.String()
}

// shaper builds a fingerprint from tokens.
type shaper struct {
	out  strings.Builder
	last string // the token that was written last, "" for none
	// constants is the length of the current comma-separated list of constants.
	constants int
	commas    int  // commas since the last constant
	space     bool // whitespace or a comment precedes the next token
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
