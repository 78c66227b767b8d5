package session

import (
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/cursor"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Bind creates a portal for a query. A portal is a cursor, so FETCH and MOVE work on it. As in
// PostgreSQL, it reads the rows that exist now, and opens an implicit transaction to do so.
func (s *Session) Bind(ctx context.Context, name string, p *stmt.Prepared, params []column.Value) error {
	if !p.IsWrite() {
		s.BeginImplicit(p.Parsed, txn.PipelineScope)
	}
	return s.cursors.Bind(ctx, s.cursorSpec(ctx, name, p.Text(), p, params), p.IsWrite())
}

func (s *Session) cursorSpec(ctx context.Context, name, text string, query *stmt.Prepared, params []column.Value) cursor.Spec {
	start := func() (cursor.Source, *authz.Watch, error) {
		s.cursors.NoteStart(name, len(s.block.saves))
		r, err := s.Execute(ctx, query, params, ExecuteOptions{Paused: true})
		if err != nil {
			return nil, nil, err
		}
		return r, r.exec.Watch, nil
	}
	return cursor.Spec{Name: name, Text: text, Columns: query.Columns, Savepoints: len(s.block.saves), Start: start}
}

// Declared returns the result columns of the named cursor as a stmt.Prepared, or nil if no such
// cursor is open.
func (s *Session) Declared(name string) *stmt.Prepared {
	if c := s.cursors.Find(name); c != nil && name != "" {
		return &stmt.Prepared{Columns: c.Columns}
	}
	return nil
}

// ReadPortal returns the remaining rows of a portal.
func (s *Session) ReadPortal(ctx context.Context, name string) (*Result, error) {
	c := s.cursors.Find(name)
	switch {
	case s.block.failed:
		return nil, inFailedBlock()
	case c == nil:
		return nil, sqlerr.New(sqlerr.InvalidCursorName, "portal %q does not exist", name)
	}
	r := s.newResult(&stmt.Prepared{})
	r.cursor = c
	if err := c.Begin(ctx); err != nil {
		return nil, err
	}
	c.FetchRest(&r.exec)
	return r, nil
}

// ClosePortal closes a portal. It does nothing if the portal does not exist.
func (s *Session) ClosePortal(name string) {
	s.cursors.Remove(name)
}

// Unread moves a portal back by the given number of rows. The front end calls it for the rows of
// the latest batch that it has not sent to the client.
func (r *Result) Unread(rows int) {
	cursor.Unread(&r.exec, rows)
}

// declare opens a cursor over the query of p.
func (s *Session) declare(ctx context.Context, r *Result, p *stmt.Prepared, d *pg.DeclareCursorStmt, params []column.Value) error {
	if d.Options&cursor.OptionHold == 0 && !s.txn.InBlock() {
		return sqlerr.New(sqlerr.NoActiveTransaction, "DECLARE CURSOR can only be used in transaction blocks").
			WithHint("Start a transaction block first, or declare the cursor WITH HOLD.")
	}
	spec := s.cursorSpec(ctx, d.Portalname, p.Text(), p.Inner, params)
	spec.Bytes = pausedQueryBytes + sql.TreeBytes(spec.Text) + p.Parsed.SharedBytes() + p.PlanBytes + p.TableBytes() +
		p.Inner.Resolution.Bytes() + s.pinnedBytes() + ParameterBytes(params)
	if err := s.reserve(spec.Bytes + cursor.SpoolMemoryBytes); err != nil {
		return err
	}
	if err := s.cursors.Declare(spec, d.Options, s.txn.IsOpen()); err != nil {
		return err
	}
	r.exec.Tag = "DECLARE CURSOR"
	return nil
}

// ParameterBytes estimates the memory of a statement's parameter values.
func ParameterBytes(params []column.Value) (n int64) {
	for _, v := range params {
		n += int64(plan.NodeBytes + fn.ValueBytes(v))
	}
	return n
}

// fetch executes FETCH and MOVE. The caller reads the fetched rows from r.
func (s *Session) fetch(ctx context.Context, r *Result, f *pg.FetchStmt) error {
	c, err := s.cursors.Get(f.Portalname)
	if err != nil {
		return err
	}
	if err := c.Begin(ctx); err != nil {
		return err
	}
	r.cursor = c
	return c.Fetch(&r.exec, f)
}

// beginFetch implements cursor.FetchLimits.
func (s *Session) beginFetch() (_ *fn.Context, done func()) {
	ctx, _, stop := s.interruptible(context.Background())
	fetch := s.FnContext(ctx)
	fetch.Memory = s.eng.cfg.Memory.OpenFor(ctx, s.opt.User, 0, s.abort)
	return fetch, func() {
		fetch.Memory.Close()
		stop()
	}
}

// StoreResult runs a query to completion and spools its rows.
func (s *Session) StoreResult(ctx context.Context, p *stmt.Prepared, params []column.Value) (*cursor.StoredResult, error) {
	if !p.Reads() || p.IsWrite() {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "only the results of read-only queries can be stored")
	}
	query, err := s.Execute(ctx, p, params, ExecuteOptions{})
	if err != nil {
		return nil, err
	}
	result, err := cursor.StoreResult(s.FnContext(context.WithoutCancel(ctx)), query.QueryID(), p.Columns, query, query.exec.Watch,
		s.eng.cfg.Spill.For(s.opt.User))
	if err != nil {
		return nil, err
	}
	result.Stale = query.Stale()
	return result, nil
}
