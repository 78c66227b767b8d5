package streams

import (
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/ingest"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestMissedPartitions(t *testing.T) {
	parts := []ingest.Partition{{ID: 3, Stream: "s"}, {ID: 6, Stream: "s"}}
	f := func(want string, seen ...*pb.Partition) {
		t.Helper()
		registered := map[uint32]*pb.Partition{}
		for _, p := range seen {
			registered[p.Id] = p
		}
		var ids []uint32
		for _, p := range WithMissed(parts, &schema.StreamConfig{}, registered)[len(parts):] {
			ids = append(ids, p.ID)
		}
		if got := fmt.Sprint(ids); got != want {
			t.Errorf("%v: got %s, want %s", seen, got, want)
		}
	}
	f("[]") // a new table has missed nothing
	f("[]", &pb.Partition{Id: 0, Stream: "other"})
	f("[1 2 4 5]", &pb.Partition{Id: 0, Stream: "s"})
	f("[4 5]", &pb.Partition{Id: 0, Stream: "s"}, &pb.Partition{Id: 3, Stream: "s"})
	f("[]", &pb.Partition{Id: 3, Stream: "s"}, &pb.Partition{Id: 6, Stream: "s"})
}

func TestAddedBucketsMissNoPartitions(t *testing.T) {
	parts := []ingest.Partition{{ID: schema.WritePartition}, {ID: schema.Bucket(1).Partition(0)}}
	if got := WithMissed(parts, &schema.StreamConfig{}, map[uint32]*pb.Partition{schema.WritePartition: {}}); len(got) != len(parts) {
		t.Errorf("got %d partitions", len(got))
	}
}

func TestPartitionsOutsideASubsetAreNotMissed(t *testing.T) {
	cfg := &schema.StreamConfig{Properties: map[string]string{"stream.kafka.partition.ids": "0,7"}}
	if got := WithMissed([]ingest.Partition{{ID: 0}, {ID: 7}}, cfg, map[uint32]*pb.Partition{0: {}}); len(got) != 2 {
		t.Errorf("got partitions %v", got)
	}
}
