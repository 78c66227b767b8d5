package plan

import (
	"fmt"
	"strings"

	pg "github.com/sqlc-dev/oliphant"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// lookUp binds Pinot's LOOKUP('table', 'column', 'key', value, …) as the subquery that it means, which becomes a
// join like others. So it sees one state of the table throughout, whatever is loaded meanwhile. The table's
// columns get names that no value could mean. Of several rows with one key any counts.
func (x *exprBinder) lookUp(f *pg.FuncCall) (Expr, error) {
	bad := sqlerr.New(sqlerr.InvalidParameter, "lookup requires a table name, a column name, and pairs of key name and value").
		WithHint("For example: lookup('teams', 'name', 'id', team).").At(int(f.Location))
	if len(f.Args) < 4 || len(f.Args)%2 != 0 || f.Over != nil || f.AggDistinct || f.AggFilter != nil {
		return nil, bad
	}
	quote := func(name string) string { return `"` + strings.ReplaceAll(name, `"`, `""`) + `"` }
	var given, conditions []string
	var values []*pg.Node
	for i, a := range f.Args {
		switch name := a.GetAConst().GetSval().GetSval(); {
		case i > 1 && i%2 == 1:
			values = append(values, a)
			conditions = append(conditions, fmt.Sprintf(`"key of lookup %d" = $%[1]d`, len(values)))
		case name == "":
			return nil, bad
		case i == 0:
			given = append(given, strings.ReplaceAll(quote(name), ".", `"."`))
		case i == 1:
			given = append(given, quote(name)+` AS "value of lookup"`)
		default:
			given = append(given, fmt.Sprintf(`%s AS "key of lookup %d"`, quote(name), i/2))
		}
	}
	stmts, err := sql.Parse(fmt.Sprintf(`SELECT (SELECT any_value("value of lookup") FROM (SELECT %s FROM %s) AS "table of lookup" WHERE %s)`,
		strings.Join(given[1:], ", "), given[0], strings.Join(conditions, " AND ")), false)
	if err != nil {
		return nil, bad
	}
	sub := Unplaced(stmts[0].Node.GetSelectStmt().TargetList[0].GetResTarget().Val)
	var places []*pg.Node
	walkSyntax(sub.ProtoReflect(), func(m protoreflect.Message) {
		if n, _ := m.Interface().(*pg.Node); n.GetParamRef() != nil {
			places = append(places, n)
		}
	})
	for _, n := range places {
		n.Node = values[n.GetParamRef().Number-1].Node
	}
	e, err := x.expr(sub)
	if err != nil {
		return nil, at(err, int(f.Location))
	}
	if missing := x.lookedUpDefault(e); missing != nil {
		return orElse(e, missing), nil
	}
	return e, nil
}

// lookedUpDefault returns the default of the column that the subquery of lookUp reads, which is
// Pinot's answer where no row has the key. It is nil where columns are read with their NULLs.
func (x *exprBinder) lookedUpDefault(e Expr) Expr {
	sub, ok := e.(*subExpr)
	if !ok {
		return nil
	}
	table := sub.query.body.(*selectBody).from.items[0].(*relItem).rel.query
	v, ok := table.body.(*selectBody).targets[0].expr.(*colVar)
	if !ok {
		return nil
	}
	_, missing, filled := filledColumn(v.rel.read(x.ctx, v.col, 0))
	if !filled || missing.Value.Type.List {
		return nil
	}
	return missing
}
