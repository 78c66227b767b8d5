package kernel

import (
	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// StableHashRows is like HashRows, but its hashes are identical across processes. They assign rows
// to servers, so the function must never change.
func StableHashRows(h []uint64, v *column.Vector) {
	if v.Const {
		w := StableHashValue(v, 0)
		for i := range h {
			h[i] = StableHashWord(h[i] ^ w)
		}
		return
	}
	if k := v.Kind(); (k == schema.KindInt32 || k == schema.KindInt64) && !anySet(v.Nulls, 0, len(h)) {
		if k == schema.KindInt32 {
			stableHashInts(h, v.Int32s)
		} else {
			stableHashInts(h, v.Int64s)
		}
		return
	}
	if IsBytewise(v.Type) && !anySet(v.Nulls, 0, len(h)) {
		for i := range h {
			h[i] = StableHashWord(h[i] ^ xxhash.Sum64(v.Data[v.Offsets[i]:v.Offsets[i+1]]))
		}
		return
	}
	for i := range h {
		h[i] = StableHashWord(h[i] ^ StableHashValue(v, i))
	}
}

func stableHashInts[T int32 | int64](h []uint64, values []T) {
	for i, x := range values[:len(h)] {
		h[i] = StableHashWord(h[i] ^ uint64(x))
	}
}

// StableHashValue returns the word that StableHashRows mixes into the hash of row i.
func StableHashValue(v *column.Vector, i int) uint64 {
	if v.Nulls.Get(i) {
		return nullWord
	}
	if k, ok := WordKey(v, i); ok {
		return uint64(k)
	}
	if IsBytewise(v.Type) {
		return xxhash.Sum64(v.Bytes(i))
	}
	var buf [64]byte
	return xxhash.Sum64(AppendKey(buf[:0], v, i))
}
