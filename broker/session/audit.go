package session

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/sql"
)

// witness makes the entries of one statement in the audit trail.
//
// Where the policy has a statement wait, nothing of it gets out before an entry is safe. What changes something
// has one before it begins, and another with its outcome. The first rows of an answer are held back: a short one has
// a single entry, with its hash, and a long one has one before its first row and one behind its last.
type witness struct {
	rec   *audit.Recorder
	entry audit.Entry
	waits bool
	ended bool // the outcome was recorded
}

// auditBegin is called before a statement runs; after an error it must not.
func (s *Session) auditBegin(r *Result, p *Prepared, params []column.Value) error {
	policy := s.eng.cfg.Audit.Policy()
	if policy == nil {
		return nil
	}
	kind := kindOf(p.stmt)
	if endsFailedBlock(p.stmt.Node) { // COMMIT or ROLLBACK
		kind = s.tx.audited
	}
	if kind == "" || !policy.Records(kind, s.opt.User) {
		return nil
	}
	w := &witness{rec: s.eng.cfg.Audit, entry: s.entryOf(policy, kind, p.stmt), waits: policy.Waits(kind)}
	r.witness = w
	if p.writing == nil && p.Reads() || p.copy != nil && p.writing == nil && kind == audit.Query {
		s.noteContext(&w.entry, p, params)
		return nil
	}
	if s.tx.open && kind != audit.Query && kind != audit.Login && (s.tx.audited == "" || s.tx.audited == audit.Write) {
		s.tx.audited = kind
	}
	if w.entry.Tables = tablesNamed(p.stmt); !w.waits || p.stmt.Node.GetVariableSetStmt() != nil || rollsBack(p.stmt.Node) {
		return nil
	}
	return w.announce()
}

// entryOf returns what all entries of a statement say.
func (s *Session) entryOf(policy *audit.Policy, kind audit.Kind, stmt *Statement) audit.Entry {
	e := s.newEntry(kind, actionOf(stmt))
	text := stmt.Text[stmt.Offset:stmt.End]
	// Rows that are written belong in their table alone, and who is erased is not to be found here. A long text is
	// shaped before it is cut, so that comments cannot push it out of sight.
	if kind == audit.Write || kind == audit.Erasure || kind == audit.Query && policy.KeepsShapes() || len(text) > audit.MaxText {
		text = sql.Shape(text)
	}
	e.Statement = sql.Hide(text, kind != audit.Query && kind != audit.Write, audit.IsSecret)
	return e
}

func (s *Session) newEntry(kind audit.Kind, action string) audit.Entry {
	e := audit.Entry{Kind: kind, Action: action, User: s.opt.User, Client: s.opt.Remote, Application: s.settings.known().application, Session: s.pid}
	if role, _ := s.settings.get("role"); role != "none" {
		e.Role = role
	}
	return e
}

// answerSettings are those that change what a query answers.
var answerSettings = append([]string{"dialect", "float_sum", "search_path", "system_time", "timezone", "transform_null_equals", "valid_time"}, pgtype.StyleSettings...)

// noteContext notes what it takes to run a query again, if its entry has it as it was written.
func (s *Session) noteContext(e *audit.Entry, p *Prepared, params []column.Value) {
	if p.copy != nil || e.Statement != p.stmt.Text[p.stmt.Offset:p.stmt.End] || len(params) > maxParameters || len(params) > 0 && s.eng.cfg.Audit.Policy().KeepsShapes() {
		return
	}
	c := &audit.Context{Limit: s.defaultLimit(), Defaults: s.pinot.Defaults, SingleStage: !s.pinot.Multistage, Settings: s.settings.forAnswers()}
	size := 0
	for _, v := range params {
		x := audit.Parameter{Type: v.Type.String()}
		if !v.Null {
			if fn.TextBytes(column.NewConst(v, 1), 0, 1) > outputBatchBytes {
				return // far above audit.MaxText, and too large to format without a reservation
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

// forAnswers returns the answerSettings that differ from their defaults. Nobody writes to the result.
func (s *settings) forAnswers() map[string]string {
	k := s.known()
	if k.answers == nil {
		k.answers = map[string]string{}
		for _, name := range answerSettings {
			if v, _ := s.get(name); v != settingByName[canonicalSetting(name)].def {
				k.answers[name] = audit.Clip(v, maxSettingShown)
			}
		}
	}
	return k.answers
}

// An entry has at most so many bytes of a setting, and so many parameters.
const (
	maxSettingShown = 1 << 10
	maxParameters   = 1000
)

// announce makes an entry safe that says that the statement has begun.
func (w *witness) announce() error {
	w.entry.ID = w.rec.NewID()
	e := w.entry
	e.Outcome, e.Context = audit.Begun, nil
	return unrecorded(w.rec.Require(e))
}

// unrecorded is what a client is told whose statement gets no entry.
func unrecorded(err error) error {
	if err == nil {
		return nil
	}
	return sqlerr.New(sqlerr.SystemError, "%w", err).WithHint("The statement was rejected because it could not be recorded in the audit log. See docs/security/audit-log.md.")
}

// auditStarted is called when a statement has been carried out, or has begun to give or take rows.
func (r *Result) auditStarted() {
	switch w := r.witness; {
	case w == nil || r.copyIn != nil:
	case r.rows != nil:
		r.rows = &witnessedRows{Rows: r.rows, r: r}
	default:
		r.auditDone()
	}
}

// auditDone records that a command has succeeded.
func (r *Result) auditDone() {
	w := r.witness
	if w == nil || w.ended {
		return
	}
	e := r.outcome(audit.OK)
	if at := strings.LastIndexByte(r.tag, ' '); at >= 0 {
		if n, err := strconv.ParseInt(r.tag[at+1:], 10, 64); err == nil {
			e.Rows = &n
		}
	}
	if r.tag == "ROLLBACK" { // also a COMMIT of a transaction that has failed
		e.Action = r.tag
	}
	if err := w.record(e); err != nil {
		r.notice("WARNING", sqlerr.SystemError, "the statement was executed, but its outcome is not yet in the audit log: "+err.Error())
	}
}

// outcome returns the last entry of a statement.
func (r *Result) outcome(o audit.Outcome) audit.Entry {
	w := r.witness
	w.ended = true
	e := w.entry
	e.Outcome, e.Micros = o, r.session.eng.now().Sub(r.start).Microseconds()
	if o != audit.OK {
		e.Context = nil
	}
	if r.runner == nil {
		return e
	}
	st := r.runner.Stats()
	e.Tables = slices.Compact(slices.Sorted(slices.Values(append(st.Tables, e.Tables...))))
	e.Snapshot, e.Commit = st.Snapshot.String(), st.Commit
	if len(st.Missing) > 0 {
		e.Context, e.Detail = nil, "the result is partial"
	}
	if e.Context != nil {
		e.Context.NowMicros, e.Context.Temporal = r.fnCtx.NowMicros, st.AllTemporal
	}
	return e
}

func (w *witness) record(e audit.Entry) error {
	if w.waits {
		return w.rec.Keep(e)
	}
	w.rec.Add(e)
	return nil
}

// auditEnd is called when a statement is closed. It records those that have not come to their end.
func (s *Session) auditEnd(r *Result) {
	w := r.witness
	switch {
	case w == nil && r.failed != nil && r.cursor == nil:
		s.auditFailure(r.prepared.stmt, r.failed, false)
	case w != nil && !w.ended:
		e := r.outcome(audit.Abandoned)
		if r.failed != nil {
			blame(&e, r.failed)
		}
		if r.n > 0 {
			e.Rows = &r.n
		}
		if len(e.Tables) == 0 {
			e.Tables = tablesNamed(r.prepared.stmt)
		}
		_ = w.record(e) // the client is told of a failure anyway
	}
}

// auditFailure records a statement without a witness: any that was refused, and one that could not be prepared if
// those of its kind are recorded.
func (s *Session) auditFailure(stmt *Statement, err error, unprepared bool) {
	policy := s.eng.cfg.Audit.Policy()
	if policy == nil || stmt == nil {
		return
	}
	kind := cmp.Or(kindOf(stmt), audit.Query)
	if sqlerr.Code(err) != sqlerr.InsufficientPrivilege && !(unprepared && policy.Records(kind, s.opt.User)) {
		return
	}
	e := s.entryOf(policy, kind, stmt)
	e.Tables = tablesNamed(stmt)
	blame(&e, err)
	w := witness{rec: s.eng.cfg.Audit, waits: policy.Waits(kind)}
	_ = w.record(e) // the client is told of a failure anyway
}

// blame notes why a statement has failed. Only the message of a refusal is kept: others may show values of rows.
func blame(e *audit.Entry, err error) {
	e.Outcome, e.Code = audit.Failed, sqlerr.Code(err)
	if e.Code == sqlerr.InsufficientPrivilege {
		e.Outcome, e.Detail = audit.Refused, err.Error()
	}
}

// ReadsAudit implements fn.Session.
func (f sessionFuncs) ReadsAudit() error {
	s := f.s
	if err := s.require(access.Audit); err != nil {
		return err
	}
	if s.eng.cfg.Audit.Policy() != nil {
		e := s.newEntry(audit.Trail, "read")
		if e.Outcome = audit.OK; s.running.Load() != nil {
			e.Statement = sql.Hide(s.running.Load().text, true, audit.IsSecret)
		}
		s.eng.cfg.Audit.Add(e) // a trail that takes no entries must be readable
	}
	return nil
}
