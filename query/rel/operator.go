package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// operator executes a plan node. Open may be called again to rescan, as subqueries do. Next returns
// a batch that is valid until the next call, or nil at the end. Close must follow Open even after an error or an abort,
// because the statement may go on with another plan.
type operator interface {
	Open() error
	Next() (*column.Batch, error)
	Close()
}

// pusher is an operator that can push all its output, which saves a goroutine or a copy compared
// with Next. emit takes ownership of each batch.
type pusher interface {
	Push(emit func(*column.Batch) error) error
}

// operatorBuilder compiles the inputs and expressions of an operator.
type operatorBuilder interface {
	// Runtime returns the runtime on which the operator will run.
	Runtime() *queryRuntime
	// Build creates the operator for a plan node.
	Build(plan.Node) (operator, error)
	// Compile compiles an expression. It returns nil for a nil expression.
	Compile(plan.Expr) (*eval.Program, error)
	// CompileAll compiles expressions that are evaluated over the same batches.
	CompileAll([]plan.Expr) ([]*eval.Program, error)
}

// queryRuntime holds the resources that a tree of operators shares: the statement's context, a memory
// budget and the spill files. It is not safe for concurrent use, except for Check.
type queryRuntime struct {
	Ctx   *fn.Context
	Mem   budget
	spill *resource.Spill       // creates temporary files; nil if spilling is disabled
	files map[*rowFile]struct{} // open spill files
	pacer *resource.Pacer       // pauses long queries for short ones; shared with forks
}

// newQueryRuntime returns a runtime that charges memory to ctx.Memory. If spill is nil, operators fail
// at the memory limit instead of spilling.
func newQueryRuntime(ctx *fn.Context, spill *resource.Spill) *queryRuntime {
	rt := &queryRuntime{Ctx: ctx, spill: spill, pacer: &resource.Pacer{}, Mem: budget{share: resource.Reservation{Account: ctx.Memory}}}
	rt.pacer.Start(ctx.NowMicros)
	return rt
}

// Fork returns a runtime for a worker goroutine, with spilling disabled. It shares rt's
// resource.Pacer, which pauses long queries in favor of short ones, so that a long query's workers
// do not get the priority of a new query.
func (rt *queryRuntime) Fork() *queryRuntime {
	ctx := forkContext(rt.Ctx)
	return &queryRuntime{Ctx: ctx, pacer: rt.pacer, Mem: budget{share: resource.Reservation{Account: ctx.Memory}}}
}

// forkContext returns a copy of ctx for another goroutine. Like the context of a server, the copy has no session,
// because reading a session while its own goroutine changes it would end the process.
func forkContext(ctx *fn.Context) *fn.Context {
	own := *ctx
	own.Session = nil
	return &own
}

// CloseFiles removes the spill files that no operator has closed.
func (rt *queryRuntime) CloseFiles() {
	for f := range rt.files {
		f.Close()
	}
}

// Check returns an error if the query was canceled or timed out. It is also a preemption point, at
// which a long query may pause for short ones.
func (rt *queryRuntime) Check() error {
	rt.pacer.Yield()
	return rt.Ctx.Canceled()
}

// drain passes all batches of an open operator to emit. If owned is false, emit must copy a batch
// to retain it.
func drain(rt *queryRuntime, op operator, emit func(b *column.Batch, owned bool) error) error {
	if p, ok := op.(pusher); ok {
		return p.Push(func(b *column.Batch) error { return emit(b, true) })
	}
	for {
		if err := rt.Check(); err != nil {
			return err
		}
		b, err := op.Next()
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

// emptyOperator returns no rows.
type emptyOperator struct{}

// Open implements operator.
func (emptyOperator) Open() error { return nil }

// Next implements operator.
func (emptyOperator) Next() (*column.Batch, error) { return nil, nil }

// Close implements operator.
func (emptyOperator) Close() {}
