package stmt

import (
	"context"
	"errors"
	"sync"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/rel"
)

// errMisestimated aborts a plan that adaptiveRows is going to replace. Clients never see it.
var errMisestimated = errors.New("the build side of a join is larger than the planner estimated")

// startAdaptive starts a query, which is re-planned once if the build side of a hash join turns out
// much larger than estimated (Markl et al., "Robust Query Processing through Progressive
// Optimization", 2004).
func (env *Env) startAdaptive(ctx context.Context, ex *Execution, p *Prepared, root plan.Node, params []column.Value) (rel.Rows, error) {
	if !p.Query.Restartable || p.Query.Hides || p.locking != nil || p.Names != nil {
		return env.startWithFallback(ex, p, root, params, rel.Env{})
	}
	// Copy p, because another execution can re-plan it before the rows of this execution are
	// fetched.
	current := *p
	p = &current
	a := &adaptiveRows{restart: func(j *plan.LeafJoin) (rel.Rows, error) {
		next, table := *p, j.Build.(*plan.Leaf).Table.ID
		p.Query.RecordRestart(table)
		// Re-plan with the corrected row count. If that fails, or if the catalog or the settings
		// have changed in the meantime, rerun the original plan, which is still correct.
		stats := costmodel.WithMinRows(p.Query.WithFeedback(env.Statistics), table, j.SwapRows)
		q, err := env.planWith(ctx, p.Parsed, ParamTypes(p, p.Parsed), env.Settings.Parsed().KeepSubqueries, env.PlanCatalog(), stats)
		if err == nil && p.CatalogVersion == env.Txn.CatalogVersion() && p.SystemTime == env.Settings.Parsed().SystemTimeText && q.CanReplace(p.Query) {
			next.Query = q
		}
		root, err := env.BindPlan(ex, &next, params)
		if err != nil {
			return nil, err
		}
		return env.startWithFallback(ex, &next, root, params, rel.Env{})
	}}
	rows, err := env.startWithFallback(ex, p, root, params, rel.Env{OnLargeBuild: a.onLargeBuild})
	if err != nil {
		if j := a.commit(); j != nil {
			return a.restart(j)
		}
		return nil, err
	}
	a.Rows = rows
	return a, nil
}

// adaptiveRows replaces its plan if a build side exceeds plan.LeafJoin.SwapRows before the first
// batch is returned.
type adaptiveRows struct {
	rel.Rows
	restart func(*plan.LeafJoin) (rel.Rows, error)

	mu        sync.Mutex     // guards the fields below, because build sides run concurrently
	committed bool           // the plan is final and can no longer be aborted for re-planning
	large     *plan.LeafJoin // the join that aborted the plan, or nil
}

// onLargeBuild implements rel.Env.OnLargeBuild.
func (a *adaptiveRows) onLargeBuild(j *plan.LeafJoin) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, isScan := j.Build.(*plan.Leaf); a.committed || !isScan {
		return nil
	}
	a.large = j
	return errMisestimated
}

// commit settles on the current plan, so that it can no longer be aborted for re-planning. The
// first call returns the join that has already aborted the plan, if any.
func (a *adaptiveRows) commit() *plan.LeafJoin {
	a.mu.Lock()
	defer a.mu.Unlock()
	j := a.large
	a.committed, a.large = true, nil
	return j
}

// Next implements rel.Rows.
func (a *adaptiveRows) Next() (*column.Batch, error) {
	b, err := a.Rows.Next()
	// Check for an abort even if Next succeeded, because the aborted join may belong to an input
	// that is prefetched in the background.
	j := a.commit()
	if j == nil {
		return b, err
	}
	a.Rows.Close()
	rows, err := a.restart(j)
	if err != nil {
		return nil, err
	}
	a.Rows = rows
	return rows.Next()
}
