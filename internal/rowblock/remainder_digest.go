package rowblock

import (
	"crypto/sha256"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
)

// Each commit records digests of its rows. Once some of those rows have been removed, the digests
// no longer match. The task that removes rows therefore records a RemainderDigest of the surviving
// rows, and verification recomputes that instead.

// remainderPartRows is the size of the ranges of sequence numbers (parts) whose rows are hashed as
// one batch.
const remainderPartRows = 1 << 16

// RemainderDigest hashes a commit's surviving rows, added in sequence order.
type RemainderDigest struct {
	// First is the sequence number of the commit's first row, even if removed.
	First uint64
	sum   []byte
	part  uint64
	rows  *column.Batch // buffered rows of the current part
}

// Add adds rows with sequence numbers seq(i). b must have the columns originally written.
func (l *RemainderDigest) Add(b *column.Batch, seq func(i int) uint64) {
	for from := 0; from < b.N; {
		part, to := (seq(from)-l.First)/remainderPartRows, from+1
		for to < b.N && (seq(to)-l.First)/remainderPartRows == part {
			to++
		}
		if part != l.part {
			l.flush()
			l.part = part
		}
		if l.rows == nil {
			l.rows = b.EmptyLike(to - from)
		}
		l.rows.Extend(b.Slice(from, to))
		from = to
	}
}

func (l *RemainderDigest) flush() {
	if l.rows != nil && l.rows.N > 0 {
		l.sum = Join(l.sum, Digest(l.rows))
	}
	l.rows = nil
}

// Sum returns the digest, nil for no rows.
func (l *RemainderDigest) Sum() []byte {
	l.flush()
	return l.sum
}

// Join chains two digests. Either may be nil.
func Join(before, next []byte) []byte {
	if next == nil {
		return before
	}
	sum := sha256.Sum256(append(slices.Clip(before), next...))
	return sum[:]
}
