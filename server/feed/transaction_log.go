package feed

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"strings"
	"unicode"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/ingest/decode"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// transactionLog matches change events with Debezium's transaction topic. That topic has an END record for
// each transaction, in commit order, which states the number of events for each source table. The log only
// decides where units end. It never drops or reorders events.
//
// An END record is queued as a changeEvent without rows, whose Ordinal is the number of events for this table.
type transactionLog struct {
	awaited   *changeEvent                // the first queued END record, if some of its events are missing
	passed    *changeEvent                // the latest END record that was added to a unit, or nil
	open      map[string]*openTransaction // the transactions with released events whose END record has not passed
	completed map[string]bool             // recent transactions, which the connector may resend
	reported  bool                        // a loss has been reported, and no transaction was complete since
}

type openTransaction struct {
	ordinals roaring.Bitmap // a set, so that a resent event counts once
	last     sourceTime     // of the latest event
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
	t.last = e.sourceTime()
	return t.ordinals.CheckedAdd(e.Ordinal)
}

// hasAllEvents reports whether the events that an END record announces have been released.
func (l *transactionLog) hasAllEvents(end *changeEvent) bool {
	t := l.open[end.Transaction]
	return end.Ordinal == 0 || l.completed[end.Transaction] || t != nil && t.ordinals.GetCardinality() >= uint64(end.Ordinal)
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
	e := &queue[0]
	if e.Ordinal == 0 && l.open[e.Transaction] != nil {
		return false, errTopicName
	}
	if !l.hasAllEvents(e) {
		if l.awaited == nil {
			l.awaited = e
			s.f.waits.update(waitForTransaction,
				fmt.Errorf("transaction %s is waiting for some of its %d events; check that the connector is running", e.Transaction, e.Ordinal))
		}
		return false, nil
	}
	if s.add(s.pop(e.lane), false); e.Transaction == "" {
		return true, nil
	}
	if len(l.completed) >= maxTrackedKeys {
		clear(l.completed)
	}
	if l.open[e.Transaction] != nil {
		l.completed[e.Transaction], l.reported = true, false
	}
	delete(l.open, e.Transaction)
	l.awaited, l.passed, s.unit.end = nil, e, e.endPosition()
	s.f.waits.end(waitForTransaction)
	return true, s.endTransaction()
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
	return decode.New(cfg.Decoder, &schema.Schema{Name: "transaction", Fields: []schema.Field{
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
		if e.n, e.Change = 0, (ingest.Change{}); !isEnd {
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
