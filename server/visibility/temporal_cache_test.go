package visibility

import (
	"log/slog"
	"testing"

	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/segment/temporal"
)

// An index that leaves the cache must stay usable until its last query releases it.
func TestDroppedIndexOutlivesQuery(t *testing.T) {
	c, drops := NewTemporalCache(slog.New(slog.DiscardHandler), 1, t.TempDir()), 0
	x := c.add(1, temporal.Columns{Key: []uint32{1}}, 0, func() { drops++ })
	c.Sweep(&clusterview.State{})
	c.evict(x)
	c.Close()
	if !x.Retain() {
		t.Fatal("the index was freed under a running query")
	}
	x.Release()
	c.release(x, "t")
	if stats, _ := c.Stats(); x.Retain() || drops != 1 || stats.Entries != 0 {
		t.Errorf("the index was not freed exactly once: %d drops, %d entries", drops, stats.Entries)
	}
}
