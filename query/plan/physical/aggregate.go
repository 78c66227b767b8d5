package physical

import (
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// aggregateElements plans an aggregation in which some keys are elements of multi-value columns.
// out describes the result.
func (p *planner) aggregateElements(n plan.Node, keys []plan.Expr, calls []plan.AggCall, out []plan.OutCol) (plan.Node, error) {
	lists, cols := slices.Clone(keys), append(slices.Clone(out[:len(keys)]), plan.StateColumns(calls)...)
	for i, k := range keys {
		if plan.IsElement(k) {
			lists[i] = k.(*plan.Call).Args[0]
			cols[i].Type = lists[i].Type()
		}
		if plan.Contains(lists[i], plan.IsElement) {
			return nil, sqlerr.Unsupported("using a multi-value column in GROUP BY both directly and in an expression")
		}
	}
	if slices.ContainsFunc(calls, func(c plan.AggCall) bool { return len(c.OrderBy) > 0 }) {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "ORDER BY inside an aggregate is not supported when grouping by a multi-value column")
	}
	partial := plan.Node(&plan.Aggregate{Input: n, GroupBy: lists, Aggs: calls, Partial: true, Out: cols})
	grouped := lists
	if plan.IsPlainScan(n) {
		if leaf := p.leafAggregate(n.(*plan.Leaf), lists, calls, cols); leaf != nil {
			partial, calls, grouped = leaf, leaf.Aggs, leaf.GroupBy
		}
	}
	for i, k := range keys {
		// Unnest one key at a time, which yields the cross product of the keys' elements.
		if !plan.IsElement(k) {
			continue
		}
		apart := &plan.Project{Input: partial, Exprs: plan.ColumnRefs(partial), Out: slices.Clone(partial.Columns())}
		unnest, _, err := builtins.Resolve("unnest", []schema.Type{lists[i].Type()}, fn.Postgres)
		if err != nil {
			return nil, err
		}
		// Pinot groups an empty multi-value list under the column's default value, whereas unnest
		// would drop it. Substitute the default here if the key is a plain column. In a computed
		// key, the default has already been substituted.
		if _, with, ok := plan.DefaultedList(grouped[i]); ok {
			apart.Exprs[i] = plan.UnlessEmpty(apart.Exprs[i], with)
		}
		apart.Exprs[i], apart.Out[i].Type = &plan.Call{Fn: unnest, Args: []plan.Expr{apart.Exprs[i]}, Typ: k.Type()}, k.Type()
		partial = apart
	}
	return &plan.MergeAgg{Input: partial, Groups: len(keys), Aggs: calls, Pushdown: plan.AllGroups(), Out: out}, nil
}

// distinctAsGroups turns SELECT DISTINCT over table scans into GROUP BY, which servers can run.
func (p *planner) distinctAsGroups(n plan.Node, q *logical.Query, b *logical.SelectBody) {
	const allowed = logical.ClauseDistinct | logical.ClauseWith | logical.ClauseOrderBy | logical.ClauseLimit | logical.ClauseOffset | logical.ClauseBarrier
	if !b.Distinct || !p.rules.Enabled(optrule.DistinctToGroup) || !q.Only(allowed) || !plan.IsPlainScan(n) && plan.UnionLeaves(n, p.rules) == nil {
		return
	}
	for _, t := range b.Targets {
		if t.Hidden || plan.Contains(t.Expr, func(e plan.Expr) bool { _, sub := e.(*logical.SubqueryExpr); return sub || logical.Immovable(e) }) {
			return
		}
	}
	b.Distinct, b.Grouped = false, true
	// A sort key is an output column, or a field of a row in an output column. It adds no groups.
	b.EachOutput(func(key plan.Expr) {
		if !slices.ContainsFunc(b.GroupBy, func(e plan.Expr) bool { return plan.SameExpr(e, key) }) {
			b.GroupBy = append(b.GroupBy, key)
		}
	})
}

// aggregate plans an aggregation, with partial aggregation in the leaves where possible.
func (p *planner) aggregate(n plan.Node, l *layout, b *logical.SelectBody) (plan.Node, *layout, error) {
	aggs := b.Aggregates()
	exprs := slices.Clone(b.GroupBy)
	if b.GroupingSets != nil {
		for i, g := range b.GroupBy {
			exprs[i] = &logical.GroupRef{Body: b, Index: i, Typ: g.Type()}
		}
	}
	groups, err := p.lowerAll(b.GroupBy, l)
	if err != nil {
		return nil, nil, err
	}
	calls := make([]plan.AggCall, len(aggs))
	var out []plan.OutCol
	for i, g := range b.GroupBy {
		out = append(out, plan.OutCol{Name: groupName(b, g, i), Type: g.Type()})
	}
	for i, a := range aggs {
		if calls[i], err = p.lowerAgg(&a.Call, l); err != nil {
			return nil, nil, err
		}
		p.simplifyDistinctCount(&calls[i])
		exprs = append(exprs, a)
		out = append(out, plan.OutCol{Name: a.Call.Spec.Name, Type: a.Typ})
	}
	number := b.NeedsSetNumber()
	if number {
		exprs = append(exprs, logical.SetNumber{})
		out = append(out, plan.OutCol{Name: "grouping set", Type: schema.Int32})
	}
	after := newLayout(exprs, l.outer)
	if slices.ContainsFunc(groups, plan.IsElement) {
		n, err := p.aggregateElements(n, groups, calls, out)
		return n, after, err
	}
	whole := &plan.Aggregate{Input: n, GroupBy: groups, Aggs: calls, GroupingSets: b.GroupingSets, NumberSets: number, Out: out}
	if p.rules.Enabled(optrule.PartialAggregation) {
		if merged := p.aggregateInLeaves(whole); merged != nil {
			return merged, after, nil
		}
	}
	if p.rules.Enabled(optrule.DistinctAggregateInput) && ignoreDuplicates(groups, calls) && !slices.ContainsFunc(n.Columns(), hasEqualVariants) {
		whole.Input = p.distinctScan(n, true) // grouping in vain costs far less than sorting all rows
	}
	computeVolatileKeys(whole, b.GroupBy)
	return whole, after, nil
}

// computeVolatileKeys moves the volatile group keys of n into a projection below it. An aggregation that spills
// evaluates the keys of a row several times. keys holds the logical form of n.GroupBy.
func computeVolatileKeys(n *plan.Aggregate, keys []plan.Expr) {
	if !slices.ContainsFunc(keys, logical.HasVolatile) {
		return
	}
	input := &plan.Project{Input: n.Input, Exprs: plan.ColumnRefs(n.Input), Out: slices.Clone(n.Input.Columns())}
	for i, key := range n.GroupBy {
		if logical.HasVolatile(keys[i]) {
			n.GroupBy[i] = &plan.ColRef{Index: len(input.Exprs), Typ: key.Type()}
			input.Exprs, input.Out = append(input.Exprs, key), append(input.Out, plan.OutCol{Type: key.Type()})
		}
	}
	n.Input = input
}

// simplifyDistinctCount applies optrule.CountDistinctUncast and optrule.CountDistinctRowKey to c.
func (p *planner) simplifyDistinctCount(c *plan.AggCall) {
	if !c.Spec.CountsDistinct() || len(c.OrderBy) > 0 {
		return
	}
	var counted plan.Expr
	switch arg := c.Args[0].(type) {
	case *plan.Cast:
		isInteger := slices.Contains([]schema.Type{schema.Int16, schema.Int32, schema.Int64}, arg.Arg.Type())
		if isInteger && arg.Typ == schema.Text && p.rules.Enabled(optrule.CountDistinctUncast) {
			counted = arg.Arg
		}
	case *plan.Call:
		if p.rules.Enabled(optrule.CountDistinctRowKey) {
			counted = plan.RowKey(arg)
		}
	}
	if counted == nil {
		return
	}
	spec, _, err := agg.Resolve("count", []schema.Type{counted.Type()}, true, p.dialect)
	if err == nil && spec.ResultType() == c.Spec.ResultType() {
		c.Spec, c.Args = spec, []plan.Expr{counted}
	}
}

// ignoreDuplicates reports whether an aggregation gives the same result without duplicate input rows.
func ignoreDuplicates(groups []plan.Expr, calls []plan.AggCall) bool {
	ok := len(calls) > 0 && !slices.ContainsFunc(groups, isUnstable)
	for _, c := range calls {
		ok = ok && c.Spec.Distinct
		c.EachExpr(func(e plan.Expr) { ok = ok && !isUnstable(e) })
	}
	return ok
}

// hasEqualVariants reports whether an expression might tell equal values of c apart, such as 1.0 and 1.00.
func hasEqualVariants(c plan.OutCol) bool {
	t := c.Type
	return !t.IsInteger() && !t.IsTime() && !plan.IsText(t) && t != schema.Bool && t != schema.UUID
}

// isUnstable reports whether e may differ between two equal rows.
func isUnstable(e plan.Expr) bool { return plan.Contains(e, plan.IsVolatileCall) || hasSubquery(e) }

// groupName names a group column for EXPLAIN.
func groupName(b *logical.SelectBody, g plan.Expr, i int) string {
	if s := logical.ExprName(g); s != "" {
		return s
	}
	for _, t := range b.Targets {
		if ref, ok := t.Expr.(*logical.GroupRef); (ok && ref.Index == i || plan.SameExpr(t.Expr, g)) && t.Name != sqltree.NoName {
			return t.Name
		}
	}
	return "key" + strconv.Itoa(i+1)
}

func (p *planner) lowerAgg(c *plan.AggCall, l *layout) (plan.AggCall, error) {
	var failed error
	out, _ := plan.RewriteAgg(c, func(e plan.Expr) plan.Expr {
		x, err := p.lower(e, l)
		if err != nil {
			failed = err
			return plan.NullExpr
		}
		return x
	})
	return out, failed
}

// leafAggregate pushes a partial aggregation into a leaf. It returns nil if any part must run on
// the broker.
func (p *planner) leafAggregate(leaf *plan.Leaf, groups []plan.Expr, calls []plan.AggCall, out []plan.OutCol) *plan.Leaf {
	inLeaf := func(e plan.Expr) plan.Expr { return plan.OverLeaf(leaf, e) }
	groups, _ = plan.RewriteList(groups, inLeaf)
	aggs := make([]plan.AggCall, len(calls))
	for i := range calls {
		if len(calls[i].OrderBy) > 0 {
			return nil
		}
		aggs[i], _ = plan.RewriteAgg(&calls[i], inLeaf)
		ok := true
		aggs[i].EachExpr(func(e plan.Expr) { ok = ok && norm.LeafSafe(e, p.dialect) })
		if !ok {
			return nil
		}
	}
	for _, g := range groups {
		if !norm.LeafSafe(g, p.dialect) {
			return nil
		}
	}
	l := *leaf
	l.Aggregate, l.Output, l.GroupBy, l.Aggs = true, nil, groups, aggs
	l.OutNames = nil
	for i := range groups {
		l.OutNames = append(l.OutNames, out[i].Name)
	}
	l.Out = plan.LeafColumns(&l)
	return &l
}
