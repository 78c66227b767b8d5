package routing

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/rowblock"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// bucketState returns a cluster state with an upsert table whose primary key is column n. Bucket b
// is on servers b and b+1, modulo the number of servers.
func bucketState(servers []string, buckets int) *clusterview.State {
	var segs []*pb.Segment
	for b := range buckets {
		sealed, open := ranged(fmt.Sprint("s", b), 0, 1000), &pb.Segment{
			Name:     fmt.Sprint("c", b),
			TableId:  1,
			Sequence: 1,
			Status:   pb.SegmentStatus_SEGMENT_CONSUMING,
		}
		for _, seg := range []*pb.Segment{sealed, open} {
			seg.Partition, seg.Replicas = schema.Bucket(b).Partition(0), []string{servers[b%len(servers)], servers[(b+1)%len(servers)]}
			segs = append(segs, seg)
		}
	}
	st := stateOf(servers, segs...)
	st.Tables[1].Def = &schema.Table{
		ID: 1, Name: "t", Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{}, Buckets: buckets},
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 3, Name: "n", Type: schema.Int64}}, PrimaryKey: []string{"n"}},
	}
	return st
}

func TestBucketsAreBalanced(t *testing.T) {
	for n := 2; n <= 6; n++ {
		for buckets := 2; buckets <= schema.MaxBuckets; buckets++ {
			st, read := bucketState([]string{"a", "b", "c", "d", "e", "f"}[:n], buckets), 0
			for _, asg := range route(t, &Router{}, st, leafOf(nil)).Parts {
				if read += len(asg.Consuming); len(asg.Consuming) > (buckets+n-1)/n || len(asg.Segments) != 2*len(asg.Consuming) {
					t.Errorf("%d buckets on %d servers: %s reads %v", buckets, n, asg.Instance, asg.Segments)
				}
			}
			if read != buckets {
				t.Errorf("%d of %d buckets are read", read, buckets)
			}
		}
	}
}

func TestUpsertBucketsArePruned(t *testing.T) {
	st, r := bucketState([]string{"a", "b", "c"}, schema.MaxBuckets), &Router{}
	for n := range int64(20) {
		key := column.New(schema.Int64, 1)
		key.Append(column.IntValue(schema.Int64, n))
		b := rowblock.BucketsOf(&column.Batch{N: 1, Cols: []*column.Vector{key}}, schema.MaxBuckets)[0]
		got := route(t, r, st, leafOf(equals(t, n)))
		if len(got.Parts) != 1 || !slices.Equal(got.Parts[0].Segments, []string{fmt.Sprint("s", b), fmt.Sprint("c", b)}) {
			t.Errorf("key %d of bucket %d: %s", n, b, show(got))
		}
	}
}

func TestColocateMovesOnlyWholeBuckets(t *testing.T) {
	st, r := bucketState([]string{"a", "b"}, 5), &Router{}
	st.Segment(1, "s2").Serving = []string{"a"}
	var wanted BucketSet
	for b := range schema.Bucket(4) {
		wanted.Add(b)
	}
	got := partitionsAt(st, r.Colocate(st, 1, route(t, r, st, leafOf(nil)).Parts, wanted, "b"))
	for b, want := range []string{"b", "b", "a", "b", ""} {
		if at := got[schema.Bucket(b).Partition(0)]; at != want {
			t.Errorf("bucket %d is read on %q, want %q", b, at, want)
		}
	}
}
