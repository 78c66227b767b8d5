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

	"github.com/alluviumdb/alluvium/internal/safego"
)

// shard is what the tables of a process share of a shard: the turns in which it
// is read, and a feed for those that have caught up.
type shard struct {
	stream *stream
	id     string

	turn    turn
	next    time.Time // of the next read; guarded by turn
	refused int       // reads refused in a row; guarded by turn

	pollers atomic.Int64 // readers to which it is not pushed

	mu   sync.Mutex
	feed *feed // nil while nobody has caught up
	left *feed // the last one, if it ended for want of subscribers
}

// await waits for the turn to read. Whoever gets it gives it back.
func (s *shard) await(ctx context.Context) error {
	if err := s.turn.take(ctx); err != nil {
		return err
	}
	if err := pause(ctx, time.Until(s.next)); err != nil {
		s.turn.give()
		return err
	}
	return nil
}

// read makes one GetRecords. The caller has the turn. When the shard refuses for
// its limits, all that read it rest for a growing while; after a large answer for as
// long as it has used up the shard's allowance.
func (s *shard) read(ctx context.Context, iterator *string, limit int32) (*kinesis.GetRecordsOutput, error) {
	wait := time.Duration(float64(time.Second) / s.stream.rate())
	start := time.Now()
	out, err := s.stream.getRecords(ctx, iterator, limit)
	if isThrottle(err) {
		s.refused++
		start, wait = time.Now(), max(wait, backoff(s.refused))
	} else {
		s.refused = 0
	}
	if err == nil {
		out.ResultMetadata.Set(requestTimeKey{}, start)
	}
	if err == nil && !s.stream.isStandIn() {
		wait = max(wait, time.Duration(sizeOf(out.Records))*time.Second/amazonBytes)
	}
	s.next = start.Add(wait)
	return out, err
}

// feed reads a shard for all tables that have caught up. It hands out answers as
// they came; each subscriber takes what lies beyond its own position.
//
// No record slips between a subscriber's own reads and the feed's: both happen in
// turns, and a subscriber joins in the turn in which it read up to the end of the
// shard. So it has read all that the feed read before, and gets all that the feed
// reads from then on.
type feed struct {
	shard    *shard
	identity string // of the stream
	iterator *string
	limit    int32
	cancel   context.CancelFunc
	done     chan struct{}
	// These are guarded by the shard's mu.
	subs map[*subscriber]struct{}
	last *big.Int // sequence number of the last record that was read, nil if unknown
}

// The bounds of what waits for one subscriber.
const (
	maxWaiting      = 4
	maxWaitingBytes = 10 << 20
)

// subscriber gets a feed's answers. One that does not keep up is left behind: its
// channel is closed, and it reads by itself until it has caught up again.
type subscriber struct {
	poller  *poller
	answers chan *kinesis.GetRecordsOutput
	waiting atomic.Int64 // bytes
	failed  bool         // the feed ended; set before answers is closed
}

// join subscribes a poller that has just read up to the end of the shard, and
// still has the turn.
func (s *shard) join(p *poller) *subscriber {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.feed == nil {
		s.start(&feed{identity: p.identity, iterator: p.iterator, limit: p.src.limit, last: p.at.seq})
	}
	return s.subscribe(p)
}

// rejoin subscribes a poller that stands where the feed does, as when a table
// begins its next segment. It returns nil if that is not so: the poller reads by
// itself then.
func (s *shard) rejoin(p *poller) *subscriber {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := cmp.Or(s.feed, s.left)
	if f == nil || f.last == nil || f.identity != p.identity || p.at.kind != atRecord || !p.at.isBehind() || p.at.seq.Cmp(f.last) != 0 {
		return nil
	}
	if s.feed == nil {
		s.start(&feed{identity: f.identity, iterator: f.iterator, limit: p.src.limit, last: f.last})
	}
	return s.subscribe(p)
}

// start begins a feed. The caller holds mu.
func (s *shard) start(f *feed) {
	ctx, cancel := context.WithCancel(context.Background())
	f.shard, f.cancel, f.done, f.subs = s, cancel, make(chan struct{}), map[*subscriber]struct{}{}
	s.feed, s.left = f, nil
	safego.Daemon(nil, func() { f.run(ctx) })
}

func (s *shard) subscribe(p *poller) *subscriber {
	sub := &subscriber{poller: p, answers: make(chan *kinesis.GetRecordsOutput, maxWaiting)}
	s.feed.subs[sub] = struct{}{}
	return sub
}

// leave ends a subscription. The last subscriber ends the feed.
func (s *shard) leave(sub *subscriber) {
	if f := s.abandon(sub); f != nil {
		f.cancel()
		<-f.done
	}
}

// abandon takes a subscriber out and returns the feed if that was its last one.
func (s *shard) abandon(sub *subscriber) *feed {
	s.mu.Lock()
	defer s.mu.Unlock()
	f := s.feed
	if f == nil {
		return nil
	}
	if _, in := f.subs[sub]; !in {
		return nil // left behind, or of an earlier feed
	}
	delete(f.subs, sub)
	if len(f.subs) > 0 {
		return nil
	}
	s.feed = nil
	return f
}

// run reads until the shard ends, something fails or nobody listens any more.
// Then its subscribers read by themselves, and find what is wrong.
func (f *feed) run(ctx context.Context) {
	defer close(f.done)
	defer f.end()
	for more := true; more; {
		if f.shard.await(ctx) != nil {
			f.rest()
			return
		}
		// After a panic the feed ends, and each subscriber polls the shard itself.
		if safego.Call(func() error { more = f.read(ctx); return nil }) != nil {
			more = false
		}
		f.shard.turn.give()
	}
}

// rest keeps the place of a feed that nobody needs for now.
func (f *feed) rest() {
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()
	if f.shard.feed == nil {
		f.shard.left = f
	}
}

func (f *feed) read(ctx context.Context) (more bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	out, err := f.shard.read(ctx, f.iterator, f.limit)
	if isThrottle(err) {
		f.refused(f.shard.refused, err)
		return true
	}
	if err != nil {
		return errors.Is(ctx.Err(), context.Canceled) // nobody listens
	}
	f.iterator = out.NextShardIterator
	return f.send(out) && f.iterator != nil
}

func (f *feed) refused(attempt int, err error) {
	f.shard.mu.Lock()
	subs := slices.Collect(maps.Keys(f.subs))
	f.shard.mu.Unlock()
	for _, sub := range subs {
		sub.poller.report(attempt, err)
	}
}

// send gives an answer to all subscribers that have room for it, and tells
// whether there are any.
func (f *feed) send(out *kinesis.GetRecordsOutput) bool {
	size := sizeOf(out.Records)
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()
	if n := len(out.Records); n > 0 {
		at, _ := sequencePosition(aws.ToString(out.Records[n-1].SequenceNumber))
		f.last = at.seq // nil if it is not understood, which subscribers find
	}
	nothing := len(out.Records) == 0 && out.NextShardIterator != nil
	for sub := range f.subs {
		if nothing && len(sub.answers) > 0 {
			continue // it has not come to the end yet
		}
		if len(sub.answers) == maxWaiting || len(sub.answers) > 0 && sub.waiting.Load()+size > maxWaitingBytes {
			delete(f.subs, sub)
			close(sub.answers)
			continue
		}
		sub.waiting.Add(size)
		sub.answers <- out
	}
	return len(f.subs) > 0
}

func (f *feed) end() {
	f.shard.mu.Lock()
	defer f.shard.mu.Unlock()
	for sub := range f.subs {
		sub.failed = true
		close(sub.answers)
	}
	clear(f.subs)
	if f.shard.feed == f {
		f.shard.feed = nil
	}
}

// next waits for an answer; nil without an error tells that the subscriber was
// left behind, or that the feed has ended.
func (s *subscriber) next(ctx context.Context) (*kinesis.GetRecordsOutput, error) {
	select {
	case out := <-s.answers:
		if out != nil {
			s.waiting.Add(-sizeOf(out.Records))
		}
		return out, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
