package sql

import "strings"

// Ident is an identifier as it was written. An unquoted identifier keeps its original spelling,
// whereas the syntax tree folds it to lower case and truncates it to 63 bytes. A quoted identifier
// has its quotes removed.
type Ident struct {
	Name   string
	Quoted bool
}

// Idents reads the dotted name at byte offset loc, which is the location of a column or table
// reference. It returns nil if there is no name at loc, or if the name uses Unicode escapes
// (U&"…").
func (s *Statement) Idents(loc int) []Ident {
	text := s.source()
	if loc < 0 || loc >= len(text) {
		return nil
	}
	var out []Ident
	sc := scanner{text: text, pos: loc}
	for {
		t := sc.next()
		id, ok := readIdent(text[t.start:t.end], t.kind)
		if !ok {
			return out
		}
		out = append(out, id)
		if sc.next().kind != '.' {
			return out
		}
	}
}

// DollarAt reports whether the last part of the dotted name at byte offset loc begins with a $
// that is not quoted, as Pinot's virtual columns do. The tree has an underscore there.
func (s *Statement) DollarAt(loc int) bool {
	text := s.source()
	if loc < 0 || loc >= len(text) {
		return false
	}
	for sc := (scanner{text: text, pos: loc}); ; {
		t := sc.next()
		if t.kind != tokWord && t.kind != tokQuoted {
			return text[t.start:t.end] == "$"
		}
		if sc.next().kind != '.' {
			return false
		}
	}
}

func readIdent(text string, kind tokenKind) (Ident, bool) {
	switch {
	case kind == tokWord:
		return Ident{Name: text}, true
	case kind == tokQuoted && text[0] == '"' && len(text) >= 2:
		return Ident{Name: strings.ReplaceAll(text[1:len(text)-1], `""`, `"`), Quoted: true}, true
	}
	return Ident{}, false
}

// AliasSpelling returns the original spelling of an output column's alias. loc is the start of the
// output expression, and folded is the case-folded alias from the syntax tree.
func (s *Statement) AliasSpelling(loc int, folded string) string {
	text := s.source()
	if loc < 0 || loc >= len(text) {
		return folded
	}
	sc := scanner{text: text, pos: loc}
	found := folded
	for depth := 0; ; {
		t := sc.next()
		switch t.kind {
		case tokEnd, ';':
			return found
		case '(', '[':
			depth++
		case ')', ']':
			if depth--; depth < 0 {
				return found
			}
		case ',':
			if depth == 0 {
				return found
			}
		case tokWord, tokQuoted:
			if depth > 0 {
				continue
			}
			if ahead := sc; sc.is(t, "as") && ahead.next().kind == tokString {
				return folded // Pinot's AS 'name' is not case-folded
			}
			if sc.is(t, "from") && depth == 0 && found != folded {
				return found
			}
			if id, ok := readIdent(text[t.start:t.end], t.kind); ok && strings.EqualFold(id.Name, folded) {
				found = strings.Clone(id.Name) // the column can outlive the text
				if sc.endsTarget() {
					return found
				}
			}
		}
	}
}

// endsTarget reports whether the next token ends an output expression.
func (s *scanner) endsTarget() bool {
	ahead := *s
	t := ahead.next()
	switch t.kind {
	case tokEnd, ',', ')', ';':
		return true
	case tokWord:
		for _, w := range [...]string{"from", "where", "group", "having", "order", "limit", "offset", "union", "window", "fetch", "into"} {
			if ahead.is(t, w) {
				return true
			}
		}
	}
	return false
}
