package kinesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kinesis"
	"github.com/aws/aws-sdk-go-v2/service/kinesis/types"
	"github.com/aws/smithy-go"

	"github.com/alluviumdb/alluvium/internal/awsconf"
	"github.com/alluviumdb/alluvium/internal/safego"
)

// fanOut manages this process's enhanced fan-out subscription for one consumer and shard: when to
// subscribe, and at which position.
//
// Kinesis allows one subscription per consumer and shard, and a new one replaces the old. The
// tables of a process therefore share it, and among servers the latest subscriber wins while the
// others poll. Readers track their own positions, so they can switch at any record.
type fanOut struct {
	consumer *consumer
	shard    *shard

	mu          sync.Mutex    // guards these fields, and those of its subscriptions
	sub         *subscription // the shard's current subscription, or nil
	notBefore   time.Time     // earliest start of the next subscription
	fallbackErr error         // why the last subscription ended; cleared by the next event
	failures    int           // consecutive unexpected errors
	short       int           // consecutive subscriptions that lasted less than shortLife
}

const (
	// subscribeEvery is the minimum interval that Kinesis requires between subscriptions.
	subscribeEvery = 5*time.Second + 100*time.Millisecond
	// shortLife is the lifetime below which a subscription is suspected to have been taken over by
	// another server. A subscription normally lasts five minutes.
	shortLife = time.Minute
	// yieldFor is how long to poll after another server takes over the subscription.
	yieldFor = 5 * time.Minute
	// setUpTime is how long a reader waits for a subscription before it polls.
	setUpTime = 2 * time.Second
	// A table closes and reopens its reader for each new segment, and the subscription should
	// survive this gap. A subscription without readers may therefore be replaced by another only
	// after reservedFor, and is otherwise closed after lingerFor.
	reservedFor = time.Second
	lingerFor   = 15 * time.Second
)

var (
	errTakenOver = errors.New("another server is already subscribed to the shard with the same enhanced fan-out consumer")
	errEnded     = errors.New("the subscription ended prematurely")
)

// join returns a cursor that delivers all records after p's position, or nil if the reader
// must poll for now. It starts a subscription if there is none, and cancels an unused subscription
// that cannot deliver these records.
func (fo *fanOut) join(ctx context.Context, p *poller) *cursor {
	identity, at := p.identity, p.at
	fo.mu.Lock()
	defer fo.mu.Unlock()
	if s := fo.sub; s != nil && s.isUnused() && !s.serves(identity, at) {
		s.cancel()
		return nil
	}
	if fo.sub == nil && !time.Now().Before(fo.notBefore) {
		fo.begin(identity, at)
	}
	s := fo.sub
	if s == nil {
		return nil
	}
	if !s.live && fo.fallbackErr == nil {
		ctx, cancel := context.WithDeadline(ctx, s.begun.Add(setUpTime))
		defer cancel()
		for !s.live && !s.ended && s.wait(ctx) == nil {
		}
	}
	if !s.live || s.ended || !s.serves(identity, at) {
		return nil
	}
	return s.attach(p, s.first)
}

// begin starts a subscription. The caller holds mu.
func (fo *fanOut) begin(identity string, at position) {
	st := fo.consumer.stream
	ctx, cancel := context.WithCancel(st.ctx)
	s := newSubscription(&fo.mu, identity, at, lingerFor, cancel)
	fo.sub = s
	safego.Go(&st.running, func() error { return fo.run(ctx, s, at.start()) }, func(err error) {
		defer cancel()
		if ctx.Err() != nil {
			err = nil // this process canceled the subscription, which is not a failure
		}
		fo.end(s, err)
	})
}

// run subscribes and renews the subscription when it expires, until the shard ends or an error
// occurs.
func (fo *fanOut) run(ctx context.Context, s *subscription, start *types.StartingPosition) error {
	for {
		began := time.Now()
		next, err := fo.subscribe(ctx, s, start)
		if err != nil || next == nil {
			return err
		}
		if err := fo.mayRenew(time.Since(began)); err != nil {
			return err
		}
		start = next
	}
}

// mayRenew returns nil if a subscription that ended without an error should be renewed. Two
// short-lived subscriptions in a row indicate a takeover by another server.
func (fo *fanOut) mayRenew(lasted time.Duration) error {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	if fo.short++; lasted >= shortLife {
		fo.short = 0
	}
	switch {
	case fo.short > 1:
		fo.short = 0
		return errTakenOver
	case time.Now().Before(fo.notBefore):
		return errEnded
	}
	return nil
}

// subscribe runs one SubscribeToShard call. It returns the continuation position, or nil at the end
// of the shard.
func (fo *fanOut) subscribe(ctx context.Context, s *subscription, start *types.StartingPosition) (*types.StartingPosition, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Kinesis sends an event every five seconds even if there are no records, so a long silence
	// means that the connection is dead.
	silence := time.AfterFunc(callTimeout, func() { cancel(fmt.Errorf("no event received for %v", callTimeout)) })
	defer silence.Stop()
	arn, err := fo.consumer.find(ctx, s.identity)
	if err != nil {
		return nil, errors.Join(context.Cause(ctx), err)
	}
	events, err := fo.consumer.stream.subscribeToShard(ctx, arn, fo.shard.id, start)
	if err == nil {
		fo.opened(s)
		start, err = fo.receive(ctx, s, events, start, silence)
		err = streamError(err, arn)
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if hasCode(err, codeNotFound) {
		fo.consumer.invalidate(ctx, arn)
	}
	return start, err
}

// opened records a successful SubscribeToShard call.
func (fo *fanOut) opened(s *subscription) {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	fo.notBefore = time.Now().Add(subscribeEvery)
	if !s.live {
		s.live = true
		s.markIdle()
		s.signal()
	}
}

// streamError adds context to an error received on the event stream.
func streamError(err error, consumerARN string) error {
	switch {
	case err == nil:
		return nil
	case hasCode(err, codeInUse):
		return errTakenOver
	}
	return awsconf.Explain(&smithy.OperationError{ServiceID: kinesis.ServiceID, OperationName: "SubscribeToShard", Err: err}, consumerARN)
}

func (fo *fanOut) receive(ctx context.Context, s *subscription, events *kinesis.SubscribeToShardEventStream,
	next *types.StartingPosition, silence *time.Timer) (*types.StartingPosition, error) {
	defer events.Close()
	meter, counted := &fo.consumer.stream.meter, time.Now()
	defer func() { meter.pushed(0, time.Since(counted)) }()
	for e := range events.Events() {
		if unknown, ok := e.(*types.UnknownUnionMember); ok && unknown.Tag == initialResponse {
			continue
		}
		event, ok := e.(*types.SubscribeToShardEventStreamMemberSubscribeToShardEvent)
		if !ok {
			// Fail instead of skipping an unknown event, because it might carry records.
			return nil, fmt.Errorf("unexpected event type %T", e)
		}
		v, now := &event.Value, time.Now()
		meter.pushed(sizeOf(v.Records), now.Sub(counted))
		counted = now
		a := response{records: v.Records, lagMillis: aws.ToInt64(v.MillisBehindLatest), last: aws.ToString(v.ContinuationSequenceNumber) == ""}
		if a.last && len(v.ChildShards) == 0 {
			return nil, errors.New("invalid SubscribeToShard event: it has neither a continuation sequence number nor child shards")
		}
		// Pause the timer that detects dead connections, because fo.add may block on slow readers.
		silence.Stop()
		if err := fo.add(ctx, s, a); err != nil || a.last {
			return nil, err
		}
		silence.Reset(callTimeout)
		next = &types.StartingPosition{Type: types.ShardIteratorTypeAfterSequenceNumber, SequenceNumber: v.ContinuationSequenceNumber}
	}
	return next, events.Err()
}

// add buffers an event, then applies backpressure by blocking while the buffer is full.
func (fo *fanOut) add(ctx context.Context, s *subscription, a response) error {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	err := s.add(a)
	if err == nil {
		fo.fallbackErr, fo.failures = nil, 0
	}
	for err == nil && s.trim() && !a.last {
		err = s.wait(ctx)
	}
	return err
}

// end ends a subscription and schedules the next attempt.
func (fo *fanOut) end(s *subscription, err error) {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	s.end(err)
	fo.sub = nil
	var wait time.Duration
	switch {
	case err == nil:
		return
	case errors.Is(err, errTakenOver):
		wait = yieldFor + rand.N(yieldFor/5)
	case hasCode(err, codeInUse):
		// Retry soon, because the conflicting subscription may be this server's own from before a
		// restart.
		err, wait = errTakenOver, subscribeEvery
	case errors.Is(err, errNotActive), errors.Is(err, errEnded):
		wait = lookupRetryInterval
	default:
		fo.failures++
		// Skip the shortest delays, because Kinesis allows only one SubscribeToShard call per
		// second.
		wait = backoff(fo.failures + 3)
	}
	fo.fallbackErr = fmt.Errorf("shard %s is falling back from enhanced fan-out to polling: %w", fo.shard.id, err)
	if at := time.Now().Add(wait); at.After(fo.notBefore) {
		fo.notBefore = at
	}
}

// state returns whether fan-out is active, the number of consecutive failures, and the reason for
// polling.
func (fo *fanOut) state() (pushed bool, failures int, why error) {
	fo.mu.Lock()
	defer fo.mu.Unlock()
	return fo.sub != nil && fo.sub.live && fo.fallbackErr == nil, fo.failures, fo.fallbackErr
}
