// Package routing assigns the segments of a plan leaf (the scan of one table) to servers, for
// package scatter to execute. It prunes segments by their statistics and selects a replica for each
// remaining one, based on the cluster state and the servers' health and load. It also derives
// planner statistics from segment metadata. It performs no I/O.
//
// A listing indexes a table's visible segments, and is updated by the segments that change. A routing
// table is one choice of a replica for each segment that a query reads, and a Route is the result for
// the query. A bucket is a hash partition of a table. A partition is colocated if one server must read
// all of it, as in upsert tables.
//
// Lock order: the mutexes of this package are never nested.
package routing

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Assignment is the set of segments that one server scans for a leaf of a query plan. Package
// scatter calls it a part.
type Assignment struct {
	Instance string
	Segments []string
	// Consuming is the subset of Segments that is still ingesting.
	Consuming []string
	// Rows is the row count of the sealed segments.
	Rows int64
	// Replicated is true if every segment has another serving replica.
	Replicated bool

	// Buckets holds the hash partitions that this server reads, each in full. It is empty unless
	// the table assigns rows to buckets by their key.
	Buckets BucketSet
	// Uncommitted is true if the server must also read the rows that the query's transaction has
	// written but not committed. It reads the rows in Buckets, or all such rows if Buckets is
	// empty.
	Uncommitted bool
}

// Route assigns a leaf's segments to servers. Routes are shared between queries and must not be
// modified.
type Route struct {
	Parts []Assignment // sorted by instance ID
	// Pruned counts the segments that cannot match, and PrunedDocs their rows. Total counts all
	// segments of the table.
	Pruned, Total int
	PrunedDocs    int64
	// PrunedBuckets holds the buckets whose keys cannot match.
	PrunedBuckets BucketSet
	// Unserved names segments that no known server holds.
	Unserved []string
}

// Router computes routes. It keeps the listings of tables, so that a small query need not visit every
// segment. It is safe for concurrent use.
type Router struct {
	// Health returns the observed ranks. If nil, all instances are Good.
	Health func() *Health
	// Load returns an instance's relative load; lower is preferred. If nil, all loads are equal.
	Load func(instance string) float64

	listings listingCache
}

// eagerSegments is the size from which Follow lists a table before its first query.
const eagerSegments = 1000

// Follow updates the listings to st, so that queries need not, and releases those of dropped tables.
// Routes are the same without it.
func (r *Router) Follow(st *clusterview.State) {
	r.listings.retain(st)
	for id, t := range st.Tables {
		if t.NumSegments() >= eagerSegments || r.listings.get(id) != nil {
			r.listings.of(st, id)
		}
	}
}

// Fork returns a router for another version of a table of st, such as a snapshot. It derives that
// version's listing from the one in st, and leaves r's listings alone.
func (r *Router) Fork(st *clusterview.State, table uint32) *Router {
	fork := &Router{Health: r.Health, Load: r.Load}
	fork.listings.add(table, 0).latest.Store(r.listings.of(st, table))
	return fork
}

// Avoiding returns a router for one table of st that chooses the given instances only if no other
// replica responds.
func (r *Router) Avoiding(st *clusterview.State, table uint32, instances []string) *Router {
	if len(instances) == 0 || st.Tables[table] == nil {
		return r
	}
	fork, h := r.Fork(st, table), r.health().demote(instances)
	fork.Health = func() *Health { return h }
	return fork
}

func (r *Router) health() *Health {
	if r.Health == nil {
		return nil
	}
	return r.Health()
}

// Route prunes the visible segments of the leaf's table and assigns each remaining segment to
// exactly one server. It fails if ctx, which may be nil, is canceled during pruning.
func (r *Router) Route(ctx *fn.Context, st *clusterview.State, leaf *plan.Leaf) (*Route, error) {
	return r.route(ctx, st, leaf, false)
}

// RouteConsolidated is like Route, but assigns a small scan to few servers, because each request has a
// fixed cost. It suits a leaf whose work is proportional to the rows that it scans.
func (r *Router) RouteConsolidated(ctx *fn.Context, st *clusterview.State, leaf *plan.Leaf) (*Route, error) {
	return r.route(ctx, st, leaf, true)
}

func (r *Router) route(ctx *fn.Context, st *clusterview.State, leaf *plan.Leaf, consolidate bool) (*Route, error) {
	id := leaf.Table.ID
	if st.Tables[id] == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", leaf.Table.Name)
	}
	lst := r.listings.of(st, id)
	tables := lst.routingTables(st, id, r.health())
	smallTable := consolidate && tables.canConsolidate(lst.segments, lst.rows)
	if skip := lst.key.prune(leaf); leaf.Filter != nil || !skip.Empty() || smallTable {
		rs := newReplicaSelector(ctx, tables, leaf, skip)
		defer rs.release()
		if err := ctx.Canceled(); err != nil {
			return nil, err
		}
		if len(rs.segs) < lst.segments || smallTable {
			choices := rs.alternatives()
			at := choices[r.leastLoaded(lst, choices)]
			if consolidate && tables.canConsolidate(len(rs.segs), sumRows(rs.segs)) {
				rs.consolidate(at, r.Load)
			}
			out := rs.route(at)
			out.PrunedBuckets = skip
			return out, nil
		}
	}
	tables.once.Do(tables.routeAll)
	return tables.unpruned[r.leastLoaded(lst, tables.samples)], nil
}

// loadSampleSegments is how many segments are sampled to compare routing tables. A query that reads
// more uses most servers anyway.
const loadSampleSegments = 16

// leastLoaded returns the index of the routing table whose busiest server has the lowest load. Ties go
// to the first table, which keeps caches warm. With two replicas this is the power of two choices.
// Requests count as load as soon as they start, so queries do not herd onto an idle server.
//
// See Mitzenmacher, "The Power of Two Choices in Randomized Load Balancing", 2001.
func (r *Router) leastLoaded(lst *listing, tables [][]int32) (best int) {
	if len(tables) == 1 || r.Load == nil {
		return 0
	}
	least := r.busiest(lst, tables[0])
	for n := 1; n < len(tables); n++ {
		if load := r.busiest(lst, tables[n]); load < least {
			best, least = n, load
		}
	}
	return best
}

func (r *Router) busiest(lst *listing, at []int32) (load float64) {
	last := int32(-1)
	for _, s := range at[:min(len(at), loadSampleSegments)] {
		if s >= 0 && s != last {
			load = max(load, r.Load(lst.servers[s]))
		}
		last = s
	}
	return load
}

// Rows returns the number of sealed rows in the segments that survive pruning.
func (r *Router) Rows(ctx *fn.Context, st *clusterview.State, leaf *plan.Leaf) (rows int64) {
	if st.Tables[leaf.Table.ID] == nil {
		return 0
	}
	lst := r.listings.of(st, leaf.Table.ID)
	if leaf.Filter == nil {
		return lst.rows
	}
	new(pruner).matches(ctx, lst, leaf, lst.key.prune(leaf), func(seg *pb.Segment, _ bool) { rows += int64(seg.Rows) })
	return rows
}

// Place reassigns the segments of a failed Assignment. It uses an instance in avoid only if there
// is no other replica. unserved lists the segments without a known server.
//
// A segment that was consuming when first routed stays in Consuming even if it has since ended,
// because no other assignment covers the segments that follow it in its partition. gone is true if
// a segment no longer exists, or if no suitable server has both an ended segment and its
// successors. The caller must then route the whole leaf again.
func (r *Router) Place(st *clusterview.State, tableID uint32, lost Assignment, avoid []string) (parts []Assignment, unserved []string, gone bool) {
	// whole records the server chosen for each partition that must be read on a single server.
	h, whole := r.health(), map[uint32]string{}
	for _, name := range lost.Segments {
		seg := st.Segment(tableID, name)
		if seg == nil {
			return nil, nil, true
		}
		var inst string
		if !isColocated(st.Tables[tableID]) {
			inst = pick(st, seg, h, avoid)
		} else if at, known := whole[seg.Partition]; known {
			inst = at
		} else {
			inst = r.pickCompleteReplica(st, tableID, seg.Partition, h, avoid)
			whole[seg.Partition] = inst
		}
		if inst == "" {
			unserved = append(unserved, name)
			continue
		}
		consumed := slices.Contains(lost.Consuming, name)
		if consumed && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && !servesSuccessors(st.Tables[tableID], seg, inst) {
			if inst = pickWithSuccessors(st, st.Tables[tableID], seg, h, avoid); inst == "" {
				return nil, nil, true
			}
		}
		partOn(&parts, inst).add(st.Tables[tableID], seg, consumed)
	}
	return parts, unserved, false
}

// partOn returns the Assignment of an instance in parts, which is sorted by instance. It inserts an
// empty Assignment if there is none.
func partOn(parts *[]Assignment, instance string) *Assignment {
	i, ok := slices.BinarySearchFunc(*parts, instance, func(a Assignment, inst string) int { return strings.Compare(a.Instance, inst) })
	if !ok {
		*parts = slices.Insert(*parts, i, Assignment{Instance: instance, Replicated: true})
	}
	return &(*parts)[i]
}

// add appends a segment of t.
func (asg *Assignment) add(t *clusterview.Table, seg *pb.Segment, consuming bool) {
	asg.Segments = append(asg.Segments, seg.Name)
	asg.Rows += int64(seg.Rows)
	asg.Replicated = asg.Replicated && len(clusterstate.Serving(seg)) > 1
	if consuming {
		asg.Consuming = append(asg.Consuming, seg.Name)
	}
	if hashesKeys(t) {
		asg.Buckets.Add(schema.BucketOfPartition(seg.Partition))
	}
}

// pickWithSuccessors returns a responsive replica that serves seg and all later segments of its
// partition, or "". A newly added replica may serve only some of them. Finding a suitable replica
// here avoids rerouting the whole scan, which is impossible once it has returned rows.
func pickWithSuccessors(st *clusterview.State, t *clusterview.Table, seg *pb.Segment, h *Health, avoid []string) string {
	if isColocated(t) {
		// All segments of the partition must be read on one server, so seg cannot move on its own.
		return ""
	}
	for _, inst := range clusterstate.Serving(seg) {
		if h.Of(st.Instances[inst]) > Silent && !slices.Contains(avoid, inst) && servesSuccessors(t, seg, inst) {
			return inst
		}
	}
	return ""
}

// servesSuccessors reports whether inst serves all visible segments after seg in its partition.
func servesSuccessors(t *clusterview.Table, seg *pb.Segment, inst string) bool {
	for next := range t.From(seg.Partition, seg.Sequence+1) {
		if clusterstate.Visible(next) && !slices.Contains(clusterstate.Serving(next), inst) {
			return false
		}
	}
	return true
}

// pick returns the best registered replica, or "". It prefers replicas outside avoid, then a higher
// rank, then a higher rendezvous score.
func pick(st *clusterview.State, seg *pb.Segment, h *Health, avoid []string) string {
	best, bestScore := "", uint64(0)
	key := affinity(seg)
	for _, inst := range clusterstate.Serving(seg) {
		r := h.OfReplica(st.Instances[inst], seg)
		if r == Absent {
			continue
		}
		score := uint64(r)<<32 | uint64(rendezvousScore(key, inst))
		if !slices.Contains(avoid, inst) {
			score |= 1 << 40
		}
		if score >= bestScore {
			best, bestScore = inst, score
		}
	}
	return best
}

// hash continues the FNV-1a hash h over s.
func hash(h uint32, s string) uint32 {
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * 16777619
	}
	return h
}
