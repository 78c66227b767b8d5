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
func (s *groupWords) Len() int { return s.hashed.Len() + s.left }

// Bytes returns the memory of the pairs.
func (s *groupWords) Bytes() int64 {
	return s.hashed.Bytes() + int64(cap(s.groups)+cap(s.first))*4 + int64(cap(s.words))*8
}

// Growth returns an upper bound on the bytes allocated by adding the given number of pairs.
func (s *groupWords) Growth(pairs int) int64 {
	return s.hashed.Growth(pairs+s.left) + kernel.AppendGrowth(len(s.words), cap(s.words), pairs, 12)
}

// Each calls f for all pairs.
func (s *groupWords) Each(f func(g uint32, w uint64)) {
	s.hashed.Each(f)
	for i, g := range s.groups {
		if g != tombstone {
			f(g, s.words[i])
		}
	}
}

// Insert adds a word to a group and reports whether the word was new.
func (s *groupWords) Insert(g uint32, w uint64) bool {
	if s.left > 0 {
		s.hash(g)
	}
	return s.hashed.Insert(g, w)
}

// hash moves the words of group g from the list to the hash set. If groups are interleaved in the
// list, it moves all words.
func (s *groupWords) hash(g uint32) {
	from, to := 0, len(s.groups)
	if !s.mixed {
		if int(g) >= len(s.first) || s.first[g] == 0 {
			return
		}
		from = int(s.first[g]) - 1
		s.first[g] = 0
	}
	for i := from; i < to && (s.mixed || s.groups[i] == g); i++ {
		if s.groups[i] != tombstone {
			s.hashed.Insert(s.groups[i], s.words[i])
			s.groups[i] = tombstone
			s.left--
		}
	}
	if s.left == 0 {
		s.groups, s.words, s.mixed = s.groups[:0], s.words[:0], false
		clear(s.first)
	}
}

// allowInterleaving reports whether the caller may append unique (group, word) pairs to the list in any group
// order, and switches an empty set to that mode. It returns false if the set already holds pairs
// that the new ones could duplicate.
func (s *groupWords) allowInterleaving() bool {
	s.mixed = s.mixed || s.Len() == 0
	return s.mixed && s.hashed.Len() == 0
}

// begin records that the words of group g will be appended to the list next, as one contiguous run.
// The group must be empty.
func (s *groupWords) begin(g uint32) {
	if s.mixed {
		s.hash(g)
	}
	s.first = accum.Extend(s.first, int(g)+1)
	s.first[g] = uint32(len(s.groups)) + 1
}

// appendUnique adds w to group g without hashing. The caller guarantees that w is not a duplicate.
func (s *groupWords) appendUnique(g uint32, w uint64) {
	s.groups, s.words = append(s.groups, g), append(s.words, w)
	s.left++
}
