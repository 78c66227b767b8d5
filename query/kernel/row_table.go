package kernel

import (
	"bytes"
	"math/bits"
	"runtime"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// RowTable assigns dense IDs to distinct rows in insertion order and stores the rows as vectors.
// NULLs compare equal. It is a vectorized open-addressing hash table: it hashes a batch and
// verifies the candidate matches one column at a time. Create one with NewRowTable.
type RowTable struct {
	keys     []*column.Vector // the distinct rows, one vector per column; a row's position is its ID
	kinds    []schema.Kind    // storage kind of each key column
	n        int
	reserved int // number of rows for which the last doubling of keys made room
	// slots holds a row's tag (see tagRows) plus its ID + 1, or 0 if empty. The tag determines the home
	// slot, so the table grows in one sequential pass, and needs no other copy of the hashes.
	slots []uint64
	// pending lists the input rows that got the IDs from n on. They are copied to keys one column at a time,
	// at the end of each chunk.
	pending []uint32
	// direct, if not nil, replaces slots. It holds ID + 1, or 0, for each key from base on.
	direct     []uint32
	base       int64
	nextDirect int // number of rows at which to consider direct again
}

// rowChunk is the number of rows that are looked up together.
const rowChunk = 512

// NewRowTable returns an empty table of rows with columns of these types.
func NewRowTable(types []schema.Type) *RowTable {
	t := &RowTable{slots: make([]uint64, 64)}
	for _, typ := range types {
		t.keys = append(t.keys, column.New(typ, 0))
		t.kinds = append(t.kinds, typ.Kind())
	}
	return t
}

// Len returns the number of rows.
func (t *RowTable) Len() int { return t.n }

// Rows returns the key columns, indexed by ID. The table owns the vectors.
func (t *RowTable) Rows() []*column.Vector { return t.keys }

// Bytes returns the memory that the table holds.
func (t *RowTable) Bytes() int64 {
	return int64(len(t.slots))*8 + int64(len(t.direct))*4 + column.MemoryBytes(t.keys)
}

// Growth estimates the bytes allocated by adding rows of the current average length.
func (t *RowTable) Growth(rows int) int64 {
	room := t.extraCapacity(rows)
	index := 0
	if size := t.slotsFor(t.n + rows); size > len(t.slots) {
		index = size * 8
	}
	if t.considersDirect(rows) {
		index = max(index, maxDirectSize(t.n+rows)*4)
	}
	n := int64(index)
	for _, v := range t.keys {
		n += VectorGrowth(v, room)
	}
	return n
}

// While a RowTable has between minDoublingRows and maxDoublingRows rows, its arrays grow by
// doubling, to reduce copying. Otherwise they grow through append, whose 25% steps copy each row
// about five times but waste less memory.
const minDoublingRows, maxDoublingRows = 1 << 14, 1 << 19

// extraCapacity returns the additional capacity, in rows, to reserve before inserting the given number of
// rows.
func (t *RowTable) extraCapacity(rows int) int {
	if t.n+rows > t.reserved && minDoublingRows <= t.n && t.n < maxDoublingRows {
		return max(rows, t.n)
	}
	return rows
}

// slotsFor returns the number of slots needed to hold n rows at a load factor of at most 2/3.
func (t *RowTable) slotsFor(n int) int {
	size := max(len(t.slots), 64)
	for n*3 > size*2 {
		size *= 2
	}
	return size
}

// Number sets ids[i] to the ID of row i of cols, inserting new rows. cols must have the table's
// kinds and len(ids) rows. New rows get consecutive IDs in input order.
func (t *RowTable) Number(cols []*column.Vector, ids []uint32) { t.number(cols, ids, true) }

// Find sets ids[i] to the ID of row i of cols, or to NoRow if the row is absent.
func (t *RowTable) Find(cols []*column.Vector, ids []uint32) { t.number(cols, ids, false) }

func (t *RowTable) number(cols []*column.Vector, ids []uint32, insert bool) {
	if insert && len(ids) > 0 && t.considersDirect(len(ids)) {
		t.chooseIndex(cols[0], len(ids))
	}
	if t.direct != nil {
		if v, keys := cols[0].Flatten(), t.keys[0]; t.kinds[0] == schema.KindInt32 {
			numberDirect(t, &keys.Int32s, v.Int32s, v.Nulls, ids, insert)
		} else {
			numberDirect(t, &keys.Int64s, v.Int64s, v.Nulls, ids, insert)
		}
		return
	}
	var buf [rowChunk]uint64
	var candidates [rowChunk]uint32
	for from := 0; from < len(ids); from += rowChunk {
		part := ids[from:min(from+rowChunk, len(ids))]
		h := buf[:len(part)]
		tagRows(h, cols, from)
		if insert {
			t.grow(len(part))
		}
		t.candidates(h, part)
		if !insert {
			copy(candidates[:], part)
		}
		for k, v := range cols {
			clearMismatches(t.keys[k], v, from, part)
		}
		for i, c := range part {
			// Do a full search for each unmatched row. A pure lookup skips rows for which no entry
			// had a matching tag, because such rows cannot be in the table.
			if c == 0 && (insert || candidates[i] != 0) {
				at := uint64(0)
				if c, at = t.search(h[i], cols, from+i); c == 0 && insert {
					t.pending = append(t.pending, uint32(from+i))
					c = uint32(t.n + len(t.pending))
					t.slots[at] = h[i] | uint64(c)
				}
			}
			part[i] = c - 1
		}
		t.storePending(cols)
	}
}

// tagMask selects the tag of a slot.
const tagMask = 1<<64 - 1<<32

// tagRows sets tags[i] to a 32-bit hash of row from+i, in the bits of tagMask. It rehashes because input
// from another hash table or from a hash partition is ordered by hash, which would cause clustering and
// quadratic insertion time.
func tagRows(tags []uint64, cols []*column.Vector, from int) {
	clear(tags)
	for _, v := range cols {
		HashRows(tags, v, from)
	}
	for i, h := range tags {
		tags[i] = HashWord(h^homeSalt) & tagMask
	}
}

// homeSlot returns the first slot to probe.
func (t *RowTable) homeSlot(tag uint64) uint64 {
	at, _ := bits.Mul64(tag, uint64(len(t.slots)))
	return at
}

// homeSalt is mixed into a row's hash when choosing its slot, so that rows that arrive sorted or
// partitioned by the same hash do not cluster.
const homeSalt = 0x3C79AC492BA7B653

func (t *RowTable) nextSlot(at uint64) uint64 { return (at + 1) & uint64(len(t.slots)-1) }

// grow ensures capacity for the given number of additional rows.
func (t *RowTable) grow(rows int) {
	if room := t.extraCapacity(rows); room > rows {
		t.reserved = t.n + room
		for _, v := range t.keys {
			v.Int32s, v.Int64s, v.Decimals = growExactly(v.Int32s, room), growExactly(v.Int64s, room), growExactly(v.Decimals, room)
			v.Offsets, v.Data = growExactly(v.Offsets, room), growExactly(v.Data, perRow(len(v.Data), v.N, room))
		}
	}
	size := t.slotsFor(t.n + rows)
	if size == len(t.slots) {
		return
	}
	old := t.slots
	t.slots = make([]uint64, size)
	for _, s := range old {
		if s != 0 {
			t.place(s)
		}
	}
}

// place stores the slot value of a row that the hash table does not have yet.
func (t *RowTable) place(s uint64) {
	at := t.homeSlot(s & tagMask)
	for t.slots[at] != 0 {
		at = t.nextSlot(at)
	}
	t.slots[at] = s
}

// growExactly ensures capacity for n more elements without over-allocating. It leaves an empty
// array unchanged.
func growExactly[T any](array []T, n int) []T {
	if len(array) == 0 || len(array)+n <= cap(array) {
		return array
	}
	grown := make([]T, len(array)+n)
	copy(grown, array)
	return grown[:len(array)]
}

// minPrefetchSlots is the table size at which prefetching starts, because the slots no longer fit
// in the L2 cache.
const minPrefetchSlots = 1 << 17

// prefetch loads the first slot of each tag's probe sequence into the CPU cache. Unlike a probe
// loop, it has no unpredictable branches, so its cache misses overlap.
func (t *RowTable) prefetch(tags []uint64) {
	if len(t.slots) < minPrefetchSlots {
		return
	}
	var loaded byte
	for _, h := range tags {
		loaded += byte(t.slots[t.homeSlot(h)])
	}
	runtime.KeepAlive(loaded)
}

// candidates probes the table by tag only, without comparing rows. It sets ids[i] to 1 + the ID of
// the first stored row whose tag is h[i], or to 0 if there is none.
func (t *RowTable) candidates(h []uint64, ids []uint32) {
	t.prefetch(h)
	for i, tag := range h {
		at := t.homeSlot(tag)
		s := t.slots[at]
		for s != 0 && s&tagMask != tag {
			at = t.nextSlot(at)
			s = t.slots[at]
		}
		ids[i] = uint32(s)
	}
}

// clearMismatches zeroes the candidates that differ from their probe row in column v.
func clearMismatches(keys, v *column.Vector, from int, ids []uint32) {
	plain := !v.Const && len(keys.Nulls) == 0 && !anySet(v.Nulls, from, len(ids))
	switch {
	case plain && v.Kind() == schema.KindInt32:
		clearIntMismatches(keys.Int32s, v.Int32s[from:], ids)
	case plain && v.Kind() == schema.KindInt64:
		clearIntMismatches(keys.Int64s, v.Int64s[from:], ids)
	case plain && IsBytewise(v.Type):
		for i, c := range ids {
			if c != 0 && !bytes.Equal(keys.Data[keys.Offsets[c-1]:keys.Offsets[c]], v.Data[v.Offsets[from+i]:v.Offsets[from+i+1]]) {
				ids[i] = 0
			}
		}
	default:
		kind := keys.Kind()
		for i, c := range ids {
			if c != 0 && !sameKey(kind, keys, int(c-1), v, from+i) {
				ids[i] = 0
			}
		}
	}
}

func clearIntMismatches[T int32 | int64](keys, v []T, ids []uint32) {
	for i, c := range ids {
		if c != 0 && keys[c-1] != v[i] {
			ids[i] = 0
		}
	}
}

// search returns the row's ID + 1, or 0 and the slot in which to insert the row.
func (t *RowTable) search(tag uint64, cols []*column.Vector, i int) (n uint32, at uint64) {
	at = t.homeSlot(tag)
	for ; t.slots[at] != 0; at = t.nextSlot(at) {
		s := t.slots[at]
		if s&tagMask == tag && t.same(int(uint32(s))-1, cols, i) {
			return uint32(s), at
		}
	}
	return 0, at
}

// storePending copies the pending rows of cols to t.keys.
func (t *RowTable) storePending(cols []*column.Vector) {
	if len(t.pending) == 0 {
		return
	}
	for k, v := range cols {
		AppendRows(t.keys[k], v, t.pending)
	}
	t.n, t.pending = t.n+len(t.pending), t.pending[:0]
}

// same reports whether the row with the given ID equals row i of cols.
func (t *RowTable) same(id int, cols []*column.Vector, i int) bool {
	keys, row := t.keys, id
	if id >= t.n {
		keys, row = cols, int(t.pending[id-t.n])
	}
	for k, v := range cols {
		if !sameKey(t.kinds[k], keys[k], row, v, i) {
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
	switch kind := src.Kind(); {
	case src.Nulls.Get(i):
		dst.AppendNull()
		return
	case kind == schema.KindInt32:
		dst.Int32s = append(dst.Int32s, src.Int32s[i])
	case kind == schema.KindInt64:
		dst.Int64s = append(dst.Int64s, src.Int64s[i])
	case kind == schema.KindBytes:
		dst.Inherit(src)
		dst.AppendBytes(src.Data[src.Offsets[i]:src.Offsets[i+1]])
		return
	case kind == schema.KindDecimal && !src.Decimals[i].IsWide():
		dst.Decimals = append(dst.Decimals, src.Decimals[i])
	default:
		dst.AppendFrom(src, i)
		return
	}
	dst.N++
}

// Fresh appends to dst the input positions of the rows that a call of RowTable.Number newly added
// to the table. ids holds the IDs that the call assigned, and before is the table's length before
// the call.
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
