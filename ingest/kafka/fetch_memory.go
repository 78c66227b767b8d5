package kafka

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/internal/resource"
)

const (
	// minAllowance keeps the responses of very many partitions from becoming too small to be efficient.
	minAllowance = 128 << 10
	// ordinaryBatchBytes is the parsed size of a batch that a producer has filled with ordinary records. A broker
	// returns at least one batch, however little a client asks for.
	ordinaryBatchBytes = 4 << 20
	// brokerBatchBytes is the size of the largest batch that a broker accepts by default (message.max.bytes).
	brokerBatchBytes = 1 << 20
	// initialExpansion is the ratio of parsed to fetched size that a client assumes for its first response.
	initialExpansion = 8
)

// fetchBudget is the memory for the fetch responses of all clients of a process. They divide one half equally, and
// lease the other half for batches that exceed their shares. It is safe for concurrent use.
type fetchBudget struct {
	shared  int64
	pool    *resource.DecodePool
	clients atomic.Int64
	// parsing limits the work on batches whose size is not known yet. A holder of a slot waits for nothing else.
	parsing resource.KeyedSlots
}

func newFetchBudget(bytes int64) *fetchBudget {
	return &fetchBudget{shared: bytes / 2, pool: resource.NewDecodePool(bytes / 2)}
}

var processFetchBudget = sync.OnceValue(func() *fetchBudget { return newFetchBudget(resource.Process().Fetching) })

// allowance returns the parsed size that a response should have. A client fetches one response while its
// reader uses another.
func (b *fetchBudget) allowance() int64 {
	return max(b.shared/(2*max(b.clients.Load(), 1)), minAllowance)
}

// decompress calls d.decompress in one of the slots.
func (b *fetchBudget) decompress(d limitedDecompressor, src []byte, codec kgo.CompressionCodecType) ([]byte, int64, error) {
	defer b.acquireSlot()()
	return d.decompress(src, codec)
}

func (b *fetchBudget) acquireSlot() (release func()) {
	release, _ = b.parsing.Acquire(context.Background(), "", 1) // fails only with its context
	return release
}

// fetchMemory bounds the memory of one client's fetch responses. Brokers limit only their encoded size, and the
// client decompresses and parses all batches of a response at once.
//
// The client asks for as many bytes as will fit its allowance, if they expand like the last ones. A response
// that turns out to be larger is parsed only while the reader waits for it, so a stalled reader's prefetch stays
// encoded. What exceeds even an ordinary batch is leased, and may have to wait for other readers.
//
// For each batch, the client calls Decompress if the batch is compressed, GetRecords before it parses the batch,
// and OnFetchBatchRead afterwards. It processes one batch at a time.
type fetchMemory struct {
	budget *fetchBudget
	large  limitedDecompressor
	// keepHeaders is false if nothing reads the records' headers.
	keepHeaders bool
	ctx         context.Context // cancels waits
	cancel      context.CancelFunc
	// expansion is the ratio of parsed to fetched size in the latest response with records, in sixteenths.
	expansion atomic.Int64
	batch     batchInProgress

	mu      sync.Mutex
	current *responseMemory
	// idle is open while the reader does not wait for records, and nil otherwise. The reader's caller may then still use
	// the records of earlier responses, so their leases are collected in polled instead of being released.
	idle   chan struct{}
	polled []*resource.Lease
}

var (
	_ kgo.Decompressor       = (*fetchMemory)(nil)
	_ kgo.PoolRecords        = (*fetchMemory)(nil)
	_ kgo.HookBrokerRead     = (*fetchMemory)(nil)
	_ kgo.HookFetchBatchRead = (*fetchMemory)(nil)
)

// responseMemory tracks the memory of one fetch response.
type responseMemory struct {
	allowance int64
	lease     *resource.Lease
	isLeased  atomic.Bool // whether lease has ever grown
	size      int64       // as fetched
	// The batches that have been processed took consumed bytes of the response, and take used bytes of memory.
	consumed, used int64
}

// free returns the memory that the response can use without a lease.
func (r *responseMemory) free() int64 { return max(r.allowance, ordinaryBatchBytes) }

// batchInProgress is the batch that the client is processing.
type batchInProgress struct {
	response     *responseMemory
	isCompressed bool
	records      []kgo.Record
	releaseSlot  func() // nil unless the batch holds one of fetchBudget.parsing
}

// newFetchMemory returns the memory of a new client, whose reader waits for records. The caller must close it.
func newFetchMemory(budget *fetchBudget, large limitedDecompressor, keepHeaders bool) *fetchMemory {
	budget.clients.Add(1)
	m := &fetchMemory{budget: budget, large: large, keepHeaders: keepHeaders, current: &responseMemory{lease: budget.pool.NewLease()}}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	m.expansion.Store(16 * initialExpansion)
	return m
}

// close ends the client's waits and releases its memory. It must precede the client's Close, and may be called repeatedly.
func (m *fetchMemory) close() {
	if m.ctx.Err() == nil {
		m.budget.clients.Add(-1)
	}
	m.cancel()
	m.setWaiting(true)
	m.beginResponse(0)
}

// fetchBytes returns the size of response to ask for, up to limit.
func (m *fetchMemory) fetchBytes(limit int32) int32 {
	const usableSixteenths = 12 // the rest is a margin for records that expand more
	return int32(min(max(m.allowance()*usableSixteenths/m.expansion.Load(), minFetchBytes), int64(limit)))
}

func (m *fetchMemory) allowance() int64 { return min(m.budget.allowance(), m.large.limit) }

// setWaiting records whether the reader waits for records. If it does, its caller is done with all earlier ones.
func (m *fetchMemory) setWaiting(waiting bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case !waiting && m.idle == nil:
		m.idle = make(chan struct{})
	case waiting && m.idle != nil:
		close(m.idle)
		for _, lease := range m.polled {
			lease.Release()
		}
		m.idle, m.polled = nil, m.polled[:0]
	}
}

// OnBrokerRead implements kgo.HookBrokerRead.
func (m *fetchMemory) OnBrokerRead(_ kgo.BrokerMetadata, key int16, bytes int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) == kmsg.Fetch {
		m.beginResponse(int64(bytes))
	}
}

// beginResponse retires the previous response. The client fetches again only after all its records were polled.
func (m *fetchMemory) beginResponse(size int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.idle != nil && m.current.isLeased.Load() {
		m.polled = append(m.polled, m.current.lease)
	} else {
		m.current.lease.Release()
	}
	m.current = &responseMemory{allowance: m.allowance(), lease: m.budget.pool.NewLease(), size: size}
}

// response returns the response of the batch in progress.
func (m *fetchMemory) response() *responseMemory {
	if m.batch.response == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.batch.response = m.current
	}
	return m.batch.response
}

// tryReserve reports whether the response may take n more bytes at once.
func (m *fetchMemory) tryReserve(n int64) bool {
	r := m.response()
	return r.used+n <= r.allowance || m.whileIdle() == nil && r.used+n <= r.free()
}

// reserve waits until the response may take n more bytes. It fails only if m is closed.
func (m *fetchMemory) reserve(n int64) error {
	r := m.response()
	if r.used+n > r.allowance {
		m.awaitReader()
	}
	if r.used+n <= r.free() {
		return nil
	}
	r.isLeased.Store(true)
	return r.lease.Grow(m.ctx, r.used+n-r.free())
}

func (m *fetchMemory) whileIdle() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.idle
}

// awaitReader blocks until the reader waits for records, or m is closed.
func (m *fetchMemory) awaitReader() {
	if idle := m.whileIdle(); idle != nil {
		<-idle
	}
}

// Decompress implements kgo.Decompressor. Only the first batch of a response can exceed the allowance, so that fetches progress.
func (m *fetchMemory) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	r, d := m.response(), smallBatches
	first := r.used == 0
	if first && int64(len(src))*m.expansion.Load()/16 > r.allowance {
		m.awaitReader() // or the batch would probably be decompressed twice
	}
	out, n, err := m.budget.decompress(d, src, codec)
	var reserved int64
	if err != nil { // probably too large
		if first && m.reserve(m.large.limit) == nil {
			reserved = m.large.limit
		} else if r.used+d.limit >= r.allowance {
			return nil, errFetchFull
		}
		d = m.large
		out, n, err = m.budget.decompress(d, src, codec)
	}
	switch {
	case err != nil:
		return nil, err
	case n > max(m.large.limit, m.budget.shared): // a large process can afford a batch of very many records
		return nil, kgo.ErrMaxDecompress
	case !first && r.used+n > r.allowance:
		return nil, errFetchFull
	case n > reserved && !m.tryReserve(n):
		// Drop the output while waiting, because it is the memory that is waited for.
		if m.reserve(n) != nil {
			return nil, errFetchFull
		}
		out, _, err = m.budget.decompress(d, src, codec)
	}
	m.batch.isCompressed = true
	return out, err
}

// GetRecords implements kgo.PoolRecords, which is the client's only call before it parses an uncompressed batch.
func (m *fetchMemory) GetRecords(n int) []kgo.Record {
	if r := m.response(); !m.batch.isCompressed {
		// The number of headers is known only after they have been allocated. Those that stay need a
		// reservation for the worst case. The others are garbage before the slot is released.
		encoded := min(max(r.size-r.consumed, 0), brokerBatchBytes)
		bytes := int64(n) * recordBytes
		if m.keepHeaders {
			bytes += encoded * maxParseExpansion / 2 // the reader's copy follows later
		}
		_ = m.reserve(bytes) // a closed client discards the records at once
		m.batch.releaseSlot = m.budget.acquireSlot()
	}
	m.batch.records = make([]kgo.Record, n)
	return m.batch.records
}

// PutRecords implements kgo.PoolRecords. The records are left to the garbage collector.
func (*fetchMemory) PutRecords([]kgo.Record) {}

// OnFetchBatchRead implements kgo.HookFetchBatchRead. It replaces the batch's reservation with its real size.
func (m *fetchMemory) OnFetchBatchRead(_ kgo.BrokerMetadata, _ string, _ int32, read kgo.FetchBatchMetrics) {
	r, b := m.response(), m.batch
	var bytes int64
	if read.NumRecords > 0 {
		bytes = int64(read.UncompressedBytes) + int64(read.NumRecords)*recordBytes
	}
	for i := range b.records {
		if !m.keepHeaders {
			b.records[i].Headers = nil
		}
		bytes += int64(len(b.records[i].Headers)) * headerBytes
	}
	if b.releaseSlot != nil {
		b.releaseSlot()
		_ = m.reserve(bytes)
	}
	if r.consumed += int64(read.CompressedBytes); bytes > 0 {
		r.used += bytes
		m.expansion.Store(max(16*r.used/max(r.consumed, 1), 16))
	}
	m.batch = batchInProgress{}
	m.mu.Lock()
	defer m.mu.Unlock()
	if r.lease.Shrink(max(r.used-r.free(), 0)); r != m.current || m.ctx.Err() != nil {
		r.lease.Release() // the client has abandoned the response
	}
}
