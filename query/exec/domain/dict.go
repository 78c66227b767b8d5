package domain

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// Dict assigns dense codes to distinct values using an open-addressing hash table. Code 0 is NULL,
// and code i is row i-1 of Values. Code and Borrow are not safe for concurrent use.
type Dict struct {
	Values *column.Vector
	// borrowed is true if Values has no hash index yet. The first call to Code copies and indexes
	// it.
	borrowed bool
	// held is true if this Dict owns the memory of Values even though borrowed is set. Bytes
	// normally excludes borrowed values, but must then count them.
	held bool
	// Ascends is true if the codes were assigned in bytewise order of the values, so comparing two
	// codes is equivalent to comparing their values if kernel.SortsBytewise holds for their type.
	Ascends bool
	// merged, if not nil, decodes a code by looking the value up in one of the segment
	// dictionaries, which avoids copying the values. Values is then empty and the Dict is
	// read-only.
	merged *dictUnion
	slots  []uint32 // open-addressing hash table; each slot holds a code, or 0 if it is free
	mask   uint32
	// Word is true if each value fits in a uint64 (kernel.WordKey). The hash table then compares
	// these integers, which are stored in words. Otherwise it compares byte encodings of the
	// values, which are stored in enc.
	Word   bool
	words  []uint64
	enc    *column.Vector
	hashes []uint32 // hash of each entry of enc, indexed by code-1
	seed   maphash.Seed
	buf    []byte
	// recent is a direct-mapped cache from a NUMERIC value to its code, indexed by the value's low
	// bits. A hit avoids normalizing and hashing the value.
	recent []uint32
}

// NewDict returns an empty dictionary of values of a type.
func NewDict(t schema.Type) *Dict {
	d := &Dict{Values: column.New(t, 0), slots: make([]uint32, 16), mask: 15}
	switch k := t.Kind(); {
	case kernel.IsBytewise(t):
		d.seed, d.enc = maphash.MakeSeed(), d.Values
	case k == schema.KindDecimal, k == schema.KindInterval, k == schema.KindList, kernel.IsStructured(t):
		d.seed, d.enc = maphash.MakeSeed(), column.New(schema.Bytea, 0)
	default:
		d.Word = true
	}
	return d
}

// Numbered returns a placeholder dictionary that has n non-NULL codes but stores no values. Its
// codes cannot be decoded.
func Numbered(n int) *Dict {
	return &Dict{Values: &column.Vector{Type: schema.Int32, N: n}, borrowed: true}
}

// Size returns the number of codes, including the code of NULL.
func (d *Dict) Size() int {
	if d.merged != nil {
		return len(d.merged.at) + 1
	}
	return d.Values.N + 1
}

// Bytes returns the memory owned by the dictionary.
func (d *Dict) Bytes() int64 {
	if d.borrowed && !d.held {
		return 0
	}
	n := d.Values.MemoryBytes() + int64(len(d.slots)+len(d.recent))*4 + int64(cap(d.words))*8 + int64(cap(d.hashes))*4
	if d.enc != nil && d.enc != d.Values {
		n += d.enc.MemoryBytes()
	}
	return n
}

// Borrow initializes the empty dictionary d from the distinct values in v without copying them. It
// returns the code of each row of v, followed by the code of NULL.
func (d *Dict) Borrow(v *column.Vector) []uint32 {
	d.Values, d.borrowed = v, true
	out := make([]uint32, v.N+1)
	for i := range v.N {
		out[i] = uint32(i + 1)
	}
	return out
}

// own replaces borrowed values with an indexed private copy. Codes do not change.
func (d *Dict) own() {
	v := d.Values
	d.Values, d.borrowed, d.held = column.New(v.Type, v.N), false, false
	if !d.Word {
		d.enc = d.Values
	}
	for i := range v.N {
		d.Code(v, i)
	}
}

// Code returns the code of row i of v, assigning one if the value is new.
func (d *Dict) Code(v *column.Vector, i int) uint32 {
	if d.borrowed {
		d.own()
	}
	if v.Const {
		i = 0
	}
	if v.Nulls.Get(i) {
		return 0
	}
	if d.Values.N*4 >= len(d.slots)*3 {
		d.grow()
	}
	if d.Word {
		w, _ := kernel.WordKey(v, i)
		return d.wordCode(uint64(w), v, i)
	}
	key := d.key(v, i)
	h := uint32(maphash.Bytes(d.seed, key))
	at := h & d.mask
	for ; d.slots[at] != 0; at = (at + 1) & d.mask {
		c := d.slots[at]
		if d.hashes[c-1] == h && bytes.Equal(d.enc.Bytes(int(c-1)), key) {
			return c
		}
	}
	d.hashes = append(d.hashes, h)
	if d.enc != d.Values {
		d.enc.AppendBytes(key)
	}
	return d.add(at, v, i)
}

// maxRecent bounds the length of Dict.recent.
const maxRecent = 1 << 13

// recentSize returns the desired number of entries in the lookup cache d.recent: a power of two for
// NUMERIC values, and 0 for other types, which do not use the cache.
func (d *Dict) recentSize() int {
	if d.Values.Kind() != schema.KindDecimal {
		return 0
	}
	return min(len(d.slots), maxRecent)
}

// Codes sets codes[i] to Code(v, i). v must not be constant. A numeric with the same representation
// as a recent one skips normalization and hashing.
func (d *Dict) Codes(v *column.Vector, codes []uint64) {
	size := d.recentSize()
	if size == 0 {
		for i := range codes {
			codes[i] = uint64(d.Code(v, i))
		}
		return
	}
	if len(d.recent) != size {
		d.recent = make([]uint32, size)
	}
	for i, x := range v.Decimals[:len(codes)] {
		code := &d.recent[(x.Coef.Lo+x.Coef.Lo/maxRecent)&uint64(size-1)]
		if *code == 0 || d.Values.Decimals[*code-1] != x || x.IsWide() || v.Nulls.Get(i) {
			*code = d.Code(v, i)
		}
		codes[i] = uint64(*code)
	}
}

// key returns the bytes by which a value is compared.
func (d *Dict) key(v *column.Vector, i int) []byte {
	if d.enc == d.Values {
		return v.Bytes(i)
	}
	d.buf = kernel.AppendKey(d.buf[:0], v, i)
	return d.buf
}

func (d *Dict) wordCode(w uint64, v *column.Vector, i int) uint32 {
	at := uint32(kernel.HashWord(w)) & d.mask
	for ; d.slots[at] != 0; at = (at + 1) & d.mask {
		if d.words[d.slots[at]-1] == w {
			return d.slots[at]
		}
	}
	d.words = append(d.words, w)
	return d.add(at, v, i)
}

func (d *Dict) add(at uint32, v *column.Vector, i int) uint32 {
	if d.Values.Kind() == schema.KindBytes {
		d.Values.AppendBytes(v.Bytes(i))
	} else {
		d.Values.AppendFrom(v, i)
	}
	d.slots[at] = uint32(d.Values.N)
	return d.slots[at]
}

func (d *Dict) grow() {
	d.slots = make([]uint32, 2*len(d.slots))
	d.mask = uint32(len(d.slots) - 1)
	for c := 1; c <= d.Values.N; c++ {
		h := uint32(0)
		if d.Word {
			h = uint32(kernel.HashWord(d.words[c-1]))
		} else {
			h = d.hashes[c-1]
		}
		at := h & d.mask
		for d.slots[at] != 0 {
			at = (at + 1) & d.mask
		}
		d.slots[at] = uint32(c)
	}
}

// AppendValue appends the value of a code to dst.
func (d *Dict) AppendValue(dst *column.Vector, code uint32) {
	switch {
	case code == 0:
		dst.AppendNull()
	case d.merged != nil:
		dst.AppendBytes(d.merged.value(code))
	case dst.Kind() == schema.KindBytes:
		dst.AppendBytes(d.Values.Bytes(int(code - 1)))
	default:
		dst.AppendFrom(d.Values, int(code-1))
	}
}

// Decode sets dst to the values of the given codes. dst must be empty, and codes is overwritten.
func (d *Dict) Decode(codes []uint32, dst *column.Vector) {
	if d.merged != nil || d.Values.N == 0 || d.Values.Const || d.Values.Type != dst.Type || dst.Type.List {
		for i, code := range codes {
			if i == len(codes)/8 {
				// Preallocate the string buffer based on the size of the first eighth of the
				// values, to avoid growing it repeatedly.
				dst.Data = slices.Grow(dst.Data, min(8*len(dst.Data), 32*len(codes)))
			}
			d.AppendValue(dst, code)
		}
		return
	}
	gather := kernel.Gather
	for i, code := range codes {
		if codes[i] = code - 1; code == 0 {
			codes[i], gather = kernel.NoRow, kernel.GatherOuter
		}
	}
	gather(d.Values, codes, dst)
}

// Gather sets dst to the values of the codes ids[i]+1.
func (d *Dict) Gather(ids []uint32, dst *column.Vector) {
	if d.merged == nil {
		kernel.Gather(d.Values, ids, dst)
		return
	}
	dst.Reset(d.Values.Type)
	for _, id := range ids {
		dst.AppendBytes(d.merged.value(id + 1))
	}
}

// CopyBytes estimates the bytes needed to copy the given number of values.
func (d *Dict) CopyBytes(values int) int64 {
	if d.merged != nil {
		return d.merged.bytes
	}
	return d.Values.MemoryBytes() / int64(max(d.Values.N, 1)) * int64(values)
}

// Growth returns an upper bound on the bytes allocated by adding the given number of values.
func (d *Dict) Growth(values int) int64 {
	n := kernel.VectorGrowth(d.Values, values) +
		kernel.AppendGrowth(len(d.words), cap(d.words), values, 8) +
		kernel.AppendGrowth(len(d.hashes), cap(d.hashes), values, 4)
	if size := d.recentSize(); size != len(d.recent) {
		n += int64(size) * 4
	}
	if used := (d.Values.N + values) * 4; used >= len(d.slots)*3 {
		n += 4 << bits.Len(uint(used/3))
	}
	if d.enc != nil && d.enc != d.Values {
		n += kernel.VectorGrowth(d.enc, values)
	}
	return n
}
