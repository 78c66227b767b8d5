package filter

import "github.com/alluviumdb/alluvium/query/exec/scan"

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
	case *exprNode:
		return append(dst, f.pred.x.Cols...), true
	}
	return dst, !f.skips(b)
}
