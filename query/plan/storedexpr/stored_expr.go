// Package storedexpr analyzes and edits the expressions stored in table definitions, such as
// defaults and CHECK constraints: it finds their dependencies and renames columns in them.
package storedexpr

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/sql"
)

// A table definition stores its expressions as SQL text. The functions in this file always analyze
// the syntax tree, not the text. A word that merely looks like a column, such as the type in
// ts::date or the field in EXTRACT(year FROM ts), is therefore never mistaken for a column.

// storedColumn is a column reference in a stored expression.
type storedColumn struct {
	ref  *pg.ColumnRef
	name sql.Ident
	key  string // see matchKey
}

// matchKey returns the same string for a column's name and for the references to it. Table columns are matched
// like strings.EqualFold, because no two columns of a table differ only in case.
func matchKey(name string, kind schema.ExpressionKind) string {
	if kind == schema.RecordExpression {
		return name
	}
	return schema.FoldName(name)
}

// storedColumns parses an expression and returns its column references.
func storedColumns(text string, kind schema.ExpressionKind) (*sql.Expression, []storedColumn, error) {
	pinot := kind != schema.ColumnExpression
	e, err := plan.ParseStoredExpression(text, pinot)
	if err != nil {
		return nil, nil, err
	}
	var columns []storedColumn
	units := map[*pg.Node]bool{}
	sql.Walk(e.Root(), func(n *pg.Node) {
		if unit := sqltree.UnitArgument(n.GetFuncCall()); unit != nil && pinot {
			units[unit] = true
		}
		ref := n.GetColumnRef()
		if ref == nil || units[n] {
			return
		}
		parts := e.Spelling(ref)
		name := parts[len(parts)-1]
		if kind == schema.RecordExpression {
			name = sqltree.DottedName(parts)
		}
		columns = append(columns, storedColumn{ref, name, matchKey(name.Name, kind)})
	})
	return e, columns, nil
}

// ReferencedFields returns the positions, in ascending order, of the fields that expressions of
// kind schema.ColumnExpression refer to. A text that does not parse refers to no field.
func ReferencedFields(s *schema.Schema, texts ...string) []int {
	referenced := map[string]bool{}
	for _, text := range texts {
		_, columns, _ := storedColumns(text, schema.ColumnExpression)
		for _, c := range columns {
			referenced[c.key] = true
		}
	}
	var fields []int
	for i := 0; i < len(s.Fields) && len(referenced) > 0; i++ {
		if referenced[matchKey(s.Fields[i].Name, schema.ColumnExpression)] {
			fields = append(fields, i)
		}
	}
	return fields
}

// UnknownColumn returns the name of a column that an expression refers to and s does not have, or ""
// if there is none.
func UnknownColumn(s *schema.Schema, text string) string {
	_, columns, _ := storedColumns(text, schema.ColumnExpression) // a text that does not parse refers to no column
	known := map[string]bool{}
	for i := 0; i < len(s.Fields) && len(columns) > 0; i++ {
		known[matchKey(s.Fields[i].Name, schema.ColumnExpression)] = true
	}
	for _, c := range columns {
		if !known[c.key] {
			return c.name.Name
		}
	}
	return ""
}

// ReferencesColumn reports whether any of the stored expressions in texts references the named
// column.
func ReferencesColumn(column string, texts ...string) bool {
	return len(ReferencedFields(&schema.Schema{Fields: []schema.Field{{Name: column}}}, texts...)) > 0
}

// RenameColumns implements schema.ExpressionRenamer. It changes nothing but the renamed references.
func RenameColumns(text string, kind schema.ExpressionKind, names map[string]string) (string, error) {
	if len(names) == 0 {
		return text, nil
	}
	if kind != schema.MetricExpression {
		return renameColumns(text, kind, names)
	}
	// The arguments of an aggregate, such as "DISTINCT a" or "a, 0.5", parse only within a call.
	const before, after = "f(", "\n)"
	call, err := renameColumns(before+text+after, kind, names)
	return strings.TrimSuffix(strings.TrimPrefix(call, before), after), err
}

func renameColumns(text string, kind schema.ExpressionKind, names map[string]string) (string, error) {
	e, columns, err := storedColumns(text, kind)
	if err != nil {
		return "", err
	}
	newNames := map[string]string{}
	for old, now := range names {
		newNames[matchKey(old, kind)] = now
	}
	var edits []sql.Edit
	for _, c := range columns {
		if now, renamed := newNames[c.key]; renamed {
			spelling := sqlquote.Ident(now)
			if kind == schema.ColumnExpression && !c.name.Quoted {
				spelling = pgtype.QuoteIdent(now)
			}
			edits = append(edits, sql.Edit{Location: c.ref.Location, Tokens: 2*len(c.ref.Fields) - 1, Text: spelling})
		}
	}
	return e.Apply(edits), nil
}

// sequenceLiterals returns the constants that name a sequence in nextval, currval and setval.
func sequenceLiterals(e *sql.Expression) []*pg.A_Const {
	return slices.DeleteFunc(firstArguments(e.Root(), "nextval", "currval", "setval"), func(c *pg.A_Const) bool { return c.GetSval() == nil })
}

// SequenceArguments returns the name of the sequence in each call of one of functions, in the input
// syntax of regclass. The name is "" if the call has no argument, or if the argument is not a constant.
func SequenceArguments(n *pg.Node, functions ...string) (names []string) {
	for _, c := range firstArguments(n, functions...) {
		names = append(names, c.GetSval().GetSval())
	}
	return names
}

// firstArguments returns the first argument of each call of one of functions, without casts. An element
// is nil unless that argument is a constant.
func firstArguments(root *pg.Node, functions ...string) (constants []*pg.A_Const) {
	sql.Walk(root, func(n *pg.Node) {
		call := n.GetFuncCall()
		if call == nil {
			return
		}
		if parts := sqltree.NameParts(call.Funcname); !slices.Contains(functions, parts[len(parts)-1]) {
			return
		}
		var arg *pg.Node
		if len(call.Args) > 0 {
			arg = call.Args[0]
		}
		for arg.GetTypeCast() != nil {
			arg = arg.GetTypeCast().Arg
		}
		constants = append(constants, arg.GetAConst())
	})
	return constants
}

// ReferencedObjects returns the names of the sequences that a stored expression uses, in the input
// syntax of regclass, and the qualified names of the functions that it calls. A text that does not
// parse refers to no object.
func ReferencedObjects(text string) (sequences []string, functions [][]string) {
	e, err := plan.ParseStoredExpression(text, false)
	if err != nil {
		return nil, nil
	}
	for _, c := range sequenceLiterals(e) {
		sequences = append(sequences, c.GetSval().Sval)
	}
	sql.Walk(e.Root(), func(n *pg.Node) {
		if call := n.GetFuncCall(); call != nil {
			functions = append(functions, sqltree.NameParts(call.Funcname))
		}
	})
	return sequences, functions
}

// BindSequences replaces the name of each sequence in an expression by the result of resolve.
func BindSequences(text string, resolve func(name string) (string, error)) (string, error) {
	e, err := plan.ParseStoredExpression(text, false)
	if err != nil {
		return "", err
	}
	var edits []sql.Edit
	for _, c := range sequenceLiterals(e) {
		name, err := resolve(c.GetSval().Sval)
		if err != nil {
			return "", err
		}
		edits = append(edits, sql.Edit{Location: c.Location, Tokens: 1, Text: sqlquote.Literal(name)})
	}
	return e.Apply(edits), nil
}

// QualifyFunctions adds the result of schemaOf to each unqualified function name in an expression, unless that result
// is "". A text that does not parse is returned unchanged.
func QualifyFunctions(text string, schemaOf func(name string) string) string {
	e, err := plan.ParseStoredExpression(text, false)
	if err != nil {
		return text
	}
	var edits []sql.Edit
	sql.Walk(e.Root(), func(n *pg.Node) {
		call := n.GetFuncCall()
		if len(call.GetFuncname()) != 1 {
			return
		}
		name := sqltree.NameParts(call.Funcname)[0]
		if space := schemaOf(name); space != "" {
			edits = append(edits, sql.Edit{Location: call.Location, Tokens: 1, Text: pgtype.QuoteIdent(space) + "." + pgtype.QuoteIdent(name)})
		}
	})
	return e.Apply(edits)
}

// MutableFunction returns the name of a function that is not immutable among those that compute the
// output of a plan, or "" if there is none. The plan must not have been through Query.Bind, which
// replaces stable calls by their values.
func MutableFunction(root plan.Node) (name string) {
	var outputs []plan.Expr
	switch n := root.(type) {
	case *plan.Leaf:
		outputs = n.Output
	case *plan.Project:
		outputs = n.Exprs
	}
	for _, e := range outputs {
		plan.Walk(e, func(x plan.Expr) bool {
			// Whether || is immutable depends on its argument types: see DependsOnSession.
			if c, ok := x.(*plan.Call); ok && c.Fn.Name != "||" && (c.Fn.Volatility != fn.Immutable || c.Fn.NeedsSession) {
				name = c.Fn.Name
			}
			if norm.IsRelativeLiteral(x) {
				name = "a literal that is relative to the current time"
			}
			return name == ""
		})
	}
	for _, input := range root.Inputs() {
		if name == "" {
			name = MutableFunction(input)
		}
	}
	return name
}
