package scatter

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
	"github.com/alluviumdb/alluvium/query/stats"
)

// leafRun is one attempt to execute a plan leaf. It reads each segment of its route exactly once,
// with one request (a part) per server. A failed part is retried on the current replicas without
// affecting other parts, unless it has already emitted rows or the retry deadline has passed.
type leafRun struct {
	r    *runner
	leaf *plan.Leaf
	// pushdown lets servers finalize their GROUP BY groups. If it is nil, they return partial
	// aggregates.
	pushdown *plan.GroupPushdown
	emit     func(b *column.Batch, finished bool) error
	// resumer is behind emit, or nil. brokeOff is set if a server failed after its response had begun
	// to stream, which only the resumer can repair.
	resumer  *resumer
	brokeOff atomic.Bool
	until    time.Time    // retry deadline
	buffered atomic.Int64 // total bytes buffered from all servers' responses
	// extendedUntil replaces until once it is set. See retryDeadline.
	extendedUntil atomic.Pointer[time.Time]
	// positions is true if the run returns no rows and only fetches how far each consuming
	// partition has been ingested, in order to take a snapshot.
	positions bool
	src       tableSource // the table version to read; set during routing
	avoid     []string    // the servers on which earlier attempts of an exchange have failed
	// positionsUnknown is set if a server did not report its read positions, so no snapshot can be
	// recorded.
	positionsUnknown atomic.Bool
	sides            encodedBuildSides
	// sharedOnly is set for the second scan of a partition-wise aggregation, which reads only the
	// groups whose rows are on several servers.
	sharedOnly *groupPartitioning

	mu    sync.Mutex // serialises emit, guards the fields below
	sent  bool
	tally tally
	open  []string          // instances with a request in flight
	ends  map[uint32]uint64 // read position of each consuming partition
	// consolidate routes a small scan to few servers. It is false if a join or a stage follows the scan on
	// the servers, because these can do much work for few rows.
	consolidate bool
}

// tally holds the execution statistics of a leaf.
type tally struct {
	stats              stats.Leaf
	pruned             int
	queried, responded []string
	missing, lines     []string
}

func (l *leafRun) emitted() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.sent
}

func (l *leafRun) deliver(b *column.Batch, finished bool) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sent = true
	return l.emit(b, finished)
}

// scatter sends the fragments and waits for all of them.
func (l *leafRun) scatter(ctx *fn.Context, st *clusterview.State) error {
	l.consolidate = len(l.leaf.Joins) == 0
	route, err := l.route(ctx, st)
	if err != nil {
		return err
	}
	if len(route.Unserved) > 0 && !l.r.opt.AllowPartial {
		return unserved(route.Unserved)
	}
	l.tally.pruned, l.tally.missing = route.Pruned, route.Unserved
	l.tally.stats.TotalDocs = route.PrunedDocs
	if len(route.Parts) == 0 {
		return l.empty()
	}
	l.resumer.routed(route.Parts)
	if a := l.groupPartitioning(ctx, route); a != nil {
		return l.runPartitionWise(ctx, st, route.Parts, a)
	}
	pushdown := l.pushdown
	if len(route.Parts) > 1 {
		pushdown = nil
	}
	return l.parts(ctx, st, route.Parts, pushdown)
}

// route resolves the table version that the leaf reads, and assigns its segments to servers.
func (l *leafRun) route(ctx *fn.Context, st *clusterview.State) (*routing.Route, error) {
	if err := l.awaitOwnBlocks(ctx); err != nil {
		return nil, err
	}
	if err := l.checkFeeders(); err != nil {
		return nil, err
	}
	switch {
	case l.positions:
		return l.routeConsuming(ctx, st)
	case l.r.opt.ForReceipt && (l.leaf.Temporal == nil || readsExpiredEvents(l.leaf.Temporal)):
		return nil, sqlerr.New(sqlerr.ObjectNotInState,
			"cannot issue a receipt: the query reads raw events of table %q, so its result is not reproducible",
			l.leaf.Table.Name)
	case l.leaf.Temporal != nil:
		return l.routeTemporal(ctx, st)
	}
	return l.routeRows(ctx, st)
}

// routeRows assigns the segments of a table scan to servers, and adds the transaction's uncommitted
// writes to the route.
func (l *leafRun) routeRows(ctx *fn.Context, st *clusterview.State) (*routing.Route, error) {
	src, err := l.r.source(ctx, l.leaf, st)
	if err != nil {
		return nil, err
	}
	l.src = *src
	route, err := l.routeSource(ctx)
	if err != nil {
		return nil, err
	}
	if err := l.checkOwnDeletes(); err != nil {
		return nil, err
	}
	if err := l.checkOwnConflicts(ctx); err != nil {
		return nil, err
	}
	return l.withOwnWrites(route)
}

// routeSource routes the leaf in l.src. Later routes in l.src avoid the failed servers too.
func (l *leafRun) routeSource(ctx *fn.Context) (*routing.Route, error) {
	l.src.router = l.src.router.Avoiding(l.src.st, l.leaf.Table.ID, l.avoid)
	if l.consolidate {
		return l.src.router.RouteConsolidated(ctx, l.src.st, l.leaf.ForPruning())
	}
	return l.src.router.Route(ctx, l.src.st, l.leaf.ForPruning())
}

// routeConsuming routes the leaf to its consuming segments only.
func (l *leafRun) routeConsuming(ctx *fn.Context, st *clusterview.State) (*routing.Route, error) {
	l.src = tableSource{st: st, router: l.r.s.router, index: st.Index}
	route, err := l.src.router.Route(ctx, st, l.leaf.ForPruning())
	if err != nil {
		return nil, err
	}
	out := &routing.Route{Unserved: route.Unserved}
	for _, asg := range route.Parts {
		if len(asg.Consuming) > 0 {
			out.Parts = append(out.Parts, routing.Assignment{
				Instance:   asg.Instance,
				Segments:   asg.Consuming,
				Consuming:  asg.Consuming,
				Replicated: asg.Replicated,
			})
		}
	}
	return out, nil
}

// parts concurrently sends a request for each server's assigned segments. A non-nil want lets the
// servers finalize GROUP BY groups, which is correct only if no group has rows in more than one
// assignment.
func (l *leafRun) parts(ctx *fn.Context, st *clusterview.State, parts []routing.Assignment, pushdown *plan.GroupPushdown, tried ...string) error {
	return parallel(ctx, len(parts), func(ctx *fn.Context, i int) error { return l.part(ctx, st, parts[i], pushdown, tried...) })
}

// parallel calls f concurrently for 0 to n-1. The first error cancels the other calls.
func parallel(ctx *fn.Context, n int, f func(ctx *fn.Context, i int) error) error {
	if n == 1 {
		return f(ctx, 0)
	}
	g, gctx := safego.NewGroup(ctx)
	fctx := *ctx
	fctx.Context = gctx
	for i := range n {
		g.Start(func() error { return f(&fctx, i) })
	}
	return g.Wait()
}

// empty emits the result of a leaf without segments. An aggregate without GROUP BY still has one
// row.
func (l *leafRun) empty() error {
	if !l.leaf.Aggregate || len(l.leaf.GroupBy) > 0 {
		return nil
	}
	b, err := reduce.Empty(l.leaf.Aggs)
	if err != nil {
		return err
	}
	return l.deliver(b, false)
}

// timerSlack is the tolerated difference between the broker's deadline and the server's, which
// starts when the fragment arrives.
const timerSlack = 100 * time.Millisecond

// timedOut reports whether a server hit the statement deadline just before the broker did.
func timedOut(ctx context.Context, err error) bool {
	d, ok := ctx.Deadline()
	return ok && time.Until(d) < timerSlack && sqlerr.Code(err) == sqlerr.QueryCanceled
}

// interrupted converts a deadline error into a timeout that names the outstanding servers.
func (l *leafRun) interrupted(ctx context.Context, err error) error {
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) && !timedOut(ctx, err) {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	slices.Sort(l.open)
	return timeoutError(slices.Compact(slices.Clone(l.open)))
}

// bufferLimit returns how many bytes the leaf's response buffers may hold in total.
func (l *leafRun) bufferLimit() int64 {
	if l.leaf.Aggregate {
		return maxBufferedGroupBytes
	}
	return plan.MaxBufferedRowBytes
}

func (l *leafRun) fragment(ctx *fn.Context, st *clusterview.State, asg *routing.Assignment, pushdown *plan.GroupPushdown) *plan.Fragment {
	f := l.r.baseFragment(ctx, st)
	f.Leaf, f.Segments, f.Consuming, f.Pushdown = l.leaf, asg.Segments, asg.Consuming, pushdown
	f.Fence.Index, f.Fence.DeleteIndex, f.Snapshot = l.src.index, l.src.deleteIndex, l.src.cut
	f.EncodeBuildSides = l.encoder(ctx, asg)
	own := l.ownWrites()
	if asg.Uncommitted {
		f.UncommittedBlocks = ownBlocks(l.blocksOf(asg))
	}
	for _, d := range own.Deletes {
		f.UncommittedDeletes = append(f.UncommittedDeletes, plan.DeletedRows{Segment: d.Segment, Rows: d.Rows})
	}
	return f
}

// baseFragment returns a fragment with the fields that are common to the whole statement.
func (r *runner) baseFragment(ctx *fn.Context, st *clusterview.State) *plan.Fragment {
	f := &plan.Fragment{
		NowMicros: ctx.NowMicros, Zone: ctx.Zone, Dialect: ctx.Dialect, User: r.opt.User,
		Settings: r.opt.Settings, Trace: r.opt.Trace, MemoryLimit: r.opt.Charge.Memory(r.opt.MemoryLimit),
		Fence: plan.Fence{Cluster: st.ClusterID, Index: st.Index},
	}
	if d, ok := ctx.Deadline(); ok {
		f.TimeoutMicros = max(time.Until(d).Microseconds(), 1)
	}
	return f
}

// begin records a request in flight, until end is called.
func (l *leafRun) begin(instance string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.open = append(l.open, instance)
}

func (l *leafRun) end(instance string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if i := slices.Index(l.open, instance); i >= 0 {
		l.open = slices.Delete(l.open, i, i+1)
	}
}

// recordReply records the read positions and statistics of a server response whose rows were
// emitted.
func (l *leafRun) recordReply(a *reply) {
	st := l.r.s.view.State()
	l.r.s.watermarks.note(st, l.leaf.Table.ID, a.marks, a.stats.ReadWatermarks[:min(a.shared, len(a.stats.ReadWatermarks))])
	l.r.s.streamSizes.note(st, l.leaf.Table.ID, a.stats.ReadWatermarks)
	if len(a.stats.ReadWatermarks) < len(a.marks) {
		// A snapshot with a missing read position would not reproduce this result.
		l.positionsUnknown.Store(true)
	}
	for i, watermark := range a.stats.ReadWatermarks {
		if i < len(a.marks) && schema.IsWritePartition(watermark.Partition) {
			// Record the requested row position instead of the reported one. In a partition that is
			// written by SQL rather than from a stream, the server stops reading at the requested
			// position even if it has more rows.
			watermark.Rows = a.marks[i].Seq
		}
		l.recordReadPosition(watermark.Partition, watermark.Rows)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tally.queried = append(l.tally.queried, a.instance)
	l.tally.responded = append(l.tally.responded, a.instance)
	if l.r.opt.Trace {
		l.tally.lines = append(l.tally.lines, l.r.limitTrace(traceLines(a))...)
	}
	a.stats.Segments, a.stats.ReadWatermarks = nil, nil
	l.tally.stats.Merge(&a.stats)
}

// recordFailedServers records the servers whose rows are missing from a partial result.
func (l *leafRun) recordFailedServers(instances []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tally.queried = append(l.tally.queried, instances...)
}

func (l *leafRun) recordMissingSegments(segments []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.tally.missing = append(l.tally.missing, segments...)
}
