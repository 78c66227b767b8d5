package assign

import (
	"slices"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Scope restricts which replicas a plan may move.
type Scope struct {
	// RepairOnly restricts the plan to adding missing replicas. Replicas on the wrong servers are not
	// moved.
	RepairOnly bool
	// From, if set, restricts the plan to moving replicas off the server with this ID.
	From string
	// Consuming allows consuming segments to move.
	Consuming bool
	// Balance allows the plan to move replicas in order to balance the load.
	Balance bool
}

// Move specifies the target servers for a segment and for any segments that must move with it (see
// Unit).
type Move struct {
	Segment *pb.Segment
	To      []string
	Added   []string // servers in To that need a new replica
	Bytes   int64    // bytes to copy to each added server
}

// Plan lists the moves that make a table satisfy its placement rules.
type Plan struct {
	Moves []Move
	// Short and Stuck count the segments that remain under-replicated and misplaced, respectively,
	// for lack of an eligible server.
	Short, Stuck int
	// Later counts segments whose move is postponed because their files are still being built.
	Later int
	// Segments is the number of segments examined.
	Segments int
	// Before and After count the table's segments by server.
	Before, After map[string]int
}

// Bytes returns the total number of bytes to copy.
func (p *Plan) Bytes() (n int64) {
	for i := range p.Moves {
		n += p.Moves[i].Bytes * int64(len(p.Moves[i].Added))
	}
	return n
}

// Join merges the plan of another table into this one.
func (p *Plan) Join(o *Plan) {
	p.Moves = append(p.Moves, o.Moves...)
	p.Short += o.Short
	p.Stuck += o.Stuck
	p.Later += o.Later
	p.Segments += o.Segments
	for id, n := range o.Before {
		p.Before[id] += n
	}
	for id, n := range o.After {
		p.After[id] += n
	}
}

// item is the planned placement of a segment, or of a set of segments that move together (a Unit).
type item struct {
	seg       *pb.Segment
	segs      int // number of segments that move together
	bytes     int64
	scattered bool // the segments belong together but are on different servers
	servers   []int32
	weight    int64
	// remoteWeight is the share of weight, the load that one replica puts on a server, that comes
	// from segments read directly from the deep store. That share needs no disk space.
	remoteWeight int64
	remote       bool // the segment is read from the deep store and needs no local disk space
	fixed        bool // the segment must not be moved to balance the load
	// postponed is true if the item cannot move yet only because a segment file is still being
	// built.
	postponed bool
	// lost lists the servers that had a replica and are now presumed dead. They stay assigned until
	// there is a replacement, because they may come back.
	lost []string
}

// groupKey identifies the segments of a table that have the same candidate servers.
type groupKey struct {
	class     int
	consuming bool
	part      uint32
}

// group is a set of segments with the same candidate servers. Each group is balanced separately.
type group struct {
	*candidates
	c           *Cluster
	scope       Scope
	consuming   bool
	replication int // replication factor
	items       []item
	count       []int32 // number of replicas on each server, indexed like Cluster.servers
	short       int
	stuck       int
	later       int
}

// PlanTable plans the replica moves for a table. now is the current time in Unix microseconds. Replicas
// stay in place unless the placement rules or load balancing require a move. Later plans on c treat
// these moves as done.
func (c *Cluster) PlanTable(r *Rules, scope Scope, now int64) *Plan {
	groups := map[groupKey]*group{}
	var order []*group
	replication := c.Replication(r)
	out := &Plan{Before: map[string]int{}, After: map[string]int{}}
	for seg, unit := range c.units(r) {
		key := r.keyOf(seg, now)
		g := groups[key]
		if g == nil {
			g = &group{candidates: c.candidatesFor(&r.Classes[key.class], replication, key.part), c: c, scope: scope, consuming: key.consuming,
				replication: replication, count: make([]int32, len(c.servers))}
			groups[key] = g
			order = append(order, g)
		}
		g.add(seg, unit, func(s *pb.Segment) bool { return r.remote(s, now) })
	}
	for _, g := range order {
		g.complete()
		if scope.Balance && !g.colocate(r) {
			g.balance()
		}
		out.Short += g.short
		out.Stuck += g.stuck
		out.Later += g.later
		for i := range g.items {
			out.Segments += g.items[i].segs
			out.add(c, &g.items[i], g.replication)
		}
	}
	return out
}

func (r *Rules) keyOf(seg *pb.Segment, now int64) groupKey {
	key := groupKey{class: r.classOf(seg, now), consuming: !r.Together && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING}
	if n := max(r.Classes[key.class].parts.GetPartitions(), uint32(r.Classes[key.class].Groups.Partitions)); n > 1 {
		key.part = seg.Partition % n
		// In a table with several hash buckets, the partitions that hold SQL writes do not have
		// consecutive IDs. Use the bucket number instead, so that the modulo spreads them evenly.
		if r.def.Buckets() > 1 && schema.IsWritePartition(seg.Partition) {
			key.part = uint32(schema.BucketOfPartition(seg.Partition)) % n
		}
	}
	return key
}

// add adds seg to the group, keeping those of its current replicas that need not move. If unit is
// not nil, seg stands for all segments in unit, which move together.
func (g *group) add(seg *pb.Segment, unit []*pb.Segment, isRemote func(*pb.Segment) bool) {
	remote := unit == nil && isRemote(seg)
	it := item{seg: seg, segs: 1, bytes: int64(seg.Bytes), weight: weight(seg), remote: remote}
	// Rules.Check accepts any replication factor while the default tenant has no servers.
	it.servers = make([]int32, 0, min(g.replication, len(g.c.servers)))
	if remote {
		it.bytes = 0 // the segment is read directly from the deep store, so a move copies nothing
	}
	building := seg.Status == pb.SegmentStatus_SEGMENT_ENDED
	if g.consuming {
		it.weight = 1
	}
	if unit != nil {
		it.segs, it.bytes, it.weight, it.scattered = len(unit), 0, 0, scattered(seg, unit)
		for _, s := range unit {
			if isRemote(s) {
				it.remoteWeight += weight(s)
			} else {
				it.bytes += int64(s.Bytes)
			}
			if s.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
				// Consuming segments add no weight. This matches the function Survey, which leaves
				// them out when it computes each server's load in bytes.
				it.weight += weight(s)
			}
			building = building || s.Status == pb.SegmentStatus_SEGMENT_ENDED
		}
	}
	// A segment that has finished consuming cannot move until its file is built.
	it.fixed = building || seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING && !g.scope.Consuming
	it.postponed = building && unit != nil && g.scope.Consuming
	later := false
	for _, id := range seg.Replicas {
		i, known := g.c.index[id]
		if !known || g.c.servers[i].gone {
			if !slices.Contains(seg.Leaving, id) {
				it.lost = append(it.lost, id)
			}
			continue
		}
		later = later || building && (g.domain[i] < 0 || id == g.scope.From)
		if g.stays(&it, i) {
			it.servers = append(it.servers, i)
			g.count[i]++
		} else {
			g.unload(i, &it)
		}
	}
	if later {
		g.later++
	}
	g.items = append(g.items, it)
}

// stays reports whether a server keeps its replica.
func (g *group) stays(it *item, server int32) bool {
	id := g.c.servers[server].id
	switch {
	case slices.Contains(it.seg.Leaving, id):
		return false
	case it.fixed || g.scope.RepairOnly:
		return true
	case g.scope.From != "":
		return id != g.scope.From
	}
	return len(it.servers) < g.replication && g.allows(it, server, -1)
}

// allows reports whether placing a replica on server respects the limit on replicas per failure
// domain. The parameter except names a server whose replica is being moved away and so does not
// count, or is -1.
func (g *group) allows(it *item, server, except int32) bool {
	d := g.domain[server]
	if d < 0 {
		return false
	}
	n := 0
	for _, other := range it.servers {
		if other == server {
			return false
		}
		if other != except && g.domain[other] == d {
			n++
		}
	}
	return n < g.maxPerDomain
}

// loadOf returns a server's total load: the number of consuming segments for a consuming group,
// otherwise bytes.
func (g *group) loadOf(server int32) int64 {
	if g.consuming {
		return g.c.servers[server].load.consuming
	}
	return g.c.servers[server].load.bytes
}

func (g *group) load(server int32, it *item) {
	s := &g.c.servers[server]
	if g.consuming {
		s.load.consuming++
		return
	}
	s.load.bytes += it.weight
	if s.free >= 0 && !it.remote && !slices.Contains(it.seg.Replicas, s.id) {
		s.free = max(s.free-(it.weight-it.remoteWeight), 0)
	}
}

// unload subtracts one replica of the item from a server's planned load. It does not raise the
// server's free disk space, because the replica stays on disk until the move has finished.
func (g *group) unload(server int32, it *item) {
	if g.consuming {
		g.c.servers[server].load.consuming--
		return
	}
	g.c.servers[server].load.bytes -= it.weight
}

// canAccept reports whether a server is available and has disk space for the item.
func (g *group) canAccept(server int32, it *item) bool {
	s := &g.c.servers[server]
	return s.alive && !s.gone && !s.draining && (g.consuming || it.remote || s.free < 0 || s.free >= it.weight-it.remoteWeight)
}

// complete assigns servers to the missing replicas.
func (g *group) complete() {
	for i := range g.items {
		it := &g.items[i]
		// The segment cannot move now, for example because its file is being built. It still has a
		// replica, so adding the missing replicas can wait for a later plan.
		if it.fixed && !g.scope.RepairOnly && len(it.servers) > 0 {
			continue
		}
		for len(it.servers) < g.replication {
			s := g.choose(it)
			if s < 0 {
				break
			}
			g.put(it, s)
		}
		g.fallBack(it)
	}
}

func (g *group) put(it *item, server int32) {
	it.servers = append(it.servers, server)
	g.count[server]++
	g.load(server, it)
}

// choose returns the index of the server that should get the item's next replica, or -1 if none
// qualifies. It prefers a server that already has the segment, and then the least loaded one.
func (g *group) choose(it *item) int32 {
	best := int32(-1)
	for _, relaxed := range []bool{false, true} {
		if relaxed && g.strict {
			break
		}
		for _, s := range g.members {
			has := slices.Contains(it.seg.Replicas, g.c.servers[s].id)
			if slices.Contains(it.servers, s) || g.c.servers[s].id == g.scope.From || !relaxed && !g.allows(it, s, -1) || !has && !g.canAccept(s, it) {
				continue
			}
			if has {
				return s
			}
			if best < 0 || g.less(s, best) {
				best = s
			}
		}
		if best >= 0 {
			break
		}
	}
	return best
}

// less reports whether server a is less loaded than server b. It compares their replica counts for
// g's segments first, and then their load over all tables.
func (g *group) less(a, b int32) bool {
	if g.count[a] != g.count[b] {
		return g.count[a] < g.count[b]
	}
	if x, y := g.loadOf(a), g.loadOf(b); x != y {
		return x < y
	}
	if x, y := g.c.servers[a].load.bytes, g.c.servers[b].load.bytes; x != y {
		return x < y
	}
	if x, y := g.c.servers[a].load.consuming, g.c.servers[b].load.consuming; x != y {
		return x < y
	}
	return a < b
}

// fallBack handles a segment for which there are too few eligible servers. It keeps existing
// replicas on servers that they should have left, so that the segment does not lose replicas.
func (g *group) fallBack(it *item) {
	if len(it.servers) >= g.replication {
		return
	}
	before := len(it.servers)
	for _, id := range it.seg.Replicas {
		if i, known := g.c.index[id]; known && len(it.servers) < g.replication && !g.c.servers[i].gone && !slices.Contains(it.servers, i) {
			g.put(it, i)
		}
	}
	if len(it.servers) > before {
		g.stuck += it.segs
	}
	if len(it.servers) < g.replication {
		g.short += it.segs
	}
}

// add adds the planned placement of a segment to the plan's per-server counts, and records a Move
// if it differs from the current placement. want is the replication factor.
func (p *Plan) add(c *Cluster, it *item, want int) {
	m := Move{Segment: it.seg, Bytes: it.bytes}
	for _, id := range it.seg.Replicas {
		p.Before[id] += it.segs
	}
	stay := 0
	for _, i := range it.servers {
		id := c.servers[i].id
		p.After[id] += it.segs
		m.To = append(m.To, id)
		if !slices.Contains(it.seg.Replicas, id) {
			m.Added = append(m.Added, id)
		} else if !slices.Contains(it.seg.Leaving, id) {
			stay++
		}
	}
	for _, id := range it.lost {
		if len(m.To) > 0 && len(m.To) < want {
			m.To = append(m.To, id)
			stay++
		}
	}
	if len(m.To) > 0 && (it.scattered || len(m.Added) > 0 || stay < len(m.To) || stay != len(it.seg.Replicas)-len(it.seg.Leaving)) {
		p.Moves = append(p.Moves, m)
	}
}
