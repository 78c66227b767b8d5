// Package flow defines the vectorized pull interface of relational operators and the runtime that
// operators share: cancellation, memory accounting, row buffers and spill files. Package rel builds
// operator trees from plans. Only Runtime.Check is safe for concurrent use.
package flow

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Operator executes a plan node. Open may be called again to rescan, as subqueries do. Next returns
// a batch that is valid until the next call, or nil at the end.
type Operator interface {
	Open() error
	Next() (*column.Batch, error)
	Close()
}

// Pusher is an operator that can push all its output, which saves a goroutine or a copy compared
// with Next. emit takes ownership of each batch.
type Pusher interface {
	Push(emit func(*column.Batch) error) error
}

// Builder compiles the inputs and expressions of an operator.
type Builder interface {
	// Runtime returns the runtime on which the operator will run.
	Runtime() *Runtime
	// Build creates the operator for a plan node.
	Build(plan.Node) (Operator, error)
	// Compile compiles an expression. It returns nil for a nil expression.
	Compile(plan.Expr) (*eval.Program, error)
	// CompileAll compiles expressions that are evaluated over the same batches.
	CompileAll([]plan.Expr) ([]*eval.Program, error)
}

// Runtime holds the resources that a tree of operators shares: the statement's context, a memory
// budget and the spill files. It is not safe for concurrent use, except for Check.
type Runtime struct {
	Ctx   *fn.Context
	Mem   Budget
	spill *resource.Spill       // creates temporary files; nil if spilling is disabled
	files map[*RowFile]struct{} // open spill files
	pacer *resource.Pacer       // pauses long queries for short ones; shared with forks
}

// NewRuntime returns a runtime that charges memory to ctx.Memory. If spill is nil, operators fail
// at the memory limit instead of spilling.
func NewRuntime(ctx *fn.Context, spill *resource.Spill) *Runtime {
	rt := &Runtime{Ctx: ctx, spill: spill, pacer: &resource.Pacer{}, Mem: Budget{share: resource.Reservation{Account: ctx.Memory}}}
	rt.pacer.Start(ctx.NowMicros)
	return rt
}

// Fork returns a runtime for a worker goroutine, with spilling disabled. It shares rt's
// resource.Pacer, which pauses long queries in favor of short ones, so that a long query's workers
// do not get the priority of a new query.
func (rt *Runtime) Fork() *Runtime {
	ctx := *rt.Ctx
	return &Runtime{Ctx: &ctx, pacer: rt.pacer, Mem: Budget{share: resource.Reservation{Account: ctx.Memory}}}
}

// CloseFiles removes the spill files that no operator has closed.
func (rt *Runtime) CloseFiles() {
	for f := range rt.files {
		f.Close()
	}
}

// Check returns an error if the query was canceled or timed out. It is also a preemption point, at
// which a long query may pause for short ones.
func (rt *Runtime) Check() error {
	rt.pacer.Yield()
	err := rt.Ctx.Err()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, context.DeadlineExceeded):
		return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout: %w", err)
	}
	return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to user request: %w", err)
}

// Drain passes all batches of an open operator to emit. If owned is false, emit must copy a batch
// to retain it.
func Drain(rt *Runtime, op Operator, emit func(b *column.Batch, owned bool) error) error {
	if p, ok := op.(Pusher); ok {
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

// EmptyOperator returns no rows.
type EmptyOperator struct{}

// Open implements Operator.
func (EmptyOperator) Open() error { return nil }

// Next implements Operator.
func (EmptyOperator) Next() (*column.Batch, error) { return nil, nil }

// Close implements Operator.
func (EmptyOperator) Close() {}
