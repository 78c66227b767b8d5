package members

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/treemap"
)

// After any sequence of changes, the incremental totals equal those of a pass over all segments.
func TestSupersededRowsFollowChanges(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	servers := []string{"a", "b", "c"}
	segments, observed := make([]*pb.Segment, 6), map[string]Observation{}
	var sums supersededRows
	var counted int
	for step := range 2000 {
		i, id := rng.IntN(len(segments)), servers[rng.IntN(len(servers))]
		name, o := fmt.Sprint("s", i), observed[id]
		observed = maps.Clone(observed)
		switch rng.IntN(12) {
		case 0:
			segments[i] = nil
		case 1, 2, 3:
			segments[i] = &pb.Segment{Name: name, TableId: uint32(1 + i/3), Sequence: uint64(i), Status: pb.SegmentStatus_SEGMENT_DURABLE,
				Replicas: servers[rng.IntN(len(servers)):]}
		case 4:
			o.Alive = !o.Alive
			observed[id] = o
		case 5:
			o.reports = treemap.Delete(o.reports, segmentName(name))
			observed[id] = o
		case 6:
			delete(observed, id)
		default:
			observed[id] = o.WithReports([]*pb.SegmentReport{{Name: name, State: []string{"ONLINE", "BUILDING"}[rng.IntN(2)], SupersededRows: rng.Uint64N(4)}})
		}
		want := map[uint32]uint64{}
		for _, seg := range segments {
			if n := countSuperseded(seg, observed); n > 0 {
				want[seg.TableId] += n
			}
		}
		if got := sums.totals(stateWithSegments(t, segments), observed); !maps.Equal(got, want) {
			t.Fatalf("step %d: got %v, want %v", step, got, want)
		}
		counted += len(want)
	}
	if counted == 0 {
		t.Error("no step had superseded rows")
	}
}

// stateWithSegments returns a state with those of the segments that are not nil.
func stateWithSegments(t *testing.T, segments []*pb.Segment) *state.State {
	t.Helper()
	st, err := state.FromRecords(func(yield func(*pb.SnapshotRecord) bool) {
		yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{Version: 1, Index: 1, ClusterId: "c"}}})
		for _, seg := range segments {
			if seg != nil && !yield(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entity{Entity: &pb.Change{Entity: &pb.Change_Segment{Segment: seg}}}}) {
				return
			}
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return st
}
