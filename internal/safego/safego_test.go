package safego

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func explode() error { panic("secret value") }

func checkPanicError(t *testing.T, err error) {
	t.Helper()
	if sqlerr.Code(err) != sqlerr.InternalError || strings.Contains(err.Error(), "secret") {
		t.Errorf("got %v, want an internal error without the panic's value", err)
	}
	if cause := sqlerr.Cause(err); !strings.Contains(cause, "secret value") || !strings.Contains(cause, "explode") {
		t.Errorf("the cause lacks the value or the stack: %s", cause)
	}
}

func TestGo(t *testing.T) {
	var wg sync.WaitGroup
	failure := errors.New("failure")
	results := []error{failure, nil, nil}
	for i, work := range []func() error{func() error { return nil }, func() error { return failure }, explode} {
		Go(&wg, work, func(err error) { results[i] = err })
	}
	BestEffort(&wg, func() { panic("logged") })
	wg.Wait()
	if results[0] != nil || results[1] != failure {
		t.Errorf("got %v, want nil and %v", results[:2], failure)
	}
	checkPanicError(t, results[2])
}

func TestGroupCancelsOnPanic(t *testing.T) {
	g, ctx := NewGroup(t.Context())
	g.Start(func() error {
		<-ctx.Done()
		return ctx.Err()
	})
	g.Start(explode)
	checkPanicError(t, g.Wait())
	checkPanicError(t, context.Cause(ctx))
}

func TestGroupWithoutError(t *testing.T) {
	g, ctx := NewGroup(t.Context())
	g.Run(func() error { return ctx.Err() })
	if err := g.Wait(); err != nil || ctx.Err() == nil {
		t.Errorf("Wait returned %v and the context has %v, want nil and a canceled context", err, ctx.Err())
	}
}
