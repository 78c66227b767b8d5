package routing

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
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
		t := r.tables.of(st, id, r.listings.of(st, id, r.decoded()), r.health())
		for _, s := range t.servers() {
			if !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}

// servers returns the servers that any of the routing tables uses.
func (t *routingTables) servers() (out []string) {
	for _, x := range t.list {
		for i := range x.unpruned.Parts {
			if s := x.unpruned.Parts[i].Instance; !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}

func (t *routingTables) validFor(id uint32, lst *listing, st *clusterview.State, h *Health) bool {
	return t != nil && t.listing == lst && t.health.sameFor(h, id) &&
		reflect.ValueOf(t.instances).Pointer() == reflect.ValueOf(st.Instances).Pointer()
}

// routingCache holds routing tables by table ID.
type routingCache struct{ tableCache[routingTables] }

func (c *routingCache) of(st *clusterview.State, id uint32, lst *listing, h *Health) *routingTables {
	t := c.get(id)
	if t.validFor(id, lst, st, h) {
		return t
	}
	t = newRoutingTables(st, lst, h)
	c.put(st, id, t)
	return t
}

// selector returns the table's configured replica selection strategy.
func selector(t *clusterview.Table) schema.InstanceSelector {
	if t.Def == nil || t.Def.Config == nil {
		return schema.SelectBalanced
	}
	return t.Def.Config.Selector
}

func newRoutingTables(st *clusterview.State, lst *listing, h *Health) *routingTables {
	out := &routingTables{listing: lst, instances: st.Instances, health: h}
	rs := newReplicaSelector(st, lst, h)
	how, whole := selector(lst.table), isColocated(lst.table)
	if whole {
		rs.requireCompleteReplicas(st, h)
	} else if how == schema.SelectStrictReplicaGroup {
		rs.preferCompleteReplicas()
	}
	for n := range max(rs.maxReplicas, 1) {
		var at []int32
		switch {
		case whole && lst.table.Def.Buckets() > 1:
			at = rs.byBucket(n)
		case whole:
			at = rs.byPartition(n)
		case how == schema.SelectBalanced:
			at = rs.balanced(n)
		default:
			at = rs.fewestServers()
		}
		t := &routingTable{servers: rs.servers, at: at}
		t.unpruned = t.route(lst, nil)
		t.unpruned.Total, t.unpruned.Pruned, t.unpruned.Index = len(lst.segs)+lst.empty, lst.empty, st.Index
		out.list = append(out.list, t)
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

func newReplicaSelector(st *clusterview.State, lst *listing, h *Health) *replicaSelector {
	rs := &replicaSelector{listing: lst, eligible: make([][]int32, len(lst.segs))}
	seen := map[string]int32{}
	for i := range lst.segs {
		for _, inst := range clusterstate.Serving(lst.segs[i].seg) {
			if _, ok := seen[inst]; !ok && st.Instances[inst] != nil {
				seen[inst] = 0
				rs.servers = append(rs.servers, inst)
			}
		}
	}
	slices.Sort(rs.servers)
	for i, s := range rs.servers {
		seen[s] = int32(i)
	}
	rs.uses = make([]int, len(rs.servers))
	for i := range lst.segs {
		rs.eligible[i] = rs.candidates(st, lst.segs[i].seg, h, seen)
		rs.maxReplicas = min(max(rs.maxReplicas, len(rs.eligible[i])), maxRoutingTables)
	}
	rs.busy = rs.inUse()
	return rs
}

func (rs *replicaSelector) inUse() (n int) {
	seen := make([]bool, len(rs.servers))
	for _, may := range rs.eligible {
		for _, s := range may {
			if !seen[s] {
				seen[s] = true
				n++
			}
		}
	}
	return n
}

func (rs *replicaSelector) candidates(st *clusterview.State, seg *pb.Segment, h *Health, index map[string]int32) []int32 {
	var out []int32
	best := Absent + 1
	for _, inst := range clusterstate.Serving(seg) {
		r := h.OfReplica(st.Instances[inst], seg)
		if r > best {
			best, out = r, out[:0]
		}
		if r == best {
			out = append(out, index[inst])
		}
	}
	key := affinity(seg)
	slices.SortFunc(out, func(a, b int32) int {
		return cmp.Compare(rendezvousScore(key, rs.servers[b]), rendezvousScore(key, rs.servers[a]))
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
func (rs *replicaSelector) balanced(n int) []int32 {
	at := make([]int32, len(rs.eligible))
	sealed, open := make([]int64, len(rs.servers)), make([]int64, len(rs.servers))
	rows, opened := rs.weigh()
	for i, may := range rs.eligible {
		s := &rs.listing.segs[i]
		switch {
		case len(may) == 0:
			at[i] = -1
		case s.stats == nil:
			// Use the same replica for an unsealed segment in every routing table, because its
			// replicas may have consumed up to different offsets.
			at[i] = pickWithinLimit(may, 0, open, 1, loadLimit(opened, rs.busy))
		default:
			at[i] = pickWithinLimit(may, n, sealed, int64(s.seg.Rows), loadLimit(rows, rs.busy))
		}
	}
	return at
}

// weigh returns the total number of rows in the segments that have statistics, and the number of
// segments without statistics, such as consuming segments.
func (rs *replicaSelector) weigh() (rows, open int64) {
	for i := range rs.listing.segs {
		if s := &rs.listing.segs[i]; s.stats != nil {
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
func (rs *replicaSelector) fewestServers() []int32 {
	at := make([]int32, len(rs.eligible))
	holds := make([][]int32, len(rs.servers))
	left := make([]int, len(rs.servers))
	for i, may := range rs.eligible {
		at[i] = -1
		for _, s := range may {
			holds[s] = append(holds[s], int32(i))
			left[s]++
		}
	}
	for {
		best := -1
		for s, n := range left {
			if n > 0 && (best < 0 || n*(1+rs.uses[best]) > left[best]*(1+rs.uses[s])) {
				best = s
			}
		}
		if best < 0 {
			return at
		}
		rs.uses[best]++
		for _, i := range holds[best] {
			if at[i] < 0 {
				at[i] = int32(best)
				for _, s := range rs.eligible[i] {
					left[s]--
				}
			}
		}
	}
}

// preferCompleteReplicas restricts each partition to the servers that have all of its segments, if
// any exist.
func (rs *replicaSelector) preferCompleteReplicas() {
	have := map[uint32]map[int32]int{}
	of := map[uint32]int{}
	for i, may := range rs.eligible {
		p := rs.listing.segs[i].seg.Partition
		of[p]++
		for _, s := range may {
			if have[p] == nil {
				have[p] = map[int32]int{}
			}
			have[p][s]++
		}
	}
	for i, may := range rs.eligible {
		p := rs.listing.segs[i].seg.Partition
		all := slices.DeleteFunc(slices.Clone(may), func(s int32) bool { return have[p][s] < of[p] })
		if len(all) > 0 {
			rs.eligible[i] = all
		}
	}
}

// route assigns segments of lst to servers. some holds the indexes of these segments in ascending
// order; nil means all segments.
func (t *routingTable) route(lst *listing, some []int32) *Route {
	n := len(some)
	if some == nil {
		n = len(lst.segs)
	}
	seg := func(i int) int32 {
		if some == nil {
			return int32(i)
		}
		return some[i]
	}
	var few [64]int32
	scratch := few[:]
	if need := 2*len(t.servers) + 1; need > len(few) {
		scratch = make([]int32, need)
	}
	counts, part := scratch[:len(t.servers)+1], scratch[len(t.servers)+1:]
	used := 0
	for i := range n {
		s := t.at[seg(i)] + 1
		if counts[s]++; counts[s] == 1 && s > 0 {
			used++
		}
	}
	out := &Route{Parts: make([]Assignment, 0, used)}
	names := make([]string, 0, n)
	for s, name := range t.servers {
		if k := int(counts[s+1]); k > 0 {
			part[s] = int32(len(out.Parts))
			from := len(names)
			names = names[:from+k]
			out.Parts = append(out.Parts, Assignment{Instance: name, Segments: names[from : from : from+k], Replicated: true})
		}
	}
	hashed := hashesKeys(lst.table)
	for i := range n {
		s := &lst.segs[seg(i)]
		at := t.at[seg(i)]
		if at < 0 {
			out.Unserved = append(out.Unserved, s.seg.Name)
			continue
		}
		asg := &out.Parts[part[at]]
		asg.Segments = append(asg.Segments, s.seg.Name)
		asg.Rows += int64(s.seg.Rows)
		asg.Replicated = asg.Replicated && len(clusterstate.Serving(s.seg)) > 1
		if s.seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			// Consuming segments sort last, so they are the last asg.open elements of asg.Segments.
			asg.open++
		}
		if hashed {
			asg.Buckets.Add(s.bucket())
		}
	}
	for i := range out.Parts {
		asg := &out.Parts[i]
		if asg.open > 0 {
			asg.Consuming = asg.Segments[len(asg.Segments)-asg.open:]
		}
	}
	slices.SortFunc(out.Unserved, strings.Compare)
	out.Unserved = slices.Clip(out.Unserved)
	return out
}
