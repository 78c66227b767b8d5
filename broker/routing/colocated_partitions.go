package routing

import (
	"cmp"
	"slices"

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
func partitionKey(table, partition uint32) uint32 { return (table*16777619 ^ partition) * 16777619 }

// completeReplicas returns the registered servers that serve all segments of a table's partition,
// ordered by descending health rank and then by rendezvous hash score.
func completeReplicas(instances map[string]*pb.Instance, table uint32, p *partition, h *Health) (all []string) {
	for id := range p.served {
		if instances[id] != nil && p.isCompleteOn(id) {
			all = append(all, id)
		}
	}
	key := partitionKey(table, p.id)
	slices.SortFunc(all, func(a, b string) int {
		return cmp.Or(cmp.Compare(h.ofPartition(instances[b], table, p.id), h.ofPartition(instances[a], table, p.id)),
			cmp.Compare(rendezvousScore(key, b), rendezvousScore(key, a)), cmp.Compare(a, b))
	})
	return all
}

// assignPartitions returns alternative choices of a server for each of the listing's partitions, among
// the healthiest servers that have all of its segments.
func (t *routingTables) assignPartitions(table uint32) (out [][]int32) {
	lst, alternatives := t.listing, 1
	eligible := make([][]int32, len(lst.partitions))
	for i, p := range lst.partitions {
		all := completeReplicas(t.instances, table, p, t.health)
		for _, id := range all {
			if t.health.ofPartition(t.instances[id], table, p.id) == t.health.ofPartition(t.instances[all[0]], table, p.id) {
				eligible[i] = append(eligible[i], t.serverIndex[id])
			}
		}
		alternatives = max(alternatives, len(eligible[i]))
	}
	assign := lst.byPartition
	if lst.table.Def.Buckets() > 1 {
		assign = lst.byBucket
	}
	for n := range min(alternatives, maxRoutingTables) {
		out = append(out, assign(eligible, n))
	}
	return out
}

// byPartition is like replicaSelector.balanced, but assigns whole partitions instead of single segments.
// eligible holds the candidates of each partition.
func (lst *listing) byPartition(eligible [][]int32, n int) []int32 {
	at, load := make([]int32, len(eligible)), make([]int64, len(lst.servers))
	limit := loadLimit(lst.rows+int64(lst.segments), countServers(eligible, load))
	for i, p := range lst.partitions {
		at[i] = pickWithinLimit(eligible[i], n, load, p.rows+int64(p.segments), limit)
	}
	return at
}

// pickCompleteReplica returns the best server that has all segments of a partition, or "". It picks
// a server in avoid only as a last resort.
func (r *Router) pickCompleteReplica(st *clusterview.State, table, partition uint32, h *Health, avoid []string) string {
	lst := r.listings.of(st, table)
	i, found := lst.findPartition(partition)
	if !found {
		return ""
	}
	all := completeReplicas(st.Instances, table, lst.partitions[i], h)
	if len(all) == 0 {
		return ""
	}
	return all[max(slices.IndexFunc(all, func(id string) bool { return !slices.Contains(avoid, id) }), 0)]
}
