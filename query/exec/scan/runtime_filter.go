package scan

import (
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// RuntimeFilter is a single-column predicate derived from a join's build side. Rows that fail it
// cannot appear in the join's output.
type RuntimeFilter struct {
	Col int
	// IDs holds the matching dictionary IDs. If none of IDs, Docs and Keys is set, the filter is
	// the inclusive range [Lo, Hi] on a column without a dictionary.
	IDs    column.Bitmap
	Nulls  bool // NULL rows also pass; only used together with IDs
	Lo, Hi int64
	// Docs, if set, holds the matching documents.
	Docs *roaring.Bitmap
	// Keys, if set, holds the build side's integer join keys; a row passes if its value is one of
	// them. If IDs is also set, both select the same rows.
	Keys *IntSet
	// CachedDocs, if set, is the cached bitmap of the documents that match Keys.
	CachedDocs column.Bitmap
	// Share is the fraction of rows that pass. It is known for CachedDocs, and estimated for Keys
	// on a column without a dictionary.
	Share float64
}

// IntSet is a read-only bitmap set of integers.
type IntSet struct {
	Least int64
	// Bit i of Bits is set if the set contains Least + i. The last bit is a sentinel that is never
	// set.
	Bits column.Bitmap

	hashing sync.Once
	hash    uint64
}

// Hash returns a hash of the set's contents.
func (s *IntSet) Hash() uint64 {
	s.hashing.Do(func() {
		h := kernel.HashWord(uint64(s.Least))
		for _, w := range s.Bits {
			h = kernel.HashWord(h ^ w)
		}
		s.hash = h
	})
	return s.hash
}

// Equal reports whether both sets have the same base and bits.
func (s *IntSet) Equal(o *IntSet) bool {
	return s == o || s.Least == o.Least && slices.Equal(s.Bits, o.Bits)
}

// Match sets bit i of dst to whether row i of v is in the set. Bits of NULL rows are undefined.
func (s *IntSet) Match(v *column.Vector, dst column.Bitmap) {
	if v = v.Flatten(); v.Kind() == schema.KindInt32 {
		kernel.MatchNumbers(v.Int32s[:v.N], s.Least, s.Bits, dst)
		return
	}
	kernel.MatchNumbers(v.Int64s[:v.N], s.Least, s.Bits, dst)
}
