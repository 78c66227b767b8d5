package feed

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/server/transform"
)

// transactionLog matches change events with Debezium's transaction topic. That topic has an END record for
// each transaction, in commit order, which states the number of events for each source table. The log only
// decides where units end. It never drops or reorders events.
//
// Debezium 2, when it resumes within a transaction, sends another BEGIN record and counts from 1 again. Its END record
// then omits the events before the checkpoint, so an END record also waits for the events that the stream already has.
// Debezium 3 continues the count instead.
//
// BEGIN and END records are queued as changeEvents without rows. Ordinal is the number of events for this table.
type transactionLog struct {
	current   string                      // the transaction of the first queued END record
	awaited   *changeEvent                // that record, if some of the events that it counts are missing
	passed    *changeEvent                // the latest END record that was added to a unit, or nil
	attempts  map[string][]attempt        // by transaction, until its END record has passed
	indexed   int                         // number of queued records that attempts reflects
	open      map[string]*openTransaction // the transactions with released events whose END record has not passed
	completed map[string]bool             // recent transactions, which the connector may resend
	reported  bool                        // a loss has been reported, and no transaction was complete since
}

// attempt is one try of the connector to send a transaction or its remainder.
type attempt struct {
	since time.Time    // its events were sent later; zero for the first attempt
	end   *changeEvent // its END record, or nil
}

type openTransaction struct {
	bursts []*burst
	last   sourceTime // of the latest event
}

// burst holds events that were sent without a pause, and so belong to one attempt.
type burst struct {
	ordinals roaring.Bitmap // a set, so that a repeated event counts once
	lastSent time.Time
}

// transactionPartition is the table's number for the only partition of the transaction topic.
const transactionPartition = schema.TopicPartitions

var errTopicName = errors.New("stream.transaction_topic requires a topic whose name ends with the schema and name of its only source table")

func (l *transactionLog) knows(id string) bool { return l.completed[id] || l.open[id] != nil }

// count records an event, and reports whether this is its first copy.
func (l *transactionLog) count(e *changeEvent) bool {
	if l.completed[e.Transaction] {
		return false
	}
	t := l.open[e.Transaction]
	if t == nil {
		t = &openTransaction{}
		l.open[e.Transaction] = t
	}
	if n := len(t.bursts); n == 0 || e.order.sent.Sub(t.bursts[n-1].lastSent) > reorderWindow {
		t.bursts = append(t.bursts, &burst{})
	}
	repeated := slices.ContainsFunc(t.bursts, func(b *burst) bool { return b.ordinals.Contains(e.Ordinal) })
	b := t.bursts[len(t.bursts)-1]
	b.ordinals.Add(e.Ordinal)
	t.last, b.lastSent = e.sourceTime(), e.order.sent
	return !repeated
}

// indexAttempts records the attempts that the new records of the queue describe.
func (l *transactionLog) indexAttempts(queue []changeEvent) {
	for ; l.indexed < len(queue); l.indexed++ {
		e := &queue[l.indexed]
		switch list := l.attempts[e.Transaction]; {
		case e.Transaction == "":
		case e.begins && len(list) == 0:
			l.attempts[e.Transaction] = []attempt{{}}
		case e.begins:
			l.attempts[e.Transaction] = append(list, attempt{since: e.order.sent.Add(-reorderWindow)})
		case len(list) == 0:
			l.attempts[e.Transaction] = []attempt{{end: e}}
		default:
			list[len(list)-1].end = e
		}
	}
}

// hasAllEvents reports whether all events have been released that some END record of a transaction counts.
func (l *transactionLog) hasAllEvents(id string) bool {
	list, t := l.attempts[id], cmp.Or(l.open[id], &openTransaction{})
	for i, a := range list {
		var ordinals roaring.Bitmap
		for _, b := range t.bursts {
			if b.lastSent.After(a.since) && (i+1 == len(list) || !b.lastSent.After(list[i+1].since)) {
				ordinals.Or(&b.ordinals)
			}
		}
		if a.end != nil && ordinals.GetCardinality() >= uint64(a.end.Ordinal) {
			return true
		}
	}
	return len(list) == 0 || l.completed[id] // an earlier END record has passed
}

// queuedEnds returns the queue of the transaction topic. Readers only append to it.
func (s *sequencer) queuedEnds() []changeEvent {
	if s.f.table.Config.Stream.Commits.TransactionTopic == "" {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if l := s.lanes[transactionPartition]; l != nil {
		return l.queue
	}
	return nil
}

// passEnd adds the next record of the transaction topic to the unit, unless it must wait for events.
func (s *sequencer) passEnd() (passed bool, err error) {
	queue, l := s.queuedEnds(), &s.log
	if len(queue) == 0 {
		return false, nil
	}
	l.indexAttempts(queue)
	e := &queue[0]
	isEnd := e.Transaction != "" && !e.begins
	if isEnd {
		if ended, err := s.hasEnded(e); !ended {
			return false, err
		}
	}
	l.indexed--
	if s.add(s.pop(e.lane), false); !isEnd {
		return true, nil
	}
	if len(l.completed) >= maxTrackedKeys {
		clear(l.completed)
	}
	if l.open[e.Transaction] != nil {
		l.completed[e.Transaction], l.reported = true, false
	}
	delete(l.open, e.Transaction)
	delete(l.attempts, e.Transaction)
	l.current, l.passed, s.unit.end = "", e, e.endPosition()
	s.f.waits.end(waitForTransaction)
	return true, s.endTransaction()
}

// hasEnded reports whether all events have been released that belong before an END record.
func (s *sequencer) hasEnded(end *changeEvent) (bool, error) {
	l, next := &s.log, s.first()
	l.current = end.Transaction
	if next != nil && (!next.needsOrder() || next.Transaction == l.current) {
		l.awaited = nil // the events of later transactions must wait for the next check
		return false, nil
	}
	if !l.hasAllEvents(l.current) && (l.knows(l.current) || !s.wasCommitted(end)) {
		if l.awaited == nil {
			l.awaited = end
			s.f.waits.update(waitForTransaction,
				fmt.Errorf("transaction %s is waiting for some of its %d events; check that the connector is running and does not flatten them", l.current, end.Ordinal))
		}
		return false, nil
	}
	l.awaited = nil
	if next != nil && !s.awaitsEnd(next) && !next.order.sent.After(end.order.sent) {
		return false, nil // events of the transaction may be queued behind this snapshot row or resent event
	}
	settled, err := s.isSettled(cmp.Or(next, end))
	return settled && s.first() == next, err
}

// awaitsEnd reports whether e must wait for the transaction topic. Every table first passes the earlier END
// records, so that a commit group can end a commit at each. If one of them lacks events, those may be behind e.
func (s *sequencer) awaitsEnd(e *changeEvent) bool {
	return s.counts(e) && s.log.awaited == nil && e.Transaction != s.log.current && !s.log.completed[e.Transaction]
}

// lossWitness returns a record of the transaction topic with which to call skipLostRecords while the table's own
// topic is idle, or nil.
func (s *sequencer) lossWitness() *changeEvent {
	if s.log.awaited == nil && len(s.log.open) > 0 {
		return s.log.passed
	}
	queue := s.queuedEnds()
	for i := 0; s.log.awaited != nil && i < len(queue); i++ {
		if queue[i].sourceTime().isLongAfter(s.log.awaited.sourceTime()) {
			return &queue[i]
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if end := s.log.awaited; end != nil && s.isFull(end.lane) { // the queue is too short to span lossTimeout
		later := end.order.sent.Add(2 * lossTimeout)
		return &changeEvent{Change: ingest.Change{Time: later.UnixMicro()}, order: eventOrder{sent: later}, arrived: later}
	}
	return nil
}

// skipLostRecords stops waiting for the events and END records that the connector has long moved on from. They
// have expired, or precede the table's start position. All events before next must have been released. It
// reports whether it has given up on any.
func (s *sequencer) skipLostRecords(next *changeEvent) bool {
	l, lost := &s.log, ""
	end := cmp.Or(l.awaited, l.passed)
	if end == nil {
		return false
	}
	maps.DeleteFunc(l.open, func(id string, t *openTransaction) bool {
		if id != end.Transaction && end.sourceTime().isLongAfter(t.last) {
			lost = id
		}
		return lost == id
	})
	if l.awaited != nil && next.Transaction != end.Transaction && next.sourceTime().isLongAfter(end.sourceTime()) {
		lost, l.completed[end.Transaction] = end.Transaction, true
		delete(l.open, lost)
	}
	if lost != "" && !l.reported {
		l.reported = true
		s.part.rejected.Add(end.rejection(fmt.Sprintf(
			"the stream lacks records of transaction %s, so it and the transactions up to the next complete one may be applied in part", lost)))
	}
	return lost != ""
}

// newEndDecoder returns a decoder for the records of a partition of the transaction topic.
func newEndDecoder(cfg *schema.StreamConfig, partition uint32) (ingest.Decoder, error) {
	if partition != transactionPartition {
		return nil, fmt.Errorf("transaction topic %s must have one partition, so that its records are in commit order", cfg.Commits.TransactionTopic)
	}
	return transform.NewPlainDecoder(cfg.Decoder, &schema.Schema{Name: "transaction", Fields: []schema.Field{
		{Name: "status", Type: schema.Text, NotNull: true},
		{Name: "id", Type: schema.Text, NotNull: true},
		{Name: "ts_ms", Type: schema.Int64},
		{Name: "data_collections", Type: schema.JSON},
	}}, decode.Options{Format: cfg.Format})
}

// endRecords returns an event for each record of b, which has been decoded by the result of newEndDecoder.
func (r *blockSink) endRecords(b *ingest.RawBatch) []changeEvent {
	events, cols := r.newEvents(b), r.out.Rows.Cols
	status, id, millis, collections := cols[0], cols[1], cols[2], cols[3]
	for i := range events {
		e, row := &events[i], events[i].first
		isEnd := e.n > 0 && string(status.Bytes(row)) == "END" && !collections.IsNull(row)
		e.begins = e.n > 0 && string(status.Bytes(row)) == "BEGIN"
		if e.n, e.Change = 0, (ingest.Change{}); e.begins {
			e.Transaction = decode.TransactionID(string(id.Bytes(row)))
		}
		if !isEnd {
			continue
		}
		var counts []struct {
			Name   string `json:"data_collection"`
			Events uint32 `json:"event_count"`
		}
		if err := json.Unmarshal(collections.Bytes(row), &counts); err != nil {
			r.out.Rejected = append(r.out.Rejected, ingest.Rejected{Record: i, Reason: "data_collections: " + err.Error()})
			continue
		}
		if e.Transaction, e.Time = decode.TransactionID(string(id.Bytes(row))), b.Records[i].Timestamp; !millis.IsNull(row) {
			e.Time = millis.Int64s[row] * 1000
		}
		if lsn, ok := strings.CutPrefix(string(id.Bytes(row)), e.Transaction+":"); ok {
			e.commitLSN, _ = strconv.ParseInt(lsn, 10, 64) // TransactionID has checked the digits
		}
		for _, c := range counts {
			if topicHolds(r.f.table.Config.Stream.Topic, c.Name) {
				e.Ordinal = c.Events
			}
		}
	}
	return events
}

// topicHolds reports whether Debezium's default naming sends the events of a source table to a topic.
func topicHolds(topic, table string) bool {
	return strings.HasSuffix("."+topic, "."+strings.Map(func(r rune) rune {
		if r < unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r) || r == '.' || r == '-') {
			return r
		}
		return '_'
	}, table))
}
