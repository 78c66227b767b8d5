package routing

import "github.com/alluviumdb/alluvium/api/pb"

// HealthRank orders instances by routing preference. Only the highest-ranked replicas of a segment
// receive queries.
type HealthRank uint8

// The ranks, worst first.
const (
	// Absent instances are not registered and are never queried.
	Absent HealthRank = iota
	// Silent instances are unresponsive.
	Silent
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
	return [...]string{"ABSENT", "SILENT", "STARTING", "SLOW", "LEAVING", "GOOD"}[r]
}

// Health holds the ranks of the instances that a broker has found to be worse than Good. It is
// immutable, so cached routes are validated by pointer comparison.
type Health struct{ ranks map[string]HealthRank }

// NewHealth returns a Health that takes ownership of the map.
func NewHealth(grades map[string]HealthRank) *Health { return &Health{grades} }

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
