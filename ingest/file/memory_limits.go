package file

import (
	"context"
	"fmt"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// Compression and run-length encoding let a small file declare any amount of data. A reader
// therefore limits how much decoded data it holds at a time. The limit depends only on the size of
// the file, because all replicas of an S3 source must derive the same rows from it.
const (
	minDecodedLimit = 128 << 20
	maxDecodedLimit = 1<<31 - 1
	maxExpansion    = 32
	// minPageBudget fits a page of 100 MiB, the largest that DuckDB writes. A page is held twice:
	// decompressed, and as values.
	minPageBudget = 224 << 20

	// targetBatchBytes is the size at which a batch of rows ends early.
	targetBatchBytes = 8 << 20
	// valueBytes is the estimated size of a value, not counting its text.
	valueBytes = 8
)

// errTooLarge marks data that exceeds a reader's memory limit.
var errTooLarge = fmt.Errorf("%w: the decoded data exceeds the memory limit for this file", ErrUnsupported)

// decodedLimit returns the number of decoded bytes that a reader of the file may hold at a time.
func (in Input) decodedLimit() int {
	return int(min(minDecodedLimit+maxExpansion*min(in.Bytes, maxDecodedLimit), maxDecodedLimit))
}

// recordLimit returns the maximum size of one row, or of one block of Avro rows. It leaves room for
// the copies that are made while the row is decoded.
func (in Input) recordLimit() int { return min(in.decodedLimit()/4, maxRecordBytes) }

func tooLarge(what string, limit int) error {
	return fmt.Errorf("%w (%s needs more than %d MiB)", errTooLarge, what, limit>>20)
}

// budget is the memory shared by the columns that are decoded side by side.
type budget struct {
	limit, used int
	chunkBytes  int // the stored chunks, which the file's size bounds
	memory      *reservation
}

// pageBudget returns a new budget for decoding the pages of a Parquet file.
func (in Input) pageBudget(memory *reservation) *budget {
	return memory.newBudget(max(in.decodedLimit(), minPageBudget))
}

// newBudget returns a budget of limit bytes that is charged to r.
func (r *reservation) newBudget(limit int) *budget {
	return &budget{limit: limit, memory: r}
}

// reserve charges n bytes before they are allocated.
func (b *budget) reserve(n int) error {
	if n > b.limit-b.used {
		return tooLarge("decoding a page", b.limit)
	}
	b.used += n
	return b.memory.reserve(pageMemory, b.used)
}

// release returns n reserved bytes to the budget.
func (b *budget) release(n int) { b.used -= n }

// reserveChunk charges a stored column chunk of n bytes, which does not count against the limit.
func (b *budget) reserveChunk(n int) error {
	b.chunkBytes += n
	return b.memory.reserve(inputMemory, b.chunkBytes)
}

// memoryUse is a purpose for which a reader holds memory.
type memoryUse int

const (
	inputMemory memoryUse = iota // column chunks, or the window of a decompressor
	pageMemory                   // Parquet pages, an Avro block, or Pinot dictionaries and chunks
	rowMemory                    // the row that is being parsed or assembled, and its copy
	batchMemory                  // decoded rows
	memoryUses
)

// unleasedBytes is what a reader may hold without a lease. Readers of ordinary text and Avro files
// stay below it, and so never wait for memory.
const unleasedBytes = 8 << 20

// reservation charges the memory of one reader to the decode pool. Buffers are reused, so each use
// is charged at its peak until release. It is used by one goroutine.
type reservation struct {
	ctx   context.Context // cancels waits for memory
	lease *resource.Lease
	peaks [memoryUses]int
}

// newReservation returns an empty reservation. A nil pool means the process's decode pool.
func newReservation(ctx context.Context, pool *resource.DecodePool) *reservation {
	if pool == nil {
		pool = resource.Decoding()
	}
	return &reservation{ctx: ctx, lease: pool.NewLease()}
}

// reserve waits until a use may take n bytes in total. It fails only if the context ends, so the
// rows of a file never depend on other readers.
func (r *reservation) reserve(use memoryUse, n int) error {
	if n <= r.peaks[use] {
		return nil
	}
	total := n - r.peaks[use]
	for _, peak := range r.peaks {
		total += peak
	}
	if total > unleasedBytes {
		if err := r.lease.Grow(r.ctx, int64(total-unleasedBytes)); err != nil {
			return err
		}
	}
	r.peaks[use] = n
	return nil
}

func (r *reservation) release() {
	r.lease.Release()
	clear(r.peaks[:])
}
