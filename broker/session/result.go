package session

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Notice is a message beside a result.
type Notice struct{ Severity, Code, Message string }

// Result is a statement in execution: rows to be pulled, or a command that is
// already done. It must be closed.
type Result struct {
	exec    Execution
	session *Session
	auditor *Auditor // nil if the statement is not audited
	cursor  *Cursor  // the cursor that a FETCH reads
	empty   bool
	closed  bool
}

func (s *Session) newResult(p *Prepared) *Result {
	return &Result{session: s, exec: s.env.newExecution(p)}
}

// Next returns the next batch of rows, or nil at the end. The batch is valid until the next call.
func (r *Result) Next() (*column.Batch, error) { return r.exec.Next() }

// Columns describes the rows; nil for a command.
func (r *Result) Columns() []plan.OutCol { return r.exec.columns }

// FnContext is the context in which values are printed (time zone).
func (r *Result) FnContext() *fn.Context {
	if r.exec.fnCtx == nil {
		r.exec.fnCtx = r.session.FnContext(context.Background())
	}
	return r.exec.fnCtx
}

// Suspend ends a turn of a paused result: its time stands still, and a
// cancellation of the session means other statements.
func (r *Result) Suspend() {
	if r.cursor != nil {
		r.cursor.suspend()
		return
	}
	r.exec.leaveAdmission()
	if r.exec.fetchTimer != nil {
		r.exec.fetchTimer.Stop()
	}
	if r.exec.running != nil {
		r.session.running.CompareAndSwap(r.exec.running, nil)
	}
}

// Resume begins the next turn of a suspended result.
func (r *Result) Resume() {
	if r.cursor != nil {
		r.cursor.resume()
		return
	}
	if r.exec.running == nil || r.closed {
		return
	}
	if r.exec.fetchTimer != nil {
		r.exec.fetchTimer.Reset(r.exec.fetchTimeout)
	}
	r.session.running.Store(r.exec.running)
	if err := r.exec.admit(); err != nil {
		r.exec.running.cancel(err)
	}
}

// Binary tells that a simple query is to be answered in binary form: it fetches from a
// cursor that was declared so.
func (r *Result) Binary() bool { return r.cursor != nil && r.cursor.is(optionBinary) }

// Copy returns how the rows are to be sent as a copy; nil where they are a result.
func (r *Result) Copy() *CopyOptions {
	opt, _ := r.exec.transfer.(*CopyOptions)
	return opt
}

// QueryID names the execution for cancellation; "" for commands.
func (r *Result) QueryID() string {
	if r.exec.running == nil {
		return ""
	}
	return r.exec.running.id
}

// Empty tells that the statement was empty.
func (r *Result) Empty() bool { return r.empty }

// Next returns the next rows, nil at the end. The batch is valid until the
// following call.
func (r *Execution) Next() (*column.Batch, error) {
	if len(r.batches) > 0 {
		b := r.batches[0]
		r.batches = r.batches[1:]
		r.rowCount += int64(b.N)
		return b, nil
	}
	if r.rows == nil {
		return nil, nil
	}
	for {
		b, err := r.rows.Next()
		if err == nil && b != nil {
			err = r.watch.check()
		}
		if err != nil {
			r.err = r.clientError(err)
			return nil, r.err
		}
		if b == nil || b.N > 0 {
			if b != nil {
				r.rowCount += int64(b.N)
				r.saveSnapshot()
			}
			return b, nil
		}
	}
}

// saveSnapshot has the session know the snapshot of rows that are taken a few at a time.
func (r *Execution) saveSnapshot() {
	if !r.paused || r.snapshotSaved || r.runner == nil {
		return
	}
	r.snapshotSaved = true
	if at := r.runner.Stats().Snapshot; at != nil {
		r.env.settings.lastSnapshot = at
	}
}

// clientError turns the error of a cancelled context into the reason for it.
func (r *Execution) clientError(err error) error {
	if r.prepared.hidesRows() {
		redactRow(err)
	}
	if r.ctx == nil || r.ctx.Err() == nil {
		return err
	}
	var named *sqlerr.Error
	if errors.As(err, &named) && named.Code == sqlerr.QueryCanceled && named.Detail != "" {
		return err // it says which server was slow
	}
	var cause *sqlerr.Error
	if errors.As(context.Cause(r.ctx), &cause) {
		return cause
	}
	return errCanceled // the caller's own context ended
}

// Finish is called when all rows were pulled: it checks that the answer is
// whole and adds the notice of a partial one.
func (r *Result) Finish() error {
	if r.CopyIn() != nil {
		r.auditor.succeeded()
	}
	if r.exec.runner == nil { // a cursor's query has its own
		return nil
	}
	st := r.exec.runner.Stats()
	r.exec.stats = &st
	if st.Snapshot != nil {
		r.session.settings.lastSnapshot = st.Snapshot
	}
	if len(st.Missing) > 0 {
		r.exec.notice("WARNING", sqlerr.PartialResult, "partial result: missing "+joinLimited(st.Missing, 10))
	}
	for _, s := range st.Stopped {
		r.exec.notice("NOTICE", sqlerr.StoppedPartition, s)
	}
	for _, s := range st.Erased {
		r.exec.notice("WARNING", sqlerr.PastErased, s)
	}
	return nil
}

// Stats returns what the servers did for the statement, up to Finish.
func (r *Result) Stats() LeafStats {
	if r.exec.stats == nil {
		return LeafStats{}
	}
	if st := r.exec.stats; r.exec.hides { // how many rows were looked at would tell of those that are hidden
		return LeafStats{ServersQueried: st.ServersQueried, ServersResponded: st.ServersResponded, Missing: st.Missing, Stopped: st.Stopped, Erased: st.Erased, Snapshot: st.Snapshot}
	}
	return *r.exec.stats
}

// Notices returns the notices since the last call, as far as client_min_messages lets the
// client have them.
func (r *Result) Notices() []Notice {
	n := r.exec.notices
	r.exec.notices = nil
	if least := r.session.settings.parsed().minSeverity; n != nil {
		n = slices.DeleteFunc(n, func(n Notice) bool { return slices.Index(severities, strings.ToLower(n.Severity)) < least })
	}
	return n
}

func (r *Execution) notice(severity, code, message string) {
	r.notices = append(r.notices, Notice{severity, code, message})
}

// ParamChanges returns reported settings that the statement changed, once.
func (r *Result) ParamChanges() []ParamStatus {
	ch := r.session.ParamChanges()
	if r.exec.stats == nil {
		return ch
	}
	if partial := len(r.exec.stats.Missing) > 0; partial != r.session.partial {
		r.session.partial = partial
		ch = append(ch, ParamStatus{"alluvium.partial", onOff(partial)})
	}
	return ch
}

// Tag returns the command tag for a number of rows sent.
func (r *Result) Tag(rows int64) string {
	switch r.exec.tag {
	case "SELECT", "FETCH", "COPY":
		return r.exec.tag + " " + strconv.FormatInt(rows, 10)
	}
	return r.exec.tag
}

// Close releases what the statement holds and records its outcome. It may be
// called more than once.
func (r *Result) Close() {
	if r.closed {
		return
	}
	r.closed = true
	if r.exec.rows != nil {
		r.exec.rows.Close()
	}
	if r.exec.fetchTimer != nil {
		r.exec.fetchTimer.Stop()
	}
	if r.exec.running != nil {
		r.exec.stop()
		r.exec.running.cancel(nil)
		r.exec.memory.Close()
		r.exec.leaveAdmission()
		r.session.eng.end(r.session, r.exec.running)
	}
	r.session.record(r)
}

func joinLimited(items []string, limit int) string {
	out := ""
	for i, it := range items {
		if i == limit {
			return out + ", … (" + strconv.Itoa(len(items)) + " total)"
		}
		if i > 0 {
			out += ", "
		}
		out += it
	}
	return out
}
