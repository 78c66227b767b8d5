package api

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
)

// maxReplicaLists bounds a replicaLists, which would otherwise grow as servers are replaced.
const maxReplicaLists = 10_000

// replicaLists lets the segments that a watch receives share their lists of servers. A cluster has far
// fewer distinct lists than segments, and watchers keep the segments in memory.
type replicaLists map[string][]string

// intern replaces the lists in an event that has just been decoded.
func (r replicaLists) intern(ev *pb.WatchEvent) {
	if len(r) > maxReplicaLists {
		clear(r)
	}
	for _, c := range ev.Changes {
		if seg := c.GetSegment(); seg != nil {
			seg.Replicas, seg.Serving = r.shared(seg.Replicas), r.shared(seg.Serving)
		}
	}
}

func (r replicaLists) shared(ids []string) []string {
	if len(ids) == 0 {
		return ids
	}
	key := strings.Join(ids, "\x00")
	if r[key] == nil {
		r[key] = slices.Clip(ids)
	}
	return r[key]
}
