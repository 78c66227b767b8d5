package agg

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// unhashedSets holds the values of groups that are known to have no duplicates: the first state that
// is merged into a group, or what a scan has already deduplicated by dictionary codes. They stay in
// the encoding of the state, and are hashed only if the group gets a value or a set that distinct.unite
// cannot add. The visitors of a day thus usually reach the result without being hashed.
//
// INVARIANT: a group's values are either all here or all in distinct.pairs.
type unhashedSets struct {
	sets   [][]byte // by group: its state without the header and the count, or nil
	values int
	bytes  int64 // capacity of all sets
	// strings and stringBytes count all strings that were ever added, and their length without front coding.
	strings, stringBytes int64
}

func (u *unhashedSets) countString(s []byte) {
	u.strings, u.stringBytes = u.strings+1, u.stringBytes+int64(len(s))
}

// decodedBytes estimates the size of the sets without front coding.
func (u *unhashedSets) decodedBytes() int64 {
	return max(u.bytes, u.stringBytes/max(u.strings, 1)*int64(u.values))
}

func (u *unhashedSets) of(g uint32) []byte {
	if int(g) >= len(u.sets) {
		return nil
	}
	return u.sets[g]
}

// extend appends size bytes, which will hold the given number of values, to the set of group g and
// returns them.
func (u *unhashedSets) extend(g uint32, values, size int) []byte {
	if int(g) >= len(u.sets) {
		u.sets = accum.Extend(u.sets, int(g)+1)
	}
	set := u.sets[g]
	if len(set)+size > cap(set) {
		grown := make([]byte, len(set), max(len(set)+size, 2*cap(set)))
		copy(grown, set)
		u.bytes, set = u.bytes+int64(cap(grown)-cap(set)), grown
	}
	u.sets[g], u.values = set[:len(set)+size], u.values+values
	return set[len(set) : len(set)+size]
}

// countsStrings reports whether s is count(DISTINCT x) of a string. Unhashed strings have no IDs, and
// the other aggregates need IDs for their result.
func countsStrings(s *Spec) bool { return s.CountsDistinct() && kernel.IsBytewise(s.Args[0]) }

// Fresh is implemented by DISTINCT accumulators that can skip deduplication of integers and strings.
// UpdateFresh is like Update, but the caller guarantees that all its calls pass each value of a group
// only once.
type Fresh interface {
	UpdateFresh(groups []uint32, n int, args []*column.Vector) error
}

// maxScratchBytes limits the buffer in which strings are encoded, whose memory is not accounted for.
const maxScratchBytes = 64 << 10

// UpdateFresh implements Fresh.
func (a *distinct) UpdateFresh(groups []uint32, n int, args []*column.Vector) error {
	v := args[0]
	switch k := v.Kind(); {
	case a.mixed || v.Const || v.HasNulls():
	case a.strings:
		a.unhashed.strings, a.unhashed.stringBytes = a.unhashed.strings+int64(v.N), a.unhashed.stringBytes+int64(v.DataBytes())
		for i := 0; i < n; {
			g, first := accum.Group(groups, i), i
			a.key = appendString(a.key[:0], nil, v.Bytes(i))
			for i++; i < n && accum.Group(groups, i) == g && len(a.key) < maxScratchBytes; i++ {
				a.key = appendString(a.key, v.Bytes(i-1), v.Bytes(i))
			}
			copy(a.unhashed.extend(g, i-first, len(a.key)), a.key)
			a.n[g] += uint32(i - first)
		}
		return nil
	case a.usesWordSet() && k == schema.KindInt32:
		addFreshWords(a, groups, v.Int32s[:n], 4)
		return nil
	case a.usesWordSet() && k == schema.KindInt64:
		addFreshWords(a, groups, v.Int64s[:n], 8)
		return nil
	}
	return a.Update(groups, n, args)
}

// addFreshWords appends values of width bytes to the unhashed word sets of their groups. A scan usually passes
// one group after another, so each set grows once for a run of values.
func addFreshWords[T int32 | int64](a *distinct, groups []uint32, vals []T, width int) {
	for from, to := 0, 0; from < len(vals); from = to {
		g := accum.Group(groups, from)
		for to < len(vals) && accum.Group(groups, to) == g {
			to++
		}
		if a.n[g] == 0 {
			a.unhashed.extend(g, 0, 1)[0] = distinctWords
		}
		a.n[g] += uint32(to - from)
		dst := a.unhashed.extend(g, to-from, (to-from)*width)
		for i, x := range vals[from:to] {
			if width == 4 {
				binary.LittleEndian.PutUint32(dst[4*i:], uint32(x))
			} else {
				binary.LittleEndian.PutUint64(dst[8*i:], uint64(x))
			}
		}
	}
}

// mergeSet adds a word set or a set of strings to group g. set is the state after its count, n.
func (a *distinct) mergeSet(g uint32, n int, set []byte) bool {
	if n == 0 || a.n[g] > 0 && a.unhashed.of(g) == nil {
		return a.hashSet(g, n, set)
	}
	if a.strings && !eachString(set, n, a.unhashed.countString) || !a.strings && !a.eachWord(set, n, nil) {
		return false
	}
	if a.n[g] > 0 {
		return a.unite(g, n, set) || a.hashSet(g, n, set)
	}
	copy(a.unhashed.extend(g, n, len(set)), set)
	a.n[g] = uint32(n)
	return true
}

// hashSet inserts the n values of an encoded set into a.pairs, and reports whether the set is valid.
func (a *distinct) hashSet(g uint32, n int, set []byte) bool {
	if a.strings {
		return eachString(set, n, func(s []byte) { a.add(g, uint64(a.internString(s))) })
	}
	return a.eachWord(set, n, func(w uint64) { a.add(g, w) })
}

// hashGroup moves the unhashed values of group g, if it has any, to a.pairs.
func (a *distinct) hashGroup(g uint32) {
	u, n := &a.unhashed, int(a.n[g])
	if set := u.of(g); set != nil {
		u.sets[g], u.values, u.bytes, a.n[g] = nil, u.values-n, u.bytes-int64(cap(set)), 0
		a.hashSet(g, n, set)
	}
}

// each calls f for the words of groups [from, to). It omits unhashed strings, which have no words.
func (a *distinct) each(from, to int, f func(g uint32, w uint64)) {
	a.pairs.Each(func(g uint32, w uint64) {
		if int(g) >= from && int(g) < to {
			f(g, w)
		}
	})
	for g := from; g < min(to, len(a.unhashed.sets)) && !a.strings; g++ {
		if set := a.unhashed.sets[g]; set != nil {
			a.eachWord(set, int(a.n[g]), func(w uint64) { f(uint32(g), w) })
		}
	}
}
