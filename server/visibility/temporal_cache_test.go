package visibility

import (
	"log/slog"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/temporal"
	"github.com/alluviumdb/alluvium/server/instance"
)

// An index that leaves the cache must stay usable until its last query releases it.
func TestDroppedIndexOutlivesQuery(t *testing.T) {
	c, drops := NewTemporalCache(slog.New(slog.DiscardHandler), 1, t.TempDir()), 0
	x := c.add(bucketKey{table: 1}, temporal.Columns{Key: []uint32{1}}, 0, func() { drops++ })
	c.Sweep(&clusterview.State{}, nil)
	c.evict(x)
	c.Clear()
	if !x.Retain() {
		t.Fatal("the index was freed under a running query")
	}
	x.Release()
	c.release(x, "t")
	if stats, _ := c.Stats(); x.Retain() || drops != 1 || stats.Entries != 0 {
		t.Errorf("the index was not freed exactly once: %d drops, %d entries", drops, stats.Entries)
	}
}

func TestSweepDropsMovedBuckets(t *testing.T) {
	c, dropped := NewTemporalCache(slog.New(slog.DiscardHandler), 0, t.TempDir()), [3]bool{}
	defer c.Clear()
	for b := range schema.Bucket(len(dropped)) {
		c.release(c.add(bucketKey{table: 1, bucket: b}, temporal.Columns{Key: []uint32{1}}, 0, func() { dropped[b] = true }), "t")
	}
	local := []instance.PartitionID{{Table: 1, Partition: schema.Bucket(1).Partition(0)}, {Table: 2, Partition: schema.Bucket(2).Partition(0)}}
	c.Sweep(&clusterview.State{Tables: map[uint32]*clusterview.Table{1: {}}}, func(id instance.PartitionID) bool { return slices.Contains(local, id) })
	if dropped != [3]bool{true, false, true} {
		t.Errorf("dropped, by bucket: %v", dropped)
	}
}
