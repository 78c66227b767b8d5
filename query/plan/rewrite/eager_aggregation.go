package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// aggregateBeforeLeftJoin applies eager aggregation (Yan and Larson, 1995) to the right side of a
// LEFT JOIN, if only aggregates read that side:
//
//	SELECT c.k, count(o.x) FROM c LEFT JOIN o ON o.k = c.k GROUP BY c.k
//	SELECT c.k, sum(d.count) FROM c LEFT JOIN (SELECT k, count(x) FROM o GROUP BY k) d ON d.k = c.k GROUP BY c.k
//
// The right side must be the build side however large it is. Aggregating shrinks it, and leaves at
// most one match per row.
func (u *unnester) aggregateBeforeLeftJoin(b *logical.SelectBody) {
	if len(b.From.Items) != 1 {
		return
	}
	j, ok := b.From.Items[0].(*logical.JoinItem)
	if !ok || j.Kind != plan.JoinLeft || !j.Plain() || slices.ContainsFunc(j.On, logical.HasVolatile) ||
		len(logical.DependsOn(j.Right, logical.RelsOf(j.Left))) > 0 {
		return
	}
	c := correlation{inside: logical.RelsOf(j.Right), items: []logical.FromItem{j.Right}}
	for _, on := range j.On {
		k, isKey := c.key(on)
		switch {
		case isKey:
			c.keys = append(c.keys, k)
		case c.inside.Covers(on):
			c.own = append(c.own, on)
		default:
			return
		}
	}
	if len(c.keys) == 0 || !u.hasDuplicateKeys(j.Right, c.keys) {
		return
	}
	parts, ok := u.decomposeAggregates(b, c.inside)
	// A left row without a match joins no group, so it must not contribute to any aggregate.
	countsUnmatched := func(p partialAgg) bool { return !logical.IsStrictIn(p.agg.Call.Args[0], c.inside) }
	if !ok || slices.ContainsFunc(parts, countsUnmatched) {
		return
	}
	rel, on := u.preAggregate(b, &c, parts)
	b.From = &logical.FromGroup{
		Items: []logical.FromItem{&logical.JoinItem{
			Kind:  plan.JoinLeft,
			Left:  j.Left,
			Right: &logical.RelItem{Rel: rel},
			On:    on,
		}},
		Where: b.From.Where,
	}
}

// preAggregate computes the partial aggregates in a derived table grouped by the join keys, and
// rewrites b to merge them. It returns the derived table and its join predicates.
func (u *unnester) preAggregate(b *logical.SelectBody, c *correlation, parts []partialAgg) (*logical.Relation, []plan.Expr) {
	outputs := make([]plan.Expr, len(parts))
	for i := range parts {
		outputs[i] = parts[i].agg
	}
	rel, on, first := c.grouped(outputs)
	var index logical.ExprIndex
	b.RewriteOutput(func(e plan.Expr) plan.Expr {
		return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
			if _, isAgg := x.(*logical.AggExpr); !isAgg {
				return x
			}
			i := index.Find(outputs, x)
			return parts[i].merged(rel.Ref(first+i, -1), u)
		})
	})
	return rel, on
}

// aggregateByJoinKey aggregates by a join key before a join that adds several string columns to the
// group key:
//
//	SELECT c.k, c.name, c.phone, sum(o.x) FROM c, o WHERE o.c = c.k GROUP BY c.k, c.name, c.phone
//	SELECT c.k, c.name, c.phone, sum(d.sum) FROM c, (SELECT c, sum(x) FROM o GROUP BY c) d WHERE d.c = c.k GROUP BY c.k, c.name, c.phone
//
// The group count is about the same, but the strings are read and shuffled once per group instead
// of once per row.
func (u *unnester) aggregateByJoinKey(b *logical.SelectBody) {
	if countStrings(b.GroupBy) < minStringKeys {
		return
	}
	items, where := logical.Flatten(b.From.Items, b.From.Where, u.rules)
	around := logical.RelSet{} // relations that supply group keys
	for _, g := range b.GroupBy {
		plan.Walk(g, func(x plan.Expr) bool {
			if v, ok := x.(*logical.ColumnVar); ok {
				around[v.Rel] = true
			}
			return true
		})
	}
	c, rest := correlation{inside: logical.RelSet{}}, &logical.FromGroup{}
	for _, it := range items {
		r, ok := it.(*logical.RelItem)
		switch {
		case !ok || r.Rel.Table == nil:
			return
		case around[r.Rel]:
			rest.Items = append(rest.Items, it)
		default:
			c.items = append(c.items, it)
			c.inside[r.Rel] = true
		}
	}
	for _, w := range where {
		k, isKey := c.key(w)
		switch {
		case plan.Contains(w, computedInPlace):
			return
		case c.inside.Covers(w):
			c.own = append(c.own, w)
		case isKey && slices.ContainsFunc(b.GroupBy, func(g plan.Expr) bool { return plan.SameExpr(g, k.out) }):
			c.keys = append(c.keys, k)
		default:
			// Allow only equi-joins among the tables that are not aggregated. Any other predicate
			// would discard groups after they were computed, which wastes the early aggregation.
			if _, _, ok := logical.EqualColumns(w); !ok || !c.inside.UnusedBy(w) {
				return
			}
			rest.Where = append(rest.Where, w)
		}
	}
	if len(c.keys) == 0 || len(c.items) == 0 {
		return
	}
	was := b.From
	b.From = rest
	parts, ok := u.decomposeAggregates(b, c.inside)
	if !ok {
		b.From = was
		return
	}
	rel, on := u.preAggregate(b, &c, parts)
	rest.Items, rest.Where = append(rest.Items, &logical.RelItem{Rel: rel}), append(rest.Where, on...)
}

// minStringKeys is the minimum number of string group keys for aggregateByJoinKey to pay off.
const minStringKeys = 3

func countStrings(list []plan.Expr) (n int) {
	for _, e := range list {
		if e.Type().Kind() == schema.KindBytes {
			n++
		}
	}
	return n
}

// partialAgg is a decomposable aggregate.
type partialAgg struct {
	agg  *logical.AggExpr
	name string // the aggregate that merges the partial results
}

// decomposeAggregates returns the aggregates of b if all are decomposable and read only relations
// in right, and nothing else reads those relations. The arguments must be unable to fail, because
// they will be computed for rows that the join discards.
func (u *unnester) decomposeAggregates(b *logical.SelectBody, right logical.RelSet) ([]partialAgg, bool) {
	var out []partialAgg
	for _, a := range b.Aggregates() {
		s := a.Call.Spec
		name := s.Name
		if name == "count" {
			name = "sum"
		}
		if s.Distinct || a.Call.Filter != nil || len(a.Call.OrderBy) > 0 || len(a.Call.Args) != 1 || s.FloatSum() ||
			!slices.Contains([]string{"count", "sum", "min", "max"}, s.Name) || !right.Covers(a) ||
			!hasColumns(a) || logical.HasSubquery(a) || logical.HasVolatile(a) || norm.CanFail(a) {
			return nil, false
		}
		if _, err := aggregateOf(name, &plan.Const{Value: column.NullValue(a.Typ)}, -1, u.dialect); err != nil {
			return nil, false
		}
		out = append(out, partialAgg{a, name})
	}
	clean := true
	look := func(e plan.Expr) {
		clean = clean && !outsideAggs(e, func(x plan.Expr) bool {
			switch x.(type) {
			case *logical.ColumnVar, *logical.SubqueryExpr:
				return !right.UnusedBy(x)
			}
			return false
		})
	}
	b.EachOutput(look)
	if b.Having != nil {
		look(b.Having)
	}
	for _, e := range b.GroupBy {
		look(e)
	}
	for _, e := range b.From.Where {
		look(e)
	}
	return out, clean && len(out) > 0
}

// merged returns the expression that merges the partial results.
func (p *partialAgg) merged(part plan.Expr, u *unnester) plan.Expr {
	e, err := aggregateOf(p.name, part, -1, u.dialect)
	if err != nil {
		return part // unreachable: decomposeAggregates resolved the same call
	}
	if e.Type() != p.agg.Typ {
		e = &plan.Cast{Arg: e, Typ: p.agg.Typ}
	}
	if p.agg.Call.Spec.Name == "count" {
		return orEmpty(e, column.IntValue(schema.Int64, 0))
	}
	return e
}

// hasDuplicateKeys reports whether a join input is expected to have several rows per key.
func (u *unnester) hasDuplicateKeys(it logical.FromItem, keys []keyPair) bool {
	r, ok := it.(*logical.RelItem)
	if !ok || r.Rel.Table == nil || r.Rel.Table.Table == nil {
		return ok && r.Rel.Table == nil
	}
	if u.statistics == nil {
		return true
	}
	s := u.statistics(r.Rel.Table.Table.ID)
	if s == nil {
		return true
	}
	distinct := 1.0
	for _, k := range keys {
		v, ok := k.in.(*logical.ColumnVar)
		if !ok || r.Rel.Cols[v.Col].Pseudo != "" {
			return true
		}
		distinct *= max(s.Column(r.Rel.LeafCol(v.Col).ID).OrSampled().Distinct, 1)
	}
	return s.Rows() > 3*distinct
}
