// Package routing decides which server reads which segments for a leaf of a
// plan: a pure function of the cluster's state and of what was seen of the servers.
// It prunes segments by their statistics and picks a replica for each; it sends
// nothing.
package routing

import (
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Assignment is the part of a leaf that one server runs.
type Assignment struct {
	Instance string
	Segments []string
	// Consuming are those of Segments that take rows.
	Consuming []string
	// Rows are those of the sealed ones.
	Rows int64
	// Spare tells that each of the segments has another replica.
	Spare bool

	// Private tells that the part has no segments: it is what the transaction has written.
	Private bool

	open int // how many consume
}

// Route is where a leaf runs. Routes are shared between queries: nobody changes
// what they hold.
type Route struct {
	// Index is the state index that the route was made with.
	Index uint64
	Parts []Assignment // by instance id
	// Pruned counts segments that cannot hold a matching row, Total all of the
	// table, PrunedDocs the rows of the pruned ones.
	Pruned, Total int
	PrunedDocs    int64
	// Unserved names segments that no known server holds.
	Unserved []string
}

// Router makes routes. It keeps decoded statistics and the ways to read each table,
// so that the route of a small query costs no look at every segment. It is safe for
// concurrent use.
type Router struct {
	// Health returns what was seen of the instances; nil means that all are good.
	Health func() *Health
	// Load rates how much an instance has to do; the least loaded replicas are
	// asked. nil means that all have the same.
	Load func(instance string) float64

	stats    *statsCache // nil before it is first asked for
	once     sync.Once
	listings listings
	ways     wayCache
}

// Beside returns a router for other states of the cluster, such as past ones, which shares what
// this one has decoded.
func (r *Router) Beside() *Router {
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

// Route places every visible segment of the leaf's table exactly once.
func (r *Router) Route(st *clusterview.State, leaf *plan.Leaf) (*Route, error) {
	id := leaf.Table.ID
	if st.Tables[id] == nil {
		return nil, sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", leaf.Table.Name)
	}
	x := r.listings.of(st, id, r.decoded())
	ways := r.ways.of(st, id, x, r.health())
	if leaf.Filter == nil {
		return r.leastLoaded(ways, nil).whole, nil
	}
	some := make([]int32, 0, min(len(x.segs), 64))
	pruned, rows := x.matches(leaf, func(i int) { some = append(some, int32(i)) })
	w := r.leastLoaded(ways, some)
	if pruned == 0 {
		return w.whole, nil
	}
	out := w.route(x, some)
	out.Index, out.Total, out.Pruned, out.PrunedDocs = st.Index, w.whole.Total, pruned+x.empty, rows
	return out, nil
}

// looked is how many segments decide about the way of a query: one that reads more
// uses most servers anyhow.
const looked = 16

// leastLoaded returns the way whose busiest server has least to do, the first of
// equals so that caches stay warm. With two replicas these are the power of two
// choices: servers are never overrun by all who saw the same one idle, since what is
// under way counts at once.
func (r *Router) leastLoaded(ways *ways, some []int32) *way {
	best := ways.list[0]
	if len(ways.list) == 1 || r.Load == nil {
		return best
	}
	least := r.busiest(best, some)
	for _, w := range ways.list[1:] {
		if load := r.busiest(w, some); load < least {
			best, least = w, load
		}
	}
	return best
}

func (r *Router) busiest(w *way, some []int32) (load float64) {
	n := len(w.at)
	if some != nil {
		n = len(some)
	}
	last := int32(-1)
	for i := range min(n, looked) {
		s := w.at[i]
		if some != nil {
			s = w.at[some[i]]
		}
		if s >= 0 && s != last {
			load = max(load, r.Load(w.servers[s]))
		}
		last = s
	}
	return load
}

// Rows returns how many sealed rows a leaf will look at: those of the segments that
// may hold a match.
func (r *Router) Rows(st *clusterview.State, leaf *plan.Leaf) (rows int64) {
	if st.Tables[leaf.Table.ID] == nil {
		return 0
	}
	x := r.listings.of(st, leaf.Table.ID, r.decoded())
	if leaf.Filter == nil {
		return x.rows
	}
	x.matches(leaf, func(i int) { rows += int64(x.segs[i].seg.Rows) })
	return rows
}

// Place places segments of a table that were routed before and that their
// server could not read: where they are by now, on one of the avoided instances
// only where there is no other replica. unserved names those that no known
// server holds; gone tells that at least one no longer exists, so that the leaf
// must be routed anew. Those that consumed when they were routed count as doing so:
// where one has ended, what followed it is in no other part. If that is on another
// server, the leaf must be routed anew as well.
func (r *Router) Place(st *clusterview.State, tableID uint32, lost Assignment, avoid []string) (parts []Assignment, unserved []string, gone bool) {
	h, whole := r.health(), map[uint32]string{} // whole are the servers of partitions that are read on one
	for _, name := range lost.Segments {
		seg := st.Segment(tableID, name)
		if seg == nil {
			return nil, nil, true
		}
		var inst string
		if !together(st.Tables[tableID]) {
			inst = pick(st, seg, h, avoid)
		} else if at, known := whole[seg.Partition]; known {
			inst = at
		} else {
			inst = wholeAt(st, st.Tables[tableID], seg.Partition, h, avoid)
			whole[seg.Partition] = inst
		}
		if inst == "" {
			unserved = append(unserved, name)
			continue
		}
		consumed := slices.Contains(lost.Consuming, name)
		if consumed && seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING && !goesOnAt(st.Tables[tableID], seg, inst) {
			if inst = pickWithSuccessors(st, st.Tables[tableID], seg, h, avoid); inst == "" {
				return nil, nil, true
			}
		}
		i, ok := slices.BinarySearchFunc(parts, inst, func(a Assignment, inst string) int { return strings.Compare(a.Instance, inst) })
		if !ok {
			parts = slices.Insert(parts, i, Assignment{Instance: inst, Spare: true})
		}
		p := &parts[i]
		p.Segments = append(p.Segments, name)
		p.Rows += int64(seg.Rows)
		p.Spare = p.Spare && len(api.Serving(seg)) > 1
		if consumed {
			p.Consuming = append(p.Consuming, name)
		}
	}
	return parts, unserved, false
}

// pickWithSuccessors returns a responsive replica that serves seg and all later segments of its
// partition, or "". A new replica may serve only some of them, and a leaf that has already returned
// rows cannot be routed again.
func pickWithSuccessors(st *clusterview.State, t *clusterview.Table, seg *pb.Segment, h *Health, avoid []string) string {
	if together(t) { // one server must read the whole partition
		return ""
	}
	for _, inst := range api.Serving(seg) {
		if h.Of(st.Instances[inst]) > Silent && !slices.Contains(avoid, inst) && goesOnAt(t, seg, inst) {
			return inst
		}
	}
	return ""
}

// goesOnAt tells whether an instance has all that followed a segment in its partition.
func goesOnAt(t *clusterview.Table, seg *pb.Segment, inst string) bool {
	for next := range t.From(seg.Partition, seg.Sequence+1) {
		if api.Visible(next) && !slices.Contains(api.Serving(next), inst) {
			return false
		}
	}
	return true
}

// pick chooses the best replica of those that are known: one that is not to be
// avoided before one that is, then by grade, then the one that the segment prefers.
func pick(st *clusterview.State, seg *pb.Segment, h *Health, avoid []string) string {
	best, bestScore := "", uint64(0)
	key := affinity(seg)
	for _, inst := range api.Serving(seg) {
		g := h.Of(st.Instances[inst])
		if g == Absent {
			continue
		}
		score := uint64(g)<<32 | uint64(prefers(key, inst))
		if !slices.Contains(avoid, inst) {
			score |= 1 << 40
		}
		if score >= bestScore {
			best, bestScore = inst, score
		}
	}
	return best
}

// hash is FNV-1a, going on from h.
func hash(h uint32, s string) uint32 {
	for i := range len(s) {
		h = (h ^ uint32(s[i])) * 16777619
	}
	return h
}
