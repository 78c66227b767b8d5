package agg

import (
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// groupWords holds the distinct values of all groups as a set of (group, word) pairs, where a word
// is a value encoded as a uint64. To avoid hashing, pairs known to be unique, such as those of the
// first partial state merged into a group, are appended to a plain list. They move to the hash set
// only when a possible duplicate arrives.
type groupWords struct {
	hashed kernel.PairSet
	// groups[i] is the group of words[i], or tombstone if that pair has moved to hashed.
	groups []uint32
	words  []uint64
	left   int // number of pairs still in the list (groups and words), excluding tombstones
	// first[g] is 1 + the index in words at which the values of group g begin, or 0 if the group
	// has no values there. A group's values are adjacent unless mixed is set.
	first []uint32
	// mixed is true if the list holds pairs in arbitrary group order. Otherwise the values of each
	// group are adjacent.
	mixed bool
}

const tombstone = ^uint32(0)

// Len returns the number of pairs.
func (gw *groupWords) Len() int { return gw.hashed.Len() + gw.left }

// Bytes returns the memory of the pairs.
func (gw *groupWords) Bytes() int64 {
	return gw.hashed.Bytes() + int64(cap(gw.groups)+cap(gw.first))*4 + int64(cap(gw.words))*8
}

// Growth returns an upper bound on the bytes allocated by adding the given number of pairs.
func (gw *groupWords) Growth(pairs int) int64 {
	return gw.hashed.Growth(pairs+gw.left) + kernel.AppendGrowth(len(gw.words), cap(gw.words), pairs, 12)
}

// Each calls f for all pairs.
func (gw *groupWords) Each(f func(g uint32, w uint64)) {
	gw.hashed.Each(f)
	for i, g := range gw.groups {
		if g != tombstone {
			f(g, gw.words[i])
		}
	}
}

// Insert adds a word to a group and reports whether the word was new.
func (gw *groupWords) Insert(g uint32, w uint64) bool {
	if gw.left > 0 {
		gw.hash(g)
	}
	return gw.hashed.Insert(g, w)
}

// hash moves the words of group g from the list to the hash set. If groups are interleaved in the
// list, it moves all words.
func (gw *groupWords) hash(g uint32) {
	from, to := 0, len(gw.groups)
	if !gw.mixed {
		if int(g) >= len(gw.first) || gw.first[g] == 0 {
			return
		}
		from = int(gw.first[g]) - 1
		gw.first[g] = 0
	}
	for i := from; i < to && (gw.mixed || gw.groups[i] == g); i++ {
		if gw.groups[i] != tombstone {
			gw.hashed.Insert(gw.groups[i], gw.words[i])
			gw.groups[i] = tombstone
			gw.left--
		}
	}
	if gw.left == 0 {
		gw.groups, gw.words, gw.mixed = gw.groups[:0], gw.words[:0], false
		clear(gw.first)
	}
}

// allowInterleaving reports whether the caller may append unique (group, word) pairs to the list in any group
// order, and switches an empty set to that mode. It returns false if the set already holds pairs
// that the new ones could duplicate.
func (gw *groupWords) allowInterleaving() bool {
	gw.mixed = gw.mixed || gw.Len() == 0
	return gw.mixed && gw.hashed.Len() == 0
}

// begin records that the words of group g will be appended to the list next, as one contiguous run.
// The group must be empty.
func (gw *groupWords) begin(g uint32) {
	if gw.mixed {
		gw.hash(g)
	}
	gw.first = accum.Extend(gw.first, int(g)+1)
	gw.first[g] = uint32(len(gw.groups)) + 1
}

// appendUnique adds w to group g without hashing. The caller guarantees that w is not a duplicate.
func (gw *groupWords) appendUnique(g uint32, w uint64) {
	gw.groups, gw.words = append(gw.groups, g), append(gw.words, w)
	gw.left++
}
