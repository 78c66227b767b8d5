package stmt

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/distribute"
	"github.com/alluviumdb/alluvium/query/rel"
)

// errMisestimated aborts a plan that restartableRows is going to replace. Clients never see it.
var errMisestimated = errors.New("the build side of a join is larger than the planner estimated")

// startPlan starts root, which is p bound to params. mayReplan allows planning the statement again.
func (env *Env) startPlan(ctx context.Context, ex *Execution, p *Prepared, root plan.Node, params []column.Value, mayReplan bool) (rel.Rows, error) {
	if len(p.Query.JoinsInLeaves()) == 0 {
		return env.RunPlan(ex, p, root, rel.Env{Stop: ex.Stop})
	}
	r := &restartableRows{
		ctx: ctx, env: env, ex: ex, prepared: *p, params: params,
		mayReplan: mayReplan && p.Query.Restartable && !p.Query.Hides && p.locking == nil && p.Names == nil,
	}
	if err := r.start(root); err != nil {
		return nil, err
	}
	return r, nil
}

// restartableRows runs a plan with joins in its leaves. Until it has returned its first batch, it
// starts over with another plan if a build side turns out too large (Markl et al., "Robust Query
// Processing through Progressive Optimization", 2004). nextPlan lists the alternatives.
type restartableRows struct {
	rel.Rows
	ctx context.Context
	env *Env
	ex  *Execution
	// prepared is a copy, because another execution can re-plan the statement before these rows are fetched.
	prepared Prepared
	params   []column.Value
	final    bool // the running plan can no longer be replaced

	mu           sync.Mutex // guards the fields below, because build sides run concurrently
	mayReplan    bool
	misestimated *plan.LeafJoin // the join that has aborted the plan, or nil
}

func (r *restartableRows) start(root plan.Node) error {
	rows, err := r.env.RunPlan(r.ex, &r.prepared, root, rel.Env{OnLargeBuild: r.onLargeBuild})
	if err != nil {
		return r.restart(r.endReplanning(), err)
	}
	r.Rows = rows
	return nil
}

// Next implements rel.Rows.
func (r *restartableRows) Next() (*column.Batch, error) {
	for !r.final {
		b, err := r.Rows.Next()
		// Even if Next has succeeded, a join in an input that is prefetched may have aborted the plan.
		j := r.endReplanning()
		if j == nil && err == nil {
			r.final = true
			return b, nil
		}
		r.Rows.Close() // free the plan's memory before starting another
		if err := r.restart(j, err); err != nil {
			return nil, err
		}
	}
	return r.Rows.Next()
}

func (r *restartableRows) restart(misestimated *plan.LeafJoin, cause error) error {
	root, err := r.nextPlan(misestimated, cause)
	if err != nil {
		return err
	}
	return r.start(root)
}

// nextPlan returns the plan to try after a failure, or cause if no other plan would help. It returns
// each alternative at most once.
func (r *restartableRows) nextPlan(misestimated *plan.LeafJoin, cause error) (plan.Node, error) {
	switch {
	case misestimated != nil:
		r.replan(misestimated)
		return r.env.BindPlan(r.ex, &r.prepared, r.params)
	case errors.Is(cause, plan.ErrSideTooLarge) && !r.final:
		r.final = true
		root, err := r.prepared.Query.Bind(r.ex.FnCtx, r.params)
		if err != nil {
			return nil, err
		}
		return r.env.addExchanges(r.ex, distribute.WithoutLeafJoins(root)), nil
	}
	return nil, cause
}

// replan plans the statement with the corrected size of the build side of j. If that fails, or if the
// catalog or the settings have changed in the meantime, it keeps the original plan, which is still correct.
func (r *restartableRows) replan(j *plan.LeafJoin) {
	env, p, table := r.env, &r.prepared, j.Build.(*plan.Leaf).Table.ID
	p.Query.RecordRestart(table)
	stats := costmodel.WithMinRows(p.Query.WithFeedback(env.Statistics), table, j.SwapRows)
	q, err := env.planWith(r.ctx, p.Parsed, ParamTypes(p, p.Parsed), env.Settings.Parsed().KeepSubqueries, env.PlanCatalog(), stats)
	if err == nil && p.CatalogVersion == env.Txn.CatalogVersion() && p.SystemTime == env.Settings.Parsed().SystemTimeText && q.CanReplace(p.Query) {
		p.Query = q
	}
}

// onLargeBuild implements rel.Env.OnLargeBuild.
func (r *restartableRows) onLargeBuild(j *plan.LeafJoin) error {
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
func (r *restartableRows) endReplanning() *plan.LeafJoin {
	r.mu.Lock()
	defer r.mu.Unlock()
	j := r.misestimated
	r.mayReplan, r.misestimated = false, nil
	return j
}
