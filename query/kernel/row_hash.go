package kernel

import (
	"bytes"
	"hash/maphash"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// rowSeed seeds HashRows. It is random, so the hashes must not leave the process.
var rowSeed = maphash.MakeSeed()

// nullWord stands for NULL in hashes.
const nullWord = 0x6E756C6C6E756C6C

// HashRows mixes row from+i of v into h[i]. Call it once per column to hash a composite key. Equal
// keys (see AppendKey) have equal hashes, even across integer widths.
func HashRows(h []uint64, v *column.Vector, from int) {
	if len(v.Data) > 1<<20 || v.Elems != nil {
		v.AbortIfCanceled() // thousands of key columns can share one wide vector
	}
	if v.Const {
		w := hashValue(v, 0)
		for i := range h {
			h[i] = HashWord(h[i] ^ w)
		}
		return
	}
	if !anySet(v.Nulls, from, len(h)) && hashPlain(h, v, from) {
		return
	}
	// Hash NULL rows like the others and then correct them, a word of the bitmap at a time.
	var before [64]uint64
	for len(h) > 0 {
		n := copy(before[:64-from&63], h)
		if !hashPlain(h[:n], v, from) {
			break
		}
		if from>>6 < len(v.Nulls) {
			for w := v.Nulls[from>>6] >> (from & 63) & (1<<n - 1); w != 0; w &= w - 1 {
				i := bits.TrailingZeros64(w)
				h[i] = HashWord(before[i] ^ nullWord)
			}
		}
		h, from = h[n:], from+n
	}
	for i := range h {
		h[i] = HashWord(h[i] ^ hashValue(v, from+i))
	}
}

// anySet reports whether any bit in [from, from+n) may be set. It tests whole words, so false
// positives are possible.
func anySet(b column.Bitmap, from, n int) bool {
	for w := from >> 6; w < min((from+n+63)>>6, len(b)); w++ {
		if b[w] != 0 {
			return true
		}
	}
	return false
}

// hashPlain is the fast path for integers, numerics and strings. The hashes of NULL rows are
// undefined. It returns false for other kinds.
func hashPlain(h []uint64, v *column.Vector, from int) bool {
	switch v.Kind() {
	case schema.KindInt32:
		for i, x := range v.Int32s[from : from+len(h)] {
			h[i] = HashWord(h[i] ^ uint64(int64(x)))
		}
	case schema.KindInt64:
		for i, x := range v.Int64s[from : from+len(h)] {
			h[i] = HashWord(h[i] ^ uint64(x))
		}
	case schema.KindDecimal:
		for i := range h {
			if !v.Nulls.Get(from + i) {
				h[i] = HashWord(h[i] ^ hashNumeric(v, from+i))
			}
		}
	case schema.KindBytes:
		if IsStructured(v.Type) {
			return false
		}
		start := v.Offsets[from]
		for i, end := range v.Offsets[from+1 : from+1+len(h)] {
			h[i] = HashWord(h[i] ^ maphash.Bytes(rowSeed, v.Data[start:end]))
			start = end
		}
	default:
		return false
	}
	return true
}

func hashValue(v *column.Vector, i int) uint64 {
	if v.Nulls.Get(i) {
		return nullWord
	}
	if k, ok := WordKey(v, i); ok {
		return uint64(k)
	}
	if IsBytewise(v.Type) {
		return maphash.Bytes(rowSeed, v.Bytes(i))
	}
	if v.Kind() == schema.KindDecimal {
		return hashNumeric(v, i)
	}
	var buf [64]byte
	return maphash.Bytes(rowSeed, AppendKey(buf[:0], v, i))
}

// hashNumeric hashes a non-NULL numeric. It ignores trailing fractional zeros, so that 1.0 and 1.00
// have the same hash.
func hashNumeric(v *column.Vector, i int) uint64 {
	if d := &v.Decimals[i]; d.Scale == 0 && d.Coef.Hi == 0 {
		return d.Coef.Lo
	}
	d := v.Decimals[i]
	if d.IsWide() {
		x := column.NumericValue(schema.Numeric, v.Numeric(i).Trimmed())
		if d = x.D; d.IsWide() {
			return maphash.Bytes(rowSeed, x.B)
		}
	}
	d = Canonical(d)
	if d.Scale == 0 && d.Coef.Hi == 0 {
		return d.Coef.Lo
	}
	return d.Coef.Lo + HashWord(uint64(d.Coef.Hi)) + uint64(d.Scale)*mixA
}

// SameKey reports whether row i of a and row j of b, which have the same kind, are
// the same key: NULL equals NULL, as in GROUP BY.
func SameKey(a *column.Vector, i int, b *column.Vector, j int) bool {
	return sameKey(a.Kind(), a, i, b, j)
}

// sameKey is like SameKey, but takes the vectors' kind so that a loop can compute it once.
func sameKey(kind schema.Kind, a *column.Vector, i int, b *column.Vector, j int) bool {
	if a.Const {
		i = 0
	}
	if b.Const {
		j = 0
	}
	if an, bn := a.Nulls.Get(i), b.Nulls.Get(j); an || bn {
		return an && bn
	}
	switch kind {
	case schema.KindInt32:
		return a.Int32s[i] == b.Int32s[j]
	case schema.KindInt64:
		return a.Int64s[i] == b.Int64s[j]
	case schema.KindBytes:
		if x := a.Data[a.Offsets[i]:a.Offsets[i+1]]; len(x) <= longBytes && !IsStructured(a.Type) {
			return bytes.Equal(x, b.Data[b.Offsets[j]:b.Offsets[j+1]])
		}
	case schema.KindDecimal:
		if x, y := &a.Decimals[i], &b.Decimals[j]; !x.IsWide() && !y.IsWide() {
			return x.Coef == y.Coef && x.Scale == y.Scale || Canonical(*x) == Canonical(*y)
		}
	}
	return CompareRows(a, i, b, j) == 0
}
