package stmt

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/rel"
)

// errMisestimated aborts a plan that replanner is going to replace. Clients never see it.
var errMisestimated = errors.New("the build side of a join is larger than the planner estimated")

// startPlan starts root, which is p bound to params. mayReplan allows planning the statement again.
func (env *Env) startPlan(ctx context.Context, ex *Execution, p *Prepared, root plan.Node, params []column.Value, mayReplan bool) (rel.Rows, error) {
	if len(p.Query.JoinsInLeaves()) == 0 {
		return env.RunPlan(ex, p, root, rel.Env{Stop: ex.Stop})
	}
	r := &replanner{
		ctx: ctx, env: env, ex: ex, prepared: *p, params: params,
		mayReplan: mayReplan && p.Query.Restartable && !p.Query.Hides && p.locking == nil,
	}
	ex.FnCtx.SideEffects = &r.sideEffects
	return env.RunPlan(ex, p, root, rel.Env{Stop: ex.Stop, OnLargeBuild: r.onLargeBuild, Replan: r.nextPlan})
}

// replanner chooses another plan for a query if the build side of a join in a leaf turns out too large.
type replanner struct {
	ctx context.Context
	env *Env
	ex  *Execution
	// prepared is a copy, because another execution can re-plan the statement before the rows are fetched.
	prepared Prepared
	params   []column.Value
	hoisted  bool // the running plan has no joins in its leaves
	// sideEffects is true once the plan has called a function such as nextval. Most plans call them above their
	// joins, and can therefore still start over when a build side turns out too large.
	sideEffects atomic.Bool

	mu           sync.Mutex // guards the fields below, because build sides run concurrently
	mayReplan    bool
	misestimated *plan.LeafJoin // the join that has aborted the plan, or nil
}

// nextPlan implements rel.Env.Replan. It returns each alternative at most once.
func (r *replanner) nextPlan(cause error) (plan.Node, error) {
	// Even without an error, a join in an input that is prefetched may have aborted the plan.
	switch misestimated := r.endReplanning(); {
	case misestimated != nil:
		r.replan(misestimated)
		return r.env.BindPlan(r.ex, &r.prepared, r.params)
	case errors.Is(cause, rel.ErrTooManyGroups) && r.prepared.Query.Restartable && !r.hoisted:
		return r.env.BindPlan(r.ex, &r.prepared, r.params) // the groups were the build side of a leaf
	case mayNeedHoisting(cause) && !r.hoisted && !r.sideEffects.Load():
		r.hoisted = true
		root, err := r.prepared.Query.Bind(r.ex.FnCtx, r.params)
		if err == nil {
			root, err = withoutLeafJoins(r.ex, root)
		}
		if err != nil {
			return nil, err
		}
		return r.env.addExchanges(r.ex, root)
	}
	return nil, cause
}

// mayNeedHoisting reports whether a plan without joins in its leaves may avoid err. Their build sides cannot spill, and
// one that barely fits leaves too little memory for any other operator, so it does not matter which operator has failed.
func mayNeedHoisting(err error) bool {
	return errors.Is(err, plan.ErrSideTooLarge) || sqlerr.Code(err) == sqlerr.OutOfMemory
}

// replan plans the statement with the corrected size of the build side of j. If that fails, or if the
// catalog or the settings have changed in the meantime, it keeps the original plan, which is still correct.
func (r *replanner) replan(j *plan.LeafJoin) {
	env, p, table := r.env, &r.prepared, j.Build.(*plan.Leaf).Table.ID
	p.Query.RecordRestart(table)
	stats := costmodel.WithMinRows(p.Query.WithFeedback(env.Statistics), table, j.SwapRows)
	q, err := env.planWith(r.ctx, p.Parsed, ParamTypes(p, p.Parsed), env.Settings.Parsed().KeepSubqueries, env.PlanCatalog(), stats)
	if err == nil && p.CatalogVersion == env.Txn.CatalogVersion() && p.Resolution == env.Settings.Resolution() && q.CanReplace(p.Query) {
		p.Query = q
	}
}

// onLargeBuild implements rel.Env.OnLargeBuild.
func (r *replanner) onLargeBuild(j *plan.LeafJoin) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, isScan := j.Build.(*plan.Leaf); !r.mayReplan || !isScan {
		return nil
	}
	r.misestimated = j
	return errMisestimated
}

// endReplanning keeps wrong estimates from aborting this plan or a later one. The first call returns
// the join that has already aborted the plan, if any.
func (r *replanner) endReplanning() *plan.LeafJoin {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := r.misestimated
	r.mayReplan, r.misestimated = false, nil
	return j
}
