package feed

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/internal/retry"
)

const (
	// uploadInterval limits a server's feeders to five uploads per second together, as long as these
	// carry all their rows.
	uploadInterval = 200 * time.Millisecond
	// uploadPatience is how long uploads may stall before a feeder reports that it cannot commit.
	uploadPatience = 3 * time.Second
)

// retryUpload repeats a step of an upload until it succeeds or the session ends. During an outage of
// the deep store the feeder therefore pauses, and the stream keeps the records. The failures are
// reported, so that a server that can reach the deep store takes over.
func (f *feeder) retryUpload(step func() error) error {
	wait := retry.Backoff{Max: f.svc.ElectionInterval}
	for {
		begun := time.Now()
		err := step()
		if err == nil || errors.Is(err, blockstore.ErrLapsed) {
			return err
		}
		if f.ctx.Err() != nil {
			return context.Cause(f.ctx)
		}
		f.feed.status.recordCommitFailure(begun, f.svc.FailoverAfter)
		f.feed.reportError(fmt.Errorf("could not upload rows to the deep store: %w", err))
		retry.Sleep(f.ctx, wait.Next())
	}
}
