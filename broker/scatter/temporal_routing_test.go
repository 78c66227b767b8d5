package scatter

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
)

// TestBucketsMoveDuringQuery replaces the segments of two buckets and moves them to different servers,
// after a third bucket has returned its rows.
func TestBucketsMoveDuringQuery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newRig(t, "a", "b", "c", "d")
		apply := func(changes ...*pb.Change) {
			g.feed.events <- &pb.WatchEvent{Index: g.index.Add(1), Changes: changes}
			synctest.Wait()
		}
		segment := func(name string, b schema.Bucket, replicas ...string) *pb.Change {
			seg := &pb.Segment{TableId: 2, Name: name, Partition: b.Partition(0), Status: pb.SegmentStatus_SEGMENT_CONSUMING, Replicas: replicas}
			return &pb.Change{Deleted: replicas == nil, Entity: &pb.Change_Segment{Segment: seg}}
		}
		written := plan.SnapshotMark{Partition: schema.Bucket(1).Partition(0), Seq: schema.Bucket(1).FirstSeq() + 5}
		apply(&pb.Change{Entity: &pb.Change_Table{Table: &pb.Table{
			Id: 2, Name: "h", Type: "OFFLINE", Temporal: true, LastBucket: 2, SchemaVersion: 1,
			Schema:     clusterstate.MustParseSchema(`{"schemaName":"h","dimensionFieldSpecs":[{"name":"k","dataType":"INT"},{"name":"d","dataType":"DATE"}]}`),
			ConfigJson: []byte(`{"tableName":"h","tableType":"OFFLINE","buckets":3,"temporalConfig":{"mode":"FORWARD","keyColumns":["k"],"validFrom":"d"}}`),
		}}}, &pb.Change{Entity: &pb.Change_Partition{Partition: &pb.Partition{TableId: 2, Id: written.Partition, Written: written.Seq}}},
			segment("old0", 0, "a"), segment("old1", 1, "b"), segment("old2", 2, "b"))
		g.servers["b"].execute = func(_ context.Context, f *plan.Fragment, _ func(*column.Batch) error) (stats.Leaf, error) {
			apply(segment("old1", 1), segment("old2", 2), segment("new1", 1, "c"), segment("new2", 2, "d"))
			return stats.Leaf{}, unserved(f.Segments)
		}
		g.servers["c"].execute = func(_ context.Context, f *plan.Fragment, emit func(*column.Batch) error) (stats.Leaf, error) {
			if !slices.Equal(f.ReadWatermarks, []plan.SnapshotMark{written}) {
				t.Errorf("the new replica waits for %v, want %v", f.ReadWatermarks, written)
			}
			return answer(f, emit)
		}
		table := g.sc.view.State().Tables[2]
		if table.Def == nil {
			t.Fatal(table.Err)
		}
		var got []string
		scan := &plan.Leaf{Table: table.Def, Temporal: &plan.Temporal{}, Limit: -1}
		err := g.sc.NewRunner(leaf.Options{}).RunLeaf(&fn.Context{Context: t.Context()}, scan, func(b *column.Batch) error {
			got = append(got, string(b.Cols[0].Bytes(0)))
			return nil
		})
		if slices.Sort(got); err != nil || !slices.Equal(got, []string{"new1", "new2", "old0"}) {
			t.Errorf("got %v, %v", got, err)
		}
	})
}
