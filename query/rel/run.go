package rel

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// query is the state of one execution of a plan. It is used by one goroutine.
type query struct {
	*queryRuntime
	stop context.CancelFunc
	env  Env
	ctes map[*plan.CTE]*cteState
	// indexes has the rows of each Materialize. An operator may compile a subquery twice, but a port can be read only once.
	indexes map[*plan.Materialize]*rowIndex
	// prefetchers is the number of prefetchers that the query and all its forks have created.
	prefetchers *atomic.Int32
	// forks are the copies of this query that prefetcher goroutines use. top is the context from
	// which their contexts are derived.
	forks []*query
	top   context.Context
	// statesOnly is set after ErrTooManyGroups. The forks share it.
	statesOnly *atomic.Bool
}

// closeAllFiles removes the remaining spill files of the query and its forks.
func (q *query) closeAllFiles() {
	q.CloseFiles()
	for _, f := range q.forks {
		f.closeAllFiles()
	}
}

// reset discards what the query and its forks have kept for a plan, whose operators must have been closed. Results that
// are cached for the next Open, such as those of CTEs and subqueries, are still reserved at that point.
func (q *query) reset() {
	q.CloseFiles()
	for _, f := range q.forks {
		f.reset()
	}
	clear(q.ctes)
	q.indexes, q.forks = nil, nil
	_ = q.Mem.Reserve(-q.Mem.Used()) // releasing cannot fail
}

// Run starts executing a plan and returns its result rows. The plan's parameters must already be
// bound.
func Run(ctx *fn.Context, root plan.Node, env Env) (Rows, error) {
	if env.Leaves == nil {
		env.Leaves = NoServers{}
	}
	stop := env.Stop
	if stop == nil {
		own := *ctx
		own.Context, stop = context.WithCancel(ctx.Context)
		ctx = &own
	}
	q := &query{queryRuntime: newQueryRuntime(ctx, env.Spill), stop: stop, env: env, ctes: map[*plan.CTE]*cteState{}, top: ctx.Context}
	q.statesOnly, q.prefetchers = new(atomic.Bool), new(atomic.Int32)
	if done := env.OnDone; done != nil {
		var mu sync.Mutex // operators may be closed from several goroutines
		q.env.OnDone = func(n plan.Node, s Stats) {
			mu.Lock()
			defer mu.Unlock()
			done(n, s)
		}
		env.Leaves.OnBuildSideStats(q.env.OnDone)
	}
	b := builder{q: q}
	op, err := b.Build(root)
	if err == nil && env.Replan != nil {
		op = &restartable{operator: op, builder: &b, next: env.Replan, isRoot: true}
	}
	if err == nil && len(env.Ports) > 0 {
		err = awaitSubplanInputs(root, env.Ports)
	}
	if err == nil {
		err = resource.Abortable(op.Open)
	}
	if err != nil {
		if op != nil {
			op.Close()
		}
		q.closeAllFiles()
		if env.Stop == nil {
			stop()
		}
		return nil, err
	}
	return &rows{q: q, op: op}, nil
}

// rows is the result of a plan.
type rows struct {
	q    *query
	op   operator
	done bool
}

// Next implements Rows. The batches belong to no statement, so that an abort cannot interrupt a
// consumer such as a transaction while it copies them.
func (r *rows) Next() (*column.Batch, error) {
	for !r.done {
		if err := r.q.Check(); err != nil {
			return nil, err
		}
		var b *column.Batch
		err := resource.Abortable(func() (err error) { b, err = r.op.Next(); return err })
		if err != nil || b != nil && b.N > 0 {
			return b.Detached(), err
		}
		r.done = b == nil
	}
	return nil, nil
}

// Close implements Rows. It drops the operators, whose buffers are no longer charged. The statement can stay
// reachable for seconds, as it does after the pool has canceled it to get that memory back.
func (r *rows) Close() {
	q, op := r.q, r.op
	if *r = (rows{done: true}); q == nil {
		return
	}
	q.stop()
	op.Close()
	q.closeAllFiles()
}

// builder creates operators from plan nodes. sub is the enclosing subquery or lateral input, or nil
// at the top level.
type builder struct {
	q   *query
	sub *subplan
	// replayed is true below a replay operator.
	replayed bool
}

func (b *builder) Runtime() *queryRuntime { return b.q.queryRuntime }

func (b *builder) hooks() *hooks {
	return &hooks{q: b.q, sub: b.sub}
}

func (b *builder) Compile(e plan.Expr) (*eval.Program, error) {
	if e == nil {
		return nil, nil
	}
	return eval.Compile(e, b.hooks())
}

func (b *builder) CompileAll(exprs []plan.Expr) ([]*eval.Program, error) {
	return eval.CompileAll(exprs, b.hooks())
}

// Build creates the operator for n, instrumented if Env.OnDone is set.
func (b *builder) Build(n plan.Node) (operator, error) {
	if err := b.q.Check(); err != nil { // building a deep plan takes quadratic time
		return nil, err
	}
	if b.replays(n) {
		return b.replay(n)
	}
	op, err := b.operator(n)
	if err != nil {
		return nil, err // op may lack an input, so it cannot even be closed
	}
	return b.instrument(n, op), nil
}

func (b *builder) instrument(n plan.Node, op operator) operator {
	if op == nil || b.q.env.OnDone == nil {
		return op
	}
	return &instrumentedOperator{operator: op, node: n, q: b.q}
}

func (b *builder) operator(n plan.Node) (operator, error) {
	switch n := n.(type) {
	case *plan.Leaf:
		l, err := b.leaf(n, nil)
		if err != nil {
			return nil, err
		}
		return l, nil
	case *plan.MergeAgg:
		return b.mergeAgg(n)
	case *plan.Aggregate:
		return b.aggregate(n)
	case *plan.Filter:
		return b.filter(n)
	case *plan.Project:
		return b.project(n)
	case *plan.Sort:
		return newSort(b, n)
	case *plan.Limit:
		return b.limit(n)
	case *plan.Distinct:
		return b.distinct(n)
	case *plan.Join:
		return b.join(n)
	case *plan.SetOp:
		return b.setOp(n)
	case *plan.Values:
		return b.values(n)
	case *plan.VirtualScan:
		return b.virtualScan(n)
	case *plan.FunctionScan:
		return b.functionScan(n)
	case *plan.CTEScan:
		return b.cteScan(n)
	case *plan.Window:
		return newWindow(b, n)
	case *plan.GapFill:
		return newGapFill(b, n)
	case *plan.Gather:
		return b.gather(n)
	case *plan.Redistribute:
		return b.receive(n)
	case *plan.DivideStates:
		return b.divideStates(n)
	case *plan.Materialize:
		return b.materialize(n)
	case *plan.EncodedRows:
		return &encodedRows{rt: b.Runtime(), node: n}, nil
	case *plan.RangePartition:
		return b.rangePartition(n)
	}
	return nil, fmt.Errorf("rel: unknown node %T", n)
}

// instrumentedOperator collects statistics for Env.OnDone.
type instrumentedOperator struct {
	operator
	node     plan.Node
	q        *query
	held     int64 // the query's memory use at Open, which is the baseline for stats.PeakBytes
	stats    Stats
	reported bool
}

func (o *instrumentedOperator) Open() error {
	o.held = o.q.Mem.Used()
	defer o.since(time.Now())
	return o.operator.Open()
}

func (o *instrumentedOperator) Next() (*column.Batch, error) {
	defer o.since(time.Now())
	b, err := o.operator.Next()
	if b != nil {
		o.add(b)
	}
	return b, err
}

func (o *instrumentedOperator) add(b *column.Batch) {
	o.stats.Rows += int64(b.N)
	o.stats.Batches++
}

func (o *instrumentedOperator) since(start time.Time) {
	o.stats.Time += time.Since(start)
	o.stats.PeakBytes = max(o.stats.PeakBytes, o.q.Mem.Used()-o.held)
}

// pushGroups implements groupPusher if the operator does.
func (o *instrumentedOperator) pushGroups(pushdown *plan.GroupPushdown, emit func(b *column.Batch, finished bool) error) error {
	count := func(b *column.Batch, finished bool) error {
		o.add(b)
		return emit(b, finished)
	}
	if p, ok := o.operator.(groupPusher); ok {
		defer o.since(time.Now())
		return p.pushGroups(pushdown, count)
	}
	return drain(o.q.queryRuntime, o.operator, func(b *column.Batch, _ bool) error { return count(b, false) })
}

func (o *instrumentedOperator) Close() {
	o.operator.Close()
	if !o.reported {
		o.reported = true
		o.q.env.OnDone(o.node, o.stats)
	}
}
