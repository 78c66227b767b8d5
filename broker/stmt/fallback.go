package stmt

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/distribute"
	"github.com/alluviumdb/alluvium/query/rel"
)

// startWithFallback starts a bound plan. A plan with broadcast joins fails if a build side turns out
// to be too large, so such a plan is wrapped in fallbackRows.
func (env *Env) startWithFallback(ex *Execution, p *Prepared, root plan.Node, params []column.Value, opts rel.Env) (rel.Rows, error) {
	if len(p.Query.JoinsInLeaves()) == 0 {
		opts.Stop = ex.Stop
		return env.RunPlan(ex, p, root, opts)
	}
	again := func(why error) (rel.Rows, error) {
		if !errors.Is(why, plan.ErrSideTooLarge) {
			return nil, why
		}
		root, err := p.Query.Bind(ex.FnCtx, params)
		if err != nil {
			return nil, err
		}
		return env.RunPlan(ex, p, env.addExchanges(ex, distribute.WithoutLeafJoins(root)), opts)
	}
	rows, err := env.RunPlan(ex, p, root, opts)
	if err != nil {
		return again(err)
	}
	return &fallbackRows{Rows: rows, fallback: again}, nil
}

// fallbackRows runs a plan with joins in its leaves. If the first call of Next fails because a build
// side is too large to broadcast, it switches to a plan in which the joins are taken out of the leaves.
type fallbackRows struct {
	rel.Rows
	// fallback starts the second plan, or returns the error if that would not help. It is nil
	// after the first call of Next.
	fallback func(error) (rel.Rows, error)
}

// Next implements rel.Rows.
func (r *fallbackRows) Next() (*column.Batch, error) {
	b, err := r.Rows.Next()
	again := r.fallback
	r.fallback = nil
	if again == nil || err == nil {
		return b, err
	}
	r.Rows.Close() // free the failed plan's memory before starting the fallback
	rows, err := again(err)
	if err != nil {
		return nil, err
	}
	r.Rows = rows
	return rows.Next()
}
