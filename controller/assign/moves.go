package assign

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Begin returns the assignments that start a move. Moves are make-before-break: old replicas are
// marked as leaving, and Unit.FinishMove drops them once the new ones serve.
func (c *Cluster) Begin(r *Rules, m *Move) []*pb.Assignment {
	u := c.Unit(r, m.Segment)
	seg := u.lead
	a := &pb.Assignment{Segment: seg.Name, Expected: seg.Replicas, Replicas: slices.Clone(m.To)}
	for _, id := range seg.Replicas {
		if !slices.Contains(m.To, id) && !(c.gone(id) && u.dispensable(id)) {
			a.Replicas = append(a.Replicas, id)
			a.Leaving = append(a.Leaving, id)
		}
	}
	return u.assign(a)
}

// FinishMove returns the assignments that complete a move by dropping the old replicas, which are
// marked as leaving. It returns nil until all other replicas are serving queries. If the
// replication factor has grown since the move began, old replicas are retained instead.
func (u *Unit) FinishMove() []*pb.Assignment {
	seg, c := u.lead, u.c
	if len(seg.Leaving) == 0 {
		return nil
	}
	ready := true
	for _, id := range seg.Replicas {
		ready = ready && (slices.Contains(seg.Leaving, id) || c.up(id) && u.servedBy(id))
	}
	if lacking := max(u.replication, 1) - (len(seg.Replicas) - len(seg.Leaving)); ready && lacking > 0 {
		return u.assign(u.keep(lacking))
	}
	a := &pb.Assignment{Segment: seg.Name, Expected: seg.Replicas}
	for _, id := range seg.Replicas {
		leaving := slices.Contains(seg.Leaving, id)
		if leaving && (ready || c.gone(id) && u.dispensable(id)) {
			continue
		}
		a.Replicas = append(a.Replicas, id)
		if leaving {
			a.Leaving = append(a.Leaving, id)
		}
	}
	if len(a.Replicas) == len(seg.Replicas) {
		return nil
	}
	return u.assign(a)
}

// keep returns an assignment that cancels the removal of up to n replicas that are marked as
// leaving. It returns nil if no such replica is serving queries.
func (u *Unit) keep(n int) *pb.Assignment {
	seg := u.lead
	a := &pb.Assignment{Segment: seg.Name, Expected: seg.Replicas, Replicas: seg.Replicas}
	for _, id := range seg.Leaving {
		if n > 0 && u.c.up(id) && u.servedBy(id) {
			n--
		} else {
			a.Leaving = append(a.Leaving, id)
		}
	}
	if len(a.Leaving) == len(seg.Leaving) {
		return nil
	}
	return a
}

// dispensable reports whether the replica of seg on server id can be dropped without losing rows,
// because they also exist in the deep store, in the stream, or on another server.
func (c *Cluster) dispensable(seg *pb.Segment, id string) bool {
	if seg.Status != pb.SegmentStatus_SEGMENT_ENDED && seg.Status != pb.SegmentStatus_SEGMENT_COMMITTED {
		return true
	}
	return slices.ContainsFunc(seg.Replicas, func(other string) bool {
		return other != id && !c.gone(other) && c.serves(seg, other)
	})
}

// Waiting returns the servers that are assigned a replica of seg but do not serve queries on it
// yet.
func (c *Cluster) Waiting(seg *pb.Segment) (added []string) {
	for _, id := range seg.Replicas {
		if !slices.Contains(seg.Leaving, id) && !c.serves(seg, id) {
			added = append(added, id)
		}
	}
	return added
}

// AbortMove returns the assignments that roll back a segment move: the old replicas stay, and new
// replicas that do not serve queries yet are dropped. It returns nil if there is nothing to drop,
// or if only replicas on lost servers would remain.
func (u *Unit) AbortMove() []*pb.Assignment {
	seg := u.lead
	if len(seg.Leaving) == 0 {
		return nil
	}
	a := &pb.Assignment{Segment: seg.Name, Expected: seg.Replicas}
	safe := false
	for _, id := range seg.Replicas {
		if slices.Contains(seg.Leaving, id) || u.servedBy(id) {
			a.Replicas = append(a.Replicas, id)
			safe = safe || !u.c.gone(id)
		}
	}
	if len(a.Replicas) == len(seg.Replicas) || !safe {
		return nil
	}
	return u.assign(a)
}

// PlaceNew returns the servers for each of a table's new segments. If all segments of a partition
// must be on the same servers (Rules.Together), a new segment gets the partition's current servers.
func (c *Cluster) PlaceNew(r *Rules, segments []*pb.Segment, now int64) [][]string {
	out := make([][]string, 0, len(segments))
	groups := map[groupKey]*group{}
	var anchor [][]int32
	placed := map[uint32][]string{} // the servers of partitions that had no segments
	for _, seg := range segments {
		if r.Together {
			if ids, ok := placed[seg.Partition]; ok {
				out = append(out, slices.Clone(ids))
				continue
			}
			if all := slices.Collect(c.st.PartitionSegments(r.TableID, seg.Partition)); len(all) > 0 && len(leadOf(all).Replicas) > 0 {
				out = append(out, slices.Clone(leadOf(all).Replicas))
				continue
			}
		}
		key := r.keyOf(seg, now)
		g := groups[key]
		if g == nil {
			g = c.newCountedGroup(r, key)
			groups[key], anchor = g, g.anchorPlacement(r)
		}
		g.items = []item{{seg: seg, segs: 1, weight: weight(seg), remote: r.remote(seg, now)}}
		if anchor != nil && schema.LayoutOfPartition(seg.Partition) == r.def.BucketLayout {
			g.replace(&g.items[0], anchor[schema.BucketOfPartition(seg.Partition)])
		}
		g.complete()
		var ids []string
		for _, s := range g.items[0].servers {
			ids = append(ids, c.servers[s].id)
		}
		out, placed[seg.Partition] = append(out, ids), ids
	}
	return out
}

// newCountedGroup returns an empty group in which to place a table's new segments. Its per-server
// replica counts start at the table's existing replicas, so that new segments go to the servers
// with the fewest.
func (c *Cluster) newCountedGroup(r *Rules, key groupKey) *group {
	replication := c.Replication(r)
	g := &group{candidates: c.candidatesFor(&r.Classes[key.class], replication, key.part), c: c, consuming: key.consuming,
		replication: replication, count: make([]int32, len(c.servers))}
	for i := range c.servers {
		held := c.st.Held(r.TableID, c.servers[i].id)
		// If a partition's segments must share their servers (r.Together), balance the number of
		// partitions per server. That equals the number of consuming segments, because each
		// partition has one.
		if g.count[i] = int32(held.Sealed); g.consuming || r.Together {
			g.count[i] = int32(held.Consuming)
		}
	}
	return g
}

// PickNewReplica returns an eligible server that has no replica of seg yet, or "".
func (c *Cluster) PickNewReplica(r *Rules, seg *pb.Segment, now int64) string {
	g, it := c.newCountedGroup(r, r.keyOf(seg, now)), &item{seg: seg, segs: 1, weight: weight(seg), remote: r.remote(seg, now)}
	for _, id := range seg.Replicas {
		if i, known := c.index[id]; known {
			it.servers = append(it.servers, i)
		}
	}
	if s := g.choose(it); s >= 0 {
		return c.servers[s].id
	}
	return ""
}
