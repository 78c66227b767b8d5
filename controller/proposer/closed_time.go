package proposer

import (
	"context"
	"fmt"
	"math"
	"net/http"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
)

// maxClockLead is how far a time barrier (see closedTime) may be ahead of the leader's clock. All
// later commands are timestamped after the barrier, so without this limit a broker with a wrong
// clock could push commit times far into the future.
const maxClockLead = time.Minute

// closedTime is a closed timestamp, which makes reads with FOR SYSTEM_TIME AS OF a past timestamp
// repeatable. A commit gets its timestamp when it is proposed but becomes visible when it is
// applied, so a reader in between would miss a commit that a later reader of the same timestamp
// sees. A reader therefore first sends a time barrier, which raises micros to the timestamp that it
// reads.
//
// INVARIANT: a command that is enqueued after micros was raised has a timestamp greater than
// micros.
//
// The value exists only in the leader's memory. It need not survive a leader change, because a
// retried command gets a fresh timestamp. That suffices unless the clock skew exceeds the duration
// of the leader change.
type closedTime struct {
	// lock is a read-write lock whose waiters can give up, because enqueueing waits for the disk. It is
	// shared from checking the timestamp of a command until the command is enqueued.
	lock   *semaphore.Weighted
	micros int64
}

// The weights with which closedTime.lock is acquired.
const (
	shared    = 1
	exclusive = math.MaxInt32
)

// applyAfterClosedTime applies a command on the leader, first raising its timestamp above the
// closed timestamp if necessary. See closedTime.
func (p *Proposer) applyAfterClosedTime(ctx context.Context, cmd *pb.Command) (*state.Result, error) {
	if err := p.closedTime.lock.Acquire(ctx, shared); err != nil {
		return nil, err
	}
	if closed := p.closedTime.micros; closed > 0 {
		cmd.TimeMicros = max(cmd.TimeMicros, closed+1)
	}
	raw, err := api.Marshal(cmd)
	if err != nil {
		p.closedTime.lock.Release(shared)
		return nil, fmt.Errorf("could not encode command: %w", err)
	}
	if tooLarge := api.CheckCommandSize(raw); tooLarge != nil {
		p.closedTime.lock.Release(shared)
		return &state.Result{Code: uint32(tooLarge.Code), Error: tooLarge.Message}, nil
	}
	wait := p.Node.Enqueue(ctx, raw)
	p.closedTime.lock.Release(shared)
	return wait()
}

// closeTime executes a time barrier on the leader: it raises the closed timestamp to micros, and
// waits until all commands enqueued earlier have been applied.
func (p *Proposer) closeTime(ctx context.Context, micros int64) (*pb.ApplyResponse, error) {
	if lead := time.UnixMicro(micros).Sub(p.Now()); lead > maxClockLead {
		return &pb.ApplyResponse{
			Code:  http.StatusConflict,
			Error: fmt.Sprintf("the broker's clock is %v ahead of the controller's", lead.Round(time.Second)),
		}, nil
	}
	if err := p.closedTime.lock.Acquire(ctx, exclusive); err != nil {
		return nil, err
	}
	p.closedTime.micros = max(p.closedTime.micros, micros)
	p.closedTime.lock.Release(exclusive)
	if err := p.Node.Barrier(ctx); err != nil {
		return nil, err
	}
	return &pb.ApplyResponse{Index: p.State().Index}, nil
}
