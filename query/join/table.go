// Package join implements the hash table of a hash join. It is probed both by the segment scans on
// servers and by the join operators of package rel, and does not depend on plans or segments.
//
// A packed key, or word, is a join key whose columns are encoded together in one uint64. A wide key
// is one that does not fit. The build rows with the same key form a linked list, the chain.
package join

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// None is the row index that means no match.
const None = kernel.NoRow

// chunk is the number of rows that are looked up together.
const chunk = 512

// Table indexes the build side of a hash join. It is immutable, and probes are safe for concurrent
// use and do not allocate.
//
// If the value ranges of the key columns fit in 64 bits together, each key is packed into an
// integer. Dense keys use an array (directIndex), sparser keys a ranked bitmap (bitmapIndex), and
// the rest a hash table (hashIndex). Other keys use wideIndex, which compares against the build
// rows instead of storing keys.
type Table struct {
	rows *column.Batch
	keys []int // indexes of the key columns
	cols []*column.Vector

	packing packing     // encodes a key as one uint64; only Range uses it if keys need the wideIndex
	words   packedIndex // maps packed keys to build rows; nil if keys need the wideIndex
	wide    *wideIndex

	next     []uint32 // next row with the same key; nil if keys are unique
	distinct int
	hasNull  bool
}

// packedIndex is directIndex, *bitmapIndex or hashIndex. Each has a find method that sets dst[i] to
// the first row with keys[i], or None, for at most chunk keys.
type packedIndex interface{ bytes() int64 }

// Build indexes rows by the columns in keys and takes ownership of rows. Keys containing NULL never
// match. It allocates at most MaxBuildBytes.
func Build(rows *column.Batch, keys []int) *Table {
	t := &Table{rows: rows, keys: keys}
	for _, k := range keys {
		t.cols = append(t.cols, rows.Cols[k])
		t.hasNull = t.hasNull || rows.Cols[k].HasNulls()
	}
	b := builder{t: t}
	var fits bool
	if t.packing, fits = packingOf(t.cols, rows.N); fits {
		t.words = b.words()
	} else {
		t.wide = b.wide()
	}
	return t
}

// Bare returns a table without an index, for sending rows to servers. It must not be probed.
func Bare(rows *column.Batch, keys []int) *Table { return &Table{rows: rows, keys: keys} }

// IsBare reports whether the table was created by Bare and has no index.
func (t *Table) IsBare() bool { return t.words == nil && t.wide == nil }

// MaxBuildBytes bounds the memory that Build allocates, excluding the rows.
func MaxBuildBytes(rows int) int64 { return int64(rows)*44 + rankedBytes(rows) + 4<<10 }

// rankedBytes returns how much extra memory a bitmapIndex may use and still be preferred to a hash
// table. The bitmap causes fewer cache misses when the probe keys are sorted.
func rankedBytes(rows int) int64 { return min(int64(rows)*32, 1<<20) }

// Rows returns the rows of the build side. Read-only.
func (t *Table) Rows() *column.Batch { return t.rows }

// Keys returns the indexes of the key columns in Rows. The caller must not modify the slice.
func (t *Table) Keys() []int { return t.keys }

// Unique reports whether every key has exactly one row.
func (t *Table) Unique() bool { return t.next == nil }

// Distinct returns the number of distinct keys, excluding keys that contain a NULL.
func (t *Table) Distinct() int { return t.distinct }

// HasNull reports whether any key contains a NULL.
func (t *Table) HasNull() bool { return t.hasNull }

// Bytes returns the size of the index, excluding the rows.
func (t *Table) Bytes() int64 {
	n := int64(cap(t.next)) * 4
	if t.wide != nil {
		return n + t.wide.bytes()
	}
	return n + t.words.bytes()
}

// Range returns the minimum and maximum of key column k, an index into Keys. ok is true only for an
// integer column of an indexed table with at least one non-NULL key.
func (t *Table) Range(k int) (lo, hi int64, ok bool) {
	if t.distinct == 0 {
		return 0, 0, false
	}
	switch t.cols[k].Kind() {
	case schema.KindInt32, schema.KindInt64:
		p := t.packing[k]
		return p.least, p.least + int64(p.span), true
	}
	return 0, 0, false
}

// First sets dst[i] to the first build row that matches row i of keys, or None. NULL keys never
// match. keys must have the kinds of the build keys, except that integer widths may differ.
func (t *Table) First(keys []*column.Vector, dst []uint32) {
	var room [chunk]uint64
	for from := 0; from < len(dst); from += chunk {
		part := dst[from:min(from+chunk, len(dst))]
		w := room[:len(part)]
		if t.words != nil {
			t.packing.pack(w, keys, from)
			t.findWords(w, part)
		} else {
			t.wide.find(w, keys, from, part)
		}
	}
	for _, v := range keys {
		dropNulls(v, dst)
	}
}

// findWords looks up packed keys in the index. It uses a type switch because an interface call
// would make keys escape to the heap.
func (t *Table) findWords(keys []uint64, dst []uint32) {
	switch x := t.words.(type) {
	case directIndex:
		x.find(keys, dst)
	case *bitmapIndex:
		x.find(keys, dst)
	case hashIndex:
		x.find(keys, dst)
	}
}

// dropNulls sets dst to None where v is NULL.
func dropNulls(v *column.Vector, dst []uint32) {
	if !v.HasNulls() {
		return
	}
	if v.Const {
		for i := range dst {
			dst[i] = None
		}
		return
	}
	for i := kernel.FirstSet(v.Nulls, 0); i >= 0 && i < len(dst); i = kernel.FirstSet(v.Nulls, i+1) {
		dst[i] = None
	}
}

// Next returns the next build row with the same key as row r, or None. The rows of a key are
// returned in ascending order.
func (t *Table) Next(r uint32) uint32 {
	if t.next == nil {
		return None
	}
	return t.next[r]
}

// Cursor is the iteration state of Pairs. The zero value is the start.
type Cursor struct {
	probe int
	row   uint32 // 1 + the next matching build row, or 0 before the first match
}

// Done reports whether all n probe rows have been consumed.
func (c *Cursor) Done(n int) bool { return c.probe >= n }

// Pairs fills probe and row with matching pairs, advances c, and returns the number of pairs. first
// is the output of First. If outer is true, unmatched probe rows are paired with None.
func (t *Table) Pairs(first []uint32, c *Cursor, outer bool, probe, row []uint32) int {
	if t.next == nil {
		return pairsOfUnique(first, c, outer, probe, row)
	}
	n := 0
	for c.probe < len(first) && n < len(probe) {
		r := first[c.probe]
		if c.row != 0 {
			r = c.row - 1
		}
		probe[n], row[n] = uint32(c.probe), r
		if r == None {
			n += boolToInt(outer)
			c.probe++
			continue
		}
		n++
		c.row = t.next[r] + 1
		c.probe += boolToInt(c.row == 0)
	}
	return n
}

func pairsOfUnique(first []uint32, c *Cursor, outer bool, probe, row []uint32) int {
	n := 0
	for c.probe < len(first) && n < len(probe) {
		r := first[c.probe]
		probe[n], row[n] = uint32(c.probe), r
		n += boolToInt(outer || r != None)
		c.probe++
	}
	return n
}

// boolToInt compiles to branch-free code.
func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
