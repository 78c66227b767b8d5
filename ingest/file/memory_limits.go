package file

// Compression and run-length encoding let a small file declare any amount of data. A reader
// therefore limits how much decoded data it holds at a time. The limit depends only on the size of
// the file, because all replicas of an S3 source must derive the same rows from it.
const (
	minDecodedLimit = 128 << 20
	maxDecodedLimit = 1<<31 - 1 // also keeps the text of a page within the 32-bit offsets of a vector
	maxExpansion    = 32
	// minPageBudget is the minimum memory budget for Parquet pages. It fits a page of 100 MiB, the
	// largest that DuckDB writes, which is held twice: as decompressed bytes and as decoded values.
	minPageBudget = 224 << 20

	// targetBatchBytes is the size at which a batch of rows ends early.
	targetBatchBytes = 8 << 20
	// valueBytes is the estimated size of a value, not counting its text.
	valueBytes = 8
)

// decodedLimit returns the number of decoded bytes that a reader of the file may hold at a time.
func (in Input) decodedLimit() int {
	return int(min(minDecodedLimit+maxExpansion*min(in.Bytes, maxDecodedLimit), maxDecodedLimit))
}

// recordLimit returns the maximum size of one row, or of one block of Avro rows. It leaves room for
// the copies that are made while the row is decoded.
func (in Input) recordLimit() int { return min(in.decodedLimit()/4, maxRecordBytes) }

// pageBudget returns a new budget for decoding the pages of a Parquet file.
func (in Input) pageBudget(memory *reservation) *memoryBudget {
	return memory.NewBudget(max(in.decodedLimit(), minPageBudget))
}
