package state

import (
	"encoding/json"
	"fmt"
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestNextHorizon checks that a temporal table's retention horizon never moves backwards, and that
// commits referenced by tags or legal holds stay readable.
func TestNextHorizon(t *testing.T) {
	object := func(id uint32, kind string, d map[string]any) *pb.SQLObject {
		raw, err := json.Marshal(d)
		if err != nil {
			t.Fatal(err)
		}
		return &pb.SQLObject{Id: id, Kind: kind, Name: kind, Definition: raw}
	}
	var objects []*pb.SQLObject
	next := func(old, to *pb.Horizon) *pb.Horizon {
		return clusterstate.NextHorizon(old, to, 7, func(yield func(*pb.SQLObject) bool) {
			for _, o := range objects {
				if !yield(o) {
					return
				}
			}
		})
	}
	known := func(h *pb.Horizon, commit uint64, want int64) {
		t.Helper()
		valid, ok := clusterstate.Retains(h, commit)
		if !ok {
			valid = -1
		}
		if valid != want {
			t.Errorf("with horizon %v, commit %d is retained from valid time %d, want %d", h, commit, valid, want)
		}
	}
	if h := next(nil, &pb.Horizon{}); h != nil {
		t.Errorf("horizon = %v, want nil when nothing expires", h)
	}
	objects = append(objects, object(1, clusterstate.KindTag, map[string]any{"tag": clusterstate.Tag{Commit: 3}}),
		object(2, clusterstate.KindTag, map[string]any{"tag": clusterstate.Tag{Commit: 4, Table: 8}}))
	a := next(nil, &pb.Horizon{Commit: 5, HasValid: true, Valid: 100})
	known(a, 3, math.MinInt64) // a tag pins commit 3
	known(a, 4, -1)            // the tag on commit 4 belongs to another table
	known(a, 5, 100)
	if h := next(a, &pb.Horizon{Commit: 2}); h != nil {
		t.Errorf("the horizon goes back to %v", h)
	}
	// A tag or legal hold that is created later cannot bring back expired history.
	objects = append(objects, object(3, clusterstate.KindTag, map[string]any{"tag": clusterstate.Tag{Commit: 2}}),
		object(4, clusterstate.KindHold, map[string]any{"hold": clusterstate.Hold{Table: 7, From: 4, To: 6}}),
		object(5, clusterstate.KindHold, map[string]any{"hold": clusterstate.Hold{Table: 7, From: 6, Where: "k = 1"}}))
	b := next(a, &pb.Horizon{Commit: 9, HasValid: true, Valid: 200})
	known(b, 2, -1)
	known(b, 3, math.MinInt64)
	known(b, 4, -1)
	known(b, 5, 100)
	known(b, 6, 100)
	known(b, 7, -1) // commit 7 is unreadable, because its legal hold covers only rows with k = 1
	known(b, 9, 200)
	objects = nil
	c := next(b, &pb.Horizon{Commit: 9})
	known(c, 3, -1)
	if len(c.GetPins()) > 0 {
		t.Errorf("pins without any tag or hold: %v", c.Pins)
	}
}

// TestCommitAt looks up archived and unarchived commits by time.
func TestCommitAt(t *testing.T) {
	h := newHistory(t)
	for i := range int64(12) {
		h.commit(1000*(i+1), nil, h.writes(h.a, 1, "x"))
	}
	check := func() {
		t.Helper()
		for micros, want := range map[int64]uint64{0: 0, 999: 0, 1000: 1, 4500: 4, 5000: 5, 11_999: 11, 12_000: 12, 1 << 40: 12} {
			if got := h.st.commits.CommitAt(micros); got != want {
				t.Errorf("at %d µs the latest commit is %d, want %d", micros, got, want)
			}
		}
		if !h.st.commits.Changed(h.st.Table(h.a), 3, 4) || h.st.commits.Changed(h.st.Table(h.b), 0, 12) || h.st.commits.Changed(h.st.Table(h.a), 12, 12) {
			t.Error("Changed reports the wrong tables")
		}
	}
	check()
	h.must(h.archive(5, "commits/c/0"))
	check()
}

// TestPastCommit looks up archived and unarchived commits.
func TestPastCommit(t *testing.T) {
	h := newHistory(t)
	for i := range 6 {
		h.commit(int64(1000*i+1000), nil, h.writes(h.a, 2, fmt.Sprint("x", i)))
	}
	var want []clusterstate.PastCommit
	for n := range uint64(8) {
		want = append(want, h.st.commits.PastCommit(n))
	}
	h.must(h.archive(4, "x"))
	for n := range uint64(8) {
		if got := h.st.commits.PastCommit(n); got != want[n] || (n > 0 && n < 7) != (got.Number == n && got.Index > 0) {
			t.Errorf("commit %d is %v, was %v", n, got, want[n])
		}
	}
}

// TestEraseFailsOnUncheckedLegalHold checks that an erasure fails if a legal hold exists that the erasure was not
// checked against, regardless of clock skew.
func TestEraseFailsOnUncheckedLegalHold(t *testing.T) {
	h := newHistory(t)
	h.commit(1, nil, h.writes(h.a, 3, "x"))
	raw, err := json.Marshal(map[string]any{"hold": clusterstate.Hold{Table: h.a}})
	if err != nil {
		t.Fatal(err)
	}
	job := beginJob(h.a)
	job.GetBeginJob().Job.Kind = schema.TaskErase
	number := h.job(job).Number
	put := &pb.Command{TimeMicros: 5, Body: &pb.Command_PutObject{PutObject: &pb.PutObject{
		Object: &pb.SQLObject{Kind: clusterstate.KindHold, Name: "h", Definition: raw},
	}}}
	h.must(put)
	for holds, want := range map[string]bool{"": false, "1": false, "hold": true} {
		told := clusterstate.Removed{Rows: 1, Digest: []byte("d")}
		for o := range h.st.Objects() {
			switch holds {
			case "1":
				told.Holds = []uint32{o.Id + 1}
			case "hold":
				told.Holds = []uint32{o.Id}
			}
		}
		result, err := json.Marshal(told)
		if err != nil {
			t.Fatal(err)
		}
		l := &pb.Load{Id: 50, TableId: h.a, Job: number, CreatedMicros: 1000, Result: string(result)}
		if err := newTx(h.st, 99, &pb.Command{}).recordRemoval(l, []*pb.Segment{{Purged: 1}}, nil); (err == nil) != want {
			t.Errorf("with the holds %q: %v", holds, err)
		}
	}
}
