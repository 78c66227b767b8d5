package session

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/audit"
)

// A session classifies each statement for the audit log, hashes query results, and delays their
// effects if the policy requires a durable entry first. Package audit stores the entries.

// auditLogger writes the audit entries of one session. It is used by the session's goroutine.
type auditLogger struct {
	// TxnKind is the audit kind with which to log the open transaction's COMMIT or ROLLBACK. It is
	// "" if none of the transaction's changes was logged. The session clears it between
	// transactions.
	TxnKind audit.Kind

	rec    *audit.Recorder
	env    *stmt.Env
	remote string
	pid    int32
}

// newAuditLogger returns the logger of a session. rec is nil if there is no audit log.
func newAuditLogger(rec *audit.Recorder, env *stmt.Env, remote string, pid int32) *auditLogger {
	return &auditLogger{rec: rec, env: env, remote: remote, pid: pid}
}

// copiesOut reports whether p is a COPY TO.
func copiesOut(p *stmt.Prepared) bool {
	c := p.Parsed.Node.GetCopyStmt()
	return c != nil && !c.IsFrom
}

// statementAuditor writes the audit log entries of one statement.
//
// If the audit policy is synchronous, the statement has no effect and returns no rows until an
// entry for it is durable:
//
//   - A write or DDL statement logs one entry before it executes and one with its outcome.
//   - A query buffers its first rows. If the whole result fits in the buffer, it logs one entry
//     with the hash of the result. Otherwise it logs one entry before the first row and one after
//     the last.
type statementAuditor struct {
	rec         *audit.Recorder
	ex          *stmt.Execution
	entry       audit.Entry
	now         func() time.Time
	synchronous bool
	ended       bool // the outcome was recorded
}

// Begin is called before a statement runs. It returns nil if the statement is not audited. After an
// error the statement must not run, but its statementAuditor must still be closed.
func (l *auditLogger) Begin(ex *stmt.Execution, p *stmt.Prepared, params []column.Value) (*statementAuditor, error) {
	policy := l.rec.Policy()
	if policy == nil {
		return nil, nil
	}
	kind := auditKind(p.Parsed)
	if syntax.EndsFailedBlock(p.Parsed.Node) {
		// Log COMMIT and ROLLBACK under the same audit kind as the changes that the transaction
		// made.
		kind = l.TxnKind
	}
	if kind == "" || !policy.Records(kind, l.env.Authz.User) {
		return nil, nil
	}
	aud := &statementAuditor{ex: ex, now: l.env.Now, rec: l.rec, entry: l.entryOf(policy, kind, p.Parsed), synchronous: policy.IsSynchronous(kind)}
	if !p.IsWrite() && p.Reads() || copiesOut(p) && !p.IsWrite() && kind == audit.Query {
		l.addContext(&aud.entry, p, params)
		return aud, nil
	}
	if l.env.Txn.IsOpen() && kind != audit.Query && kind != audit.Login && (l.TxnKind == "" || l.TxnKind == audit.Write) {
		l.TxnKind = kind
	}
	if aud.entry.Tables = tablesNamed(p.Parsed); !aud.synchronous || p.Parsed.Node.GetVariableSetStmt() != nil || rollsBack(p.Parsed.Node) {
		return aud, nil
	}
	return aud, aud.logStart()
}

// entryOf returns the fields that all entries of a statement share.
func (l *auditLogger) entryOf(policy *audit.Policy, kind audit.Kind, parsed *sql.Statement) audit.Entry {
	e := l.newEntry(kind, actionOf(parsed))
	text := parsed.Text[parsed.Offset:parsed.End]
	// Strip constants, so that written rows and erased keys do not leak into the audit log. Long
	// SQL is normalized too before it is truncated. Otherwise a user could hide the statement
	// behind a long comment.
	if kind == audit.Write || kind == audit.Erasure || kind == audit.Query && policy.RedactsConstants() || len(text) > audit.MaxText {
		text = sql.Shape(text)
	}
	e.Statement = sql.Redact(text, kind != audit.Query && kind != audit.Write, audit.IsSecret)
	return e
}

func (l *auditLogger) newEntry(kind audit.Kind, action string) audit.Entry {
	e := audit.Entry{Kind: kind, Action: action, User: l.env.Authz.User, Client: l.remote, Application: l.env.Settings.Parsed().Application, Session: l.pid}
	if role, _ := l.env.Settings.Get("role"); role != "none" {
		e.Role = role
	}
	return e
}

// addContext records what REPEAT AUDIT needs to rerun a query, provided that the entry has the
// unmodified query text.
func (l *auditLogger) addContext(e *audit.Entry, p *stmt.Prepared, params []column.Value) {
	if copiesOut(p) || e.Statement != p.Parsed.Text[p.Parsed.Offset:p.Parsed.End] || len(params) > maxParameters ||
		len(params) > 0 && l.rec.Policy().RedactsConstants() {
		return
	}
	c := &audit.Context{Limit: l.env.DefaultLimit(), Defaults: l.env.Pinot.Defaults, SingleStage: !l.env.Pinot.Multistage, Settings: l.env.Settings.ForAudit()}
	size := 0
	for _, v := range params {
		x := audit.Parameter{Type: v.Type.String()}
		if !v.Null {
			if fn.TextBytes(column.NewConst(v, 1), 0, 1) > stmt.OutputBatchBytes {
				// Leave e.Context unset. This parameter is far longer than audit.MaxText allows,
				// and even converting it to text would require a memory reservation.
				return
			}
			text := textio.FormatValue(nil, v)
			if size += len(text); size > audit.MaxText || audit.IsSecret("", text) {
				return
			}
			x.Value = &text
		}
		c.Parameters = append(c.Parameters, x)
	}
	e.Context = c
}

// maxParameters bounds the parameters in an audit entry.
const maxParameters = 1000

// logStart durably logs that the statement has begun.
func (aud *statementAuditor) logStart() error {
	aud.entry.ID = aud.rec.NewID()
	e := aud.entry
	e.Outcome, e.Context = audit.Begun, nil
	return auditFailureError(aud.rec.Require(e))
}

// auditFailureError converts a failure of the audit log to the client's error.
func auditFailureError(err error) error {
	if err == nil {
		return nil
	}
	return sqlerr.New(sqlerr.SystemError, "%w", err).
		WithHint("The statement was rejected because it could not be recorded in the audit log. See docs/security/audit-log.md.")
}

// Started is called when Execute has returned successfully. It logs the outcome of a command, or
// starts hashing the rows of a query. aud may be nil.
func (aud *statementAuditor) Started() {
	switch {
	case aud == nil:
	case aud.ex.Rows != nil:
		aud.ex.Rows = &auditedRows{Rows: aud.ex.Rows, auditor: aud}
	default:
		aud.Succeeded()
	}
}

// Succeeded logs the successful outcome of a command. aud may be nil.
func (aud *statementAuditor) Succeeded() {
	if aud == nil || aud.ended {
		return
	}
	ex, e := aud.ex, aud.outcome(audit.OK)
	if at := strings.LastIndexByte(ex.Tag, ' '); at >= 0 {
		if n, err := strconv.ParseInt(ex.Tag[at+1:], 10, 64); err == nil {
			e.Rows = &n
		}
	}
	if ex.Tag == "ROLLBACK" {
		// COMMIT of a failed transaction also has this command tag, and is logged as the rollback
		// that it is.
		e.Action = ex.Tag
	}
	if err := aud.record(e); err != nil {
		ex.Notice("WARNING", sqlerr.SystemError, "the statement was executed, but its outcome is not yet in the audit log: "+err.Error())
	}
}

// outcome builds the final audit entry of a statement, which records how it ended.
func (aud *statementAuditor) outcome(o audit.Outcome) audit.Entry {
	ex := aud.ex
	aud.ended = true
	e := aud.entry
	e.Outcome, e.Micros = o, aud.now().Sub(ex.Start).Microseconds()
	if o != audit.OK {
		e.Context = nil
	}
	if ex.Runner == nil {
		return e
	}
	st := ex.Runner.Stats()
	e.Tables = slices.Compact(slices.Sorted(slices.Values(append(st.Tables, e.Tables...))))
	e.Snapshot, e.Commit = st.Snapshot.String(), st.Commit
	if len(st.Missing) > 0 {
		e.Context, e.Detail = nil, "the result is partial"
	}
	if e.Context != nil {
		e.Context.NowMicros, e.Context.Temporal = ex.FnCtx.NowMicros, st.AllTemporal
	}
	return e
}

func (aud *statementAuditor) record(e audit.Entry) error {
	if aud.synchronous {
		return aud.rec.AddSync(e)
	}
	aud.rec.Add(e)
	return nil
}

// Close logs a statement that failed or was abandoned before its outcome was logged.
func (aud *statementAuditor) Close() {
	if aud.ended {
		return
	}
	ex, e := aud.ex, aud.outcome(audit.Abandoned)
	if ex.Err != nil {
		setFailure(&e, ex.Err)
	}
	if ex.RowCount > 0 {
		e.Rows = &ex.RowCount
	}
	if len(e.Tables) == 0 {
		e.Tables = tablesNamed(ex.Prepared.Parsed)
	}
	// The error is ignored, because the statement has already failed or been abandoned.
	_ = aud.record(e)
}

// LogFailure logs a failed statement that has no statementAuditor. Permission errors are always logged.
// Failures to prepare are logged if the policy covers the statement's kind.
func (l *auditLogger) LogFailure(parsed *sql.Statement, err error, unprepared bool) {
	policy := l.rec.Policy()
	if policy == nil || parsed == nil {
		return
	}
	kind := cmp.Or(auditKind(parsed), audit.Query)
	if sqlerr.Code(err) != sqlerr.InsufficientPrivilege && !(unprepared && policy.Records(kind, l.env.Authz.User)) {
		return
	}
	e := l.entryOf(policy, kind, parsed)
	e.Tables = tablesNamed(parsed)
	setFailure(&e, err)
	aud := statementAuditor{rec: l.rec, synchronous: policy.IsSynchronous(kind)}
	// The error is ignored, because the client receives the statement's own error in any case.
	_ = aud.record(e)
}

// setFailure records why a statement failed. Only permission errors keep their message, because
// other messages can contain row values.
func setFailure(e *audit.Entry, err error) {
	e.Outcome, e.Code = audit.Failed, sqlerr.Code(err)
	if e.Code == sqlerr.InsufficientPrivilege {
		e.Outcome, e.Detail = audit.Denied, err.Error()
	}
}

// AuthorizeRead checks that the session may read the audit log, and logs the read. q may be nil.
func (l *auditLogger) AuthorizeRead(q *stmt.Running) error {
	if err := l.env.Authz.Require(access.Audit); err != nil {
		return err
	}
	if l.rec.Policy() != nil {
		e := l.newEntry(audit.AuditLog, "read")
		if e.Outcome = audit.OK; q != nil {
			e.Statement = sql.Redact(q.Text, true, audit.IsSecret)
		}
		// Log the read asynchronously, so that users can still read the audit log while writes to
		// it are failing.
		l.rec.Add(e)
	}
	return nil
}
