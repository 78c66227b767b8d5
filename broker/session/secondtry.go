package session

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

// start starts the operators of a bound plan.
func (s *Session) start(ctx context.Context, r *Result, p *Prepared, root plan.Node, params []column.Value) (rel.Rows, error) {
	var env rel.Env
	if !p.query.Unnested && len(p.query.JoinsInLeaves()) == 0 {
		env.Stop = r.stop
		return s.runPlan(r, p, root, env)
	}
	again := func(why error) (rel.Rows, error) {
		if errors.Is(why, plan.ErrSideTooLarge) {
			root, err := p.query.Bind(r.fnCtx, params)
			if err != nil {
				return nil, err
			}
			return s.runPlan(r, p, s.exchanged(r, distribute.WithoutLeafJoins(root)), env)
		}
		if !p.query.Unnested || !aboutValues(why) {
			return nil, why
		}
		stmt := p.stmt
		if p.holding != nil {
			stmt = p.holding.stmt
		}
		names := p.names
		if names == nil {
			names = s.names()
		}
		q, err := s.planIn(ctx, stmt, paramTypes(p, stmt), true, names)
		if err != nil {
			return nil, err
		}
		next := *p
		next.query = q
		root, err := s.bound(r, &next, params)
		if err != nil {
			return nil, err
		}
		return s.runPlan(r, p, root, env)
	}
	rows, err := s.runPlan(r, p, root, env)
	if err != nil {
		return again(err)
	}
	return &secondTry{Rows: rows, again: again}, nil
}

// secondTry are the rows of a plan for which there is another one, should it fail before
// there is a row. It may compute more than the statement asks for (plan.Query.Unnested):
// the statement is then run as it is written, since the error may be of a row that nobody
// wants. Or it may have joins for servers that turn out too large to be sent: brokers do
// them then.
type secondTry struct {
	rel.Rows
	// again returns the rows of the other plan, or the error if that is of no use; nil
	// once it is too late or was done.
	again func(error) (rel.Rows, error)
}

// Next implements rel.Rows.
func (t *secondTry) Next() (*column.Batch, error) {
	b, err := t.Rows.Next()
	again := t.again
	t.again = nil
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

// aboutValues reports whether an error is of a value that an expression met: of the
// classes 21 (more rows than one) and 22 (data exceptions).
func aboutValues(err error) bool {
	code := sqlerr.Code(err)
	return err != nil && (strings.HasPrefix(code, "21") || strings.HasPrefix(code, "22"))
}
