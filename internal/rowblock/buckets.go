package rowblock

import (
	"math/bits"
	"slices"
	"sync"

	"github.com/cespare/xxhash/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// keyMultiplier combines the hashes of a key's columns. It is 2^64 divided by the golden ratio.
const keyMultiplier = 0x9e3779b97f4a7c15

// BucketsOf returns the bucket of each row of keys, which has the columns of schema.Table.BucketKey.
// Equal keys get the same bucket. Stored tables depend on the function, so it must not change.
func BucketsOf(keys *column.Batch, buckets schema.Bucket) []schema.Bucket {
	hashes := make([]uint64, keys.N)
	var input []byte
	for _, v := range keys.Cols {
		for i := range hashes {
			input = input[:0]
			if x := v.Value(i); !x.Null {
				input = appendHashInput(input, x)
			}
			hashes[i] = hashes[i]*keyMultiplier + xxhash.Sum64(input)
		}
	}
	out := make([]schema.Bucket, keys.N)
	for i, h := range hashes {
		b, _ := bits.Mul64(h, uint64(buckets))
		out[i] = schema.Bucket(b)
	}
	return out
}

// BucketsOfKeys is like BucketsOf, but keys has the columns of t.VersionKey.
func BucketsOfKeys(t *schema.Table, keys *column.Batch) []schema.Bucket {
	hashed := &column.Batch{N: keys.N}
	for _, name := range t.BucketKey() {
		hashed.Cols = append(hashed.Cols, keys.Cols[slices.Index(t.VersionKey(), name)])
	}
	return BucketsOf(hashed, t.Buckets())
}

// SplitByKey divides rows, which have the columns of t, by their bucket, and preserves their order.
// The result is indexed by bucket, and is nil where a bucket has no rows. It may share memory with rows.
func SplitByKey(t *schema.Table, rows *column.Batch) []*column.Batch {
	if t.Buckets() == 1 {
		return []*column.Batch{rows}
	}
	out := make([]*column.Batch, t.Buckets())
	for b, part := range SplitRunsByKey(t, RunsOf(rows)) {
		if part == nil {
			continue
		}
		out[b] = &column.Batch{N: part.Len()}
		for _, c := range part {
			// The input is not dictionary-encoded, so neither is c, and Values has one value per
			// row.
			out[b].Cols = append(out[b].Cols, c.Values)
		}
	}
	return out
}

var splitters = sync.Pool{New: func() any { return new(splitter) }}

// SplitRunsByKey is SplitByKey for rows that may be dictionary-encoded. It always copies the rows.
func SplitRunsByKey(t *schema.Table, rows Runs) []Runs {
	var key []int
	for _, name := range t.BucketKey() {
		key = append(key, t.Schema.Index(name))
	}
	s := splitters.Get().(*splitter)
	out := s.Split(rows, key, t.Buckets())
	splitters.Put(s) // not deferred, because a panic can leave its buffers dirty
	return out
}
