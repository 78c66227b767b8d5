package session

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Reads tells that a statement is a query: it can be bound to a portal that has a name.
func (p *Prepared) Reads() bool {
	return p.Parsed != nil && p.Parsed.Node.GetSelectStmt() != nil && p.Parsed.Node.GetSelectStmt().IntoClause == nil
}

// Bind makes a portal of a query with its parameters. It is a cursor like those of DECLARE,
// so that FETCH and MOVE work on it, and runs once there is a need for rows.
func (s *Session) Bind(ctx context.Context, name string, p *Prepared, params []column.Value) error {
	return s.cursors.bind(s.cursorSpec(ctx, name, p.Text(), p, params))
}

func (s *Session) cursorSpec(ctx context.Context, name, text string, query *Prepared, params []column.Value) Spec {
	start := func() (Source, *Watch, error) {
		r, err := s.Execute(ctx, query, params, ExecuteOptions{Paused: true})
		if err != nil {
			return nil, nil, err
		}
		return r, r.exec.watch, nil
	}
	return Spec{Name: name, Text: text, Columns: query.Columns, Savepoints: len(s.block.saves), Start: start}
}

// Declared returns the description of an open cursor, nil if there is none of that name.
func (s *Session) Declared(name string) *Prepared {
	if c := s.cursors.find(name); c != nil && name != "" {
		return &Prepared{Columns: c.columns}
	}
	return nil
}

// ReadPortal returns the rows of a portal from where it stands.
func (s *Session) ReadPortal(name string) (*Result, error) {
	c := s.cursors.find(name)
	switch {
	case s.block.failed:
		return nil, inFailedBlock()
	case c == nil:
		return nil, sqlerr.New(sqlerr.InvalidCursorName, "portal %q does not exist", name)
	}
	r := s.newResult(&Prepared{})
	r.cursor = c
	if err := c.begin(); err != nil {
		return nil, err
	}
	c.fetchRest(&r.exec)
	return r, nil
}

// ClosePortal closes a portal; an unknown name is no error.
func (s *Session) ClosePortal(name string) {
	s.cursors.remove(name)
}

// Return gives back the last rows of the latest batch, which the client did not take: the
// portal then stands before them.
func (r *Result) Return(rows int) {
	unread(&r.exec, rows)
}
