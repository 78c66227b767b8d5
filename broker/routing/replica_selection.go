package routing

import (
	"cmp"
	"reflect"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxRoutingTables bounds the alternatives among which a query chooses.
const maxRoutingTables = 4

// routingTables holds the part of replica selection that does not depend on the query. It is valid until
// the table, the instances or their health change. Creating it visits no segment.
type routingTables struct {
	listing     *listing
	instances   map[string]*pb.Instance
	health      *Health
	serverIndex map[string]int32 // index of each instance in listing.servers
	ranks       []HealthRank     // rank of each of listing.servers
	// colocated holds the alternative choices of a server for each of listing.partitions. It is nil
	// unless the partitions are colocated.
	colocated [][]int32

	// The first query that prunes nothing sets unpruned, the shared routes over all segments, and
	// samples, the servers of the first segments in each of them.
	once     sync.Once
	unpruned []*Route
	samples  [][]int32
}

// routingTables returns the routing tables of lst, which is the listing of table id in st.
func (lst *listing) routingTables(st *clusterview.State, id uint32, h *Health) *routingTables {
	lst.mu.Lock()
	defer lst.mu.Unlock()
	if t := lst.routing; t != nil && t.health.sameFor(h, id) && reflect.ValueOf(t.instances).Pointer() == reflect.ValueOf(st.Instances).Pointer() {
		return t
	}
	t := &routingTables{listing: lst, instances: st.Instances, health: h, serverIndex: map[string]int32{}}
	for i, server := range lst.servers {
		t.serverIndex[server], t.ranks = int32(i), append(t.ranks, h.Of(st.Instances[server]))
	}
	if isColocated(lst.table) {
		t.colocated = t.assignPartitions(id)
	}
	lst.routing = t
	return t
}

// routeAll sets t.unpruned and t.samples.
func (t *routingTables) routeAll() {
	rs := newReplicaSelector(nil, t, &plan.Leaf{}, BucketSet{})
	defer rs.release()
	for _, at := range rs.alternatives() {
		t.unpruned = append(t.unpruned, rs.route(at))
		t.samples = append(t.samples, slices.Clone(at[:min(len(at), loadSampleSegments)]))
	}
}

// Servers returns the registered instances that serve segments of the given tables. It leaves out the
// unresponsive instances of a table that has others.
func (r *Router) Servers(st *clusterview.State, tables []uint32) (out []string) {
	for _, id := range tables {
		if st.Tables[id] == nil {
			continue
		}
		t := r.listings.of(st, id).routingTables(st, id, r.health())
		responds := slices.ContainsFunc(t.ranks, func(rank HealthRank) bool { return rank > Silent })
		for i, s := range t.listing.servers {
			if (t.ranks[i] > Silent || t.ranks[i] == Silent && !responds) && !slices.Contains(out, s) {
				out = append(out, s)
			}
		}
	}
	return out
}

// selector returns the table's configured replica selection strategy.
func selector(t *clusterview.Table) schema.InstanceSelector {
	if t.Def == nil || t.Def.Config == nil {
		return schema.SelectBalanced
	}
	return t.Def.Config.Selector
}

// replicaSelector selects replicas for the segments that one query reads. It refers to servers by their
// index in listing.servers, with -1 for none. Selectors are pooled with their slices, so that routing a
// small query allocates only its Route.
type replicaSelector struct {
	tables *routingTables
	pruner pruner
	// segs holds the segments that survive pruning. The first sealed of them have statistics.
	segs   []*pb.Segment
	sealed int
	// eligible lists, for each segment, its healthiest replicas, ordered by descending rendezvous hash
	// score. candidates is the backing array of these lists.
	eligible   [][]int32
	candidates []int32
	// choices holds the alternative routing tables, each of which has a server for each segment.
	choices [maxRoutingTables][]int32
	load    []int64 // scratch space with one element per server, all zero between uses
}

var replicaSelectors = sync.Pool{New: func() any { return new(replicaSelector) }}

// newReplicaSelector returns a selector for the segments that may match the leaf's filter and are not
// in a bucket of skip. The caller must release it.
func newReplicaSelector(ctx *fn.Context, t *routingTables, leaf *plan.Leaf, skip BucketSet) *replicaSelector {
	rs := replicaSelectors.Get().(*replicaSelector)
	rs.tables, rs.segs, rs.sealed, rs.load = t, rs.segs[:0], 0, resized(rs.load, len(t.ranks))
	clear(rs.load)
	rs.pruner.matches(ctx, t.listing, leaf, skip, func(seg *pb.Segment, sealed bool) {
		if rs.segs = append(rs.segs, seg); sealed {
			rs.sealed++
		}
	})
	return rs
}

func (rs *replicaSelector) release() {
	clear(rs.segs)
	rs.tables = nil
	replicaSelectors.Put(rs)
}

// resized returns a slice of n unspecified elements, in the array of s if they fit.
func resized[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// alternatives returns between 1 and maxRoutingTables routing tables for the segments.
func (rs *replicaSelector) alternatives() [][]int32 {
	lst, colocated := rs.tables.listing, rs.tables.colocated
	how, count := selector(lst.table), len(colocated)
	if colocated == nil {
		count = min(rs.findEligible(how == schema.SelectStrictReplicaGroup), maxRoutingTables)
	}
	out := rs.choices[:count]
	for n := range out {
		out[n] = resized(out[n], len(rs.segs))
	}
	switch {
	case colocated != nil:
		for i, seg := range rs.segs {
			p, _ := lst.findPartition(seg.Partition)
			for n := range out {
				out[n][i] = colocated[n][p]
			}
		}
	case how == schema.SelectBalanced:
		for n := range out {
			rs.balanced(out[n], n)
		}
	default:
		uses := make([]int, len(lst.servers))
		for n := range out {
			rs.fewestServers(out[n], uses)
		}
	}
	return out
}

// findEligible sets rs.eligible, and returns the length of its longest list, at least 1. With
// preferComplete, it restricts a segment to the servers that have its whole partition, if any exist.
func (rs *replicaSelector) findEligible(preferComplete bool) (most int) {
	lst, n := rs.tables.listing, 0
	for _, seg := range rs.segs {
		n += len(clusterstate.Serving(seg))
	}
	rs.eligible, rs.candidates = resized(rs.eligible, len(rs.segs)), resized(rs.candidates, n)
	free := rs.candidates
	for i, seg := range rs.segs {
		may := rs.tables.appendCandidates(free[:0], seg)
		if preferComplete {
			p, _ := lst.findPartition(seg.Partition)
			if complete := func(s int32) bool { return lst.partitions[p].isCompleteOn(lst.servers[s]) }; slices.ContainsFunc(may, complete) {
				may = slices.DeleteFunc(may, func(s int32) bool { return !complete(s) })
			}
		}
		rs.eligible[i], free, most = may, free[len(may):], max(most, len(may))
	}
	return max(most, 1)
}

// appendCandidates appends the healthiest replicas of seg to the empty slice out, in order of preference.
func (t *routingTables) appendCandidates(out []int32, seg *pb.Segment) []int32 {
	best := Absent + 1
	for _, inst := range clusterstate.Serving(seg) {
		s := t.serverIndex[inst]
		r := t.ranks[s]
		if !isCommitted(seg) {
			r = t.health.OfReplica(t.instances[inst], seg)
		}
		if r > best {
			best, out = r, out[:0]
		}
		if r == best {
			out = append(out, s)
		}
	}
	if len(out) > 1 {
		key, servers := affinity(seg), t.listing.servers
		slices.SortFunc(out, func(a, b int32) int {
			return cmp.Compare(rendezvousScore(key, servers[b]), rendezvousScore(key, servers[a]))
		})
	}
	return out
}

// countServers returns the number of distinct servers in eligible. seen has a zero for each server,
// before and after the call.
func countServers(eligible [][]int32, seen []int64) (n int) {
	for _, may := range eligible {
		for _, s := range may {
			if seen[s] == 0 {
				seen[s] = 1
				n++
			}
		}
	}
	clear(seen)
	return n
}

// affinity returns a segment's key for rendezvous hashing. The unsealed segments of a partition
// share a key, so that queries stick to one replica. Replicas may have consumed up to different
// offsets, and switching between them could make rows disappear.
func affinity(seg *pb.Segment) uint32 {
	switch seg.Status {
	case pb.SegmentStatus_SEGMENT_CONSUMING, pb.SegmentStatus_SEGMENT_ENDED:
		return partitionKey(seg.TableId, seg.Partition)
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

// balanced fills at with routing table n. Each segment goes to its nth preferred replica, unless that
// server already has its share of the rows.
func (rs *replicaSelector) balanced(at []int32, n int) {
	limit := loadLimit(sumRows(rs.segs[:rs.sealed]), countServers(rs.eligible[:rs.sealed], rs.load))
	for i, seg := range rs.segs[:rs.sealed] {
		at[i] = pickWithinLimit(rs.eligible[i], n, rs.load, int64(seg.Rows), limit)
	}
	clear(rs.load)
	// The replicas of an unsealed segment may have consumed up to different offsets. Every query and
	// routing table uses the same one, because the choice depends neither on n nor on the sealed segments.
	limit = loadLimit(int64(len(rs.segs)-rs.sealed), countServers(rs.eligible[rs.sealed:], rs.load))
	for i := rs.sealed; i < len(rs.segs); i++ {
		at[i] = pickWithinLimit(rs.eligible[i], 0, rs.load, 1, limit)
	}
	clear(rs.load)
}

func sumRows(segs []*pb.Segment) (rows int64) {
	for _, seg := range segs {
		rows += int64(seg.Rows)
	}
	return rows
}

// loadLimit returns the load limit for each of n servers, which is 1/16 above the mean load.
func loadLimit(total int64, n int) int64 {
	return (total*17/16 + int64(n) - 1) / int64(max(n, 1))
}

// pickWithinLimit picks one of the candidate servers in may, adds weight to its load, and returns it. It tries
// the candidates round-robin from index n and picks the first whose load stays within limit. If
// there is none, it picks the least loaded candidate. It returns -1 if may is empty.
func pickWithinLimit(may []int32, n int, load []int64, weight, limit int64) int32 {
	if len(may) == 0 {
		return -1
	}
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
// favors servers that earlier routing tables did not use, which it counts in uses.
func (rs *replicaSelector) fewestServers(at []int32, uses []int) {
	holds := make([][]int32, len(uses))
	left := make([]int, len(uses))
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
			if n > 0 && (best < 0 || n*(1+uses[best]) > left[best]*(1+uses[s])) {
				best = s
			}
		}
		if best < 0 {
			return
		}
		uses[best]++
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

// route returns the Route that reads each segment on its server in at.
func (rs *replicaSelector) route(at []int32) *Route {
	lst, used := rs.tables.listing, 0
	for _, s := range at {
		if s >= 0 {
			if rs.load[s]++; rs.load[s] == 1 {
				used++
			}
		}
	}
	total := lst.segments + lst.empty
	out := &Route{Parts: make([]Assignment, 0, used), Total: total, Pruned: total - len(rs.segs), PrunedDocs: lst.rows - sumRows(rs.segs)}
	// Each server's segment count is replaced by the index of its part.
	names, part := make([]string, len(rs.segs)), rs.load
	defer clear(part)
	for s, name := range lst.servers {
		if k := rs.load[s]; k > 0 {
			part[s] = int64(len(out.Parts))
			out.Parts = append(out.Parts, Assignment{Instance: name, Segments: names[:0:k], Replicated: true})
			names = names[k:]
		}
	}
	hashed := hashesKeys(lst.table)
	for i, seg := range rs.segs {
		if at[i] < 0 {
			out.Unserved = append(out.Unserved, seg.Name)
			continue
		}
		asg := &out.Parts[part[at[i]]]
		asg.Segments = append(asg.Segments, seg.Name)
		asg.Rows += int64(seg.Rows)
		asg.Replicated = asg.Replicated && len(clusterstate.Serving(seg)) > 1
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			// Consuming segments sort last, so they are a suffix of asg.Segments.
			asg.Consuming = asg.Segments[len(asg.Segments)-len(asg.Consuming)-1:]
		}
		if hashed {
			asg.Buckets.Add(schema.BucketOfPartition(seg.Partition))
		}
	}
	slices.Sort(out.Unserved)
	out.Unserved = slices.Clip(out.Unserved)
	return out
}
