package segment

import "github.com/alluviumdb/alluvium/internal/column"

// BloomFilter tests whether a column may contain a value.
type BloomFilter interface {
	// MayContain reports whether a row may hold a value with the given ValueHash. There are no
	// false negatives.
	MayContain(hash uint64) bool
}

// BloomReader is a segment whose columns may have Bloom filters. A filter is read without opening
// its column, which makes segment pruning cheap.
type BloomReader interface {
	// Bloom returns the filter of a column, nil if it has none, and ErrCorrupt
	// when its buffer is damaged.
	Bloom(columnID uint32) (BloomFilter, error)
}

// ValueHash returns the hash of v that Bloom filters use. It is CellHasher's hash without the
// per-column seed. Equal values of one type have equal hashes. The function is part of the segment
// format, so it must not change.
func ValueHash(v column.Value) uint64 { return mix64(canonical(v)) }

// valueHasher has a zero seed, so it computes ValueHash.
var valueHasher CellHasher

// ValueHashes sets dst[i] to the ValueHash of row i of v. Entries for NULL rows are unspecified.
func ValueHashes(v *column.Vector, dst []uint64) { valueHasher.Vector(v, dst) }
