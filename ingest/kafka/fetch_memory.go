package kafka

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// minAllowance keeps the responses of very many partitions from becoming too small to be efficient.
	minAllowance = 128 << 10
	// ordinaryBatchBytes is the parsed size of a batch that a producer has filled with ordinary records. A broker
	// returns at least one batch, however little a client asks for.
	ordinaryBatchBytes = 4 << 20
	// turnTime is how long a stalled reader can keep others from parsing ordinary batches.
	turnTime = time.Second
	// initialExpansion is the ratio of parsed to fetched size that a client assumes for its first response.
	initialExpansion = 8
)

// fetchBudget is the memory for the fetch responses of all clients of a process. It is safe for concurrent use.
type fetchBudget struct {
	// shared is divided into the clients' allowances.
	shared int64
	// turns is for responses that exceed their allowance, up to ordinaryBatchBytes each. Its leases expire, because a
	// reader may hold one while it waits for another partition.
	turns *resource.DecodePool
	// large is for the rest.
	large *resource.DecodePool
	// clients counts the open clients, and busy those whose responses use much of an equal share.
	clients, busy atomic.Int64
	// parsing limits the work on batches whose size is not known yet. Only the holders of headerSlots ever wait.
	parsing resource.KeyedSlots
}

// The keys of fetchBudget.parsing.
const (
	plainSlots  = "plain"
	headerSlots = "headers"
)

func newFetchBudget(bytes int64) *fetchBudget {
	return &fetchBudget{shared: bytes / 2, turns: resource.NewDecodePool(bytes / 4), large: resource.NewDecodePool(bytes / 4)}
}

var processFetchBudget = sync.OnceValue(func() *fetchBudget { return newFetchBudget(resource.Process().Fetching) })

// allowance returns the parsed size that a response should have. Busy clients divide the budget among themselves, so
// that many quiet partitions do not slow a busy one. A client fetches one response while its reader uses another.
func (b *fetchBudget) allowance(isBusy bool) int64 {
	among := b.clients.Load()
	if isBusy {
		among = b.busy.Load()
	}
	return max(b.shared/(2*max(among, 1)), minAllowance)
}

// decompress calls d.decompress in one of the slots.
func (b *fetchBudget) decompress(d limitedDecompressor, src []byte, codec kgo.CompressionCodecType) ([]byte, int64, error) {
	defer b.acquireSlot(plainSlots)()
	return d.decompress(src, codec)
}

func (b *fetchBudget) acquireSlot(key string) (release func()) {
	release, _ = b.parsing.Acquire(context.Background(), key, 1) // fails only with its context
	return release
}

// fetchMemory bounds the memory of one client's fetch responses. Brokers limit only their encoded size, and the
// client decompresses and parses all batches of a response at once.
//
// The client asks for as many bytes as will fit its allowance, if they expand like the last ones. A response
// that turns out to be larger stays encoded until the reader waits for it, and until it has its turn among other such
// responses. What exceeds even an ordinary batch is leased for as long as it is in use.
//
// For each batch, the client calls Decompress if the batch is compressed, GetRecords before it parses the batch,
// and OnFetchBatchRead afterwards. It processes one batch at a time.
type fetchMemory struct {
	budget       *fetchBudget
	largeBatches limitedDecompressor
	// keepHeaders is false if nothing reads the records' headers.
	keepHeaders bool
	ctx         context.Context // cancels waits
	cancel      context.CancelFunc
	// expansion is the ratio of parsed to fetched size in the latest response with records, in sixteenths.
	expansion  atomic.Int64
	isBusy     atomic.Bool // changes with mu held
	isFull     atomic.Bool // whether errFetchFull has ended the response, until the client asks for its backoff
	batch      batchInProgress
	turn       *resource.Lease // of fetchBudget.turns; ends when the reader asks for more records
	turnExpiry *time.Timer     // nil until the first turn

	mu      sync.Mutex
	current *responseMemory
	// idle is open while the reader does not wait for records, and nil otherwise. The reader's caller may then still use
	// the records of earlier responses, so the leases of those above their allowance stay in polled.
	idle   chan struct{}
	polled []*resource.Lease
	// isParsing is true while a batch is in progress, and hasParsed if one has ended since the reader last began to wait.
	isParsing, hasParsed bool
}

var (
	_ kgo.Decompressor       = (*fetchMemory)(nil)
	_ kgo.PoolRecords        = (*fetchMemory)(nil)
	_ kgo.HookBrokerRead     = (*fetchMemory)(nil)
	_ kgo.HookFetchBatchRead = (*fetchMemory)(nil)
)

// responseMemory tracks the memory of one fetch response.
type responseMemory struct {
	allowance  int64
	lease      *resource.Lease
	isLeased   atomic.Bool // whether lease has ever grown
	hasHadTurn atomic.Bool
	// The batches that have been processed took consumed bytes of the response, and take used bytes of memory.
	consumed, used int64
}

func (r *responseMemory) exceedsAllowance() bool { return r.hasHadTurn.Load() || r.isLeased.Load() }

// free returns the memory that the response can use without a lease of fetchBudget.large.
func (r *responseMemory) free() int64 { return max(r.allowance, ordinaryBatchBytes) }

// batchInProgress is the batch that the client is processing.
type batchInProgress struct {
	response     *responseMemory
	isCompressed bool
	records      []kgo.Record
	releaseSlot  func() // nil unless the batch holds one of fetchBudget.parsing
}

// newFetchMemory returns the memory of a new client. The client starts to fetch at once, so its reader counts as
// idle until it calls setWaiting. The caller must close the result.
func newFetchMemory(budget *fetchBudget, large limitedDecompressor, keepHeaders bool) *fetchMemory {
	budget.clients.Add(1)
	m := &fetchMemory{budget: budget, largeBatches: large, keepHeaders: keepHeaders, current: &responseMemory{lease: budget.large.NewLease()}}
	m.turn, m.idle = budget.turns.NewLease(), make(chan struct{})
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
	m.turn.Release()
}

// exceedsAllowance reports whether a response that may still be in use holds more memory than the client's share.
func (m *fetchMemory) exceedsAllowance() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current.exceedsAllowance() || len(m.polled) > 0
}

// delaysRecords reports whether the client has worked on records since the reader last began to wait. The reader
// gets none of a response's records until all its batches have had their turn, their lease and their slot.
func (m *fetchMemory) delaysRecords() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.isParsing || m.hasParsed
}

// fetchBytes returns the size of response to ask for, up to limit.
func (m *fetchMemory) fetchBytes(limit int32) int32 {
	const usableSixteenths = 12 // the rest is a margin for records that expand more
	return int32(min(max(m.allowance()*usableSixteenths/m.expansion.Load(), minFetchBytes), int64(limit)))
}

func (m *fetchMemory) allowance() int64 {
	return min(m.budget.allowance(m.isBusy.Load()), m.largeBatches.limit)
}

// setWaiting records whether the reader waits for records. If it does, its caller is done with all earlier ones.
func (m *fetchMemory) setWaiting(waiting bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	switch {
	case !waiting && m.idle == nil:
		m.idle = make(chan struct{})
	case waiting && m.idle != nil:
		m.turn.Release()
		close(m.idle)
		for _, lease := range m.polled {
			lease.Release()
		}
		m.idle, m.polled, m.hasParsed = nil, m.polled[:0], false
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
	if m.idle != nil && m.current.exceedsAllowance() {
		m.polled = append(m.polled, m.current.lease)
	} else {
		m.current.lease.Release()
	}
	isBusy := m.ctx.Err() == nil && size*m.expansion.Load()/16 >= m.budget.allowance(false)/4
	if wasBusy := m.isBusy.Swap(isBusy); isBusy && !wasBusy {
		m.budget.busy.Add(1)
	} else if wasBusy && !isBusy {
		m.budget.busy.Add(-1)
	}
	m.current = &responseMemory{allowance: m.allowance(), lease: m.budget.large.NewLease()}
}

// response returns the response of the batch in progress.
func (m *fetchMemory) response() *responseMemory {
	if m.batch.response == nil {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.batch.response, m.isParsing = m.current, true
	}
	return m.batch.response
}

// fits reports whether the response may take n more bytes without a reservation.
func (r *responseMemory) fits(n int64) bool {
	return r.used+n <= r.allowance || r.hasHadTurn.Load() && r.used+n <= r.free()
}

// reserve waits until the response may take n more bytes. It fails only if m is closed.
func (m *fetchMemory) reserve(n int64) error {
	if err := m.awaitTurn(n); err != nil {
		return err
	}
	return m.growLease(n)
}

// awaitTurn waits for the reader and then for a turn, if n more bytes take the response beyond its allowance.
func (m *fetchMemory) awaitTurn(n int64) error {
	r := m.response()
	if r.used+n <= r.allowance || r.hasHadTurn.Load() {
		return nil
	}
	for {
		if idle := m.idleSignal(); idle != nil {
			<-idle // close closes it too
		}
		if err := m.turn.Grow(m.ctx, min(r.used+n, ordinaryBatchBytes)); err != nil {
			return err
		}
		if m.idleSignal() == nil && m.ctx.Err() == nil {
			break
		}
		if m.turn.Release(); m.ctx.Err() != nil { // the reader has stalled or closed in the meantime
			return m.ctx.Err()
		}
	}
	if r.hasHadTurn.Store(true); m.turnExpiry != nil {
		m.turnExpiry.Stop()
	}
	m.turnExpiry = time.AfterFunc(turnTime, m.turn.Release)
	return nil
}

func (m *fetchMemory) growLease(n int64) error {
	r := m.response()
	if r.used+n <= r.free() {
		return nil
	}
	r.isLeased.Store(true)
	return r.lease.Grow(m.ctx, r.used+n-r.free())
}

func (m *fetchMemory) idleSignal() <-chan struct{} {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.idle
}

// Decompress implements kgo.Decompressor. Only the first batch of a response can exceed the allowance, so that fetches progress.
func (m *fetchMemory) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	out, err := m.decompress(src, codec)
	m.isFull.Store(errors.Is(err, errFetchFull))
	return out, err
}

// backoff returns how long the client waits after a number of consecutive failures. The client counts errFetchFull
// as a failure, but the rest of a full response should be fetched at once. Other delays are close to the
// library's defaults.
func (m *fetchMemory) backoff(failures int) time.Duration {
	if m.isFull.Swap(false) {
		return 0
	}
	return retry.Jitter(retry.Delay(max(failures-1, 0), 250*time.Millisecond, maxBackoff))
}

func (m *fetchMemory) decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	r, d := m.response(), smallBatches
	first := r.used == 0
	// Waiting before the size is known avoids decompressing most large batches twice.
	if first && m.awaitTurn(int64(len(src))*m.expansion.Load()/16) != nil {
		return nil, errFetchFull
	}
	out, n, err := m.budget.decompress(d, src, codec)
	var reserved int64
	if err != nil { // probably too large
		if first && m.reserve(m.largeBatches.limit) == nil {
			reserved = m.largeBatches.limit
		} else if r.used+d.limit >= r.allowance {
			return nil, errFetchFull
		}
		d = m.largeBatches
		out, n, err = m.budget.decompress(d, src, codec)
	}
	switch {
	case !first && (err != nil || r.used+n > r.allowance):
		// End the response here, so that a bad batch comes first in the next one and fails there. An error here would
		// be lost: our reader ignores errors that come with records, and franz-go does not repeat this one.
		return nil, errFetchFull
	case err != nil:
		return nil, err
	case n > max(m.largeBatches.limit, m.budget.shared): // a large process can afford a batch of very many records
		return nil, kgo.ErrMaxDecompress
	case n > reserved && !r.fits(n):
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
	if !m.batch.isCompressed {
		_ = m.reserve(int64(n) * recordBytes) // a closed client discards the records at once
		// The number of headers is known only after they have been allocated, so they are dropped or leased
		// before the slot is released.
		key := plainSlots
		if m.keepHeaders {
			key = headerSlots
		}
		m.batch.releaseSlot = m.budget.acquireSlot(key)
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
	var headers int64
	for i := range b.records {
		if !m.keepHeaders {
			b.records[i].Headers = nil
		}
		headers += int64(len(b.records[i].Headers)) * headerBytes
	}
	if bytes += headers; b.releaseSlot != nil {
		if headers <= ordinaryBatchBytes {
			b.releaseSlot()
		}
		_ = m.growLease(bytes)
		b.releaseSlot()
	}
	if r.consumed += int64(read.CompressedBytes); bytes > 0 {
		r.used += bytes
		m.expansion.Store(max(16*r.used/max(r.consumed, 1), 16))
	}
	m.batch = batchInProgress{}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.isParsing, m.hasParsed = false, m.hasParsed || read.NumRecords > 0
	if r.lease.Shrink(max(r.used-r.free(), 0)); r != m.current || m.ctx.Err() != nil {
		r.lease.Release() // the client has abandoned the response
	}
}
