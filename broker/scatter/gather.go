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
	return r.runExchange(ctx, leaves, func(run *gatherRun) error {
		run.done, run.emit = g.Done, func(b *column.Batch, _ bool) error { return emit(b) }
		return run.stage(ctx, g, g.Node.Input, nil, nil)
	})
}

// runExchange runs fragments that send rows to each other. They cannot be retried individually, so
// a retryable failure restarts all of them with fresh routes, until rows have been emitted or
// retryTimeout has passed. prepare adds the stages and scans of each attempt.
func (r *runner) runExchange(ctx *fn.Context, leaves []*plan.Leaf, prepare func(*gatherRun) error) error {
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
	until := time.Now().Add(retryTimeout)
	for st := r.pinned(); ; {
		run := &gatherRun{r: r, st: st, id: r.opt.QueryID + "/" + strconv.FormatUint(r.s.gathers.Add(1), 36)}
		err := prepare(run)
		if err == nil {
			err = run.run(ctx)
		}
		if err == nil {
			run.reportStats()
			return nil
		}
		if ctx.Err() != nil || timedOut(ctx, err) {
			return run.interrupted(ctx, err)
		}
		if !run.canRetry(err) || !time.Now().Before(until) {
			return clientError(err)
		}
		r.s.fleet.RecordRetry(peers.AfterFailure)
		if st, err = r.awaitRetry(ctx, st, leaves); err != nil {
			return err
		}
	}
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
