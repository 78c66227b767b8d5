package sqlbind

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// lookUp binds Pinot's LOOKUP('table', 'column', 'key', value, …) as a scalar subquery, which is
// then decorrelated. The statement thus sees one snapshot of the table. Generated aliases keep the
// table's columns from capturing names in the values. If several rows match, any one is used.
func (x *exprBinder) lookUp(f *pg.FuncCall) (plan.Expr, error) {
	bad := sqlerr.New(sqlerr.InvalidParameter, "lookup requires a table name, a column name, and pairs of key name and value").
		WithHint("For example: lookup('teams', 'name', 'id', team).").At(int(f.Location))
	if len(f.Args) < 4 || len(f.Args)%2 != 0 || f.Over != nil || f.AggDistinct || f.AggFilter != nil {
		return nil, bad
	}
	var b sql.Builder
	var table sql.Select
	var conditions []*pg.Node
	alias, value := b.Alias("lookup"), b.Alias("value")
	for i, a := range f.Args {
		switch name := a.GetAConst().GetSval().GetSval(); {
		case i > 1 && i%2 == 1: // the value in a ('key', value) pair, which need not be a string literal
		case name == "":
			return nil, bad
		case i == 0:
			parts := strings.SplitN(name, ".", 4)
			if len(parts) > 3 || slices.Contains(parts, "") {
				return nil, bad
			}
			parts = append(make([]string, 3-len(parts)), parts...) // database, schema, table
			from := sql.Table(parts[1], parts[2], "")
			from.Catalogname = parts[0]
			table.From = sql.From(from)
		case i == 1:
			table.Columns = append(table.Columns, sql.As(sql.Column(name), value))
		default:
			key := b.Alias("key")
			table.Columns = append(table.Columns, sql.As(sql.Column(name), key))
			conditions = append(conditions, sql.Equal(sql.Column(alias, key), f.Args[i+1]))
		}
	}
	e, err := x.expr(sql.Select{
		Columns: []*pg.Node{sql.Call("any_value", sql.Column(alias, value))}, From: []*pg.Node{table.As(alias)}, Where: conditions,
	}.Scalar())
	if err != nil {
		return nil, typecheck.ErrorAt(err, int(f.Location))
	}
	if err := logical.RejectVolatile("lookup", int(f.Location), e); err != nil { // each row of the table evaluates the keys
		return nil, err
	}
	if missing := x.lookedUpDefault(e); missing != nil {
		return plan.OrElse(e, missing), nil
	}
	return e, nil
}

// lookedUpDefault returns the default value of the looked-up column, which Pinot returns if no row
// matches. It returns nil if null handling is enabled.
func (x *exprBinder) lookedUpDefault(e plan.Expr) plan.Expr {
	sub, ok := e.(*logical.SubqueryExpr)
	if !ok {
		return nil
	}
	table := sub.Query.Body.(*logical.SelectBody).From.Items[0].(*logical.RelItem).Rel.Query
	v, ok := table.Body.(*logical.SelectBody).Targets[0].Expr.(*logical.ColumnVar)
	if !ok {
		return nil
	}
	_, missing, filled := plan.DefaultedColumn(v.Rel.ScanColumn(x.Ctx, v.Col, 0))
	if !filled || missing.Value.Type.List {
		return nil
	}
	return missing
}
