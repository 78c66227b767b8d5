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
	k := rowSubset{rows: make([]uint32, 0, n), before: make([]uint32, n+1)}
	for i := range n {
		k.before[i] = uint32(len(k.rows))
		ok := filter == nil || filter.Get(i)
		for _, v := range notNull {
			ok = ok && !v.Nulls.Get(i)
		}
		if ok {
			k.rows = append(k.rows, uint32(i))
		}
	}
	k.before[n] = uint32(len(k.rows))
	return k
}

// take returns the selected rows of v.
func (k *rowSubset) take(v *column.Vector) *column.Vector {
	if k.rows == nil {
		return v
	}
	out := &column.Vector{}
	kernel.Gather(v, k.rows, out)
	return out
}

// frames translates f to subset positions, in place.
func (k *rowSubset) frames(f frames) frames {
	if k.rows == nil {
		return f
	}
	for _, s := range f.spans {
		for i := range s.lo {
			s.lo[i], s.hi[i] = k.before[s.lo[i]], k.before[s.hi[i]]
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
