package kernel

import (
	"bytes"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// RowTable numbers distinct rows 0, 1, 2, … in order of appearance and keeps them as
// vectors; NULLs equal each other. It is an open-addressing hash table that takes rows by
// the batch: hashes are made column by column, and the rows that are known already, which
// most are, are compared column by column too. Make one with NewRowTable.
type RowTable struct {
	keys []*column.Vector // a row per number
	n    int
	// slots hold the lower half of a hash and, below it, 1 + the number; 0 is free.
	slots  []uint64
	hashes []uint64 // per number
}

// rowChunk is the number of rows that are looked up together.
const rowChunk = 512

// NewRowTable returns an empty table of rows with columns of these types.
func NewRowTable(types []schema.Type) *RowTable {
	t := &RowTable{slots: make([]uint64, 64)}
	for _, typ := range types {
		t.keys = append(t.keys, column.New(typ, 0))
	}
	return t
}

// Len returns the number of rows.
func (t *RowTable) Len() int { return t.n }

// Rows returns the columns of the rows by number. They belong to the table.
func (t *RowTable) Rows() []*column.Vector { return t.keys }

// Bytes returns the memory that the table holds.
func (t *RowTable) Bytes() int64 {
	n := int64(len(t.slots)+cap(t.hashes)) * 8
	for _, v := range t.keys {
		n += v.MemoryBytes()
	}
	return n
}

// Growth bounds the bytes that adding so many rows allocates, if they are as long as
// those that it has.
func (t *RowTable) Growth(rows int) int64 {
	n := AppendGrowth(t.n, cap(t.hashes), rows, 8)
	if size := t.sizeFor(t.n + rows); size > len(t.slots) {
		n += int64(size) * 8
	}
	for _, v := range t.keys {
		n += VectorGrowth(v, rows)
	}
	return n
}

// sizeFor returns the size of the table with n rows: at least a third is free.
func (t *RowTable) sizeFor(n int) int {
	size := len(t.slots)
	for n*3 > size*2 {
		size *= 2
	}
	return size
}

// Number sets ids[i] to the number of row i of cols, which have the table's kinds and
// len(ids) rows. New rows get numbers in their order, so that row i is new exactly if its
// number is one more than the greatest before.
func (t *RowTable) Number(cols []*column.Vector, ids []uint32) { t.number(cols, ids, true) }

// Find sets ids[i] to the number of row i of cols, NoRow if the table does not have it.
func (t *RowTable) Find(cols []*column.Vector, ids []uint32) { t.number(cols, ids, false) }

func (t *RowTable) number(cols []*column.Vector, ids []uint32, insert bool) {
	var room [rowChunk]uint64
	for from := 0; from < len(ids); from += rowChunk {
		part := ids[from:min(from+rowChunk, len(ids))]
		h := room[:len(part)]
		clear(h)
		for _, v := range cols {
			HashRows(h, v, from)
		}
		if insert {
			t.grow(len(part))
		}
		t.candidates(h, part)
		for k, v := range cols {
			refute(t.keys[k], v, from, part)
		}
		for i, c := range part {
			if c == 0 {
				at := uint64(0)
				if c, at = t.search(h[i], cols, from+i); c == 0 && insert {
					c = t.insert(h[i], at, cols, from+i)
				}
			}
			part[i] = c - 1
		}
	}
}

// home returns where a hash belongs. Rows often come in the order of such hashes, from the
// tables of leaves or from a part of the rows: taken as they are, these would fill one corner
// of the table after the other, and looking for a free place would take ever longer.
func (t *RowTable) home(hash uint64) uint64 {
	at, _ := bits.Mul64(HashWord(hash^homeSalt), uint64(len(t.slots)))
	return at
}

// homeSalt keeps home apart from whatever else is made of a hash.
const homeSalt = 0x3C79AC492BA7B653

func (t *RowTable) after(at uint64) uint64 { return (at + 1) & uint64(len(t.slots)-1) }

// grow makes room for more rows.
func (t *RowTable) grow(rows int) {
	size := t.sizeFor(t.n + rows)
	if size == len(t.slots) {
		return
	}
	t.slots = make([]uint64, size)
	for i, h := range t.hashes {
		at := t.home(h)
		for t.slots[at] != 0 {
			at = t.after(at)
		}
		t.slots[at] = h<<32 | uint64(i+1)
	}
}

// candidates sets ids[i] to 1 + the first number whose hash is like h[i], 0 for none.
func (t *RowTable) candidates(h []uint64, ids []uint32) {
	for i, hash := range h {
		at := t.home(hash)
		s := t.slots[at]
		for s != 0 && s>>32 != hash&(1<<32-1) {
			at = t.after(at)
			s = t.slots[at]
		}
		ids[i] = uint32(s)
	}
}

// refute sets the candidates to 0 whose value differs from that of the row.
func refute(keys, v *column.Vector, from int, ids []uint32) {
	plain := !v.Const && len(keys.Nulls) == 0 && !anySet(v.Nulls, from, len(ids))
	switch {
	case plain && v.Kind() == schema.KindInt32:
		refuteNumbers(keys.Int32s, v.Int32s[from:], ids)
	case plain && v.Kind() == schema.KindInt64:
		refuteNumbers(keys.Int64s, v.Int64s[from:], ids)
	case plain && IsBytewise(v.Type):
		for i, c := range ids {
			if c != 0 && !bytes.Equal(keys.Data[keys.Offsets[c-1]:keys.Offsets[c]], v.Data[v.Offsets[from+i]:v.Offsets[from+i+1]]) {
				ids[i] = 0
			}
		}
	default:
		for i, c := range ids {
			if c != 0 && !SameKey(keys, int(c-1), v, from+i) {
				ids[i] = 0
			}
		}
	}
}

func refuteNumbers[T int32 | int64](keys, v []T, ids []uint32) {
	for i, c := range ids {
		if c != 0 && keys[c-1] != v[i] {
			ids[i] = 0
		}
	}
}

// search returns 1 + the number of a row, or 0 and the place where it belongs.
func (t *RowTable) search(hash uint64, cols []*column.Vector, i int) (n uint32, at uint64) {
	at = t.home(hash)
	for ; t.slots[at] != 0; at = t.after(at) {
		s := t.slots[at]
		if s>>32 == hash&(1<<32-1) && t.same(int(uint32(s))-1, cols, i) {
			return uint32(s), at
		}
	}
	return 0, at
}

// insert puts a new row at its place and returns 1 + its number.
func (t *RowTable) insert(hash, at uint64, cols []*column.Vector, i int) uint32 {
	for k, v := range cols {
		AppendRow(t.keys[k], v, i)
	}
	t.hashes = append(t.hashes, hash)
	t.n++
	t.slots[at] = hash<<32 | uint64(t.n)
	return uint32(t.n)
}

func (t *RowTable) same(n int, cols []*column.Vector, i int) bool {
	for k, v := range cols {
		if !SameKey(t.keys[k], n, v, i) {
			return false
		}
	}
	return true
}

// AppendRow appends row i of src, which has the same kind, to dst.
func AppendRow(dst, src *column.Vector, i int) {
	if src.Const {
		i = 0
	}
	switch {
	case src.Nulls.Get(i):
		dst.AppendNull()
		return
	case src.Kind() == schema.KindInt32:
		dst.Int32s = append(dst.Int32s, src.Int32s[i])
	case src.Kind() == schema.KindInt64:
		dst.Int64s = append(dst.Int64s, src.Int64s[i])
	case src.Kind() == schema.KindBytes:
		dst.AppendBytes(src.Data[src.Offsets[i]:src.Offsets[i+1]])
		return
	default:
		dst.AppendFrom(src, i)
		return
	}
	dst.N++
}

// Fresh appends the positions of the rows that were new to a table of so many rows when
// Number gave them these numbers.
func Fresh(ids []uint32, before int, dst []uint32) []uint32 {
	next := uint32(before)
	for i, id := range ids {
		if id == next {
			dst = append(dst, uint32(i))
			next++
		}
	}
	return dst
}
