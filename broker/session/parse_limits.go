package session

import (
	"cmp"
	"context"
	"errors"

	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// longText is the length in bytes from which parsing is subject to statement_timeout and
// memory_limit, and from which a statement is listed as running while it is parsed and planned.
const longText = 16 << 10

// minPlanningBytes is the memory that planning may use even if memory_limit is lower.
const minPlanningBytes = 16 << 20

// planningLimit returns the bytes that planning may use, or 0 for no limit.
func (s *Session) planningLimit() int64 {
	limit := s.MemoryLimit()
	if q := s.running.Load(); q != nil && q.Execution != nil {
		limit = settings.Stricter(limit, q.Execution.OwnerLimits.Memory)
	}
	if limit > 0 {
		return max(limit, minPlanningBytes)
	}
	return 0
}

// parse parses SQL. As in PostgreSQL, a pass of the grammar over the text cannot be interrupted. Its time
// is bounded, and a canceled statement waits for it, so that no work outlives the statement. A text that
// may be slow first waits for its user's turn, and that wait can be interrupted.
func (s *Session) parse(text string, pinot bool) (stmts []sql.Statement, err error) {
	if len(text) < longText {
		if stmts, err := sql.ParseQuick(text, pinot, nil); !errors.Is(err, sql.ErrSlow) {
			return stmts, err
		}
	}
	ctx, done := s.beginPlanning(context.Background(), text)
	defer done()
	// The syntax tree has its own account, because minPlanningBytes does not apply to it.
	memory := s.eng.cfg.Memory.OpenFor(ctx, s.opt.User, s.MemoryLimit(), *s.cancelUnlisted.Load())
	defer memory.Close()
	canceled := memory.InTurn(func() {
		if err = memory.Reserve(sql.ParseBytes(text)); err == nil {
			stmts, err = sql.ParseUntil(text, pinot, ctx.Canceled)
		}
	})
	return stmts, cmp.Or(canceled, err)
}

// beginPlanning returns the context for parsing or planning the given SQL. The context is subject
// to cancel requests, statement_timeout and memory_limit, because even a short statement can expand
// views or fold constants without end. The caller must call done.
func (s *Session) beginPlanning(ctx context.Context, text string) (_ *fn.Context, done func()) {
	ctx, cancel, stop := s.interruptible(ctx)
	planning := s.FnContext(ctx)
	planning.Memory = s.eng.cfg.Memory.OpenFor(ctx, s.opt.User, s.planningLimit(), cancel)
	var q *stmt.Running
	if len(text) >= longText && s.running.Load() == nil {
		q = &stmt.Running{ID: s.newID(), Text: text, Start: s.eng.now(), Cancel: cancel}
		s.eng.begin(s, q)
	}
	return planning, func() {
		if q != nil {
			s.eng.end(s, q)
		}
		planning.Memory.Close()
		stop()
	}
}
