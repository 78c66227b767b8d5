package session

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// ExecuteOptions say how a client takes a result.
type ExecuteOptions struct {
	// Paused tells that the client takes rows a few at a time, with Suspend and
	// Resume between: statement_timeout then bounds each turn, and only the
	// engine's limit the whole.
	Paused bool
}

// Execute begins a prepared statement with its parameters. For a query the
// rows are then pulled from the result; a command is carried out at once.
func (s *Session) Execute(ctx context.Context, p *Prepared, params []column.Value, opt ExecuteOptions) (*Result, error) {
	r := s.newResult(p)
	r.exec.paused = opt.Paused
	if p.Parsed == nil {
		r.empty = true
		return r, nil
	}
	if s.block.failed && !endsFailedBlock(p.Parsed.Node) {
		return nil, inFailedBlock()
	}
	if err := s.txn.locks.Load().Check(); err != nil {
		return nil, err
	}
	err := s.matchArrayDimensions(ctx, &p, params)
	if err == nil {
		r.exec.prepared, r.exec.columns = p, p.Columns
		err = s.run(ctx, r, p, params)
	}
	if err != nil {
		r.exec.err = r.exec.clientError(s.explainRowType(ctx, err))
		r.Close()
		return nil, r.exec.err
	}
	if r.CopyIn() == nil {
		r.auditor.started()
	}
	return r, nil
}

// matchArrayDimensions prepares a statement anew if a parameter is an array of other dimensions than it was planned for: clients
// know one type for all of them.
func (s *Session) matchArrayDimensions(ctx context.Context, p **Prepared, params []column.Value) error {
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

func (s *Session) run(ctx context.Context, r *Result, p *Prepared, params []column.Value) error {
	w, err := s.audit.begin(&r.exec, p, params)
	if w != nil {
		r.auditor = w
	}
	if err != nil {
		return err
	}
	if s.opt.ReadsOnly && (p.isWrite() || p.kind == KindDDL) { // whatever the user's privileges
		return errReadOnlyRequest
	}
	if p.isWrite() {
		s.txn.writeIndex = s.txn.catalogIndex()
	}
	if p.statement != nil {
		return p.statement.Execute(ctx, s.env, &r.exec, p, params)
	}
	switch n := p.Parsed.Node.Node.(type) {
	case *pg.Node_SelectStmt:
		return s.env.runQuery(ctx, &r.exec, p, params)
	case *pg.Node_VariableShowStmt:
		return s.show(r, n.VariableShowStmt.Name)
	case *pg.Node_ExecuteStmt:
		return s.executeNamed(ctx, r, p, n.ExecuteStmt)
	case *pg.Node_PrepareStmt:
		r.exec.tag = "PREPARE"
		return s.storeNamed(ctx, p, n.PrepareStmt)
	case *pg.Node_DeclareCursorStmt:
		return s.declare(ctx, r, p, n.DeclareCursorStmt, params)
	case *pg.Node_FetchStmt:
		return s.fetch(r, n.FetchStmt)
	}
	return s.command(ctx, r, p.Parsed.Node)
}

// runQuery binds the parameters and starts the operators.
func (env *Env) runQuery(ctx context.Context, r *Execution, p *Prepared, params []column.Value) error {
	if err := env.catchUpBeforeReplan(r); err != nil {
		return err
	}
	if err := env.replan(ctx, p); err != nil {
		return err
	}
	if p.constants != nil {
		params = p.constants
	}
	if err := env.checkLockable(p); err != nil {
		return err
	}
	env.beginWithRunner(ctx, r, p.Text(), false)
	if p.locking != nil {
		if err := p.locking.lockTemporal(env, r); err != nil {
			return err
		}
	}
	root, err := env.bindAndAdmit(r, p, params)
	if err != nil {
		return err
	}
	r.tag = "SELECT"
	if r.rows, err = env.startWithFallback(ctx, r, p, root, params); err != nil {
		return err
	}
	if p.locking != nil {
		r.rows = &lockingRows{r.rows, r, p.locking}
	}
	r.rows = &outputRows{Rows: r.rows, ctx: r.fnCtx, memory: resource.Share{Account: r.memory}}
	return nil
}

// replan plans a stored statement again when names may resolve differently
// since, tables have grown, or temporal ones are read as of another time, when they had other columns. The client knows the types of its parameters and the shape of its
// result: they must stay.
func (env *Env) replan(ctx context.Context, p *Prepared) error {
	return env.replanWith(p, func(next *Prepared) error { return env.PlanQuery(ctx, next, p.Parsed) })
}

// replanWith is Replan for a statement whose query is planned by planInto.
func (env *Env) replanWith(p *Prepared, planInto func(next *Prepared) error) error {
	moved := p.systemTime != env.settings.parsed().systemTimeText || p.query.Moving && !p.storedAt.IsZero()
	if p.catalogVersion == env.txn.catalogVersion() && !moved && !p.query.Outgrown(env.Statistics) {
		return nil
	}
	next := &Prepared{Parsed: p.Parsed, declaredTypes: p.ParamTypes}
	if err := planInto(next); err != nil {
		return err
	}
	if !sameShape(p, next) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "cached plan must not change result type")
	}
	p.Parsed, p.query, p.catalogVersion, p.systemTime, p.constants, p.locking = next.Parsed, next.query, next.catalogVersion, next.systemTime, next.constants, next.locking
	return nil
}

func sameShape(a, b *Prepared) bool {
	return slices.Equal(a.ParamTypes, b.ParamTypes) &&
		slices.EqualFunc(a.Columns, b.Columns, func(x, y plan.OutCol) bool { return x.Type == y.Type && x.Name == y.Name })
}

// newID names an execution.
func (s *Session) newID() string {
	b := append(strconv.AppendUint(make([]byte, 0, 32), s.eng.nextID.Add(1), 36), '-')
	return string(strconv.AppendInt(b, int64(s.pid), 10))
}

// PIDOf returns the process id of the session that ran a statement, 0 if the id is none.
func PIDOf(queryID string) int32 {
	_, pid, _ := strings.Cut(queryID, "-")
	n, err := strconv.ParseInt(pid, 10, 32)
	if err != nil {
		return 0
	}
	return int32(n)
}

// beginWithRunner gives a statement its id, deadline, cancel switch and leaf runner.
func (env *Env) beginWithRunner(ctx context.Context, r *Execution, text string, trace bool) {
	env.Begin(ctx, r, text)
	r.runner = env.openRunner(r, trace)
}

// openRunner returns what runs the leaves of a statement, which all look at one state.
func (env *Env) openRunner(r *Execution, trace bool) LeafRunner {
	return env.newRunnerAt(r, trace, env.settings.parsed().snapshot, env.txn.readSnapshot(r.paused))
}

// newRunnerAt is openRunner for tables as of a snapshot, or as the transaction sees them.
func (env *Env) newRunnerAt(r *Execution, trace bool, name string, reading *snapshot.Reading) LeafRunner {
	k, writes := env.settings.parsed(), env.txn.visibleWrites(reading)
	return env.NewRunner(LeafOptions{
		QueryID: r.running.id, User: env.authz.User, AllowPartial: k.allowPartial && !r.prepared.isWrite() && r.prepared.kind != KindDDL && !r.prepared.policyReads(),
		NoExchange:  k.exchange == "off",
		MemoryLimit: k.memoryLimit, Trace: trace, Settings: k.servers,
		Writes: writes, CheckConflicts: env.txn.conflictCheck(writes), Snapshot: name, Reading: reading, CatchUp: env.catchUpFunc(r), SystemTime: k.systemTime, ValidTime: k.validTime,
		Present: env.present, Roles: env.authz.payer().Roles, Tab: r.charge,
	})
}

// beginStatement is arm for a statement that asks no server for rows.
func (s *Session) beginStatement(ctx context.Context, r *Execution, text string) {
	cctx, cancel := context.WithCancelCause(ctx)
	k := s.settings.parsed()
	limit, timeout := s.eng.cfg.MaxStatementTime, k.timeout
	if timeout > 0 && !r.paused {
		limit = min(limit, timeout)
	}
	dctx, stop := context.WithTimeoutCause(cctx, limit, errTimeout)
	if timeout > 0 && r.paused {
		r.fetchTimer, r.fetchTimeout = time.AfterFunc(timeout, func() { cancel(errTimeout) }), timeout
	}
	s.block.queried = s.txn.isOpen()
	id := s.newID()
	r.running = &Running{id: id, execution: r, app: k.application, client: s.clientID, text: text, start: r.start, cancel: cancel}
	s.eng.begin(s, r.running)
	r.ctx, r.stop = dctx, stop
	r.charge = s.openQuotaCharge()
	r.memory = s.eng.cfg.Memory.Open(dctx.Done(), r.charge.Memory(k.memoryLimit), cancel)
	r.fnCtx = s.FnContext(dctx)
	r.fnCtx.Memory = r.memory
}

// record counts a finished statement and logs slow or failed ones.
func (s *Session) record(r *Result) {
	if r.auditor != nil {
		r.auditor.close()
	} else if r.exec.err != nil && r.cursor == nil {
		s.audit.logFailure(r.exec.prepared.Parsed, r.exec.err, false)
	}
	m, log := s.eng.metrics, s.eng.cfg.Logger
	if r.exec.err != nil {
		m.failed(r.exec.err)
	}
	if r.exec.running == nil {
		return
	}
	took := s.eng.now().Sub(r.exec.start)
	m.total.Observe(took.Seconds())
	m.rows.Add(float64(r.exec.rowCount))
	var st LeafStats
	if r.exec.stats != nil {
		st = *r.exec.stats
	} else if r.exec.runner != nil { // it ended before its time
		st = r.exec.runner.Stats()
	}
	if r.exec.hides { // system.query_stats would tell how many hidden rows there are
		st = LeafStats{}
	}
	s.eng.log.add(r.exec.prepared.Shape(), r.exec.start, took, r.exec.rowCount, &st, r.exec.err != nil)
	if r.exec.err != nil {
		log.Info("query failed", "query_id", r.exec.running.id, "user", s.opt.User,
			"sqlstate", sqlerr.Code(r.exec.err), "err", s.eng.loggedError(r.exec.err), "took", took, "sql", s.eng.LoggedSQL(r.exec.running.text))
		return
	}
	m.ok.Inc()
	level, message := slog.LevelDebug, "query"
	if threshold := s.eng.cfg.SlowQueryThreshold; threshold > 0 && took >= threshold {
		level, message = slog.LevelWarn, "slow query"
	}
	if log.Enabled(context.Background(), level) {
		log.Log(context.Background(), level, message, "query_id", r.exec.running.id, "user", s.opt.User,
			"rows", r.exec.rowCount, "took", took, "sql", s.eng.LoggedSQL(r.exec.running.text))
	}
}

func clip(s string) string {
	if len(s) > 500 {
		return strings.ToValidUTF8(s[:500], "") + "…"
	}
	return s
}

// command carries out a statement that returns no rows.
func (s *Session) command(ctx context.Context, r *Result, n *pg.Node) (err error) {
	switch st := n.Node.(type) {
	case *pg.Node_TransactionStmt:
		r.exec.tag, err = s.transaction(ctx, st.TransactionStmt, r)
	case *pg.Node_LockStmt:
		r.exec.tag, err = "LOCK TABLE", s.lockTables(st.LockStmt)
	case *pg.Node_VacuumStmt:
		r.exec.tag, err = s.maintain(ctx, st.VacuumStmt)
	case *pg.Node_ReindexStmt:
		r.exec.tag = "REINDEX"
		if st.ReindexStmt.Kind == pg.ReindexObjectType_REINDEX_OBJECT_TABLE {
			err = s.mustExist(ctx, st.ReindexStmt.Relation)
		}
	case *pg.Node_ClusterStmt:
		r.exec.tag, err = "CLUSTER", s.mustExist(ctx, st.ClusterStmt.Relation)
	case *pg.Node_CheckPointStmt: // what was acknowledged is on disk
		r.exec.tag = "CHECKPOINT"
	case *pg.Node_CreateExtensionStmt:
		r.exec.tag, err = "CREATE EXTENSION", createExtension(r, st.CreateExtensionStmt)
	case *pg.Node_VariableSetStmt:
		r.exec.tag, err = s.variableSet(st.VariableSetStmt, r)
	case *pg.Node_DiscardStmt:
		r.exec.tag, err = s.discard(st.DiscardStmt)
	case *pg.Node_DeallocateStmt:
		r.exec.tag, err = s.deallocate(st.DeallocateStmt)
	case *pg.Node_ListenStmt, *pg.Node_UnlistenStmt, *pg.Node_NotifyStmt:
		r.exec.tag, err = s.notification(n)
	case *pg.Node_ConstraintsSetStmt: // each statement checks them anyway
		r.exec.tag = "SET CONSTRAINTS"
	case *pg.Node_ClosePortalStmt:
		r.exec.tag, err = s.cursors.close(st.ClosePortalStmt.Portalname)
	default:
		return sqlerr.Unsupported(statementName(n))
	}
	return err
}

// maintain answers VACUUM and ANALYZE, whose work is done without being asked for: it only finds
// out whether the tables exist.
func (s *Session) maintain(ctx context.Context, v *pg.VacuumStmt) (string, error) {
	tag := "ANALYZE"
	if v.IsVacuumcmd {
		if tag = "VACUUM"; s.txn.isOpen() {
			return "", sqlerr.New(sqlerr.ActiveTransaction, "VACUUM cannot run inside a transaction block")
		}
	}
	for _, n := range v.Rels {
		if err := s.mustExist(ctx, n.GetVacuumRelation().Relation); err != nil {
			return "", err
		}
	}
	return tag, nil
}

// mustExist refuses the name of a relation that is not there; nil is fine.
func (s *Session) mustExist(ctx context.Context, name *pg.RangeVar) error {
	if name == nil {
		return nil
	}
	k, err := s.txn.catalog().Find(ctx, s.settings.searchPath(), name.Schemaname, name.Relname)
	if err == nil && k == nil {
		err = sqlerr.New(sqlerr.UndefinedTable, "relation %q does not exist", name.Relname).At(int(name.Location))
	}
	return err
}

// builtInExtensions have functions that are there without them.
var builtInExtensions = []string{"plpgsql", "uuid-ossp"}

// createExtension lets scripts go on that ask for an extension before they use what is here.
func createExtension(r *Result, n *pg.CreateExtensionStmt) error {
	if !slices.Contains(builtInExtensions, n.Extname) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "extension %q is not available", n.Extname).
			WithHint("gen_random_uuid, sha256 and many other extension functions are built in. See docs/reference/functions.md.")
	}
	r.exec.notice("NOTICE", sqlerr.DuplicateObject, fmt.Sprintf("extension %q already exists, skipping", n.Extname))
	return nil
}

func (s *Session) deallocate(d *pg.DeallocateStmt) (string, error) {
	if d.Isall || d.Name == "" {
		clear(s.stored)
		return "DEALLOCATE ALL", nil
	}
	if s.stored[d.Name] == nil {
		return "", sqlerr.New(sqlerr.InvalidStatementName, "prepared statement %q does not exist", d.Name)
	}
	delete(s.stored, d.Name)
	return "DEALLOCATE", nil
}

func (s *Session) discard(d *pg.DiscardStmt) (string, error) {
	switch d.Target {
	case pg.DiscardMode_DISCARD_ALL:
		if s.txn.isOpen() {
			return "", sqlerr.New(sqlerr.ActiveTransaction, "DISCARD ALL cannot run inside a transaction block")
		}
		clear(s.stored)
		s.cursors.close("")
		s.resetAll()
		s.txn.temps.close()
		s.sequences.discard()
		s.listen("", false)
		s.txn.locks.Load().UnlockAll()
		return "DISCARD ALL", nil
	case pg.DiscardMode_DISCARD_PLANS:
		return "DISCARD PLANS", nil
	case pg.DiscardMode_DISCARD_SEQUENCES:
		s.sequences.discard()
		return "DISCARD SEQUENCES", nil
	}
	s.txn.discardTemps()
	return "DISCARD TEMP", nil
}

// textColumn describes a column of text made by a utility statement.
func textColumn(name string) plan.OutCol { return plan.OutCol{Name: name, Type: schema.Text} }
