package routing

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// An equality predicate on the partition column prunes all other partitions.
func TestPartitionsPrune(t *testing.T) {
	const partitions, each = 8, 40
	how := schema.Partitioning{Function: schema.PartitionModulo, Count: partitions}
	var segs []*pb.Segment
	for p := range uint32(partitions) {
		for i := range each {
			s := ranged(fmt.Sprintf("p%d-%02d", p, i), 0, 1_000_000)
			s.Partition = p
			s.ColumnStats = segment.EncodeStats(&segment.Metadata{NumDocs: 10, Columns: []segment.ColumnMeta{{
				ID: 3, Name: "n", Type: schema.Int64, HasRange: true,
				Min: column.IntValue(schema.Int64, 0), Max: column.IntValue(schema.Int64, 1_000_000),
			}}}, map[uint32]*segment.Partitions{3: {Partitioning: how, Has: []uint32{p}}})
			segs = append(segs, s)
		}
	}
	st := stateOf([]string{"a"}, segs...)
	r := route(t, &Router{}, st, leafOf(equals(t, 1005)))
	if r.Pruned != (partitions-1)*each || len(r.Parts) != 1 || len(r.Parts[0].Segments) != each {
		t.Fatalf("%d of %d pruned", r.Pruned, r.Total)
	}
	for _, name := range r.Parts[0].Segments {
		if st.Segment(1, name).Partition != 1005%partitions {
			t.Errorf("%s is asked", name)
		}
	}
}
