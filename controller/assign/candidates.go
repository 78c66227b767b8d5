package assign

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
)

// candidates is the set of eligible servers, divided into failure domains (pools or replica
// groups). A domain holds at most maxPerDomain replicas of a segment.
type candidates struct {
	domain       []int32 // failure domain of each server; -1 if the server is ineligible
	members      []int32 // indexes in Cluster.servers of the eligible servers, ascending
	domains      int
	maxPerDomain int
	strict       bool // leave a segment under-replicated rather than exceed maxPerDomain
}

// candidatesFor returns the servers that may host a partition's segments of the given class, such
// as consuming segments or a storage tier.
func (c *Cluster) candidatesFor(class *Class, replication int, partition uint32) *candidates {
	cs := &candidates{domain: make([]int32, len(c.servers))}
	for i := range cs.domain {
		cs.domain[i] = -1
	}
	parts := class.parts
	if parts == nil && class.HasReplicaGroups() {
		// An error means that there are too few servers for the replica groups. Fall back to
		// placement by pool; Rules.Check reports the shortage to the user.
		parts, _ = PartitionInstances(c, class, nil)
	}
	if parts != nil {
		cs.byGroups(c, parts, partition)
	} else {
		cs.byPools(c, class)
	}
	cs.maxPerDomain = 1
	if cs.domains > 0 {
		cs.maxPerDomain = (replication + cs.domains - 1) / cs.domains
	}
	return cs
}

func (cs *candidates) byGroups(c *Cluster, parts *pb.InstancePartitions, partition uint32) {
	n := int(parts.ReplicaGroups)
	first := int(partition%max(parts.Partitions, 1)) * n
	cs.strict, cs.domains = true, n
	for d := range n {
		if first+d >= len(parts.Groups) {
			return
		}
		for _, id := range parts.Groups[first+d].Instances {
			if i, known := c.index[id]; known && !c.servers[i].draining && cs.domain[i] < 0 {
				cs.domain[i] = int32(d)
				cs.members = append(cs.members, i)
			}
		}
	}
	slices.Sort(cs.members)
}

func (cs *candidates) byPools(c *Cluster, class *Class) {
	pools := c.poolsOf(class)
	for i := range c.servers {
		if srv := &c.servers[i]; c.eligible(class, pools, srv) {
			cs.domain[i] = int32(slices.Index(pools, srv.pool))
			cs.members = append(cs.members, int32(i))
		}
	}
	cs.domains = len(pools)
}
