package stmt

import (
	"context"
	"slices"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

func SameShape(a, b *Prepared) bool {
	return slices.Equal(a.ParamTypes, b.ParamTypes) &&
		slices.EqualFunc(a.Columns, b.Columns, func(x, y plan.OutCol) bool { return x.Type == y.Type && x.Name == y.Name })
}

// Prepared is a statement that is ready to run.
type Prepared struct {
	Parsed *sql.Statement
	// Columns describes the rows; nil for statements that return none.
	Columns    []plan.OutCol
	ParamTypes []schema.Type
	Query      *plan.Query  // SELECT and EXPLAIN
	Names      plan.Catalog // that query was planned in, if it is not the session's

	CatalogVersion uint64 // version that query was planned against
	SharedVersion  uint64 // of a statement that writes: version of what all sessions know then
	SystemTime     string // the setting system_time then
	DeclaredTypes  []schema.Type
	// Constants are the values of the plan's parameters where these stand for
	// constants of the text, see alike.
	Constants []column.Value
	locking   *lockingPlan // of a query with a locking clause, else nil
	shape     string       // the text without constants, once it was asked for
	// Statement executes the statement. It is nil for a query, and for a utility statement that the
	// session executes itself.
	Statement Statement
	Kind      Kind
	// Inner is the statement within this one: the query of a cursor or of a COPY.
	Inner *Prepared

	StoredAt time.Time
	FromSQL  bool // it was stored by PREPARE
	// keyLookup is true for a query that need not see the write buffer; see RunPlan.
	keyLookup bool
	// RedactsRows tells that it writes to a table of which the session does not see everything: errors must not show rows.
	RedactsRows bool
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

// Shape returns the statement without its constants, by which its costs are known.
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

// hidesRows tells that errors of a statement must not show rows.
func (p *Prepared) hidesRows() bool { return p != nil && (p.RedactsRows || p.Inner.hidesRows()) }

// policyReads tells that a policy of a statement reads tables. Where rows of these are missing it may let more through.
func (p *Prepared) policyReads() bool {
	return p != nil && (p.Query != nil && p.Query.PolicyReads || p.Inner.policyReads())
}

// readsWritten tells whether a statement reads tables that SQL may write: those that follow a stream are
// behind it anyway.
func (p *Prepared) readsWritten() bool {
	switch {
	case p.Inner != nil:
		return p.Inner.readsWritten()
	case p.Query != nil:
		return p.Query.Written
	}
	return p.IsWrite()
}

// Statement is a prepared statement that writes rows.
type Statement interface {
	// Execute carries the statement out, and sets the result's tag and rows.
	Execute(ctx context.Context, env *Env, r *Execution, p *Prepared, params []column.Value) error
}

// MaxAttempts is how often an INSERT outside of a block is tried when its table changes.
const MaxAttempts = 4

// Retry carries out a statement that writes. Outside of a block it is prepared and tried
// again, some times in all, when others were faster: nothing of it was kept.
func (env *Env) Retry(r *Execution, p *Prepared, times int, once func(Statement) error) error {
	if err := env.ReprepareIfStale(r.Ctx, p); err != nil {
		return err
	}
	for attempt := 1; ; attempt++ {
		err := once(p.Statement)
		if sqlerr.Code(err) != sqlerr.SerializationFailure || env.Txn.DefersCommit() || attempt == times {
			return err
		}
		r.Runner = env.OpenRunner(r, false) // one looks at one state all the time
		if err := env.Reprepare(r.Ctx, p); err != nil {
			return err
		}
	}
}

// ReprepareIfStale prepares a statement again that was prepared before others changed definitions: a table may have other
// columns by now, and others may refer to its rows. So may a table that is read as of another time.
func (env *Env) ReprepareIfStale(ctx context.Context, p *Prepared) error {
	if p.SharedVersion == env.Txn.SharedVersion() && p.SystemTime == env.Settings.Parsed().SystemTimeText {
		return nil
	}
	return env.Reprepare(ctx, p)
}

func (env *Env) Reprepare(ctx context.Context, p *Prepared) error {
	next, err := env.Prepare(ctx, p.Parsed, p.ParamTypes)
	if err != nil {
		return err
	}
	if !SameShape(p, next) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "cached plan must not change result type")
	}
	*p = *next
	return nil
}

// Kind classifies a Statement. It decides whether a read-only session may run the statement, how
// far the broker catches up first, and whether partial results are acceptable.
type Kind uint8

// The zero value is KindWrite, so a statement is treated as a write unless it declares otherwise.
const (
	KindWrite Kind = iota // DML, COPY FROM, COPY TO files, and commands outside PostgreSQL's grammar
	KindDDL
	KindRead // EXPLAIN and COPY TO STDOUT; the statement inside has its own kind
)

// Reads tells that a statement is a query: it can be bound to a portal that has a name.
func (p *Prepared) Reads() bool {
	return p.Parsed != nil && p.Parsed.Node.GetSelectStmt() != nil && p.Parsed.Node.GetSelectStmt().IntoClause == nil
}

// PrepareInner prepares the statement within the one of p, such as the query of a cursor.
// It begins behind a word.
func (env *Env) PrepareInner(ctx context.Context, p *Prepared, n *pg.Node, behind string) error {
	inner, err := env.Prepare(ctx, p.Parsed.Inner(n, behind), p.DeclaredTypes)
	if err != nil {
		return err
	}
	p.Inner, p.ParamTypes = inner, inner.ParamTypes
	return nil
}
