package instance

import (
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// ErrNoTable is returned when the table being read has been dropped.
var ErrNoTable = errors.New("the table no longer exists")

// CancellationError converts the cause of a fragment's canceled context to a SQL error.
func CancellationError(ctx context.Context) error {
	cause := context.Cause(ctx)
	var se *sqlerr.Error
	switch {
	case errors.As(cause, &se):
		return cause
	case errors.Is(cause, context.DeadlineExceeded):
		return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout: %w", cause)
	}
	return sqlerr.New(sqlerr.QueryCanceled, "canceling statement: %w", cause)
}
