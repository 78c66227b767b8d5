// Package sqlbind resolves the names in a syntax tree against a plan.Catalog and builds a
// logical.Query. It expands views and SQL functions, checks privileges, and injects row-level
// security policies. Package typecheck types the expressions. The files pinot_*.go implement
// Pinot's dialect, and temporal_*.go the time clauses.
package sqlbind

import (
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
)

const codeInvalidRecursion = "42P19"

// binder resolves the names in one statement and builds its logical query.
type binder struct {
	*typecheck.Checker
	// opt holds the planning options. Use the Checker's Dialect and PinotRules instead of
	// opt.Dialect and opt.Pinot, because they can change inside a view, function or policy.
	opt  plan.Options
	stmt *sql.Statement

	// chained is the expression depth added by the enclosing calls of Pinot's ADD and MULT, which
	// expand to nested operators: ADD(a, b, c) becomes a + b + c. It is limited to
	// maxChained.
	chained int
	// repeats is the number of times that the current expression gets bound; 0 means once. Some
	// aggregates expand to expressions that repeat their arguments, which therefore cannot be
	// volatile. Nesting them multiplies the work, so maxRepeats limits this count.
	repeats       int
	args          []plan.Expr // arguments of the SQL function being inlined, or nil
	nested        int         // depth of enclosing views and functions
	asOf          string      // default snapshot for tables without AS OF SNAPSHOT
	readsSnapshot bool        // some table is read as of a snapshot
	// timePredicates holds extra conditions for the join being bound. They select the row versions
	// of a table whose FOR SYSTEM_TIME AS OF refers to a column of the other join input.
	timePredicates []plan.Expr
	// horizonCheck, if not nil, makes the join being bound fail at run time when such a column
	// refers to a time whose history has expired.
	horizonCheck *horizonCheck
	uncacheable  bool          // the plan must not be cached
	periodScans  int           // counts the scans of temporal tables that are not AS OF one valid time
	times        *timeDefaults // default time clauses for temporal tables, or nil
	// definedAt maps a tag name that is not constant to the tag whose definitions are being bound for it.
	definedAt map[plan.Expr]string
	securityState

	widestTable   int      // the most columns of a table that the statement writes, or has read so far
	joinsItems    bool     // the call being bound joins the items of one of composedAggs
	nestedLocking bool     // a subquery, CTE or view has a locking clause
	calls         []uint32 // see compiler.Query.Calls
}

// param binds a reference to parameter $n.
func (b *binder) param(n int, loc int) (plan.Expr, error) {
	if b.args != nil {
		if n < 1 || n > len(b.args) {
			return nil, sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $%d", n).At(loc)
		}
		return b.args[n-1], nil
	}
	return b.StatementParam(n, loc)
}

func newBinder(ctx *fn.Context, stmt *sql.Statement, opt plan.Options) *binder {
	b := &binder{opt: opt, stmt: stmt, widestTable: stmt.InsertedColumns}
	b.Checker = typecheck.New(ctx, &opt, b.checkCall)
	return b
}

// Result is a bound statement.
type Result struct {
	Query *logical.Query
	// Ahead lists the constants that each execution must evaluate before it reads a row; see
	// package rls.
	Ahead []plan.Expr

	// The remaining fields are documented at compiler.Query.
	ParamTypes, DeclaredTypes                      []schema.Type
	Reads, Calls                                   []uint32
	Unchecked                                      []plan.UncheckedCall
	Hides, PolicyReads, Uncacheable, NestedLocking bool
	NoHistory, HidesAboveScans, QuotesHidden       bool
	// PolicyTables has the IDs of the tables to which a row policy or a token's filter applies.
	PolicyTables []uint32
}

func (b *binder) result(q *logical.Query) *Result {
	declared := make([]schema.Type, len(q.Cols))
	for i, c := range q.Cols {
		if declared[i] = c.Typ; c.Undeclared {
			declared[i] = typecheck.WithoutModifier(c.Typ)
		}
	}
	return &Result{
		DeclaredTypes: declared,
		Query:         q, Ahead: b.leaks.Ahead, ParamTypes: b.Params, Reads: b.reads, Calls: b.calls, Unchecked: b.unchecked,
		HidesAboveScans: b.hidesAboveScans,
		QuotesHidden:    b.quotesHidden,
		Hides:           b.hides, PolicyTables: b.policyTables, PolicyReads: b.policyReads, NoHistory: b.noHistory, Uncacheable: b.uncacheable, NestedLocking: b.nestedLocking,
	}
}

// Statement binds a query, or the query of an EXPLAIN, and applies row-level security. ctx is used
// for constant folding and must have the dialect of opt. A caller whose ctx can be canceled or has
// a memory limit must use plan.Interruptible.
func Statement(ctx *fn.Context, stmt *sql.Statement, opt plan.Options) (*Result, error) {
	node := stmt.Node
	if e := node.GetExplainStmt(); e != nil {
		node = e.Query
	}
	sel := node.GetSelectStmt()
	if sel == nil {
		return nil, sqlerr.Unsupported("planning a statement other than a query").At(stmt.Offset)
	}
	if opt.Dialect == fn.Pinot && (opt.Pinot.Multistage || sqltree.NeedsMultistage(sel)) {
		opt.Pinot.Multistage, opt.DefaultLimit = true, 0
	}
	b := newBinder(ctx, stmt, opt)
	b.asOf = stmt.DefaultSnapshot()
	if opt.Freeze != nil {
		return b.freeze(sel, opt.Freeze)
	}
	q, err := b.rootQuery(sel)
	if err != nil {
		return nil, err
	}
	if err := b.finish(q); err != nil {
		return nil, err
	}
	if len(b.timePredicates) > 0 {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported,
			"column references in FOR SYSTEM_TIME are not supported outside a JOIN").At(stmt.Offset).
			WithHint("Put the temporal table on the right side of a JOIN, with the rest of the condition in ON.")
	}
	if b.asOf != "" && !b.readsSnapshot {
		return nil, sqlerr.New(sqlerr.WrongObjectType, "AS OF SNAPSHOT requires a statement that reads a table").At(stmt.Offset)
	}
	if opt.Confinement.Enabled {
		b.hides, b.hidesAboveScans = true, true
		expectPolicies(q) // finalize.Confine supplies them
	}
	if err := b.applyRestrictions(q); err != nil {
		return nil, err
	}
	return b.result(q), nil
}

func (b *binder) rootQuery(sel *pg.SelectStmt) (*logical.Query, error) {
	if b.opt.View == (plan.ViewSettings{}) {
		return b.query(sel, nil)
	}
	defer b.useViewSettings(b.opt.View)()
	return b.pinnedQuery(sel)
}

// finish resolves the remaining unknown types and applies the default LIMIT.
func (b *binder) finish(q *logical.Query) error {
	if err := b.ResolveUnknownColumns(q, -1); err != nil {
		return err
	}
	q.ValueColumns()
	for i, t := range b.Params {
		if t.ID == schema.TypeUnknown {
			return sqlerr.New(sqlerr.IndeterminateDatatype, "could not determine data type of parameter $%d", i+1)
		}
	}
	if b.opt.DefaultLimit > 0 && q.Limit == nil {
		q.Limit = &plan.Const{Value: column.IntValue(schema.Int64, b.opt.DefaultLimit)}
	}
	return nil
}

// checkCall checks whether the statement may make a resolved call of a built-in function.
func (b *binder) checkCall(call *plan.Call) error {
	if b.opt.Portable && call.Fn.ProcessorDependent {
		return notPortable(call.Fn.Name + " of floating-point values").
			WithHint("For an exponential, a logarithm or a power, cast the arguments to numeric.")
	}
	if name, ok := strings.CutSuffix(call.Fn.Name, "_items"); ok && composedAggs[name].join != "" && !b.joinsItems {
		// The function does not parse the items, so other text would make an invalid document.
		return sqlerr.New(sqlerr.UndefinedFunction, "function %s is internal", call.Fn.Name).WithHint("Use %s.", name)
	}
	return b.allowCall(call)
}

// notPortable returns the error for an operation that Options.Portable rejects.
func notPortable(what string) *sqlerr.Error {
	return sqlerr.Unsupported("an exactly reproducible " + what).WithDetail("The result can differ between processors.")
}

// source returns the statement that is currently being bound.
func (b *binder) source() sqltree.Source {
	return sqltree.Source{Stmt: b.stmt, Pinot: b.Pinot(), SingleStage: b.SingleStage()}
}

// Standalone binds an expression n of stmt outside of any query or session. Parameter $i stands for
// args[i-1], and clause names the expression in errors. The returned Checker can convert the result.
func Standalone(ctx *fn.Context, stmt *sql.Statement, n *pg.Node, args []plan.Expr, clause string) (plan.Expr, *typecheck.Checker, error) {
	b := newBinder(ctx, stmt, plan.Options{Catalog: plan.OneTable{}, Dialect: ctx.Dialect})
	b.args = args
	x := exprBinder{binder: b, sc: &scope{}, clause: clause}
	e, err := x.expr(n)
	return e, b.Checker, err
}
