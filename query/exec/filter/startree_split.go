package filter

import "slices"

// Split divides the filter's conjuncts for a scan of a star-tree index. sets holds at most one set
// of matching dictionary IDs per tree dimension. rest holds the other conjuncts, which must be
// evaluated on the tree's pre-aggregated rows. Split calls need with the columns that rest reads.
// ok is false if need rejects them or a conjunct can only be evaluated on the original rows.
//
// dimension returns the tree dimension of a column, or -1. Columns can share a dimension, as the month and
// the day of one timestamp do.
func (flt *Filter) Split(dimension func(col int) int, need func(cols []int) bool) (sets []*IDs, rest And, ok bool) {
	parts := And{flt.pred}
	switch p := flt.pred.(type) {
	case nil:
		return nil, nil, true
	case And:
		parts = p
	}
	hasSet := func(d int) bool {
		return slices.ContainsFunc(sets, func(ids *IDs) bool { return dimension(ids.Col) == d })
	}
	for _, p := range parts {
		if ids, ok := p.(*IDs); ok && dimension(ids.Col) >= 0 && !hasSet(dimension(ids.Col)) {
			sets = append(sets, ids)
			continue
		}
		if !readsOnly(p, need) {
			return nil, nil, false
		}
		rest = append(rest, p)
	}
	return sets, rest, true
}

// readsOnly reports whether p can be evaluated on the rows of a star-tree index: the callback need
// must accept every column that p reads. It returns false for volatile predicates and for
// predicates that it cannot analyze.
func readsOnly(p predicate, need func(cols []int) bool) bool {
	other := func(x predicate) bool { return !readsOnly(x, need) }
	switch p := p.(type) {
	case *IDs:
		return need([]int{p.Col})
	case *predExpr:
		return !p.x.Volatile && need(p.x.Cols)
	case *predGuarded:
		return readsOnly(p.inner, need)
	case And:
		return !slices.ContainsFunc(p, other)
	case predOr:
		return !slices.ContainsFunc(p, other)
	}
	// Other predicates, such as a range on a column without a dictionary, need the original rows.
	return false
}
