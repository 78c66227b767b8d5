package stmt

import (
	"context"
	"errors"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// startWithFallback starts the operators of a bound plan.
func (env *Env) startWithFallback(ctx context.Context, r *Execution, p *Prepared, root plan.Node, params []column.Value) (rel.Rows, error) {
	var opts rel.Env
	if !p.Query.Unnested && len(p.Query.JoinsInLeaves()) == 0 {
		opts.Stop = r.Stop
		return env.RunPlan(r, p, root, opts)
	}
	again := func(why error) (rel.Rows, error) {
		if errors.Is(why, plan.ErrSideTooLarge) {
			root, err := p.Query.Bind(r.FnCtx, params)
			if err != nil {
				return nil, err
			}
			return env.RunPlan(r, p, env.addExchanges(r, plan.WithoutLeafJoins(root)), opts)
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
		root, err := env.BindPlan(r, &next, params)
		if err != nil {
			return nil, err
		}
		return env.RunPlan(r, p, root, opts)
	}
	rows, err := env.RunPlan(r, p, root, opts)
	if err != nil {
		return again(err)
	}
	return &fallbackRows{Rows: rows, fallback: again}, nil
}

// fallbackRows are the rows of a plan for which there is another one, should it fail before
// there is a row. It may compute more than the statement asks for (plan.Query.Unnested):
// the statement is then run as it is written, since the error may be of a row that nobody
// wants. Or it may have joins for servers that turn out too large to be sent: brokers do
// them then.
type fallbackRows struct {
	rel.Rows
	// fallback returns the rows of the other plan, or the error if that is of no use; nil
	// once it is too late or was done.
	fallback func(error) (rel.Rows, error)
}

// Next implements rel.Rows.
func (t *fallbackRows) Next() (*column.Batch, error) {
	b, err := t.Rows.Next()
	again := t.fallback
	t.fallback = nil
	if again == nil || err == nil {
		return b, err
	}
	t.Rows.Close() // which gives back what it holds
	rows, err := again(err)
	if err != nil {
		return nil, err
	}
	t.Rows = rows
	return rows.Next()
}

// isDataError reports whether an error is of a value that an expression met: of the
// classes 21 (more rows than one) and 22 (data exceptions).
func isDataError(err error) bool {
	code := sqlerr.Code(err)
	return err != nil && (strings.HasPrefix(code, "21") || strings.HasPrefix(code, "22"))
}
