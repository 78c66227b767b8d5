package sql

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// storesExpressions reports whether a statement can have expressions, such as CHECK constraints or the
// filter of COPY, that are kept as the deparsed text of their syntax trees. Long constant lists must stay
// in such a tree, or they would be missing from that text.
func storesExpressions(raw *pg.RawStmt) bool {
	switch raw.Stmt.GetNode().(type) {
	case *pg.Node_CreateStmt, *pg.Node_AlterTableStmt, *pg.Node_IndexStmt, *pg.Node_CreateFunctionStmt:
		return true
	}
	found := raw.Stmt.GetCopyStmt().GetWhereClause() != nil
	Walk(raw.Stmt, func(n *pg.Node) {
		found = found || n.GetInsertStmt().GetOnConflictClause().GetInfer().GetWhereClause() != nil
	})
	return found
}

// Expression is a stored expression, such as a CHECK constraint, with its complete syntax tree.
type Expression struct {
	stmt *Statement
}

// An expression is parsed as the only target of a SELECT. The newline ends a trailing comment.
const expressionPrefix, expressionSuffix = "SELECT (", "\n)"

// ParseExpression parses one expression. With pinot set it also accepts Pinot's syntax.
func ParseExpression(text string, pinot bool) (*Expression, error) {
	query := expressionPrefix + text + expressionSuffix
	list, err := parseText(query, pinot, false, &parseWork{text: query})
	if err != nil {
		return nil, err
	}
	if len(list) != 1 || !Balanced(text) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "expected a single expression: %s", text)
	}
	return &Expression{&list[0]}, nil
}

// Root returns the syntax tree, which the caller must not modify.
func (e *Expression) Root() *pg.Node { return e.stmt.Node }

// Walk calls visit for n and every node below it, parents first.
func Walk(n *pg.Node, visit func(*pg.Node)) {
	var walk func(protoreflect.Message)
	walk = func(m protoreflect.Message) {
		if n, ok := m.Interface().(*pg.Node); ok {
			visit(n)
		}
		EachChild(m, walk)
	}
	walk(n.ProtoReflect())
}

// Spelling returns the parts of a column reference as they were written.
func (e *Expression) Spelling(c *pg.ColumnRef) []Ident {
	if ids := e.stmt.Idents(int(c.Location)); len(ids) == len(c.Fields) {
		return ids
	}
	ids := make([]Ident, len(c.Fields))
	for i, field := range c.Fields {
		ids[i] = Ident{Name: field.GetString_().GetSval(), Quoted: true}
	}
	return ids
}

// Edit replaces the source text of a node: a number of tokens, starting at the node's location.
type Edit struct {
	Location int32
	Tokens   int
	Text     string
}

// Apply returns the text of the expression with the edits made. The rest of the text is preserved
// byte for byte.
func (e *Expression) Apply(edits []Edit) string {
	return applyEdits(strings.TrimSuffix(e.stmt.Text, expressionSuffix), len(expressionPrefix), edits)
}

// Apply is like Expression.Apply for a statement that was parsed from a text of its own.
func (s *Statement) Apply(edits []Edit) string { return applyEdits(s.Text, 0, edits) }

// applyEdits returns text[from:] with the edits made. Their locations are offsets into text.
func applyEdits(text string, from int, edits []Edit) string {
	slices.SortFunc(edits, func(a, b Edit) int { return int(a.Location - b.Location) })
	var out strings.Builder
	done := from
	for _, edit := range edits {
		start := int(edit.Location)
		if start < done {
			// Skip a duplicate edit. Syntax that the parser expands, such as a period predicate,
			// can put the same source text in the tree twice.
			continue
		}
		scan := scanner{text: text, pos: start}
		for range edit.Tokens {
			if scan.next().kind == tokString {
				scan.skipStringSuffix()
			}
		}
		out.WriteString(text[done:start])
		out.WriteString(edit.Text)
		done = scan.pos
	}
	out.WriteString(text[done:])
	return out.String()
}

// skipStringSuffix skips the tokens that belong to the preceding string literal: its continuations on
// later lines, and a UESCAPE clause.
func (s *scanner) skipStringSuffix() {
	for ahead := *s; ; *s = ahead {
		if t := ahead.next(); t.kind != tokString && !ahead.is(t, "uescape") {
			return
		}
	}
}
