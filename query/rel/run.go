package rel

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// operator executes a plan node. open may be called again to rescan, as subqueries do. next returns
// a batch that is valid until the next call, or nil at the end.
type operator interface {
	open() error
	next() (*column.Batch, error)
	close()
}

// Pusher is an operator that can push all its output, which saves a goroutine or a copy compared
// with next. emit takes ownership of each batch.
type Pusher interface {
	Push(emit func(*column.Batch) error) error
}

// Builder compiles the inputs and expressions of an operator.
type Builder interface {
	// Runtime returns the runtime on which the operator will run.
	Runtime() *Runtime
	// Build creates the operator for a plan node.
	Build(plan.Node) (operator, error)
	// Compile compiles an expression. It returns nil for a nil expression.
	Compile(plan.Expr) (*eval.Program, error)
	// CompileAll compiles expressions that are evaluated over the same batches.
	CompileAll([]plan.Expr) ([]*eval.Program, error)
}

// Runtime holds the resources that a tree of operators shares: the statement's context, a memory
// budget and the spill files. It is not safe for concurrent use, except for Check.
type Runtime struct {
	ctx   *fn.Context
	mem   Budget
	spill *resource.Spill       // nil if spilling is disabled
	files map[*rowFile]struct{} // open spill files
}

// NewRuntime returns a runtime that charges memory to ctx.Memory. If spill is nil, operators fail
// at the memory limit instead of spilling.
func NewRuntime(ctx *fn.Context, spill *resource.Spill) *Runtime {
	return &Runtime{ctx: ctx, spill: spill, mem: Budget{share: resource.Reservation{Account: ctx.Memory}}}
}

// CloseFiles removes the spill files that no operator has closed.
func (q *Runtime) CloseFiles() {
	for f := range q.files {
		f.close()
	}
}

// query is the state of one execution of a plan. It is used by one goroutine.
type query struct {
	*Runtime
	stop context.CancelFunc
	env  Env
	ctes map[*plan.CTE]*cteState
	// forks are the queries of prefetchers. top is their parent context.
	forks []*query
	top   context.Context
}

// closeAllFiles removes the remaining spill files of the query and its forks.
func (q *query) closeAllFiles() {
	q.CloseFiles()
	for _, f := range q.forks {
		f.closeAllFiles()
	}
}

// check returns an error if the query was canceled or timed out.
func (q *Runtime) check() error {
	err := q.ctx.Err()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout: %w", err)
	}
	return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to user request: %w", err)
}

// Run starts a plan, whose parameters are bound.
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
	q := &query{Runtime: NewRuntime(ctx, env.Spill), stop: stop, env: env, ctes: map[*plan.CTE]*cteState{}, top: ctx.Context}
	if done := env.OnDone; done != nil {
		var mu sync.Mutex // operators may end in several goroutines
		q.env.OnDone = func(n plan.Node, s Stats) {
			mu.Lock()
			defer mu.Unlock()
			done(n, s)
		}
		env.Leaves.OnBuildSideStats(q.env.OnDone)
	}
	b := builder{q: q}
	op, err := b.Build(root)
	if err == nil {
		err = op.open()
	}
	if err != nil {
		if op != nil {
			op.close()
		}
		q.closeAllFiles()
		if env.Stop == nil {
			stop()
		}
		return nil, err
	}
	return &rows{q: q, op: op, cols: root.Columns()}, nil
}

// rows is the result of a plan.
type rows struct {
	q    *query
	op   operator
	cols []plan.OutCol
	done bool
}

func (r *rows) Columns() []plan.OutCol { return r.cols }

func (r *rows) Next() (*column.Batch, error) {
	for !r.done {
		if err := r.q.check(); err != nil {
			return nil, err
		}
		b, err := r.op.next()
		if err != nil || b != nil && b.N > 0 {
			return b, err
		}
		r.done = b == nil
	}
	return nil, nil
}

func (r *rows) Close() {
	r.done = true
	r.q.stop()
	r.op.close()
	r.q.closeAllFiles()
}

// builder creates operators from plan nodes. sub is the enclosing subquery or lateral input, or nil
// at the top level.
type builder struct {
	q   *query
	sub *subplan
	// replayed is true below a replay operator.
	replayed bool
}

func (b *builder) Runtime() *Runtime { return b.q.Runtime }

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
	if b.replays(n) {
		return b.replay(n)
	}
	op, err := b.operator(n)
	if err != nil || b.q.env.OnDone == nil {
		return op, err
	}
	return &instrumentedOperator{operator: op, node: n, q: b.q}, nil
}

func (b *builder) operator(n plan.Node) (operator, error) {
	switch n := n.(type) {
	case *plan.Leaf:
		l, err := b.leaf(n)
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
		return NewSort(b, n)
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
		return NewWindow(b, n)
	case *plan.GapFill:
		return NewGapFill(b, n)
	case *plan.Gather:
		return b.gather(n)
	case *plan.Redistribute:
		return b.receive(n)
	}
	return nil, fmt.Errorf("rel: unknown node %T", n)
}

// drain passes all batches of an open operator to emit. If owned is false, emit must copy a batch
// to retain it.
func drain(q *Runtime, op operator, emit func(b *column.Batch, owned bool) error) error {
	if p, ok := op.(Pusher); ok {
		return p.Push(func(b *column.Batch) error { return emit(b, true) })
	}
	for {
		if err := q.check(); err != nil {
			return err
		}
		b, err := op.next()
		if err != nil || b == nil {
			return err
		}
		if b.N == 0 {
			continue
		}
		if err := emit(b, false); err != nil {
			return err
		}
	}
}

// instrumentedOperator collects statistics for Env.OnDone.
type instrumentedOperator struct {
	operator
	node     plan.Node
	q        *query
	held     int64 // bytes in use at open
	stats    Stats
	reported bool
}

func (c *instrumentedOperator) open() error {
	c.held = c.q.mem.Used()
	defer c.since(time.Now())
	return c.operator.open()
}

func (c *instrumentedOperator) next() (*column.Batch, error) {
	defer c.since(time.Now())
	b, err := c.operator.next()
	if b != nil {
		c.add(b)
	}
	return b, err
}

func (c *instrumentedOperator) add(b *column.Batch) {
	c.stats.Rows += int64(b.N)
	c.stats.Batches++
}

func (c *instrumentedOperator) since(start time.Time) {
	c.stats.Time += time.Since(start)
	c.stats.PeakBytes = max(c.stats.PeakBytes, c.q.mem.Used()-c.held)
}

// pushGroups implements groupPusher if the operator does.
func (c *instrumentedOperator) pushGroups(want *plan.GroupPushdown, emit func(b *column.Batch, finished bool) error) error {
	count := func(b *column.Batch, finished bool) error {
		c.add(b)
		return emit(b, finished)
	}
	if p, ok := c.operator.(groupPusher); ok {
		defer c.since(time.Now())
		return p.pushGroups(want, count)
	}
	return drain(c.q.Runtime, c.operator, func(b *column.Batch, _ bool) error { return count(b, false) })
}

func (c *instrumentedOperator) close() {
	c.operator.close()
	if !c.reported {
		c.reported = true
		c.q.env.OnDone(c.node, c.stats)
	}
}
