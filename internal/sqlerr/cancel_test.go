package sqlerr

import (
	"context"
	"errors"
	"io"
	"testing"
)

func TestCanceledReportsTheCause(t *testing.T) {
	f := func(cause error, code, message string) {
		t.Helper()
		parent, cancel := context.WithCancelCause(t.Context())
		ctx, stop := context.WithCancel(parent)
		defer stop()
		cancel(cause)
		if err := Canceled(ctx); Code(err) != code || err.Error() != message || !errors.Is(err, context.Cause(ctx)) {
			t.Errorf("cause %v: got %s %v", cause, Code(err), err)
		}
	}
	f(nil, QueryCanceled, "canceling statement due to user request")
	f(context.DeadlineExceeded, QueryCanceled, "canceling statement due to statement timeout")
	f(io.EOF, QueryCanceled, "canceling statement: EOF")
	f(New(OutOfMemory, "out of memory"), OutOfMemory, "out of memory")
}
