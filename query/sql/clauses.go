package sql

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
