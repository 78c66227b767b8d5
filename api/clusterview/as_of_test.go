package clusterview

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
)

// TestAsOf reads snapshots of a table whose segments were merged, replaced and opened.
func TestAsOf(t *testing.T) {
	const consuming, durable = pb.SegmentStatus_SEGMENT_CONSUMING, pb.SegmentStatus_SEGMENT_DURABLE
	table := &Table{}
	for _, s := range []*pb.Segment{
		// Partition 1 comes from a stream. Log entry 30 merged a and b while c was consuming.
		{Name: "a", Partition: 1, Sequence: 0, Status: durable, VisibleIndex: 10, Rows: 100, RetiredIndex: 30, RetiredMicros: 1},
		{
			Name:          "b",
			Partition:     1,
			Sequence:      1,
			Status:        durable,
			VisibleIndex:  12,
			FirstSeq:      100,
			Rows:          50,
			RetiredIndex:  30,
			RetiredMicros: 1,
			DeleteBitmaps: []*pb.DeleteBitmap{{Index: 20}, {Index: 25}},
		},
		{Name: "ab", Partition: 1, Sequence: 0, Status: durable, VisibleIndex: 30, Rows: 150, Load: 25},
		{Name: "c", Partition: 1, Sequence: 2, Status: durable, VisibleIndex: 20, FirstSeq: 150, Rows: 60},
		{Name: "d", Partition: 1, Sequence: 3, Status: consuming, VisibleIndex: 40, FirstSeq: 210},
		// Batch loads, of which the second replaced the first.
		{Name: "x", Status: durable, VisibleIndex: 11, RetiredIndex: 35, RetiredMicros: 1, Load: 9, Rows: 7},
		{Name: "y", Status: durable, VisibleIndex: 35, Load: 33, Rows: 7},
		{Name: "z", Status: durable, Staged: true, Load: 36, Rows: 7},
	} {
		table.segments.put(s, false)
	}
	f := func(index, rows uint64, want, cut string, dead uint64) {
		t.Helper()
		p := table.AsOf(index, map[uint32]uint64{1: rows})
		names := visibleNames(p.Table)
		slices.Sort(names)
		if got := fmt.Sprint(names); got != want || fmt.Sprint(p.Cut) != cut || p.DeleteIndex != dead {
			t.Errorf("as of entry %d and row %d there are %s, cut at %v, with dead rows of %d", index, rows, got, p.Cut, p.DeleteIndex)
		}
	}
	f(10, 70, "[a]", "map[1:70]", 0)
	f(12, 120, "[a b x]", "map[1:120]", 0)
	f(20, 150, "[a b x]", "map[]", 20)
	f(26, 180, "[a b c x]", "map[1:180]", 25)
	// Segment d is included because a server had served its rows before the broker learned of it.
	f(29, 230, "[a b c d x]", "map[1:230]", 25)
	f(30, 210, "[ab c x]", "map[]", 0)
	f(40, 230, "[ab c d y]", "map[1:230]", 0)
	if n := table.NumSegments(); n != 8 {
		t.Errorf("the table itself has %d segments", n)
	}
}
