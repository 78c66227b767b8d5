package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// The limit on the decompressed size of a fetch is maxExpansion times the configured fetch
	// size, but at least minDecompressedBytes.
	maxExpansion         = 8
	minDecompressedBytes = 64 << 20
	// minAllowance is the lower bound on the decompressed size that a fetch may reach without
	// leasing memory from the decode pool. It covers the window that zstd producers declare even
	// for a small batch.
	minAllowance = 8 << 20
	// minRecordCost is the minimum number of bytes charged per record. It bounds the number of
	// records, each of which takes far more memory in the client than the few bytes that encode it.
	minRecordCost = 64
)

// errFetchFull ends the processing of a fetch response. The client keeps the batches that it has
// decompressed and fetches the others again.
var errFetchFull = errors.New("the Kafka fetch response exceeds the size limit when decompressed")

// decompressedLimit returns how large one batch, and roughly one fetch, may be after decompression.
func decompressedLimit(fetchBytes int32) int {
	return int(min(max(maxExpansion*int64(fetchBytes), minDecompressedBytes), math.MaxInt32))
}

// fetchDecompressor bounds the memory of fetch responses. Brokers limit only their compressed size,
// and the client decompresses all batches of a response at once.
//
// A response may decompress to the configured fetch size, which an uncompressed response could
// hold as well. Memory beyond that is leased from the decode pool. If the pool is exhausted, the
// response ends early; only a first batch that exceeds the fetch size on its own waits for memory.
type fetchDecompressor struct {
	// The decompressed size of a record batch is not known in advance. Decompress first tries
	// small, which produces at most allowance bytes. If that fails, it reserves memory from the
	// decode pool and tries large, which produces at most limit bytes. Both reject a larger batch
	// before they allocate memory for all of it.
	small, large     kgo.Decompressor
	allowance, limit int64
	pool             *resource.DecodePool
	ctx              context.Context // cancels waits for memory
	cancel           context.CancelFunc

	mu      sync.Mutex
	current *responseMemory
	// The Kafka client fetches the next response while the caller of Fetch may still use records of
	// the previous one. While batchInUse is true, the memory leases of earlier responses are
	// therefore collected in the polled slice instead of being released.
	batchInUse bool
	polled     []*resource.Lease
}

// responseMemory tracks the memory charged for one fetch response.
type responseMemory struct {
	used  atomic.Int64
	lease *resource.Lease
}

func newFetchDecompressor(allowance, limit int, pool *resource.DecodePool) (*fetchDecompressor, error) {
	d := &fetchDecompressor{allowance: int64(allowance), limit: int64(limit), pool: pool, current: &responseMemory{lease: pool.NewLease()}}
	var err error
	if d.small, err = newBatchDecompressor(allowance); err != nil {
		return nil, err
	}
	if d.large, err = newBatchDecompressor(limit); err != nil {
		return nil, err
	}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d, nil
}

func newBatchDecompressor(limit int) (kgo.Decompressor, error) {
	// kgo has no constructor for a size-limited decompressor, so take one from a throwaway client
	// that never connects.
	cl, err := kgo.NewClient(kgo.MaxDecompressBatchBytes(limit))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	batches, ok := cl.OptValue(kgo.WithDecompressor).(kgo.Decompressor)
	if !ok {
		return nil, errors.New("could not get the default decompressor from the Kafka client library")
	}
	return batches, nil
}

// beginResponse resets the budget. The first batch of a response always fits, so fetches progress.
func (d *fetchDecompressor) beginResponse() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.batchInUse {
		d.polled = append(d.polled, d.current.lease)
	} else {
		d.current.lease.Release()
	}
	d.current = &responseMemory{lease: d.pool.NewLease()}
}

// setBatchInUse records whether the caller of Fetch may still be using fetched records. Passing
// false releases the memory of earlier responses.
func (d *fetchDecompressor) setBatchInUse(inUse bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.batchInUse = inUse; !inUse {
		for _, lease := range d.polled {
			lease.Release()
		}
		d.polled = d.polled[:0]
	}
}

// close cancels pending waits and releases all memory.
func (d *fetchDecompressor) close() {
	d.cancel()
	d.setBatchInUse(false)
	d.beginResponse()
}

// Decompress implements kgo.Decompressor.
func (d *fetchDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	d.mu.Lock()
	m := d.current
	d.mu.Unlock()
	defer func() {
		if m.lease.Shrink(max(m.used.Load()-d.allowance, 0)); !d.isCurrent(m) {
			m.lease.Release() // the Kafka client abandoned this fetch response during decompression
		}
	}()
	if m.used.Load() >= d.limit || !d.reserve(m, d.allowance) {
		return nil, errFetchFull
	}
	out, err := d.small.Decompress(src, codec)
	if err != nil {
		if !d.reserve(m, d.limit) {
			return nil, errFetchFull
		}
		if out, err = d.large.Decompress(src, codec); err != nil {
			return nil, err
		}
	}
	cost := max(int64(len(out)), minRecordCost*countRecords(out))
	if cost > d.limit {
		return nil, kgo.ErrMaxDecompress
	}
	if !d.reserve(m, cost) {
		return nil, errFetchFull
	}
	m.used.Add(cost)
	return out, nil
}

func (d *fetchDecompressor) isCurrent(m *responseMemory) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return m == d.current && d.ctx.Err() == nil
}

// reserve reports whether a response may take n more bytes for a batch.
func (d *fetchDecompressor) reserve(m *responseMemory, n int64) bool {
	used := m.used.Load()
	switch {
	case used < d.allowance && n <= d.allowance:
		return true
	case used == 0:
		return m.lease.Grow(d.ctx, n-d.allowance) == nil
	}
	return m.lease.TryGrow(used + n - d.allowance)
}

// countRecords counts the length-prefixed records of a decompressed batch. It stops at anything
// else, such as the message sets of old brokers.
func countRecords(b []byte) (n int64) {
	for {
		length, prefix := binary.Varint(b)
		if prefix <= 0 || length <= 0 || length > int64(len(b)-prefix) {
			return n
		}
		b, n = b[prefix+int(length):], n+1
	}
}

// explainTooLarge rewords the client's error for a batch that exceeds the limit.
func (d *fetchDecompressor) explainTooLarge(err error) error {
	if e, ok := errors.AsType[*kgo.ErrDecompressTooLarge](err); ok {
		return fmt.Errorf("the batch at offset %d exceeds the limit of %d MiB when decompressed; "+
			"raise max.partition.fetch.bytes above %d, or seek to offset %d to skip the batch",
			e.Offset, d.limit>>20, d.limit/maxExpansion, e.NextOffset)
	}
	return err
}
