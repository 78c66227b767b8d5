package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Options configure the planning of a statement.
type Options struct {
	Catalog Catalog
	Dialect fn.Dialect
	// SearchPath lists the schemas in which Catalog looks up unqualified names. A cached plan
	// depends on it.
	SearchPath []string
	// ParamTypes are the declared parameter types. One without a type
	// (schema.TypeInvalid or TypeUnknown) or beyond the end is inferred.
	ParamTypes []schema.Type
	// Guard enforces privileges and row-level security. Nil allows everything.
	Guard Guard
	// DefaultLimit is the LIMIT of a query without one; 0 means none.
	DefaultLimit int64
	// Pinot holds the query options of Pinot's dialect.
	Pinot PinotRules
	// Statistics provides table statistics. It may be nil.
	Statistics StatisticsOf
	// KeepSubqueries disables decorrelation and the other rules that can raise a spurious error.
	KeepSubqueries bool
	// DisabledRules are the optimizer rules that must not run.
	DisabledRules Rules
	// SystemTime applies to temporal tables without a FOR SYSTEM_TIME clause; nil means the
	// present. TableAt returns the schema that a temporal table had at a constant point in time. If
	// TableAt is nil, the current schema is used.
	SystemTime *TimeClause
	TableAt    func(ctx *fn.Context, t *schema.Table, at TimePoint) (*schema.Table, error)
}

// Query is a planned statement. It is immutable and safe for concurrent use:
// Bind copies what it changes.
type Query struct {
	// Root may still hold parameters and functions of the statement's time or
	// session; Bind makes it ready to run.
	Root       Node
	Columns    []OutCol
	ParamTypes []schema.Type
	// Unnested is true if the plan may evaluate expressions for rows that the query as written
	// never reaches, for example after decorrelation. If such a plan fails, the caller retries with
	// Options.KeepSubqueries to find out whether the error is real.
	Unnested bool

	// Exchanges is true if distributing the plan is expected to add exchanges.
	Exchanges bool

	// Repeated lists the IDs of the tables that may be scanned more than once. All scans of such a
	// table must see the same snapshot.
	Repeated []uint32

	// Uncacheable is true if the plan depends on a schema as of a relative time, or on the history
	// horizon of a temporal table.
	Uncacheable bool
	// Written is true if the query reads a table that has no stream.
	Written bool
	// NestedLocking is true if a subquery, CTE or view has a locking clause such as FOR UPDATE.
	NestedLocking bool
	// Reads lists the OIDs of the relations that Options.Guard checked. Hides is true if policies
	// or masks hide rows or values, and PolicyReads is true if they read tables to do so.
	Reads              []uint32
	Hides, PolicyReads bool
	// Unchecked lists the calls with side effects of a query that was planned without a Guard, so
	// that sessions which share the plan can check them.
	Unchecked []SideEffect

	ahead   []Expr   // constants that Bind evaluates before any row is read; see package rls
	dynamic bool     // Bind has something to substitute or fold
	joins   []uint32 // IDs of the tables that have leaf joins
	sizes   tableSizes
	rules   ruleConfig
}

// JoinsInLeaves returns the IDs of the tables whose leaves contain joins.
func (q *Query) JoinsInLeaves() []uint32 { return q.joins }

// Prepare binds and optimizes a SELECT, VALUES or TABLE statement, or the query of an EXPLAIN.
func Prepare(ctx *fn.Context, stmt *sql.Statement, opt Options) (q *Query, err error) {
	defer recoverPanic(&err)
	ctx = foldContext(ctx)
	ctx.Dialect = opt.Dialect
	bound, err := Statement(ctx, stmt, opt)
	if err != nil {
		return nil, err
	}
	return optimize(ctx, bound, opt)
}

// Bind substitutes parameters and folds what is constant for one execution:
// the statement's time, the session. params must have a value per parameter,
// of the types of ParamTypes.
func (q *Query) Bind(ctx *fn.Context, params []column.Value) (n Node, err error) {
	defer recoverPanic(&err)
	if len(params) != len(q.ParamTypes) {
		return nil, sqlerr.New(sqlerr.ProtocolViolation, "bind message supplies %d parameters, but the statement requires %d",
			len(params), len(q.ParamTypes))
	}
	if !q.dynamic {
		return q.Root, nil
	}
	return ForExecution(ctx, q.Root, params, q.ahead, q.rules)
}

// recoverPanic, when deferred, converts a panic into an error. Planning calls functions on
// arbitrary constants, and it holds no shared state, so recovery is safe.
func recoverPanic(err *error) {
	if r := recover(); r != nil {
		*err = sqlerr.Panic(r)
	}
}
