//go:build goexperiment.simd && amd64

package kernel

import "simd/archsimd"

// A table that fits in four registers is indexed with two permute instructions, one per half. The
// next index bit selects between their results.

const (
	// smallTable32 and smallTable64 are the largest tables of 32 and 64-bit
	// elements that registers hold.
	smallTable32 = 64
	smallTable64 = 32
	// smallTableRows is the minimum row count that amortizes loading the registers.
	smallTableRows = 64
)

// regTable32 is a table of 32-bit elements in registers.
type regTable32 struct{ a, b, c, d, half archsimd.Uint32x16 }

func newRegTable32(table []uint32) regTable32 {
	var t [smallTable32]uint32
	copy(t[:], table)
	return regTable32{load16(t[:]), load16(t[16:]), load16(t[32:]), load16(t[48:]), archsimd.BroadcastUint32x16(32)}
}

func (t *regTable32) at(id archsimd.Uint32x16) archsimd.Uint32x16 {
	upper := id.GreaterEqual(t.half)
	return t.c.ConcatPermute(t.d, id).IfElse(upper, t.a.ConcatPermute(t.b, id))
}

func setTableAVX512(dst, ids, table []uint32) int {
	if len(table) > smallTable32 || len(ids) < smallTableRows {
		return 0
	}
	n := len(ids) &^ 15
	t := newRegTable32(table)
	for i := 0; i < n; i += 16 {
		t.at(load16(ids[i:])).StoreArray((*[16]uint32)(dst[i:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

func addTableAVX512(dst, ids, table []uint32) int {
	if len(table) > smallTable32 || len(ids) < smallTableRows {
		return 0
	}
	n := len(ids) &^ 15
	t := newRegTable32(table)
	for i := 0; i < n; i += 16 {
		t.at(load16(ids[i:])).Add(load16(dst[i:])).StoreArray((*[16]uint32)(dst[i:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}

// gather64AVX512 sets dst[i] to table[ids[i]], holding the table in registers. It returns the
// number of rows processed, which is 0 if the table is too large or there are too few rows.
func gather64AVX512(dst []uint64, ids []uint32, table []uint64) int {
	if len(table) > smallTable64 || len(ids) < smallTableRows {
		return 0
	}
	var t [smallTable64]uint64
	copy(t[:], table)
	a, b, c, d := load8(t[:]), load8(t[8:]), load8(t[16:]), load8(t[24:])
	half := archsimd.BroadcastUint64x8(16)
	n := len(ids) &^ 7
	for i := 0; i < n; i += 8 {
		id := archsimd.LoadUint32x8Array((*[8]uint32)(ids[i:])).ExtendToUint64()
		c.ConcatPermute(d, id).IfElse(id.GreaterEqual(half), a.ConcatPermute(b, id)).StoreArray((*[8]uint64)(dst[i:]))
	}
	archsimd.ClearAVXUpperBits()
	return n
}
