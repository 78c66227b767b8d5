package sql

import pg "github.com/sqlc-dev/oliphant"

// Inner returns the nested statement n, such as the query of a cursor. Its text starts after the
// first top-level occurrence of keyword, or is the content of the first parentheses if keyword is
// "(". Text[Offset:End] is therefore independent of the enclosing statement.
func (s *Statement) Inner(n *pg.Node, keyword string) *Statement {
	out := *s
	out.Node, out.Pattern, out.Constants, out.Shape = n, "", nil, ""
	scan := scanner{text: s.Text[:s.End], pos: s.Offset}
	depth := 0
	for t := scan.next(); t.kind != tokEnd; t = scan.next() {
		switch {
		case t.kind == '(' && keyword == "(" && depth == 0:
			out.Offset = skipSpace(s.Text, t.end)
			depth++
		case t.kind == '(':
			depth++
		case t.kind == ')':
			if depth--; depth == 0 && keyword == "(" {
				out.End = max(t.start, out.Offset)
				return &out
			}
		case depth == 0 && scan.is(t, keyword):
			out.Offset = min(skipSpace(s.Text, t.end), s.End)
			return &out
		}
	}
	return &out
}
