package temporal

import (
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// A code identifies a distinct value of one key column, and a key ID identifies a whole key. See
// DESIGN.md.

// keyDict assigns dense IDs to the keys of a table in order of first appearance, so that per-key state
// fits in arrays. IDs are never removed. It is safe for concurrent use.
//
// Each key column is dictionary-encoded. For a single column, the code is the key ID. For a
// composite key, each further column maps the pair (ID of the prefix, code) to a new ID.
type keyDict struct {
	// mu guards the dictionaries. An insertion can unmap their off-heap memory, so no slice of that
	// memory may be used after mu is released.
	mu   sync.RWMutex
	cols []dictionary
	// pairs[i] assigns IDs to key prefixes that consist of columns 0 to i+1; see pairOf.
	pairs []dictionary
}

func pairOf(prefix, code uint32) uint64 { return uint64(prefix)<<32 | uint64(code) }

// newKeyDict returns an empty dictionary for keys with the given number of columns.
func newKeyDict(a *offheap.Allocator, columns int) *keyDict {
	empty := []dictionary{{alloc: a}}
	return &keyDict{cols: slices.Repeat(empty, columns), pairs: slices.Repeat(empty, columns-1)}
}

// Len returns the number of keys.
func (k *keyDict) Len() int {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.len()
}

func (k *keyDict) len() int {
	if n := len(k.pairs); n > 0 {
		return k.pairs[n-1].len()
	}
	return k.cols[0].len()
}

// number overwrites codes[0] with each row's key ID, given the codes of all key columns. The caller
// must hold mu.
func (k *keyDict) number(codes [][]uint32) error {
	var words [prefetchRows]uint64
	for l := range k.pairs {
		next := codes[l+1]
		for keys := range slices.Chunk(codes[0], len(words)) {
			for i, prefix := range keys {
				words[i] = pairOf(prefix, next[i])
			}
			if err := addWords(&k.pairs[l], words[:len(keys)], keys); err != nil {
				return err
			}
			next = next[len(keys):]
		}
	}
	return nil
}

// Cardinality returns the number of distinct values of a key column.
func (k *keyDict) Cardinality(col int) int {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.cols[col].len()
}

// ReadValues replaces the contents of dst with a batch of the distinct values of a key column, in the order of their
// dictionary codes, starting at from. The batch may include values that no key uses.
func (k *keyDict) ReadValues(col, from int, dst *column.Vector) error {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.cols[col].values(from, dst)
}

// Code returns the code of a value of a key column.
func (k *keyDict) Code(col int, v column.Value) (uint32, bool) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	code := k.cols[col].find(&v)
	return code, code != noKey
}

// Select returns the sorted IDs of the keys whose codes are in sets, or nil if there are more than
// limit. sets has one sorted list of distinct codes per key column, and a nil list matches all
// codes. The result may alias sets.
func (k *keyDict) Select(sets [][]uint32, limit int) []uint32 {
	k.mu.RLock()
	defer k.mu.RUnlock()
	in := codeSet{sets[0], k.cols[0].len()}
	for l := range k.pairs {
		most := math.MaxInt
		if !slices.ContainsFunc(sets[l+2:], func(s []uint32) bool { return s != nil }) {
			// No later key column is filtered, so each matching prefix yields at least one key and
			// the limit can already be applied.
			most = limit
		}
		in = selectPairs(&k.pairs[l], in, codeSet{sets[l+1], k.cols[l+1].len()}, most)
		if in.len() > most {
			return nil
		}
	}
	if in.len() > limit {
		return nil
	}
	return in.list()
}

// codeSet is a subset of the codes below n. A nil codes means all of them.
type codeSet struct {
	codes []uint32
	n     int
}

func (s codeSet) len() int {
	if s.codes == nil {
		return s.n
	}
	return len(s.codes)
}

func (s codeSet) list() []uint32 {
	if s.codes != nil {
		return s.codes
	}
	return s.bitmap().Positions(0, make([]uint32, 0, s.n))
}

func (s codeSet) bitmap() column.Bitmap {
	b := column.NewBitmap(s.n)
	if s.codes == nil {
		b.SetAll(s.n)
	}
	for _, code := range s.codes {
		b.Set(int(code))
	}
	return b
}

// probeCost is the cost of one hash table lookup in selectPairs, relative to checking one
// dictionary entry in a sequential scan.
const probeCost = 16

// selectPairs extends a selection of composite key prefixes by one column. It returns the IDs of
// the (prefix ID, column code) entries of pairs whose prefix is in prefixes and whose code is in
// codes. It may stop once it has more than limit.
func selectPairs(pairs *dictionary, prefixes, codes codeSet, limit int) codeSet {
	out := []uint32{}
	switch product := uint64(prefixes.len()) * uint64(codes.len()); {
	case product == 0:
	case prefixes.codes == nil && codes.codes == nil:
		out = nil
	case product <= uint64(pairs.len()/probeCost):
		list := codes.list()
		for _, prefix := range prefixes.list() {
			for _, code := range list {
				if id := pairs.findWord(pairOf(prefix, code)); id != noKey {
					out = append(out, id)
				}
			}
		}
		slices.Sort(out)
	default:
		first, second := prefixes.bitmap(), codes.bitmap()
		for id, w := range pairs.words.Items {
			if first.Get(int(w>>32)) && second.Get(int(uint32(w))) {
				if out = append(out, uint32(id)); len(out) > limit {
					break
				}
			}
		}
	}
	return codeSet{out, pairs.len()}
}

// heapBytes returns the size of the arrays that are on the heap. The caller must hold mu.
func (k *keyDict) heapBytes() (n int64) {
	k.each(func(d *dictionary) { n += d.heapBytes() })
	return n
}

func (k *keyDict) each(f func(*dictionary)) {
	for i := range k.cols {
		f(&k.cols[i])
	}
	for i := range k.pairs {
		f(&k.pairs[i])
	}
}

// noKey is the ID of an unknown key.
const noKey = ^uint32(0)

// Find returns the key ID of each of n rows, or noKey for a NULL or an unknown key.
func (k *keyDict) Find(cols []*column.Vector, n int) ([]uint32, error) {
	if len(cols) != len(k.cols) {
		return nil, fmt.Errorf("key has %d columns, but the table's key has %d", len(cols), len(k.cols))
	}
	k.mu.RLock()
	defer k.mu.RUnlock()
	out, next := make([]uint32, n), []uint32(nil)
	k.cols[0].findEach(cols[0].Flatten(), out)
	for c, v := range cols[1:] {
		if next == nil {
			next = make([]uint32, n)
		}
		k.cols[c+1].findEach(v.Flatten(), next)
		for i, code := range next {
			if out[i] == noKey || code == noKey {
				out[i] = noKey
			} else {
				out[i] = k.pairs[c].findWord(pairOf(out[i], code))
			}
		}
	}
	return out, nil
}

// Free releases the memory of k, which must no longer be in use.
func (k *keyDict) Free() { k.each((*dictionary).free) }
