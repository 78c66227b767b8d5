package routing

import (
	"maps"

	"github.com/alluviumdb/alluvium/api/pb"
)

// HealthRank orders instances by routing preference. Only the highest-ranked replicas of a segment
// receive queries.
type HealthRank uint8

// The ranks, worst first.
const (
	// Absent instances are not registered and are never queried.
	Absent HealthRank = iota
	// Silent instances are unresponsive.
	Silent
	// Overtaken replicas are Lagging, and another lagging replica of their partition is ahead of them.
	Overtaken
	// Lagging replicas have fallen behind the stream or the commits of their partition.
	Lagging
	// Starting instances are still loading their segments.
	Starting
	// Slow instances have much higher latency than others on similar requests.
	Slow
	// Leaving instances are being drained or removed.
	Leaving
	// Good instances have no known problem.
	Good
)

// String returns the name shown in system.routes.
func (r HealthRank) String() string {
	return [...]string{"ABSENT", "SILENT", "OVERTAKEN", "LAGGING", "STARTING", "SLOW", "LEAVING", "GOOD"}[r]
}

// Replica identifies one server's copy of a partition of a table.
type Replica struct {
	Instance  string
	Partition uint32
}

// ReplicaRanks holds, by table ID, the replicas that are Lagging or Overtaken.
type ReplicaRanks map[uint32]map[Replica]HealthRank

// Health holds the ranks of the instances and replicas that a broker has found to be worse than
// Good. It is immutable.
type Health struct {
	ranks    map[string]HealthRank
	replicas ReplicaRanks
}

// NewHealth returns a Health that takes ownership of the maps.
func NewHealth(ranks map[string]HealthRank, replicas ReplicaRanks) *Health {
	return &Health{ranks, replicas}
}

// demote returns a copy of h in which the instances have at most the lowest rank above Silent.
func (h *Health) demote(instances []string) *Health {
	out := &Health{ranks: map[string]HealthRank{}}
	if h != nil {
		maps.Copy(out.ranks, h.ranks)
		out.replicas = h.replicas
	}
	for _, instance := range instances {
		out.ranks[instance] = min(h.Rank(instance), Silent+1)
	}
	return out
}

// sameFor reports whether h and other route a table alike. A replica that falls behind thus
// invalidates only the routing tables of its own table.
func (h *Health) sameFor(other *Health, table uint32) bool {
	return h == other || h != nil && other != nil && maps.Equal(h.ranks, other.ranks) && maps.Equal(h.replicas[table], other.replicas[table])
}

// Rank returns the observed rank of an instance. A nil Health ranks every instance as Good.
func (h *Health) Rank(instance string) HealthRank {
	if h != nil {
		if r, ok := h.ranks[instance]; ok {
			return r
		}
	}
	return Good
}

// Of returns the lower of an instance's observed and self-reported ranks, or Absent if inst is nil.
func (h *Health) Of(inst *pb.Instance) HealthRank {
	if inst == nil {
		return Absent
	}
	r := h.Rank(inst.Id)
	switch {
	case inst.Starting:
		// A server sets this flag while it loads its segments, cannot write or is about to stop.
		r = min(r, Starting)
	case inst.Draining || inst.Removed:
		r = min(r, Leaving)
	}
	return r
}

// OfReplica is like Of, but also considers whether the instance has fallen behind in seg's partition,
// unless seg is committed and thus the same everywhere.
func (h *Health) OfReplica(inst *pb.Instance, seg *pb.Segment) HealthRank {
	if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && seg.Status != pb.SegmentStatus_SEGMENT_ENDED {
		return h.Of(inst)
	}
	return h.ofPartition(inst, seg.TableId, seg.Partition)
}

// ofPartition ranks an instance for reading a whole partition of a table.
func (h *Health) ofPartition(inst *pb.Instance, table, partition uint32) HealthRank {
	if h != nil {
		if r, ok := h.replicas[table][Replica{inst.GetId(), partition}]; ok {
			return min(r, h.Of(inst))
		}
	}
	return h.Of(inst)
}
