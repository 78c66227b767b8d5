package mutable

import (
	"bytes"
	"hash/maphash"
	"math/rand/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// dictWriter assigns dictionary IDs in insertion order.
type dictWriter interface {
	// encode fills ids[i] with the id of row from+i of v, 0 where it is NULL.
	encode(v *column.Vector, from int, ids []uint32)
	// size returns the number of values.
	size() int
	// view returns a reader of the values so far; it is the same object until
	// a value is added.
	view() *dictView
	// heldBytes returns the dictionary's memory usage. packedBytes returns the size it would have
	// in a sealed segment.
	heldBytes() int64
	packedBytes() int64
}

// dictView is a snapshot of an unsorted dictionary.
type dictView struct {
	values *column.Vector
	all    *segment.Values
	table  *hashTable
	seed   dictSeed
	// identity is shared by all snapshots of the dictionary.
	identity *segment.Identity
	// min and max are the ids of the least and greatest value.
	min, max uint32
}

var _ segment.Dictionary = (*dictView)(nil)

// dictSeed randomizes hashes to prevent hash flooding.
type dictSeed struct {
	ints  uint64
	bytes maphash.Seed
}

func newDictSeed() dictSeed { return dictSeed{ints: rand.Uint64(), bytes: maphash.MakeSeed()} }

// Len implements segment.Dictionary.
func (d *dictView) Len() int { return d.values.N }

// Identity implements segment.Dictionary. All snapshots of a dictionary share one identity, because
// an assigned ID never changes.
func (d *dictView) Identity() *segment.Identity { return d.identity }

// Sorted implements segment.Dictionary: ids are in order of arrival.
func (d *dictView) Sorted() bool { return false }

// Values implements segment.Dictionary.
func (d *dictView) Values() *segment.Values { return d.all }

// LowerBound implements segment.Dictionary. The result is meaningless because this dictionary is
// unsorted.
func (d *dictView) LowerBound(column.Value) uint32 { return uint32(d.values.N) }

// Lookup implements segment.Dictionary.
func (d *dictView) Lookup(v column.Value) (uint32, bool) {
	if v.Null || d.values.N == 0 {
		return 0, false
	}
	switch d.values.Kind() {
	case schema.KindInt32:
		if int64(int32(v.I)) != v.I {
			return 0, false
		}
		return d.probe(hashInt(uint64(v.I), d.seed.ints), func(id uint32) bool {
			return int64(d.values.Int32s[id]) == v.I
		})
	case schema.KindInt64:
		return d.probe(hashInt(uint64(v.I), d.seed.ints), func(id uint32) bool {
			return d.values.Int64s[id] == v.I
		})
	case schema.KindBool:
		for id, b := range d.values.Bools {
			if b == (v.I != 0) {
				return uint32(id), true
			}
		}
	case schema.KindBytes:
		return d.probe(uint32(maphash.Bytes(d.seed.bytes, v.B)), func(id uint32) bool {
			return bytes.Equal(d.values.Bytes(int(id)), v.B)
		})
	}
	return 0, false
}

// probe searches the hash table, ignoring entries added after the snapshot.
func (d *dictView) probe(hash uint32, equal func(id uint32) bool) (uint32, bool) {
	for at := hash & d.table.mask; ; at = (at + 1) & d.table.mask {
		s := d.table.load(at)
		if s == 0 {
			return 0, false
		}
		id := uint32(s) - 1
		if uint32(s>>32) == hash && int(id) < d.values.N && equal(id) {
			return id, true
		}
	}
}

// appendValues appends the dictionary value of each ID to dst. If the dictionary is empty because
// every row so far is NULL, it appends zero values.
func (d *dictView) appendValues(dst *column.Vector, ids []uint32) {
	n := len(ids)
	switch d.values.Kind() {
	case schema.KindInt32:
		dst.Int32s = appendLookup(dst.Int32s, d.values.Int32s, ids)
	case schema.KindInt64:
		dst.Int64s = appendLookup(dst.Int64s, d.values.Int64s, ids)
	case schema.KindBool:
		dst.Bools = appendLookup(dst.Bools, d.values.Bools, ids)
	case schema.KindBytes:
		d.appendBytes(dst, ids)
		return
	}
	dst.N += n
}

func appendLookup[T any](dst, table []T, ids []uint32) []T {
	at := len(dst)
	dst = extend(dst, len(ids))
	out := dst[at:]
	if len(table) == 0 {
		clear(out)
		return dst
	}
	for i, id := range ids {
		out[i] = table[id]
	}
	return dst
}

// extend lengthens s by n elements without clearing them.
func extend[T any](s []T, n int) []T {
	if cap(s)-len(s) >= n {
		return s[:len(s)+n]
	}
	return append(s, make([]T, n)...)
}

func (d *dictView) appendBytes(dst *column.Vector, ids []uint32) {
	if d.values.N == 0 {
		for range ids {
			dst.AppendBytes(nil)
		}
		return
	}
	offsets, data, size := d.values.Offsets, d.values.Data, 0
	for _, id := range ids {
		size += int(offsets[id+1] - offsets[id])
	}
	dst.Grow(len(ids), size) // charges the query, to which the values are far larger than the dictionary
	for _, id := range ids {
		dst.Data = append(dst.Data, data[offsets[id]:offsets[id+1]]...)
		dst.Offsets = append(dst.Offsets, uint32(len(dst.Data)))
	}
	dst.N += len(ids)
}
