package session

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/broker/cursor"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Result is the handle of an executing statement. For a query, the caller pulls rows with Next. A
// command has already completed when its Result is returned. A Result must be closed.
type Result struct {
	exec    stmt.Execution
	session *Session
	auditor *statementAuditor // writes the audit log entries; nil if the statement is not audited
	cursor  *cursor.Cursor    // the cursor that a FETCH reads
	empty   bool
	closed  bool
	// fromClient is false for a statement that runs as part of another.
	fromClient bool
	// stopReadAheadLimit ends limitReadAhead. It is nil unless the result is suspended and has a timeout.
	stopReadAheadLimit context.CancelFunc
}

func (s *Session) newResult(p *stmt.Prepared) *Result {
	return &Result{session: s, exec: s.env.NewExecution(p)}
}

// Next returns the next batch of rows, or nil at the end. The batch is valid until the next call.
func (r *Result) Next() (*column.Batch, error) { return r.exec.Next() }

// Columns returns the result columns, or nil if the statement returns no rows.
func (r *Result) Columns() []plan.OutCol { return r.exec.Columns }

// WholeTable returns the table whose columns the result consists of, as for SELECT *, or nil.
func (r *Result) WholeTable() (table *schema.Table) {
	q, cols := r.exec.Prepared.Query, r.Columns()
	if q == nil {
		return nil
	}
	// A plan can have thousands of leaves, each with a table of thousands of columns.
	byName := make(map[string]*plan.OutCol, len(cols))
	for i := range cols {
		byName[cols[i].Name] = &cols[i]
	}
	plan.EachLeaf(q.Root, map[*plan.CTE]bool{}, func(l *plan.Leaf) {
		lacks := func(f schema.Field) bool {
			c := byName[f.Name]
			return c == nil || c.TableOID != l.TableOID
		}
		if t := l.Table.Visible(); len(t.Schema.Fields) == len(cols) && !slices.ContainsFunc(t.Schema.Fields, lacks) {
			table = t
		}
	})
	return table
}

// FnContext returns the context for formatting result values, which includes the session's time
// zone.
func (r *Result) FnContext() *fn.Context {
	if r.exec.FnCtx == nil {
		r.exec.FnCtx = r.session.FnContext(context.Background())
	}
	return r.exec.FnCtx
}

// Suspend ends a fetch from a paused result. It releases the admission slot, and applies the timeout to read-ahead
// only. Cancel requests for the session no longer affect the statement.
func (r *Result) Suspend() {
	if r.cursor != nil {
		r.cursor.Suspend()
		return
	}
	r.exec.LeaveAdmission()
	if r.exec.FetchTimer != nil && r.stopReadAheadLimit == nil {
		r.exec.FetchTimer.Stop()
		r.stopReadAheadLimit = limitReadAhead(&r.exec)
	}
	if r.exec.Running != nil {
		r.session.running.CompareAndSwap(r.exec.Running, nil)
	}
}

// Continue is like Resume, for a client that fetches more rows from a portal. It first checks the transaction's
// state and the user's privileges, because the caller may send rows that are left from the last batch without calling Next.
func (r *Result) Continue(ctx context.Context) error {
	if r.session.block.failed {
		return inFailedBlock()
	}
	watch := r.exec.Watch
	if r.cursor != nil {
		watch = r.cursor.Watch()
	}
	if err := watch.CheckFetch(ctx); err != nil {
		return err
	}
	r.Resume()
	return nil
}

// Resume begins the next fetch from a suspended result. It can wait for admission.
func (r *Result) Resume() {
	if r.cursor != nil {
		r.cursor.Resume()
		return
	}
	if r.exec.Running == nil || r.closed {
		return
	}
	if r.stopReadAheadLimit != nil {
		r.stopReadAheadLimit()
		r.stopReadAheadLimit = nil
	}
	if r.exec.FetchTimer != nil {
		r.exec.FetchTimer.Reset(r.exec.FetchTimeout)
	}
	r.session.running.Store(r.exec.Running)
	if err := r.session.eng.CheckLease(); err != nil {
		r.exec.Running.Cancel(err)
	} else if err := r.exec.Admit(); err != nil {
		r.exec.Running.Cancel(err)
	}
}

// Binary reports whether the rows come from a BINARY cursor, so that even a simple query returns
// the binary format.
func (r *Result) Binary() bool { return r.cursor != nil && r.cursor.Is(cursor.OptionBinary) }

// Copy returns the options of COPY TO STDOUT, or nil for other statements.
func (r *Result) Copy() *bulk.Options {
	opt, _ := r.exec.Transfer.(*bulk.Options)
	return opt
}

// QueryID returns the ID by which the statement can be canceled. It is "" for a command such as
// SET, which is never listed as running.
func (r *Result) QueryID() string {
	if r.exec.Running == nil {
		return ""
	}
	return r.exec.Running.ID
}

// Empty reports whether the statement was empty.
func (r *Result) Empty() bool { return r.empty }

// Finish is called after the last row. It collects statistics, and adds notices if data was
// unavailable, if ingestion of a partition has stopped, or if the query read history from which
// rows were erased.
func (r *Result) Finish() error {
	if r.CopyIn() != nil {
		r.auditor.Succeeded()
	}
	if r.exec.Runner == nil { // no scan statistics to collect, as for a FETCH from a cursor
		return nil
	}
	st := r.exec.Runner.Stats()
	r.exec.Stats = &st
	if st.Snapshot != nil {
		r.session.settings.LastSnapshot = st.Snapshot
	}
	if len(st.Missing) > 0 {
		r.exec.Notice("WARNING", sqlerr.PartialResult, "partial result: missing "+joinLimited(st.Missing, 10))
	}
	for _, s := range st.Stopped {
		r.exec.Notice("NOTICE", sqlerr.StoppedPartition, s)
	}
	for _, s := range st.Erased {
		r.exec.Notice("WARNING", sqlerr.PastErased, s)
	}
	st.TagWarnings = r.exec.TagWarnings
	for _, s := range st.TagWarnings {
		r.exec.Notice("WARNING", sqlerr.NotCoveredByTag, s)
	}
	return nil
}

// Stats returns the execution statistics, which are empty before Finish.
func (r *Result) Stats() leaf.Stats {
	if r.exec.Stats == nil {
		return leaf.Stats{}
	}
	if st := r.exec.Stats; r.exec.HasHiddenData {
		// Omit the scan counts, which would reveal how many rows are hidden by row-level security. The number
		// of servers would reveal their time range, so report only whether all servers have responded.
		responded := 0
		if st.ServersResponded >= st.ServersQueried {
			responded = 1
		}
		return leaf.Stats{
			ServersQueried:   1,
			ServersResponded: responded,
			Missing:          st.Missing,
			Stopped:          st.Stopped,
			Erased:           st.Erased,
			TagWarnings:      st.TagWarnings,
			Snapshot:         st.Snapshot,
		}
	}
	return *r.exec.Stats
}

// Stale returns the warnings, so far, that the result may lack recent rows. Notices includes them.
func (r *Result) Stale() []string { return r.exec.Stale() }

// Notices returns the notices since the last call, filtered by client_min_messages.
func (r *Result) Notices() []stmt.Notice {
	r.exec.Stale()
	n := r.exec.Notices
	r.exec.Notices = nil
	if least := r.session.settings.Parsed().MinSeverity; n != nil {
		n = slices.DeleteFunc(n, func(n stmt.Notice) bool {
			return slices.Index(settings.Severities, strings.ToLower(n.Severity)) < least
		})
	}
	return n
}

// ParamChanges returns the changed settings that the client must be notified of with
// ParameterStatus. Each change is returned only once.
func (r *Result) ParamChanges() []settings.ParamStatus {
	ch := r.session.ParamChanges()
	if r.exec.Stats == nil {
		return ch
	}
	if partial := len(r.exec.Stats.Missing) > 0; partial != r.session.partial {
		r.session.partial = partial
		ch = append(ch, settings.ParamStatus{Name: "alluvium.partial", Value: settings.OnOff(partial)})
	}
	return ch
}

// Tag returns the command tag for a number of rows sent.
func (r *Result) Tag(rows int64) string {
	switch r.exec.Tag {
	case "SELECT", "FETCH", "COPY":
		return r.exec.Tag + " " + strconv.FormatInt(rows, 10)
	}
	return r.exec.Tag
}

// Close releases what the statement holds and records its outcome. It may be
// called more than once.
func (r *Result) Close() {
	if r.closed {
		return
	}
	r.closed = true
	if r.exec.Rows != nil {
		r.exec.Rows.Close()
	}
	if r.exec.FetchTimer != nil {
		r.exec.FetchTimer.Stop()
	}
	if r.exec.Running != nil {
		r.exec.Stop()
		r.exec.Running.Cancel(nil)
		r.exec.Memory.Close()
		r.exec.LeaveAdmission()
		r.session.eng.end(r.session, r.exec.Running)
	}
	if r.fromClient {
		r.session.endStatementNotifications(r.exec.Err)
	}
	r.session.record(r)
	r.session.recharge(r.exec.Prepared)
	r.session.dropStalePlans()
	r.session.settle()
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

// CopyIn returns the receiver of the input of COPY FROM STDIN, or nil for other statements.
func (r *Result) CopyIn() *bulk.CopyIn {
	in, _ := r.exec.Transfer.(*bulk.CopyIn)
	return in
}
