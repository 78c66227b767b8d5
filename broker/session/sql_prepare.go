package session

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

// storeNamed executes PREPARE.
func (s *Session) storeNamed(ctx context.Context, p *stmt.Prepared, n *pg.PrepareStmt) error {
	types := make([]schema.Type, len(n.Argtypes))
	for i, a := range n.Argtypes {
		t, err := typecheck.TypeOf(a.GetTypeName(), s.settings.Dialect())
		if err != nil {
			return err
		}
		if t.ID != schema.TypeUnknown {
			types[i] = typecheck.WithoutModifier(t)
		}
	}
	if err := s.Store(ctx, n.Name, p.Parsed.Inner(n.Query, "as"), types); err != nil {
		return err
	}
	s.stored[n.Name].FromSQL = true
	return nil
}

// lookupExecuteTarget returns the prepared statement that EXECUTE names.
func (s *Session) lookupExecuteTarget(e *pg.ExecuteStmt) (*stmt.Prepared, error) {
	p, err := s.Stored(e.Name)
	if err == nil && p.Parsed != nil && p.Parsed.Node.GetExecuteStmt() != nil {
		// A prepared EXECUTE could name itself and recurse forever.
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "cannot execute a prepared statement that is itself an EXECUTE statement")
	}
	return p, err
}

// executeNamed executes EXECUTE.
func (s *Session) executeNamed(ctx context.Context, r *Result, p *stmt.Prepared, e *pg.ExecuteStmt) error {
	named, err := s.lookupExecuteTarget(e)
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
	r.exec.Prepared, r.exec.Columns = named, named.Columns
	if err := s.run(ctx, r, named, args); err != nil || r.exec.Rows == nil {
		return err
	}
	return r.exec.Memory.Reserve(ParameterBytes(args)) // a query keeps them until the client has read its rows
}

// arguments evaluates the arguments of EXECUTE and casts them to the parameter types. It drops the values of
// unused parameters.
func (s *Session) arguments(ctx context.Context, parsed *sql.Statement, e *pg.ExecuteStmt, named *stmt.Prepared) ([]column.Value, error) {
	types := named.ClientParamTypes()
	if n := len(types); n != len(e.Params) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "wrong number of parameters for prepared statement %q", e.Name).
			WithDetail("Expected %d parameters but got %d.", n, len(e.Params))
	}
	if len(e.Params) == 0 {
		return nil, nil
	}
	fctx, done := s.beginPlanning(ctx, "")
	defer done()
	values, err := s.env.Evaluate(fctx, parsed, e.Params)
	if err != nil {
		return nil, err
	}
	for i := range values {
		if values[i], err = castfn.CastValue(fctx, values[i], types[i]); err != nil {
			return nil, err
		}
		if err := fctx.Memory.Reserve(ParameterBytes(values[i : i+1])); err != nil { // a cast can enlarge its value
			return nil, err
		}
	}
	return slices.Delete(values, len(named.ParamTypes), len(values)), nil
}

// resolveExecute implements executeResolver.
func (s *Session) resolveExecute(ctx context.Context, parsed *sql.Statement, e *pg.ExecuteStmt) (*stmt.Prepared, []column.Value, error) {
	named, err := s.lookupExecuteTarget(e)
	if err != nil {
		return nil, nil, err
	}
	args, err := s.arguments(ctx, parsed, e, named)
	s.env.PlannedBytes += ParameterBytes(args) // the prepared EXPLAIN keeps them
	return named, args, err
}

func (s *Session) deallocate(d *pg.DeallocateStmt) (string, error) {
	if d.Isall || d.Name == "" {
		s.dropAllPrepared()
		return "DEALLOCATE ALL", nil
	}
	if s.stored[d.Name] == nil {
		return "", sqlerr.New(sqlerr.InvalidStatementName, "prepared statement %q does not exist", d.Name)
	}
	s.DropPrepared(d.Name)
	return "DEALLOCATE", nil
}
