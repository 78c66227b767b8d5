package window

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// inputRows returns the rows that the function may read: all rows, or only the non-NULL rows with
// IGNORE NULLS.
func (r *run) inputRows() rowSubset {
	if r.IgnoreNulls {
		return selectRows(r.rows.N, nil, r.Args[0])
	}
	return rowSubset{}
}

// row maps a subset position to its input row.
func (rs *rowSubset) row(i uint32) uint32 {
	if rs.rows == nil {
		return i
	}
	return rs.rows[i]
}

// framed evaluates a function such as first_value, which returns its argument at one row of each
// frame. choose selects that row.
func (r *run) framed(choose func(f *frames, i int) uint32) (*column.Vector, error) {
	rs := r.inputRows()
	f := rs.frames(r.frames())
	rows := make([]uint32, f.n)
	for i := range rows {
		if rows[i] = choose(&f, i); rows[i] != none {
			rows[i] = rs.row(rows[i])
		}
	}
	return Pick(r.Args[0], rows), nil
}

func firstValue(r *run) (*column.Vector, error) {
	return r.framed(func(f *frames, i int) uint32 { return f.nth(i, 0) })
}

func lastValue(r *run) (*column.Vector, error) {
	return r.framed(func(f *frames, i int) uint32 {
		for k := len(f.spans) - 1; k >= 0; k-- {
			if s := f.spans[k]; s.lo[i] < s.hi[i] {
				return s.hi[i] - 1
			}
		}
		return none
	})
}

func nthValue(r *run) (*column.Vector, error) {
	nth := r.Args[1]
	for i, n := range nth.Int32s[:r.rows.N] {
		if n <= 0 && !nth.IsNull(i) {
			return nil, sqlerr.New("22016", "argument of nth_value must be greater than zero")
		}
	}
	return r.framed(func(f *frames, i int) uint32 {
		if nth.IsNull(i) {
			return none
		}
		return f.nth(i, uint32(nth.Int32s[i]-1))
	})
}

// nth returns the nth row (zero-based) of frame i, or none if the frame is too short.
func (f *frames) nth(i int, n uint32) uint32 {
	for _, s := range f.spans {
		size := s.hi[i] - s.lo[i]
		if n < size {
			return s.lo[i] + n
		}
		n -= size
	}
	return none
}
