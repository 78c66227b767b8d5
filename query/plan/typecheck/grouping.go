package typecheck

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// CheckGrouped verifies that every column outside an aggregate is a group key. It adds the columns that
// are functionally dependent on the keys to the keys.
func CheckGrouped(body *logical.SelectBody) error {
	g := groupCheck{body: body, rels: map[*logical.Relation]bool{}}
	logical.EachRelation(body.From, func(r *logical.Relation) { g.rels[r] = true })
	for _, t := range body.Targets {
		g.expr(t.Expr)
	}
	g.expr(body.Having)
	g.expr(body.Qualify)
	for _, k := range body.Order {
		g.expr(k.Expr)
	}
	for _, e := range body.DistinctOn {
		g.expr(e)
	}
	if g.err != nil {
		return g.err
	}
	return nil
}

// groupCheck finds columns that are neither group keys nor inside an aggregate.
type groupCheck struct {
	body *logical.SelectBody
	rels map[*logical.Relation]bool
	err  error
}

func (g *groupCheck) expr(e plan.Expr) {
	if e == nil || g.err != nil {
		return
	}
	value := e
	if g.body.GroupingSets != nil {
		value = logical.AsValue(e) // a row is then a single key
	}
	for _, x := range g.body.GroupBy {
		if plan.SameExpr(x, value) {
			return
		}
	}
	switch x := e.(type) {
	case *logical.AggExpr:
		return
	case *logical.ColumnVar:
		g.column(x, "column \"%s.%s\" must appear in the GROUP BY clause or be used in an aggregate function")
	case *logical.RecordExpr:
		for _, f := range x.Parts() {
			g.expr(f)
		}
	case *logical.SubqueryExpr:
		logical.EachQueryExpr(x.Query, func(e plan.Expr) {
			if v, ok := e.(*logical.ColumnVar); ok && !g.grouped(v) {
				g.column(v, "subquery uses ungrouped column \"%s.%s\" from outer query")
			}
		})
	}
	plan.EachChild(e, g.expr)
}

func (g *groupCheck) grouped(v *logical.ColumnVar) bool {
	return slices.ContainsFunc(g.body.GroupBy, func(x plan.Expr) bool { return plan.SameExpr(x, v) })
}

func (g *groupCheck) column(v *logical.ColumnVar, format string) {
	switch {
	case !g.rels[v.Rel] || g.err != nil:
	case g.functionallyDependent(v) || g.storedOfKey(v):
		g.body.GroupBy = append(g.body.GroupBy, v)
	default:
		g.err = sqlerr.New(sqlerr.GroupingError, format, v.Rel.Name, v.Rel.Cols[v.Col].Name).At(v.Loc)
	}
}

// functionallyDependent reports whether the group keys include the primary key of the column's
// table.
func (g *groupCheck) functionallyDependent(v *logical.ColumnVar) bool {
	if g.body.GroupingSets != nil || v.Rel.Table == nil || v.Rel.Table.Table == nil || v.Rel.Temporal != nil || v.Rel.Events {
		return false
	}
	t := v.Rel.Table.Table
	if !t.Model().UniquePrimaryKey() || len(t.Schema.PrimaryKey) == 0 {
		return false
	}
	for _, name := range t.Schema.PrimaryKey {
		at := t.Schema.Index(name)
		if !slices.ContainsFunc(g.body.GroupBy, func(x plan.Expr) bool {
			k, ok := x.(*logical.ColumnVar)
			return ok && k.Rel == v.Rel && k.Rel.Cols[k.Col].Pseudo == "" && k.Rel.Cols[k.Col].Source == at
		}) {
			return false
		}
	}
	return true
}

// storedOfKey reports whether v reads the same table column as a group key, but without
// substituting Pinot's default value for NULL.
func (g *groupCheck) storedOfKey(v *logical.ColumnVar) bool {
	c := &v.Rel.Cols[v.Col]
	return c.Stored && slices.ContainsFunc(g.body.GroupBy, func(x plan.Expr) bool {
		k, ok := x.(*logical.ColumnVar)
		return ok && k.Rel == v.Rel && k.Rel.Cols[k.Col].Pseudo == "" && k.Rel.Cols[k.Col].Source == c.Source
	})
}
