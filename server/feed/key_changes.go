package feed

import (
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// Debezium sends a change of the primary key as a delete and an insert with the same position, and marks
// both with a header. A crash of the connector can lose either half. The delete alone would discard the
// values that the insert omits, so a half waits for the other one. If the connector goes back instead, it
// sends both again, and the sequencer drops what the partition has received since the lone half. Nothing is
// committed during the wait, so a new feeder comes to the same decision.

// lossTimeout is how far the connector must have moved on before a missing record counts as lost. Retention,
// compaction or a filter has then removed it.
const lossTimeout = time.Minute

// sourceTime holds when the source committed an event and when the connector sent it, in Unix µs.
type sourceTime struct{ committed, sent int64 }

func (e *changeEvent) sourceTime() sourceTime { return sourceTime{e.Time, e.order.sent.UnixMicro()} }

// isLongAfter reports whether both clocks have advanced by lossTimeout. One alone also does in a backlog or an outage.
func (t sourceTime) isLongAfter(o sourceTime) bool {
	return min(t.committed-o.committed, t.sent-o.sent) > lossTimeout.Microseconds()
}

// hasKeyChangeHeader reports whether Debezium has marked r as part of a key change.
func hasKeyChangeHeader(r *ingest.Record) bool {
	return r.Meta != nil && slices.ContainsFunc(r.Meta.Headers, func(h ingest.Header) bool {
		return h.Key == "__debezium.newkey" || h.Key == "__debezium.oldkey"
	})
}

// isHalf reports whether e is known to be one half of a key change in PostgreSQL.
func (e *changeEvent) isHalf() bool { return e.order.changesKey && e.WAL.LSN != 0 }

// needsOrder reports whether e must wait for its turn. A half without rows does, so that the other half finds it.
// So does any event of a transaction, so that tables with different filters find the same boundaries.
func (e *changeEvent) needsOrder() bool { return e.n > 0 || e.isHalf() || e.Transaction != "" }

// awaitsOtherHalf reports whether e, the first event of all lanes, must wait. It may instead drop the rows
// of e in its queue, or set s.insertLane.
func (s *sequencer) awaitsOtherHalf(e *changeEvent) bool {
	if !e.isHalf() || s.completesKeyChange(e) || e.Op == ingest.ChangeInsert && len(e.Unchanged) == 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	insert := s.queuedInsert(e)
	if insert == nil || insert.order.sent.Sub(e.order.sent) > reorderWindow { // a later insert may be a copy
		resent, movedOn := s.lookAhead(e)
		switch {
		case resent != nil && e.lane.hasReached(resent):
			e.lane.dropSentBefore(resent.order.sent.Add(-reorderWindow))
			return false
		case !e.lane.hasReached(insert) && !e.lane.hasReached(movedOn) && !s.cannotReadOn(e.lane):
			return true
		}
	}
	if insert != nil {
		s.insertLane = insert.lane
	}
	return false
}

// cannotReadOn reports whether full queues keep the half at the head of l from ever seeing the events that
// would end its wait. The caller holds s.mu.
func (s *sequencer) cannotReadOn(l *lane) bool {
	h := s.f.waits[waitForOtherHalf].Load()
	return s.cannotGrow(l) || h != nil && l.drainedAt.Sub(h.since) > lossTimeout && slices.ContainsFunc(s.ordered, s.cannotGrow)
}

// eventBeforeInsert returns the head of another lane if the second half of e is queued behind it, or nil.
// Such an event, for example a snapshot row of the same millisecond, must not separate the halves. e may
// be nil. The caller holds s.mu.
func (s *sequencer) eventBeforeInsert(e *changeEvent) *changeEvent {
	if e == nil || !e.isHalf() || !e.order.deletes {
		return nil
	}
	for _, l := range s.ordered {
		for i := 0; i < len(l.queue) && l.queue[i].order.sent.Sub(e.order.sent) <= reorderWindow; i++ {
			if x := &l.queue[i]; x.isHalf() {
				if i > 0 && x.Op == ingest.ChangeInsert && x.WAL == e.WAL {
					return &l.queue[0]
				}
				break
			}
		}
	}
	return nil
}

// mayChangeKey reports whether e, which omits values, may be the insert of a key change. Otherwise the
// source row just contains the text of Debezium's placeholder, which must not pause the table. Only Kafka
// carries headers, and a transform can remove them, which matters only after a crash of the connector.
func (e *changeEvent) mayChangeKey(streamKind string) bool {
	return e.order.changesKey || e.Op == ingest.ChangeInsert && (streamKind != "kafka" || e.resent)
}

// queuedInsert returns the second half of the delete e, if it is next in its lane. The caller holds s.mu.
func (s *sequencer) queuedInsert(e *changeEvent) *changeEvent {
	for _, l := range s.ordered {
		queue := l.queue
		if l == e.lane {
			queue = queue[1:]
		}
		i := slices.IndexFunc(queue, func(x changeEvent) bool { return x.n > 0 || x.isHalf() })
		if i >= 0 && e.order.deletes && queue[i].Op == ingest.ChangeInsert && queue[i].WAL == e.WAL {
			return &queue[i]
		}
	}
	return nil
}

// lookAhead searches the queues for an event that proves that the connector sends e again, and for one that
// shows that the connector has long moved on. The caller holds s.mu.
func (s *sequencer) lookAhead(e *changeEvent) (resent, movedOn *changeEvent) {
	mark := e.mark()
	for _, l := range s.ordered {
		for i := range l.queue {
			x := &l.queue[i]
			switch order := x.compareToMark(mark); {
			case x.WAL.Source != e.WAL.Source:
			// An earlier event in another partition proves nothing, because it may just be late.
			case x.rewinds(mark) && (order < 0 && l == e.lane || order == 0 && x.Op == e.Op):
				return x, nil
			case movedOn == nil && order > 0 && x.sourceTime().isLongAfter(e.sourceTime()):
				movedOn = x
			}
		}
	}
	return nil, movedOn
}

// hasReached reports whether the lane has queued its records up to the time of e, which may be nil.
func (l *lane) hasReached(e *changeEvent) bool {
	return e != nil && (l.closed || l.drainedAt.After(e.arrived.Add(reorderWindow)) ||
		slices.ContainsFunc(l.queue, func(x changeEvent) bool { return !x.order.sent.Before(e.order.sent) }))
}

// dropSentBefore removes the rows of the first queued event, and of its connector's other events before a time.
func (l *lane) dropSentBefore(t time.Time) {
	for i := range l.queue {
		if e := &l.queue[i]; e.WAL.LSN != 0 && e.WAL.Source == l.queue[0].WAL.Source && e.order.sent.Before(t) {
			e.n, e.Transaction, e.order.changesKey, e.rejected = 0, "", false, writelog.RejectedRecords{}
		}
	}
}

// completesKeyChange reports whether e inserts the row that the held event deletes.
func (s *sequencer) completesKeyChange(e *changeEvent) bool {
	switch {
	case len(s.held) == 0 || e.Op != ingest.ChangeInsert:
		return false
	case e.isHalf():
		return e.WAL == s.held[0].WAL
	case len(e.Unchanged) == 0 || s.held[0].resent:
		// Without the header, the first copy of the delete has not waited, and another row may have its key now.
		return false
	}
	return e.Position == s.held[0].Position && (e.Position != "" || s.f.partitionCount.Load() == 1)
}
