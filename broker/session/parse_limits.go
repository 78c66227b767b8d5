package session

import (
	"context"

	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/safego"
	"github.com/alluviumdb/alluvium/query/sql"
)

// longText is the length in bytes from which parsing is subject to statement_timeout, and from
// which the syntax tree and the plan are charged to the statement's memory.
const longText = 64 << 10

// treeFactor estimates the bytes of syntax tree and plan per byte of SQL.
const treeFactor = 64

// parseResult is the outcome of parsing a text.
type parseResult struct {
	stmts []sql.Statement
	err   error
}

// parse parses SQL. The parser cannot be interrupted, so a long text is parsed on another
// goroutine. After a timeout that goroutine runs on, for a time bounded by the maximum text size.
func (s *Session) parse(text string, pinot bool) ([]sql.Statement, error) {
	if len(text) < longText {
		return sql.Parse(text, pinot)
	}
	ctx, done, err := s.beginPlanning(context.Background(), text)
	if err != nil {
		return nil, err
	}
	result := make(chan parseResult, 1)
	var stmts []sql.Statement
	safego.Go(nil, func() (err error) {
		stmts, err = sql.Parse(text, pinot)
		return err
	}, func(err error) {
		result <- parseResult{stmts, err}
		done()
	})
	select {
	case p := <-result:
		return p.stmts, p.err
	case <-ctx.Done():
		return nil, s.FnContext(ctx).Canceled()
	}
}

// beginPlanning returns the context for parsing or planning the given SQL. The context is subject
// to cancel requests and to statement_timeout, because constant folding can be expensive even for a
// short statement. Long SQL is also listed as a running statement and charged to the statement's
// memory. The caller must call done.
func (s *Session) beginPlanning(ctx context.Context, text string) (_ context.Context, done func(), err error) {
	limit := s.eng.cfg.MaxStatementTime
	if t := s.settings.Parsed().Timeout; t > 0 {
		limit = min(limit, t)
	}
	ctx, stop := context.WithTimeoutCause(ctx, limit, errTimeout)
	ctx, cancel := context.WithCancelCause(ctx)
	if len(text) < longText {
		outer := s.cancelPlanning.Swap(&cancel)
		return ctx, func() {
			s.cancelPlanning.Store(outer)
			stop()
		}, nil
	}
	memory := s.eng.cfg.Memory.Open(ctx.Done(), s.MemoryLimit(), cancel)
	q := &stmt.Running{ID: s.newID(), Text: text, Start: s.eng.now(), Cancel: cancel}
	s.eng.begin(s, q)
	done = func() {
		stop()
		cancel(nil)
		memory.Close()
		s.eng.end(s, q)
	}
	if err := memory.Reserve(int64(len(text)) * treeFactor); err != nil {
		done()
		return nil, nil, err
	}
	return ctx, done, nil
}
