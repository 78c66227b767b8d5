package feed

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/ingest"
)

// TestResentEvents passes events through one partition, with a new feeder for each, and checks whether the
// last one counts as resent.
func TestResentEvents(t *testing.T) {
	at := func(previousCommit, transaction, lsn, micros int64, edits ...func(*changeEvent)) *changeEvent {
		e := &changeEvent{n: 1}
		e.Time, e.WAL = micros, ingest.WALPosition{Source: 1, PreviousCommit: previousCommit, Transaction: transaction, LSN: lsn}
		for _, edit := range edits {
			edit(e)
		}
		return e
	}
	changedKey := true
	f := func(name string, want bool, events ...*changeEvent) {
		t.Helper()
		l, resent := &lane{}, false
		for i, e := range append([]*changeEvent{at(50, 5, 60, 100)}, events...) {
			s := newSequencer(nil)
			s.changedKey.Store(changedKey)
			s.lanes[0], l.forgotten = l, l.mark
			if e.lane = l; e.order.sent.IsZero() {
				e.order.sent = time.Unix(int64(10+i), 0)
			}
			resent = s.isResent(e)
			if l.noteRecord(e, resent); !resent {
				s.recordApplied(e)
			}
		}
		if resent != want {
			t.Errorf("%s: resent is %t", name, resent)
		}
	}
	deletes := func(e *changeEvent) { e.Op = ingest.ChangeDelete }
	tombstone := func() *changeEvent { return &changeEvent{Change: ingest.Change{Op: ingest.ChangeTombstone}, n: 1} }

	f("earlier transaction", true, at(40, 4, 70, 100))
	f("earlier in the transaction", true, at(50, 5, 55, 100))
	f("commit times out of order", true, at(70, 6, 80, 99), at(50, 5, 60, 100))
	f("tombstone of a resent delete", true, at(40, 4, 45, 90, deletes), tombstone())
	f("later tombstone", false, at(40, 4, 45, 90, deletes), tombstone(), tombstone())
	f("interleaved transaction", false, at(70, 4, 45, 99))
	f("next row of a COPY", false, at(50, 5, 60, 100))
	f("connector restart within a transaction", false, at(0, 5, 65, 100))
	f("failover", false, at(10, 1, 15, 101), at(20, 2, 25, 101))
	f("failover after a wrong clock", false, at(70, 6, 80, 1e12), at(90, 7, 95, 101), at(10, 1, 15, 102))
	f("snapshot", false, at(0, 0, 0, 90))
	f("change after a snapshot", false, at(0, 0, 0, 110), at(40, 4, 45, 90))
	f("another connector", false, at(40, 4, 45, 90, func(e *changeEvent) { e.WAL.Source = 2 }))
	f("reordered by the producer", false, at(40, 4, 45, 90, func(e *changeEvent) { e.order.sent = time.Unix(9, 0) }))
	f("original removed by compaction", false, at(90, 7, 95, 120, func(e *changeEvent) { e.followsGap = true }), at(70, 6, 80, 110))
	changedKey = false
	f("table without key changes", false, at(40, 4, 70, 100))
}
