package sql

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
)

// asOfSnapshot parses AS OF SNAPSHOT 'name'. Directly after a table or its alias, the clause
// applies to that table, and elsewhere to the whole statement. As an exception, a clause that ends
// the statement applies to the whole statement even after a table, unless the statement is a set
// operation.
func asOfSnapshot(s *source, toks []token, i int) (int, error) {
	if i > 0 && toks[i-1].kind == '.' || !s.follows(toks, i, "of", "snapshot") {
		return 0, nil
	}
	if i+3 >= len(toks) || toks[i+3].kind != tokString || s.text[toks[i+3].start] != '\'' {
		return 0, sqlerr.New(sqlerr.SyntaxError, "AS OF SNAPSHOT requires a snapshot name as a string literal").At(toks[i].start).
			WithHint("Use SHOW last_snapshot to get the snapshot of the most recent query.")
	}
	name := toks[i+3]
	e := extension{Kind: extSnapshot, Start: toks[i].start, End: name.end, Text: sqlquote.Unquote(s.text[name.start:name.end])}
	key := e.Start
	if t := s.tableBefore(toks, i); t >= 0 && (!s.ends(toks, i+4) || s.afterSetOperator(toks, i)) {
		key = toks[t].start
	}
	s.extend(key, e)
	return 4, nil
}

func (s *source) ends(toks []token, i int) bool { return i >= len(toks) || toks[i].kind == ';' }

// afterSetOperator reports whether UNION, EXCEPT or INTERSECT precedes token i at the same nesting
// level of the statement.
func (s *source) afterSetOperator(toks []token, i int) bool {
	depth := 0
	for _, t := range s.preceding(toks, i) {
		switch {
		case t.kind == ')':
			depth++
		case t.kind == '(':
			depth--
		case depth == 0 && (isWord(s.text, t, "union") || isWord(s.text, t, "except") || isWord(s.text, t, "intersect")):
			return true
		}
	}
	return false
}

// SnapshotOf returns the name in a table's own AS OF SNAPSHOT clause, or "".
func (s *Statement) SnapshotOf(r *pg.RangeVar) string {
	at := int(r.Location)
	if at < 0 { // a generated table reference has no clause of its own
		return s.DefaultSnapshot()
	}
	if e := s.extensions[at]; e.Kind == extSnapshot && e.Start != at {
		return e.Text
	}
	return ""
}

// DefaultSnapshot returns the name in the statement-wide AS OF SNAPSHOT clause, or "".
func (s *Statement) DefaultSnapshot() string {
	for at, e := range s.extensions {
		if e.Kind == extSnapshot && e.Start == at && at >= s.Offset && at < s.End {
			return e.Text
		}
	}
	return ""
}

// tableBefore returns the first token of the table reference, with optional alias, that directly
// precedes token i, or -1.
func (s *source) tableBefore(toks []token, i int) int {
	name := s.nameBefore(toks, i)
	if name <= 0 {
		return -1
	}
	if s.inFrom(toks, name) {
		return name
	}
	if isWord(s.text, toks[name-1], "as") {
		name--
	}
	if name = s.nameBefore(toks, name); name > 0 && s.inFrom(toks, name) {
		return name
	}
	return -1
}

// nameBefore returns the first token of a name, such as a.b, that ends before token i; -1 if
// none does.
func (s *source) nameBefore(toks []token, i int) int {
	isName := func(k int) bool {
		return k >= 0 &&
			(toks[k].kind == tokQuoted ||
				toks[k].kind == tokWord && !slices.Contains(wordsBeforeName, strings.ToLower(s.text[toks[k].start:toks[k].end])))
	}
	if i--; !isName(i) {
		return -1
	}
	for i > 1 && toks[i-1].kind == '.' && isName(i-2) {
		i -= 2
	}
	return i
}

// inFrom reports whether the name at token i begins an item of FROM.
func (s *source) inFrom(toks []token, i int) bool {
	word := func(k int) string { return strings.ToLower(s.text[toks[k].start:toks[k].end]) }
	switch before := toks[i-1]; {
	case before.kind == tokWord:
		w := word(i - 1)
		return w == "from" || w == "join" || w == "only" || w == "copy" && s.begins(toks, i-1)
	case before.kind != ',' && before.kind != '(':
		return false
	}
	depth := 0
	for k, t := range s.preceding(toks, i) {
		switch {
		case t.kind == ')':
			depth++
		case t.kind == '(':
			depth = max(depth-1, 0)
		case t.kind == tokWord && depth == 0:
			switch word(k) {
			case "from", "join":
				return true
			case "select", "where", "by", "having", "limit", "set", "returning", "values", "distinct", "window", "in", "on":
				return false
			}
		}
	}
	return false
}
