package feed

import (
	"cmp"
	"hash/maphash"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// After a crash, a connector resends every event since its last checkpoint. Applying complete rows again
// ends in the same table. PostgreSQL's events omit values, though, and a repeated key change would take them
// from whichever row has the old key by now. The sequencer therefore skips resent events, but only once the
// table has had such a key change. Until then, applying them again is safer than trusting their positions.
//
// A crash can lose the last events of some partitions and not of others, so each partition has its own
// mark, which is committed with its offset. The sequencer also remembers the marks of recent keys, because
// a resent event is in another partition if the stream has gained some in between.

// compareToMark returns -1 if the source logged e before the event of mark m, and 0 if both have the same
// position. It returns +1 if e is later, or if their positions are not comparable. m may be nil.
func (e *changeEvent) compareToMark(m *pb.ChangeMark) int {
	switch w := e.WAL; {
	case w.LSN == 0 || m.GetLsn() == 0 || w.Source != m.Source:
		return +1
	case e.Time > m.MaxCommitMicros: // after a failover or a restore, new events can have lower positions
		return +1
	case w.Transaction == m.Transaction: // PreviousCommit is the connector's own state, which a restart may change
		return cmp.Compare(w.LSN, m.Lsn)
	default:
		return cmp.Or(cmp.Compare(w.PreviousCommit, m.PreviousCommit), cmp.Compare(w.LSN, m.Lsn))
	}
}

// hasPassed reports whether the lane's partition has had e before, if e belongs to that partition.
//
// An event at the mark's own position may be new, because the rows of a COPY share one. Repeating it is
// harmless, since no later event of its key has been applied. That does not hold for a TRUNCATE.
func (l *lane) hasPassed(e *changeEvent) bool {
	order := e.compareToMark(l.mark)
	return (order < 0 || order == 0 && e.Op == ingest.ChangeTruncate) &&
		!e.followsGap && e.Time > l.mark.CompleteAfterMicros && e.order.sent.UnixMicro() > l.mark.SentMicros
}

// isResent reports whether e, which has rows, has been applied before.
func (s *sequencer) isResent(e *changeEvent) bool {
	if !s.changedKey.Load() {
		return false
	}
	switch e.Op {
	case ingest.ChangeTombstone:
		return e.lane.mark.GetSkippedDelete()
	case ingest.ChangeTruncate: // it has no key, so it may have been lost on its way to any partition
		return !slices.ContainsFunc(s.openLanes(), func(l *lane) bool { return !l.hasPassed(e) })
	}
	if m := s.recent[e.key].mark; m != nil && e.n == 1 {
		// If a crash lost only the delete of a key change, the insert was rejected and can succeed now.
		if order := e.compareToMark(m); order != 0 || s.completesKeyChange(e) {
			return order < 0 && !s.isFirstCopy(e)
		}
	}
	return e.lane.hasPassed(e) && !s.isFirstCopy(e)
}

// maxTrackedEvents bounds the memory of sequencer.seen.
const maxTrackedEvents = 4 * maxTrackedKeys

var fingerprintSeed = maphash.MakeSeed()

// fingerprint identifies an event and its copies within this process.
func (e *changeEvent) fingerprint() uint64 {
	type identity struct {
		key              string
		transaction, lsn int64
	}
	return maphash.Comparable(fingerprintSeed, identity{e.key, e.WAL.Transaction, e.WAL.LSN})
}

// isFirstCopy reports whether the sequencer is sure that it has not received e before, and that no later
// TRUNCATE has made e obsolete. A mark alone cannot tell: a producer can lose one record, such as an
// oversized one, and deliver later ones.
func (s *sequencer) isFirstCopy(e *changeEvent) bool {
	if s.seen[e.fingerprint()] || e.compareToMark(s.truncated) <= 0 {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.lanes {
		if e.compareToMark(l.forgotten) <= 0 {
			return false
		}
	}
	return true
}

// unconfirmedCopy returns the rejection of an event that counts as resent only because of its position.
// The event is new if its first copy was lost, so skipping it must leave a trace.
func (e *changeEvent) unconfirmedCopy() writelog.RejectedRecords {
	const reason = "the event was skipped because later changes have been applied, and the server cannot confirm that it is a resent copy; " +
		"take an incremental snapshot if the connector may have lost records"
	return writelog.RejectedRecords{Count: 1, List: []segment.RowError{
		{Partition: e.lane.at.Partition, Offset: e.format(e.offset), Time: e.order.sent.UnixMicro(), Reason: reason},
	}}
}

// mayBeResent reports whether e could be a copy of an event that the sequencer has applied and forgotten.
// Such an event must not take values from another key's row.
func (s *sequencer) mayBeResent(e *changeEvent) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, l := range s.lanes {
		if m := l.forgotten; e.compareToMark(m) < 0 && e.order.sent.Sub(time.UnixMicro(m.SentMicros)) > reorderWindow {
			return true
		}
	}
	return false
}

// noteRecord updates what the lane's mark says about the partition's records, whether or not e is applied.
func (l *lane) noteRecord(e *changeEvent, resent bool) {
	skippedDelete := resent && e.Op == ingest.ChangeDelete
	if skippedDelete == l.mark.GetSkippedDelete() && !e.followsGap {
		return
	}
	l.mark = proto.CloneOf(cmp.Or(l.mark, &pb.ChangeMark{}))
	if l.mark.SkippedDelete = skippedDelete; e.followsGap {
		l.mark.CompleteAfterMicros = max(l.mark.CompleteAfterMicros, e.Time)
	}
}

// noteKeyChange records, in the commit of e, that e takes omitted values from the row of another key.
func (s *sequencer) noteKeyChange(e *changeEvent) {
	if s.changedKey.Store(true); e.mark != nil && !e.mark.ChangedKey {
		e.mark = proto.CloneOf(e.mark)
		e.mark.ChangedKey, e.lane.mark = true, e.mark
	}
}

// markAfter returns the mark that replaces m once e is applied. m may be nil.
func (e *changeEvent) markAfter(m *pb.ChangeMark) *pb.ChangeMark {
	w := e.WAL
	if w.Source == 0 {
		return m
	}
	next := &pb.ChangeMark{
		Source: w.Source, PreviousCommit: w.PreviousCommit, Transaction: w.Transaction, Lsn: w.LSN, MaxCommitMicros: e.Time,
		SentMicros: e.order.sent.UnixMicro(), CompleteAfterMicros: m.GetCompleteAfterMicros(), SkippedDelete: m.GetSkippedDelete(),
		ChangedKey: m.GetChangedKey(),
	}
	// Concurrent transactions do not commit exactly in the order of their timestamps. A large step back
	// means that the source's clock was corrected.
	if m.GetLsn() != 0 && m.Source == w.Source && m.MaxCommitMicros-e.Time < maxClockSkew.Microseconds() {
		next.MaxCommitMicros = max(e.Time, m.MaxCommitMicros)
	}
	return next
}
