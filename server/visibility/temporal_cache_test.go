package visibility

import (
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/temporal"
	"github.com/alluviumdb/alluvium/server/instance"
	"github.com/alluviumdb/alluvium/server/instance/instancetest"
	"github.com/alluviumdb/alluvium/server/segstore"
)

// An index that leaves the cache must stay usable until its last query releases it.
func TestDroppedIndexOutlivesQuery(t *testing.T) {
	c, drops := NewTemporalCache(slog.New(slog.DiscardHandler), 1, t.TempDir()), 0
	x := c.add(bucketKey{table: 1}, "", temporal.Columns{Key: []uint32{1}}, 0, func() { drops++ })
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
		c.release(c.add(bucketKey{table: 1, bucket: b}, "", temporal.Columns{Key: []uint32{1}}, 0, func() { dropped[b] = true }), "t")
	}
	local := []instance.PartitionID{{Table: 1, Partition: schema.Bucket(1).Partition(0)}, {Table: 2, Partition: schema.Bucket(2).Partition(0)}}
	c.Sweep(&clusterview.State{Tables: map[uint32]*clusterview.Table{1: {}}}, func(id instance.PartitionID) bool { return slices.Contains(local, id) })
	if dropped != [3]bool{true, false, true} {
		t.Errorf("dropped, by bucket: %v", dropped)
	}
}

// Eviction keeps an index that has off-heap arrays, but its small arrays must not accumulate on the heap.
func TestEvictedIndexesKeepLittleHeap(t *testing.T) {
	env, set := instancetest.NewEnv(t, "server", instancetest.Table("")), segstore.NewSet()
	defer set.Close()
	live, keys := instancetest.Consuming(t, env, set, "s", 0), make([]int64, 70_000)
	for i := range keys {
		keys[i] = int64(i % 20_000)
	}
	instancetest.Append(t, live, keys...)
	c := NewTemporalCache(slog.New(slog.DiscardHandler), 1<<20, t.TempDir())
	defer c.Clear()
	query := func(table uint32, keyColumns int) (cached bool) {
		cols := temporal.ColumnsOf(&schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{Temporal: &schema.Temporal{}}})
		cols.Key, cached = slices.Repeat([]uint32{1}, keyColumns), true
		x := c.add(bucketKey{table: table}, "", cols, 0, func() { cached = false })
		if err := x.Index([]segment.Segment{live.Snapshot()}, &temporal.Query{Own: uncommittedSeq}); err != nil || x.MappedBytes() == 0 {
			t.Fatalf("%d bytes are off-heap, error: %v", x.MappedBytes(), err)
		}
		c.release(x, "t")
		return cached
	}
	checkHeap := func() {
		t.Helper()
		var heap int64
		for x := range c.indexes {
			heap += x.Bytes()
		}
		if heap == 0 || heap > minKeptBytes {
			t.Errorf("%d indexes keep %d bytes on the heap", len(c.indexes), heap)
		}
	}
	for table := range uint32(5) {
		query(table, 8)
	}
	checkHeap()

	for x := range c.indexes {
		x.used = x.used.Add(-time.Hour)
	}
	if !query(5, 8) {
		t.Error("idle indexes keep out one that is in use")
	}
	checkHeap()

	c.Clear()
	if !query(6, 20) {
		t.Error("every query of the only table reads all its keys again")
	}
	c.Clear()
	if query(7, 80) {
		t.Error("a single index can keep any amount of memory")
	}
}
