package feed

import (
	"cmp"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/server/writelog"
)

// After a crash, a connector resends every event since its last checkpoint. Applying them again ends in the
// same table, with one exception: a PostgreSQL key change that omits values would take them from whichever
// row has the old key by now. Each commit therefore records the recent key changes of that kind
// (pb.ChangeMarks), and the sequencer skips the events of their keys up to the change. The rule depends on
// neither the partition of a copy nor the memory of a feeder.

// Every commit carries the recorded key changes, so their number and age are limited. Kafka Connect
// takes a checkpoint every minute by default.
const (
	maxKeyChanges   = 256
	maxKeyChangeAge = time.Hour
)

// maxSources limits the connectors that have marks. Any producer can claim to be a new connector.
const maxSources = 1024

// maxCommitTimeInversion is how far a transaction's commit time can exceed that of a transaction that follows
// it in the log. PostgreSQL reads the clock before it writes the commit record. A mark covers the commit times
// of the events that were applied, but not of those whose first copy was lost. A failover takes longer.
const maxCommitTimeInversion = time.Second

// mark returns the position of e.
func (e *changeEvent) mark() *pb.ChangeMark {
	w := e.WAL
	return &pb.ChangeMark{PreviousCommit: w.PreviousCommit, Transaction: w.Transaction, Lsn: w.LSN, CommitMicros: e.Time, SentMicros: e.order.sent.UnixMicro()}
}

// compareToMark returns -1 if the source logged e before the event of mark m, and 0 if both have the same
// position. It returns +1 if e is later, or if their positions are not comparable. m may be nil.
func (e *changeEvent) compareToMark(m *pb.ChangeMark) int {
	switch w := e.WAL; {
	case w.LSN == 0 || m == nil:
		return +1
	case e.Time-m.CommitMicros > maxCommitTimeInversion.Microseconds(): // after a failover or a restore, new events can have lower positions
		return +1
	case w.Transaction == m.Transaction: // PreviousCommit is the connector's own state, which a restart may change
		return cmp.Compare(w.LSN, m.Lsn)
	default:
		return cmp.Or(cmp.Compare(w.PreviousCommit, m.PreviousCommit), cmp.Compare(w.LSN, m.Lsn))
	}
}

// rewinds reports whether the connector went back to send e after it had sent the event of mark m.
func (e *changeEvent) rewinds(m *pb.ChangeMark) bool {
	return e.compareToMark(m) <= 0 && e.order.sent.Sub(time.UnixMicro(m.SentMicros)) > reorderWindow
}

// endsBefore reports whether e is the END record of a transaction that committed before the event at position m, which
// may be nil. Debezium 3 can resend such a record without all the events that it counts, so they must not be awaited.
func (e *changeEvent) endsBefore(m *pb.ChangeMark) bool {
	return e.commitLSN != 0 && e.commitLSN <= m.GetPreviousCommit() && e.Time-m.GetCommitMicros() <= maxCommitTimeInversion.Microseconds()
}

// sourceMarks maintains the marks of one connector.
type sourceMarks struct{ *pb.SourceMarks }

// changeMarks returns the table's marks. From then on, every commit carries them.
func (s *sequencer) changeMarks() *pb.ChangeMarks {
	if s.marks == nil {
		s.marks = proto.CloneOf(cmp.Or(s.f.state().StreamState().GetChangeMarks(), &pb.ChangeMarks{}))
	}
	return s.marks
}

// marksOf returns the marks of the connector that sent e. If e has no WAL position, they are empty and are
// not committed.
func (s *sequencer) marksOf(e *changeEvent) sourceMarks {
	if e.WAL.LSN == 0 {
		return sourceMarks{}
	}
	i := slices.IndexFunc(s.changeMarks().Sources, func(m *pb.SourceMarks) bool { return m.Source == e.WAL.Source })
	if i < 0 {
		if len(s.marks.Sources) >= maxSources {
			s.forgetQuietestSource()
		}
		i, s.marks.Sources = len(s.marks.Sources), append(s.marks.Sources, &pb.SourceMarks{Source: e.WAL.Source})
	}
	return sourceMarks{s.marks.Sources[i]}
}

// forgetQuietestSource drops the marks of the connector that has been silent for the longest time.
func (s *sequencer) forgetQuietestSource() {
	quietest := slices.MinFunc(s.marks.Sources, func(a, b *pb.SourceMarks) int {
		return cmp.Compare(a.GetLatest().GetSentMicros(), b.GetLatest().GetSentMicros())
	})
	sourceMarks{quietest}.reset(nil)
	s.marks.Sources = slices.DeleteFunc(s.marks.Sources, func(m *pb.SourceMarks) bool { return m == quietest })
}

// supersedes reports whether a TRUNCATE or a key change that is not earlier than e has replaced its row.
func (m sourceMarks) supersedes(e *changeEvent) bool {
	if e.compareToMark(m.GetLatest()) > 0 {
		return false
	}
	key := xxhash.Sum64String(e.key)
	return e.compareToMark(m.Truncated) <= 0 || e.Op != ingest.ChangeTruncate && slices.ContainsFunc(m.KeyChanges, func(c *pb.ChangeMark) bool {
		return slices.Contains(c.Keys, key) && e.compareToMark(c) <= 0
	})
}

// hasForgotten reports whether e is resent from before a key change whose keys are no longer recorded.
// Applying e could overwrite the only copy of the values that this key change omits.
func (m sourceMarks) hasForgotten(e *changeEvent) bool {
	return e.Op != ingest.ChangeTruncate && e.rewinds(m.GetForgotten())
}

// forgottenReport returns the rejection of the first of a series of events for which hasForgotten is true.
func (e *changeEvent) forgottenReport() writelog.RejectedRecords {
	const reason = "the connector resends events from before the recorded key changes, and they are skipped from here on; " +
		"take an incremental snapshot if some of them had never reached the stream"
	return e.rejection(reason)
}

// recordEvent records that e is applied.
func (m sourceMarks) recordEvent(e *changeEvent) {
	if m.SourceMarks == nil || e.compareToMark(m.Latest) <= 0 {
		return
	}
	// Concurrent transactions do not commit exactly in the order of their timestamps. A large step back
	// means that the source's clock was corrected, and the marks would take a failover for a resend.
	if m.Latest.GetCommitMicros()-e.Time > maxClockSkew.Microseconds() {
		m.reset(nil)
	}
	m.Latest = m.markOf(e)
	for len(m.KeyChanges) > 0 {
		// The commit time alone advances too fast in a backlog, and the record timestamp in an outage.
		oldest := m.KeyChanges[0]
		age := min(m.Latest.CommitMicros-oldest.CommitMicros, m.Latest.SentMicros-oldest.SentMicros)
		if len(m.KeyChanges) <= maxKeyChanges && age <= maxKeyChangeAge.Microseconds() {
			break
		}
		m.Forgotten, m.KeyChanges, oldest.Keys = oldest, m.KeyChanges[1:], nil
	}
}

// recordKeyChange records that the given halves of a key change are applied, and must not be repeated.
func (m sourceMarks) recordKeyChange(halves ...*changeEvent) {
	if m.SourceMarks == nil {
		return
	}
	change, at := m.markOf(halves[0]), len(m.KeyChanges)
	for _, e := range halves {
		change.Keys = append(change.Keys, xxhash.Sum64String(e.key))
	}
	for at > 0 && halves[0].compareToMark(m.KeyChanges[at-1]) < 0 { // a crash had lost this change
		at--
	}
	m.KeyChanges = slices.Insert(m.KeyChanges, at, change)
}

// recordTruncate records that the TRUNCATE e is applied. If a crash had lost it, the connector resends all
// later events too, and they must be applied again.
func (m sourceMarks) recordTruncate(e *changeEvent) {
	if m.SourceMarks != nil {
		m.reset(m.markOf(e))
	}
}

func (m sourceMarks) reset(truncated *pb.ChangeMark) {
	for _, change := range m.KeyChanges {
		change.Keys = nil // lets sequencer.carryTo free its values
	}
	m.Latest, m.Truncated, m.Forgotten, m.KeyChanges = truncated, truncated, nil, nil
}

// markOf returns a mark that covers e and all earlier events that are applied.
func (m sourceMarks) markOf(e *changeEvent) *pb.ChangeMark {
	mark := e.mark()
	mark.CommitMicros = max(e.Time, m.Latest.GetCommitMicros())
	return mark
}
