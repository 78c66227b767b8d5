package rowblock

import (
	"math/bits"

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

// SplitByKey divides rows, which have the columns of t, by their bucket, and preserves their order.
// The result is indexed by bucket, and is nil where a bucket has no rows. It may share memory with rows.
func SplitByKey(t *schema.Table, rows *column.Batch) []*column.Batch {
	if t.Buckets() == 1 {
		return []*column.Batch{rows}
	}
	selected := make([][]int, t.Buckets())
	for i, b := range BucketsOf(KeyColumns(t, rows), t.Buckets()) {
		selected[b] = append(selected[b], i)
	}
	out := make([]*column.Batch, len(selected))
	for b, list := range selected {
		if len(list) == 0 {
			continue
		}
		out[b] = &column.Batch{N: len(list)}
		for _, v := range rows.Cols {
			out[b].Cols = append(out[b].Cols, v.Gather(list))
		}
	}
	return out
}
