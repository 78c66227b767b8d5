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
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Statement is one parsed statement.
type Statement = sql.Statement

// Prepared is a statement that is ready to run.
type Prepared struct {
	stmt *Statement
	// Columns describes the rows; nil for statements that return none.
	Columns    []plan.OutCol
	ParamTypes []schema.Type
	query      *compiler.Query // SELECT and EXPLAIN
	names      plan.Catalog    // that query was planned in, if it is not the session's
	explain    *explainOptions
	define     definition // of a statement that changes definitions, else nil
	catalog    uint64     // version that query was planned against
	shared     uint64     // of a statement that writes: version of what all sessions know then
	past       string     // the setting system_time then
	given      []schema.Type
	// constants are the values of the plan's parameters where these stand for
	// constants of the text, see alike.
	constants []column.Value
	holding   *holding // of a query with a locking clause, else nil
	shape     string   // the text without constants, once it was asked for
	writing   writing  // of a statement that writes rows, else nil
	// inner is the statement within this one: the query of a cursor or of a COPY.
	inner    *Prepared
	copy     *CopyOptions
	storedAt time.Time
	fromSQL  bool // it was stored by PREPARE
	// keyLookup is true for a query that need not see the write buffer; see runPlan.
	keyLookup bool
	// secretive tells that it writes to a table of which the session does not see everything: errors must not show rows.
	secretive bool
}

// Text returns the statement's text, "" for an empty statement.
func (p *Prepared) Text() string {
	switch {
	case p.stmt == nil:
		return ""
	case p.stmt.Secret:
		return shapeOf(p.stmt.Text)
	}
	return p.stmt.Text
}

// Statement returns the parsed statement, nil for an empty one.
func (p *Prepared) Statement() *Statement { return p.stmt }

// Shape returns the statement without its constants, by which its costs are known.
func (p *Prepared) Shape() string {
	if p.shape == "" && p.stmt != nil && p.stmt.Pattern != "" {
		p.shape = p.stmt.Shape
	}
	if p.shape == "" {
		p.shape = shapeOf(p.Text())
	}
	return p.shape
}

// Parse splits and parses a text of any number of statements, which are
// read-only.
func (s *Session) Parse(text string) ([]Statement, error) {
	if s.settings.known().escapes {
		text = sql.Unescape(text)
	}
	key := textKey{text, s.dialect() == fn.Pinot}
	if stmts := s.eng.texts.get(key); stmts != nil {
		return stmts, nil
	}
	if stmts := s.alike(key); stmts != nil {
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
func (s *Session) Prepare(ctx context.Context, stmt *Statement, types []schema.Type) (*Prepared, error) {
	start := s.eng.now()
	p, err := s.prepareKnown(ctx, stmt, types)
	if err != nil {
		err = s.explainRowType(ctx, err)
		s.eng.metrics.failed(err)
		s.eng.log.add(shapeOf(stmt.Text), start, s.eng.now().Sub(start), 0, &LeafStats{}, true)
		s.auditFailure(stmt, err, true)
		return nil, err
	}
	return p, nil
}

func (s *Session) prepare(ctx context.Context, stmt *Statement, types []schema.Type) (_ *Prepared, err error) {
	if s.tx.failed && !endsFailedBlock(stmt.Node) {
		return nil, inFailedBlock()
	}
	p := &Prepared{stmt: stmt, given: types, define: definitionOf(stmt.Node)}
	if stmt.Command != nil {
		return p, s.prepareCommand(ctx, p, stmt.Command)
	}
	if p.define != nil {
		p.stmt, err = s.ownTree(stmt)
		return p, err
	}
	if stmt.Node.GetLockStmt() != nil {
		return p, nil
	}
	if writesInWith(stmt.Node) {
		return p, s.prepareCombined(ctx, p)
	}
	if s.combined == nil && locksForWrite(stmt.Node) {
		// A correlated subquery cannot be resolved by itself. Preparing the statement as written
		// distinguishes that case, which checkLocksTaken rejects, from a misspelled name.
		combined := *p
		err := s.prepareCombined(ctx, &combined)
		if code := sqlerr.Code(err); err == nil || code != sqlerr.UndefinedColumn && code != sqlerr.UndefinedTable {
			return &combined, err
		}
	}
	switch n := stmt.Node.Node.(type) {
	case *pg.Node_SelectStmt:
		return p, s.planQuery(ctx, p, stmt)
	case *pg.Node_ExplainStmt:
		return p, s.prepareExplain(ctx, p, n.ExplainStmt)
	case *pg.Node_InsertStmt:
		return p, s.prepareInsert(ctx, p, n.InsertStmt)
	case *pg.Node_DeleteStmt:
		return p, s.prepareDelete(ctx, p, n.DeleteStmt)
	case *pg.Node_UpdateStmt:
		return p, s.prepareUpdate(ctx, p, n.UpdateStmt)
	case *pg.Node_MergeStmt:
		return p, s.prepareMerge(ctx, p, n.MergeStmt)
	case *pg.Node_TruncateStmt:
		return p, s.prepareTruncate(ctx, p, n.TruncateStmt)
	case *pg.Node_VariableShowStmt:
		cols, err := s.showColumns(n.VariableShowStmt.Name)
		p.Columns = cols
		return p, err
	case *pg.Node_DeclareCursorStmt:
		if writesInWith(n.DeclareCursorStmt.Query) {
			return nil, sqlerr.New(sqlerr.FeatureNotSupported, "DECLARE CURSOR must not contain data-modifying statements in WITH")
		}
		return p, s.prepareInner(ctx, p, n.DeclareCursorStmt.Query, "for")
	case *pg.Node_CopyStmt:
		if n.CopyStmt.IsFrom {
			return p, s.prepareCopyFrom(ctx, p, n.CopyStmt)
		}
		return p, s.prepareCopyTo(ctx, p, n.CopyStmt)
	case *pg.Node_ExecuteStmt, *pg.Node_FetchStmt:
		s.describe(p)
		return p, nil
	case *pg.Node_VariableSetStmt, *pg.Node_TransactionStmt, *pg.Node_DiscardStmt, *pg.Node_PrepareStmt,
		*pg.Node_DeallocateStmt, *pg.Node_ListenStmt, *pg.Node_UnlistenStmt, *pg.Node_NotifyStmt, *pg.Node_ClosePortalStmt,
		*pg.Node_ConstraintsSetStmt, *pg.Node_VacuumStmt, *pg.Node_ReindexStmt, *pg.Node_ClusterStmt, *pg.Node_CheckPointStmt,
		*pg.Node_CreateExtensionStmt:
		return p, nil
	}
	refused := sqlerr.Unsupported(writtenName(stmt)).At(stmt.Offset)
	if stmt.Node.GetCreateEnumStmt() != nil || stmt.Node.GetCreateDomainStmt() != nil {
		refused = refused.WithHint("Use a text column with a CHECK constraint instead, such as CHECK (state IN ('new', 'done')).")
	}
	return nil, refused
}

// describe finds out which columns a statement returns that depend on what the session has
// at the moment: those of a cursor or a prepared statement.
func (s *Session) describe(p *Prepared) {
	if p.stmt == nil {
		return
	}
	switch n := p.stmt.Node.Node.(type) {
	case *pg.Node_ExecuteStmt:
		p.Columns = nil
		if named := s.stored[n.ExecuteStmt.Name]; named != nil {
			p.Columns = named.Columns
		}
	case *pg.Node_FetchStmt:
		p.Columns = nil
		if c := s.cursors[n.FetchStmt.Portalname]; c != nil && !n.FetchStmt.Ismove {
			p.Columns = c.columns
		}
	}
}

// planQuery fills p from the plan cache or the planner.
func (s *Session) planQuery(ctx context.Context, p *Prepared, stmt *Statement) error {
	if len(stmt.Node.GetSelectStmt().GetLockingClause()) > 0 {
		return s.planHolding(ctx, p, stmt)
	}
	if stmt.Built { // The plan cache is keyed by text.
		q, err := s.plan(ctx, stmt, nil, s.settings.known().keepSubqueries)
		if err != nil {
			return err
		}
		p.query, p.Columns, p.catalog, p.past = q, q.Columns, s.version(), s.settings.known().past
		return nil
	}
	if stmt.Pattern != "" {
		return s.planAlike(ctx, p, stmt)
	}
	return s.planCached(ctx, p, stmt, s.planKey(stmt, p.given))
}

func (s *Session) planCached(ctx context.Context, p *Prepared, stmt *Statement, key planKey) error {
	p.catalog, p.past = key.catalog, key.past
	if q := s.eng.plans.get(key); q != nil && !q.Stale(s.eng.cfg.Statistics) {
		s.eng.metrics.planHits.Inc()
		p.query = q
	} else {
		s.eng.metrics.planMiss.Inc()
		q, err := s.plan(ctx, stmt, paramTypes(p, stmt), key.keepSubqueries)
		if err != nil {
			return err
		}
		if s.own.catalog == nil && !q.Uncacheable { // else nobody asks for it again, and it may hold rows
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
func paramTypes(p *Prepared, stmt *Statement) []schema.Type {
	if stmt.Pattern != "" {
		return constantTypes(stmt.Constants)
	}
	return p.given
}

func (s *Session) planKey(stmt *Statement, types []schema.Type) planKey {
	k, version, rights := s.settings.known(), s.version(), s.rights().Key()
	if stmt.Unguarded {
		rights = ""
	} else if k.allRows && rights != "" {
		rights += " all rows"
	}
	return planKey{
		text: stmt.Text[stmt.Offset:stmt.End], types: packTypes(types), dialect: k.dialect, searchPath: k.searchPath, zone: k.zone, styles: k.styles,
		limit: s.defaultLimit(), catalog: version, rights: rights, explaining: s.explaining, keepSubqueries: k.keepSubqueries,
		past: k.past, pinot: s.pinot, disabledRules: k.disabledRules,
	}
}

func (s *Session) plan(ctx context.Context, stmt *Statement, types []schema.Type, keepSubqueries bool) (*compiler.Query, error) {
	return s.planIn(ctx, stmt, types, keepSubqueries, s.names())
}

// planIn is plan for names that a catalog resolves.
func (s *Session) planIn(ctx context.Context, stmt *Statement, types []schema.Type, keepSubqueries bool, names plan.Catalog) (*compiler.Query, error) {
	start := s.eng.now()
	ctx, done, err := s.prepares(ctx, stmt.Text[stmt.Offset:stmt.End])
	if err != nil {
		return nil, err
	}
	defer done()
	q, err := s.compile(ctx, stmt, plan.Options{
		Catalog: names, Dialect: s.dialect(), SearchPath: s.searchPath(),
		ParamTypes: types, DefaultLimit: s.defaultLimit(), Statistics: s.eng.cfg.Statistics, KeepSubqueries: keepSubqueries,
		SystemTime: s.settings.known().systemTime, TableAt: s.eng.cfg.TableAt, Pinot: s.pinot, Guard: s.guardOf(ctx, stmt),
		DisabledRules: s.settings.known().disabledRules,
	})
	s.eng.metrics.plan.Observe(s.eng.now().Sub(start).Seconds())
	if ctx.Err() != nil { // constant folding ignores errors, including this one
		return nil, s.FnContext(ctx).Canceled()
	}
	return q, err
}

// maxStored bounds the prepared statements of a session.
const maxStored = 10_000

// Store prepares a statement under a name ("" is the unnamed one).
func (s *Session) Store(ctx context.Context, name string, stmt *Statement, types []schema.Type) error {
	if err := s.makeRoom(name); err != nil {
		return err
	}
	p, err := s.Prepare(ctx, stmt, types)
	if err != nil {
		return err
	}
	p.storedAt = s.eng.now()
	s.stored[name] = p
	return nil
}

// StoreEmpty stores the empty statement under a name.
func (s *Session) StoreEmpty(name string) error {
	if err := s.makeRoom(name); err != nil {
		return err
	}
	s.stored[name] = &Prepared{storedAt: s.eng.now()}
	return nil
}

// makeRoom checks that a statement of that name can be stored; an unnamed one
// makes way.
func (s *Session) makeRoom(name string) error {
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
	if s.tx.failed && p.stmt != nil && !endsFailedBlock(p.stmt.Node) {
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
func writtenName(stmt *Statement) string {
	name := statementName(stmt.Node)
	words := strings.FieldsFunc(stmt.Text[stmt.Offset:stmt.End], func(r rune) bool { return !unicode.IsLetter(r) && r != '_' })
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
