package server

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/segment"
)

// The column statistics of a committed segment list the hash partitions (segmentPartitionConfig)
// that the column's values belong to.
func TestCommittedPartitions(t *testing.T) { testutil.VirtualTime(t, testCommittedPartitions) }

func testCommittedPartitions(t *testing.T) {
	c := newCluster(t, 1, 100, `},"segmentPartitionConfig":{"columnPartitionMap":{"n":{"functionName":"Modulo","numPartitions":1000}}`)
	c.add(0, 0, 150)
	c.awaitDurable(1)
	seg := c.segments(pb.SegmentStatus_SEGMENT_DURABLE)[0]
	s, err := segment.DecodeStats(seg.ColumnStats)
	if err != nil {
		t.Fatal(err)
	}
	def := c.srv.View().State().TableByName("events").Def.Schema
	f := &def.Fields[def.Index("n")]
	col := s.Column(f.ID)
	if col == nil || col.Partitions == nil || len(col.Partitions.Has) != int(seg.Rows) {
		t.Fatalf("statistics %+v", col)
	}
	if !col.Holds(column.IntValue(schema.Int64, 1005)) || col.Holds(column.IntValue(schema.Int64, 500)) {
		t.Error("wrong partition metadata")
	}
}
