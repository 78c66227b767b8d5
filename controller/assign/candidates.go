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
	s := &candidates{domain: make([]int32, len(c.servers))}
	for i := range s.domain {
		s.domain[i] = -1
	}
	parts := class.parts
	if parts == nil && class.HasReplicaGroups() {
		// An error means that there are too few servers for the replica groups. Fall back to
		// placement by pool; Rules.Check reports the shortage to the user.
		parts, _ = PartitionInstances(c, class, nil)
	}
	if parts != nil {
		s.byGroups(c, parts, partition)
	} else {
		s.byPools(c, class)
	}
	s.maxPerDomain = 1
	if s.domains > 0 {
		s.maxPerDomain = (replication + s.domains - 1) / s.domains
	}
	return s
}

func (s *candidates) byGroups(c *Cluster, parts *pb.InstancePartitions, partition uint32) {
	n := int(parts.ReplicaGroups)
	first := int(partition%max(parts.Partitions, 1)) * n
	s.strict, s.domains = true, n
	for d := range n {
		if first+d >= len(parts.Groups) {
			return
		}
		for _, id := range parts.Groups[first+d].Instances {
			if i, known := c.index[id]; known && !c.servers[i].draining && s.domain[i] < 0 {
				s.domain[i] = int32(d)
				s.members = append(s.members, i)
			}
		}
	}
	slices.Sort(s.members)
}

func (s *candidates) byPools(c *Cluster, class *Class) {
	pools := c.poolsOf(class)
	for i := range c.servers {
		if srv := &c.servers[i]; c.eligible(class, pools, srv) {
			s.domain[i] = int32(slices.Index(pools, srv.pool))
			s.members = append(s.members, int32(i))
		}
	}
	s.domains = len(pools)
}
