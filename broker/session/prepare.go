package session

import (
	"context"
	"maps"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/stmt/define"
	"github.com/alluviumdb/alluvium/broker/stmt/dml"
	"github.com/alluviumdb/alluvium/broker/stmt/history"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/shrink"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Parse parses any number of statements. The result may be cached and must not be modified.
func (s *Session) Parse(text string) ([]sql.Statement, error) {
	stmts, err := s.parseCharged(text)
	if err != nil {
		s.eng.metrics.failed(err)
		s.addToQueryLog(&logEntry{start: s.eng.now(), err: err})
		return nil, err
	}
	return stmts, nil
}

// extensionBytes returns the memory that the statements of one text share, in addition to its sql.TreeBytes.
func extensionBytes(stmts []sql.Statement) int64 {
	if len(stmts) == 0 {
		return 0
	}
	return stmts[0].ExtensionBytes
}

// maxUnchargedText is the length in bytes up to which the syntax tree of a request is not charged.
const maxUnchargedText = 512

// parseCharged charges the session even for a cached tree, which can be evicted while it is in use.
func (s *Session) parseCharged(text string) ([]sql.Statement, error) {
	if len(text) <= maxUnchargedText {
		return s.parseCached(text)
	}
	// Hundreds of sessions can parse texts below longText at once, so those are charged first. A longer text waits
	// for a parser slot, and Session.parse charges it then.
	var tree int64
	if len(text) < longText {
		tree = sql.TreeBytes(text)
		if err := s.resize(&s.memory.tree, tree); err != nil {
			return nil, err
		}
	}
	stmts, err := s.parseCached(text)
	if err != nil {
		return nil, err
	}
	if len(text) >= longText {
		tree = sql.TreeBytes(text)
	}
	return stmts, s.resize(&s.memory.tree, tree+extensionBytes(stmts))
}

func (s *Session) parseCached(text string) ([]sql.Statement, error) {
	if s.settings.Parsed().Escapes {
		text = sql.Unescape(text)
	}
	key := textKey{text: text, pinot: s.settings.Dialect() == fn.Pinot}
	if stmts := s.eng.texts.Get(key); stmts != nil {
		return stmts, nil
	}
	if stmts := s.parameterized(key); stmts != nil {
		return stmts, nil
	}
	stmts, err := s.parse(text, key.pinot)
	if err == nil && len(text) <= maxParsedText && len(stmts) == 1 {
		putText(s.eng.texts, key, stmts)
	}
	return stmts, err
}

// Confine applies c to the queries that the session prepares from now on.
func (s *Session) Confine(c plan.Confinement) { s.env.Confinement = c }

// Prepare analyzes and plans a statement. types are the parameter types that the client declared;
// missing or invalid ones are inferred.
func (s *Session) Prepare(ctx context.Context, parsed *sql.Statement, types []schema.Type) (*stmt.Prepared, error) {
	start := s.eng.now()
	p, err := s.prepareWithCatchUp(ctx, parsed, types)
	if err == nil {
		err = s.resize(&s.memory.plan, p.PlanBytes)
	}
	if err != nil {
		err = s.explainRowType(ctx, err)
		s.eng.metrics.failed(err)
		s.addToQueryLog(&logEntry{statement: &stmt.Prepared{Parsed: parsed}, start: start, err: err})
		s.audit.LogFailure(parsed, err, true)
		return nil, err
	}
	return p, nil
}

func (s *Session) prepare(ctx context.Context, parsed *sql.Statement, types []schema.Type) (*stmt.Prepared, error) {
	// A statement's parts are planned separately, so the limits of planning must also apply to their sum. A plain
	// query has one part, which is usually cached.
	if parsed.Node.GetSelectStmt() == nil || syntax.WritesInWith(parsed.Node) {
		planning, done := s.beginPlanning(ctx, "")
		defer done()
		defer func(outer *fn.Context, kept map[*schema.Table]bool) { s.env.Planning, s.env.KeptTables = outer, kept }(s.env.Planning, s.env.KeptTables)
		ctx, s.env.Planning = planning.Context, planning
		if s.env.KeptTables == nil {
			s.env.KeptTables = map[*schema.Table]bool{}
		}
	}
	before := s.env.PlannedBytes
	p, err := s.prepareByKind(ctx, parsed, types)
	if err != nil {
		return nil, err
	}
	p.PlanBytes = s.env.PlannedBytes - before
	if p.Query != nil {
		p.Tables = p.Query.Tables
	} else {
		p.Tables = slices.Collect(maps.Keys(s.env.KeptTables))
	}
	return p, nil
}

func (s *Session) prepareByKind(ctx context.Context, parsed *sql.Statement, types []schema.Type) (_ *stmt.Prepared, err error) {
	if s.block.failed && !syntax.EndsFailedBlock(parsed.Node) {
		return nil, inFailedBlock()
	}
	p := &stmt.Prepared{Parsed: parsed, DeclaredTypes: types}
	if h := define.HandlerOf(parsed.Node); h != nil {
		p.Statement, p.Kind = h, stmt.KindDDL
	}
	if parsed.Command != nil {
		return p, s.prepareCommand(ctx, p, parsed.Command)
	}
	if p.Kind == stmt.KindDDL {
		p.Parsed, err = s.reparse(parsed)
		return p, err
	}
	if parsed.Node.GetLockStmt() != nil {
		return p, nil
	}
	if syntax.WritesInWith(parsed.Node) {
		return p, dml.PrepareWithCTEs(ctx, s.env, p)
	}
	if s.env.CTERelations == nil && dml.LocksForWrite(parsed.Node) {
		// Try to run the locking subqueries as separate CTEs. A name resolution error can mean
		// either a misspelled name or a correlated subquery, which cannot run separately. In that
		// case, prepare the statement as written to get the right error: checkLocksTaken rejects
		// the correlated subquery.
		combined := *p
		err := dml.PrepareWithCTEs(ctx, s.env, &combined)
		if code := sqlerr.Code(err); err == nil || code != sqlerr.UndefinedColumn && code != sqlerr.UndefinedTable {
			return &combined, err
		}
	}
	switch n := parsed.Node.Node.(type) {
	case *pg.Node_SelectStmt:
		return p, s.planQuery(ctx, p, parsed)
	case *pg.Node_ExplainStmt:
		return p, prepareExplain(ctx, s.env, p, n.ExplainStmt, s.resolveExecute)
	case *pg.Node_InsertStmt:
		return p, dml.PrepareInsert(ctx, s.env, p, n.InsertStmt)
	case *pg.Node_DeleteStmt:
		return p, dml.PrepareDelete(ctx, s.env, p, n.DeleteStmt)
	case *pg.Node_UpdateStmt:
		return p, dml.PrepareUpdate(ctx, s.env, p, n.UpdateStmt)
	case *pg.Node_MergeStmt:
		return p, dml.PrepareMerge(ctx, s.env, p, n.MergeStmt)
	case *pg.Node_TruncateStmt:
		return p, define.PrepareTruncate(ctx, s.env, p, n.TruncateStmt)
	case *pg.Node_ConstraintsSetStmt:
		p.Statement = constraint.SetConstraints{}
		return p, nil
	case *pg.Node_VariableShowStmt:
		cols, err := s.showColumns(n.VariableShowStmt.Name)
		p.Columns = cols
		return p, err
	case *pg.Node_DeclareCursorStmt:
		if syntax.WritesInWith(n.DeclareCursorStmt.Query) {
			return nil, sqlerr.New(sqlerr.FeatureNotSupported, "DECLARE CURSOR must not contain data-modifying statements in WITH")
		}
		return p, s.env.PrepareInner(ctx, p, n.DeclareCursorStmt.Query, "for")
	case *pg.Node_CopyStmt:
		if n.CopyStmt.IsFrom {
			return p, bulk.PrepareCopyFrom(ctx, s.env, p, n.CopyStmt)
		}
		return p, bulk.PrepareCopyTo(ctx, s.env, p, n.CopyStmt)
	case *pg.Node_ExecuteStmt, *pg.Node_FetchStmt:
		s.describe(p)
		return p, nil
	case *pg.Node_VariableSetStmt, *pg.Node_TransactionStmt, *pg.Node_DiscardStmt, *pg.Node_PrepareStmt,
		*pg.Node_DeallocateStmt, *pg.Node_ListenStmt, *pg.Node_UnlistenStmt, *pg.Node_NotifyStmt, *pg.Node_ClosePortalStmt,
		*pg.Node_VacuumStmt, *pg.Node_ReindexStmt, *pg.Node_ClusterStmt, *pg.Node_CheckPointStmt,
		*pg.Node_CreateExtensionStmt:
		return p, nil
	}
	refused := sqlerr.Unsupported(syntax.WrittenName(parsed)).At(parsed.Offset)
	if parsed.Node.GetCreateEnumStmt() != nil || parsed.Node.GetCreateDomainStmt() != nil {
		refused = refused.WithHint("Use a text column with a CHECK constraint instead, such as CHECK (state IN ('new', 'done')).")
	}
	return nil, refused
}

// describe updates the columns of EXECUTE and FETCH, which depend on the session's current prepared
// statements and cursors.
func (s *Session) describe(p *stmt.Prepared) {
	if p.Parsed == nil {
		return
	}
	switch n := p.Parsed.Node.Node.(type) {
	case *pg.Node_ExecuteStmt:
		p.Columns = nil
		if named := s.stored[n.ExecuteStmt.Name]; named != nil {
			p.CopyColumns(named.Columns)
		}
	case *pg.Node_FetchStmt:
		p.Columns = nil
		if c := s.cursors.Find(n.FetchStmt.Portalname); c != nil && !n.FetchStmt.Ismove {
			p.CopyColumns(c.Columns)
		}
	}
}

// planQuery fills p from the plan cache or the planner.
func (s *Session) planQuery(ctx context.Context, p *stmt.Prepared, parsed *sql.Statement) error {
	if len(parsed.Node.GetSelectStmt().GetLockingClause()) > 0 {
		return s.env.PlanLocking(ctx, p, parsed)
	}
	if parsed.Built {
		// The statement was built as a syntax tree and has no SQL text, which is the key of the
		// plan cache.
		q, err := s.env.Plan(ctx, parsed, nil, s.settings.Parsed().KeepSubqueries)
		if err != nil {
			return err
		}
		p.Query, p.Columns, p.CatalogVersion, p.Resolution = q, q.Columns, s.txn.CatalogVersion(), s.settings.Resolution()
		return nil
	}
	if parsed.Pattern != "" {
		return s.planParameterized(ctx, p, parsed)
	}
	return s.planCached(ctx, p, parsed, s.planKey(parsed, p.DeclaredTypes))
}

func (s *Session) planCached(ctx context.Context, p *stmt.Prepared, parsed *sql.Statement, key planKey) error {
	p.CatalogVersion, p.Resolution = key.catalog, s.settings.Resolution()
	if q := s.eng.plans.Get(key); q != nil && !q.Stale(s.eng.cfg.Statistics) {
		s.eng.metrics.planHits.Inc()
		s.env.RecordPlan(q)
		p.Query = q
	} else {
		s.eng.metrics.planMiss.Inc()
		q, err := s.env.PlanAfter(ctx, q, parsed, stmt.ParamTypes(p, parsed), key.keepSubqueries)
		if err != nil {
			return err
		}
		if !s.txn.HasLocalCatalog() && !q.Uncacheable {
			// Only shareable plans are cached. A plan that uses uncommitted DDL or temporary tables
			// is specific to this session, and caching it could keep the temporary rows in memory.
			// Plans of an older catalog are never used again, and they keep its definitions alive without a charge.
			s.eng.plans.StartEpoch(s.txn.Shared.Version())
			putPlan(s.eng.plans, key, q, parsed.SharedBytes())
		}
		p.Query = q
	}
	p.Columns, p.ParamTypes = p.Query.Columns, p.Query.ParamTypes
	if p.Columns == nil {
		p.Columns = []plan.OutCol{}
	}
	return nil
}

func (s *Session) planKey(parsed *sql.Statement, types []schema.Type) planKey {
	p, version, privileges := s.settings.Parsed(), s.txn.CatalogVersion(), s.authz.Privileges().Key()
	if parsed.Unguarded {
		privileges = ""
	} else if p.RowSecurityOff && privileges != "" {
		privileges += " all rows"
	}
	return planKey{
		text: parsed.Text[parsed.Offset:parsed.End], types: packTypes(types), dialect: p.Dialect, searchPath: p.SearchPath, zone: p.Zone, styles: p.Styles,
		limit: s.env.DefaultLimit(), catalog: version, privileges: privileges, explaining: s.authz.Explaining, keepSubqueries: p.KeepSubqueries,
		past: p.SystemTimeText, pinot: s.env.Pinot, disabledRules: p.DisabledRules, readsOnly: s.authz.ReadsOnly, confinement: s.env.Confinement,
		pinotSyntax: parsed.Pinot, exactFloatSums: p.ExactFloatSums,
	}
}

// maxStored bounds the prepared statements of a session.
const maxStored = 10_000

// Store prepares a statement under a name ("" is the unnamed one).
func (s *Session) Store(ctx context.Context, name string, parsed *sql.Statement, types []schema.Type) error {
	if err := s.checkCanStore(name); err != nil {
		return err
	}
	p, err := s.Prepare(ctx, parsed, types)
	if err != nil {
		return err
	}
	for i := len(p.ParamTypes); i < len(types); i++ {
		if types[i].ID <= schema.TypeUnknown {
			return sqlerr.New(sqlerr.IndeterminateDatatype, "could not determine data type of parameter $%d", i+1)
		}
		p.UnusedParamTypes = append(p.UnusedParamTypes, types[i])
	}
	// The statement takes over the syntax tree and the plan from the request, but keeps the text of
	// the whole request alive.
	tree := sql.TreeBytes(parsed.Text[parsed.Offset:parsed.End])
	s.memory.tree, s.memory.plan = max(s.memory.tree-tree, 0), 0
	p.TreeBytes = tree + parsed.SharedBytes()
	return s.store(name, p)
}

func (s *Session) store(name string, p *stmt.Prepared) error {
	p.StoredAt = s.eng.now()
	p.TreeBytes += entryBytes + int64(len(name))
	s.charge(p, name != "")
	s.stored[name] = p
	err := s.reserve(0)
	if err != nil {
		s.DropPrepared(name)
	}
	return err
}

// StoreEmpty stores the empty statement under a name.
func (s *Session) StoreEmpty(name string) error {
	if err := s.checkCanStore(name); err != nil {
		return err
	}
	return s.store(name, &stmt.Prepared{})
}

// checkCanStore checks the name and the limit for a new prepared statement. It drops the previous
// unnamed statement.
func (s *Session) checkCanStore(name string) error {
	if name == "" {
		s.DropPrepared("")
		return nil
	}
	if s.stored[name] != nil {
		return sqlerr.New(sqlerr.DuplicatePreparedStmt, "prepared statement %q already exists", name)
	}
	if len(s.stored) >= maxStored {
		return sqlerr.New(sqlerr.ConfigLimitExceeded, "too many prepared statements: the limit is %d per session", maxStored).
			WithHint("Use DEALLOCATE or DEALLOCATE ALL to remove prepared statements.")
	}
	return nil
}

// Stored returns a prepared statement by name.
func (s *Session) Stored(name string) (*stmt.Prepared, error) {
	// An implicit transaction can change temporary objects after its last result has closed. If the next
	// result replaced the statement, a stmt.Pipeline would repeat the executions that ran ahead.
	s.dropStalePlans()
	p := s.stored[name]
	if p == nil {
		if name == "" {
			return nil, sqlerr.New(sqlerr.InvalidStatementName, "unnamed prepared statement does not exist")
		}
		return nil, sqlerr.New(sqlerr.InvalidStatementName, "prepared statement %q does not exist", name)
	}
	if s.block.failed && p.Parsed != nil && !syntax.EndsFailedBlock(p.Parsed.Node) {
		return nil, inFailedBlock()
	}
	if s.describe(p); p.ColumnBytes > 0 {
		s.recharge(p)
		s.settle()
	}
	return p, nil
}

// DropPrepared drops a prepared statement, if it exists.
func (s *Session) DropPrepared(name string) {
	if p := s.stored[name]; p != nil {
		s.uncharge(p)
		shrink.Delete(&s.stored, name, &s.storedDeletions)
	}
}

func (s *Session) dropAllPrepared() {
	for name := range s.stored {
		s.DropPrepared(name)
	}
}

// prepareWithCatchUp prepares a statement. After an unknown name or a permission error, it waits
// for this broker to catch up with the replicated log and retries, because the relevant DDL may
// have just committed on another broker.
func (s *Session) prepareWithCatchUp(ctx context.Context, parsed *sql.Statement, types []schema.Type) (*stmt.Prepared, error) {
	if err := s.checkLease(parsed); err != nil {
		return nil, err
	}
	wait, level := s.eng.cfg.CatchUp, s.settings.Parsed().Consistency
	if wait == nil {
		return s.prepare(ctx, parsed, types)
	}
	if level == settings.ReadLinearizable {
		if _, err := wait(ctx, stmt.CatchUpStrict); err != nil {
			return nil, err
		}
	}
	known := s.txn.Catalog().Version()
	p, err := s.prepare(ctx, parsed, types)
	switch sqlerr.Code(err) {
	case sqlerr.UndefinedColumn, sqlerr.UndefinedTable, sqlerr.UndefinedFunction, sqlerr.UndefinedObject,
		sqlerr.InvalidSchemaName, sqlerr.InsufficientPrivilege:
	default:
		return p, err
	}
	if level != settings.ReadLatest {
		return p, err
	}
	if _, failed := wait(ctx, stmt.CatchUpDefinitions); failed != nil || s.txn.Catalog().Version() == known {
		return p, err
	}
	return s.prepare(ctx, parsed, types)
}

func (s *Session) prepareCommand(ctx context.Context, p *stmt.Prepared, c *sql.Command) error {
	switch {
	case c.Name == "REPEAT AUDIT":
		return s.prepareRepeat(ctx, p, c.From)
	case define.CommandHandler(c) != nil:
		p.Statement, p.Kind = define.CommandHandler(c), stmt.KindDDL
	case !prepareShowTables(p, c):
		history.Prepare(p, c)
	}
	return nil
}

// reparse implements stmt.Host.Reparse.
func (s *Session) reparse(parsed *sql.Statement) (*sql.Statement, error) {
	if parsed.Pattern == "" {
		return parsed, nil
	}
	list, err := s.parse(parsed.Text, parsed.Pinot)
	if err != nil {
		return nil, err
	}
	return &list[0], nil
}
