package ddl

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/sql"
)

// invalidObjectDefinition is the SQLSTATE for an expression that is not allowed in the clause where
// it appears.
const invalidObjectDefinition = "42P17"

// storedText returns the SQL to store for an expression over the table's columns, such as a CHECK
// constraint. It removes table qualifiers from column references, so that the SQL stays valid when
// the table is renamed. place names the clause in errors.
func (t *Table) storedText(n *pg.Node, place string) (string, error) {
	n = proto.Clone(n).(*pg.Node)
	var err error
	sql.Walk(n, func(n *pg.Node) {
		switch ref := n.GetColumnRef(); {
		case err != nil:
		case n.GetSubLink() != nil:
			err = sqlerr.New(sqlerr.FeatureNotSupported, "cannot use subquery in %s", place).At(int(n.GetSubLink().Location))
		case ref != nil:
			err = t.unqualify(ref, place)
		}
	})
	if err != nil {
		return "", err
	}
	return ExpressionText(n)
}

// unqualify removes the table's name from a reference to one of its columns.
func (t *Table) unqualify(ref *pg.ColumnRef, place string) error {
	last, loc := len(ref.Fields)-1, int(ref.Location)
	if ref.Fields[last].GetAStar() != nil {
		return sqlerr.Unsupported("a whole-row reference in " + place).At(loc)
	}
	if last == 0 {
		return nil
	}
	_, table := schema.SplitSchema(t.Schema.Name)
	if qualifier := ref.Fields[last-1].GetString_().GetSval(); !strings.EqualFold(qualifier, table) {
		return sqlerr.New(sqlerr.UndefinedTable, "missing FROM-clause entry for table %q", qualifier).At(loc)
	}
	ref.Fields = ref.Fields[last:]
	return nil
}

// mutableCall returns the name of a function in the expression that has no immutable overload, such
// as random or current_date, or "" if there is none. Calls whose volatility depends on the argument
// types are checked when the session binds the expression.
func mutableCall(root *pg.Node) (name string) {
	sql.Walk(root, func(n *pg.Node) {
		if v := n.GetSqlvalueFunction(); v != nil {
			name = strings.ToLower(strings.TrimSuffix(strings.TrimPrefix(v.Op.String(), "SVFOP_"), "_N"))
		}
		parts := n.GetFuncCall().GetFuncname()
		if len(parts) == 0 || len(parts) > 1 && parts[0].GetString_().GetSval() != "pg_catalog" {
			return
		}
		called := parts[len(parts)-1].GetString_().GetSval()
		overloads := builtins.Overloads(called)
		if len(overloads) > 0 && !slices.ContainsFunc(overloads, func(f *fn.Func) bool { return f.Volatility == fn.Immutable }) {
			name = called
		}
	})
	return name
}

// MutableGeneration returns the error for a generated column that calls a mutable function.
func MutableGeneration(function string) *sqlerr.Error {
	return sqlerr.New(invalidObjectDefinition, "generation expression is not immutable").WithDetail("The result of %s can change.", function)
}

// MutableIndex returns the error for an index expression or predicate that calls a mutable
// function.
func MutableIndex(function string) *sqlerr.Error {
	return sqlerr.New(invalidObjectDefinition, "functions in index expression must be marked IMMUTABLE").WithDetail("The result of %s can change.", function)
}

// indexText returns the text that an index expression or predicate is stored as.
func (t *Table) indexText(n *pg.Node) (string, error) {
	if name := mutableCall(n); name != "" {
		return "", MutableIndex(name)
	}
	return t.storedText(n, "index expression")
}
