package assign

import (
	"fmt"
	"iter"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Unit is a set of segments that move together. For upsert and temporal tables (Rules.Together) it
// is a whole partition, because a query needs all versions of a key on one server. Otherwise it is
// a single segment.
//
// The lead segment defines the unit's servers, and segments added later inherit them. Callers must
// reassign the whole unit in one command, so that some server always has all of it.
type Unit struct {
	c           *Cluster
	replication int // replication factor
	lead        *pb.Segment
	all         []*pb.Segment
}

// Unit returns the set of segments that must move together with seg. r is nil if the table's
// placement rules cannot be parsed.
func (c *Cluster) Unit(r *Rules, seg *pb.Segment) *Unit {
	u := &Unit{c: c, replication: 1, lead: seg, all: []*pb.Segment{seg}}
	if r != nil {
		u.replication = c.Replication(r)
	}
	if r != nil && r.Together {
		u.all = slices.Collect(c.st.PartitionSegments(seg.TableId, seg.Partition))
		u.lead = leadOf(u.all)
	}
	return u
}

// units iterates over the table's Units, the sets of segments that move together. It yields each
// Unit's lead segment and all of its segments. The slice is nil if the table's segments move
// individually.
func (c *Cluster) units(r *Rules) iter.Seq2[*pb.Segment, []*pb.Segment] {
	return func(yield func(*pb.Segment, []*pb.Segment) bool) {
		var part []*pb.Segment // segments of the current partition
		for seg := range c.st.TableSegments(r.TableID) {
			if !r.Together {
				if !yield(seg, nil) {
					return
				}
				continue
			}
			if len(part) > 0 && part[0].Partition != seg.Partition {
				if !yield(leadOf(part), part) {
					return
				}
				part = nil
			}
			part = append(part, seg)
		}
		if len(part) > 0 {
			yield(leadOf(part), part)
		}
	}
}

// leadOf returns the segment whose placement the rest of a partition follows: the newest visible
// segment that has replicas, or else the last segment.
func leadOf(segs []*pb.Segment) *pb.Segment {
	for _, seg := range slices.Backward(segs) {
		if clusterstate.Visible(seg) && len(seg.Replicas) > 0 {
			return seg
		}
	}
	return segs[len(segs)-1]
}

// Key returns a map key for this set of segments: the segment's name if there is only one, and
// otherwise "<table ID>/<partition>".
func (u *Unit) Key() string {
	if len(u.all) == 1 {
		return u.lead.Name
	}
	return fmt.Sprintf("%d/%d", u.lead.TableId, u.lead.Partition)
}

// Segments returns the unit's segments. The caller must not modify the slice.
func (u *Unit) Segments() []*pb.Segment { return u.all }

// servedBy reports whether server id serves queries on every segment of u. In a multi-segment unit,
// segments of uncommitted loads are ignored.
func (u *Unit) servedBy(id string) bool {
	for _, seg := range u.all {
		if (len(u.all) == 1 || !seg.Staged) && !u.c.serves(seg, id) {
			return false
		}
	}
	return true
}

// dispensable reports whether the replicas of u's segments on server id can be dropped without
// losing rows.
func (u *Unit) dispensable(id string) bool {
	return !slices.ContainsFunc(u.all, func(seg *pb.Segment) bool { return !u.c.dispensable(seg, id) })
}

// propagate returns a, which assigns servers to the segment u.lead, followed by assignments that
// put all other segments of u on the same servers. It returns nil if a is nil.
func (u *Unit) propagate(a *pb.Assignment) []*pb.Assignment {
	if a == nil {
		return nil
	}
	out := []*pb.Assignment{a}
	for _, seg := range u.all {
		if seg != u.lead && !sameServers(seg, a.Replicas, a.Leaving) {
			out = append(out, &pb.Assignment{Segment: seg.Name, Expected: seg.Replicas, Replicas: a.Replicas, Leaving: a.Leaving})
		}
	}
	return out
}

func sameServers(seg *pb.Segment, replicas, leaving []string) bool {
	return slices.Equal(seg.Replicas, replicas) && slices.Equal(seg.Leaving, leaving)
}

// scattered reports whether any segment in all is assigned to different servers than lead.
func scattered(lead *pb.Segment, all []*pb.Segment) bool {
	return slices.ContainsFunc(all, func(seg *pb.Segment) bool { return !sameServers(seg, lead.Replicas, lead.Leaving) })
}
