package window

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// rowSubset is the rows that remain after FILTER and NULL skipping. It translates frames and
// offsets to positions within the subset.
type rowSubset struct {
	rows   []uint32 // selected rows; nil means all
	before []uint32 // before[i] counts the selected rows before row i; has n+1 entries
}

// selectRows returns the rows that pass filter (nil means all) and are not NULL in any of notNull.
func selectRows(n int, filter column.Bitmap, notNull ...*column.Vector) rowSubset {
	some := filter != nil
	for _, v := range notNull {
		some = some || v.HasNulls()
	}
	if !some {
		return rowSubset{}
	}
	rs := rowSubset{rows: make([]uint32, 0, n), before: make([]uint32, n+1)}
	for i := range n {
		rs.before[i] = uint32(len(rs.rows))
		ok := filter == nil || filter.Get(i)
		for _, v := range notNull {
			ok = ok && !v.Nulls.Get(i)
		}
		if ok {
			rs.rows = append(rs.rows, uint32(i))
		}
	}
	rs.before[n] = uint32(len(rs.rows))
	return rs
}

// take returns the selected rows of v.
func (rs *rowSubset) take(v *column.Vector) *column.Vector {
	if rs.rows == nil {
		return v
	}
	out := &column.Vector{}
	kernel.Gather(v, rs.rows, out)
	return out
}

// frames translates f to subset positions, in place.
func (rs *rowSubset) frames(f frames) frames {
	if rs.rows == nil {
		return f
	}
	for _, s := range f.spans {
		for i := range s.lo {
			s.lo[i], s.hi[i] = rs.before[s.lo[i]], rs.before[s.hi[i]]
		}
	}
	return f
}

// none is the row index that means no row.
const none = kernel.NoRow

// Pick gathers rows of v. Position math.MaxUint32 yields NULL.
func Pick(v *column.Vector, rows []uint32) *column.Vector {
	out := &column.Vector{}
	kernel.GatherOuter(v, rows, out)
	return out
}
