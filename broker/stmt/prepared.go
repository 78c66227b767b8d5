package stmt

import (
	"context"
	"slices"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Statement is the executable plan of a statement. Each package under broker/stmt implements it for
// its kinds of statements.
type Statement interface {
	// Execute runs the statement p and stores its command tag and result rows in ex.
	Execute(ctx context.Context, env *Env, ex *Execution, p *Prepared, params []column.Value) error
}

// Kind classifies a Statement. It decides whether a session opened with ReadsOnly may run the
// statement, how far the broker catches up first, and whether partial results are acceptable.
//
// Kind does not enforce READ ONLY transactions, and the session does not check the kind of a
// statement inside EXPLAIN or COPY. A statement that modifies the database must therefore also pass
// Txn.CheckWritable or Checker.CheckDDL.
type Kind uint8

// The zero value is KindWrite, so a statement is treated as a write unless it declares otherwise.
const (
	KindWrite Kind = iota // DML, COPY FROM, COPY TO files, and most commands outside PostgreSQL's grammar
	KindDDL
	// KindRead covers SHOW TABLES and similar commands, EXPLAIN and COPY TO STDOUT. A statement
	// nested in EXPLAIN or COPY is classified separately.
	KindRead
)

// Prepared is a statement that is ready to run. It belongs to one session, and is updated in place
// when it is planned again. Parsed is nil for the empty statement.
type Prepared struct {
	Parsed *sql.Statement
	// Columns describes the rows; nil for statements that return none.
	Columns    []plan.OutCol
	ParamTypes []schema.Type
	// UnusedParamTypes are the declared parameters of a stored statement that follow those in ParamTypes. The client
	// must supply their values, which are checked and then dropped.
	UnusedParamTypes []schema.Type
	Query            *compiler.Query // the plan of a SELECT or EXPLAIN
	Unplanned        bool            // the plan has been dropped; see WithoutPlan
	// CatalogVersion is the value of Txn.CatalogVersion when the statement was planned. If the two
	// differ, DDL or a change of role may have made the plan stale.
	CatalogVersion uint64
	// SharedVersion is like CatalogVersion, but ignores uncommitted DDL and temporary objects (see
	// Txn.SharedVersion). It is set for statements that write.
	SharedVersion uint64
	// Resolution holds the settings with which the statement's names were resolved.
	Resolution    settings.Resolution
	DeclaredTypes []schema.Type
	// Constants are the parameter values of an auto-parameterized query.
	Constants []column.Value
	locking   *lockingPlan // the locks that FOR UPDATE or FOR SHARE requires; nil without such a clause
	shape     string       // cached result of Shape: the SQL text without constants
	// Statement executes the statement. It is nil for a query, and for a utility statement that the
	// session executes itself.
	Statement Statement
	Kind      Kind
	// Blind is true for an INSERT that always writes the rows that it lists, whatever the tables hold.
	Blind bool
	// Inner is the statement within this one: the query of a cursor or of a COPY.
	Inner *Prepared

	// TreeBytes and PlanBytes estimate the memory of the syntax tree and of the plans. TreeBytes is
	// set only for a stored statement. Charged is the part of the session's budget that a named
	// statement holds.
	TreeBytes, PlanBytes, Charged int64
	// Tables lists the definitions that the statement keeps alive, even after DDL has replaced them. Bytes omits them,
	// because statements share them.
	Tables []*schema.Table
	// ColumnBytes is the memory of Columns if they are a copy (see CopyColumns), and otherwise 0.
	ColumnBytes int64

	StoredAt time.Time
	FromSQL  bool // created by the SQL command PREPARE
	// keyLookup marks an internal key lookup, for which RunPlan does not flush the transaction's
	// write buffer. The caller searches the buffer itself.
	keyLookup bool
	// RedactsRows is true if the session may not read every row and column of the target table, so
	// error messages must not include row values.
	RedactsRows bool
}

// Bytes estimates the memory of a stored statement.
func (p *Prepared) Bytes() int64 {
	n := p.TreeBytes + p.ColumnBytes + p.ParameterBytes() + p.Resolution.Bytes()
	if p.Inner != nil { // the inner statement can be planned again on its own
		return n + max(p.PlanBytes, p.Inner.PlanBytes) + p.Inner.Resolution.Bytes()
	}
	return n + p.PlanBytes
}

// KeptTables returns Tables, together with those of an inner statement that has been planned again on its own.
func (p *Prepared) KeptTables() []*schema.Table {
	tables := slices.Clip(p.Tables)
	if p.Inner != nil {
		for _, t := range p.Inner.Tables {
			if !slices.Contains(p.Tables, t) {
				tables = append(tables, t)
			}
		}
	}
	return tables
}

// TableBytes estimates the memory of KeptTables.
func (p *Prepared) TableBytes() (n int64) {
	for _, t := range p.KeptTables() {
		n += t.Bytes()
	}
	return n
}

// ParameterBytes estimates the memory of the statement's lists of parameter types.
func (p *Prepared) ParameterBytes() int64 {
	// A client can declare thousands of parameters that the text does not use. The plan and its cache key copy their types.
	const typeBytes = 32
	return typeBytes * int64(len(p.DeclaredTypes)+len(p.ParamTypes)+len(p.UnusedParamTypes))
}

// ClientParamTypes returns the types of all parameters that a client must supply. The result is read-only.
func (p *Prepared) ClientParamTypes() []schema.Type {
	return append(slices.Clip(p.ParamTypes), p.UnusedParamTypes...)
}

// CopyColumns gives p the result columns of another statement, which p can outlive. It copies their names, because they
// point into that statement's text.
func (p *Prepared) CopyColumns(columns []plan.OutCol) {
	const columnBytes = 64
	p.Columns, p.ColumnBytes = slices.Clone(columns), 0
	for i, c := range columns {
		p.Columns[i].Name = strings.Clone(c.Name)
		p.ColumnBytes += columnBytes + int64(len(c.Name))
	}
}

// WithoutPlan returns a copy of a stored statement that needs Env.Reprepare before it can run.
func (p *Prepared) WithoutPlan() *Prepared {
	out := *p
	out.Query, out.Statement, out.Inner, out.locking, out.Tables, out.Unplanned = nil, nil, nil, nil, nil, true
	return &out
}

// SameShape reports whether two statements have the same parameter types and result columns.
func SameShape(a, b *Prepared) bool {
	return slices.Equal(a.ParamTypes, b.ParamTypes) &&
		slices.EqualFunc(a.Columns, b.Columns, func(x, y plan.OutCol) bool { return x.Type == y.Type && x.Name == y.Name })
}

// Text returns the statement's text, "" for an empty statement.
func (p *Prepared) Text() string {
	switch {
	case p.Parsed == nil:
		return ""
	case p.Parsed.Secret:
		return syntax.ShapeOf(p.Parsed.Text)
	}
	return p.Parsed.Text
}

// Shape returns the statement's fingerprint: its text without constants.
func (p *Prepared) Shape() string {
	if p.shape == "" && p.Parsed != nil && p.Parsed.Pattern != "" {
		p.shape = p.Parsed.Shape
	}
	if p.shape == "" {
		p.shape = syntax.ShapeOf(p.Text())
	}
	return p.shape
}

// IsWrite reports whether p has a Statement of KindWrite.
func (p *Prepared) IsWrite() bool { return p.Statement != nil && p.Kind == KindWrite }

// hidesRows reports whether the statement's error messages must omit row values.
func (p *Prepared) hidesRows() bool { return p != nil && (p.RedactsRows || p.Inner.hidesRows()) }

// hidesData reports whether a policy, a mask or a security barrier applies to the statement.
func (p *Prepared) hidesData() bool {
	return p != nil && (p.Query != nil && p.Query.Hides || p.Inner.hidesData())
}

// policyReads reports whether the statement is subject to a security policy that reads other
// tables. Partial results are then unsafe, because missing rows could make the policy more
// permissive.
func (p *Prepared) policyReads() bool {
	return p != nil && (p.Query != nil && p.Query.PolicyReads || p.Inner.policyReads())
}

// readsWritableTables reports whether the statement reads tables that SQL statements can modify. Only for
// such tables is it worth waiting for the broker to catch up with recent commits; tables fed only by a
// stream lag behind their source anyway.
func (p *Prepared) readsWritableTables() bool {
	switch {
	case p.Inner != nil:
		return p.Inner.readsWritableTables()
	case p.Query != nil:
		return p.Query.Written
	}
	return p.IsWrite()
}

const (
	// MaxAttempts bounds the attempts of a DDL statement that conflicts with another session.
	MaxAttempts = 4
	// maxWriteAttempts bounds the attempts of an autocommit write. Conflicts on hot keys can recur.
	maxWriteAttempts = 10
)

// Retry executes p, which writes to the tables with the given IDs. The callback, once, performs a single attempt. In
// autocommit mode, a serialization failure causes p to be prepared again and retried. A failed attempt
// commits nothing.
func (env *Env) Retry(ex *Execution, p *Prepared, tables []uint32, once func(Statement) error) error {
	if err := env.CatchUpBeforeReplan(ex.Ctx, ex); err != nil {
		return err
	}
	// The commit checks the names of the tables that it writes. Any but a blind write also depends on tables that
	// it only reads, or in which it finds nothing to change. It would wait for its first read anyway.
	isPermanent := func(id uint32) bool { return id != 0 }
	if !p.Blind && !env.Txn.Repeatable() && slices.ContainsFunc(tables, isPermanent) {
		if err := env.CatchUpForWrite(ex.Ctx, ex.CaughtUp); err != nil {
			return err
		}
	}
	if err := env.ReprepareIfStale(ex.Ctx, p); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		err := once(p.Statement)
		if env.Txn.DefersCommit() || attempt == maxWriteAttempts || !env.catchUpForRetry(ex.Ctx, p, err) {
			return err
		}
		// A series of schema changes could defeat every attempt, so make the next one wait.
		if attempt > 1 && p.SharedVersion != env.Txn.SharedVersion() {
			if err := env.Txn.LockForWrite(ex.Ctx, tables); err != nil {
				return err
			}
		}
		// Open a new runner, because the previous one is pinned to the cluster state that the
		// failed attempt saw.
		ex.Runner = env.OpenRunner(ex, false)
		env.Txn.ForgetNextValues()
		if err := env.Reprepare(ex.Ctx, p); err != nil {
			return err
		}
	}
}

// RecordVersions stores in p the state that ReprepareIfStale compares. Call it before checking
// privileges or resolving names, so that a concurrent change makes p stale.
func (env *Env) RecordVersions(p *Prepared) {
	p.SharedVersion, p.CatalogVersion = env.Txn.SharedVersion(), env.Txn.CatalogVersion()
	p.Resolution = env.Settings.Resolution()
}

// ReprepareIfStale prepares a statement again if the catalog, the role or settings.Resolution has changed.
// Its table may have new columns or foreign keys. A Statement that checks privileges while it is
// prepared must call ReprepareIfStale before each execution, and then use the new p.Statement.
func (env *Env) ReprepareIfStale(ctx context.Context, p *Prepared) error {
	if p.CatalogVersion == env.Txn.CatalogVersion() && p.Resolution == env.Settings.Resolution() {
		return nil
	}
	return env.Reprepare(ctx, p)
}

// Reprepare prepares p again in place. It fails if the parameter types or result columns would
// change.
func (env *Env) Reprepare(ctx context.Context, p *Prepared) error {
	next, err := env.Prepare(ctx, p.Parsed, p.ParamTypes)
	if err != nil {
		return err
	}
	if !SameShape(p, next) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "cached plan must not change result type")
	}
	next.StoredAt, next.FromSQL, next.TreeBytes, next.Charged = p.StoredAt, p.FromSQL, p.TreeBytes, p.Charged
	next.UnusedParamTypes = p.UnusedParamTypes
	*p = *next
	return nil
}

// Reads reports whether the statement is a SELECT without INTO, which can be bound to a named
// portal. It is also true for a SELECT with data-modifying CTEs; IsWrite detects that case.
func (p *Prepared) Reads() bool {
	return p.Parsed != nil && p.Parsed.Node.GetSelectStmt() != nil && p.Parsed.Node.GetSelectStmt().IntoClause == nil
}

// PrepareInner prepares the statement n that is nested in p, such as the query of a cursor. The
// argument behind is the token that precedes n in the text of p.
func (env *Env) PrepareInner(ctx context.Context, p *Prepared, n *pg.Node, behind string) error {
	inner, err := env.Prepare(ctx, p.Parsed.Inner(n, behind), p.DeclaredTypes)
	if err != nil {
		return err
	}
	p.Inner, p.ParamTypes = inner, inner.ParamTypes
	return nil
}
