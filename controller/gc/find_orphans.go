package gc

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/recovery"
	"github.com/alluviumdb/alluvium/controller/state"
)

// segmentKey matches the key of a segment file, capturing the load ID, if any, and the segment name.
var segmentKey = regexp.MustCompile(`^(?:segments/[^/]+|loads/[^/]+/(\d+))/([^/]+)-[0-9a-f]{8}\.seg$`)

// Orphans returns the deep store keys, out of the given ones, that the cluster state no longer
// refers to. It recognizes segment files, backup manifests, the bookkeeping files of stream sources
// and the block objects of unrelated clusters, so the caller must make sure that those clusters are
// gone. It never returns other keys, uploads in progress, or files in the restore window.
// While the archive has forked, it returns nothing, because the other history may need any file.
func (c *Collector) Orphans(st *state.State, keys []string) (out []string) {
	if len(keys) == 0 || c.Archive.Forked() {
		return nil
	}
	alone := recovery.Unreferenced(st)
	window := sync.OnceValue(func() *windowStart { return c.readWindowStart(st) })
	for _, key := range keys {
		if st.FileRetained(key) {
			continue
		}
		if strings.HasPrefix(key, clusterstate.LedgerPrefix) && alone(key) && st.RestoreWindow() > 0 && window().mayNeed(key) {
			continue
		}
		if o, ok := clusterstate.ParseBlockObject(key); alone(key) || ok && isForeign(st, o) {
			out = append(out, key)
		}
		m := segmentKey.FindStringSubmatch(key)
		if m == nil {
			continue
		}
		if id, err := strconv.ParseUint(m[1], 10, 64); err == nil && st.Load(id).GetStatus() == pb.LoadStatus_LOAD_OPEN {
			continue
		}
		seg := st.Segment(m[2])
		if seg != nil && seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			// A server may have just uploaded this file and not yet marked the segment as durable.
			continue
		}
		if have, err := c.DeepStore.Key(seg.GetUri()); seg == nil || err == nil && have != key {
			out = append(out, key)
		}
	}
	return out
}

// windowStart describes the oldest state of the restore window. It protects the ledgers of tables that are gone, of
// which the current state has no record. An outdated windowStart protects more ledgers, never fewer.
type windowStart struct {
	at, read     time.Time
	unreferenced func(key string) bool
}

// mayNeed reports whether a state since w may have a table or backup that uses the ledger with the given key. If w
// is nil, that is unknown and the result is true.
func (w *windowStart) mayNeed(key string) bool {
	const clockSkew = time.Minute // between the controllers that stamp commands
	lineage, _, _ := strings.Cut(strings.TrimPrefix(key, clusterstate.LedgerPrefix), "/")
	return w == nil || !w.unreferenced(key) || clusterstate.LineageStart(lineage).After(w.at.Add(-clockSkew))
}

// readWindowStart returns the start of the restore window, or nil if the archive cannot be read. It caches the
// result, because an orphan search asks about many batches of keys.
func (c *Collector) readWindowStart(st *state.State) *windowStart {
	now := c.Now()
	if w := c.windowStart.Load(); w != nil && now.Sub(w.read) < st.RestoreWindow()/collectionsPerWindow {
		return w
	}
	start := st.RestoreStart(now)
	oldest, err := c.readOldest(c.Ctx, st.ClusterID, start)
	if err != nil {
		c.Log.Warn("keeping the ledgers of dropped tables, because the archive could not be read", "err", err)
	}
	if oldest == nil {
		return nil
	}
	w := &windowStart{at: start, read: now, unreferenced: recovery.Unreferenced(oldest)}
	c.windowStart.Store(w)
	return w
}

// isForeign reports whether a block object is from a cluster that is not in the history of st, such as
// a trial restore. The object collector handles all other block objects.
func isForeign(st *state.State, o clusterstate.BlockObject) bool {
	return o.Cluster != st.ClusterID && !slices.Contains(st.Predecessors(), o.Cluster)
}
