package kinesis

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/big"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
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

	pollers atomic.Int64 // readers that are not using fan-out

	mu     sync.Mutex
	tailer *tailer // polling loop shared by the caught-up readers; nil if there are none
	parked *tailer // loop that stopped when its last reader left, saved to reuse its iterator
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
	}
	if err == nil && !s.stream.isEmulator() {
		wait = max(wait, time.Duration(sizeOf(out.Records))*time.Second/amazonBytes)
	}
	s.next = start.Add(wait)
	return out, err
}

// tailer polls the tip of a shard once for all caught-up readers and broadcasts the responses. Each
// subscriber discards the records before its own position.
//
// INVARIANT: there is no gap between a poller's own reads and the tailer's. All reads hold
// shard.readLock, and a poller joins while it still holds the lock for the read that reached the
// tip. It has therefore seen everything that the tailer read earlier, and receives everything
// later.
type tailer struct {
	shard    *shard
	identity string // the stream's ARN and creation time, to detect a recreated stream
	iterator *string
	limit    int32
	cancel   context.CancelFunc
	done     chan struct{}
	// subs holds the readers that receive each response. subs and last are guarded by shard.mu.
	subs map[*subscriber]struct{}
	last *big.Int // sequence number of the last record that was read, nil if unknown
}

// Limits on the responses queued for one subscriber.
const (
	maxWaiting      = 4
	maxWaitingBytes = 10 << 20
)

// subscriber receives a tailer's responses. If its queue overflows, its channel is closed and it
// polls by itself until it has caught up again.
type subscriber struct {
	poller    *poller
	responses chan *kinesis.GetRecordsOutput
	waiting   atomic.Int64 // queued bytes
	// failed is true if responses was closed because the tailer stopped, rather than because the
	// queue overflowed. It is set before the channel is closed.
	failed bool
}

// join subscribes a poller that has just read the shard's newest record to the shared polling loop
// (tailer), starting the loop if necessary. The caller holds readLock.
func (s *shard) join(p *poller) *subscriber {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tailer == nil {
		s.start(&tailer{identity: p.identity, iterator: p.iterator, limit: p.src.limit, last: p.at.seq})
	}
	return s.subscribe(p)
}

// rejoin subscribes p to the shard's shared polling loop (tailer) without an API call, if p is
// positioned right after the last record that the loop read. Otherwise it returns nil. The typical
// case is a table that reopens its reader for a new segment.
func (s *shard) rejoin(p *poller) *subscriber {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := cmp.Or(s.tailer, s.parked)
	if t == nil || t.last == nil || t.identity != p.identity || p.at.kind != atRecord || !p.at.isAfter() || p.at.seq.Cmp(t.last) != 0 {
		return nil
	}
	if s.tailer == nil {
		s.start(&tailer{identity: t.identity, iterator: t.iterator, limit: p.src.limit, last: t.last})
	}
	return s.subscribe(p)
}

// start runs t in a new goroutine as the shard's shared polling loop. The caller holds s.mu.
func (s *shard) start(t *tailer) {
	ctx, cancel := context.WithCancel(context.Background())
	t.shard, t.cancel, t.done, t.subs = s, cancel, make(chan struct{}), map[*subscriber]struct{}{}
	s.tailer, s.parked = t, nil
	safego.Daemon(nil, func() { t.run(ctx) })
}

func (s *shard) subscribe(p *poller) *subscriber {
	sub := &subscriber{poller: p, responses: make(chan *kinesis.GetRecordsOutput, maxWaiting)}
	s.tailer.subs[sub] = struct{}{}
	return sub
}

// leave unsubscribes sub. If it was the last subscriber, leave stops the tailer and waits for it.
func (s *shard) leave(sub *subscriber) {
	if t := s.removeSubscriber(sub); t != nil {
		t.cancel()
		<-t.done
	}
}

// removeSubscriber unsubscribes sub from the shard's shared polling loop. If sub was the last
// subscriber, it returns the loop for the caller to stop, and otherwise nil.
func (s *shard) removeSubscriber(sub *subscriber) *tailer {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.tailer
	if t == nil {
		return nil
	}
	if _, in := t.subs[sub]; !in {
		return nil // sub's queue overflowed, or sub belongs to a tailer that has stopped
	}
	delete(t.subs, sub)
	if len(t.subs) > 0 {
		return nil
	}
	s.tailer = nil
	return t
}

// run calls GetRecords for all subscribers until the shard ends, a call fails, or no subscribers
// remain. Each remaining subscriber then polls the shard itself, and so sees any persistent error.
func (t *tailer) run(ctx context.Context) {
	defer close(t.done)
	defer t.end()
	for more := true; more; {
		if t.shard.await(ctx) != nil {
			t.park()
			return
		}
		// After a panic the tailer stops, and each subscriber polls the shard itself.
		if safego.Call(func() error { more = t.read(ctx); return nil }) != nil {
			more = false
		}
		t.shard.readLock.Release(1)
	}
}

// park saves t in the shard after its last subscriber has left, so that shard.rejoin can resume
// polling from t's shard iterator instead of requesting a new one.
func (t *tailer) park() {
	t.shard.mu.Lock()
	defer t.shard.mu.Unlock()
	if t.shard.tailer == nil {
		t.shard.parked = t
	}
}

func (t *tailer) read(ctx context.Context) (more bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := t.shard.read(ctx, t.iterator, t.limit)
	if isThrottle(err) {
		t.reportThrottle(t.shard.throttled, err)
		return true
	}
	if err != nil {
		// On cancellation, let the loop in run continue: its next iteration saves the shard
		// iterator for reuse (see park) and exits.
		return errors.Is(ctx.Err(), context.Canceled)
	}
	t.iterator = out.NextShardIterator
	return t.send(out) && t.iterator != nil
}

func (t *tailer) reportThrottle(attempt int, err error) {
	t.shard.mu.Lock()
	subs := slices.Collect(maps.Keys(t.subs))
	t.shard.mu.Unlock()
	for _, sub := range subs {
		sub.poller.report(attempt, err)
	}
}

// send queues a response for each subscriber and drops those whose queue is full. It reports
// whether any remain.
func (t *tailer) send(out *kinesis.GetRecordsOutput) bool {
	size := sizeOf(out.Records)
	t.shard.mu.Lock()
	defer t.shard.mu.Unlock()
	if n := len(out.Records); n > 0 {
		at, _ := sequencePosition(aws.ToString(out.Records[n-1].SequenceNumber))
		t.last = at.seq // nil for an invalid sequence number, which each subscriber reports itself
	}
	nothing := len(out.Records) == 0 && out.NextShardIterator != nil
	for sub := range t.subs {
		if nothing && len(sub.responses) > 0 {
			continue // do not queue an empty response behind unread responses
		}
		if len(sub.responses) == maxWaiting || len(sub.responses) > 0 && sub.waiting.Load()+size > maxWaitingBytes {
			delete(t.subs, sub)
			close(sub.responses)
			continue
		}
		sub.waiting.Add(size)
		sub.responses <- out
	}
	return len(t.subs) > 0
}

func (t *tailer) end() {
	t.shard.mu.Lock()
	defer t.shard.mu.Unlock()
	for sub := range t.subs {
		sub.failed = true
		close(sub.responses)
	}
	clear(t.subs)
	if t.shard.tailer == t {
		t.shard.tailer = nil
	}
}

// next waits for the next GetRecords response from the shared polling loop. It returns nil, nil if
// the subscriber's queue overflowed or the loop stopped.
func (s *subscriber) next(ctx context.Context) (*kinesis.GetRecordsOutput, error) {
	select {
	case out := <-s.responses:
		if out != nil {
			s.waiting.Add(-sizeOf(out.Records))
		}
		return out, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
