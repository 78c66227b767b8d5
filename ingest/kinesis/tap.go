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

// tap is a consumer's end of one shard in this process: it decides when the shard
// is subscribed to, and at which position.
//
// Kinesis gives a consumer one subscription of a shard, and a second one takes the
// place of the first. So the tables of a process share it, and of several servers
// that read a shard the last to ask has it. Whoever has none polls: a reader has
// its own position, so that it may change between the two at any record.
type tap struct {
	consumer *consumer
	shard    *shard

	mu        sync.Mutex    // guards these fields, and those of its subscriptions
	sub       *subscription // nil while there is none
	notBefore time.Time     // of the next one
	why       error         // the last one ended with, nil once another gets events
	failures  int           // in a row, that are somebody's fault
	short     int           // subscriptions in a row that Kinesis ended early
}

const (
	// subscribeEvery is how soon Kinesis lets one subscription follow another.
	subscribeEvery = 5*time.Second + 100*time.Millisecond
	// shortLife is less than a subscription lasts that nobody takes over: five minutes.
	shortLife = time.Minute
	// yieldFor is how long a subscription is left to the server that took it.
	yieldFor = 5 * time.Minute
	// setUpTime is how long a reader waits for a subscription before it polls.
	setUpTime = 2 * time.Second
	// A subscription without readers is kept for the next segment of its table for
	// reservedFor, and ended after lingerFor.
	reservedFor = time.Second
	lingerFor   = 15 * time.Second
)

var (
	errTaken = errors.New("another server holds this consumer's subscription")
	errEnded = errors.New("the subscription ended prematurely")
)

// join returns a place in the shard's subscription from which on all that lies
// beyond a position comes, or nil if the reader has to poll for now. It begins a
// subscription if there is none, or none that anybody reads.
func (t *tap) join(ctx context.Context, identity string, at position) *cursor {
	t.mu.Lock()
	defer t.mu.Unlock()
	if s := t.sub; s != nil && s.isSpare() && !s.serves(identity, at) {
		s.cancel()
		return nil
	}
	if t.sub == nil && !time.Now().Before(t.notBefore) {
		t.begin(identity, at)
	}
	s := t.sub
	if s == nil {
		return nil
	}
	if !s.live && t.why == nil {
		ctx, cancel := context.WithDeadline(ctx, s.begun.Add(setUpTime))
		defer cancel()
		for !s.live && !s.ended && s.wait(ctx) == nil {
		}
	}
	if !s.live || s.ended || !s.serves(identity, at) {
		return nil
	}
	s.readers++
	return &cursor{sub: s, next: s.first}
}

// begin starts a subscription. The caller holds mu.
func (t *tap) begin(identity string, at position) {
	st := t.consumer.stream
	ctx, cancel := context.WithCancel(st.ctx)
	s := newSubscription(t, identity, at, cancel)
	t.sub = s
	safego.Go(&st.running, func() error { return t.run(ctx, s, at.start()) }, func(err error) {
		defer cancel()
		if ctx.Err() != nil {
			err = nil // nobody needs it
		}
		t.end(s, err)
	})
}

// run subscribes, and again whenever the time of a subscription is over, until
// the shard ends or something fails.
func (t *tap) run(ctx context.Context, s *subscription, start *types.StartingPosition) error {
	for {
		began := time.Now()
		next, err := t.subscribe(ctx, s, start)
		if err != nil || next == nil {
			return err
		}
		if err := t.mayRenew(time.Since(began)); err != nil {
			return err
		}
		start = next
	}
}

// mayRenew judges a subscription that Kinesis ended without a word, which is also
// one of the ways in which it tells of another server.
func (t *tap) mayRenew(lasted time.Duration) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.short++; lasted >= shortLife {
		t.short = 0
	}
	switch {
	case t.short > 1:
		t.short = 0
		return errTaken
	case time.Now().Before(t.notBefore):
		return errEnded
	}
	return nil
}

// subscribe makes one SubscribeToShard, and returns where the next begins: nil at
// the end of the shard.
func (t *tap) subscribe(ctx context.Context, s *subscription, start *types.StartingPosition) (*types.StartingPosition, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	// Kinesis sends an event every five seconds, also without records.
	silence := time.AfterFunc(callTimeout, func() { cancel(fmt.Errorf("no event received for %v", callTimeout)) })
	defer silence.Stop()
	arn, err := t.consumer.find(ctx, s.identity)
	if err != nil {
		return nil, errors.Join(context.Cause(ctx), err)
	}
	events, err := t.consumer.stream.subscribeToShard(ctx, arn, t.shard.id, start)
	if err == nil {
		s.opened()
		start, err = t.receive(ctx, s, events, start, silence)
		err = streamError(err, arn)
	}
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if hasCode(err, codeNotFound) {
		t.consumer.forget(ctx, arn)
	}
	return start, err
}

// streamError explains an error that came in the place of an event.
func streamError(err error, consumerARN string) error {
	switch {
	case err == nil:
		return nil
	case hasCode(err, codeInUse):
		return errTaken
	}
	return awsconf.Explain(&smithy.OperationError{ServiceID: kinesis.ServiceID, OperationName: "SubscribeToShard", Err: err}, consumerARN)
}

func (t *tap) receive(ctx context.Context, s *subscription, events *kinesis.SubscribeToShardEventStream,
	next *types.StartingPosition, silence *time.Timer) (*types.StartingPosition, error) {
	defer events.Close()
	meter, counted := &t.consumer.stream.meter, time.Now()
	defer func() { meter.pushed(0, time.Since(counted)) }()
	for e := range events.Events() {
		if unknown, ok := e.(*types.UnknownUnionMember); ok && unknown.Tag == greeting {
			continue
		}
		event, ok := e.(*types.SubscribeToShardEventStreamMemberSubscribeToShardEvent)
		if !ok {
			return nil, fmt.Errorf("unexpected event type %T", e) // it might hold records
		}
		v, now := &event.Value, time.Now()
		meter.pushed(sizeOf(v.Records), now.Sub(counted))
		counted = now
		a := answer{records: v.Records, late: aws.ToInt64(v.MillisBehindLatest), last: aws.ToString(v.ContinuationSequenceNumber) == ""}
		if a.last && len(v.ChildShards) == 0 {
			return nil, errors.New("an event has neither a continuation sequence number nor child shards")
		}
		silence.Stop() // readers may keep it waiting
		if err := s.add(ctx, a); err != nil || a.last {
			return nil, err
		}
		silence.Reset(callTimeout)
		next = &types.StartingPosition{Type: types.ShardIteratorTypeAfterSequenceNumber, SequenceNumber: v.ContinuationSequenceNumber}
	}
	return next, events.Err()
}

// end lets the readers of a subscription go when they have read what it holds, and
// says when the next one may begin.
func (t *tap) end(s *subscription, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	s.ended, s.failed, t.sub = true, err != nil, nil
	s.linger.Stop()
	s.signal()
	var wait time.Duration
	switch {
	case err == nil:
		return
	case errors.Is(err, errTaken):
		wait = yieldFor + rand.N(yieldFor/5)
	case hasCode(err, codeInUse):
		err, wait = errTaken, subscribeEvery // it may be this server's own of before a restart
	case errors.Is(err, errNotActive), errors.Is(err, errEnded):
		wait = searchEvery
	default:
		t.failures++
		wait = backoff(t.failures + 3) // Kinesis takes one call a second
	}
	t.why = fmt.Errorf("shard %s is falling back from enhanced fan-out to polling: %w", t.shard.id, err)
	if at := time.Now().Add(wait); at.After(t.notBefore) {
		t.notBefore = at
	}
}

// state tells whether the shard is pushed, else why not, and how many
// subscriptions have failed in a row.
func (t *tap) state() (pushed bool, failures int, why error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.sub != nil && t.sub.live && t.why == nil, t.failures, t.why
}
