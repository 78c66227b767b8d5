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

	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// shard is the per-shard state shared by all tables of a process: a rate-limited read lock, and a
// tailer for the readers that have caught up.
type shard struct {
	stream *stream
	id     string

	readLock  fifoMutex
	next      time.Time // earliest time of the next read; guarded by readLock
	throttled int       // consecutive throttled reads; guarded by readLock

	pollers atomic.Int64 // readers that are not using fan-out

	mu     sync.Mutex
	tailer *tailer // nil if no reader has caught up
	parked *tailer // the last tailer, if it stopped for lack of subscribers
}

// await acquires readLock and waits for the rate limit. On success the caller must unlock.
func (s *shard) await(ctx context.Context) error {
	if err := s.readLock.lock(ctx); err != nil {
		return err
	}
	if err := retry.Wait(ctx, time.Until(s.next)); err != nil {
		s.readLock.unlock()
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
	identity string // see summary.identity
	iterator *string
	limit    int32
	cancel   context.CancelFunc
	done     chan struct{}
	// Guarded by shard.mu.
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
	failed    bool         // the tailer stopped; set before responses is closed
}

// join subscribes a poller that has just reached the tip. The caller holds readLock.
func (s *shard) join(p *poller) *subscriber {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.tailer == nil {
		s.start(&tailer{identity: p.identity, iterator: p.iterator, limit: p.src.limit, last: p.at.seq})
	}
	return s.subscribe(p)
}

// rejoin subscribes a poller that is exactly at the tailer's position, e.g. when a table starts its
// next segment. Otherwise it returns nil.
func (s *shard) rejoin(p *poller) *subscriber {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := cmp.Or(s.tailer, s.parked)
	if f == nil || f.last == nil || f.identity != p.identity || p.at.kind != atRecord || !p.at.isAfter() || p.at.seq.Cmp(f.last) != 0 {
		return nil
	}
	if s.tailer == nil {
		s.start(&tailer{identity: f.identity, iterator: f.iterator, limit: p.src.limit, last: f.last})
	}
	return s.subscribe(p)
}

// start starts a tailer. The caller holds mu.
func (s *shard) start(f *tailer) {
	ctx, cancel := context.WithCancel(context.Background())
	f.shard, f.cancel, f.done, f.subs = s, cancel, make(chan struct{}), map[*subscriber]struct{}{}
	s.tailer, s.parked = f, nil
	safego.Daemon(nil, func() { f.run(ctx) })
}

func (s *shard) subscribe(p *poller) *subscriber {
	sub := &subscriber{poller: p, responses: make(chan *kinesis.GetRecordsOutput, maxWaiting)}
	s.tailer.subs[sub] = struct{}{}
	return sub
}

// leave unsubscribes sub. If it was the last subscriber, leave stops the tailer and waits for it.
func (s *shard) leave(sub *subscriber) {
	if f := s.removeSubscriber(sub); f != nil {
		f.cancel()
		<-f.done
	}
}

// removeSubscriber removes sub and returns the tailer if it has no subscribers left.
func (s *shard) removeSubscriber(sub *subscriber) *tailer {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.tailer
	if f == nil {
		return nil
	}
	if _, in := f.subs[sub]; !in {
		return nil // already dropped, or subscribed to an earlier tailer
	}
	delete(f.subs, sub)
	if len(f.subs) > 0 {
		return nil
	}
	s.tailer = nil
	return f
}

// run polls until the shard ends, a read fails, or no subscribers remain. Subscribers then poll by
// themselves and handle any persistent error.
func (f *tailer) run(ctx context.Context) {
	defer close(f.done)
	defer f.end()
	for more := true; more; {
		if f.shard.await(ctx) != nil {
			f.park()
			return
		}
		// After a panic the tailer stops, and each subscriber polls the shard itself.
		if safego.Call(func() error { more = f.read(ctx); return nil }) != nil {
			more = false
		}
		f.shard.readLock.unlock()
	}
}

// park saves the position of a tailer that has no subscribers left, so that rejoin can resume it
// without requesting a new iterator.
func (f *tailer) park() {
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()
	if f.shard.tailer == nil {
		f.shard.parked = f
	}
}

func (f *tailer) read(ctx context.Context) (more bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := f.shard.read(ctx, f.iterator, f.limit)
	if isThrottle(err) {
		f.reportThrottle(f.shard.throttled, err)
		return true
	}
	if err != nil {
		// If the tailer was canceled, return true so that run saves its position for a later
		// rejoin.
		return errors.Is(ctx.Err(), context.Canceled)
	}
	f.iterator = out.NextShardIterator
	return f.send(out) && f.iterator != nil
}

func (f *tailer) reportThrottle(attempt int, err error) {
	f.shard.mu.Lock()
	subs := slices.Collect(maps.Keys(f.subs))
	f.shard.mu.Unlock()
	for _, sub := range subs {
		sub.poller.report(attempt, err)
	}
}

// send queues a response for each subscriber and drops those whose queue is full. It reports
// whether any remain.
func (f *tailer) send(out *kinesis.GetRecordsOutput) bool {
	size := sizeOf(out.Records)
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()
	if n := len(out.Records); n > 0 {
		at, _ := sequencePosition(aws.ToString(out.Records[n-1].SequenceNumber))
		f.last = at.seq // nil if malformed; subscribers report the error
	}
	nothing := len(out.Records) == 0 && out.NextShardIterator != nil
	for sub := range f.subs {
		if nothing && len(sub.responses) > 0 {
			continue // an empty response is useless to a subscriber with a backlog
		}
		if len(sub.responses) == maxWaiting || len(sub.responses) > 0 && sub.waiting.Load()+size > maxWaitingBytes {
			delete(f.subs, sub)
			close(sub.responses)
			continue
		}
		sub.waiting.Add(size)
		sub.responses <- out
	}
	return len(f.subs) > 0
}

func (f *tailer) end() {
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()
	for sub := range f.subs {
		sub.failed = true
		close(sub.responses)
	}
	clear(f.subs)
	if f.shard.tailer == f {
		f.shard.tailer = nil
	}
}

// next waits for a response. It returns nil, nil if the subscriber was dropped or the tailer
// stopped.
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
