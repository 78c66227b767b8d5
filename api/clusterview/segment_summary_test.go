package clusterview

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// randomSegment returns segment i of a table in a random state. It became visible at about log index i,
// so that snapshots find both changed and unchanged subtrees.
func randomSegment(rng *rand.Rand, i uint64) *pb.Segment {
	seg := &pb.Segment{
		Name: fmt.Sprint(i), Partition: uint32(i % 3), Sequence: i, Status: pb.SegmentStatus_SEGMENT_DURABLE,
		FirstSeq: 10 * i, Rows: rng.Uint64N(30), Bytes: rng.Uint64N(99), VisibleIndex: i + rng.Uint64N(5),
	}
	switch later := seg.VisibleIndex + rng.Uint64N(200); rng.IntN(60) {
	case 0:
		seg.Status, seg.Rows, seg.Bytes = pb.SegmentStatus_SEGMENT_CONSUMING, 0, 0
	case 1:
		seg.Staged = true
	case 2, 3:
		seg.RetiredMicros, seg.RetiredIndex = 1, later
	case 4, 5:
		seg.DeleteBitmaps = []*pb.DeleteBitmap{{Index: seg.VisibleIndex, Count: 1}, {Index: later, Count: 2}}
	case 6:
		seg.Load = 1
	}
	return seg
}

// After random changes, totals and snapshots equal those computed from every segment.
func TestSummariesEqualFullScans(t *testing.T) {
	rng, table := rand.New(rand.NewPCG(1, 2)), &Table{}
	for step := range 300 {
		for range rng.IntN(20) {
			table.segments.put(randomSegment(rng, rng.Uint64N(900)), rng.IntN(4) == 0)
		}
		index, ends := rng.Uint64N(1200), map[uint32]uint64{0: rng.Uint64N(10_000), 1: rng.Uint64N(10_000)}
		var totals Totals
		var consuming []*pb.Segment
		var names []string
		cut, deleteIndex := map[uint32]uint64{}, uint64(0)
		for _, seg := range table.Sorted() {
			open := seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING
			switch {
			case seg.Staged:
				totals.StagedBytes += seg.Bytes
			case open:
				consuming = append(consuming, seg)
			case seg.RetiredMicros == 0:
				totals.Segments, totals.Rows, totals.Bytes = totals.Segments+1, totals.Rows+seg.Rows, totals.Bytes+seg.Bytes
				totals.LiveRows += clusterstate.LiveRowCount(seg)
			}
			if !wasVisible(seg, index, ends) {
				continue
			}
			names = append(names, seg.Name)
			if end, ok := ends[seg.Partition]; ok && seg.Load == 0 && (open || seg.FirstSeq+seg.Rows > end) {
				cut[seg.Partition] = end
			}
			for _, d := range seg.DeleteBitmaps {
				if d.Index <= index {
					deleteIndex = max(deleteIndex, d.Index)
				}
			}
		}
		if table.Totals() != totals || !slices.Equal(table.ConsumingSegments(), consuming) {
			t.Fatalf("step %d: totals %+v, want %+v; consuming %v, want %v", step, table.Totals(), totals, table.ConsumingSegments(), consuming)
		}
		past := table.AsOf(index, ends)
		if got := visibleNames(past.Table); !slices.Equal(got, names) || !maps.Equal(past.Cut, cut) || past.DeleteIndex != deleteIndex {
			t.Fatalf("step %d: snapshot %v, %v, %d, want %v, %v, %d", step, got, past.Cut, past.DeleteIndex, names, cut, deleteIndex)
		}
	}
}

func visibleNames(t *Table) (names []string) {
	for _, seg := range t.Sorted() {
		if clusterstate.Visible(seg) {
			names = append(names, seg.Name)
		}
	}
	return names
}

// Totals and snapshots do not read the segments of subtrees that have not changed. The test alters one
// such segment in place, which they would otherwise notice.
func TestSummariesSkipUnchangedSegments(t *testing.T) {
	table := &Table{}
	add := func(i uint64) {
		table.segments.put(&pb.Segment{Name: fmt.Sprint(i), Sequence: i, Status: pb.SegmentStatus_SEGMENT_DURABLE, Rows: 1, VisibleIndex: i}, false)
	}
	for i := range uint64(1000) {
		add(i)
	}
	table.Totals()
	old := table.Segment("500")
	old.Status, old.VisibleIndex = pb.SegmentStatus_SEGMENT_CONSUMING, 5000
	add(1000)
	if rows, n := table.Totals().Rows, table.AsOf(990, nil).NumSegments(); rows != 1001 || n != 991 || table.ConsumingSegments() != nil {
		t.Errorf("%d rows, %d segments in the snapshot, consuming %v", rows, n, table.ConsumingSegments())
	}
}
