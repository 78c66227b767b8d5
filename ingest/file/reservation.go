package file

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/resource"
)

// File readers charge their memory to the decode pool, the process-wide memory limit for decoding
// ingested data. A reservation waits for other readers when the pool is exhausted. A memoryBudget
// is a fixed limit for one reader, so exceeding it is an error that depends only on the file.

// memoryBudget limits the total memory of the Parquet columns that a reader decodes at the same time.
type memoryBudget struct {
	limit, used int
	chunkBytes  int // undecoded column chunks; exempt from limit because the file's size bounds them
	Memory      *reservation
}

// NewBudget returns a budget of limit bytes that is charged to r.
func (r *reservation) NewBudget(limit int) *memoryBudget {
	return &memoryBudget{limit: limit, Memory: r}
}

// Fits reports whether n more bytes are within the limit.
func (b *memoryBudget) Fits(n int) bool { return n <= b.limit-b.used }

// Reserve charges n bytes before they are allocated.
func (b *memoryBudget) Reserve(n int) error {
	if !b.Fits(n) {
		return tooLarge("decoding a page", b.limit)
	}
	b.used += n
	return b.Memory.Reserve(usePage, b.used)
}

// Release returns n reserved bytes to the budget.
func (b *memoryBudget) Release(n int) { b.used -= n }

// ReserveChunk charges a stored column chunk of n bytes, which does not count against the limit.
func (b *memoryBudget) ReserveChunk(n int) error {
	b.chunkBytes += n
	return b.Memory.Reserve(useInput, b.chunkBytes)
}

// memoryUse is a category of reader memory. A reservation tracks each category separately.
type memoryUse int

// The uses of memory.
const (
	useInput memoryUse = iota // undecoded Parquet column chunks, or a decompressor's window
	usePage                   // Parquet pages, an Avro block, or Pinot dictionaries and chunks
	useRow                    // the buffer of the row being parsed or assembled, plus one copy of it
	useBatch                  // decoded rows
	numUses
)

// unleasedBytes is the amount of memory that a reader may hold without leasing it from the decode
// pool. Readers of ordinary text and Avro files stay below it, and so never wait for memory.
const unleasedBytes = 8 << 20

// reservation charges the memory of one reader to the decode pool. Readers reuse their buffers, so
// each memoryUse stays charged at its peak size until Release. A reservation is not safe for concurrent
// use.
type reservation struct {
	ctx   context.Context // cancels waits for memory
	lease *resource.Lease
	peaks [numUses]int
}

// newReservation returns an empty reservation. A nil pool means the process's decode pool.
func newReservation(ctx context.Context, pool *resource.DecodePool) *reservation {
	if pool == nil {
		pool = resource.Decoding()
	}
	return &reservation{ctx: ctx, lease: pool.NewLease()}
}

// Reserve raises the memory reserved for use to at least n bytes, waiting for the pool if
// necessary. It fails only if the context is done, so memory pressure from other readers never
// changes which rows a file yields.
func (r *reservation) Reserve(use memoryUse, n int) error {
	if n <= r.peaks[use] {
		return nil
	}
	if total := r.Bytes() + n - r.peaks[use]; total > unleasedBytes {
		if err := r.lease.Grow(r.ctx, int64(total-unleasedBytes)); err != nil {
			return err
		}
	}
	r.peaks[use] = n
	return nil
}

// Bytes returns the memory that is reserved for all uses.
func (r *reservation) Bytes() (total int) {
	for _, peak := range r.peaks {
		total += peak
	}
	return total
}

// Release returns all memory to the pool.
func (r *reservation) Release() {
	r.lease.Release()
	clear(r.peaks[:])
}
