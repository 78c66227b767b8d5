package status

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/state"
)

// stateOf builds a state with n segments, 1,000 per table, omitting those for which keep is false.
// The last segment of each table is consuming.
func stateOf(t *testing.T, n int, keep func(int) bool) *state.State {
	t.Helper()
	st, err := state.FromRecords(func(yield func(*pb.SnapshotRecord) bool) {
		yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{Version: 1, Index: 1, ClusterId: "c"}}})
		for i := range n {
			if !keep(i) {
				continue
			}
			seg := &pb.Segment{
				Name:     fmt.Sprintf("t%d__0__%d", i/1000, i),
				TableId:  uint32(i/1000) + 1,
				Sequence: uint64(i),
				Status:   pb.SegmentStatus_SEGMENT_DURABLE,
				Replicas: []string{fmt.Sprint("s", i%7)},
				Rows:     10,
				Bytes:    100,
			}
			if i%1000 == 999 {
				seg.Status, seg.Rows = pb.SegmentStatus_SEGMENT_CONSUMING, 0
			}
			if !yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: &pb.Change{Entity: &pb.Change_Segment{Segment: seg}}}}) {
				return
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// The totals stay correct when they are updated to a newer or to an older state. ALLUVIUM_SEGMENTS
// overrides the segment count, for timing.
func TestTableSums(t *testing.T) {
	n, _ := strconv.Atoi(os.Getenv("ALLUVIUM_SEGMENTS"))
	n = max(n, 5000)
	all := stateOf(t, n, func(int) bool { return true })
	some := stateOf(t, n, func(i int) bool { return i%10 != 0 && i/1000 != 1 })
	var sums tableSums
	f := func(st *state.State, table uint32, segments, consuming int, rows uint64) {
		t.Helper()
		begun := time.Now()
		got := sums.table(st, table)
		t.Logf("%v", time.Since(begun))
		if got.segments != segments || len(got.consuming) != consuming || got.sealed.rows != rows || got.sealed.bytes != 10*rows {
			t.Errorf("table %d: %+v, want %d segments, %d of them consuming, %d rows", table, got, segments, consuming, rows)
		}
	}
	f(all, 1, 1000, 1, 9990)
	f(all, 2, 1000, 1, 9990)
	f(some, 1, 900, 1, 8990)
	f(some, 2, 0, 0, 0)
	f(all, 2, 1000, 1, 9990)
}

func TestLostByTable(t *testing.T) {
	st := stateOf(t, 2000, func(i int) bool { return i < 1000 })
	observed := map[string]members.Observation{}
	for i := range 7 {
		observed[fmt.Sprint("s", i)] = members.Observation{State: "ALIVE", Alive: true}
	}
	if lost := lostByTable(st, observed); len(lost) != 0 {
		t.Errorf("%d tables have lost segments", len(lost))
	}
	observed["s6"] = members.NewObservation(nil, true, time.Hour, time.Second)
	lost := lostByTable(st, observed)
	if len(lost) != 1 || lost[1].n != 142 || lost[1].first.Name != "t0__0__104" {
		t.Errorf("lost: %+v", lost[1])
	}
	if want := "queries fail because 142 of the segments are unavailable: s6 has sent no heartbeat for 1h0m0s"; lost[1].problem(observed) != want {
		t.Errorf("%q, want %q", lost[1].problem(observed), want)
	}
}
