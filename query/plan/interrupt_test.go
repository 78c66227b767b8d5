package plan_test

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestInterruptible(t *testing.T) {
	f := func(ctx *fn.Context, want string, step func()) {
		t.Helper()
		err := plan.Interruptible(ctx, func() error {
			for {
				step()
			}
		})
		if sqlerr.Code(err) != want {
			t.Errorf("got %v, want SQLSTATE %s", err, want)
		}
	}
	walk := func(e plan.Expr) { plan.Walk(e, func(plan.Expr) bool { return true }) }
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	f(&fn.Context{Context: canceled}, sqlerr.QueryCanceled, func() { walk(plan.NullExpr) })

	limited := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(1 << 20)}
	f(limited, sqlerr.OutOfMemory, func() { plan.ChargeNode(limited, plan.NullExpr) })

	deep := plan.Expr(plan.NullExpr)
	for range 50_000 {
		deep = &plan.Not{Arg: deep}
	}
	f(&fn.Context{Context: t.Context()}, sqlerr.StatementTooComplex, func() { walk(deep) })

	// A nested call is not interrupted for the outer one, because its result may be cached.
	f(&fn.Context{Context: canceled}, sqlerr.QueryCanceled, func() {
		if err := plan.Interruptible(&fn.Context{Context: t.Context()}, func() error {
			for range 10_000 {
				plan.Poll()
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		for range 1000 {
			plan.Poll()
		}
	})
}
