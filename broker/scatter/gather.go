package scatter

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/peers"
	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

var _ leaf.Exchanger = (*runner)(nil)

// Exchanging implements leaf.Exchanger.
func (r *runner) Exchanging(tables []uint32) int {
	if !plan.ServersExchange(r.FragmentVersion(tables)) {
		return 0
	}
	return len(r.s.router.Asked(r.pinned(), tables))
}

// ExplainGather implements leaf.Exchanger.
func (r *runner) ExplainGather(g *plan.Gather) []string {
	servers := r.s.router.Asked(r.pinned(), plan.TablesBelow(g))
	slices.Sort(servers)
	return []string{"Servers: " + strings.Join(servers, ", ")}
}

// RunGather implements rel.Leaves.
func (r *runner) RunGather(ctx *fn.Context, g *rel.Gathering, emit func(*column.Batch) error) error {
	var leaves []*plan.Leaf
	for _, l := range g.Leaves {
		leaves = withSides(leaves, l)
	}
	return r.together(ctx, leaves, func(run *gatherRun) error {
		run.done, run.emit = g.Done, func(b *column.Batch, _ bool) error { return emit(b) }
		return run.stage(ctx, g, g.Node.Input, nil, nil)
	})
}

// together has servers do work for which they send each other rows. They fail together: all is
// begun anew, without those that do not answer, as long as none of the result was given on and
// patience lasts. prepare finds out what there is to do.
func (r *runner) together(ctx *fn.Context, leaves []*plan.Leaf, prepare func(*gatherRun) error) error {
	for _, leaf := range leaves {
		halves, err := r.halves(leaf)
		if err != nil {
			return err
		}
		for _, half := range halves {
			if err := r.admit(half.Table); err != nil {
				return err
			}
		}
	}
	until := time.Now().Add(patience)
	for st := r.pinned(); ; {
		run := &gatherRun{r: r, st: st, id: r.opt.QueryID + "/" + strconv.FormatUint(r.s.gathers.Add(1), 36)}
		err := prepare(run)
		if err == nil {
			err = run.run(ctx)
		}
		if err == nil {
			run.count()
			return nil
		}
		if ctx.Err() != nil || timedOut(ctx, err) {
			return run.interrupted(ctx, err)
		}
		if !run.again(err) || !time.Now().Before(until) {
			return final(err)
		}
		r.s.fleet.Again(peers.AfterFailure)
		if st, err = r.moved(ctx, st, leaves); err != nil {
			return err
		}
	}
}

// moved waits a moment, or for a change of the state, and returns the latest one.
func (r *runner) moved(ctx *fn.Context, st *clusterview.State, leaves []*plan.Leaf) (*clusterview.State, error) {
	wctx, cancel := context.WithTimeout(ctx, retryPause)
	defer cancel()
	old := st.Index
	st, _ = r.s.view.WaitFor(wctx, func(s *clusterview.State) bool { return s.Index > old })
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	for _, leaf := range leaves {
		halves, err := r.halves(leaf)
		if err != nil {
			return nil, err
		}
		for _, half := range halves {
			if half != leaf && !r.stillWhole(half, st) {
				return nil, final(errStale)
			}
		}
	}
	return st, nil
}

// again reports whether another attempt may succeed.
func (x *gatherRun) again(err error) bool {
	var none unserved
	return !x.given() && (errors.As(err, &none) || errors.Is(err, errStale) || isOutage(err) || isLocal(err) && !errors.Is(err, plan.ErrSideTooLarge))
}

// interrupted names the servers that were at work when time was up.
func (x *gatherRun) interrupted(ctx context.Context, err error) error {
	if !errors.Is(ctx.Err(), context.DeadlineExceeded) && !timedOut(ctx, err) {
		return err
	}
	if len(x.atWork) == 0 { // all is read, and some compute
		return slow(x.servers)
	}
	slices.Sort(x.atWork)
	return slow(slices.Compact(x.atWork))
}

// broken reports whether an error that a server told is about another one: of the rows that
// they send each other. What that one tells is worth more.
func broken(err error) bool {
	var told *sqlerr.Error
	return errors.As(err, &told) && told.Code == sqlerr.ConnectionFailure
}
