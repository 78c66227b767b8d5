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

// pusher is an operator that can push all its output, which saves a goroutine or a copy compared
// with next. emit takes ownership of each batch.
type pusher interface {
	push(emit func(*column.Batch) error) error
}

// query is what the operators of one execution share. It is used by one
// goroutine.
type query struct {
	ctx  *fn.Context
	stop context.CancelFunc
	env  Env
	mem  budget
	ctes map[*plan.CTE]*cteState
	// files is the set of open spill files.
	files map[*rowFile]struct{}
	// forks are the queries of prefetchers. top is their parent context.
	forks []*query
	top   context.Context
}

// closeFiles removes the files that no operator has closed.
func (q *query) closeFiles() {
	for f := range q.files {
		f.close()
	}
	for _, f := range q.forks {
		f.closeFiles()
	}
}

// check returns an error if the query was canceled or timed out.
func (q *query) check() error {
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
	q := &query{ctx: ctx, stop: stop, env: env, mem: budget{share: resource.Reservation{Account: ctx.Memory}}, ctes: map[*plan.CTE]*cteState{}, top: ctx.Context}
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
	op, err := b.build(root)
	if err == nil {
		err = op.open()
	}
	if err != nil {
		if op != nil {
			op.close()
		}
		q.closeFiles()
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
	r.q.closeFiles()
}

// builder creates operators from plan nodes. sub is the enclosing subquery or lateral input, or nil
// at the top level.
type builder struct {
	q   *query
	sub *subplan
	// replayed is true below a replay operator.
	replayed bool
}

func (b *builder) hooks() *hooks {
	return &hooks{q: b.q, sub: b.sub}
}

func (b *builder) compile(e plan.Expr) (*eval.Program, error) {
	if e == nil {
		return nil, nil
	}
	return eval.Compile(e, b.hooks())
}

func (b *builder) compileAll(exprs []plan.Expr) ([]*eval.Program, error) {
	return eval.CompileAll(exprs, b.hooks())
}

// build creates the operator for n, instrumented if Env.OnDone is set.
func (b *builder) build(n plan.Node) (operator, error) {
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
		return b.sort(n)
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
		return b.window(n)
	case *plan.GapFill:
		return b.gapFill(n)
	case *plan.Gather:
		return b.gather(n)
	case *plan.Redistribute:
		return b.receive(n)
	}
	return nil, fmt.Errorf("rel: unknown node %T", n)
}

// drain passes all batches of an open operator to emit. If owned is false, emit must copy a batch
// to retain it.
func drain(q *query, op operator, emit func(b *column.Batch, owned bool) error) error {
	if p, ok := op.(pusher); ok {
		return p.push(func(b *column.Batch) error { return emit(b, true) })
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
	c.held = c.q.mem.used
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
	c.stats.PeakBytes = max(c.stats.PeakBytes, c.q.mem.used-c.held)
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
	return drain(c.q, c.operator, func(b *column.Batch, _ bool) error { return count(b, false) })
}

func (c *instrumentedOperator) close() {
	c.operator.close()
	if !c.reported {
		c.reported = true
		c.q.env.OnDone(c.node, c.stats)
	}
}
