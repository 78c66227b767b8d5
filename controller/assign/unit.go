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
// The lead segment defines the unit's servers, and segments added later inherit them. One assignment
// moves the whole unit, so that some server always has all of it.
type Unit struct {
	c           *Cluster
	replication int  // replication factor
	together    bool // see Rules.Together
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
		u.lead, u.together = leadOf(u.all), true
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

// UnitKey returns a map key for the Unit of seg, without listing its segments: "<table ID>/<partition>"
// for a partition, and otherwise the segment's name. r may be nil.
func UnitKey(r *Rules, seg *pb.Segment) string {
	if r == nil || !r.Together {
		return seg.Name
	}
	return fmt.Sprintf("%d/%d", seg.TableId, seg.Partition)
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

// assign extends a, which assigns servers to the segment u.lead, to all of u. It returns nil if a is nil.
func (u *Unit) assign(a *pb.Assignment) []*pb.Assignment {
	if a == nil {
		return nil
	}
	a.WholePartition = u.together
	return []*pb.Assignment{a}
}

func sameServers(seg *pb.Segment, replicas, leaving []string) bool {
	return slices.Equal(seg.Replicas, replicas) && slices.Equal(seg.Leaving, leaving)
}

// scattered reports whether any segment in all is assigned to different servers than lead.
func scattered(lead *pb.Segment, all []*pb.Segment) bool {
	return slices.ContainsFunc(all, func(seg *pb.Segment) bool { return !sameServers(seg, lead.Replicas, lead.Leaving) })
}
