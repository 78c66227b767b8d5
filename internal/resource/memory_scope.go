package resource

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// The expressions of a table's definition, such as transforms and star-trees, must have the same result on
// every replica. They may fail because of a fixed limit, but not because of the load of one process. Their
// accounts therefore belong to a scope, which the pool cancels as a whole. The owner of the scope then
// discards the work instead of recording its errors.

// ErrScopeEvicted is the cause of a scope's context if the pool lacks the memory for its work.
var ErrScopeEvicted = sqlerr.New(sqlerr.OutOfMemory, "out of memory: the process has too little free memory for the expressions in the table's definition").
	WithHint("Simplify the expressions, retry when the load is lower, or give the process more memory.")

type memoryScope struct {
	pool   *Pool
	user   string
	cancel context.CancelCauseFunc
}

type scopeKey struct{}

// WithScope returns a context in which OpenScoped takes memory from p. user may be "". The caller must call
// cancel.
func (p *Pool) WithScope(ctx context.Context, user string) (_ context.Context, cancel func()) {
	ctx, end := context.WithCancelCause(ctx)
	return context.WithValue(ctx, scopeKey{}, &memoryScope{p, user, end}), func() { end(nil) }
}

// OpenScoped returns an account in the scope of ctx, or one without a pool if ctx has no scope. A limit of 0
// means unlimited. If a reservation fails for any other reason than the limit, ctx is canceled with
// ErrScopeEvicted before the reservation returns. The caller must close the account.
func OpenScoped(ctx context.Context, limit int64) *Account {
	s, ok := ctx.Value(scopeKey{}).(*memoryScope)
	if !ok {
		return NewAccount(limit)
	}
	return s.pool.open(&Account{user: s.user, ctx: ctx, done: ctx.Done(), limit: limit, end: func(error) { s.cancel(ErrScopeEvicted) }, scoped: true})
}
