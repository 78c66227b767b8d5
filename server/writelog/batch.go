package writelog

import (
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/rowblock"
)

// A batch of a write partition has one record, which is a whole block as it was stored. The batch's offsets
// select a range of the block's rows, normally all of them.

// CountRows returns the number of rows in a batch of a write partition.
func CountRows(b *ingest.RawBatch) int {
	return int(clusterstate.ParseWriteOffset(string(b.Next)) - clusterstate.ParseWriteOffset(string(b.Offset(0))))
}

// MayBeLarge reports whether the rows of a fetched block could take much memory. A block stores a repeated
// value once, so each row can be as large as the whole block.
func MayBeLarge(b *ingest.RawBatch) bool {
	return MaxDecodedBytes(b) >= largeBlockBytes
}

// MaxDecodedBytes estimates the size of the rows of b if each of them repeats all values of the block.
// An array can be far larger than that.
func MaxDecodedBytes(b *ingest.RawBatch) int {
	block := b.Records[0].Value
	return max(CountRows(b)*len(block), int(rowblock.DecodedBytes(block)))
}

// SplitAt divides a batch of a write partition before row n, which must not be the first.
func SplitAt(b *ingest.RawBatch, n int) (first, second *ingest.RawBatch) {
	at := ingest.Offset(clusterstate.WriteOffset(clusterstate.ParseWriteOffset(string(b.Offset(0))) + uint64(n)))
	x, y := *b, *b
	x.Next, x.Lag = at, 1
	y.Offset, y.SkippedRows = func(int) ingest.Offset { return at }, b.SkippedRows+n
	return &x, &y
}
