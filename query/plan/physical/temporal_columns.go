package physical

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// computeOnRead returns the expression over leaf.Cols for a temporal table's column that is
// computed at read time (see storedexpr.ComputedOnRead), and adds the expression's inputs to the
// leaf. It returns nil for any other column. The column is expanded here, after binding, so that
// privileges and masks apply to the column itself and not to its inputs.
func (p *planner) computeOnRead(leaf *plan.Leaf, r *logical.Relation, col int) (plan.Expr, error) {
	if r.Temporal == nil || r.Cols[col].Source < 0 {
		return nil, nil
	}
	t := r.Table.Table
	f := &t.Schema.Fields[r.Cols[col].Source]
	if !storedexpr.ComputedOnRead(t.Temporal(), f) {
		return nil, nil
	}
	var e plan.Expr
	var err error
	if system := r.Temporal.Clauses.System; t.Temporal().IsSystemTime(f.Name) {
		e, err = p.systemTimeColumn(t, f, system != nil && system.PerRow)
	} else {
		e, err = p.periodColumn(t, f)
	}
	if err != nil {
		return nil, err
	}
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		v, ok := x.(*logical.ColumnVar)
		if !ok {
			return x
		}
		c := v.Rel.LeafCol(v.Col)
		if !slices.Contains(leaf.Cols, c) {
			leaf.Cols = append(leaf.Cols, c)
		}
		return &plan.ColRef{Index: slices.Index(leaf.Cols, c), Name: c.Name, Typ: c.Type}
	}), nil
}

// systemTimeColumn binds ROW START or ROW END. perRow is true in a point-in-time join, which must not
// reveal when a version was superseded.
func (p *planner) systemTimeColumn(t *schema.Table, f *schema.Field, perRow bool) (plan.Expr, error) {
	start, end := sql.Column("_sys_from_at"), sql.Cast(sql.String("infinity"), sql.TypeName("timestamptz", false))
	if perRow {
		start = sql.Column("_asserted_at")
	} else {
		end = sql.Coalesce(sql.Column("_sys_to_at"), end)
	}
	value := end
	if f.Name == t.Temporal().RowStart {
		value = start
	}
	if f.Type == schema.Timestamp {
		value = sql.Call("timezone", sql.String("UTC"), value)
	}
	bound, err := p.bindOverTable(new(sql.Builder), t, value)
	if err != nil {
		return nil, err
	}
	return bound[0].Expr, nil
}

// periodColumn returns the expression that recomputes f, a generated column that depends on a row's
// valid-time period, at read time.
//
// An open period may be written with NULL or infinity as its end, but is always read with infinity,
// so plain recomputation could differ from the stored value. For an open period:
//   - If f references only the end, the stored value is used.
//   - If f also references the start, the end is treated as NULL, as in constraint.Rules.Generate.
func (p *planner) periodColumn(t *schema.Table, f *schema.Field) (plan.Expr, error) {
	var tree sql.Builder
	value, err := tree.Expression(f.Computed)
	if err != nil {
		return nil, err
	}
	if f.RoundsTimes() {
		name := map[schema.TypeID]string{schema.TypeTimestamp: "timestamp", schema.TypeTimestampTZ: "timestamptz", schema.TypeTime: "time"}
		to := sql.TypeName(name[f.Type.ID], f.Type.List)
		to.Typmods = []*pg.Node{sql.Int(int64(f.TimePrecision))}
		value = sql.Cast(value, to)
	}
	x := t.Temporal()
	bound, err := p.bindOverTable(&tree, t, value, sql.Column(f.Name), sql.Column(x.ValidTo), sql.Op(sql.Column(x.ValidTo), "<", sql.String("infinity")))
	if sqlerr.Code(err) == sqlerr.UndefinedFunction {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported,
			"user-defined functions are not supported in generated column %s because it depends on valid time", f.Name)
	} else if err != nil {
		return nil, err
	}
	e, stored, end, closed := bound[0].Expr, bound[1].Expr, bound[2].Expr, bound[3].Expr
	if e.Type() != f.Type {
		e = &plan.Cast{Arg: e, Typ: f.Type}
	}
	if !storedexpr.ReferencesColumn(x.ValidFrom, f.Computed) {
		return &plan.Case{Whens: []plan.When{{Cond: closed, Then: e}}, Else: stored, Typ: f.Type}, nil
	}
	return plan.Rewrite(e, func(part plan.Expr) plan.Expr {
		if plan.SameExpr(part, end) {
			return &plan.Case{Whens: []plan.When{{Cond: closed, Then: end}}, Typ: end.Type()}
		}
		return part
	}), nil
}

// bindOverTable binds expressions over the stored columns of t, independently of the session.
func (p *planner) bindOverTable(tree *sql.Builder, t *schema.Table, exprs ...*pg.Node) ([]logical.Target, error) {
	q := sql.Select{Columns: exprs, From: sql.From(sql.Table("", "t", ""))}
	ctx := &fn.Context{Context: p.ctx.Context, Memory: p.ctx.Memory, Throttle: p.ctx.Throttle, Dialect: fn.Postgres}
	bound, err := sqlbind.Statement(ctx, tree.Statement(q.Node()), plan.Options{Catalog: plan.OneTable{Table: t}, Dialect: fn.Postgres, Portable: p.portable})
	if err != nil {
		return nil, err
	}
	return bound.Query.Body.(*logical.SelectBody).Targets, nil
}
