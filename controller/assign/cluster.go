// Package assign computes the placement of segment replicas on servers. Placement is a pure
// function of the cluster state and of server health. Package balance decides when to apply it.
//
// The package uses these terms:
//
//   - A placement class (Class) is a subset of a table's segments with its own eligible servers,
//     such as the consuming segments or a storage tier.
//   - A pool is a failure domain, such as an availability zone. Replicas are spread across pools.
//   - A replica group is a set of servers that together hold one replica of each segment. As in
//     Pinot, the assignment of servers to replica groups is called the instance partitions.
//   - A Unit is a set of segments that must move together.
//   - A leaving replica is the source of a move. It keeps serving queries until the new replicas
//     do.
//   - A lost server has been unresponsive for so long that its segments must be reassigned.
package assign

import (
	"fmt"
	"hash/fnv"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// Health supplies server status that is not in the replicated state. Any field may be nil, in which
// case servers are assumed to be healthy.
type Health struct {
	// Alive reports whether a server accepts new segments: its lease is valid, its disk is writable
	// and it is not shutting down.
	Alive func(id string) bool
	// Gone reports whether a server is considered lost, so that its segments must be reassigned.
	Gone func(id string) bool
	// Failing reports whether a server has been unable to write for so long that its segments must
	// move. It still answers queries, so it is drained instead of being treated as lost.
	Failing func(id string) bool
	// Free returns a server's available disk space in bytes, or -1 if it is unknown.
	Free func(id string) int64
	// Reports returns true if the server with the given ID has reported its replica of the segment
	// as ready. It is the fallback for segments that have no servers recorded in
	// pb.Segment.Serving.
	Reports func(id, segment string) bool
}

// server holds the attributes of a server that placement uses.
type server struct {
	id    string
	pool  string
	in    *pb.Instance
	alive bool
	gone  bool
	// draining is true if the server is being drained or removed, or is failing.
	draining bool
	free     int64 // disk bytes left after planned moves; -1 if unknown
	load     load
}

// load is a server's load, summed over all tables.
type load struct {
	consuming int64
	bytes     int64
}

// Cluster is a snapshot of the servers and their load. Planning updates the load, so each plan
// accounts for earlier ones. It is not safe for concurrent use.
type Cluster struct {
	st      *state.State
	health  Health
	servers []server // sorted by ID
	index   map[string]int32
}

// Survey builds a Cluster from the servers in st.
func Survey(st *state.State, h Health) *Cluster {
	c := &Cluster{st: st, health: h, index: map[string]int32{}}
	for in := range st.Instances() {
		if in.Role != pb.Role_ROLE_SERVER {
			continue
		}
		held := st.Held(0, in.Id)
		s := server{id: in.Id, pool: in.Pool, in: in, alive: true, draining: in.Draining || in.Removed, free: -1,
			load: load{consuming: int64(held.Consuming), bytes: held.Bytes + int64(held.Sealed)*segmentOverheadBytes}}
		if h.Alive != nil {
			s.alive = h.Alive(in.Id)
		}
		if h.Gone != nil {
			s.gone = h.Gone(in.Id)
		}
		if h.Failing != nil && h.Failing(in.Id) {
			s.draining = true
		}
		if h.Free != nil {
			s.free = h.Free(in.Id)
		}
		c.index[in.Id] = int32(len(c.servers))
		c.servers = append(c.servers, s)
	}
	return c
}

// segmentOverheadBytes is added to a segment's size to model the fixed cost of a file.
const segmentOverheadBytes = 1 << 20

func weight(seg *pb.Segment) int64 { return int64(seg.Bytes) + segmentOverheadBytes }

// Assume adjusts the server loads as if seg had finished moving to the given servers. The table of
// seg must not be planned on c afterwards, which would count the move twice.
func (c *Cluster) Assume(seg *pb.Segment, to []string) {
	add := func(ids []string, sign int64) {
		for _, id := range ids {
			if i, known := c.index[id]; known && seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
				c.servers[i].load.consuming += sign
			} else if known {
				c.servers[i].load.bytes += sign * weight(seg)
			}
		}
	}
	add(seg.Replicas, -1)
	add(to, 1)
}

// gone reports whether a server is lost or no longer a member.
func (c *Cluster) gone(id string) bool {
	i, known := c.index[id]
	return !known || c.servers[i].gone
}

// up reports whether a server is a live member.
func (c *Cluster) up(id string) bool {
	i, known := c.index[id]
	return known && c.servers[i].alive
}

// HasSuspectServers reports whether a server is unresponsive but has not yet been declared lost. A
// placement plan made now would be obsolete as soon as the server either recovers or is declared
// lost.
func (c *Cluster) HasSuspectServers() bool {
	return slices.ContainsFunc(c.servers, func(s server) bool { return !s.alive && !s.gone && !s.draining })
}

// LostServers returns the sorted IDs of the servers that have been unresponsive for so long that
// their segments must be reassigned.
func (c *Cluster) LostServers() []string {
	var out []string
	for i := range c.servers {
		if c.servers[i].gone {
			out = append(out, c.servers[i].id)
		}
	}
	return out
}

// serves reports whether a server serves queries on seg.
func (c *Cluster) serves(seg *pb.Segment, id string) bool {
	if len(seg.Serving) > 0 || c.health.Reports == nil {
		return slices.Contains(seg.Serving, id)
	}
	return c.health.Reports(id, seg.Name)
}

// Recovered returns a copy of c in which the lost, failing and draining servers are back. Removed servers stay excluded.
func (c *Cluster) Recovered() *Cluster {
	out := Survey(c.st, Health{})
	for i := range out.servers {
		out.servers[i].draining = out.servers[i].in.Removed
	}
	return out
}

// CountTagged returns the number of servers with the tag that are neither lost nor draining.
func (c *Cluster) CountTagged(tag string) int {
	n := 0
	for i := range c.servers {
		if s := &c.servers[i]; !s.draining && !s.gone && HasTag(s.in, tag) {
			n++
		}
	}
	return n
}

// Signature returns a hash of the servers' IDs, pools, tags, and draining and lost status, and of
// the default replication factor, for change detection. If silent is true, the hash also reflects
// which servers are temporarily unresponsive.
func (c *Cluster) Signature(silent bool) uint64 {
	h := fnv.New64a()
	fmt.Fprintln(h, c.st.Setting(clusterstate.SettingReplication))
	for i := range c.servers {
		s := &c.servers[i]
		fmt.Fprintln(h, s.id, s.pool, s.draining, s.in.Tags, s.in.TagsSet, s.gone, silent && !s.alive)
	}
	return max(h.Sum64(), 1)
}

// Pools returns the number of server pools (failure domains) that have a usable server with the
// tag.
func (c *Cluster) Pools(tag string) int {
	return len(c.poolsOf(&Class{PlacementClass: clusterstate.PlacementClass{Tag: tag}}))
}
