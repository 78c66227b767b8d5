package sql

import (
	"maps"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// This file handles Pinot syntax that PostgreSQL lacks and clients generate: AND(a, b) from Trino,
// AS 'name', COUNT("*") and trailing SET from Grafana, and "default".table from Superset.

// mayBePinotSyntax reports whether two adjacent tokens may belong to Pinot-specific syntax.
func mayBePinotSyntax(text string, a, b token) bool {
	switch b.kind {
	case tokString:
		return isWord(text, a, "as")
	case '.':
		return isDefault(text, a)
	case tokQuoted:
		return text[b.start:b.end] == quotedStar
	case tokWord:
		return isWord(text, b, "user") || isWord(text, b, "minus")
	}
	return b.kind == '(' && b.start == a.end && (isWord(text, a, "and") || isWord(text, a, "or"))
}

// isDefault reports whether t names Pinot's default database.
func isDefault(text string, t token) bool {
	return isWord(text, t, "default") || text[t.start:t.end] == `"default"`
}

// blankDatabase strips the database from default.table and default.table.column.
func (s *source) blankDatabase(toks []token, i int) {
	if i == 0 || i+2 >= len(toks) || toks[i+1].kind != '.' || !isDefault(s.text, toks[i]) {
		return
	}
	if isWord(s.text, toks[i-1], "from") || isWord(s.text, toks[i-1], "join") || toks[i-1].kind != '.' && i+3 < len(toks) && toks[i+3].kind == '.' {
		s.blank(toks[i].start, toks[i+1].end)
	}
}

const quotedStar = `"*"`

// pinotCount rewrites COUNT("*") to COUNT(*).
func pinotCount(s *source, toks []token, i int) (int, error) {
	if !s.pinot || i+2 >= len(toks) || toks[i+1].kind != '(' || s.text[toks[i+2].start:toks[i+2].end] != quotedStar {
		return 0, nil
	}
	copy(s.parse[toks[i+2].start:], " * ")
	return 3, nil
}

// pinotTextAlias rewrites Pinot's single-quoted alias AS 'name' to AS "name".
func pinotTextAlias(s *source, toks []token, i int) (int, error) {
	if !s.pinot || i+2 >= len(toks) || toks[i+1].kind != tokString {
		return 0, nil
	}
	// Match only at the end of a select list item, because CREATE FUNCTION also has a string after
	// AS.
	if toks[i+2].kind != ',' && !s.follows(toks, i+1, "from") {
		return 0, nil
	}
	t := toks[i+1]
	if text := s.text[t.start:t.end]; text[0] != '\'' || strings.Count(text, "'") != 2 || strings.Contains(text, `"`) {
		return 0, nil
	}
	s.parse[t.start], s.parse[t.end-1] = '"', '"'
	return 2, nil
}

// pinotJunction handles Pinot's prefix forms AND(a, b, …) and OR(a, b, …). It makes the grammar
// parse them as function calls, which expandJunctions later converts to Boolean expressions.
func pinotJunction(s *source, toks []token, i int) (int, error) {
	if !s.pinot || i == 0 || i+1 >= len(toks) || toks[i+1].kind != '(' || toks[i+1].start != toks[i].end || !s.precedesExpression(toks[i-1]) {
		return 0, nil
	}
	if s.junctions == nil {
		s.junctions = map[int]pg.BoolExprType{}
	}
	s.junctions[toks[i].start] = pg.BoolExprType_OR_EXPR
	if isWord(s.text, toks[i], "and") {
		s.junctions[toks[i].start] = pg.BoolExprType_AND_EXPR
	}
	s.parse[toks[i].start] = '_'
	return 1, nil
}

// precedesExpression reports whether t can precede an expression but cannot end one.
func (s *source) precedesExpression(t token) bool {
	if t.kind != tokWord {
		return t.kind == '(' || t.kind == ','
	}
	switch strings.ToLower(s.text[t.start:t.end]) {
	case "select", "where", "having", "on", "when", "then", "else", "not", "and", "or":
		return true
	}
	return false
}

// expandJunctions converts the placeholder calls from pinotJunction to boolean expressions.
func (s *source) expandJunctions(m protoreflect.Message) {
	if len(s.junctions) == 0 {
		return
	}
	EachChild(m, s.expandJunctions)
	n, _ := m.Interface().(*pg.Node)
	call := n.GetFuncCall()
	if call == nil || len(call.Args) < 2 || call.AggDistinct || call.AggFilter != nil || call.Over != nil || len(call.AggOrder) > 0 {
		return // left as a call, which the binder rejects as an unknown function
	}
	if op, ok := s.junctions[int(call.Location)]; ok {
		n.Node = &pg.Node_BoolExpr{BoolExpr: &pg.BoolExpr{Boolop: op, Args: call.Args, Location: call.Location}}
	}
}

// pinotUser records an occurrence of USER, which is not reserved in Pinot.
func pinotUser(s *source, _ []token, _ int) (int, error) {
	s.users = s.pinot
	return 0, nil
}

// expandUsers converts USER from a function call to a column reference.
func (s *source) expandUsers(m protoreflect.Message) {
	if !s.users {
		return
	}
	EachChild(m, s.expandUsers)
	n, _ := m.Interface().(*pg.Node)
	if f := n.GetSqlvalueFunction(); f.GetOp() == pg.SQLValueFunctionOp_SVFOP_USER {
		name := &pg.Node{Node: &pg.Node_String_{String_: &pg.String{Sval: "user"}}}
		n.Node = &pg.Node_ColumnRef{ColumnRef: &pg.ColumnRef{Fields: []*pg.Node{name}, Location: f.Location}}
	}
}

// pinotMinus handles the set operator MINUS, a synonym of EXCEPT. EXCEPT is one byte too long to
// replace it in the text, so pinotMinus writes UNION, which has the same precedence, and
// expandMinuses corrects the tree.
func pinotMinus(s *source, toks []token, i int) (int, error) {
	if !s.pinot || i == 0 {
		return 0, nil
	}
	next := i + 1
	for next < len(toks) && toks[next].kind == '(' {
		next++
	}
	startsQuery := slices.ContainsFunc([]string{"select", "values", "with", "all", "distinct"}, func(w string) bool { return s.is(toks, next, w) })
	before := toks[i-1]
	isCall := next > i+1 && (s.precedesExpression(before) || before.kind == tokOp || isWord(s.text, before, "by"))
	if !startsQuery || isCall {
		return 0, nil
	}
	copy(s.parse[toks[i].start:], "union")
	s.minuses = append(s.minuses, toks[i].start)
	return 1, nil
}

// expandMinuses turns the unions that pinotMinus wrote into EXCEPT. A set operation has no
// location, but its operator lies between the locations of its two operands.
func (s *source) expandMinuses(m protoreflect.Message, ranges locationRanges) {
	if len(s.minuses) == 0 {
		return
	}
	EachChild(m, func(child protoreflect.Message) { s.expandMinuses(child, ranges) })
	sel, _ := m.Interface().(*pg.SelectStmt)
	if sel.GetOp() != pg.SetOperation_SETOP_UNION {
		return
	}
	_, after := ranges.of(sel.Larg.ProtoReflect())
	before, _ := ranges.of(sel.Rarg.ProtoReflect())
	if next, _ := slices.BinarySearch(s.minuses, after+1); next < len(s.minuses) && s.minuses[next] < before {
		sel.Op = pg.SetOperation_SETOP_EXCEPT
	}
}

// WithTrailingOptions turns the SET statements after the last query into options of that query. It
// is for Pinot sessions that last for one request, where a trailing SET would have no effect.
func WithTrailingOptions(stmts []Statement) []Statement {
	n := len(stmts)
	if n < 2 || stmts[n-2].Node.GetSelectStmt() == nil && stmts[n-2].Node.GetExplainStmt() == nil {
		return stmts
	}
	key, value, ok := setOption(stmts[n-1].Node)
	if !ok {
		return stmts
	}
	out := slices.Clone(stmts[:n-1])
	query := &out[n-2]
	query.Options = putOption(maps.Clone(query.Options), key, value)
	// If several SET statements follow the query, Parse has attached the earlier ones to the last
	// one as options. Copy those too.
	for k, v := range stmts[n-1].Options {
		if k != key {
			query.Options[k] = v
		}
	}
	return out
}
