package session

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/define"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// ExecuteOptions describe how the client reads a result.
type ExecuteOptions struct {
	// Paused is true if the client fetches rows incrementally, with Suspend and Resume in between.
	// statement_timeout then applies to each fetch and to the read-ahead after it, and Config.MaxStatementTime to the total.
	Paused bool
	// Pipeline, if not nil, lets the statement run together with its next executions.
	Pipeline *stmt.Pipeline
}

// Execute starts a prepared statement. A command completes before Execute returns; the rows of a
// query are read from the Result. The caller must close the Result.
func (s *Session) Execute(ctx context.Context, p *stmt.Prepared, params []column.Value, opt ExecuteOptions) (*Result, error) {
	r := s.newResult(p)
	r.fromClient, r.exec.Paused, r.exec.Pipeline = true, opt.Paused, opt.Pipeline
	s.memory.pipeline = cmp.Or(opt.Pipeline, s.memory.pipeline)
	if p.Parsed == nil {
		r.empty = true
		return r, nil
	}
	if s.block.failed && !syntax.EndsFailedBlock(p.Parsed.Node) {
		return nil, inFailedBlock()
	}
	if err := s.checkLease(p.Parsed); err != nil {
		return nil, err
	}
	if err := s.txn.Locks.Load().Check(); err != nil {
		return nil, err
	}
	s.txn.BeginStatement()
	err := s.matchArrayDimensions(ctx, &p, params)
	if err == nil {
		r.exec.Prepared, r.exec.Columns = p, p.Columns
		err = s.run(ctx, r, p, params)
	}
	if err != nil {
		r.exec.Err = r.exec.ClientError(s.explainRowType(ctx, err))
		r.Close()
		return nil, r.exec.Err
	}
	if r.CopyIn() == nil {
		r.auditor.Started()
	}
	return r, nil
}

// checkLease is like Engine.CheckLease, but always lets a session end its transaction.
func (s *Session) checkLease(parsed *sql.Statement) error {
	if parsed == nil || syntax.EndsFailedBlock(parsed.Node) {
		return nil
	}
	return s.eng.CheckLease()
}

// matchArrayDimensions prepares a statement again if an array parameter has a different number of
// dimensions than planned. A PostgreSQL array type does not include the number of dimensions, so
// the number is not known until the value arrives.
func (s *Session) matchArrayDimensions(ctx context.Context, p **stmt.Prepared, params []column.Value) error {
	var types []schema.Type
	for i, v := range params {
		if i < len((*p).ParamTypes) && v.Type.List && v.Type.More != (*p).ParamTypes[i].More && v.List != nil && v.List.N > 0 {
			if types == nil {
				types = slices.Clone((*p).ParamTypes)
			}
			types[i].More = v.Type.More
		}
	}
	if types == nil {
		return nil
	}
	next, err := s.prepare(ctx, (*p).Parsed, types)
	if err == nil {
		*p = next
	}
	return err
}

func (s *Session) run(ctx context.Context, r *Result, p *stmt.Prepared, params []column.Value) (err error) {
	// Not resource.Abortable: an insert copies its rows into a group commit, and an abort would leave the rows of
	// other sessions misaligned.
	defer sqlerr.RecoverAbort(&err) // defaults and constraints are evaluated outside package rel
	// Many commands never look at ctx, and one request can have thousands of them.
	if ctx.Err() != nil && !syntax.EndsFailedBlock(p.Parsed.Node) {
		return s.FnContext(ctx).Canceled()
	}
	if p.Unplanned {
		if err := s.env.Reprepare(ctx, p); err != nil {
			return err
		}
	}
	aud, err := s.audit.Begin(&r.exec, p, params)
	if aud != nil {
		r.auditor = aud
	}
	if err != nil {
		return err
	}
	// A read-only session rejects writes and DDL even if the user has the privileges for them.
	if s.opt.ReadsOnly && (p.IsWrite() || p.Kind == stmt.KindDDL) {
		return txn.ErrReadOnlyRequest
	}
	if err := s.lockForSchemaChange(ctx, p); err != nil {
		return err
	}
	if p.Statement != nil || p.Query != nil || p.Inner != nil {
		if err := s.env.TakeSnapshot(ctx, &r.exec); err != nil {
			return err
		}
	}
	if s.txn.Writes.HasDDL() && !syntax.EndsFailedBlock(p.Parsed.Node) {
		if err := s.txn.RecheckDDL(ctx); err != nil {
			return err
		}
		if err := s.env.GuardAltered(ctx, &r.exec, p.KeptTables()...); err != nil {
			return err
		}
	}
	if p.IsWrite() {
		s.txn.WriteIndex = s.txn.CatalogIndex()
	}
	if err := constraint.CheckAlterable(ctx, s.env, p.Parsed.Node.GetAlterTableStmt().GetRelation()); err != nil {
		return err
	}
	s.sequences.beginStatement(&r.exec)
	if r.exec.Pipeline.Ahead() {
		s.env.Begin(ctx, &r.exec, p.Text())
		r.exec.Pipeline.Deliver(&r.exec)
		return nil
	}
	if p.Statement != nil {
		return p.Statement.Execute(ctx, s.env, &r.exec, p, params)
	}
	switch n := p.Parsed.Node.Node.(type) {
	case *pg.Node_SelectStmt:
		return s.env.RunQuery(ctx, &r.exec, p, params)
	case *pg.Node_VariableShowStmt:
		return s.show(r, n.VariableShowStmt.Name)
	case *pg.Node_ExecuteStmt:
		return s.executeNamed(ctx, r, p, n.ExecuteStmt)
	case *pg.Node_PrepareStmt:
		r.exec.Tag = "PREPARE"
		return s.storeNamed(ctx, p, n.PrepareStmt)
	case *pg.Node_DeclareCursorStmt:
		return s.declare(ctx, r, p, n.DeclareCursorStmt, params)
	case *pg.Node_FetchStmt:
		return s.fetch(ctx, r, n.FetchStmt)
	}
	return s.command(ctx, r, p.Parsed.Node)
}

// newID returns a new query ID, which ends with the session's process ID.
func (s *Session) newID() string {
	b := append(strconv.AppendUint(make([]byte, 0, 32), s.eng.nextID.Add(1), 36), '-')
	return string(strconv.AppendInt(b, int64(s.pid), 10))
}

// PIDOf returns the process ID in a query ID, or 0 if the query ID is malformed.
func PIDOf(queryID string) int32 {
	_, pid, _ := strings.Cut(queryID, "-")
	n, err := strconv.ParseInt(pid, 10, 32)
	if err != nil {
		return 0
	}
	return int32(n)
}

// beginStatement implements stmt.Host.Begin.
func (s *Session) beginStatement(ctx context.Context, ex *stmt.Execution, text string) {
	cctx, cancel := context.WithCancelCause(ctx)
	p := s.settings.Parsed()
	ex.OwnerLimits = define.ScheduledLimits(ctx, s.env, ex.Prepared)
	limit, timeout := s.eng.cfg.MaxStatementTime, settings.Stricter(p.Timeout, ex.OwnerLimits.Timeout)
	if timeout > 0 && !ex.Paused {
		limit = min(limit, timeout)
	}
	dctx, stop := context.WithTimeoutCause(cctx, limit, errTimeout)
	if timeout > 0 && ex.Paused {
		ex.FetchTimer, ex.FetchTimeout = time.AfterFunc(timeout, func() { cancel(errTimeout) }), timeout
		ex.Activity = &resource.Activity{}
		dctx = resource.WithActivity(dctx, ex.Activity)
	}
	s.block.queried = s.txn.IsOpen()
	id := s.newID()
	ex.Running = &stmt.Running{ID: id, Execution: ex, App: p.Application, Client: s.clientID, Text: text, Start: ex.Start, Cancel: cancel}
	s.eng.begin(s, ex.Running)
	ex.Ctx, ex.Stop = dctx, stop
	ex.Charge = s.openQuotaCharge()
	q, paused := ex.Running, ex.Paused
	ex.Memory = s.eng.cfg.Memory.OpenFor(dctx, s.opt.User, ex.Charge.Memory(ex.MemoryLimit(p.MemoryLimit)), func(why error) { s.evict(q, paused, why) })
	ex.FnCtx = s.FnContext(dctx)
	ex.FnCtx.Memory = ex.Memory
}

// record completes the audit entry of a finished statement, updates the metrics, and logs the statement.
func (s *Session) record(r *Result) {
	if s.opt.internal {
		return
	}
	if r.auditor != nil {
		r.auditor.Close()
	} else if r.exec.Err != nil && r.cursor == nil {
		s.audit.LogFailure(r.exec.Prepared.Parsed, r.exec.Err, false)
	}
	m, log := s.eng.metrics, s.eng.cfg.Logger
	if r.exec.Err != nil {
		m.failed(r.exec.Err)
	}
	if r.exec.Running == nil {
		if r.exec.Err != nil && r.cursor == nil {
			s.addToQueryLog(&logEntry{statement: r.exec.Prepared, start: r.exec.Start, err: r.exec.Err})
		}
		return
	}
	took := s.eng.now().Sub(r.exec.Start)
	m.total.Observe(took.Seconds())
	m.rows.Add(float64(r.exec.RowCount))
	var st leaf.Stats
	if r.exec.Stats != nil {
		st = *r.exec.Stats
	} else if r.exec.Runner != nil {
		// The result was closed before Finish collected the statistics.
		st = r.exec.Runner.Stats()
	}
	s.addToQueryLog(&logEntry{
		statement: r.exec.Prepared, id: r.exec.Running.ID, start: r.exec.Start, rows: r.exec.RowCount,
		stats: st, hidesData: r.exec.HasHiddenData, err: r.exec.Err,
	})
	if r.exec.Err != nil {
		log.Info("query failed", "query_id", r.exec.Running.ID, "user", s.opt.User,
			"sqlstate", sqlerr.Code(r.exec.Err), "err", s.eng.loggedError(r.exec.Err), "took", took, "sql", s.eng.LoggedSQL(r.exec.Running.Text))
		return
	}
	m.ok.Inc()
	s.logQuery(r, took)
}

// openQuotaCharge returns the quota charge of a statement, or nil if no quota applies.
func (s *Session) openQuotaCharge() *resource.QuotaCharge {
	rules := s.eng.cfg.Rules()
	if rules == nil || len(rules.Quotas) == 0 || s.eng.cfg.Budgets == nil || s.opt.internal {
		return nil
	}
	return s.eng.cfg.Budgets.Open(rules, s.authz.BillingPrincipal())
}

// runNested implements stmt.Host.RunNested.
func (s *Session) runNested(ctx context.Context, b *sql.Builder, root *pg.Node) (int64, error) {
	// Generate SQL text for the tree, because the audit log and pg_stat_activity show it.
	parsed, err := b.PrintedStatement(root)
	if err != nil {
		return 0, err
	}
	p, err := s.prepare(ctx, parsed, nil)
	if err != nil {
		return 0, err
	}
	defer plan.HoldInterrupts()()
	r := s.newResult(p)
	defer r.Close()
	if err := s.run(ctx, r, p, nil); err != nil {
		return 0, err
	}
	n := int64(0)
	for !p.IsWrite() {
		b, err := r.Next()
		if err != nil || b == nil {
			return n, err
		}
		n += int64(b.N)
	}
	return n, nil
}
