package rowblock

import (
	"crypto/sha256"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Each commit records digests of the rows that it wrote, so that the rows can be verified later.
// Permanently removing some of the rows invalidates those digests. The task that removes them
// therefore records a RemainderDigest, a hash of the surviving rows, and verification checks that
// instead.

// Rows are hashed in batches. A batch ends with each range of remainderPartRows sequence numbers (a part), and after the
// row with which it reaches remainderBatchBytes. That size is small, because a rewrite has an open batch for each bucket.
const (
	remainderPartRows   = 1 << 16
	remainderBatchBytes = 256 << 10
)

// RemainderDigest hashes a commit's surviving rows, added in sequence order.
type RemainderDigest struct {
	// First is the sequence number of the first row that the commit wrote, even if that row has
	// since been removed.
	First uint64
	sum   []byte
	part  uint64
	rows  *column.Batch // unhashed rows of the current batch
	bytes int           // their logicalBytes
}

// Add adds the rows of b to the digest. seq(i) returns the sequence number of row i. b must have
// the columns that the commit originally wrote.
func (d *RemainderDigest) Add(b *column.Batch, seq func(i int) uint64) {
	for from := 0; from < b.N; {
		part, to := (seq(from)-d.First)/remainderPartRows, from
		if part != d.part || d.bytes >= remainderBatchBytes {
			d.flush()
			d.part = part
		}
		for ; to < b.N && d.bytes < remainderBatchBytes && (seq(to)-d.First)/remainderPartRows == part; to++ {
			for _, v := range b.Cols {
				d.bytes += logicalBytes(v, to)
			}
		}
		if d.rows == nil {
			d.rows = b.EmptyLike(to - from)
		}
		d.rows.Extend(b.Slice(from, to))
		from = to
	}
}

// logicalBytes approximates the size of row i. It determines the digest, so it must not depend on how v is encoded.
func logicalBytes(v *column.Vector, i int) int {
	n := 8
	switch kind := v.Kind(); {
	case kind == schema.KindBytes && !v.IsNull(i):
		n += len(v.Value(i).B)
	case kind == schema.KindList && !v.IsNull(i):
		list := v.Value(i).List
		for k := range list.N {
			n += logicalBytes(list, k)
		}
	}
	return n
}

func (d *RemainderDigest) flush() {
	if d.rows != nil && d.rows.N > 0 {
		d.sum = Join(d.sum, Digest(d.rows))
	}
	d.rows, d.bytes = nil, 0
}

// Sum returns the digest of the rows added so far, or nil if there are none.
func (d *RemainderDigest) Sum() []byte {
	d.flush()
	return d.sum
}

// Join extends a hash chain: it returns the SHA-256 of before followed by next. before may be nil.
// If next is nil, Join returns before unchanged.
func Join(before, next []byte) []byte {
	if next == nil {
		return before
	}
	sum := sha256.Sum256(append(slices.Clip(before), next...))
	return sum[:]
}
