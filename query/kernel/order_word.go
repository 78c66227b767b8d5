package kernel

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// OrderWords appends an order-preserving 64-bit key for each of the given rows of v, or for all
// rows if rows is nil. Unlike OrderPrefixes, the keys are comparable across vectors of the same
// kind. Equal keys imply equal values only if exact is true. Keys of NULLs are unspecified.
func OrderWords(dst []uint64, v *column.Vector, rows []uint32) (words []uint64, exact bool) {
	n := len(rows)
	if rows == nil {
		n = v.N
	}
	at := len(dst)
	dst = append(dst, make([]uint64, n)...)
	out := dst[at:]
	if v.Const {
		if n > 0 && v.N > 0 {
			exact = orderWords(out[:1], v, nil)
			for i := range out {
				out[i] = out[0]
			}
		}
		return dst, exact
	}
	return dst, orderWords(out, v, rows)
}

// orderWords writes the key of each given row to out. If rows is nil, it uses the first len(out)
// rows.
func orderWords(out []uint64, v *column.Vector, rows []uint32) (exact bool) {
	switch v.Kind() {
	case schema.KindInt32:
		eachWord(out, v.Int32s, rows, func(x int32) uint64 { return uint64(int64(x)) ^ 1<<63 })
	case schema.KindInt64:
		eachWord(out, v.Int64s, rows, func(x int64) uint64 { return uint64(x) ^ 1<<63 })
	case schema.KindFloat32:
		eachWord(out, v.Float32s, rows, func(x float32) uint64 { return orderedFloat(float64(x)) })
	case schema.KindFloat64:
		eachWord(out, v.Float64s, rows, orderedFloat)
	case schema.KindBool:
		eachWord(out, v.Bools, rows, b2u)
	default:
		var key []byte
		for i := range out {
			r := i
			if rows != nil {
				r = int(rows[i])
			}
			key = AppendOrderKey(key[:0], v, r, false, false)
			var b [9]byte
			copy(b[:], key)
			out[i] = binary.BigEndian.Uint64(b[1:])
		}
		return false
	}
	return true
}

func eachWord[T any](out []uint64, vals []T, rows []uint32, word func(T) uint64) {
	if rows == nil {
		for i := range out {
			out[i] = word(vals[i])
		}
		return
	}
	for i, r := range rows {
		out[i] = word(vals[r])
	}
}
