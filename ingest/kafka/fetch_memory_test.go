package kafka

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A fetch of well-compressed batches is decompressed in parts, and no record is lost or repeated.
func TestFetchIsBoundedAfterDecompression(t *testing.T) {
	testutil.Slow(t)
	fx := newFixture(t, 1, nil)
	cl, err := kgo.NewClient(kgo.SeedBrokers(fx.brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	value := bytes.Repeat([]byte{' '}, 900_000)
	const records = 100
	for range records {
		if err := cl.ProduceSync(fx.ctx, &kgo.Record{Value: value}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	r := fx.reader(0)
	for read := int64(0); read < records; {
		batch, err := r.Fetch(fx.ctx)
		if err != nil {
			t.Fatal(err)
		}
		if size := len(batch.Records) * len(value); size > minDecompressedBytes+len(value) {
			t.Fatalf("one fetch holds %d bytes", size)
		}
		read += int64(len(batch.Records))
		expect(t, "next offset", fx.offset(batch.Next), read)
	}
	expect(t, "retries", fx.events.retryCount(), 0)
}

// eachCodec runs a test with uncompressed and with compressed batches.
func eachCodec(t *testing.T, test func(t *testing.T, codec kgo.CompressionCodec)) {
	t.Run("uncompressed", func(t *testing.T) { test(t, kgo.NoCompression()) })
	t.Run("zstd", func(t *testing.T) { test(t, kgo.ZstdCompression()) })
}

// produceBatches appends equal batches of n copies of a record to partition 0.
func (fx *fixture) produceBatches(codec kgo.CompressionCodec, batches, n int, record kgo.Record) {
	fx.t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(fx.brokers...), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(codec),
		kgo.ManualFlushing(), kgo.MaxBufferedRecords(n))
	if err != nil {
		fx.t.Fatal(err)
	}
	defer cl.Close()
	for range batches {
		for range n {
			copied := record
			cl.Produce(fx.ctx, &copied, nil)
		}
		if err := cl.Flush(fx.ctx); err != nil {
			fx.t.Fatal(err)
		}
	}
}

// fetchesWithin reports whether a batch arrives in time.
func (fx *fixture) fetchesWithin(r ingest.Reader, timeout time.Duration) bool {
	fx.t.Helper()
	ctx, cancel := context.WithTimeout(fx.ctx, timeout)
	defer cancel()
	_, err := r.Fetch(ctx)
	if err != nil && !errors.Is(err, context.DeadlineExceeded) {
		fx.t.Fatal(err)
	}
	return err == nil
}

func TestReadersOfABacklogDivideTheBudget(t *testing.T) {
	eachCodec(t, func(t *testing.T, codec kgo.CompressionCodec) {
		const readers, batches, perBatch, budget = 8, 100, 100, 4 << 20
		fx := newFixture(t, 1, nil)
		fx.src.budget = newFetchBudget(budget)
		fx.produceBatches(codec, batches, perBatch, kgo.Record{Value: bytes.Repeat([]byte("x"), 80)})
		// A client is busy relative to the open ones. The compressed topic is too small for that if the first client gets
		// its response while it is alone, so all readers count from the start.
		fx.src.budget.clients.Add(readers)
		var all []ingest.Reader
		for range readers {
			all = append(all, fx.reader(0))
			fx.src.budget.clients.Add(-1)
		}
		testutil.Eventually(t, func() error {
			if busy := fx.src.budget.busy.Load(); busy < readers {
				return fmt.Errorf("%d clients are busy", busy)
			}
			return nil
		})
		r := all[0]
		for read, fetches := int64(0), 0; read < batches*perBatch; fetches++ {
			batch, err := r.Fetch(fx.ctx)
			if err != nil {
				t.Fatal(err)
			}
			// The first response may have been requested before the other readers were opened.
			n := int64(len(batch.Records))
			if size := n * (80 + recordBytes); fetches > 1 && size > budget/readers/4 {
				t.Errorf("fetch %d takes %d bytes", fetches, size)
			}
			read += n
			expect(t, "next offset", fx.offset(batch.Next), read)
		}
		for _, r := range all {
			r.Close()
		}
		expect(t, "clients", fx.src.budget.clients.Load(), 0)
		expect(t, "busy clients", fx.src.budget.busy.Load(), 0)
		expect(t, "retries", fx.events.retryCount(), 0)
	})
}

// A batch of tiny records takes 30 times its size once it is parsed.
func TestLargeBatchesTakeTurns(t *testing.T) {
	eachCodec(t, func(t *testing.T, codec kgo.CompressionCodec) {
		const long, short = 20 * time.Second, 300 * time.Millisecond // after 30 s, the pool would let a reader overdraw
		fx := newFixture(t, 1, nil)
		fx.src.budget = newFetchBudget(0) // only one lease at a time
		fx.produceBatches(codec, 2, 20_000, kgo.Record{Value: []byte("x")})
		fx.produceBatches(codec, 1, 1, kgo.Record{Value: make([]byte, 500_000)})

		stalled := fx.reader(0)
		testutil.Eventually(t, func() error {
			if stalled.LastResponse().IsZero() {
				return errors.New("the stalled reader has not prefetched")
			}
			return nil
		})
		first, second := fx.reader(0), fx.reader(0)
		expect(t, "a large batch beside a stalled reader", fx.fetchesWithin(first, long), true)
		expect(t, "a second large batch", fx.fetchesWithin(second, short), false)
		testutil.Eventually(t, func() error {
			if fx.fetchesWithin(second, short) || !second.(ingest.MemorySharer).DelaysRecords() {
				return errors.New("the second reader does not report that its records wait")
			}
			return nil
		})
		expect(t, "the first reader exceeds its share", first.(ingest.MemorySharer).ExceedsShare(), true)
		expect(t, "the stalled reader exceeds its share", stalled.(ingest.MemorySharer).ExceedsShare(), false)
		fx.src.metadata = true
		expect(t, "an ordinary batch", fx.fetchesWithin(fx.reader(40_000), long), true)
		stalled.Close()
		first.Close()
		_, next := fx.read(second, 40_001)
		expect(t, "next offset", next, 40_001)
	})
}

// newWaitingMemory returns the memory of a client whose reader waits for records.
func newWaitingMemory(budget *fetchBudget, large limitedDecompressor) *fetchMemory {
	m := newFetchMemory(budget, large, false)
	m.setWaiting(true)
	return m
}

// A client's first response can arrive before Open has returned.
func TestNewClientTakesNoLeaseBeforeItsReaderWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFetchMemory(newFetchBudget(0), newLimitedDecompressor(minDecompressedBytes), false)
		defer m.close()
		m.beginResponse(1 << 20)
		go m.GetRecords(100_000)
		synctest.Wait()
		expect(t, "exceeds its share before the reader waits", m.exceedsAllowance(), false)
		m.setWaiting(true)
		synctest.Wait()
		expect(t, "exceeds its share afterwards", m.exceedsAllowance(), true)
	})
}

// In a backlog, the next response arrives while the reader's caller still holds the batch.
func TestPrefetchDoesNotHideABatchAboveTheShare(t *testing.T) {
	m := newWaitingMemory(newFetchBudget(0), newLimitedDecompressor(minDecompressedBytes))
	defer m.close()
	m.beginResponse(1 << 20)
	m.GetRecords(5000)
	m.OnFetchBatchRead(kgo.BrokerMetadata{}, topic, 0, kgo.FetchBatchMetrics{NumRecords: 5000})
	m.setWaiting(false)
	m.beginResponse(1 << 20)
	expect(t, "exceeds its share while the batch is in use", m.exceedsAllowance(), true)
	m.setWaiting(true)
	expect(t, "exceeds its share afterwards", m.exceedsAllowance(), false)
}

func TestQuietPartitionsDoNotSlowABusyOne(t *testing.T) {
	const budget = 64 << 20
	b, large := newFetchBudget(budget), newLimitedDecompressor(minDecompressedBytes)
	var m *fetchMemory
	for range 100 {
		m = newFetchMemory(b, large, false)
		defer m.close()
		m.beginResponse(1000)
	}
	quiet := m.fetchBytes(defaultFetchBytes)
	if m.beginResponse(int64(quiet)); m.fetchBytes(defaultFetchBytes) < 50*quiet {
		t.Errorf("the fetch size grows from %d to %d bytes", quiet, m.fetchBytes(defaultFetchBytes))
	}
}

// Without turns, every partition with a backlog would hold a parsed batch while it waits for the CPU.
func TestOrdinaryBatchesTakeTurnsThatExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, large := newFetchBudget(0), newLimitedDecompressor(minDecompressedBytes)
		// parse returns a client whose reader has received a batch, and how long it has waited.
		parse := func(records int) (*fetchMemory, time.Duration) {
			m, start := newWaitingMemory(b, large), time.Now()
			t.Cleanup(m.close)
			m.beginResponse(1 << 20)
			m.GetRecords(records)
			m.OnFetchBatchRead(kgo.BrokerMetadata{}, topic, 0, kgo.FetchBatchMetrics{NumRecords: records})
			m.setWaiting(false)
			return m, time.Since(start)
		}
		first, _ := parse(5000)
		_, waited := parse(10)
		expect(t, "wait of a small batch", waited, time.Duration(0))
		time.AfterFunc(turnTime/10, func() { first.setWaiting(true) })
		_, waited = parse(5000)
		expect(t, "wait for a reader that returns", waited, turnTime/10)
		_, waited = parse(5000)
		expect(t, "wait for a stalled reader", waited, turnTime)
	})
}

// The readers of a table close together, so one can pass its turn to another that has just stopped waiting.
func TestClosedClientsKeepNoTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, large := newFetchBudget(0), newLimitedDecompressor(minDecompressedBytes)
		for round := range 100 {
			holder, waiter := newWaitingMemory(b, large), newWaitingMemory(b, large)
			for _, m := range []*fetchMemory{holder, waiter} {
				go func() {
					m.GetRecords(5000)
					m.OnFetchBatchRead(kgo.BrokerMetadata{}, topic, 0, kgo.FetchBatchMetrics{NumRecords: 5000})
				}()
				synctest.Wait()
			}
			waiter.close()
			holder.close()
			synctest.Wait()
			turn := b.turns.NewLease()
			if !turn.GrowNow(1) {
				t.Fatalf("round %d: a closed client holds the only turn", round)
			}
			turn.Release()
		}
	})
}

// With many partitions in a backlog, a response can wait for a slot for longer than a fetch waits.
func TestResponseThatWaitsForASlotDelaysRecords(t *testing.T) {
	eachCodec(t, func(t *testing.T, codec kgo.CompressionCodec) {
		fx := newFixture(t, 1, nil)
		fx.src.budget = newFetchBudget(64 << 20)
		fx.src.budget.parsing.PerKey = 1
		fx.produceBatches(codec, 1, 10, kgo.Record{Value: make([]byte, 100)})
		release := fx.src.budget.acquireSlot(plainSlots)
		defer release()
		r := fx.reader(0)
		for r.LastResponse().IsZero() {
			expect(t, "a batch without a slot", fx.fetchesWithin(r, 50*time.Millisecond), false)
		}
		expect(t, "a batch without a slot", fx.fetchesWithin(r, 300*time.Millisecond), false)
		expect(t, "records are delayed", r.(ingest.MemorySharer).DelaysRecords(), true)
		release()
		fx.read(r, 10)
		expect(t, "another batch", fx.fetchesWithin(r, time.Millisecond), false)
		expect(t, "records are delayed after they were read", r.(ingest.MemorySharer).DelaysRecords(), false)
	})
}

func TestHeadersAreKeptOnlyIfTheyAreRead(t *testing.T) {
	eachCodec(t, func(t *testing.T, codec kgo.CompressionCodec) {
		const headers = 100_000
		fx := newFixture(t, 1, nil)
		fx.produceBatches(codec, 1, 1, kgo.Record{Value: []byte("x"), Headers: make([]kgo.RecordHeader, headers)})
		for metadata, want := range map[bool]int{false: 0, true: headers} {
			fx.src.metadata, fx.src.budget = metadata, newFetchBudget(24<<20)
			r := fx.reader(0)
			fx.read(r, 1)
			expect(t, "headers", len(r.(*reader).polled[0].Headers), want)
			expect(t, "the whole pool is free", fx.src.budget.large.NewLease().TryGrow(6<<20), !metadata)
		}
	})
}

func TestOversizedBatchIsRejected(t *testing.T) {
	compressor, err := kgo.DefaultCompressor(kgo.SnappyCompression())
	if err != nil {
		t.Fatal(err)
	}
	const limit = smallBatchBytes
	record := func(headers int) []byte {
		body := binary.AppendVarint([]byte{0, 0, 0, 1, 2, 'x'}, int64(headers)) // no key, and the value x
		body = append(body, bytes.Repeat([]byte{0, 1}, headers)...)
		return append(binary.AppendVarint(nil, int64(len(body))), body...)
	}
	f := func(what string, claimed int32, records []byte, want error) {
		t.Helper()
		m := newWaitingMemory(newFetchBudget(0), newLimitedDecompressor(limit))
		defer m.close()
		compressed, codec := compressor.Compress(new(bytes.Buffer), records)
		batch := &kmsg.RecordBatch{
			Length: 49 + int32(len(compressed)), Magic: 2, Attributes: int16(codec), ProducerID: -1, NumRecords: claimed, Records: compressed,
		}
		got, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{DisableCRCValidation: true},
			&kmsg.FetchResponseTopicPartition{RecordBatches: batch.AppendTo(nil)}, m, nil)
		if !errors.Is(got.Err, want) {
			t.Errorf("%s: %v", what, got.Err)
		}
	}
	f("an ordinary batch", 1000, bytes.Repeat(record(3), 1000), nil)
	f("too many bytes", 1, make([]byte, limit+1), kgo.ErrMaxDecompress)
	f("too many records", limit/100, bytes.Repeat(record(0), limit/100), kgo.ErrMaxDecompress)
	f("too many headers", 1, record(limit/50), kgo.ErrMaxDecompress)
	f("many records that cannot be parsed", limit, make([]byte, limit/10), kgo.ErrMaxDecompress)
	body := slices.Concat(binary.AppendVarint([]byte{0, 0, 0, 1}, limit/10), make([]byte, limit/10), []byte{0}) // no headers
	large := append(binary.AppendVarint(nil, int64(len(body))), body...)
	f("one record that is claimed to be many", limit, large, kgo.ErrMaxDecompress)
	f("one large record", 1, large, nil)
}

// The client takes errFetchFull for a failure, and by default would back off for up to five seconds after each response.
func TestFullResponsesAreFetchedWithoutBackoff(t *testing.T) {
	const batches = 30
	fx := newFixture(t, 1, nil)
	fx.src.budget = newFetchBudget(0)
	fx.produceBatches(kgo.ZstdCompression(), batches, 1, kgo.Record{Value: make([]byte, minAllowance*3/4)})
	r := fx.reader(0)
	ctx, cancel := context.WithTimeout(fx.ctx, 20*time.Second)
	defer cancel()
	for i := range batches {
		batch, err := r.Fetch(ctx)
		if err != nil {
			t.Fatalf("after %d of %d batches: %v", i, batches, err)
		}
		expect(t, "records", len(batch.Records), 1)
	}
	expect(t, "retries", fx.events.retryCount(), 0)
}

// The client reports an oversized batch only once, so the error must not arrive together with records.
func TestOversizedBatchAfterOtherBatchesIsReported(t *testing.T) {
	fx := newFixture(t, 1, nil)
	fx.src.budget, fx.src.largeBatches = newFetchBudget(1<<30), newLimitedDecompressor(2*smallBatchBytes)
	fx.produce(0, 1)
	cl, err := kgo.NewClient(kgo.SeedBrokers(fx.brokers...), kgo.DefaultProduceTopic(topic),
		kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.ProducerBatchMaxBytes(4*smallBatchBytes))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	if err := cl.ProduceSync(fx.ctx, &kgo.Record{Value: make([]byte, 3*smallBatchBytes)}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	r := fx.reader(0)
	fx.read(r, 1)
	// Call Fetch only once. An idle reader replaces its Kafka client between calls, and the new client would report
	// the batch again and hide the bug.
	ctx, cancel := context.WithTimeout(fx.ctx, 20*time.Second)
	defer cancel()
	fx.src.onRetry = func(uint32, int, error) { cancel() }
	if _, err := r.Fetch(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("the reader did not report the batch: %v", err)
	}
}
