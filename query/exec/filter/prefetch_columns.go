package filter

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxLookups is the length of an IN list from which its values probably touch all of a dictionary.
const maxLookups = 4096

// AppendLookups appends the values that planning the condition e looks up in the dictionary of column i,
// which has type t (see lookupDict). It returns false if planning may read other values of the dictionary.
func AppendLookups(dst []column.Value, e plan.Expr, i int, t schema.Type) (_ []column.Value, ok bool) {
	if !slices.Contains(scan.ColumnsOf(e), i) {
		return dst, true
	}
	var args []plan.Expr
	switch e := e.(type) {
	case *plan.Not:
		args = []plan.Expr{e.Arg}
	case *plan.And:
		args = e.Args
	case *plan.Or:
		args = e.Args
	case *plan.In:
		if !isLookupIn(e, i, t) || e.List.N >= maxLookups {
			return nil, false
		}
		for k := range e.List.N {
			dst = append(dst, e.List.Value(k))
		}
	default:
		cmp, ok := asComparison(e, i, t, false)
		return append(dst, cmp.v), ok && kernel.EqualImpliesIdentical(t)
	}
	for _, arg := range args {
		if dst, ok = AppendLookups(dst, arg, i, t); !ok {
			return nil, false
		}
	}
	return dst, kernel.EqualImpliesIdentical(t)
}

// Scans appends the columns that filtering b may read to dst, for prefetching. It returns false and
// appends nothing if indexes or zone maps exclude the block.
func (flt *Filter) Scans(b scan.Block, dst []int) ([]int, bool) { return flt.scans(flt.filter, b, dst) }

func (flt *Filter) scans(f filterNode, b scan.Block, dst []int) ([]int, bool) {
	zoned := func(col int, some, all bool) ([]int, bool) {
		if some && !all {
			dst = append(dst, col)
		}
		return dst, some || all
	}
	switch f := f.(type) {
	case nil:
		return dst, true
	case *andNode:
		out, some := dst, true
		for _, p := range f.parts {
			if out, some = flt.scans(p, b, out); !some {
				return dst, false
			}
		}
		return out, true
	case *orNode:
		any := false
		for _, p := range f.parts {
			var some bool
			dst, some = flt.scans(p, b, dst)
			any = any || some
		}
		return dst, any
	case *idNode:
		some, all := f.zone(flt.Cols[f.pred.Col], b)
		out, passes := zoned(f.pred.Col, some, all)
		return out, passes || f.pred.Nulls
	case *rangeNode:
		some, all := f.zone(flt.Cols[f.pred.col], b)
		return zoned(f.pred.col, some, all)
	case *keyBitmapNode:
		return zoned(f.pred.col, !f.excludesBlock(flt.Cols[f.pred.col], b), false)
	case *rangeIndexNode:
		return zoned(f.col, !f.skips(b), false)
	case *guardedIndexNode:
		dst, _ = flt.scans(f.filterNode, b, dst)
		return dst, true
	case *guardedExprNode:
		return flt.scans(f.exprNode, b, dst)
	case *exprNode:
		return append(dst, f.pred.x.Cols...), true
	}
	return dst, !f.skips(b)
}
