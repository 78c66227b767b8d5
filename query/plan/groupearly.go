package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// aggregateBeforeLeftJoin applies eager aggregation (Yan and Larson, 1995) to the right side of a
// LEFT JOIN, if only aggregates read that side:
//
//	SELECT c.k, count(o.x) FROM c LEFT JOIN o ON o.k = c.k GROUP BY c.k
//	SELECT c.k, sum(d.count) FROM c LEFT JOIN (SELECT k, count(x) FROM o GROUP BY k) d ON d.k = c.k GROUP BY c.k
//
// The right side must be the build side however large it is. Aggregating shrinks it, and leaves at
// most one match per row.
func (u *unnester) aggregateBeforeLeftJoin(b *selectBody) {
	if len(b.from.items) != 1 {
		return
	}
	j, ok := b.from.items[0].(*joinItem)
	if !ok || j.kind != JoinLeft || !j.plain() || slices.ContainsFunc(j.on, hasVolatile) || len(dependsOn(j.right, relsOf(j.left))) > 0 {
		return
	}
	c := correlation{inside: relsOf(j.right), items: []fromItem{j.right}}
	for _, on := range j.on {
		k, isKey := c.key(on)
		switch {
		case isKey:
			c.keys = append(c.keys, k)
		case c.inside.covers(on):
			c.own = append(c.own, on)
		default:
			return
		}
	}
	if len(c.keys) == 0 || !u.hasDuplicateKeys(j.right, c.keys) {
		return
	}
	parts, ok := u.decomposeAggregates(b, c.inside)
	// A left row without a match joins no group, so it must not contribute to any aggregate.
	countsUnmatched := func(p partialAgg) bool { return !isStrictIn(p.agg.call.Args[0], c.inside) }
	if !ok || slices.ContainsFunc(parts, countsUnmatched) {
		return
	}
	rel, on := u.preAggregate(b, &c, parts)
	b.from = &fromGroup{items: []fromItem{&joinItem{kind: JoinLeft, left: j.left, right: &relItem{rel: rel}, on: on}}, where: b.from.where}
}

// preAggregate computes the partial aggregates in a derived table grouped by the join keys, and
// rewrites b to merge them. It returns the derived table and its join predicates.
func (u *unnester) preAggregate(b *selectBody, c *correlation, parts []partialAgg) (*relation, []Expr) {
	outputs := make([]Expr, len(parts))
	for i := range parts {
		outputs[i] = parts[i].agg
	}
	rel, on, first := c.grouped(outputs)
	var index exprIndex
	b.rewriteOutput(func(e Expr) Expr {
		return Rewrite(e, func(x Expr) Expr {
			if _, isAgg := x.(*aggExpr); !isAgg {
				return x
			}
			i := index.find(outputs, x)
			return parts[i].merged(rel.ref(first+i, -1), u)
		})
	})
	u.changed = true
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
func (u *unnester) aggregateByJoinKey(b *selectBody) {
	if countStrings(b.groupBy) < minStringKeys {
		return
	}
	items, where := flatten(b.from.items, b.from.where, u.rules)
	around := relSet{} // relations that supply group keys
	for _, g := range b.groupBy {
		walk(g, func(x Expr) bool {
			if v, ok := x.(*columnVar); ok {
				around[v.rel] = true
			}
			return true
		})
	}
	c, rest := correlation{inside: relSet{}}, &fromGroup{}
	for _, it := range items {
		r, ok := it.(*relItem)
		switch {
		case !ok || r.rel.table == nil:
			return
		case around[r.rel]:
			rest.items = append(rest.items, it)
		default:
			c.items = append(c.items, it)
			c.inside[r.rel] = true
		}
	}
	for _, w := range where {
		k, isKey := c.key(w)
		switch {
		case contains(w, computedInPlace):
			return
		case c.inside.covers(w):
			c.own = append(c.own, w)
		case isKey && slices.ContainsFunc(b.groupBy, func(g Expr) bool { return SameExpr(g, k.out) }):
			c.keys = append(c.keys, k)
		default:
			// Any other predicate would discard groups after they were computed.
			if _, _, ok := equalColumns(w); !ok || !c.inside.unusedBy(w) {
				return
			}
			rest.where = append(rest.where, w)
		}
	}
	if len(c.keys) == 0 || len(c.items) == 0 {
		return
	}
	was := b.from
	b.from = rest
	parts, ok := u.decomposeAggregates(b, c.inside)
	if !ok {
		b.from = was
		return
	}
	rel, on := u.preAggregate(b, &c, parts)
	rest.items, rest.where = append(rest.items, &relItem{rel: rel}), append(rest.where, on...)
}

// minStringKeys is the number of string group keys from which aggregateByJoinKey pays off.
const minStringKeys = 3

func countStrings(list []Expr) (n int) {
	for _, e := range list {
		if e.Type().Kind() == schema.KindBytes {
			n++
		}
	}
	return n
}

// partialAgg is a decomposable aggregate.
type partialAgg struct {
	agg  *aggExpr
	name string // the aggregate that merges the partial results
}

// decomposeAggregates returns the aggregates of b if all are decomposable and read only relations
// in right, and nothing else reads those relations.
func (u *unnester) decomposeAggregates(b *selectBody, right relSet) ([]partialAgg, bool) {
	var out []partialAgg
	for _, a := range b.aggregates() {
		s := a.call.Spec
		name := s.Name
		if name == "count" {
			name = "sum"
		}
		if s.Distinct || a.call.Filter != nil || len(a.call.OrderBy) > 0 || len(a.call.Args) != 1 || s.FloatSum() ||
			!slices.Contains([]string{"count", "sum", "min", "max"}, s.Name) || !right.covers(a) || !hasColumns(a) || hasSubExpr(a) || hasVolatile(a) {
			return nil, false
		}
		if _, err := aggregateOf(name, &Const{Value: column.NullValue(a.typ)}, -1, u.dialect); err != nil {
			return nil, false
		}
		out = append(out, partialAgg{a, name})
	}
	clean := true
	look := func(e Expr) { clean = clean && !outsideAggs(e, func(x Expr) bool { return len(right.used(x)) > 0 }) }
	b.eachOutput(look)
	if b.having != nil {
		look(b.having)
	}
	for _, e := range b.groupBy {
		look(e)
	}
	for _, e := range b.from.where {
		look(e)
	}
	return out, clean && len(out) > 0
}

// merged returns the expression that merges the partial results.
func (p *partialAgg) merged(part Expr, u *unnester) Expr {
	e, err := aggregateOf(p.name, part, -1, u.dialect)
	if err != nil {
		return part // unreachable: decomposeAggregates resolved the same call
	}
	if e.Type() != p.agg.typ {
		e = &Cast{Arg: e, Typ: p.agg.typ}
	}
	if p.agg.call.Spec.Name == "count" {
		return orEmpty(e, column.IntValue(schema.Int64, 0))
	}
	return e
}

// hasDuplicateKeys reports whether a join input is expected to have several rows per key.
func (u *unnester) hasDuplicateKeys(it fromItem, keys []keyPair) bool {
	r, ok := it.(*relItem)
	if !ok || r.rel.table == nil || r.rel.table.Table == nil {
		return ok && r.rel.table == nil
	}
	if u.statistics == nil {
		return true
	}
	s := u.statistics(r.rel.table.Table.ID)
	if s == nil {
		return true
	}
	distinct := 1.0
	for _, k := range keys {
		v, ok := k.in.(*columnVar)
		if !ok || r.rel.cols[v.col].pseudo != "" {
			return true
		}
		distinct *= max(s.Column(r.rel.leafCol(v.col).ID).Distinct, 1)
	}
	return s.Rows() > 3*distinct
}
