package feed

import (
	"hash/maphash"
	"maps"
	"math"
)

// keyBytes estimates the memory of an encoded key that is kept in a set and as a row.
func keyBytes(key string) int64 { return 48 + 2*int64(len(key)) }

// keyRange is a set that accepts only the encoded keys whose hashes are in a range. To compare more keys than fit in
// memory, a caller narrows the range as the set grows, and then repeats its work with the next range.
type keyRange struct {
	first, last uint64 // inclusive
	keys        map[string]bool
	bytes       int64
}

// keyRangeSeed is random, so that a producer cannot choose keys that no range separates.
var keyRangeSeed = maphash.MakeSeed()

// newKeyRange returns an empty set for all hashes from first on.
func newKeyRange(first uint64) *keyRange {
	return &keyRange{first: first, last: math.MaxUint64, keys: map[string]bool{}}
}

// next returns an empty set for the hashes after those of r, or nil if there are none.
func (r *keyRange) next() *keyRange {
	if r.last == math.MaxUint64 {
		return nil
	}
	return newKeyRange(r.last + 1)
}

func (r *keyRange) covers(key string) bool {
	hash := maphash.String(keyRangeSeed, key)
	return r.first <= hash && hash <= r.last
}

// add reports whether key is in the range and new.
func (r *keyRange) add(key string) bool {
	if !r.covers(key) || !addNew(r.keys, key) {
		return false
	}
	r.bytes += keyBytes(key)
	return true
}

// narrowWhile drops the last quarter of the range, and its keys, until the set is no longer too large or has at most one
// key. It reports whether the range has changed.
func (r *keyRange) narrowWhile(tooLarge func(bytes int64) bool) (narrowed bool) {
	for len(r.keys) > 1 && r.first < r.last && tooLarge(r.bytes) {
		r.last, narrowed = r.last-max((r.last-r.first)/4, 1), true
		maps.DeleteFunc(r.keys, func(key string, _ bool) bool {
			if r.covers(key) {
				return false
			}
			r.bytes -= keyBytes(key)
			return true
		})
	}
	return narrowed
}
