package scatter

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

var _ leaf.Exchanger = (*runner)(nil)

// Exchanging implements leaf.Exchanger.
func (r *runner) Exchanging(tables []uint32) int {
	return len(r.s.router.Servers(r.pinned(), tables))
}

// ExplainGather implements leaf.Exchanger.
func (r *runner) ExplainGather(g *plan.Gather) []string {
	servers := r.s.router.Servers(r.pinned(), plan.TablesBelow(g))
	slices.Sort(servers)
	return []string{"Servers: " + strings.Join(servers, ", ")}
}

// RunGather implements rel.Leaves.
func (r *runner) RunGather(ctx *fn.Context, g *rel.Gathering, emit func(*column.Batch) error) error {
	var leaves []*plan.Leaf
	for _, l := range g.Leaves {
		leaves = withBuildSides(leaves, l)
	}
	rs := r.newResumer(ctx, nil, func(b *column.Batch, _ bool) error { return emit(b) })
	defer rs.close()
	return r.runExchange(ctx, leaves, rs, func(run *gatherRun) error {
		run.done, run.ordered = g.Done, g.Node.Ordered
		return run.stage(ctx, g.Resolved, g.Node.Input)
	})
}

// runExchange runs fragments that send rows to each other. They cannot be retried individually, so
// a retryable failure restarts all of them with fresh routes, until retryTimeout has passed. rs
// receives the result. prepare adds the stages and scans of each attempt.
func (r *runner) runExchange(ctx *fn.Context, leaves []*plan.Leaf, rs *resumer, prepare func(*gatherRun) error) error {
	for _, leaf := range leaves {
		parts, err := r.splitHybrid(leaf)
		if err != nil {
			return err
		}
		for _, part := range parts {
			if err := r.admit(part.Table); err != nil {
				return err
			}
		}
	}
	until, retried := time.Now().Add(retryTimeout), false
	var avoid []string
	for st := r.pinned(); ; {
		run := &gatherRun{r: r, st: st, resumer: rs, avoid: avoid, number: r.s.gathers.Add(1)}
		run.id = r.opt.QueryID + "/" + strconv.FormatUint(run.number, 36)
		err := prepare(run)
		if err == nil {
			err = run.run(ctx)
			until = until.Add(run.queued) // the routes may have become stale meanwhile
		}
		if err == nil {
			run.reportStats()
			return rs.finish()
		}
		if ctx.Err() != nil || timedOut(ctx, err) {
			return run.interrupted(ctx, err)
		}
		resumes := run.emitted() && isOutage(err)
		if resumes || rs.active && !retried {
			// With a second replica, try again however long the attempt has run.
			until, retried = time.Now().Add(retryTimeout), true
		}
		if r.followsSplit(st, err, leaves...) {
			until = time.Now().Add(retryTimeout)
		}
		if resumes {
			if err := run.prepareResume(ctx, clientError(err)); err != nil {
				return err
			}
		} else if !run.canRetry(err) || !time.Now().Before(until) {
			return clientError(err)
		}
		avoid = run.serversToAvoid()
		r.s.fleet.RecordRetry(peers.AfterFailure)
		if st, err = r.awaitRetry(ctx, st, leaves); err != nil {
			return err
		}
	}
}

// serversToAvoid returns the servers that the next attempt should not use. A server that responds to
// pings can still fail every fragment, so its health does not keep it out of the next route.
func (r *gatherRun) serversToAvoid() []string {
	switch {
	case r.failed == "":
		return r.avoid
	case slices.Contains(r.avoid, r.failed):
		// All replicas of a segment have failed by now. The others may have recovered.
		return []string{r.failed}
	}
	return append(slices.Clip(r.avoid), r.failed)
}

// awaitRetry waits for a state change or retryBackoff, and returns the latest state.
func (r *runner) awaitRetry(ctx *fn.Context, st *clusterview.State, leaves []*plan.Leaf) (*clusterview.State, error) {
	wctx, cancel := context.WithTimeout(ctx, retryBackoff)
	defer cancel()
	old := st.Index
	st, _ = r.s.view.WaitFor(wctx, func(s *clusterview.State) bool { return s.Index > old })
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	for _, leaf := range leaves {
		parts, err := r.splitHybrid(leaf)
		if err != nil {
			return nil, err
		}
		for _, part := range parts {
			if part != leaf && !r.coversPinnedBoundary(part, st) {
				return nil, clientError(errStale)
			}
		}
	}
	return st, nil
}

// prepareResume makes the next attempt continue the result that this one has begun to emit.
func (r *gatherRun) prepareResume(ctx *fn.Context, cause error) error {
	if err := r.resumer.restart(cause); err != nil {
		return err
	}
	for _, s := range r.scans {
		if err := r.r.pinInterrupted(ctx, s.of, s.run); err != nil {
			return err
		}
	}
	return nil
}

// canRetry reports whether another attempt may succeed.
func (r *gatherRun) canRetry(err error) bool {
	var none unserved
	return !r.emitted() &&
		(errors.As(err, &none) || errors.Is(err, errStale) || isOutage(err) ||
			isReplicaSpecific(err) && !errors.Is(err, plan.ErrSideTooLarge))
}

// interrupted converts a deadline error into a timeout that names the outstanding servers.
func (r *gatherRun) interrupted(ctx context.Context, err error) error {
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) && !timedOut(ctx, err) {
		return err
	}
	if r.queued > 0 && r.releaseSlots == nil {
		return sqlerr.New(sqlerr.QueryCanceled, "canceling statement due to statement timeout").
			WithDetail("The statement was waiting for other distributed statements of the same user.")
	}
	if len(r.scanning) == 0 { // the scans are done, but stages are running
		return timeoutError(r.servers)
	}
	slices.Sort(r.scanning)
	return timeoutError(slices.Compact(r.scanning))
}

// isExchangeError reports whether a server failed on its connection to another server. The other
// server's error is usually the root cause.
func isExchangeError(err error) bool {
	var told *sqlerr.Error
	return errors.As(err, &told) && told.Code == sqlerr.ConnectionFailure
}
