package scatter

import (
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestRowsMovedBySeal(t *testing.T) {
	rows, err := roaring.BitmapOf(1, 5).ToBytes()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		status pb.SegmentStatus
		rows   uint64
		want   bool
	}{
		{pb.SegmentStatus_SEGMENT_CONSUMING, 0, false},
		{pb.SegmentStatus_SEGMENT_ENDED, 6, false},
		{pb.SegmentStatus_SEGMENT_ENDED, 5, true},
	} {
		seg := &pb.Segment{Partition: clusterstate.WritePartition, Status: c.status, Rows: c.rows}
		if got := rowsMoved(seg, &pb.SegmentRows{Rows: rows}); got != c.want {
			t.Errorf("%v with %d rows: %v, want %v", c.status, c.rows, got, c.want)
		}
	}
}

func TestFragmentHasEachSchemaOnce(t *testing.T) {
	var blocks []*pb.WriteBlock
	for i := range uint32(30) {
		blocks = append(blocks, &pb.WriteBlock{Bucket: i % 10, SchemaVersion: i / 10, Schema: []byte{'a' + byte(i/10)}})
	}
	var sent []byte
	for _, b := range ownBlocks(blocks) {
		sent = append(sent, b.Schema...)
	}
	if string(sent) != "abc" {
		t.Errorf("the schemas are %q, want abc", sent)
	}
}
