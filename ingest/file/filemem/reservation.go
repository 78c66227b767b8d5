// Package filemem charges the memory of file readers to the decode pool, the process-wide memory
// limit for decoding ingested data. A Reservation waits for other readers when the pool is
// exhausted. A Budget is a fixed limit for one reader, so exceeding it is an error that depends
// only on the file.
package filemem

import (
	"context"

	"github.com/alluviumdb/alluvium/ingest/file/fileerr"
	"github.com/alluviumdb/alluvium/internal/resource"
)

// Budget limits the total memory of the Parquet columns that a reader decodes at the same time.
type Budget struct {
	limit, used int
	chunkBytes  int // undecoded column chunks; exempt from limit because the file's size bounds them
	Memory      *Reservation
}

// NewBudget returns a budget of limit bytes that is charged to r.
func (r *Reservation) NewBudget(limit int) *Budget {
	return &Budget{limit: limit, Memory: r}
}

// Reserve charges n bytes before they are allocated.
func (b *Budget) Reserve(n int) error {
	if n > b.limit-b.used {
		return fileerr.TooLarge("decoding a page", b.limit)
	}
	b.used += n
	return b.Memory.Reserve(Page, b.used)
}

// Release returns n reserved bytes to the budget.
func (b *Budget) Release(n int) { b.used -= n }

// ReserveChunk charges a stored column chunk of n bytes, which does not count against the limit.
func (b *Budget) ReserveChunk(n int) error {
	b.chunkBytes += n
	return b.Memory.Reserve(Input, b.chunkBytes)
}

// Use is a category of reader memory. A Reservation tracks each category separately.
type Use int

// The uses of memory.
const (
	Input Use = iota // undecoded Parquet column chunks, or a decompressor's window
	Page             // Parquet pages, an Avro block, or Pinot dictionaries and chunks
	Row              // the buffer of the row being parsed or assembled, plus one copy of it
	Batch            // decoded rows
	numUses
)

// UnleasedBytes is the amount of memory that a reader may hold without leasing it from the decode
// pool. Readers of ordinary text and Avro files stay below it, and so never wait for memory.
const UnleasedBytes = 8 << 20

// Reservation charges the memory of one reader to the decode pool. Readers reuse their buffers, so
// each Use stays charged at its peak size until Release. A Reservation is not safe for concurrent
// use.
type Reservation struct {
	ctx   context.Context // cancels waits for memory
	lease *resource.Lease
	peaks [numUses]int
}

// NewReservation returns an empty reservation. A nil pool means the process's decode pool.
func NewReservation(ctx context.Context, pool *resource.DecodePool) *Reservation {
	if pool == nil {
		pool = resource.Decoding()
	}
	return &Reservation{ctx: ctx, lease: pool.NewLease()}
}

// Reserve raises the memory reserved for use to at least n bytes, waiting for the pool if
// necessary. It fails only if the context is done, so memory pressure from other readers never
// changes which rows a file yields.
func (r *Reservation) Reserve(use Use, n int) error {
	if n <= r.peaks[use] {
		return nil
	}
	if total := r.Bytes() + n - r.peaks[use]; total > UnleasedBytes {
		if err := r.lease.Grow(r.ctx, int64(total-UnleasedBytes)); err != nil {
			return err
		}
	}
	r.peaks[use] = n
	return nil
}

// Bytes returns the memory that is reserved for all uses.
func (r *Reservation) Bytes() (total int) {
	for _, peak := range r.peaks {
		total += peak
	}
	return total
}

// Release returns all memory to the pool.
func (r *Reservation) Release() {
	r.lease.Release()
	clear(r.peaks[:])
}
