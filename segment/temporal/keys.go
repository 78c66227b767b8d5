package temporal

import (
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Keys assigns dense IDs to the keys of a table in order of first appearance, so that per-key state
// fits in arrays. IDs are never removed. It is safe for concurrent use.
//
// Each key column is dictionary-encoded. For a single column, the code is the key ID. For a
// composite key, each further column maps the pair (ID of the prefix, code) to a new ID.
type Keys struct {
	mu    sync.RWMutex
	cols  []*codes
	pairs []pairs // pairs[i] is for columns 0 to i+1
}

// pairs assigns IDs to (prefix ID, code) pairs.
type pairs struct {
	words wordMap
	// before and code hold the components of each ID.
	before, code []uint32
}

// NewKeys returns an empty dictionary for keys with the given number of columns.
func NewKeys(columns int) *Keys {
	k := &Keys{pairs: make([]pairs, columns-1)}
	for range columns {
		k.cols = append(k.cols, &codes{})
	}
	return k
}

// Len returns the number of keys.
func (k *Keys) Len() int {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.len()
}

func (k *Keys) len() int {
	if n := len(k.pairs); n > 0 {
		return len(k.pairs[n-1].code)
	}
	return k.cols[0].n
}

// number overwrites codes[0] with each row's key ID, given the codes of all key columns. The caller
// must hold mu.
func (k *Keys) number(codes [][]uint32) {
	keys := codes[0]
	for l := range k.pairs {
		p, next := &k.pairs[l], codes[l+1]
		for i, before := range keys {
			n, added := p.words.number(uint64(before)<<32|uint64(next[i]), uint32(len(p.code)))
			if added {
				p.before, p.code = append(p.before, before), append(p.code, next[i])
			}
			keys[i] = n
		}
	}
}

// Values returns a copy of the values of a key column by their codes, as values of type t.
// Some may be in no key.
func (k *Keys) Values(col int, t schema.Type) (*column.Vector, error) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.cols[col].values(t)
}

// Code returns the code of a value of a key column.
func (k *Keys) Code(col int, v column.Value) (uint32, bool) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.cols[col].find(&v)
}

// maxTried is the number of combinations of codes that Select looks up one by one.
const maxTried = 1024

// Select returns the sorted IDs of the keys whose codes are in sets. sets has one bitmap per key
// column, and a nil bitmap matches all codes.
func (k *Keys) Select(sets []column.Bitmap) []uint32 {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if out, ok := k.tryAll(sets); ok {
		return out
	}
	in := sets[0]
	for l := range k.pairs {
		p := &k.pairs[l]
		next := column.NewBitmap(len(p.code))
		for i, code := range p.code {
			if (in == nil || in.Get(int(p.before[i]))) && (sets[l+1] == nil || sets[l+1].Get(int(code))) {
				next.Set(i)
			}
		}
		in = next
	}
	if in == nil {
		in = column.NewBitmap(k.len())
		in.SetAll(k.len())
	}
	out := in.Positions(0, make([]uint32, 0, 16))
	if n, _ := slices.BinarySearch(out, uint32(k.len())); n < len(out) {
		out = out[:n]
	}
	return out
}

// tryAll enumerates the cross product of sets if it has at most maxTried elements.
func (k *Keys) tryAll(sets []column.Bitmap) ([]uint32, bool) {
	n := 1
	for _, s := range sets {
		if s == nil {
			return nil, false
		}
		if n *= s.Count(); n > maxTried {
			return nil, false
		}
	}
	out := sets[0].Positions(0, make([]uint32, 0, n))
	for l := range k.pairs {
		codes, before := sets[l+1].Positions(0, nil), out
		out = make([]uint32, 0, n)
		for _, b := range before {
			for _, c := range codes {
				if x, ok := k.pairs[l].words.find(uint64(b)<<32 | uint64(c)); ok {
					out = append(out, x)
				}
			}
		}
	}
	slices.Sort(out)
	if end, _ := slices.BinarySearch(out, uint32(k.len())); end < len(out) {
		out = out[:end]
	}
	return out, true
}

func (k *Keys) bytes() int64 {
	k.mu.RLock()
	defer k.mu.RUnlock()
	return k.size()
}

// size returns the memory usage in bytes. The caller must hold mu.
func (k *Keys) size() int64 {
	n := int64(0)
	for _, c := range k.cols {
		n += c.bytes()
	}
	for i := range k.pairs {
		p := &k.pairs[i]
		n += p.words.bytes() + 4*int64(cap(p.before)+cap(p.code))
	}
	return n
}
