package feed

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
)

// TestResentEvents applies a key change and further events, and checks whether the last event is skipped.
func TestResentEvents(t *testing.T) {
	at := func(previousCommit, transaction, lsn, micros int64, edits ...func(*changeEvent)) *changeEvent {
		e := &changeEvent{n: 1}
		e.Time, e.WAL = micros, ingest.WALPosition{Source: 1, PreviousCommit: previousCommit, Transaction: transaction, LSN: lsn}
		for _, edit := range edits {
			edit(e)
		}
		return e
	}
	changesKey := func(e *changeEvent) { e.order.changesKey = true }
	otherKey := func(e *changeEvent) { e.key = "other" }
	f := func(name string, want bool, events ...*changeEvent) {
		t.Helper()
		s, skipped := &sequencer{marks: &pb.ChangeMarks{}}, false
		for i, e := range append([]*changeEvent{at(50, 5, 60, 100, changesKey)}, events...) {
			if e.order.sent.IsZero() {
				e.order.sent = time.Unix(int64(10+i), 0)
			}
			m := s.marksOf(e)
			if skipped = m.supersedes(e) || m.hasForgotten(e); skipped {
				continue
			}
			if m.recordEvent(e); e.isHalf() {
				m.recordKeyChange(e)
			}
		}
		if skipped != want {
			t.Errorf("%s: skipped is %t", name, skipped)
		}
	}
	f("the key change itself", true, at(50, 5, 60, 100))
	f("earlier transaction", true, at(40, 4, 70, 100))
	f("earlier in the transaction", true, at(50, 5, 55, 100))
	f("commit times out of order", true, at(70, 6, 80, 99, changesKey), at(50, 5, 65, 100))
	f("lost event with a later commit time", true, at(40, 4, 70, 2100))
	f("another key", false, at(40, 4, 70, 100, otherKey))
	f("after the key change", false, at(70, 6, 80, 110), at(50, 5, 65, 100))
	f("interleaved transaction", false, at(70, 4, 45, 99))
	f("connector restart within a transaction", false, at(0, 5, 65, 100))
	f("failover", false, at(10, 1, 15, 2e6), at(20, 2, 25, 2e6))
	f("failover after a wrong clock", false, at(70, 6, 80, 1e12, changesKey), at(90, 7, 95, 101), at(10, 1, 15, 2e6))
	f("snapshot", false, at(0, 0, 0, 90))
	f("another connector", false, at(40, 4, 45, 90, func(e *changeEvent) { e.WAL.Source = 2 }))

	hoursLater := func(e *changeEvent) { e.order.sent = time.Unix(1e4, 0) }
	f("old key change", true, at(70, 6, 80, 1e10, hoursLater), at(40, 4, 45, 90, otherKey))
	f("backlog", false, at(70, 6, 80, 1e10), at(40, 4, 45, 90, otherKey))
	f("outage", false, at(70, 6, 80, 110, hoursLater), at(40, 4, 45, 90, otherKey))
}
