package filter

import (
	"math"
	"sort"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// monotonicRanges converts a comparison such as ts::date = '2025-03-01' on the raw column c into
// ranges of its values. It finds the bounds by a binary search that evaluates the function itself,
// so it needs no inverse.
func monotonicRanges(ctx *fn.Context, c *scan.Column, e plan.Expr, neg bool) ([]segment.ValueRange, bool) {
	op, f, k, ok := splitComparison(e, neg)
	if !ok || c.Cast || c.Meta == nil || !c.Meta.HasRange || k.Type.ID != f.Type().ID || k.Type.Kind() != f.Type().Kind() {
		return nil, false
	}
	function, lo, hi := scan.NewMonotonic(ctx, f), c.Meta.Min.I, c.Meta.Max.I
	if function == nil || hi-lo < 0 {
		return nil, false
	}
	constant := column.NewConst(k, 1)
	compare := func(x int64) int {
		v, defined := function.At(x)
		if !defined {
			// The function failed for x, but x is only a probe of the binary search and might not
			// occur in any row. Fall back to per-row evaluation instead of raising the error.
			ok = false
			return 0
		}
		return kernel.CompareRows(v, 0, constant, 0)
	}
	atLo, atHi := compare(lo), compare(hi)
	// first returns the smallest x in [lo, hi] with f(x) >= k if sign is 0, or with f(x) > k if
	// sign is 1. It returns hi + 1 if there is none.
	first := func(sign int) int64 {
		switch {
		case atLo >= sign:
			return lo
		case atHi < sign:
			return hi + 1
		}
		return lo + int64(sort.Search(int(hi-lo), func(i int) bool { return compare(lo+int64(i)) >= sign }))
	}
	ranges := rangesAround(op, first(0), first(1))
	return ranges, ok
}

// rangesAround returns the ranges of column values x that satisfy "f(x) op constant" for a
// non-decreasing f, given that f(x) equals the constant exactly for x in [from, to).
func rangesAround(op string, from, to int64) []segment.ValueRange {
	less, greater := intRange(math.MinInt64, from-1), intRange(to, math.MaxInt64)
	switch op {
	case "=":
		return []segment.ValueRange{intRange(from, to-1)}
	case "<":
		return []segment.ValueRange{less}
	case "<=":
		return []segment.ValueRange{intRange(math.MinInt64, to-1)}
	case ">":
		return []segment.ValueRange{greater}
	case ">=":
		return []segment.ValueRange{intRange(from, math.MaxInt64)}
	}
	return []segment.ValueRange{less, greater}
}

// splitComparison matches e, or NOT e if neg is set, as "operand op k" with a non-NULL constant k.
func splitComparison(e plan.Expr, neg bool) (op string, operand plan.Expr, k column.Value, ok bool) {
	call, ok := e.(*plan.Call)
	if !ok || len(call.Args) != 2 || mirrored[call.Fn.Name] == "" {
		return "", nil, k, false
	}
	op, operand, other := call.Fn.Name, call.Args[0], call.Args[1]
	if _, ok := operand.(*plan.Const); ok {
		op, operand, other = mirrored[op], other, operand
	}
	if neg {
		op = negatedOps[op]
	}
	if c, ok := other.(*plan.Const); ok && !c.Value.Null {
		return op, operand, c.Value, true
	}
	return "", nil, k, false
}
