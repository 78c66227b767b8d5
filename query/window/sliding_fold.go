package window

import "math"

// slidingFold is the two-stacks sliding-window aggregation: amortized O(1) per row, with no inverse
// operation. Rows enter at the back, which keeps one running aggregate, and leave at the front,
// which keeps suffix aggregates. When the front is empty, the back becomes the front.
type slidingFold[T any] struct {
	at     func(row uint32) T
	join   func(a, b T) T
	suffix []T // suffix[i] aggregates rows [i, mid)
	mid    uint32
	end    uint32
	back   T // aggregate of rows [mid, end), if not empty
}

// move returns the aggregate of rows [lo, hi), or false if the range is empty. Neither bound may
// decrease between calls.
func (f *slidingFold[T]) move(lo, hi uint32, rows int) (x T, ok bool) {
	if lo > f.mid {
		f.flip(lo, rows)
	}
	for ; f.end < hi; f.end++ {
		if f.end == f.mid {
			f.back = f.at(f.end)
		} else {
			f.back = f.join(f.back, f.at(f.end))
		}
	}
	switch {
	case lo == hi:
		return x, false
	case lo == f.mid:
		return f.back, true
	case f.mid == f.end:
		return f.suffix[lo], true
	}
	return f.join(f.suffix[lo], f.back), true
}

// flip rebuilds the front from rows [lo, end).
func (f *slidingFold[T]) flip(lo uint32, rows int) {
	if lo >= f.end {
		f.mid, f.end = lo, lo
		return
	}
	if f.suffix == nil {
		f.suffix = make([]T, rows)
	}
	x := f.at(f.end - 1)
	f.suffix[f.end-1] = x
	for i := f.end - 1; i > lo; i-- {
		x = f.join(f.at(i-1), x)
		f.suffix[i-1] = x
	}
	f.mid = f.end
}

// fold calls emit with the aggregate of each frame. rows is the input size.
func fold[T any](f *frames, rows int, at func(row uint32) T, join func(a, b T) T, emit func(i int, x T, any bool)) {
	folders := make([]slidingFold[T], len(f.spans))
	for k := range folders {
		folders[k] = slidingFold[T]{at: at, join: join}
	}
	for i := range f.n {
		var all T
		any := false
		for k, s := range f.spans {
			x, ok := folders[k].move(s.lo[i], s.hi[i], rows)
			switch {
			case !ok:
			case any:
				all = join(all, x)
			default:
				all, any = x, true
			}
		}
		emit(i, all, any)
	}
}

// slidingSums is a specialization of fold for float sums over contiguous frames. It avoids indirect
// calls, and adds the values in the same order as fold. The sum of an empty frame is undefined.
func slidingSums(dst, vals []float64, s span) {
	// The additive identity is -0, because adding +0 would turn -0 into +0.
	identity := math.Copysign(0, -1)
	var suffix []float64
	var mid, end uint32
	back := identity
	for i := range dst {
		lo, hi := s.lo[i], s.hi[i]
		if lo > mid {
			if suffix == nil && lo < end {
				suffix = make([]float64, len(vals))
			}
			for k, sum := end, identity; k > lo; k-- {
				sum += vals[k-1]
				suffix[k-1] = sum
			}
			end = max(end, lo)
			mid, back = end, identity
		}
		for ; end < hi; end++ {
			back += vals[end]
		}
		if dst[i] = back; lo < mid {
			dst[i] += suffix[lo]
		}
	}
}
