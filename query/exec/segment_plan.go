package exec

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/probe"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// segPlan is the execution plan for one segment. Once built, it is shared and read-only except for
// the counters.
type segPlan struct {
	*filter.Filter
	// tree is set when the plan reads a star-tree of the segment.
	tree  *treeScan
	joins *probe.Segment // this segment's join plan; nil if there are no joins
	// part is the result cache entry whose aggregation states the plan reads instead of a real
	// segment, or nil. The states are scanned like star-tree records, so tree is set too.
	part *cacheEntry
	// remote is set if rows must be fetched. The columns in early are prefetched; the columns in
	// late are fetched for the rows that have matched (see deferredRows).
	remote      segment.Remote
	early, late []int

	// memory pays for the plan for as long as it is reachable, because a scan in waves drops its plans.
	memory resource.Buffers

	matched atomic.Int64
	nanos   atomic.Int64
}

// newSegPlan opens the columns of the leaf and plans its filter.
func newSegPlan(q *query, seg segment.Segment) (*segPlan, error) {
	var alloc struct { // combines several allocations into one
		plan   segPlan
		filter filter.Filter
		view   scan.Segment
	}
	if err := alloc.view.OpenCached(q.Task, seg); err != nil {
		return nil, err
	}
	sp := &alloc.plan
	var joined []scan.RuntimeFilter
	if q.joins != nil {
		var err error
		if sp.joins, joined, err = q.joins.Open(&alloc.view, q.e.matches.JoinDocs); err != nil {
			return nil, err
		}
	}
	if err := alloc.filter.Plan(&alloc.view, q.e.matches, joined, &q.vectors); err != nil {
		return nil, err
	}
	sp.Filter = &alloc.filter
	sp.PlanExprs(sp.Rows())
	// Try star-trees first, because building the filter may read indexes.
	tree, err := q.starTree(sp)
	if tree != nil {
		sp = tree
	} else if err == nil {
		err = sp.Build()
	}
	if err != nil {
		return nil, err
	}
	return sp, sp.memory.Cover(q.Mem.Account, alloc.filter.PlanBytes()+alloc.view.DecodedBytes()-freePlanBytes)
}

// freePlanBytes is the part of a segment's plan that is not charged. An ordinary query thus needs no higher
// memory_limit for a table with very many segments.
const freePlanBytes = 4 << 10

// blocks returns the blocks of the segment that may contain matching rows. If joined is set,
// adjacent blocks with few matches may be coalesced.
func (sp *segPlan) blocks(joined bool) []scan.Block {
	if sp.None || sp.FromMetadata {
		return nil
	}
	if out, ok := sp.ListedBlocks(joined); ok && sp.tree == nil {
		return out
	}
	var out []scan.Block
	for i := range scan.BlockCount(sp.Docs) {
		b := scan.BlockOf(i, sp.Docs)
		if !sp.Skips(b) && (sp.tree == nil || len(sp.tree.within(b)) > 0) {
			out = append(out, b)
		}
	}
	return out
}

// work estimates the scan time in nanoseconds, to choose the parallelism.
func (sp *segPlan) work() float64 {
	if sp.None || sp.FromMetadata {
		return 0
	}
	w := sp.Rows() * 2 * float64(1+len(sp.Exprs))
	return w + sp.Work()
}

// maxTraceBytes limits the details in the trace of one scan, which repeats the filter for each segment.
const maxTraceBytes = 8 << 20

// finishTrace completes the trace of a segment after the run.
func (q *query) finishTrace(sp *segPlan) stats.Segment {
	var t stats.Segment
	t.Name, t.Docs = sp.Meta.Name, int64(sp.Docs)
	t.Matched, t.Time = sp.matched.Load(), time.Duration(sp.nanos.Load())
	t.Method = q.method()
	if sp.tree != nil {
		t.Docs, t.StarTree = int64(sp.tree.raw.Docs), fmt.Sprintf("star-tree %d", sp.tree.number)
		t.Method = t.StarTree + ", " + t.Method
	}
	if sp.FromMetadata {
		t.Method = "metadata"
	}
	if q.traceBytes > maxTraceBytes || q.Ctx.Canceled() != nil {
		t.Method += ", details omitted"
		return t
	}
	if sp.tree != nil {
		t.Filter = sp.tree.trace(sp)
	} else {
		t.Filter = sp.Trace()
	}
	if sp.SubColumns != nil {
		t.Method += ", " + sp.SubColumns.String()
	}
	q.traceBytes += len(t.Method)
	for _, f := range t.Filter {
		q.traceBytes += len(f.Predicate) + len(f.Method)
	}
	return t
}

// planSegments prunes and plans segments, in parallel for large inputs.
func (q *query) planSegments(segs []segment.Segment) error {
	start := time.Now()
	// Planning time counts as work, because evaluating predicates on dictionaries can dominate the
	// cost of a query.
	var planning atomic.Int64
	defer func() {
		q.cost.reading += time.Since(start)
		q.stats.Work += time.Duration(planning.Load())
	}()
	plans, prunedBy := make([]*segPlan, len(segs)), make([]*segment.IndexType, len(segs))
	var docs int64
	for _, s := range segs {
		docs += int64(s.NumDocs())
	}
	workers := 1
	if docs > 1<<20 && (q.Leaf.Filter != nil || q.joins != nil) && pointLookupColumn(q.Leaf) < 0 || q.vectors.First != nil {
		workers = len(segs)
	}
	planOne := func(i int, turn *planningTurn) error {
		if err := q.Ctx.Canceled(); err != nil {
			return err
		}
		if segs[i].NumDocs() == 0 || q.joins.Empty() || !filter.CanMatch(q.Task, segs[i]) {
			return nil
		}
		var err error
		if prunedBy[i], err = filter.PrunedBy(q.Task, segs[i]); err != nil || prunedBy[i] != nil {
			return err
		}
		if q.remote.reads(segs[i]) {
			if err := segment.RemoteOf(segs[i]).Load(); err != nil {
				return err
			}
		}
		if err := turn.begin(q); err != nil {
			return err
		}
		begun := time.Now()
		p, err := newSegPlan(q, segs[i])
		planning.Add(int64(time.Since(begun)))
		plans[i] = p
		return err
	}
	var turn planningTurn
	err := q.Helpers.ParallelThen(len(segs), workers, func(worker, i int) error {
		switch {
		case q.remote.reads(segs[i]):
			return nil
		case worker > 0: // the pool limits the number of helpers
			return planOne(i, nil)
		}
		return planOne(i, &turn)
	}, func(worker int) {
		if worker == 0 {
			turn.end()
		}
	})
	if err == nil && q.remote != nil {
		err = q.planRemote(segs, plans, planOne)
	}
	if err != nil {
		return err
	}
	for i, p := range plans {
		q.countSegment(segs[i].Metadata(), p != nil, prunedBy[i])
		if p != nil {
			q.segs = append(q.segs, p)
		}
	}
	return nil
}

// pointLookupColumn returns the column of a filter of the form column = constant, or -1. Such
// filters are too cheap to plan in parallel.
func pointLookupColumn(leaf *plan.Leaf) int {
	call, ok := leaf.Filter.(*plan.Call)
	if !ok || call.Fn.Name != "=" {
		return -1
	}
	col, isCol := call.Args[0].(*plan.ColRef)
	if _, isConst := call.Args[1].(*plan.Const); !isCol || !isConst {
		return -1
	}
	return col.Index
}
