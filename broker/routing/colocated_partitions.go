package routing

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
)

// In an upsert table, for example, a row can supersede a row in another segment of the same
// partition. Only a server with all segments of the partition can determine which rows are visible.
// Such a partition is called colocated: it is read entirely on one server, and is unavailable if no
// server has all of its segments.

// isColocated reports whether each partition of t must be read on a single server.
func isColocated(t *clusterview.Table) bool {
	return t != nil && t.Def.Model().Versioned()
}

// partitionKey returns the rendezvous hashing key for a partition that must be read on a single
// server.
func partitionKey(seg *pb.Segment) uint32 { return (seg.TableId*16777619 ^ seg.Partition) * 16777619 }

// completeReplicas returns the registered servers that serve all of segs, ordered by descending
// health rank and then by rendezvous hash score.
func completeReplicas(st *clusterview.State, segs []*pb.Segment, h *Health) []string {
	if len(segs) == 0 {
		return nil
	}
	all, key := slices.Clone(clusterstate.Serving(segs[0])), partitionKey(segs[0])
	all = slices.DeleteFunc(all, func(id string) bool {
		return h.Of(st.Instances[id]) == Absent ||
			slices.ContainsFunc(segs, func(seg *pb.Segment) bool { return !slices.Contains(clusterstate.Serving(seg), id) })
	})
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(cmp.Compare(h.ofPartition(st.Instances[b], segs[0]), h.ofPartition(st.Instances[a], segs[0])),
			cmp.Compare(rendezvousScore(key, b), rendezvousScore(key, a)))
	})
	return all
}

// requireCompleteReplicas limits the candidates for each partition to the healthiest servers that
// have all of its segments.
func (rs *replicaSelector) requireCompleteReplicas(st *clusterview.State, h *Health) {
	of := map[uint32][]*pb.Segment{}
	for i := range rs.listing.segs {
		seg := rs.listing.segs[i].seg
		of[seg.Partition] = append(of[seg.Partition], seg)
	}
	may := map[uint32][]int32{}
	rs.maxReplicas = 0
	for partition, segs := range of {
		all := completeReplicas(st, segs, h)
		for _, id := range all {
			if i, ok := slices.BinarySearch(rs.servers, id); ok && h.ofPartition(st.Instances[id], segs[0]) == h.ofPartition(st.Instances[all[0]], segs[0]) {
				may[partition] = append(may[partition], int32(i))
			}
		}
		rs.maxReplicas = min(max(rs.maxReplicas, len(may[partition])), maxRoutingTables)
	}
	for i := range rs.eligible {
		rs.eligible[i] = may[rs.listing.segs[i].seg.Partition]
	}
	rs.busy = rs.inUse()
}

// byPartition builds a routing table like the method balanced, but assigns whole partitions instead
// of single segments.
func (rs *replicaSelector) byPartition(n int) []int32 {
	rows, total := map[uint32]int64{}, int64(0)
	for i := range rs.listing.segs {
		seg := rs.listing.segs[i].seg
		rows[seg.Partition] += int64(seg.Rows) + 1
		total += int64(seg.Rows) + 1
	}
	at, load, of := make([]int32, len(rs.eligible)), make([]int64, len(rs.servers)), map[uint32]int32{}
	for i, may := range rs.eligible {
		partition := rs.listing.segs[i].seg.Partition
		server, chosen := of[partition]
		switch {
		case len(may) == 0:
			server = -1
		case !chosen:
			server = pickWithinLimit(may, n, load, rows[partition], loadLimit(total, max(rs.busy, 1)))
		}
		of[partition], at[i] = server, server
	}
	return at
}

// pickCompleteReplica returns the best server that has all segments of a partition, or "". It picks
// a server in avoid only as a last resort.
func pickCompleteReplica(st *clusterview.State, t *clusterview.Table, partition uint32, h *Health, avoid []string) string {
	var segs []*pb.Segment
	for seg := range t.From(partition, 0) {
		if clusterstate.Visible(seg) && (seg.Rows > 0 || seg.Status < pb.SegmentStatus_SEGMENT_COMMITTED) {
			segs = append(segs, seg)
		}
	}
	all := completeReplicas(st, segs, h)
	if len(all) == 0 {
		return ""
	}
	return all[max(slices.IndexFunc(all, func(id string) bool { return !slices.Contains(avoid, id) }), 0)]
}
