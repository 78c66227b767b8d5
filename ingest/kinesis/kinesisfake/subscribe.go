package kinesisfake

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/aws/smithy-go/eventstream"
)

// A subscription's lifetime, the period in which it cannot be taken over, and the interval between
// empty events.
const (
	subscriptionLife = 5 * time.Minute
	subscriptionSafe = 5 * time.Second
	heartbeat        = 5 * time.Second
)

// subscription is the state of one SubscribeToShard call.
type subscription struct {
	stream   *stream
	consumer *consumer
	shard    *shard
	began    time.Time
	next     uint64 // stream-wide number (see stream.counter) of the next record to send
	cut      bool
}

type childShard struct {
	ShardId      string
	ParentShards []string
	HashKeyRange struct{ StartingHashKey, EndingHashKey string }
}

type shardEvent struct {
	Records                    []readRecord `json:"-"` // encoded by hand in writePayload
	MillisBehindLatest         int64
	ContinuationSequenceNumber *string
	ChildShards                []childShard `json:",omitempty"`
}

// CutSubscriptions closes all subscriptions without an error event.
func (s *Server) CutSubscriptions() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, st := range s.streams {
		for _, c := range st.consumers {
			for _, sub := range c.latest {
				sub.cut = true
			}
		}
	}
	s.signal()
}

// signal wakes the subscriptions. The caller holds the lock.
func (s *Server) signal() {
	close(s.changed)
	s.changed = make(chan struct{})
}

func (s *Server) subscribeToShard(in struct {
	ConsumerARN, ShardId string
	StartingPosition     struct {
		Type, SequenceNumber string
		Timestamp            float64
	}
}) (any, error) {
	st, c, err := s.findConsumer(consumerName{ConsumerARN: in.ConsumerARN})
	if err != nil {
		return nil, err
	}
	_, sh, err := s.findShard(st.name, in.ShardId)
	if err != nil {
		return nil, err
	}
	if !c.isActive() {
		return nil, apiErrorf("ResourceInUseException", "Consumer %s is not ACTIVE.", c.name)
	}
	if old := c.latest[sh.id()]; old != nil && time.Since(old.began) < subscriptionSafe {
		return nil, errTaken
	}
	next, err := s.start(st, sh, in.StartingPosition.Type, in.StartingPosition.SequenceNumber, in.StartingPosition.Timestamp)
	if err != nil {
		return nil, err
	}
	sub := &subscription{stream: st, consumer: c, shard: sh, began: time.Now(), next: next}
	c.latest[sh.id()] = sub
	s.signal()
	return sub, nil
}

var errTaken = apiErrorf("ResourceInUseException", "Another active subscription exists for this consumer.")

// push sends the events of a subscription until it ends.
func (s *Server) push(ctx context.Context, w http.ResponseWriter, sub *subscription) {
	ctx, cancel := context.WithTimeout(ctx, subscriptionLife)
	defer cancel()
	w.Header().Set("Content-Type", "application/vnd.amazon.eventstream")
	err := send(w, eventstream.EventMessageType, eventstream.EventTypeHeader, "initial-response", struct{}{})
	for due := time.Now(); err == nil && ctx.Err() == nil; {
		var e *shardEvent
		var changed wakers
		if e, changed, err = s.event(sub); err != nil {
			break
		}
		if len(e.Records) == 0 && e.ContinuationSequenceNumber != nil && time.Now().Before(due) {
			await(ctx, changed, time.Until(due))
			continue
		}
		err = send(w, eventstream.EventMessageType, eventstream.EventTypeHeader, "SubscribeToShardEvent", e)
		if due = time.Now().Add(heartbeat); e.ContinuationSequenceNumber == nil {
			return
		}
		await(ctx, wakers{}, s.throttleDelay(e.Records))
	}
	if known := new(apiError); errors.As(err, &known) {
		_ = send(w, eventstream.ExceptionMessageType, eventstream.ExceptionTypeHeader, known.code, map[string]string{"message": known.message}) // best effort
	}
}

// throttleDelay returns the delay that the throughput limit imposes after sending records.
func (s *Server) throttleDelay(records []readRecord) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.limited {
		return 0
	}
	return transferTime(records)
}

// wakers holds the channels that are closed when a subscription may have a new event.
type wakers struct{ server, shard <-chan struct{} }

func await(ctx context.Context, changed wakers, most time.Duration) {
	if most <= 0 {
		return
	}
	t := time.NewTimer(most)
	defer t.Stop()
	select {
	case <-changed.server:
	case <-changed.shard:
	case <-t.C:
	case <-ctx.Done():
	}
}

// event returns a subscription's next event.
func (s *Server) event(sub *subscription) (*shardEvent, wakers, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	st, sh := sub.stream, sub.shard
	switch code := s.failing["SubscribeToShard"]; {
	case sub.cut:
		return nil, wakers{}, io.EOF
	case code != "":
		return nil, wakers{}, apiErrorf(code, "injected")
	case s.streams[st.name] != st || st.consumers[sub.consumer.name] != sub.consumer:
		return nil, wakers{}, apiErrorf("ResourceNotFoundException", "Consumer %s not found.", sub.consumer.arn)
	case sub.consumer.latest[sh.id()] != sub:
		return nil, wakers{}, errTaken
	}
	res, next := s.read(st, sh, sub.next, maxRecords)
	e := &shardEvent{Records: res.Records, MillisBehindLatest: res.MillisBehindLatest}
	if res.NextShardIterator == nil {
		e.ChildShards = st.children(sh)
		return e, wakers{}, nil
	}
	// Once caught up, continue after the newest record of the whole stream. As in AWS,
	// ContinuationSequenceNumber then need not belong to any record of this shard.
	if sub.next = next; res.MillisBehindLatest == 0 {
		sub.next = st.counter + 1
	}
	e.ContinuationSequenceNumber = new(sh.sequence(sub.next - 1))
	if sh.changed == nil {
		sh.changed = make(chan struct{})
	}
	return e, wakers{s.changed, sh.changed}, nil
}

func (st *stream) children(parent *shard) (out []childShard) {
	for _, sh := range st.shards {
		if sh.parent != parent.id() && sh.adjacent != parent.id() {
			continue
		}
		c := childShard{ShardId: sh.id(), ParentShards: []string{sh.parent}, HashKeyRange: sh.describe().HashKeyRange}
		if sh.adjacent != "" {
			c.ParentShards = append(c.ParentShards, sh.adjacent)
		}
		out = append(out, c)
	}
	return out
}
