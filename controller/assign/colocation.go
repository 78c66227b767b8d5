package assign

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Tables with the same number of hash buckets map a given key to the same bucket number. If
// corresponding buckets are also on the same servers, a join on the key needs no shuffle. Each such
// table therefore copies the placement of the oldest table with that bucket count, called its
// anchor. Colocation is a preference: repairs and drains ignore it, and the next rebalance restores
// it.

// Anchor returns the ID of the table that r's table is colocated with, meaning that it copies that
// table's bucket placement. It returns 0 if there is none.
func (c *Cluster) Anchor(r *Rules) uint32 {
	if !r.colocatable() {
		return 0
	}
	for tab := range c.st.Tables() {
		if tab.Id >= r.TableID || clusterstate.Buckets(tab) != r.def.Buckets() || c.st.Partition(tab.Id, clusterstate.WritePartition) == nil {
			continue
		}
		if o, err := RulesOf(tab); err == nil && o.colocatable() && c.Replication(o) == c.Replication(r) && o.Classes[0].Tag == r.Classes[0].Tag {
			return tab.Id
		}
	}
	return 0
}

func (r *Rules) colocatable() bool {
	return r.Together && r.def.Buckets() > 1 && !r.Classes[0].HasReplicaGroups() && r.Classes[0].parts == nil
}

// anchorPlacement returns the servers of each bucket of the anchor, the table that this table is
// colocated with. It returns nil if there is no anchor, or if the anchor's placement would be
// invalid or unbalanced for g.
func (g *group) anchorPlacement(r *Rules) [][]int32 {
	anchor := g.c.Anchor(r)
	if anchor == 0 {
		return nil
	}
	placement, count := make([][]int32, r.def.Buckets()), make([]int, len(g.c.servers))
	for b := range r.def.Buckets() {
		segs := slices.Collect(g.c.st.PartitionSegments(anchor, clusterstate.BucketPartition(g.c.st.Table(anchor), b)))
		if len(segs) == 0 {
			return nil
		}
		lead, it := leadOf(segs), &item{}
		for _, id := range lead.Replicas {
			if s, known := g.c.index[id]; known && !slices.Contains(lead.Leaving, id) && g.allows(it, s, -1) && g.canAccept(s, it) {
				it.servers = append(it.servers, s)
				count[s]++
			}
		}
		if placement[b] = it.servers; len(it.servers) != g.replication {
			return nil
		}
	}
	least, most := math.MaxInt, 0
	for _, s := range g.members {
		least, most = min(least, count[s]), max(most, count[s])
	}
	// If the hash buckets do not divide evenly among the servers, every table that copies this
	// placement puts its extra buckets on the same servers. Accept that only if the bucket counts
	// differ by at most one, and no server has twice as many buckets as another.
	if most > least+1 || most >= 2*least {
		return nil
	}
	return placement
}

// colocate moves each of the group's buckets to the servers that hold the same bucket of the anchor
// table (see Cluster.Anchor). It reports whether it succeeded, in which case the group needs no
// balancing.
func (g *group) colocate(r *Rules) bool {
	placement := g.anchorPlacement(r)
	if placement == nil || !g.scope.Consuming {
		return false
	}
	if slices.ContainsFunc(g.items, func(it item) bool { return schema.LayoutOfPartition(it.seg.Partition) != r.def.BucketLayout }) {
		return false // the table also has the buckets of another layout, because of a rewrite
	}
	incoming := make([]item, len(g.c.servers))
	for i := range g.items {
		it := &g.items[i]
		for _, s := range placement[schema.BucketOfPartition(it.seg.Partition)] {
			if slices.Contains(it.servers, s) {
				continue
			}
			if incoming[s].weight += it.weight - it.remoteWeight; !g.canAccept(s, &incoming[s]) {
				return false
			}
		}
	}
	for i := range g.items {
		it := &g.items[i]
		switch to := placement[schema.BucketOfPartition(it.seg.Partition)]; {
		case len(it.servers) == len(to) && !slices.ContainsFunc(to, func(s int32) bool { return !slices.Contains(it.servers, s) }):
		case it.fixed:
			g.later++
		default:
			g.replace(it, to)
		}
	}
	return true
}

// replace discards the planned replicas of a segment and plans replicas on the given servers
// instead.
func (g *group) replace(it *item, servers []int32) {
	for _, s := range it.servers {
		g.count[s]--
		g.unload(s, it)
	}
	it.servers = nil
	for _, s := range servers {
		g.put(it, s)
	}
}
