package txn

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// A statement that is canceled during its commit may report the cancellation only if the commit has certainly failed.
func TestCancellationDuringCommit(t *testing.T) {
	for _, c := range []struct {
		outcome error
		aborts  bool
	}{
		{nil, false},
		{sqlerr.New(sqlerr.TransactionUnknown, "no answer"), false},
		{sqlerr.New(sqlerr.SerializationFailure, "conflict"), true},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			defer plan.AllowInterrupts(ctx)()
			poll := func() (err error) {
				defer sqlerr.RecoverAbort(&err)
				plan.PollNow()
				return nil
			}
			commitStatement(ctx, func() error {
				cancel()
				synctest.Wait()
				if err := poll(); err != nil {
					t.Errorf("the commit was interrupted: %v", err)
				}
				return c.outcome
			})
			if err := poll(); (err != nil) != c.aborts {
				t.Errorf("after the outcome %v, the next step returned %v", c.outcome, err)
			}
		})
	}
}
