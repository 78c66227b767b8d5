package kinesis

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// shard is the per-shard state shared by all tables of a process: a rate-limited read lock, and a
// tailer for the readers that have caught up.
type shard struct {
	stream *stream
	id     string

	readLock  *semaphore.Weighted
	next      time.Time // when the rate limit allows the next GetRecords; guarded by readLock
	throttled int       // consecutive throttled reads; guarded by readLock
	// recordBytes is the average size of the records in the last response that had any, or 0. Guarded by readLock.
	recordBytes int64

	pollers atomic.Int64 // readers that are not using fan-out

	mu   sync.Mutex
	tail *subscription // the tailer's responses; nil if no tailer is running
}

// await acquires readLock and waits for the rate limit. On success the caller must unlock.
func (s *shard) await(ctx context.Context) error {
	if err := s.readLock.Acquire(ctx, 1); err != nil {
		return err
	}
	if err := retry.Wait(ctx, time.Until(s.next)); err != nil {
		s.readLock.Release(1)
		return err
	}
	return nil
}

// assumedRecordBytes sizes the first read of a shard. It is about the size of an aggregated record.
const assumedRecordBytes = 32 << 10

// backlogLimit returns how many records to ask for in a backlog, up to limit. A full response of 10 MiB for each
// shard could exhaust the memory, and would be no faster: twice what Kinesis delivers between two reads is
// enough. The caller holds readLock.
func (s *shard) backlogLimit(limit int32) int32 {
	bytes := int64(2 * amazonBytes / min(s.stream.rate(), defaultRate))
	return int32(min(max(bytes/cmp.Or(s.recordBytes, assumedRecordBytes), 1), int64(limit)))
}

// read calls GetRecords and schedules the shard's next read. It backs off after throttling, and
// waits longer after a large response to stay within the throughput limit. The caller holds
// readLock.
func (s *shard) read(ctx context.Context, iterator *string, limit int32) (*kinesis.GetRecordsOutput, error) {
	wait := time.Duration(float64(time.Second) / s.stream.rate())
	start := time.Now()
	out, err := s.stream.getRecords(ctx, iterator, limit)
	if isThrottle(err) {
		s.throttled++
		start, wait = time.Now(), max(wait, backoff(s.throttled))
	} else {
		s.throttled = 0
	}
	if err == nil {
		out.ResultMetadata.Set(requestTimeKey{}, start)
		if n := int64(len(out.Records)); n > 0 {
			s.recordBytes = sizeOf(out.Records)/n + 1
		}
	}
	if err == nil && !s.stream.isEmulator() {
		wait = max(wait, time.Duration(sizeOf(out.Records))*time.Second/amazonBytes)
	}
	s.next = start.Add(wait)
	return out, err
}

// tailer polls the tip of a shard once for all caught-up readers and adds the responses to a
// subscription. Each reader discards the records before its own position.
//
// INVARIANT: there is no gap between a poller's own reads and the tailer's. All reads hold
// shard.readLock, and a poller joins while it still holds the lock for the read that reached the
// tip. join checks that the poller has seen everything that the tailer read earlier, and the poller
// receives everything later.
type tailer struct {
	shard    *shard
	sub      *subscription
	iterator *string
	limit    int32
}

// join returns a cursor on the tailer's future responses for a poller that has just read the shard's
// newest record. It starts the tailer if necessary. The caller holds readLock.
//
// It returns nil, so that p keeps its own iterator, if the tailer could skip records that p needs. A
// tailer can outlive its stream, and a lag of zero milliseconds does not prove that p has read all records.
func (s *shard) join(p *poller) *cursor {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tail == nil {
		ctx, cancel := context.WithCancel(s.stream.ctx)
		s.tail = newSubscription(&s.mu, p.identity, p.at, reservedFor, cancel)
		s.tail.live = true
		t := &tailer{shard: s, sub: s.tail, iterator: p.iterator, limit: p.src.limit}
		safego.Go(&s.stream.running, func() error { return t.run(ctx) }, t.end)
	}
	if s.tail.identity != p.identity || p.at.kind == atRecord && p.at.whole().before(s.tail.head) {
		return nil
	}
	return s.tail.attach(p, s.tail.first+len(s.tail.events))
}

// rejoin returns a cursor without an API call if p is at a record that the tailer has reached, and the
// subscription still has everything after it. Otherwise it returns nil. The typical case is a table that
// reopens its reader for a new segment.
func (s *shard) rejoin(p *poller) *cursor {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tail == nil || p.at.kind != atRecord || s.tail.head.before(p.at.whole()) || !s.tail.serves(p.identity, p.at) {
		return nil
	}
	return s.tail.attach(p, s.tail.first)
}

// run calls GetRecords until the shard ends, a call fails, or no reader takes the responses. Each
// remaining reader then polls the shard itself, and so sees any persistent error.
func (t *tailer) run(ctx context.Context) error {
	for {
		if more, err := t.read(ctx); !more {
			return err
		}
	}
}

func (t *tailer) read(ctx context.Context) (more bool, err error) {
	s := t.shard
	if s.await(ctx) != nil {
		return false, nil // the last reader has left
	}
	defer s.readLock.Release(1)
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := s.read(ctx, t.iterator, t.limit)
	if isThrottle(err) {
		t.reportThrottle(s.throttled, err)
		return true, nil
	} else if err != nil {
		return false, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t.iterator, err = out.NextShardIterator, t.sub.add(responseOf(out))
	// Stop instead of waiting if the buffer is full, because a reader that joins expects the tailer at the tip.
	return err == nil && t.iterator != nil && !t.sub.trim(), err
}

func (t *tailer) reportThrottle(attempt int, err error) {
	t.shard.mu.Lock()
	readers := slices.Collect(maps.Keys(t.sub.readers))
	t.shard.mu.Unlock()
	for _, p := range readers {
		p.report(attempt, err)
	}
}

func (t *tailer) end(err error) {
	t.shard.mu.Lock()
	defer t.shard.mu.Unlock()
	t.sub.cancel()
	t.sub.end(err)
	t.shard.tail = nil
}
