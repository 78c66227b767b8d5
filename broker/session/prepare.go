package session

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Prepared is a statement that is ready to run.
type Prepared struct {
	Parsed *sql.Statement
	// Columns describes the rows; nil for statements that return none.
	Columns    []plan.OutCol
	ParamTypes []schema.Type
	query      *plan.Query  // SELECT and EXPLAIN
	names      plan.Catalog // that query was planned in, if it is not the session's

	catalogVersion uint64 // version that query was planned against
	sharedVersion  uint64 // of a statement that writes: version of what all sessions know then
	systemTime     string // the setting system_time then
	declaredTypes  []schema.Type
	// constants are the values of the plan's parameters where these stand for
	// constants of the text, see alike.
	constants []column.Value
	locking   *lockingPlan // of a query with a locking clause, else nil
	shape     string       // the text without constants, once it was asked for
	// statement executes the statement. It is nil for a query, and for a utility statement that the
	// session executes itself.
	statement Statement
	kind      Kind
	// inner is the statement within this one: the query of a cursor or of a COPY.
	inner *Prepared

	storedAt time.Time
	fromSQL  bool // it was stored by PREPARE
	// keyLookup is true for a query that need not see the write buffer; see runPlan.
	keyLookup bool
	// redactsRows tells that it writes to a table of which the session does not see everything: errors must not show rows.
	redactsRows bool
}

// Text returns the statement's text, "" for an empty statement.
func (p *Prepared) Text() string {
	switch {
	case p.Parsed == nil:
		return ""
	case p.Parsed.Secret:
		return shapeOf(p.Parsed.Text)
	}
	return p.Parsed.Text
}

// Shape returns the statement without its constants, by which its costs are known.
func (p *Prepared) Shape() string {
	if p.shape == "" && p.Parsed != nil && p.Parsed.Pattern != "" {
		p.shape = p.Parsed.Shape
	}
	if p.shape == "" {
		p.shape = shapeOf(p.Text())
	}
	return p.shape
}

// Parse splits and parses a text of any number of statements, which are
// read-only.
func (s *Session) Parse(text string) ([]sql.Statement, error) {
	if s.settings.parsed().escapes {
		text = sql.Unescape(text)
	}
	key := textKey{text, s.settings.dialect() == fn.Pinot}
	if stmts := s.eng.texts.get(key); stmts != nil {
		return stmts, nil
	}
	if stmts := s.parameterized(key); stmts != nil {
		return stmts, nil
	}
	stmts, err := s.parse(text, key.pinot)
	if err != nil {
		s.eng.metrics.failed(err)
		return nil, err
	}
	if len(text) <= maxParsedText && len(stmts) == 1 {
		s.eng.texts.put(key, stmts)
	}
	return stmts, nil
}

// Prepare resolves a statement; types gives the types of parameters that the
// client declared, an invalid type (or a missing one) means: infer.
func (s *Session) Prepare(ctx context.Context, parsed *sql.Statement, types []schema.Type) (*Prepared, error) {
	start := s.eng.now()
	p, err := s.prepareWithCatchUp(ctx, parsed, types)
	if err != nil {
		err = s.explainRowType(ctx, err)
		s.eng.metrics.failed(err)
		s.eng.log.add(shapeOf(parsed.Text), start, s.eng.now().Sub(start), 0, &LeafStats{}, true)
		s.audit.logFailure(parsed, err, true)
		return nil, err
	}
	return p, nil
}

func (s *Session) prepare(ctx context.Context, parsed *sql.Statement, types []schema.Type) (_ *Prepared, err error) {
	if s.block.failed && !endsFailedBlock(parsed.Node) {
		return nil, inFailedBlock()
	}
	p := &Prepared{Parsed: parsed, declaredTypes: types}
	if d := handlerOf(parsed.Node); d != nil {
		p.statement, p.kind = d, KindDDL
	}
	if parsed.Command != nil {
		return p, s.prepareCommand(ctx, p, parsed.Command)
	}
	if p.kind == KindDDL {
		p.Parsed, err = s.reparse(parsed)
		return p, err
	}
	if parsed.Node.GetLockStmt() != nil {
		return p, nil
	}
	if writesInWith(parsed.Node) {
		return p, prepareWithCTEs(ctx, s.env, p)
	}
	if s.env.cteRelations == nil && locksForWrite(parsed.Node) {
		// A correlated subquery cannot be resolved by itself. Preparing the statement as written
		// distinguishes that case, which checkLocksTaken rejects, from a misspelled name.
		combined := *p
		err := prepareWithCTEs(ctx, s.env, &combined)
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
		return p, prepareInsert(ctx, s.env, p, n.InsertStmt)
	case *pg.Node_DeleteStmt:
		return p, prepareDelete(ctx, s.env, p, n.DeleteStmt)
	case *pg.Node_UpdateStmt:
		return p, prepareUpdate(ctx, s.env, p, n.UpdateStmt)
	case *pg.Node_MergeStmt:
		return p, prepareMerge(ctx, s.env, p, n.MergeStmt)
	case *pg.Node_TruncateStmt:
		return p, prepareTruncate(ctx, s.env, p, n.TruncateStmt)
	case *pg.Node_VariableShowStmt:
		cols, err := s.showColumns(n.VariableShowStmt.Name)
		p.Columns = cols
		return p, err
	case *pg.Node_DeclareCursorStmt:
		if writesInWith(n.DeclareCursorStmt.Query) {
			return nil, sqlerr.New(sqlerr.FeatureNotSupported, "DECLARE CURSOR must not contain data-modifying statements in WITH")
		}
		return p, s.env.prepareInner(ctx, p, n.DeclareCursorStmt.Query, "for")
	case *pg.Node_CopyStmt:
		if n.CopyStmt.IsFrom {
			return p, prepareCopyFrom(ctx, s.env, p, n.CopyStmt)
		}
		return p, prepareCopyTo(ctx, s.env, p, n.CopyStmt)
	case *pg.Node_ExecuteStmt, *pg.Node_FetchStmt:
		s.describe(p)
		return p, nil
	case *pg.Node_VariableSetStmt, *pg.Node_TransactionStmt, *pg.Node_DiscardStmt, *pg.Node_PrepareStmt,
		*pg.Node_DeallocateStmt, *pg.Node_ListenStmt, *pg.Node_UnlistenStmt, *pg.Node_NotifyStmt, *pg.Node_ClosePortalStmt,
		*pg.Node_ConstraintsSetStmt, *pg.Node_VacuumStmt, *pg.Node_ReindexStmt, *pg.Node_ClusterStmt, *pg.Node_CheckPointStmt,
		*pg.Node_CreateExtensionStmt:
		return p, nil
	}
	refused := sqlerr.Unsupported(writtenName(parsed)).At(parsed.Offset)
	if parsed.Node.GetCreateEnumStmt() != nil || parsed.Node.GetCreateDomainStmt() != nil {
		refused = refused.WithHint("Use a text column with a CHECK constraint instead, such as CHECK (state IN ('new', 'done')).")
	}
	return nil, refused
}

// describe finds out which columns a statement returns that depend on what the session has
// at the moment: those of a cursor or a prepared statement.
func (s *Session) describe(p *Prepared) {
	if p.Parsed == nil {
		return
	}
	switch n := p.Parsed.Node.Node.(type) {
	case *pg.Node_ExecuteStmt:
		p.Columns = nil
		if named := s.stored[n.ExecuteStmt.Name]; named != nil {
			p.Columns = named.Columns
		}
	case *pg.Node_FetchStmt:
		p.Columns = nil
		if c := s.cursors.find(n.FetchStmt.Portalname); c != nil && !n.FetchStmt.Ismove {
			p.Columns = c.columns
		}
	}
}

// planQuery fills p from the plan cache or the planner.
func (s *Session) planQuery(ctx context.Context, p *Prepared, parsed *sql.Statement) error {
	if len(parsed.Node.GetSelectStmt().GetLockingClause()) > 0 {
		return s.env.planLocking(ctx, p, parsed)
	}
	if parsed.Built { // The plan cache is keyed by text.
		q, err := s.env.plan(ctx, parsed, nil, s.settings.parsed().keepSubqueries)
		if err != nil {
			return err
		}
		p.query, p.Columns, p.catalogVersion, p.systemTime = q, q.Columns, s.txn.catalogVersion(), s.settings.parsed().systemTimeText
		return nil
	}
	if parsed.Pattern != "" {
		return s.planParameterized(ctx, p, parsed)
	}
	return s.planCached(ctx, p, parsed, s.planKey(parsed, p.declaredTypes))
}

func (s *Session) planCached(ctx context.Context, p *Prepared, parsed *sql.Statement, key planKey) error {
	p.catalogVersion, p.systemTime = key.catalog, key.past
	if q := s.eng.plans.get(key); q != nil && !q.Outgrown(s.eng.cfg.Statistics) {
		s.eng.metrics.planHits.Inc()
		p.query = q
	} else {
		s.eng.metrics.planMiss.Inc()
		q, err := s.env.plan(ctx, parsed, paramTypes(p, parsed), key.keepSubqueries)
		if err != nil {
			return err
		}
		if !s.txn.hasLocalCatalog() && !q.Moving { // else nobody asks for it again, and it may hold rows
			putPlan(s.eng.plans, key, q)
		}
		p.query = q
	}
	p.Columns, p.ParamTypes = p.query.Columns, p.query.ParamTypes
	if p.Columns == nil {
		p.Columns = []plan.OutCol{}
	}
	return nil
}

// paramTypes returns the types of a statement's parameters as far as they are given.
func paramTypes(p *Prepared, parsed *sql.Statement) []schema.Type {
	if parsed.Pattern != "" {
		return constantTypes(parsed.Constants)
	}
	return p.declaredTypes
}

func (s *Session) planKey(parsed *sql.Statement, types []schema.Type) planKey {
	k, version, rights := s.settings.parsed(), s.txn.catalogVersion(), s.authz.rights().Key()
	if parsed.Unguarded {
		rights = ""
	} else if k.rowSecurityOff && rights != "" {
		rights += " all rows"
	}
	return planKey{
		text: parsed.Text[parsed.Offset:parsed.End], types: packTypes(types), dialect: k.dialect, searchPath: k.searchPath, zone: k.zone, styles: k.styles,
		limit: s.env.defaultLimit(), catalog: version, rights: rights, explaining: s.authz.explaining, keepSubqueries: k.keepSubqueries,
		past: k.systemTimeText, pinot: s.env.pinot, disabledRules: k.disabledRules,
	}
}

func (env *Env) plan(ctx context.Context, parsed *sql.Statement, types []schema.Type, keepSubqueries bool) (*plan.Query, error) {
	return env.planIn(ctx, parsed, types, keepSubqueries, env.planCatalog())
}

// planIn is plan for names that a catalog resolves.
func (env *Env) planIn(ctx context.Context, parsed *sql.Statement, types []schema.Type, keepSubqueries bool, names plan.Catalog) (*plan.Query, error) {
	start := env.now()
	ctx, done, err := env.BeginPlanning(ctx, parsed.Text[parsed.Offset:parsed.End])
	if err != nil {
		return nil, err
	}
	defer done()
	q, err := env.compile(ctx, parsed, plan.Options{
		Catalog: names, Dialect: env.settings.dialect(), SearchPath: env.settings.searchPath(),
		ParamTypes: types, DefaultLimit: env.defaultLimit(), Statistics: env.Statistics, KeepSubqueries: keepSubqueries,
		SystemTime: env.settings.parsed().systemTime, TableAt: env.TableAt, Pinot: env.pinot, Guard: env.authz.guard(ctx, parsed),
		DisabledRules: env.settings.parsed().disabledRules,
	})
	env.planSeconds.Observe(env.now().Sub(start).Seconds())
	if ctx.Err() != nil { // constant folding ignores errors, including this one
		return nil, env.FnContext(ctx).Canceled()
	}
	return q, err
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
	p.storedAt = s.eng.now()
	s.stored[name] = p
	return nil
}

// StoreEmpty stores the empty statement under a name.
func (s *Session) StoreEmpty(name string) error {
	if err := s.checkCanStore(name); err != nil {
		return err
	}
	s.stored[name] = &Prepared{storedAt: s.eng.now()}
	return nil
}

// checkCanStore checks that a statement of that name can be stored; an unnamed one
// makes way.
func (s *Session) checkCanStore(name string) error {
	if name == "" {
		delete(s.stored, "")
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
func (s *Session) Stored(name string) (*Prepared, error) {
	p := s.stored[name]
	if p == nil {
		if name == "" {
			return nil, sqlerr.New(sqlerr.InvalidStatementName, "unnamed prepared statement does not exist")
		}
		return nil, sqlerr.New(sqlerr.InvalidStatementName, "prepared statement %q does not exist", name)
	}
	if s.block.failed && p.Parsed != nil && !endsFailedBlock(p.Parsed.Node) {
		return nil, inFailedBlock()
	}
	s.describe(p)
	return p, nil
}

// Unstore forgets a prepared statement; an unknown name is no error.
func (s *Session) Unstore(name string) { delete(s.stored, name) }

// endsFailedBlock tells whether a statement is allowed in a failed transaction.
func endsFailedBlock(n *pg.Node) bool {
	t := n.GetTransactionStmt()
	if t == nil {
		return false
	}
	switch t.Kind {
	case pg.TransactionStmtKind_TRANS_STMT_COMMIT, pg.TransactionStmtKind_TRANS_STMT_ROLLBACK,
		pg.TransactionStmtKind_TRANS_STMT_ROLLBACK_TO:
		return true
	}
	return false
}

// statementNames are the names of statements that are refused, as people
// write them.
var statementNames = map[string]string{
	"CreateStmt": "CREATE TABLE over SQL (create the table with POST /tables or alluvium table create)",
	"DropStmt":   "DROP over SQL (use DELETE /tables/{name} or alluvium table delete)",
	"InsertStmt": "INSERT", "UpdateStmt": "UPDATE", "DeleteStmt": "DELETE",
	"CopyStmt": "COPY FROM", "DeclareCursorStmt": "DECLARE CURSOR", "FetchStmt": "FETCH",
	"PrepareStmt": "PREPARE", "ExecuteStmt": "EXECUTE", "AlterTableStmt": "ALTER TABLE",
	"IndexStmt": "CREATE INDEX", "ViewStmt": "CREATE VIEW", "TruncateStmt": "TRUNCATE",
	"CreateTableAsStmt": "CREATE TABLE AS", "CreateFunctionStmt": "CREATE FUNCTION",
	"CommentStmt": "COMMENT", "LockStmt": "LOCK TABLE", "DoStmt": "DO",
	"CallStmt": "CALL", "CreateSchemaStmt": "CREATE SCHEMA",
}

// writtenName is statementName by the words of a statement where it has no better name: CREATE TRIGGER.
func writtenName(parsed *sql.Statement) string {
	name := statementName(parsed.Node)
	words := strings.FieldsFunc(parsed.Text[parsed.Offset:parsed.End], func(r rune) bool { return !unicode.IsLetter(r) && r != '_' })
	if slices.Contains(slices.Collect(maps.Values(statementNames)), name) || len(words) == 0 {
		return name
	}
	switch first := strings.ToUpper(words[0]); first {
	case "CREATE", "ALTER", "DROP", "SECURITY", "IMPORT", "REASSIGN":
		if rest := words[1:]; len(rest) > 2 && strings.EqualFold(rest[0], "or") {
			words = words[2:]
		}
		if len(words) > 1 {
			return first + " " + strings.ToUpper(words[1])
		}
	}
	return strings.ToUpper(words[0])
}

func statementName(n *pg.Node) string {
	f := n.ProtoReflect().WhichOneof(n.ProtoReflect().Descriptor().Oneofs().Get(0))
	if f == nil {
		return "this statement"
	}
	kind := string(f.Message().Name())
	if name, ok := statementNames[kind]; ok {
		return name
	}
	return strings.TrimSuffix(kind, "Stmt")
}

// isWrite reports whether p has a Statement of KindWrite.
func (p *Prepared) isWrite() bool { return p.statement != nil && p.kind == KindWrite }
