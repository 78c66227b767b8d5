package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Options say how a statement is planned.
type Options struct {
	Catalog Catalog
	Dialect fn.Dialect
	// SearchPath lists the schemas in which unqualified names are looked up.
	// The catalog decides; it is part of what a cached plan depends on.
	SearchPath []string
	// ParamTypes are the declared parameter types. One without a type
	// (schema.TypeInvalid or TypeUnknown) or beyond the end is inferred.
	ParamTypes []schema.Type
	// Guard says what the statement may see; nil allows all.
	Guard Guard
	// DefaultLimit is the LIMIT of a query without one; 0 means none.
	DefaultLimit int64
	// Pinot says what else Pinot's dialect means.
	Pinot PinotRules
	// Statistics tell of the rows of tables; nil means that nothing is known.
	Statistics StatisticsOf
	// KeepSubqueries leaves subqueries as they are written, to be run for the rows that
	// ask for them; else those that can become joins do.
	KeepSubqueries bool
	// DisabledRules are the optimizer rules that must not run.
	DisabledRules Rules
	// SystemTime is that of temporal tables of which the statement says nothing; nil for the
	// present. TableAt returns a temporal table with the columns that it had at a moment, whose
	// expression is constant; nil: columns are always those of today.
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
	// Unnested tells that correlated subqueries became joins, which compute
	// expressions also for rows that no row around asks for, or that others run though
	// there may be no row at all. If one of them fails, a
	// plan made with Options.KeepSubqueries tells whether that is an error.
	Unnested bool

	// Exchanges tells that Distribute is expected to change the plan.
	Exchanges bool

	// Repeated are the tables that several leaves read, or one that may run several times: they
	// are to see the same rows.
	Repeated []uint32

	// Moving tells that the columns of a table, or how far back it is known, are those of a moment that is another one each time:
	// the plan is not to be kept.
	Moving bool
	// Written tells that a table is read whose rows come by SQL or in loads, not by a stream.
	Written bool
	// NestedLocking is true if a subquery, CTE or view has a locking clause such as FOR UPDATE.
	NestedLocking bool
	// Reads are the object ids of the relations that Options.Guard was asked about. Hides tells that policies keep rows or values
	// from the statement, PolicyReads that they read tables for that.
	Reads              []uint32
	Hides, PolicyReads bool
	// Unchecked lists the calls with side effects of a query that was planned without a Guard, so
	// that sessions which share the plan can check them.
	Unchecked []SideEffect

	ahead   []Expr   // constants that Bind computes first, see shield.go
	dynamic bool     // Bind has something to substitute or fold
	joins   []uint32 // tables whose leaves join
	sizes   sizes
	rules   ruleConfig
}

// JoinsInLeaves returns the ids of the tables whose leaves join.
func (q *Query) JoinsInLeaves() []uint32 { return q.joins }

// Prepare resolves and types a SELECT, VALUES or TABLE statement (or the one
// that EXPLAIN is about) and makes its plan.
func Prepare(ctx *fn.Context, stmt *sql.Statement, opt Options) (q *Query, err error) {
	defer contain(&err)
	return prepare(ctx, stmt, opt)
}

// Bind substitutes parameters and folds what is constant for one execution:
// the statement's time, the session. params must have a value per parameter,
// of the types of ParamTypes.
func (q *Query) Bind(ctx *fn.Context, params []column.Value) (n Node, err error) {
	defer contain(&err)
	return q.bind(ctx, params)
}

// contain makes a panic the error of the statement that is planned. Its functions run on
// constants here, with arguments that nobody may have thought of; nothing is held meanwhile
// that others need.
func contain(err *error) {
	if r := recover(); r != nil {
		*err = sqlerr.Panic(r)
	}
}
