package join

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// packing encodes the key columns of a row as one uint64, the packed key. A probe key outside the
// value range of the build side maps to a packed key that no build row has.
type packing []packedColumn

// packedColumn encodes one key column as (value - least) << shift.
type packedColumn struct {
	least int64
	span  uint64 // the column's largest build-side value minus least
	shift uint
}

// packingOf returns the packing for n rows, and whether the key fits in 64 bits. If it does not, the packing
// still holds the value ranges of the integer columns.
func packingOf(cols []*column.Vector, n int) (packing, bool) {
	p := make(packing, len(cols))
	used, narrow := 0, true
	for i, v := range cols {
		least, most, ok := bounds(v, n)
		narrow = narrow && ok
		p[i] = packedColumn{least: least, span: uint64(most) - uint64(least), shift: uint(used)}
		used += bits.Len64(p[i].span)
	}
	// Multi-column keys need a spare bit, because the all-ones word marks an out-of-range probe
	// key.
	return p, narrow && (len(cols) == 1 || used < 64)
}

// bounds returns the minimum and maximum kernel.WordKey of the non-NULL values, or zeros if there
// are none. ok is false for kinds wider than 64 bits.
func bounds(v *column.Vector, n int) (least, most int64, ok bool) {
	if v.Const {
		n = min(n, 1)
	}
	switch v.Kind() {
	case schema.KindInt32:
		least, most = boundsOf(v.Int32s[:n], v.Nulls)
	case schema.KindInt64:
		least, most = boundsOf(v.Int64s[:n], v.Nulls)
	case schema.KindBool, schema.KindFloat32, schema.KindFloat64:
		seen := false
		for i := range n {
			if v.Nulls.Get(i) {
				continue
			}
			w, _ := kernel.WordKey(v, i)
			if !seen {
				least, most, seen = w, w, true
			}
			least, most = min(least, w), max(most, w)
		}
	default:
		return 0, 0, false
	}
	return least, most, true
}

func boundsOf[T int32 | int64](vals []T, nulls column.Bitmap) (least, most int64) {
	if len(vals) == 0 {
		return 0, 0
	}
	lo, hi := vals[0], vals[0]
	if !nulls.Any() {
		for _, x := range vals {
			lo, hi = min(lo, x), max(hi, x)
		}
		return int64(lo), int64(hi)
	}
	seen := false
	for i, x := range vals {
		switch {
		case nulls.Get(i):
		case !seen:
			lo, hi, seen = x, x, true
		default:
			lo, hi = min(lo, x), max(hi, x)
		}
	}
	if !seen {
		return 0, 0
	}
	return int64(lo), int64(hi)
}

// pack packs len(dst) keys starting at row from. Entries for NULL keys are undefined.
func (p packing) pack(dst []uint64, keys []*column.Vector, from int) {
	if len(p) == 1 {
		p[0].set(dst, keys[0], from)
		return
	}
	clear(dst)
	for i, v := range keys {
		p[i].add(dst, v, from)
	}
}

// set packs a single-column key, which needs no range check.
func (p packedColumn) set(dst []uint64, v *column.Vector, from int) {
	if v.Const {
		w := p.word(v, 0)
		for i := range dst {
			dst[i] = w
		}
		return
	}
	switch v.Kind() {
	case schema.KindInt32:
		setWords(dst, v.Int32s[from:], p.least)
	case schema.KindInt64:
		setWords(dst, v.Int64s[from:], p.least)
	default:
		for i := range dst {
			dst[i] = p.word(v, from+i)
		}
	}
}

func (p packedColumn) word(v *column.Vector, i int) uint64 {
	w, _ := kernel.WordKey(v, i) // cannot fail: packingOf has checked the kind
	return uint64(w) - uint64(p.least)
}

func setWords[T int32 | int64](dst []uint64, vals []T, least int64) {
	for i, x := range vals[:len(dst)] {
		dst[i] = uint64(int64(x)) - uint64(least)
	}
}

// add ORs one column into multi-column packed keys.
func (p packedColumn) add(dst []uint64, v *column.Vector, from int) {
	if v.Const {
		w := p.part(p.word(v, 0))
		for i := range dst {
			dst[i] |= w
		}
		return
	}
	switch v.Kind() {
	case schema.KindInt32:
		addWords(dst, v.Int32s[from:], p)
	case schema.KindInt64:
		addWords(dst, v.Int64s[from:], p)
	default:
		for i := range dst {
			dst[i] |= p.part(p.word(v, from+i))
		}
	}
}

func addWords[T int32 | int64](dst []uint64, vals []T, p packedColumn) {
	for i, x := range vals[:len(dst)] {
		dst[i] |= p.part(uint64(int64(x)) - uint64(p.least))
	}
}

// part shifts the column value w to its position in the packed key. If w is out of range, part
// returns all ones, so that the key matches nothing whatever the other columns OR into it.
func (p packedColumn) part(w uint64) uint64 {
	_, beyond := bits.Sub64(p.span, w, 0)
	return w<<(p.shift&63) | -beyond
}
