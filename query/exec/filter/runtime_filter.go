package filter

import (
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// addRuntimeFilters ANDs runtime join filters to p, so that they also benefit from indexes, zone
// maps and predicate ordering.
func addRuntimeFilters(flt *Filter, p predicate, list []scan.RuntimeFilter) predicate {
	var out []predicate
	switch c, isConst := p.(predConst); {
	case len(list) == 0 || isConst && !bool(c):
		return p
	case !isConst:
		out = addPredicate(nil, p, true)
	}
	for i := range list {
		out = addPredicate(out, flt.runtimePredicate(&list[i]), true)
	}
	switch out = dropConstants(out, true); len(out) {
	case 0:
		return predConst(true)
	case 1:
		return out[0]
	}
	return simplifyAnd(out)
}

func (flt *Filter) runtimePredicate(x *scan.RuntimeFilter) predicate {
	switch {
	case x.Docs != nil && x.Docs.IsEmpty():
		return predConst(false)
	case x.Docs != nil:
		return &predDocs{docs: x.Docs, method: "sorted", about: describe(nil, false)}
	case x.CachedDocs != nil:
		return &predCached{col: x.Col, docs: x.CachedDocs, share: x.Share}
	case x.Keys != nil && x.IDs == nil:
		// Prefer a range if the keys have no gaps. A range can be matched on encoded values,
		// whereas a bitmap lookup must decode them.
		if lo, hi, ok := consecutiveKeys(x.Keys); ok {
			return &predRange{col: x.Col, r: intRange(lo, hi)}
		}
		return &predKeyBitmap{col: x.Col, set: x.Keys, share: x.Share}
	case x.IDs == nil:
		return &predRange{col: x.Col, r: intRange(x.Lo, x.Hi)}
	}
	return &IDs{Col: x.Col, set: bitSet(uint32(flt.Cols[x.Col].Values.N), x.IDs), Nulls: x.Nulls, joinKeys: x.Keys}
}

// consecutiveKeys returns the inclusive bounds of set if its keys are consecutive integers starting
// at set.Least. This is typical for a join with a date range of a date dimension table.
func consecutiveKeys(set *scan.IntSet) (lo, hi int64, ok bool) {
	// Find the first word that is not all ones. It exists, because the last bit of an IntSet is
	// always clear.
	w := slices.IndexFunc(set.Bits, func(word uint64) bool { return word != math.MaxUint64 })
	n := 64*w + bits.TrailingZeros64(^set.Bits[w])
	return set.Least, set.Least + int64(n) - 1, n > 0 && kernel.FirstSet(set.Bits, n) < 0
}
