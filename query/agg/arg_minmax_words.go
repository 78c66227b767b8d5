package agg

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
)

// orderWords encodes each row as an order-preserving uint64. ok is false for kinds wider than 64
// bits. Entries for NULL rows are undefined.
func orderWords(dst []uint64, v *column.Vector, n int) (words []uint64, ok bool) {
	dst = accum.Extend(dst[:0], n)
	switch v.Kind() {
	case schema.KindInt32:
		fillWords(dst, v.Int32s[:n], func(x int32) uint64 { return accum.OrderInt(int64(x)) })
	case schema.KindInt64:
		fillWords(dst, v.Int64s[:n], accum.OrderInt)
	case schema.KindFloat32:
		fillWords(dst, v.Float32s[:n], func(x float32) uint64 { return accum.OrderFloat(float64(x)) })
	case schema.KindFloat64:
		fillWords(dst, v.Float64s[:n], accum.OrderFloat)
	case schema.KindBool:
		fillWords(dst, v.Bools[:n], accum.OrderBool)
	default:
		return dst, false
	}
	return dst, true
}

func fillWords[T any](dst []uint64, vals []T, word func(T) uint64) {
	for i, x := range vals {
		dst[i] = word(x)
	}
}

// updateWords is the fast path: most rows are rejected with one integer comparison.
func (a *argExtreme) updateWords(groups []uint32, n int, x, by *column.Vector) {
	flip := uint64(0) // reverses the order for arg_min
	if a.sign < 0 {
		flip = ^flip
	}
	nulls := x.HasNulls() || by.HasNulls()
	for i, w := range a.words[:n] {
		g := accum.Group(groups, i)
		w ^= flip
		if a.best[g] > w || nulls && (x.IsNull(i) || by.IsNull(i)) {
			continue
		}
		a.take(&a.st[g], x, i, by.Value(i))
		a.best[g] = w
	}
}
