package visibility

import (
	"errors"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/mutable"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// The first segment ends after three of five rows, and rows 1 and 3 are deleted. Both must stay
// hidden, whether the server's cluster view or its consumer learns of the segment's end first.
func TestDeletedRowsAcrossSegmentEnd(t *testing.T) {
	def := &schema.Table{
		ID:     1,
		Name:   "t",
		Config: &schema.TableConfig{},
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "n", Type: schema.Int64}}},
	}
	consuming := func(name string, first uint64, rows int) segment.Segment {
		live, err := mutable.New(mutable.Config{Name: name, Table: def, Partition: clusterstate.WritePartition, FirstSeq: first})
		if err != nil {
			t.Fatal(err)
		}
		values := column.New(schema.Int64, rows)
		values.Resize(rows)
		if err := errors.Join(live.Append(&column.Batch{N: rows, Cols: []*column.Vector{values}}), live.Commit(mutable.Commit{})); err != nil {
			t.Fatal(err)
		}
		return live.Snapshot()
	}
	recorded := func(name string, first, rows uint64, status pb.SegmentStatus, deleted ...uint32) *pb.Segment {
		raw, err := roaring.BitmapOf(deleted...).ToBytes()
		if err != nil {
			t.Fatal(err)
		}
		return &pb.Segment{Name: name, TableId: 1, Partition: clusterstate.WritePartition, Sequence: first, FirstSeq: first, Rows: rows, Status: status,
			DeleteBitmaps: []*pb.DeleteBitmap{{Index: 1, Count: uint64(len(deleted)), Rows: raw}}}
	}
	const open, ended = pb.SegmentStatus_SEGMENT_CONSUMING, pb.SegmentStatus_SEGMENT_ENDED
	for _, tc := range []struct {
		name  string
		state []*pb.Segment
		seg   segment.Segment
		want  []uint32 // nil if the segment must be reported as missing
	}{
		{"state first", []*pb.Segment{recorded("a", 0, 3, ended, 1), recorded("b", 3, 0, open, 0)}, consuming("a", 0, 5), []uint32{0, 2, 4}},
		{"consumer first", []*pb.Segment{recorded("a", 0, 0, open, 1, 3)}, consuming("b", 3, 2), []uint32{1}},
		{"next segment unknown", []*pb.Segment{recorded("a", 0, 3, ended, 1)}, consuming("a", 0, 5), nil},
	} {
		t.Run(tc.name, func(t *testing.T) {
			changes := []*pb.Change{{Entity: &pb.Change_Table{Table: &pb.Table{Id: 1, Name: "t", Type: "OFFLINE"}}}}
			for _, seg := range tc.state {
				changes = append(changes, &pb.Change{Entity: &pb.Change_Segment{Segment: seg}})
			}
			df := &deletedFilter{env: instancetest.NewEnv(t, "server", changes...)}
			f := &plan.Fragment{Leaf: &plan.Leaf{Table: def}, Fence: plan.Fence{Index: 1, DeleteIndex: 1}}
			segs, err := df.maskDeleted(t.Context(), f, []segment.Segment{tc.seg})
			var missing *segstore.MissingError
			switch {
			case tc.want == nil && errors.As(err, &missing):
			case tc.want == nil || err != nil:
				t.Fatalf("got error %v, want the rows %v", err, tc.want)
			default:
				if got := segment.VisibleDocs(segs[0]); got == nil || !slices.Equal(got.ToArray(), tc.want) {
					t.Errorf("rows %v are visible, want %v", got, tc.want)
				}
			}
		})
	}
}
