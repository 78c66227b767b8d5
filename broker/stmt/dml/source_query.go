package dml

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// planSource plans the query that produces the rows for the statement p. extra is an additional
// relation in scope, or nil. Each non-nil target maps outputs of the query to table columns, and
// planSource checks that these outputs are scalar and can be assigned to their columns.
func planSource(
	ctx context.Context, env *stmt.Env, p *stmt.Prepared, sel *pg.SelectStmt, types []schema.Type,
	extra *plan.Virtual, targets ...*insertPlan,
) (*stmt.Prepared, error) {
	parsed := *p.Parsed
	parsed.Node = sql.SelectNode(sel)
	if len(targets) > 0 {
		parsed.ScalarClause = "an assignment"
	}
	names, keep := env.PlanCatalog(), env.Settings.Parsed().KeepSubqueries
	if extra != nil {
		names, keep = stmt.WithVirtual(names, extra), true
	}
	q, err := env.PlanIn(ctx, &parsed, types, keep, names)
	if err != nil {
		return nil, err
	}
	for _, target := range targets {
		for i, from := range target.sources() {
			if from < 0 {
				continue
			}
			if err := constraint.CheckAssignable(&target.table.Schema.Fields[i], q.Columns[from].Type, -1); err != nil {
				return nil, err
			}
		}
	}
	return &stmt.Prepared{Parsed: &parsed, Query: q, Columns: q.Columns, ParamTypes: q.ParamTypes, DeclaredTypes: types, CatalogVersion: p.CatalogVersion}, nil
}

// selectRow appends the columns of a new row of t to sel's select list. Column i gets the
// expression values[i], or its stored value if values[i] is nil. Columns set to DEFAULT are left
// out. name is the table's alias. The returned plan builds table rows from the query's output.
func selectRow(t *schema.Table, name string, sel *pg.SelectStmt, values []*pg.Node) *insertPlan {
	ins := &insertPlan{table: t, from: make([]int, len(values))}
	for i, v := range values {
		if v == nil {
			ins.exempt = append(ins.exempt, i)
		}
		if v.GetSetToDefault() != nil {
			ins.from[i] = -1
			continue
		}
		if v == nil {
			v = syntax.InternalColumn(name, t.Schema.Fields[i].Name)
		}
		ins.from[i] = len(sel.TargetList)
		sel.TargetList = append(sel.TargetList, syntax.ResTarget(v))
	}
	return ins
}

// placeOutputs gives the untyped entries of sel's select list, such as parameters, the types of the
// table columns that they are assigned to. The entries must be in table column order. The caller
// will prepend offset other entries to the list, so the column mapping ins.from is shifted by
// offset.
func (ins *insertPlan) placeOutputs(sel *pg.SelectStmt, offset int, types *[]schema.Type) {
	var cols []int
	for i, from := range ins.from {
		if from >= 0 {
			cols = append(cols, i)
			ins.from[i] += offset
		}
	}
	ins.typeTargets(sel, cols, types)
}

// sources returns the source column of each table field (ins.from), or nil if ins is nil.
func (ins *insertPlan) sources() []int {
	if ins == nil {
		return nil
	}
	return ins.from
}

// selectPosition returns the outputs _segment and _row of the table with the given alias.
func selectPosition(name string) []*pg.Node {
	return []*pg.Node{syntax.ResTarget(syntax.InternalColumn(name, "_segment")), syntax.ResTarget(syntax.InternalColumn(name, "_row"))}
}

// selectOldReferences returns outputs for the stored values of the NOT VALID foreign keys of t, which has
// the given alias.
func selectOldReferences(t *schema.Table, name string) (outputs []*pg.Node) {
	for _, c := range constraint.NotValidColumns(t) {
		outputs = append(outputs, syntax.ResTarget(syntax.InternalColumn(name, c)))
	}
	return outputs
}
