package stmt

import (
	"context"
	"errors"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/distribute"
	"github.com/alluviumdb/alluvium/query/rel"
)

// startWithFallback starts a bound plan. A plan with decorrelated subqueries or broadcast joins can
// fail where a simpler plan would succeed, so such a plan is wrapped in fallbackRows.
func (env *Env) startWithFallback(ctx context.Context, ex *Execution, p *Prepared, root plan.Node, params []column.Value, opts rel.Env) (rel.Rows, error) {
	if !p.Query.Unnested && len(p.Query.JoinsInLeaves()) == 0 {
		opts.Stop = ex.Stop
		return env.RunPlan(ex, p, root, opts)
	}
	again := func(why error) (rel.Rows, error) {
		if errors.Is(why, plan.ErrSideTooLarge) {
			root, err := p.Query.Bind(ex.FnCtx, params)
			if err != nil {
				return nil, err
			}
			return env.RunPlan(ex, p, env.addExchanges(ex, distribute.WithoutLeafJoins(root)), opts)
		}
		if !p.Query.Unnested || !isDataError(why) {
			return nil, why
		}
		parsed := p.Parsed
		if p.locking != nil {
			parsed = p.locking.parsed
		}
		names := p.Names
		if names == nil {
			names = env.PlanCatalog()
		}
		q, err := env.PlanIn(ctx, parsed, ParamTypes(p, parsed), true, names)
		if err != nil {
			return nil, err
		}
		next := *p
		next.Query = q
		root, err := env.BindPlan(ex, &next, params)
		if err != nil {
			return nil, err
		}
		return env.RunPlan(ex, p, root, opts)
	}
	rows, err := env.RunPlan(ex, p, root, opts)
	if err != nil {
		return again(err)
	}
	return &fallbackRows{Rows: rows, fallback: again}, nil
}

// fallbackRows runs an optimistic plan, and switches once to a conservative plan if the first call
// of Next fails. There are two reasons to fall back:
//
//   - Decorrelation (compiler.Query.Unnested) evaluates a subquery for keys that the outer query may
//     never need, which can raise a spurious error such as a division by zero. The statement is
//     planned again with its subqueries intact.
//   - The build side of a join is too large to broadcast. The join is taken out of the leaf.
type fallbackRows struct {
	rel.Rows
	// fallback starts the conservative plan, or returns the error if that would not help. It is nil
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

// isDataError reports whether err is a cardinality violation (class 21) or a data exception (class
// 22).
func isDataError(err error) bool {
	code := sqlerr.Code(err)
	return err != nil && (strings.HasPrefix(code, "21") || strings.HasPrefix(code, "22"))
}
