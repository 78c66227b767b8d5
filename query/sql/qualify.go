package sql

import (
	"slices"
	"strings"
)

// qualifyClause locates a QUALIFY clause in the SQL text.
type qualifyClause struct {
	target     int // offset of the first item of the select list
	at         int // offset of the QUALIFY keyword
	start, end int // byte range of the condition
}

// wordsAfterAlias are keywords that can follow an alias or a column name. If one follows the word
// "qualify", that word is an identifier and not the QUALIFY keyword.
var wordsAfterAlias = []string{
	"from", "where", "group", "having", "window", "order", "limit", "offset", "fetch", "for", "union", "intersect", "except",
	"join", "inner", "left", "right", "full", "cross", "natural", "on", "using", "as", "and", "or", "is", "in", "like", "ilike", "between", "tablesample",
}

// wordsBeforeName are the keywords that must be followed by an expression or a name.
var wordsBeforeName = []string{
	"select", "distinct", "all", "as", "from", "join", "by", "where", "having", "on", "and", "or", "not", "case", "when", "then",
	"else", "in", "is", "like", "ilike", "between", "limit", "offset", "update", "into", "table", "set", "returning", "with",
}

// endsOfQualify are the keywords that can follow a QUALIFY condition.
var endsOfQualify = []string{"window", "order", "limit", "offset", "fetch", "for", "union", "intersect", "except", "option"}

// qualify records a QUALIFY clause. Its condition is parsed later, after nested extensions are
// handled.
func qualify(s *source, toks []token, i int) (int, error) {
	word := func(k int) string { return strings.ToLower(s.text[toks[k].start:toks[k].end]) }
	if i == 0 || i+1 == len(toks) {
		return 0, nil
	}
	switch next := toks[i+1]; {
	case next.kind == tokWord && slices.Contains(wordsAfterAlias, word(i+1)), next.kind == tokOp, strings.IndexByte(",).;[", byte(next.kind)) >= 0:
		return 0, nil
	}
	switch before := toks[i-1]; {
	case before.kind == tokWord && slices.Contains(wordsBeforeName, word(i-1)), before.kind == tokOp, strings.IndexByte(",(.;[", byte(before.kind)) >= 0:
		return 0, nil
	}
	first := s.firstTarget(toks, i)
	if first < 0 {
		return 0, nil
	}
	end, depth := i+1, 0
	for ; end < len(toks); end++ {
		switch t := toks[end]; {
		case t.kind == '(':
			depth++
		case t.kind == ')':
			depth--
		}
		if depth < 0 || depth == 0 && (toks[end].kind == ';' || toks[end].kind == tokWord && slices.Contains(endsOfQualify, word(end))) {
			break
		}
	}
	s.qualifies = append(s.qualifies, qualifyClause{target: toks[first].start, at: toks[i].start, start: toks[i+1].start, end: toks[end-1].end})
	return 1, nil
}

// firstTarget finds the SELECT that contains token i and returns the index of the first token of
// its select list, or -1.
func (s *source) firstTarget(toks []token, i int) int {
	depth := 0
	for i, t := range s.preceding(toks, i) {
		switch {
		case t.kind == ')':
			depth++
		case t.kind == '(':
			if depth--; depth < 0 {
				return -1
			}
		case depth == 0 && isWord(s.text, t, "select"):
			return s.afterDistinct(toks, i+1)
		}
	}
	return -1
}

// afterDistinct skips ALL, DISTINCT and DISTINCT ON (…).
func (s *source) afterDistinct(toks []token, i int) int {
	if isWord(s.text, toks[i], "all") {
		return i + 1
	}
	if !isWord(s.text, toks[i], "distinct") {
		return i
	}
	if i++; !isWord(s.text, toks[i], "on") {
		return i
	}
	depth := 0
	for i++; i < len(toks); i++ {
		switch toks[i].kind {
		case '(':
			depth++
		case ')':
			depth--
		}
		if depth == 0 {
			break
		}
	}
	return i + 1
}

// parseQualifies parses the conditions in reverse order, because they can nest. Each is parsed as a
// WHERE clause at its original offset in a blank string, which preserves locations.
func (s *source) parseQualifies() error {
	const before = "select where "
	for _, q := range slices.Backward(s.qualifies) {
		text, err := s.work.pad(q.start-len(before), before+string(s.parse[q.start:q.end]))
		if err != nil {
			return err
		}
		tree, err := s.parseGrammar(text)
		if err != nil {
			return syntaxError(text, err)
		}
		s.extend(q.target, extension{Kind: extQualify, Start: q.at, End: q.end, Condition: tree.Stmts[0].Stmt.GetSelectStmt().WhereClause})
	}
	return nil
}
