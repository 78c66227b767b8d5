package exec

import (
	"errors"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/filter"
	"github.com/alluviumdb/alluvium/query/exec/group"
	"github.com/alluviumdb/alluvium/query/exec/pool"
	"github.com/alluviumdb/alluvium/query/exec/probe"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
)

// query is the state of one leaf execution.
type query struct {
	*scan.Task
	e        *Engine
	opt      Options
	op       operator
	joins    *probe.Joins // join pipeline shared by all workers; nil if there are no joins
	vectors  plan.Vectors
	remote   *remoteLeaf // nil: all segments are local
	segs     []*segPlan
	workers  []*worker // indexed by worker number; an entry is nil until query.worker creates it
	stats    stats.Leaf
	cost     leafCost
	cpuUsage resource.CPUUsage
	// coded has an entry for each output column that is returned as dictionary codes instead of
	// strings. The key is the column's position.
	coded map[int]segmentCodes
	// traceBytes is the size of the details in stats.Segments.
	traceBytes int
}

// operator consumes the rows that pass a leaf's filter.
type operator interface {
	// Prepare is called once all segments are planned.
	Prepare(segs []*filter.Filter) error
	// NewSink returns the sink of one worker, which reads through r.
	NewSink(r *scan.Reader) (scan.Sink, error)
	// Finish combines the sinks, of which there is at least one, and emits the
	// result.
	Finish(sinks []scan.Sink, emit func(*column.Batch) error) error
	// Method names the algorithm for the trace.
	Method() string
}

func newQuery(e *Engine, ctx *fn.Context, leaf *plan.Leaf, opt Options) *query {
	q := &query{Task: scan.NewTask(ctx, leaf, e.helpers, &e.buffers, opt.MemoryLimit), e: e, opt: opt}
	q.cpuUsage.Scheduler = e.scheduler
	if ctx != nil && ctx.Context != nil {
		q.cpuUsage.Done, q.cpuUsage.User = ctx.Done(), ctx.Memory.User()
		q.cpuUsage.Pacer.Start(ctx.NowMicros)
	}
	return q
}

// runLeaf executes a leaf on segs and merges in the cached partial results of other segments.
func (e *Engine) runLeaf(
	ctx *fn.Context, leaf *plan.Leaf, segs []segment.Segment, parts []*cacheEntry, opt Options, emit func(*column.Batch) error,
) (stats.Leaf, leafCost, error) {
	q := newQuery(e, ctx, dropUnselectiveTopN(ctx, leaf, segs, opt.MemoryLimit), opt)
	defer q.Release()
	err := pool.Guard(func() error { return q.run(segs, parts, emit) })
	q.stats.PeakBytes += q.Mem.Peak()
	if q.remote != nil || err != nil {
		// Remote segments may be aggregated in several batches, each with its own call to runLeaf, and
		// a leaf that ran out of memory may run again in another form. Release the memory for that call.
		q.Mem.ReleaseAll()
	}
	return q.stats, q.cost, err
}

func (q *query) run(segs []segment.Segment, parts []*cacheEntry, emit func(*column.Batch) error) error {
	if err := q.check(); err != nil {
		return err
	}
	q.OpenBuildSides()
	q.vectors = plan.VectorsOf(q.Leaf, q.Ctx.Dialect, q.opt.Settings)
	q.joins = probe.New(q.Task)
	q.op = q.newOperator(emit)
	q.FindTruncs()
	if err := q.PlanSubColumns(segs, q.computedDimensions(segs)); err != nil {
		return err
	}
	if q.remote = q.prepareRemote(segs); q.remote != nil {
		defer q.remote.unload(segs)
		if q.Leaf.Aggregate && q.remote.wave(segs, len(segs)) < len(segs) {
			return q.aggregateInWaves(segs, parts, emit)
		}
	}
	if op, ok := q.op.(*group.Operator); ok && q.mayReturnCodes() {
		op.RequestCodes(q.opt.Codes)
	}
	err := q.read(segs, parts)
	workers := slices.DeleteFunc(q.workers, func(w *worker) bool { return w == nil })
	if err != nil {
		q.collect(workers) // failed and canceled queries must report their usage too
		return err
	}
	sinks := make([]scan.Sink, len(workers))
	for i, w := range workers {
		sinks[i] = w.sink
	}
	err = q.op.Finish(sinks, emit)
	if op, ok := q.op.(*group.Operator); ok {
		q.cost.groups = op.Found
	}
	q.collect(workers)
	return err
}

// read plans the segments and runs their morsels.
func (q *query) read(segs []segment.Segment, parts []*cacheEntry) error {
	if op, ok := q.op.(*topN); ok && len(segs) > 1 {
		return op.runWaves(segs)
	}
	if q.remote != nil && !q.Leaf.Aggregate {
		return q.readRows(segs)
	}
	if err := q.planSegments(segs); err != nil {
		return err
	}
	if err := q.attachPartialResults(parts); err != nil {
		return err
	}
	if err := q.op.Prepare(q.filters()); err != nil {
		return err
	}
	return q.scan(q.segs)
}

// filters returns the filter of each planned segment.
func (q *query) filters() []*filter.Filter {
	out := make([]*filter.Filter, len(q.segs))
	for i, sp := range q.segs {
		out[i] = sp.Filter
	}
	return out
}

// check rejects invalid and unsupported leaves.
func (q *query) check() error {
	for i := range q.Leaf.Aggs {
		a := &q.Leaf.Aggs[i]
		if err := a.Spec.Validate(); err != nil {
			return sqlerr.New(sqlerr.InternalError, "%w", err)
		}
		if len(a.OrderBy) > 0 {
			return sqlerr.Unsupported("ORDER BY inside an aggregate that runs on a server")
		}
	}
	return probe.Check(q.Leaf)
}

func (q *query) newOperator(emit func(*column.Batch) error) operator {
	switch {
	case q.Leaf.Aggregate:
		return group.New(q.Task, q.opt.Pushdown, q.e.domains, q.e.forceMerges, q.e.partitionThreshold, emit)
	case len(q.Leaf.OrderBy) > 0 && q.Leaf.Limit >= 0:
		return newTopN(q)
	case q.Leaf.First != nil && q.Leaf.Limit < 0:
		return newPartitionTopN(q, emit)
	}
	return newRows(q, emit)
}

func (q *query) countSegment(m *segment.Metadata, kept bool, prunedBy *segment.IndexType) {
	l := &q.stats
	l.SegmentsQueried++
	l.TotalDocs += int64(m.NumDocs)
	if m.Consuming {
		l.ConsumingQueried++
	}
	if kept {
		l.SegmentsProcessed++
		if m.Consuming {
			l.ConsumingProcessed++
		}
		return
	}
	l.SegmentsPruned++
	if q.opt.Trace {
		method := "pruned"
		if prunedBy != nil {
			method = "pruned by " + prunedBy.Title
		}
		l.Segments = append(l.Segments, stats.Segment{Name: m.Name, Docs: int64(m.NumDocs), Pruned: true, Method: method})
	}
}

// countUnread records a segment as pruned for the given reason.
func (q *query) countUnread(seg segment.Segment, why string) {
	q.countSegment(seg.Metadata(), false, nil)
	if st := q.stats.Segments; q.opt.Trace {
		st[len(st)-1].Method = why
	}
}

// scan splits the planned segments into morsels and runs them in parallel. It always creates at
// least one worker, so that the operator has a sink to finish.
func (q *query) scan(segs []*segPlan) error {
	morsels, work := q.morsels(segs)
	n := q.Helpers.Workers(work)
	for len(q.workers) < n {
		q.workers = append(q.workers, nil)
	}
	first, err := q.worker(0)
	if err != nil {
		return err
	}
	defer first.cpu.Leave()
	if q.remote != nil {
		defer q.endReads(q.planReads(morsels))
	}
	var spans []span
	if op, ok := q.op.(*group.Operator); ok {
		if morsels, err = q.fixGroups(op, morsels, n); err != nil {
			return err
		}
		if spans, err = q.spans(op, segs, n); err != nil {
			return err
		}
	}
	tasks := len(morsels)
	if spans != nil {
		tasks = len(spans)
	}
	err = q.Helpers.ParallelThen(tasks, n, func(i, task int) error {
		w, err := q.worker(i)
		switch {
		case err != nil:
			return err
		case spans != nil:
			return w.runSpan(spans[task])
		}
		return w.runMorsel(&morsels[task])
	}, func(i int) {
		if w := q.workers[i]; w != nil {
			w.cpu.Leave()
		}
	})
	if err == nil && q.remote != nil {
		err = first.runDeferred(0)
	}
	if errors.Is(err, errStop) {
		return nil
	}
	return err
}

// worker returns worker i, creating it if needed. Calls with the same i must not be concurrent.
func (q *query) worker(i int) (*worker, error) {
	if q.workers[i] == nil {
		w, err := newWorker(q)
		if err != nil {
			return nil, err
		}
		switch s := w.sink.(type) {
		case *rowSink:
			s.helper, s.cpu = i > 0, &w.cpu
		case *partitionTopSink:
			s.rest.helper, s.rest.cpu = i > 0, &w.cpu
		case *group.Sink:
			s.SetWorker(i > 0, &w.cpu)
		}
		q.workers[i] = w
	}
	return q.workers[i], nil
}

// sortKeys returns the sort key expressions if the operator is a topN or a partitionTopN.
func (q *query) sortKeys() []int {
	switch op := q.op.(type) {
	case *topN:
		return op.keys
	case *partitionTopN:
		return op.keys
	}
	return nil
}

// collect sums the workers' statistics.
func (q *query) collect(workers []*worker) {
	l := &q.stats
	for _, w := range workers {
		l.DocsScanned += w.passed
		l.EntriesScannedInFilter += w.run.Entries()
		l.EntriesScannedPostFilter += w.reader.Entries()
	}
	q.collectSegments()
}

// collectSegments sums the statistics of the planned segments.
func (q *query) collectSegments() {
	l := &q.stats
	for _, sp := range q.segs {
		l.Work += time.Duration(sp.nanos.Load())
		if sp.part != nil {
			l.DocsScanned -= sp.matched.Load() // cached groups do not count as scanned rows
			q.cost.merging += time.Duration(sp.nanos.Load())
			continue
		}
		q.cost.reading += time.Duration(sp.nanos.Load())
		if sp.matched.Load() > 0 || sp.FromMetadata && sp.Docs > 0 {
			l.SegmentsMatched++
			if sp.Meta.Consuming {
				l.ConsumingMatched++
			}
		}
		if q.opt.Trace {
			l.Segments = append(l.Segments, q.finishTrace(sp))
		}
	}
}
