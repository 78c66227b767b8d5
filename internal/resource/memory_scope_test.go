package resource

import (
	"context"
	"errors"
	"testing"
)

func TestOnlyThePoolCancelsAScope(t *testing.T) {
	pool := NewPool(100)
	ctx, cancel := pool.WithScope(t.Context(), "")
	defer cancel()
	first, second := OpenScoped(ctx, 80), OpenScoped(ctx, 80)
	if err := first.Reserve(81); err == nil || ctx.Err() != nil {
		t.Fatalf("above the account's limit: got %v, and the scope has ended with %v", err, ctx.Err())
	}
	if err := first.Reserve(40); err != nil || pool.Used() != 40 {
		t.Fatalf("got %v, and the pool has %d bytes in use", err, pool.Used())
	}
	if err := second.Reserve(70); err == nil || !errors.Is(context.Cause(ctx), ErrScopeEvicted) {
		t.Errorf("above the pool's size: got %v, and the scope has ended with %v", err, context.Cause(ctx))
	}
}
