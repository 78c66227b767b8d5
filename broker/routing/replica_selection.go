package routing

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// maxRoutingTables bounds the alternatives that are precomputed per table.
const maxRoutingTables = 4

// routingTables holds alternative replica selections for a table, so that a query only has to pick
// one. They are valid until the table, the instances or their health change.
type routingTables struct {
	listing   *listing
	instances map[string]*pb.Instance
	health    *Health
	list      []*routingTable
}

// routingTable is one choice of replicas for a table: it assigns a server to each segment of the
// table's listing.
type routingTable struct {
	servers []string // instance IDs, sorted
	// at holds the server chosen for each segment as an index into servers, or -1 if no server has
	// the segment.
	at []int32
	// unpruned is the shared, read-only route over all segments.
	unpruned *Route
}

// Servers returns the instances that the given tables are currently routed to.
func (r *Router) Servers(st *clusterview.State, tables []uint32) (out []string) {
	for _, id := range tables {
		if st.Tables[id] == nil {
			continue
		}
		w := r.tables.of(st, id, r.listings.of(st, id, r.decoded()), r.health())
		for _, s := range w.servers() {
			if !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}

// servers returns the servers that any of the routing tables uses.
func (w *routingTables) servers() (out []string) {
	for _, x := range w.list {
		for i := range x.unpruned.Parts {
			if s := x.unpruned.Parts[i].Instance; !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}

func (w *routingTables) validFor(x *listing, st *clusterview.State, h *Health) bool {
	return w != nil && w.listing == x && w.health == h &&
		reflect.ValueOf(w.instances).Pointer() == reflect.ValueOf(st.Instances).Pointer()
}

// routingCache holds routing tables by table ID.
type routingCache struct{ tableCache[routingTables] }

func (c *routingCache) of(st *clusterview.State, id uint32, x *listing, h *Health) *routingTables {
	w := c.get(id)
	if w.validFor(x, st, h) {
		return w
	}
	w = newRoutingTables(st, x, h)
	c.put(st, id, w)
	return w
}

// selector returns the table's configured replica selection strategy.
func selector(t *clusterview.Table) schema.InstanceSelector {
	if t.Def == nil || t.Def.Config == nil {
		return schema.SelectBalanced
	}
	return t.Def.Config.Selector
}

func newRoutingTables(st *clusterview.State, x *listing, h *Health) *routingTables {
	out := &routingTables{listing: x, instances: st.Instances, health: h}
	c := newReplicaSelector(st, x, h)
	how, whole := selector(x.table), isColocated(x.table)
	if whole {
		c.requireCompleteReplicas(st, h)
	} else if how == schema.SelectStrictReplicaGroup {
		c.preferCompleteReplicas()
	}
	for n := range max(c.maxReplicas, 1) {
		var at []int32
		switch {
		case whole && x.table.Def.Buckets() > 1:
			at = c.byBucket(n)
		case whole:
			at = c.byPartition(n)
		case how == schema.SelectBalanced:
			at = c.balanced(n)
		default:
			at = c.fewestServers()
		}
		w := &routingTable{servers: c.servers, at: at}
		w.unpruned = w.route(x, nil)
		w.unpruned.Total, w.unpruned.Pruned, w.unpruned.Index = len(x.segs)+x.empty, x.empty, st.Index
		out.list = append(out.list, w)
	}
	return out
}

// replicaSelector builds routing tables.
type replicaSelector struct {
	listing *listing
	servers []string
	// eligible lists, for each segment, its healthiest replicas as indexes into servers, ordered by
	// descending rendezvous hash score.
	eligible    [][]int32
	maxReplicas int // most eligible replicas of any segment, capped at maxRoutingTables
	busy        int // number of servers that are eligible for at least one segment
	uses        []int
}

func newReplicaSelector(st *clusterview.State, x *listing, h *Health) *replicaSelector {
	c := &replicaSelector{listing: x, eligible: make([][]int32, len(x.segs))}
	seen := map[string]int32{}
	for i := range x.segs {
		for _, inst := range clusterstate.Serving(x.segs[i].seg) {
			if _, ok := seen[inst]; !ok && st.Instances[inst] != nil {
				seen[inst] = 0
				c.servers = append(c.servers, inst)
			}
		}
	}
	slices.Sort(c.servers)
	for i, s := range c.servers {
		seen[s] = int32(i)
	}
	c.uses = make([]int, len(c.servers))
	for i := range x.segs {
		c.eligible[i] = c.candidates(st, x.segs[i].seg, h, seen)
		c.maxReplicas = min(max(c.maxReplicas, len(c.eligible[i])), maxRoutingTables)
	}
	c.busy = c.inUse()
	return c
}

func (c *replicaSelector) inUse() (n int) {
	seen := make([]bool, len(c.servers))
	for _, may := range c.eligible {
		for _, s := range may {
			if !seen[s] {
				seen[s] = true
				n++
			}
		}
	}
	return n
}

func (c *replicaSelector) candidates(st *clusterview.State, seg *pb.Segment, h *Health, index map[string]int32) []int32 {
	var out []int32
	best := Absent + 1
	for _, inst := range clusterstate.Serving(seg) {
		g := h.Of(st.Instances[inst])
		if g > best {
			best, out = g, out[:0]
		}
		if g == best {
			out = append(out, index[inst])
		}
	}
	key := affinity(seg)
	slices.SortFunc(out, func(a, b int32) int {
		return cmp.Compare(rendezvousScore(key, c.servers[b]), rendezvousScore(key, c.servers[a]))
	})
	return out
}

// affinity returns a segment's key for rendezvous hashing. The unsealed segments of a partition
// share a key, so that queries stick to one replica. Replicas may have consumed up to different
// offsets, and switching between them could make rows disappear.
func affinity(seg *pb.Segment) uint32 {
	switch seg.Status {
	case pb.SegmentStatus_SEGMENT_CONSUMING, pb.SegmentStatus_SEGMENT_ENDED:
		return (seg.TableId*16777619 ^ seg.Partition) * 16777619
	}
	return hash(2166136261, seg.Name)
}

// rendezvousScore rates a server for a key. With rendezvous hashing, adding or removing a server
// moves only that server's segments, so other caches stay warm.
//
// See Thaler and Ravishankar, "Using Name-Based Mappings to Increase Hit Rates", 1998.
func rendezvousScore(key uint32, server string) uint32 {
	h := hash(key, server)
	h ^= h >> 16
	h *= 0x7feb352d
	h ^= h >> 15
	return h
}

// balanced builds routing table n. Each segment goes to its nth preferred replica, unless that
// server already has its share of the rows.
func (c *replicaSelector) balanced(n int) []int32 {
	at := make([]int32, len(c.eligible))
	sealed, open := make([]int64, len(c.servers)), make([]int64, len(c.servers))
	rows, opened := c.weigh()
	for i, may := range c.eligible {
		s := &c.listing.segs[i]
		switch {
		case len(may) == 0:
			at[i] = -1
		case s.stats == nil:
			// Use the same replica for an unsealed segment in every routing table, because its
			// replicas may have consumed up to different offsets.
			at[i] = pickWithinLimit(may, 0, open, 1, loadLimit(opened, c.busy))
		default:
			at[i] = pickWithinLimit(may, n, sealed, int64(s.seg.Rows), loadLimit(rows, c.busy))
		}
	}
	return at
}

// weigh returns the total number of rows in the segments that have statistics, and the number of
// segments without statistics, such as consuming segments.
func (c *replicaSelector) weigh() (rows, open int64) {
	for i := range c.listing.segs {
		if s := &c.listing.segs[i]; s.stats != nil {
			rows += int64(s.seg.Rows)
		} else {
			open++
		}
	}
	return rows, open
}

// loadLimit returns the load limit for each of n servers, which is 1/16 above the mean load.
func loadLimit(total int64, n int) int64 {
	return (total*17/16 + int64(n) - 1) / int64(n)
}

// pickWithinLimit picks one of the candidate servers in may, adds weight to its load, and returns it. It tries
// the candidates round-robin from index n and picks the first whose load stays within limit. If
// there is none, it picks the least loaded candidate.
func pickWithinLimit(may []int32, n int, load []int64, weight, limit int64) int32 {
	least := may[n%len(may)]
	for i := range may {
		s := may[(n+i)%len(may)]
		if load[s]+weight <= limit {
			least = s
			break
		}
		if load[s] < load[least] {
			least = s
		}
	}
	load[least] += weight
	return least
}

// fewestServers covers the segments with few servers, typically one replica group, by greedy set cover. It
// favors servers that earlier routing tables did not use.
func (c *replicaSelector) fewestServers() []int32 {
	at := make([]int32, len(c.eligible))
	holds := make([][]int32, len(c.servers))
	left := make([]int, len(c.servers))
	for i, may := range c.eligible {
		at[i] = -1
		for _, s := range may {
			holds[s] = append(holds[s], int32(i))
			left[s]++
		}
	}
	for {
		best := -1
		for s, n := range left {
			if n > 0 && (best < 0 || n*(1+c.uses[best]) > left[best]*(1+c.uses[s])) {
				best = s
			}
		}
		if best < 0 {
			return at
		}
		c.uses[best]++
		for _, i := range holds[best] {
			if at[i] < 0 {
				at[i] = int32(best)
				for _, s := range c.eligible[i] {
					left[s]--
				}
			}
		}
	}
}

// preferCompleteReplicas restricts each partition to the servers that have all of its segments, if
// any exist.
func (c *replicaSelector) preferCompleteReplicas() {
	have := map[uint32]map[int32]int{}
	of := map[uint32]int{}
	for i, may := range c.eligible {
		p := c.listing.segs[i].seg.Partition
		of[p]++
		for _, s := range may {
			if have[p] == nil {
				have[p] = map[int32]int{}
			}
			have[p][s]++
		}
	}
	for i, may := range c.eligible {
		p := c.listing.segs[i].seg.Partition
		all := slices.DeleteFunc(slices.Clone(may), func(s int32) bool { return have[p][s] < of[p] })
		if len(all) > 0 {
			c.eligible[i] = all
		}
	}
}

// route assigns segments of x to servers. some holds the indexes of these segments in ascending
// order; nil means all segments.
func (w *routingTable) route(x *listing, some []int32) *Route {
	n := len(some)
	if some == nil {
		n = len(x.segs)
	}
	seg := func(i int) int32 {
		if some == nil {
			return int32(i)
		}
		return some[i]
	}
	var few [64]int32
	scratch := few[:]
	if need := 2*len(w.servers) + 1; need > len(few) {
		scratch = make([]int32, need)
	}
	counts, part := scratch[:len(w.servers)+1], scratch[len(w.servers)+1:]
	used := 0
	for i := range n {
		s := w.at[seg(i)] + 1
		if counts[s]++; counts[s] == 1 && s > 0 {
			used++
		}
	}
	out := &Route{Parts: make([]Assignment, 0, used)}
	names := make([]string, 0, n)
	for s, name := range w.servers {
		if k := int(counts[s+1]); k > 0 {
			part[s] = int32(len(out.Parts))
			from := len(names)
			names = names[:from+k]
			out.Parts = append(out.Parts, Assignment{Instance: name, Segments: names[from : from : from+k], Replicated: true})
		}
	}
	hashed := hashesKeys(x.table)
	for i := range n {
		s := &x.segs[seg(i)]
		at := w.at[seg(i)]
		if at < 0 {
			out.Unserved = append(out.Unserved, s.seg.Name)
			continue
		}
		p := &out.Parts[part[at]]
		p.Segments = append(p.Segments, s.seg.Name)
		p.Rows += int64(s.seg.Rows)
		p.Replicated = p.Replicated && len(clusterstate.Serving(s.seg)) > 1
		if s.seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			// Consuming segments sort last, so they are the last p.open elements of p.Segments.
			p.open++
		}
		if hashed {
			p.Buckets.Add(s.bucket())
		}
	}
	for i := range out.Parts {
		p := &out.Parts[i]
		if p.open > 0 {
			p.Consuming = p.Segments[len(p.Segments)-p.open:]
		}
	}
	slices.SortFunc(out.Unserved, strings.Compare)
	out.Unserved = slices.Clip(out.Unserved)
	return out
}
