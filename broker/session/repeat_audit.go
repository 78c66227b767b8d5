package session

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/security/audit"
)

// repeatAudit is a prepared REPEAT AUDIT. It reruns an audited query and fails after the last row
// if the result hash differs. The query runs with the caller's privileges, in a separate session
// that has the original settings and timestamp.
type repeatAudit struct {
	*audit.Line
	session *Session
}

func (s *Session) prepareRepeat(ctx context.Context, p *stmt.Prepared, seq uint64) error {
	if err := (sessionFuncs{s}).AuthorizeAuditRead(); err != nil {
		return err
	}
	if s.eng.cfg.AuditEntry == nil {
		return sqlerr.Unsupported("REPEAT AUDIT on this server")
	}
	line, err := s.eng.cfg.AuditEntry(ctx, seq)
	switch {
	case err != nil:
		return err
	case line.ResultHash == "":
		return sqlerr.New(sqlerr.ObjectNotInState,
			"cannot repeat audit log entry %d: the entry has no result hash to compare with", seq).
			WithHint("Only entries that have a result_hash can be repeated.")
	case line.Context == nil || line.Snapshot == "":
		return sqlerr.New(sqlerr.ObjectNotInState, "cannot repeat the statement of audit log entry %d", seq).
			WithHint("The statement must be a SELECT that read at least one table, and its original text must have been logged.")
	}
	ra := repeatAudit{line, s}
	then, query, err := ra.open(ctx, s)
	if err != nil {
		return err
	}
	then.Close()
	p.Statement, p.Columns = ra, query.Columns
	return nil
}

// open recreates the original session and prepares the query in it.
func (ra repeatAudit) open(ctx context.Context, s *Session) (*Session, *stmt.Prepared, error) {
	opt := s.opt
	opt.Params, opt.Dialect, opt.DefaultLimit = map[string]string{"application_name": fmt.Sprint("REPEAT AUDIT ", ra.Seq)}, fn.Postgres, ra.Context.Limit
	then, err := s.eng.Open(opt)
	if err != nil {
		return nil, nil, err
	}
	query, err := ra.prepare(ctx, then)
	if err != nil {
		then.Close()
		return nil, nil, err
	}
	return then, query, nil
}

func (ra repeatAudit) prepare(ctx context.Context, then *Session) (*stmt.Prepared, error) {
	c := ra.Context
	for _, name := range settings.ResultSettings {
		v, ok := c.Settings[name]
		if !ok {
			v = settings.DefaultOf(name)
		}
		if err := then.set(name, v); err != nil {
			return nil, err
		}
	}
	// Read temporal tables by commit number instead of by snapshot, because their history is
	// retained longer than snapshots are.
	if then.env.Present = ra.Commit; !c.Temporal {
		if err := then.set("snapshot", ra.Snapshot); err != nil {
			return nil, err
		}
	}
	then.env.Pinot = plan.PinotRules{Defaults: c.Defaults, Multistage: !c.SingleStage}
	then.openBlock()
	then.block.start = c.NowMicros
	params, err := ra.parameters(then.FnContext(ctx))
	if err != nil {
		return nil, err
	}
	stmts, err := then.Parse(ra.Statement)
	if err != nil {
		return nil, err
	}
	if len(stmts) != 1 || stmts[0].Node.GetSelectStmt() == nil || auditKind(&stmts[0]) != audit.Query {
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "the statement of audit log entry %d is not a query", ra.Seq)
	}
	// Another user wrote the query, which would end sessions or publish values as locks with the caller's privileges.
	if !sqltree.StatementsReadOnly(stmts) {
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "cannot repeat audit log entry %d: the query calls a function with side effects", ra.Seq)
	}
	if err := then.set("transaction_read_only", "on"); err != nil {
		return nil, err
	}
	var types []schema.Type
	for _, v := range params {
		types = append(types, v.Type)
	}
	return then.Prepare(ctx, &stmts[0], types)
}

func (ra repeatAudit) parameters(ctx *fn.Context) (out []column.Value, err error) {
	for i, p := range ra.Context.Parameters {
		t, ok := pgtype.ParseTypeName(p.Type)
		if !ok {
			return nil, sqlerr.New(sqlerr.FeatureNotSupported, "cannot repeat the statement: parameter $%d has unsupported type %s", i+1, p.Type)
		}
		v := column.NullValue(t)
		if p.Value != nil {
			if v, err = textio.ParseText(ctx, []byte(*p.Value), t); err != nil {
				return nil, err
			}
		}
		out = append(out, v)
	}
	return out, nil
}

// Execute implements stmt.Statement.
func (ra repeatAudit) Execute(ctx context.Context, _ *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, _ []column.Value) error {
	s := ra.session
	if err := (sessionFuncs{s}).AuthorizeAuditRead(); err != nil { // the privilege may have been revoked since Prepare
		return err
	}
	s.beginStatement(ctx, ex, p.Text())
	then, query, err := ra.open(ex.Ctx, s)
	if err != nil {
		return err
	}
	params, err := ra.parameters(then.FnContext(ex.Ctx))
	if err == nil && !stmt.SameShape(&stmt.Prepared{Columns: p.Columns}, &stmt.Prepared{Columns: query.Columns}) {
		err = sqlerr.New(sqlerr.FeatureNotSupported, "cached plan must not change result type")
	}
	var answer *Result
	if err == nil {
		answer, err = then.Execute(ex.Ctx, query, params, ExecuteOptions{})
	}
	if err != nil {
		then.Close()
		return err
	}
	ex.Tag, ex.Rows = "SELECT", &repeatedRows{of: ra, ex: ex, answer: answer}
	return nil
}

// repeatedRows hashes the rows of a repeated query and compares the hash at the end.
type repeatedRows struct {
	of     repeatAudit
	ex     *stmt.Execution
	answer *Result
	digest resultHash
}

var _ rel.Rows = (*repeatedRows)(nil)

// Columns implements rel.Rows.
func (r *repeatedRows) Columns() []plan.OutCol { return r.answer.Columns() }

// Next implements rel.Rows.
func (r *repeatedRows) Next() (*column.Batch, error) {
	b, err := r.answer.Next()
	if b != nil {
		r.digest.Add(b)
	}
	if b != nil || err != nil {
		return b, err
	}
	if err := r.answer.Finish(); err != nil {
		return nil, err
	}
	of, hash := r.of, r.digest.String()
	if hash != of.ResultHash {
		why := "The statement may be nondeterministic, policies may show you different rows, or columns may have changed."
		for _, erased := range r.answer.Stats().Erased {
			why = erased
		}
		return nil, sqlerr.New(sqlerr.ObjectNotInState, "the result does not match audit log entry %d", of.Seq).
			WithDetail("The entry records %d rows with hash %s, but the result has %d rows with hash %s.",
				*cmp.Or(of.Rows, new(int64)), of.ResultHash, r.digest.Rows, hash).WithHint("%s", why)
	}
	r.ex.Notice("NOTICE", sqlerr.SuccessfulCompletion, fmt.Sprintf("the result matches the %d rows returned to %s at %s (hash %s)",
		r.digest.Rows, of.User, of.At.Format(time.RFC3339), hash))
	return nil, nil
}

// Close implements rel.Rows.
func (r *repeatedRows) Close() {
	r.answer.Close()
	r.answer.session.Close()
}
