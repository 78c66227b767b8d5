package session

import (
	"context"
	"time"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// readAheadInterval is how often limitReadAhead checks a statement once its time is up.
const readAheadInterval = 500 * time.Millisecond

var errReadAheadTimeout = sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout").
	WithDetail("The query was still reading ahead when statement_timeout had passed since the previous fetch.")

// limitReadAhead cancels a suspended statement if it computes, on the broker or on a server, later than FetchTimeout
// from now. A statement whose buffers are full only waits, and may do so for any time. The caller must call stop
// before the statement resumes.
//
// Pausing the work instead would block other queries, because a scan can hold locks and helper goroutines.
func limitReadAhead(ex *stmt.Execution) (stop context.CancelFunc) {
	ctx, stop := context.WithCancel(ex.Ctx)
	timeout, activity, runner, cancel := ex.FetchTimeout, ex.Activity, ex.Runner, ex.Running.Cancel
	deadline := time.Now().Add(timeout)
	safego.Daemon(nil, func() {
		for wait := timeout; retry.Sleep(ctx, wait); wait = readAheadInterval {
			late := !activity.Sample().Before(deadline) || runner != nil && !runner.LastActive().Before(deadline)
			if late && ctx.Err() == nil { // otherwise the work may belong to the next fetch
				cancel(errReadAheadTimeout)
			}
		}
	})
	return stop
}
