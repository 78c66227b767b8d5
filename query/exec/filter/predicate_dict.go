package filter

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// maxEagerDictValues is the dictionary size up to which a predicate is always evaluated once per
// dictionary value instead of once per row.
const maxEagerDictValues = 4096

// cachedDictRows applies to predicates whose matches will be cached. Such a predicate is evaluated
// once per dictionary value unless the dictionary has more than this many values per input row.
const cachedDictRows = 4

// matchDict returns the dictionary IDs that satisfy a predicate and whether NULL does. Comparisons
// and IN use lookups; other predicates are evaluated per value and cached. ok is false if that is
// too expensive or raises an error. The caller must then evaluate per row, because the failing
// value may be filtered out.
func (flt *Filter) matchDict(ctx *fn.Context, c *scan.Column, i int, e plan.Expr, neg bool, x *scan.Expr) (set idSet, nulls, ok bool) {
	if set, ok := lookupDict(c, i, e, neg); ok {
		return set, false, true
	}
	key, keep := flt.matchKey(ctx, c, x.Expr)
	var known matches
	if keep {
		known, _ = flt.matches.get(key)
		if int(known.set.size) >= c.Values.N {
			m := known.first(c.Values.N)
			return m.set, m.nulls, true
		}
	}
	limit := max(maxEagerDictValues, flt.rowsHint)
	if keep {
		// The result will be cached for later queries, which justifies evaluating more values.
		limit = max(limit, cachedDictRows*flt.rowsHint)
	}
	m, seen, ok := flt.evalNewValues(ctx, c, i, e, neg, x, &known, limit)
	if ok && keep && seen >= minCachedMatches/8 {
		flt.matches.put(key, m)
	}
	return m.set, m.nulls, ok
}

// evalNewValues evaluates a predicate on the dictionary values that the cached result in known does
// not cover yet, and returns the combined result. seen is the number of values evaluated. ok is
// false if that number would exceed limit or the evaluation fails.
func (flt *Filter) evalNewValues(
	ctx *fn.Context, c *scan.Column, i int, e plan.Expr, neg bool, x *scan.Expr, known *matches, limit float64,
) (m matches, seen int, ok bool) {
	from := int(known.set.size)
	set, inverse, seen, ok := flt.matchPattern(ctx, c, i, e, from, limit)
	switch {
	case !ok:
		if float64(c.Values.N-from) > limit {
			return m, 0, false
		}
		v, err := flt.EvalDict(ctx, x.Expr, i, from, nil)
		if err != nil {
			return m, 0, false
		}
		return known.extend(v, from), c.Values.N - from, true
	case neg != inverse:
		set = set.complement()
		if from > 0 {
			set = set.intersect(&idSet{size: set.size, lo: uint32(from), hi: set.size - 1, n: int(set.size) - from})
		}
	}
	if from > 0 {
		before := bitSet(set.size, known.set.grown(int(set.size)))
		set = set.union(&before)
	}
	return matches{set: set}, seen, true
}

// extend returns m extended by the predicate results in v, which belong to consecutive dictionary IDs
// starting at the given ID. The last row of v is the result for NULL.
func (m *matches) extend(v *column.Vector, from int) matches {
	t := column.NewBitmap(v.N)
	kernel.PackBools(v.Bools[:v.N], t)
	kernel.AndNot(t, v.Nulls)
	last := v.N - 1
	nulls := t.Get(last)
	t.Clear(last)
	if from == 0 {
		return matches{bitSet(uint32(last), t[:column.Words(last)]), nulls}
	}
	b := m.set.grown(from + last)
	for _, k := range t.Positions(uint32(from), nil) {
		b.Set(int(k))
	}
	return matches{bitSet(uint32(from+last), b), nulls}
}

// lookupDict handles comparisons and IN by looking values up.
func lookupDict(c *scan.Column, i int, e plan.Expr, neg bool) (idSet, bool) {
	if !c.CanLookup() || !kernel.EqualImpliesIdentical(c.Type) {
		return idSet{}, false
	}
	if in, ok := e.(*plan.In); ok {
		return lookupIn(c, i, in, neg)
	}
	cmp, ok := asComparison(e, i, c.Type, neg)
	if !ok {
		return idSet{}, false
	}
	size := uint32(c.Values.N)
	switch cmp.op {
	case "=", "<>":
		set := rangeSet(size, 0, 0)
		if id, found := c.Dict.Lookup(cmp.v); found {
			set = rangeSet(size, id, id+1)
		}
		if cmp.op == "<>" {
			set = set.complement()
		}
		return set, true
	}
	if !c.Ordered {
		return unorderedSet(c.Values, cmp)
	}
	return orderedSet(c, cmp, size), true
}

// unorderedSet evaluates a range comparison on an unsorted integer dictionary, such as a consuming
// segment's timestamps. The result is not cached: the scan is fast, and sliding time bounds do not
// recur.
func unorderedSet(values *segment.Values, cmp comparison) (idSet, bool) {
	kind := values.Kind()
	if kind != schema.KindInt32 && kind != schema.KindInt64 {
		return idSet{}, false
	}
	lo, hi := cmp.v.I, int64(math.MaxInt64)
	if cmp.op == "<=" || cmp.op == ">" {
		lo, hi = math.MinInt64, cmp.v.I
	}
	v, b := values.Whole(), column.NewBitmap(values.N)
	if kind == schema.KindInt32 {
		kernel.MatchInt32(v.Int32s[:v.N], int32(max(lo, math.MinInt32)), int32(min(hi, math.MaxInt32)), b)
	} else {
		kernel.MatchInt64(v.Int64s[:v.N], lo, hi, b)
	}
	set := bitSet(uint32(v.N), b)
	if cmp.op == "<" || cmp.op == ">" {
		set = set.complement()
	}
	return set, true
}

// orderedSet returns the IDs of a sorted dictionary that satisfy a range comparison.
func orderedSet(c *scan.Column, cmp comparison, size uint32) idSet {
	lo := min(c.Dict.LowerBound(cmp.v), size)
	end := lo
	if id, found := c.Dict.Lookup(cmp.v); found {
		end = id + 1
	}
	switch cmp.op {
	case "<":
		return rangeSet(size, 0, lo)
	case "<=":
		return rangeSet(size, 0, end)
	case ">":
		return rangeSet(size, end, size)
	}
	return rangeSet(size, lo, size)
}

// isLookupIn reports whether in tests column i, of type t, for values that its dictionary can look up.
func isLookupIn(in *plan.In, i int, t schema.Type) bool {
	ref, ok := in.Arg.(*plan.ColRef)
	return ok && ref.Index == i && scan.SameValues(in.List.Type, t) && plainOrder(t)
}

func lookupIn(c *scan.Column, i int, in *plan.In, neg bool) (idSet, bool) {
	if !isLookupIn(in, i, c.Type) {
		return idSet{}, false
	}
	size := uint32(c.Values.N)
	miss := in.Negated != neg
	if miss && in.HasNull {
		return rangeSet(size, 0, 0), true // NOT IN with a NULL in the list is never TRUE
	}
	b := column.NewBitmap(int(size))
	for k := range in.List.N {
		if id, found := c.Dict.Lookup(in.List.Value(k)); found {
			b.Set(int(id))
		}
	}
	set := bitSet(size, b)
	if miss {
		set = set.complement()
	}
	return set, true
}
