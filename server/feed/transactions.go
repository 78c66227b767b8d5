package feed

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
)

// The sequencer ends a unit only between two transactions of the source. With a transaction topic, it knows
// when a transaction is complete (see transactionLog). Otherwise a transaction ends when the merged order
// continues with another one, or when all partitions have been quiet.

// quietPeriod is how long all partitions must have had no record for a transaction to count as ended.
const quietPeriod = time.Second

// betweenTransactions reports whether the released events are whole transactions.
func (s *sequencer) betweenTransactions() bool { return !s.uncounted && len(s.log.open) == 0 }

// beginEvent ends the unit if e, the next event of the merged order, begins another transaction. It returns
// false if e must wait for the transaction topic.
func (s *sequencer) beginEvent(e *changeEvent) (ready bool, err error) {
	counted := s.counts(e)
	if counted && !topicHolds(s.f.table.Config.Stream.Topic, e.Table) {
		return false, errTopicName
	}
	continues := e.Transaction != "" && e.Transaction == s.transaction || e.Op == ingest.ChangeTombstone || s.completesKeyChange(e)
	// An event without rows or a transaction, such as the filtered half of a key change, proves nothing.
	continues = continues || e.n == 0 && e.Transaction == ""
	// While the connector resends events, the table mixes old and new rows.
	resent := e.rewinds(s.marksOf(e).GetLatest()) || counted && s.log.knows(e.Transaction)
	if counted && resent && !s.log.knows(e.Transaction) && s.wasCommitted(e) { // its END record may be committed too
		s.log.completed[e.Transaction] = true
	}
	// A commit must include the END records of resent events, or the next session would wait for those events.
	if !continues && !resent && !s.awaitsEnd(e) {
		s.uncounted = false
		s.releaseHeld(nil)
		if s.skipLostRecords(e) {
			s.wake()
			return false, nil
		}
		if !s.mayDeferBoundary(e) {
			err = s.endTransaction()
		}
	}
	if s.awaitsEnd(e) {
		s.f.waits.begin(waitForTransaction, func() error {
			return fmt.Errorf("transaction %s is waiting for its END record in the transaction topic; check that the connector is running", e.Transaction)
		})
		return false, err
	}
	return true, err
}

// wasCommitted reports whether e is resent from before the table's latest commit, or belongs to its last transaction.
func (s *sequencer) wasCommitted(e *changeEvent) bool {
	return slices.ContainsFunc(s.f.state().StreamState().GetChangeMarks().GetSources(), func(m *pb.SourceMarks) bool {
		return m.Source == e.WAL.Source && e.rewinds(m.Latest) || e.endsBefore(m.Latest) ||
			e.Transaction == strconv.FormatInt(m.Latest.GetTransaction(), 10)
	})
}

// mayDeferBoundary reports whether the transaction that begins with e may join the unit. A backlog of small
// transactions would otherwise cost a part each.
func (s *sequencer) mayDeferBoundary(e *changeEvent) bool {
	return len(s.f.feeders) == 1 && !s.counts(e) && e.Op != ingest.ChangeTruncate &&
		s.unit.rows+s.part.n < min(s.f.commitRows(), minBlockRows) && time.Since(s.submitted) < pollInterval
}

// counts reports whether the transaction topic accounts for e.
func (s *sequencer) counts(e *changeEvent) bool {
	return e.Ordinal > 0 && s.f.table.Config.Stream.Commits.TransactionTopic != ""
}

// trackTransaction records that e is released.
func (s *sequencer) trackTransaction(e *changeEvent) {
	if e.Transaction == "" {
		return
	}
	if s.transaction = e.Transaction; e.arrived.After(s.lastArrival) {
		s.lastArrival = e.arrived
	}
	latest := s.marksOf(e).GetLatest()
	s.rewound = s.counts(e) && e.rewinds(latest) && e.compareToMark(latest) < 0
	if !s.counts(e) || !s.log.count(e) || s.rewound {
		s.uncounted = true
	}
	if s.f.table.Config.Stream.Commits.TransactionTopic == "" {
		s.unit.end = e.endPosition()
	}
}

// endPosition returns the value of microBatch.end for a unit that e ends.
func (e *changeEvent) endPosition() *pb.StreamPosition {
	return &pb.StreamPosition{Partition: e.lane.at.Partition, Stream: e.lane.at.Stream, Offset: []byte(e.offset)}
}

// endIfQuiet is called when no event is queued. It reports whether that has ended a transaction.
func (s *sequencer) endIfQuiet() (progressed bool, err error) {
	if witness := s.lossWitness(); witness != nil {
		if quiet, err := s.isQuietSince(witness.arrived); err != nil || quiet && s.skipLostRecords(witness) {
			return true, err
		}
	}
	resentEndIsQueued := s.log.completed[s.log.current]
	if !s.uncounted || resentEndIsQueued || s.rewound && time.Since(s.lastArrival) < lossTimeout {
		return false, nil
	}
	quiet, err := s.isQuietSince(s.lastArrival)
	s.uncounted = !quiet
	return quiet, err
}

// isQuietSince reports whether all events have been released that the stream had quietPeriod after t. An
// unreachable or lagging partition is not quiet.
func (s *sequencer) isQuietSince(t time.Time) (bool, error) {
	if time.Since(t) < quietPeriod {
		return false, nil
	}
	settled, err := s.hasReadPast(t.Add(quietPeriod - reorderWindow))
	return settled && s.first() == nil, err
}

// endTransaction submits the unit with all released events, unless they include a part of a transaction.
func (s *sequencer) endTransaction() error {
	if !s.betweenTransactions() {
		return nil
	}
	s.releaseHeld(nil)
	return s.flush()
}

// protectPast keeps a snapshot row from overwriting valid time that changes have already described. A connector
// may stamp such a row with 0 or with an old time. The row is then valid from when the connector sent it.
func (s *sequencer) protectPast(e *changeEvent) {
	if !s.f.table.Model().KeepsHistory() || s.f.rules.from < 0 || e.Op == ingest.ChangeTruncate {
		return
	}
	marks, from := s.changeMarks(), &e.rows.Cols[s.f.rules.from].Int64s[e.first]
	if !e.Snapshot {
		marks.LatestChangeMicros = max(marks.LatestChangeMicros, *from)
	} else if *from <= marks.LatestChangeMicros {
		*from = max(e.order.sent.UnixMicro(), marks.LatestChangeMicros)
	}
}
