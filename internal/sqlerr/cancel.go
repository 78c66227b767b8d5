package sqlerr

import (
	"context"
	"errors"
)

// Canceled returns the error for a statement whose context is done. If the context's cause has a SQLSTATE, as when
// the memory pool ends a statement, Canceled returns that error. Otherwise the error has SQLSTATE 57014, and wraps
// both ctx.Err() and the cause.
func Canceled(ctx context.Context) error {
	cause := context.Cause(ctx)
	if reported, ok := errors.AsType[*Error](cause); ok {
		return reported
	}
	err := New(QueryCanceled, "canceling statement: %v", cause)
	switch {
	case errors.Is(cause, context.DeadlineExceeded):
		err.Message = "canceling statement due to statement timeout"
	case errors.Is(cause, context.Canceled):
		err.Message = "canceling statement due to user request"
	}
	err.Err = errors.Join(ctx.Err(), cause)
	return err
}
