package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

const (
	// minPivotColumns is the minimum number of conditional aggregates for a query to count as a
	// pivot.
	minPivotColumns = 3
	// minPivotReduction is the smallest ratio of joined rows to partial groups that pays off.
	minPivotReduction = 20
)

// aggregateBeforePivot applies eager aggregation to a join with many conditional aggregates:
//
//	SELECT d.week, sum(CASE WHEN d.day = 1 THEN f.x END), … FROM f, d WHERE f.k = d.k GROUP BY 1
//	SELECT d.week, sum(CASE WHEN d.day = 1 THEN g.sum END), …
//	FROM (SELECT k, sum(x) FROM f GROUP BY k) g, d WHERE g.k = d.k GROUP BY 1
//
// Every column of f that is read outside the aggregated values becomes a key of g. All rows of a
// partial group therefore have the same join partners, conditions and final group.
func (u *unnester) aggregateBeforePivot(q *logical.Query, b *logical.SelectBody) {
	aggs := b.Aggregates()
	conditional := 0
	for _, a := range aggs {
		if a.Call.Filter != nil || slices.ContainsFunc(a.Call.Args, func(e plan.Expr) bool { _, ok := e.(*plan.Case); return ok }) {
			conditional++
		}
	}
	if conditional < minPivotColumns || u.dialect != fn.Postgres || !q.Only(logical.RewritableOutput) {
		return
	}
	items, where := logical.Flatten(b.From.Items, b.From.Where, u.rules)
	if len(items) < 2 || !isSelfContainedJoin(q, items) {
		return
	}
	fact, factRows := 0, 0.0
	for i := range items {
		own := logical.RelsOf(items[i])
		filters := slices.DeleteFunc(slices.Clone(where), func(e plan.Expr) bool { return !own.Covers(e) })
		if rows := u.joinRows(items[i:i+1], filters); rows > factRows {
			fact, factRows = i, rows
		}
	}
	joined := u.joinRows(items, where)
	if joined < minLateJoinRows || joined*float64(conditional) < factRows {
		// Aggregating first does not pay off if the join result is small, or if the joins discard
		// most rows of the fact table.
		return
	}
	p := newPivot(u, items[fact].(*logical.RelItem))
	out := *b
	out.From = &logical.FromGroup{Items: slices.Clone(items)}
	out.From.Items[fact] = &logical.RelItem{Rel: p.groups}
	for _, w := range where {
		if p.fact.Covers(w) {
			p.body.From.Where = append(p.body.From.Where, w)
		} else {
			out.From.Where = append(out.From.Where, p.overGroups(w))
		}
	}
	out.GroupBy, _ = plan.RewriteList(b.GroupBy, p.overGroups)
	out.RewriteOutput(p.overGroups)
	// The derived table needs a group key, because an aggregation without GROUP BY returns one row
	// even for empty input.
	if p.failed || len(p.body.GroupBy) == 0 || min(joined, factRows) < minPivotReduction*u.estimator.Rows(p.groups.Query) {
		return
	}
	*b = out
}

// joinRows estimates the rows of an inner join.
func (u *unnester) joinRows(items []logical.FromItem, where []plan.Expr) float64 {
	return u.estimator.Rows(&logical.Query{Body: &logical.SelectBody{From: &logical.FromGroup{Items: items, Where: where}}})
}

// isSelfContainedJoin reports whether the FROM items of q are stored tables or unions of them, and
// q has no subqueries, outer references or volatile functions.
func isSelfContainedJoin(q *logical.Query, items []logical.FromItem) bool {
	ok := logical.DefinedIn(q).CoversQuery(q) && !logical.IsVolatile(q)
	q.EachSlot(func(e *plan.Expr) { ok = ok && !logical.HasSubquery(*e) })
	return ok && !slices.ContainsFunc(items, func(it logical.FromItem) bool {
		r, isRel := it.(*logical.RelItem)
		if isRel && r.Rel.Query != nil {
			return copyScans(r.Rel.Query) == nil || !logical.DefinedIn(r.Rel.Query).CoversQuery(r.Rel.Query)
		}
		return !isRel || !isPlainTable(r.Rel)
	})
}

// pivot builds the derived table of aggregateBeforePivot.
type pivot struct {
	u      *unnester
	fact   logical.RelSet      // the largest join input, which is aggregated before the join
	groups *logical.Relation   // the derived table
	body   *logical.SelectBody // the SELECT of the derived table
	failed bool                // an expression cannot be computed from partial groups
}

func newPivot(u *unnester, fact *logical.RelItem) *pivot {
	body := &logical.SelectBody{From: &logical.FromGroup{Items: []logical.FromItem{fact}}, Grouped: true}
	return &pivot{u: u, fact: logical.RelsOf(fact), body: body, groups: logical.NewQueryRelation("groups", &logical.Query{Body: body})}
}

// column returns the column of the derived table for a key or a partial aggregate, adding it on
// first use.
func (p *pivot) column(e plan.Expr) plan.Expr {
	i := slices.IndexFunc(p.body.Targets, func(t logical.Target) bool { return plan.SameExpr(t.Expr, e) })
	if i < 0 {
		i = len(p.body.Targets)
		col := logical.OutputColumn{Name: logical.ExprName(e), Typ: e.Type()}
		p.body.Targets = append(p.body.Targets, logical.Target{Name: col.Name, Expr: e})
		p.groups.Query.Cols = append(p.groups.Query.Cols, col)
		p.groups.AddColumns([]logical.OutputColumn{col})
		if v, isKey := e.(*logical.ColumnVar); isKey {
			p.body.GroupBy = append(p.body.GroupBy, v)
			p.groups.Cols[i].TableOID, p.groups.Cols[i].AttNum = v.Rel.Cols[v.Col].TableOID, v.Rel.Cols[v.Col].AttNum
		}
	}
	return p.groups.Ref(i, -1)
}

// overGroups rewrites e, which may be nil, to read the pre-aggregated derived table p.groups
// instead of the fact table's rows.
func (p *pivot) overGroups(e plan.Expr) plan.Expr {
	switch e := e.(type) {
	case nil:
		return nil
	case *logical.AggExpr:
		return p.merge(e)
	case *logical.ColumnVar:
		if p.fact[e.Rel] {
			p.failed = p.failed || !kernel.EqualImpliesIdentical(e.Typ)
			return p.column(e)
		}
	}
	return plan.RewriteChildren(e, p.overGroups)
}

// merge returns the expression that computes a from partial aggregates.
func (p *pivot) merge(a *logical.AggExpr) plan.Expr {
	spec := a.Call.Spec
	merger := partialAgg{agg: a, name: spec.Name}
	if spec.Name == "count" {
		merger.name = "sum"
	}
	if !slices.Contains([]string{"sum", "min", "max"}, merger.name) || spec.Distinct || spec.FloatSum() ||
		len(a.Call.OrderBy) > 0 || len(a.Call.Args) > 1 || !a.Typ.IsNumeric() {
		p.failed = true
		return a
	}
	part := p.partial(a, a.Call.Args...)
	if a.Call.Filter != nil {
		part = &plan.Case{Whens: []plan.When{{Cond: p.overGroups(a.Call.Filter), Then: part}}, Else: &plan.Const{Value: column.NullValue(a.Typ)}, Typ: a.Typ}
	}
	return merger.merged(part, p.u)
}

// partial returns an expression for the aggregate function of a, applied to args, within one group
// of the derived table. args is empty for count(*). A CASE is moved out of the aggregate: sum(CASE
// WHEN c THEN x END) becomes CASE WHEN c THEN sum(x) END.
func (p *pivot) partial(a *logical.AggExpr, args ...plan.Expr) plan.Expr {
	for _, arg := range args {
		k, isConst := arg.(*plan.Const)
		if arg == nil || isConst && k.Value.Null {
			return &plan.Const{Value: column.NullValue(a.Typ)}
		}
		if c, ok := arg.(*plan.Case); ok {
			out := &plan.Case{Else: p.partial(a, c.Else), Typ: a.Typ}
			for _, w := range c.Whens {
				out.Whens = append(out.Whens, plan.When{Cond: p.overGroups(w.Cond), Then: p.partial(a, w.Then)})
			}
			return out
		}
		// The argument will be computed for rows that the query's CASE or FILTER excludes.
		p.failed = p.failed || !p.fact.Covers(arg) || !isCheap(arg) || norm.CanFail(arg) || arg.Type() != a.Call.Args[0].Type()
	}
	return p.column(&logical.AggExpr{Call: plan.AggCall{Spec: a.Call.Spec, Args: args}, Typ: a.Typ, Loc: a.Loc})
}
