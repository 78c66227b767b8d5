package upsert

import (
	"math"
	"slices"
)

// watermarkRows is the number of consecutive row numbers (a window) over which the TTL watermark
// takes one median.
const watermarkRows = 256

// watermark is the comparison value that TTLs are measured from: the highest median of any complete
// window of rows.
//
// The highest single value would not do. One record from a producer with a wrong clock would expire
// every key until real time caught up, and each update would then add a row instead of replacing
// one. Windows are aligned to row numbers, so the watermark does not depend on batches, segments or
// the row at which a replica started to build its index.
type watermark struct {
	value   int64
	window  uint64  // number of the window being filled: row number / watermarkRows
	pending []int64 // values of the current window
}

func newWatermark() watermark { return watermark{value: math.MinInt64} }

// add records the comparison value of the next row.
func (w *watermark) add(row uint64, value int64) {
	w.advance(row)
	w.pending = append(w.pending, value)
}

// advance takes the number of the next row. If that row starts a new window of watermarkRows rows,
// advance raises the watermark to the median comparison value of the finished window.
func (w *watermark) advance(row uint64) {
	if window := row / watermarkRows; window != w.window {
		// Use the window's median only if at least half of its rows remain. After a purge, fewer
		// rows would give an unreliable median.
		if n := len(w.pending); n >= watermarkRows/2 {
			slices.Sort(w.pending)
			w.value = max(w.value, w.pending[(n-1)/2])
		}
		w.window, w.pending = window, w.pending[:0]
	}
}

func (w *watermark) clone() watermark {
	return watermark{value: w.value, window: w.window, pending: slices.Clone(w.pending)}
}

// encode returns the watermark's section of a checkpoint.
func (w *watermark) encode() []byte {
	out := numbers(nil, uint64(w.value), w.window)
	for _, value := range w.pending {
		out = numbers(out, uint64(value))
	}
	return out
}
