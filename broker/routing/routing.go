// Package routing assigns the segments of a plan leaf (the scan of one table) to servers, for
// package scatter to execute. It prunes segments by their statistics and selects a replica for each
// remaining one, based on the cluster state and the servers' health and load. It also derives
// planner statistics from segment metadata. It performs no I/O.
//
// A listing is the sorted list of a table's visible segments. A routing table is one precomputed
// choice of a replica for each of them, and a Route is the result for one query. A bucket is a hash
// partition of a table. A partition is colocated if one server must read all of it, as in upsert
// tables.
//
// Lock order: the mutexes of this package are never nested, because listings and routing tables are
// built before their cache is locked.
package routing

import (
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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

	open int // number of consuming segments
}

// Route assigns a leaf's segments to servers. Routes are shared between queries and must not be
// modified.
type Route struct {
	// Index is the log index of the cluster state from which the route was computed.
	Index uint64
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

// Router computes routes. It caches decoded statistics and routing tables, so that a small query
// need not visit every segment. It is safe for concurrent use.
type Router struct {
	// Health returns the observed ranks. If nil, all instances are Good.
	Health func() *Health
	// Load returns an instance's relative load; lower is preferred. If nil, all loads are equal.
	Load func(instance string) float64

	stats    *statsCache // decoded segment statistics; created on first use
	once     sync.Once
	listings listings
	tables   routingCache
}

// Fork returns a router for other cluster states, such as snapshots. It shares r's cache of decoded
// statistics, but no other cache.
func (r *Router) Fork() *Router {
	return &Router{Health: r.Health, Load: r.Load, stats: r.decoded()}
}

func (r *Router) decoded() *statsCache {
	r.once.Do(func() {
		if r.stats == nil {
			r.stats = &statsCache{}
		}
	})
	return r.stats
}

func (r *Router) health() *Health {
	if r.Health == nil {
		return nil
	}
	return r.Health()
}

// Route prunes the visible segments of the leaf's table and assigns each remaining segment to
// exactly one server.
func (r *Router) Route(st *clusterview.State, leaf *plan.Leaf) (*Route, error) {
	id := leaf.Table.ID
	if st.Tables[id] == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", leaf.Table.Name)
	}
	lst := r.listings.of(st, id, r.decoded())
	tables := r.tables.of(st, id, lst, r.health())
	skip := lst.key.prune(leaf)
	if leaf.Filter == nil && skip.Empty() {
		return r.leastLoaded(tables, nil).unpruned, nil
	}
	some := make([]int32, 0, min(len(lst.segs), 64))
	pruned, rows := lst.matches(leaf, skip, func(i int) { some = append(some, int32(i)) })
	t := r.leastLoaded(tables, some)
	if pruned == 0 {
		return t.unpruned, nil
	}
	out := t.route(lst, some)
	out.PrunedBuckets = skip
	out.Index, out.Total, out.Pruned, out.PrunedDocs = st.Index, t.unpruned.Total, pruned+lst.empty, rows
	return out, nil
}

// loadSampleSegments is how many segments are sampled to compare routing tables. A query that reads
// more uses most servers anyway.
const loadSampleSegments = 16

// leastLoaded returns the routing table whose busiest server has the lowest load. Ties go to the
// first table, which keeps caches warm. With two replicas this is the power of two choices.
// Requests count as load as soon as they start, so queries do not herd onto an idle server.
//
// See Mitzenmacher, "The Power of Two Choices in Randomized Load Balancing", 2001.
func (r *Router) leastLoaded(tables *routingTables, some []int32) *routingTable {
	best := tables.list[0]
	if len(tables.list) == 1 || r.Load == nil {
		return best
	}
	least := r.busiest(best, some)
	for _, t := range tables.list[1:] {
		if load := r.busiest(t, some); load < least {
			best, least = t, load
		}
	}
	return best
}

func (r *Router) busiest(t *routingTable, some []int32) (load float64) {
	n := len(t.at)
	if some != nil {
		n = len(some)
	}
	last := int32(-1)
	for i := range min(n, loadSampleSegments) {
		s := t.at[i]
		if some != nil {
			s = t.at[some[i]]
		}
		if s >= 0 && s != last {
			load = max(load, r.Load(t.servers[s]))
		}
		last = s
	}
	return load
}

// Rows returns the number of sealed rows in the segments that survive pruning.
func (r *Router) Rows(st *clusterview.State, leaf *plan.Leaf) (rows int64) {
	if st.Tables[leaf.Table.ID] == nil {
		return 0
	}
	lst := r.listings.of(st, leaf.Table.ID, r.decoded())
	if leaf.Filter == nil {
		return lst.rows
	}
	lst.matches(leaf, lst.key.prune(leaf), func(i int) { rows += int64(lst.segs[i].seg.Rows) })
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
			inst = pickCompleteReplica(st, st.Tables[tableID], seg.Partition, h, avoid)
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
