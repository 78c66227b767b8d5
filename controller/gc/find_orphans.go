package gc

import (
	"regexp"
	"slices"
	"strconv"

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
	for _, key := range keys {
		if st.FileRetained(key) {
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

// isForeign reports whether a block object is from a cluster that is not in the history of st, such as
// a trial restore. The object collector handles all other block objects.
func isForeign(st *state.State, o clusterstate.BlockObject) bool {
	return o.Cluster != st.ClusterID && !slices.Contains(st.Predecessors(), o.Cluster)
}
