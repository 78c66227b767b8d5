package kafka

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// reader reads one partition. It has its own client so that partitions do not block each other. The
// client buffers at most one unpolled fetch, so a reader uses about twice the parsed size of a
// response, which fetchMemory bounds. An idle reader closes its client (see poll).
//
// The reader requests transaction control records and drops them itself. They advance the offset
// past aborted records and commit markers; otherwise a caught-up reader of a transactional topic
// would appear to lag forever.
type reader struct {
	src       *Source
	client    *kgo.Client  // nil while the partition is idle and the idleWatcher polls it instead
	memory    *fetchMemory // of the current or the last client
	partition int32
	next      int64
	// The idleWatcher has found no records in the offsets from next to emptyTo, because compaction has removed them. The
	// client reports nothing in that case. next does not advance, so a broker's wrong answer cannot lose records.
	// reportedEmptyTo is the latest emptyTo that a batch has reported.
	emptyTo, reportedEmptyTo int64
	// stream is the ID of the topic that r.next is an offset in, or "" if unknown. mark is the
	// fingerprint of a consumed record. It reveals a truncated log, and identifies the topic if the
	// brokers do not support topic IDs. verified is set once identify has confirmed that the topic
	// was not recreated.
	stream, mark string
	verified     bool
	records      []ingest.Record
	polled       []*kgo.Record
	batch        ingest.RawBatch
	// attempt counts consecutive failures. It is atomic because connection hooks run on the
	// client's goroutines.
	attempt atomic.Int64
	// lastResponse is the time of the latest fetch response. It is a time.Time so that it keeps the
	// monotonic reading and is immune to clock adjustments.
	lastResponse atomic.Pointer[time.Time]

	watch *watch // registration with the idleWatcher; nil while the partition is active
	// idleFor is the time spent waiting since the last record. When it reaches parkAfter, the
	// reader parks: it closes its client and waits on the idleWatcher.
	idleFor, parkAfter time.Duration
	parkedAt           time.Time
}

var (
	_ kgo.HookBrokerConnect = (*reader)(nil)
	_ kgo.HookBrokerRead    = (*reader)(nil)
)

// Fetch limits. The broker responds as soon as it has data, so fetchMaxWait affects only idle
// partitions.
const (
	fetchMaxWait = 500 * time.Millisecond
	// defaultFetchBytes is used where the stream sets no
	// max.partition.fetch.bytes.
	defaultFetchBytes = 8 << 20
	minFetchBytes     = 1 << 10
	// maxRecords limits the batch size, and thus the decoder's memory.
	maxRecords = 16384
	maxBackoff = 5 * time.Second
)

// Open starts reading a partition. The first Fetch verifies that the topic has not been recreated.
func (s *Source) Open(_ context.Context, partition uint32, at ingest.Position) (ingest.Reader, error) {
	next, err := decodeOffset(at.Offset)
	if err != nil {
		return nil, err
	}
	r := &reader{src: s, partition: int32(partition), next: next, stream: at.Stream, mark: at.Mark, parkAfter: s.parkAfter}
	if err := r.connect(); err != nil {
		return nil, err
	}
	r.batch.Offset = func(i int) ingest.Offset { return encodeOffset(r.polled[i].Offset) }
	r.batch.MarkOf = func(i int) string { return markOf(r.polled[i]).String() }
	return r, nil
}

// connect creates a client that starts at r.next. An offset out of range is an
// error, never a silent reset.
func (r *reader) connect() error { return r.connectAt(r.next) }

func (r *reader) connectAt(offset int64) error {
	memory := newFetchMemory(r.src.budget, r.src.largeBatches, r.src.metadata)
	cl, err := r.src.newClient(r.partition, offset, memory, r.src.fetchBytes, kgo.KeepRetryableFetchErrors(), kgo.WithHooks(r))
	if err != nil {
		memory.close()
		return fmt.Errorf("kafka: %w", err)
	}
	r.client, r.memory = cl, memory
	return nil
}

// newClient returns a client that reads one partition from an offset, in responses of up to about fetchBytes.
func (s *Source) newClient(partition int32, offset int64, memory *fetchMemory, fetchBytes int32, more ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(slices.Concat([]kgo.Opt{
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{s.topic: {partition: kgo.NoResetOffset().At(offset)}}),
		kgo.ConsumeResetOffset(kgo.NoResetOffset()),
		kgo.FetchMaxWait(fetchMaxWait),
		kgo.FetchMaxBytes(fetchBytes),
		kgo.FetchMaxPartitionBytes(memory.fetchBytes(fetchBytes)),
		kgo.KeepControlRecords(),
		kgo.WithDecompressor(memory), kgo.WithPools(memory), kgo.WithHooks(memory), kgo.RetryBackoffFn(memory.backoff),
	}, more, s.opts)...)
}

// disconnect closes the reader's client.
func (r *reader) disconnect() {
	r.memory.close()
	r.client.Close()
}

// Close implements ingest.Reader.
func (r *reader) Close() error {
	r.stopWatch()
	if r.client != nil {
		r.disconnect()
	}
	return nil
}

// OnBrokerConnect implements kgo.HookBrokerConnect. It reports dial errors, which the client would
// otherwise retry silently.
func (r *reader) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil && !errors.Is(err, context.Canceled) && !errors.Is(err, kgo.ErrClientClosed) {
		r.report(r.src.explain(fetchRequest, err))
	}
}

// OnBrokerRead implements kgo.HookBrokerRead. Any fetch response, even an empty one, shows that the
// stream is reachable. Time beyond fetchMaxWait was spent in transit, so the response is backdated
// by that amount.
func (r *reader) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, readWait, timeToRead time.Duration, err error) {
	if err == nil && kmsg.Key(key) == kmsg.Fetch {
		given := time.Now().Add(-max(readWait+timeToRead-fetchMaxWait, 0))
		r.lastResponse.Store(&given)
	}
}

// ExceedsShare implements ingest.MemorySharer.
func (r *reader) ExceedsShare() bool { return r.memory.exceedsAllowance() }

// DelaysRecords implements ingest.MemorySharer.
func (r *reader) DelaysRecords() bool { return r.memory.delaysRecords() }

// LastResponse implements ingest.Reader.
func (r *reader) LastResponse() time.Time {
	if at := r.lastResponse.Load(); at != nil {
		return *at
	}
	return time.Time{}
}

func (r *reader) report(err error) (attempt int) {
	attempt = int(r.attempt.Add(1))
	if r.src.onRetry != nil {
		r.src.onRetry(uint32(r.partition), attempt, err)
	}
	return attempt
}

// Fetch implements ingest.Reader. The batch is empty if the offset advanced only over transaction
// markers and aborted records, or if the remaining offsets have no records.
func (r *reader) Fetch(ctx context.Context) (*ingest.RawBatch, error) {
	clear(r.records) // they would keep the previous response in memory
	clear(r.polled)
	defer func() { r.memory.setWaiting(false) }()
	for {
		r.memory.setWaiting(true)
		if !r.verified {
			if err := r.awaitTopic(ctx); err != nil {
				return nil, err
			}
		}
		fetches, err := r.poll(ctx)
		if err != nil {
			return nil, err
		}
		if r.fromOtherTopic(fetches) {
			r.verified = false
			if err := r.reconnect(ctx); err != nil {
				return nil, err
			}
			continue
		}
		if err := r.awaitEpochCheck(ctx, fetches); err != nil {
			return nil, err
		}
		// Return records before checking errors and ctx. Polled records are not redelivered,
		// whereas a persistent error recurs.
		if b := r.buildBatch(fetches); b != nil {
			r.attempt.Store(0)
			return b, nil
		}
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		// Ignore errFetchFull. It occurs here only if every batch within the decompression limit
		// belonged to an aborted transaction. The current client has moved past these batches,
		// whereas a new client created by recover would fetch them again.
		if err := fetches.Err(); err != nil && !errors.Is(err, errFetchFull) {
			if err := r.recover(ctx, r.src.explain(fetchRequest, r.src.largeBatches.explainTooLarge(err))); err != nil {
				return nil, err
			}
		}
	}
}

// awaitTopic retries identify until it succeeds, returns a ReplacedError, or ctx is done.
func (r *reader) awaitTopic(ctx context.Context) error {
	for {
		err := r.identify(ctx)
		var other *ingest.ReplacedError
		if err == nil || errors.As(err, &other) {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err := r.backOff(ctx, err); err != nil {
			return err
		}
	}
}

// backOff reports an error and sleeps with exponential backoff.
func (r *reader) backOff(ctx context.Context, fault error) error {
	attempt := r.report(fault)
	return retry.Wait(ctx, retry.Delay(attempt, 50*time.Millisecond, maxBackoff))
}

// recover handles a fetch error and returns nil if Fetch should retry. It backs off, and replaces
// the client if the error made it stop consuming the partition.
func (r *reader) recover(ctx context.Context, err error) error {
	var answer *kerr.Error
	if errors.As(err, &answer) {
		r.verified = false // a recreated topic can cause many different errors
	}
	if errors.Is(err, kerr.OffsetOutOfRange) {
		return r.outOfRange(ctx)
	}
	if err := r.backOff(ctx, err); err != nil {
		return err
	}
	if kerr.IsRetriable(err) && !errors.Is(err, kerr.UnknownTopicID) {
		return nil
	}
	r.disconnect()
	return r.connect()
}

func (r *reader) outOfRange(ctx context.Context) error {
	if err := r.awaitTopic(ctx); err != nil {
		return err
	}
	first, end, err := r.src.bounds(ctx, uint32(r.partition))
	if err != nil {
		return r.recover(ctx, err)
	}
	e := &ingest.OutOfRangeError{Wanted: encodeOffset(r.next), Earliest: encodeOffset(first), Latest: encodeOffset(end), Missing: -1}
	if first > r.next {
		e.Missing = first - r.next
	} else if r.next <= end {
		return r.reconnect(ctx) // the offset is in range, so the error was transient
	}
	return e
}

func (r *reader) reconnect(ctx context.Context) error {
	if err := retry.Wait(ctx, 100*time.Millisecond); err != nil {
		return err
	}
	r.disconnect()
	return r.connect()
}

// buildBatch converts fetched records to a batch. It returns nil if there is nothing to report.
func (r *reader) buildBatch(fetches kgo.Fetches) *ingest.RawBatch {
	n := fetches.NumRecords()
	r.records, r.polled = ingest.Reuse(r.records, n), ingest.Reuse(r.polled, n)
	before, end := r.next, int64(-1)
	fetches.EachPartition(func(p kgo.FetchTopicPartition) {
		end = max(end, r.src.endOf(&p.FetchPartition))
		r.takeRecords(p.Records)
	})
	if r.next == before && r.emptyTo <= max(r.next, r.reportedEmptyTo) {
		return nil
	}
	b := &r.batch
	b.Records, b.Next = r.records, encodeOffset(r.next)
	b.HighWatermark, b.Lag, b.LagMillis = "", -1, -1
	if r.next == before {
		b.HighWatermark, b.Lag, r.reportedEmptyTo = encodeOffset(r.emptyTo), 0, r.emptyTo
	} else if end >= 0 {
		b.HighWatermark, b.Lag = encodeOffset(max(end, r.next)), max(end-r.next, 0)
	}
	b.Mark = r.mark
	switch {
	case b.Lag == 0:
		b.LagMillis = 0
	case len(r.polled) > 0:
		b.LagMillis = max(time.Since(r.polled[len(r.polled)-1].Timestamp).Milliseconds(), 0)
	}
	return b
}

func (r *reader) takeRecords(records []*kgo.Record) {
	if n := len(records); n > 0 && records[n-1].Offset >= r.next {
		r.mark = markOf(records[n-1]).String()
	}
	for _, rec := range records {
		if rec.Offset < r.next {
			continue
		}
		r.next = rec.Offset + 1
		if rec.Attrs.IsControl() {
			continue
		}
		r.polled = append(r.polled, rec)
		r.records = append(r.records, ingest.Record{
			Key: rec.Key, Value: rec.Value, Timestamp: rec.Timestamp.UnixMicro(), Meta: r.headers(rec),
		})
	}
}

// headers returns a record's headers, or nil if it has none or metadata is disabled.
func (r *reader) headers(rec *kgo.Record) *ingest.Metadata {
	if !r.src.metadata || len(rec.Headers) == 0 {
		return nil
	}
	m := &ingest.Metadata{Headers: make([]ingest.Header, len(rec.Headers))}
	for i, h := range rec.Headers {
		m.Headers[i] = ingest.Header(h)
	}
	return m
}
