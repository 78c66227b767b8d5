package kinesis

import (
	"context"
	"math/big"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// subscription buffers the recent events (record batches) of one shard, so that all tables of the
// process can read them. Enhanced fan-out pushes the events, or a tailer polls for them.
//
// INVARIANT: every record at or after the position in the base field is buffered or still to
// arrive. A reader at or after that position can therefore join without an API call: it starts at
// the first buffered event and skips the records that it has already consumed.
//
// The buffer advances with the fastest reader. A reader whose unread records have been evicted polls
// with GetRecords until it has caught up.
type subscription struct {
	mu        *sync.Mutex // guards the subscription; belongs to its fanOut or, for a tailer, its shard
	identity  string      // the stream's ARN and creation time, to detect a recreated stream
	begun     time.Time
	cancel    context.CancelFunc
	linger    *time.Timer // calls cancel once there has been no reader for lingerFor
	lingerFor time.Duration
	changed   chan struct{} // closed to wake waiters when the subscription's state changes

	live, ended, failed bool

	events []event
	first  int   // index of events[0] among all events of the subscription
	intact int   // index after the last evicted event that had records or ended the shard
	taken  int   // index of the first event that no reader has read; only earlier ones may be evicted
	bytes  int64 // total size of events
	base   position
	oldest *big.Int // sequence number of the first record received
	head   position // position after the last record received
	near   bool     // the subscription lags the shard's newest record by at most nearMillis

	readers   map[*poller]struct{}
	idleSince time.Time // when the last reader left
}

type event struct {
	response
	bytes    int64
	received time.Time
}

const (
	// keepFor is the age at which an event that has been read is evicted. Eviction is earlier if
	// the buffer exceeds maxWaitingBytes.
	keepFor         = 3 * time.Second
	maxWaitingBytes = 10 << 20
	// eventBytes is the estimated overhead per event and per record.
	eventBytes = 128
	// A reader whose position the subscription has not reached yet has to wait for it. Such a
	// reader joins only if the subscription lags the shard's newest record by at most nearMillis.
	nearMillis = 1000
)

func newSubscription(mu *sync.Mutex, identity string, at position, lingerFor time.Duration, cancel context.CancelFunc) *subscription {
	s := &subscription{
		mu: mu, identity: identity, begun: time.Now(), cancel: cancel, lingerFor: lingerFor, changed: make(chan struct{}),
		base: at.whole(), head: at.whole(), readers: map[*poller]struct{}{},
	}
	s.linger = time.AfterFunc(lingerFor, func() {
		mu.Lock()
		defer mu.Unlock()
		if s.live && len(s.readers) == 0 {
			cancel()
		}
	})
	return s
}

// serves reports whether a reader at the given stream identity and position can use the
// subscription. The subscription must cover all records from that position on, and must either have
// reached the position or be nearly caught up.
func (s *subscription) serves(identity string, at position) bool {
	if identity != s.identity || !s.near && s.head.before(at.whole()) {
		return false
	}
	if s.base.kind == atHorizon || at.kind == s.base.kind && !at.whole().before(s.base) {
		return true
	}
	return s.base.kind == atTime && at.kind == atRecord && s.oldest != nil && s.oldest.Cmp(at.seq) <= 0
}

// isUnused reports whether the subscription is open but has had no readers for longer than the
// grace period reservedFor, so that it may be replaced.
func (s *subscription) isUnused() bool {
	return s.live && len(s.readers) == 0 && time.Since(s.idleSince) > reservedFor
}

// wait blocks until signal is called. The caller holds s.mu, which is released while waiting.
func (s *subscription) wait(ctx context.Context) error {
	changed := s.changed
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-changed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s *subscription) signal() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *subscription) markIdle() {
	s.idleSince = time.Now()
	s.linger.Reset(s.lingerFor)
}

// end lets the readers drain the subscription and leave. The caller holds s.mu.
func (s *subscription) end(err error) {
	s.ended, s.failed = true, err != nil
	s.linger.Stop()
	s.signal()
}

// add buffers an event. The caller holds s.mu.
func (s *subscription) add(a response) error {
	if n := len(a.records); n > 0 {
		first, err := sequencePosition(aws.ToString(a.records[0].SequenceNumber))
		if err != nil {
			return err
		}
		head, err := positionAfter(&a.records[n-1])
		if err != nil {
			return err
		}
		if s.head = head.whole(); s.oldest == nil {
			s.oldest = first.seq
		}
	}
	e := event{response: a, bytes: sizeOf(a.records) + eventBytes*int64(1+len(a.records)), received: time.Now()}
	s.events, s.bytes, s.near = append(s.events, e), s.bytes+e.bytes, a.lagMillis <= nearMillis
	s.signal()
	return nil
}

// trim evicts events that some reader has read, if they are old or the buffer is full. It reports whether
// the buffer is still full.
func (s *subscription) trim() (full bool) {
	for s.first < s.taken && (s.bytes > maxWaitingBytes || time.Since(s.events[0].received) > keepFor) {
		e := &s.events[0]
		if n := len(e.records); n > 0 {
			at, _ := positionAfter(&e.records[n-1]) // cannot fail: s.add validated the sequence number
			s.base = at.whole()
		}
		if len(e.records) > 0 || e.last {
			s.intact = s.first + 1
		}
		s.bytes -= e.bytes
		*e = event{}
		s.events, s.first = s.events[1:], s.first+1
	}
	return s.bytes > maxWaitingBytes
}

// cursor is a reader's position in a subscription.
type cursor struct {
	sub  *subscription
	next int // index of the next event to read, counted from the start of the subscription
}

// attach makes p a reader, which starts at the event with index next. The caller holds s.mu.
func (s *subscription) attach(p *poller, next int) *cursor {
	s.readers[p] = struct{}{}
	return &cursor{sub: s, next: next}
}

// read waits for events and merges all available ones into one response. ok is false if unread
// records were evicted or the subscription has ended. Evicted empty events do not count: a reader that
// returns to polling uses up reads of the shard, which delays all other readers.
func (c *cursor) read(ctx context.Context) (a response, ok bool, err error) {
	s := c.sub
	s.mu.Lock()
	defer s.mu.Unlock()
	for c.next >= s.intact && len(c.unread()) == 0 && !s.ended {
		if err := s.wait(ctx); err != nil {
			return a, false, err
		}
	}
	if c.next < s.intact {
		return a, false, nil
	}
	for _, e := range c.unread() {
		a = response{records: append(a.records, e.records...), lagMillis: e.lagMillis, last: e.last, requested: e.requested}
	}
	c.next = s.first + len(s.events)
	if s.taken = c.next; s.bytes > maxWaitingBytes {
		s.signal()
	}
	// Return ok == false if the subscription has ended and only empty events remain. They are
	// stale, and the reader would take them as proof that it has caught up.
	return a, !s.ended || len(a.records) > 0 || a.last, nil
}

// unread returns the buffered events from the cursor's position on. The caller holds the subscription's mutex.
func (c *cursor) unread() []event { return c.sub.events[max(c.next-c.sub.first, 0):] }

// detach removes a reader and reports whether the subscription failed.
func (s *subscription) detach(p *poller) (failed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(s.readers, p); len(s.readers) == 0 && !s.ended {
		s.markIdle()
	}
	return s.failed
}
