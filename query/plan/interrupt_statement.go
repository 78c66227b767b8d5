package plan

import (
	"context"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/query/fn"
)

// DDL has as many slow loops as the planner, but it differs in two ways. Its steps are few and expensive, so
// a sample of them would come too late. And it calls code with side effects, which must not be abandoned midway.

// openStatements counts the calls of AllowInterrupts that have not ended, and canceledStatements those among them whose
// context is done. They spare all other statements the search for their scope.
var openStatements, canceledStatements atomic.Int32

// AllowInterrupts is like Interruptible, for a statement with side effects. Until the same goroutine calls end, Poll, PollNow
// and ParseStored can abort the statement. The caller must run below sqlerr.RecoverAbort, and must defer all cleanup.
//
// Unlike Interruptible, it charges no memory: DDL parses the definitions of all users, and must be able to drop a
// definition whatever memory_limit is.
func AllowInterrupts(ctx context.Context) (end func()) {
	leave := enterScope(&fn.Context{Context: ctx})
	openStatements.Add(1)
	stop := context.AfterFunc(ctx, func() { canceledStatements.Add(1) })
	return func() {
		if !stop() {
			canceledStatements.Add(-1)
		}
		openStatements.Add(-1)
		leave()
	}
}

// HoldInterrupts suspends the goroutine's call of AllowInterrupts, if any, until resume is called. It protects code that
// changes shared state, like PostgreSQL's HOLD_INTERRUPTS. That code must watch its context itself.
// A call of Interruptible within it is not affected. If resume is never called, the hold lasts until the statement ends.
func HoldInterrupts() (resume func()) {
	if openStatements.Load() > 0 {
		if s := currentScope(); s != nil {
			s.holds++
			return func() { s.holds-- }
		}
	}
	return func() {}
}

// PollNow aborts a statement that has called AllowInterrupts and has been canceled. Unlike Poll, it checks on every call,
// so it belongs in the expensive steps that the loops of DDL have in common.
func PollNow() {
	if canceledStatements.Load() == 0 {
		return
	}
	if ctx := Current(); ctx.IsDone() {
		interruptIf(ctx.Canceled())
	}
}
