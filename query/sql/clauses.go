package sql

import "strconv"

// DefiningQuery returns the text of the query of CREATE TABLE AS or CREATE MATERIALIZED VIEW,
// without the WITH [NO] DATA clause.
func (s *Statement) DefiningQuery() string {
	c := s.Node.GetCreateTableAsStmt()
	inner := s.Inner(c.Query, "as")
	text := inner.Text[inner.Offset:inner.End]
	// The tree records neither where the query ends nor an explicit WITH DATA. WITH is a reserved
	// word, so a query cannot end with these tokens.
	toks, clause := tokens(text), 2
	if c.Into.SkipData {
		clause = 3
	}
	if n := len(toks); n > clause && isWord(text, toks[n-clause], "with") && isWord(text, toks[n-1], "data") {
		return text[:toks[n-clause-1].end]
	}
	return text
}

// QueryOffset returns the byte offset of the first statement after the SET statements that begin a
// text in Pinot's dialect. It returns 0 if there is no such statement or the text does not parse.
func QueryOffset(text string) int {
	// Ignore a syntax error here. It is reported when the text is executed.
	list, _ := Parse(text, true)
	for i := range list {
		if list[i].Node.GetVariableSetStmt() == nil {
			return list[i].Offset
		}
	}
	return 0
}

// WithDefaultLimit adds a LIMIT clause to a query in Pinot's dialect unless the outermost query has
// one. A text that does not parse is returned unchanged.
func WithDefaultLimit(text string, limit int64) string {
	// Ignore a syntax error here. It is reported when the text is executed.
	list, _ := Parse(text, true)
	for i := range list {
		stmt := &list[i]
		query := stmt.Node.GetSelectStmt()
		if query == nil || query.LimitCount != nil {
			continue
		}
		own := text[stmt.Offset:stmt.End]
		toks := tokens(own)
		last := len(toks) - 1
		for k := 1; k < last; k++ {
			// LIMIT must be inserted before Pinot's OPTION (…) suffix.
			if isWord(own, toks[k], "option") && closing(toks, k+1) == last && len(stmt.Options) > 0 {
				last = k - 1
			}
		}
		end := stmt.Offset + toks[last].end
		return text[:end] + " LIMIT " + strconv.FormatInt(limit, 10) + text[end:]
	}
	return text
}
