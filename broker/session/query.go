package session

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
)

// Every query of a session, whether a client sent it or a statement needs it internally, is planned
// by compile and executed by runPlan. No other code may call plan.Prepare or rel.Run.

// compile plans a query.
func (s *Session) compile(ctx context.Context, stmt *Statement, opt plan.Options) (*plan.Query, error) {
	return plan.Prepare(s.FnContext(ctx), stmt, opt)
}

// runPlan starts the operators of root, which is a bound plan of p. It supplies env.Leaves and
// env.Spill.
//
// INVARIANT: servers cannot see the rows in the transaction's write buffer, so the buffer is
// flushed before any query that reads a table. Key lookups are exempt, because their callers search
// the buffer themselves.
func (s *Session) runPlan(r *Result, p *Prepared, root plan.Node, env rel.Env) (rel.Rows, error) {
	if outer := r.prepared; outer != nil && (outer.writing != nil || outer.define != nil) {
		if err := p.checkLocksTaken(); err != nil {
			return nil, err
		}
	}
	if len(s.tx.loose) > 0 && !p.keyLookup && p.query.ReadsTables() {
		if err := s.stageLoose(r.ctx); err != nil {
			return nil, err
		}
	}
	env.Leaves, env.Spill = r.runner, s.eng.cfg.Spill
	return rel.Run(r.fnCtx, root, env)
}

// within runs a query as a part of a statement, which continues when the rows are closed.
func (s *Session) within(r *Result, p *Prepared, params []column.Value) (rel.Rows, error) {
	if r.runner == nil {
		r.runner = s.newRunner(r, false)
	}
	root, err := s.bind(r, p, params)
	if err != nil {
		return nil, err
	}
	inner, ctx := *r, *r.fnCtx
	inner.ctx, inner.stop = context.WithCancel(r.ctx)
	ctx.Context = inner.ctx
	inner.fnCtx = &ctx
	rows, err := s.start(inner.ctx, &inner, p, root, params)
	if err != nil {
		inner.stop()
	} else if p.holding != nil {
		rows = &heldRows{rows, r, p.holding}
	}
	return rows, err
}

// each runs a query as a part of a statement and calls f with its rows.
func (s *Session) each(r *Result, p *Prepared, params []column.Value, f func(*column.Batch) error) error {
	rows, err := s.within(r, p, params)
	if err != nil {
		return err
	}
	defer rows.Close()
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return err
		}
		if b.N == 0 {
			continue
		}
		if err := f(b); err != nil {
			return err
		}
	}
}
