package session

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Statements implements fn.SessionObjects.
func (f sessionFuncs) Statements() []fn.PreparedStatement {
	out := make([]fn.PreparedStatement, 0, len(f.s.stored))
	for name, p := range f.s.stored {
		if name == "" {
			continue
		}
		params := make([]uint32, len(p.ParamTypes))
		for i, t := range p.ParamTypes {
			params[i] = t.OID()
		}
		out = append(out, fn.PreparedStatement{Name: name, Text: p.Text(), Params: params, Stored: p.storedAt, FromSQL: p.fromSQL})
	}
	return out
}

// prepareInner prepares the statement within the one of p, such as the query of a cursor.
// It begins behind a word.
func (env *Env) prepareInner(ctx context.Context, p *Prepared, n *pg.Node, behind string) error {
	inner, err := env.Prepare(ctx, p.Parsed.Inner(n, behind), p.declaredTypes)
	if err != nil {
		return err
	}
	p.inner, p.ParamTypes = inner, inner.ParamTypes
	return nil
}

// storeNamed carries out PREPARE.
func (s *Session) storeNamed(ctx context.Context, p *Prepared, n *pg.PrepareStmt) error {
	types := make([]schema.Type, len(n.Argtypes))
	for i, a := range n.Argtypes {
		t, err := plan.TypeOf(a.GetTypeName(), s.settings.dialect())
		if err != nil {
			return err
		}
		if t.ID != schema.TypeUnknown {
			types[i] = t
		}
	}
	if err := s.Store(ctx, n.Name, p.Parsed.Inner(n.Query, "as"), types); err != nil {
		return err
	}
	s.stored[n.Name].fromSQL = true
	return nil
}

// executed returns the prepared statement that EXECUTE names.
func (s *Session) executed(e *pg.ExecuteStmt) (*Prepared, error) {
	p, err := s.Stored(e.Name)
	if err == nil && p.Parsed != nil && p.Parsed.Node.GetExecuteStmt() != nil {
		return nil, sqlerr.Unsupported("EXECUTE of a prepared EXECUTE") // it could name itself
	}
	return p, err
}

// executeNamed carries out EXECUTE.
func (s *Session) executeNamed(ctx context.Context, r *Result, p *Prepared, e *pg.ExecuteStmt) error {
	named, err := s.executed(e)
	if err != nil {
		return err
	}
	if named.Parsed == nil {
		r.empty = true
		return nil
	}
	args, err := s.arguments(ctx, p.Parsed, e, named)
	if err != nil {
		return err
	}
	r.exec.prepared, r.exec.columns = named, named.Columns
	return s.run(ctx, r, named, args)
}

// arguments computes what EXECUTE gives to a prepared statement.
func (s *Session) arguments(ctx context.Context, parsed *sql.Statement, e *pg.ExecuteStmt, named *Prepared) ([]column.Value, error) {
	if n := len(named.ParamTypes); n != len(e.Params) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "wrong number of parameters for prepared statement %q", e.Name).
			WithDetail("Expected %d parameters but got %d.", n, len(e.Params))
	}
	if len(e.Params) == 0 {
		return nil, nil
	}
	values, err := s.env.evaluate(ctx, parsed, e.Params)
	if err != nil {
		return nil, err
	}
	fctx := s.FnContext(ctx)
	for i := range values {
		if values[i], err = fn.CastValue(fctx, values[i], named.ParamTypes[i]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// evaluate computes expressions of a statement that refer to no rows.
func (env *Env) evaluate(ctx context.Context, parsed *sql.Statement, exprs []*pg.Node) ([]column.Value, error) {
	sel := &pg.SelectStmt{}
	for _, e := range exprs {
		sel.TargetList = append(sel.TargetList, &pg.Node{Node: &pg.Node_ResTarget{ResTarget: &pg.ResTarget{Val: e}}})
	}
	alone := *parsed
	alone.Node = &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: sel}}
	q, err := env.plan(ctx, &alone, nil, true)
	if err != nil {
		return nil, err
	}
	if len(q.ParamTypes) > 0 {
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $1")
	}
	if q.ReadsTables() {
		return nil, sqlerr.Unsupported("an EXECUTE parameter whose subquery reads a table")
	}
	r := &Execution{ctx: ctx, fnCtx: env.FnContext(ctx)}
	root, err := q.Bind(r.fnCtx, nil)
	if err != nil {
		return nil, err
	}
	rows, err := env.runPlan(r, &Prepared{query: q}, root, rel.Env{})
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	b, err := rows.Next()
	if err != nil {
		return nil, err
	}
	out := make([]column.Value, len(exprs))
	for i := range out {
		out[i] = b.Cols[i].Value(0)
		if out[i].B != nil {
			out[i].B = append([]byte{}, out[i].B...) // the batch goes with the rows
		}
	}
	return out, nil
}

// resolveExecute implements explain.ExecuteResolver.
func (s *Session) resolveExecute(ctx context.Context, parsed *sql.Statement, e *pg.ExecuteStmt) (*Prepared, []column.Value, error) {
	named, err := s.executed(e)
	if err != nil {
		return nil, nil, err
	}
	args, err := s.arguments(ctx, parsed, e, named)
	return named, args, err
}
