// Package compiler turns a parsed query into an executable plan. Prepare runs the passes under
// query/plan in order and returns a Query that can be cached. Query.Bind then specializes it for
// one execution. See query/plan/DESIGN.md.
package compiler

import (
	"maps"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/distribute"
	"github.com/alluviumdb/alluvium/query/plan/finalize"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/physical"
	"github.com/alluviumdb/alluvium/query/plan/rewrite"
	"github.com/alluviumdb/alluvium/query/plan/sqlbind"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Query is a planned statement. It is safe for concurrent use, and immutable except for
// RecordRestart. Bind copies what it changes.
type Query struct {
	// Root may still contain parameters and stable functions. Call Bind to get an executable plan.
	Root       plan.Node
	Columns    []plan.OutCol
	ParamTypes []schema.Type
	// DeclaredTypes are the column types of a table that is created from the query; see
	// logical.HasUndeclaredModifier.
	DeclaredTypes []schema.Type
	// Bytes is the estimated memory of the plan. It is 0 if planning had no memory account.
	Bytes int64
	// Tables lists the definitions that the plan keeps alive. Bytes omits those that the plan shares with the catalog.
	Tables []*schema.Table

	// Restartable is true if an execution may be abandoned and restarted with another plan. That
	// requires a plan with joins pushed down into its table scans (leaves), and without volatile
	// functions, whose effects a restart would repeat.
	Restartable bool

	// Volatile is true if the query calls a volatile function.
	Volatile bool

	// Exchanges is true if the plan is expected to need exchange operators, which move rows between
	// servers, once it is distributed.
	Exchanges bool

	// Repeated lists the IDs of the tables that may be scanned more than once. All scans of such a
	// table must see the same snapshot.
	Repeated []uint32

	// TagWarnings holds a warning for each input of a FOR TAG query that the tag does not cover.
	// The broker sets it.
	TagWarnings []string
	// Uncacheable is true if the plan can become invalid just because time passes. That is the case
	// if it depends on a schema as of a relative time, or on how much history a temporal table
	// still retains.
	Uncacheable bool
	// Written is true if the query reads a table that accepts SQL writes.
	Written bool
	// NestedLocking is true if a subquery, CTE or view has a locking clause such as FOR UPDATE.
	NestedLocking bool
	// Calls has the OID of the chosen overload for each call of a user-defined function, except for
	// the calls within views and functions.
	Calls []uint32
	// Reads lists the OIDs of the relations whose privileges Options.Guard checked. Hides is true
	// if row-level security policies or column masks apply, and PolicyReads is true if their
	// expressions read tables.
	Reads              []uint32
	Hides, PolicyReads bool
	// HidesAboveScans is true if hidden data may leave a table scan, because a mask, a security barrier or a confinement
	// applies. Otherwise each policy is part of the filter of its scan, and all other operators see only visible rows.
	HidesAboveScans bool
	// QuotesHidden is true if a policy, a mask or a view can raise an error that quotes a value which it hides.
	QuotesHidden bool
	// Access holds, by OID, a fingerprint of the access rules that the plan enforces for a relation. They
	// are known to be current while the catalog has the version AccessVersion. The broker sets both.
	Access        map[uint32]string
	AccessVersion uint64
	// NoHistory is true if the query reads a materialized view whose past is hidden from the user.
	NoHistory bool
	// Unchecked lists the side-effecting and user-defined calls whose privileges were not checked, because
	// the query was planned without a plan.Guard. Sessions that share the cached plan check them
	// instead.
	Unchecked []plan.UncheckedCall

	// ahead holds the constant expressions that row-level security (package rls) treats as
	// leakproof. Bind evaluates them before any row is read, so that their errors cannot depend on
	// hidden rows.
	ahead    []plan.Expr
	dynamic  bool     // true if Bind must substitute parameters or fold expressions
	confined bool     // see plan.Confinement
	joins    []uint32 // IDs of the tables whose scans have pushed-down joins
	sizes    costmodel.TableSizes
	missing  costmodel.MissingSamples
	rules    optrule.Config
	settings bindSettings
	restart  *restartState // feedback for re-planning after a restart; nil unless Restartable
}

// JoinsInLeaves returns the IDs of the tables whose scans (plan leaves) have joins pushed down into
// them.
func (q *Query) JoinsInLeaves() []uint32 { return q.joins }

// Prepare binds and optimizes a SELECT, VALUES or TABLE statement, or the query of an EXPLAIN. It
// reserves the estimated size of the plan in ctx.Memory.
func Prepare(ctx *fn.Context, stmt *sql.Statement, opt plan.Options) (*Query, error) {
	return compile(*ctx, opt, func(ctx *fn.Context) (*sqlbind.Result, error) { return sqlbind.Statement(ctx, stmt, opt) })
}

// compile runs bind and the optimizer in the dialect of opt.
func compile(ctx fn.Context, opt plan.Options, bind func(*fn.Context) (*sqlbind.Result, error)) (q *Query, err error) {
	ctx.Dialect = opt.Dialect
	before := ctx.Memory.Used()
	err = plan.Interruptible(&ctx, func() error {
		bound, err := bind(&ctx)
		if err == nil {
			q, err = optimize(&ctx, bound, opt)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	q.Bytes = ctx.Memory.Used() - before
	return q, nil
}

// Bind returns the plan for one execution. It substitutes the parameters and folds expressions that
// depend only on the statement time or the session. params must hold one value per parameter, with
// the types in ParamTypes.
func (q *Query) Bind(ctx *fn.Context, params []column.Value) (n plan.Node, err error) {
	if len(params) != len(q.ParamTypes) {
		return nil, sqlerr.New(sqlerr.ProtocolViolation, "bind message supplies %d parameters, but the statement requires %d",
			len(params), len(q.ParamTypes))
	}
	if !q.dynamic {
		return q.Root, nil
	}
	bind := func() (err error) {
		defer plan.Recover(&err)
		if n, err = finalize.ForExecution(ctx, q.Root, params, q.ahead, q.rules); err == nil && q.confined {
			err = finalize.CheckConstants(ctx, n)
		}
		return err
	}
	if q.isSmall(params) {
		err = bind()
	} else {
		err = plan.Interruptible(ctx, bind)
	}
	return n, err
}

// isSmall reports whether Bind has too few expressions to walk for plan.Interruptible to be of use. That function
// takes a stack trace, which costs more than binding a typical query.
func (q *Query) isSmall(params []column.Value) bool {
	const maxBytes = 256 * plan.NodeBytes
	size := q.Bytes
	for _, v := range params {
		size += int64(fn.ValueBytes(v))
	}
	return q.Bytes > 0 && size <= maxBytes
}

func enabledRules(o *plan.Options) optrule.Config {
	if o.KeepSubqueries {
		return optrule.Config{Disabled: o.DisabledRules | optrule.Unnesting}
	}
	return optrule.Config{Disabled: o.DisabledRules}
}

// optimize runs the passes that follow binding.
func optimize(ctx *fn.Context, b *sqlbind.Result, opt plan.Options) (*Query, error) {
	rules := enabledRules(&opt)
	var sampling costmodel.Sampling
	stats := costmodel.WithoutValues(opt.Statistics)
	if b.Hides {
		if opt.DisabledRules != 0 {
			return nil, sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied: disabled_planner_rules cannot be used under a policy, a mask or a security barrier").
				WithDetail("Some rules protect the hidden data, because they move the conditions that hide it into the table scan.")
		}
		// Row-level security or masks apply. Ignore value distributions, because the choice of plan
		// could reveal which values are common in hidden rows.
		opt.Statistics = stats
	} else {
		stats = sampling.Start(opt.Statistics, largestTable(b.Query, opt.Statistics))
	}
	trials := &physical.TrialPlanner{Ctx: ctx, Statistics: stats, Rules: rules, Sizes: costmodel.TableSizes{}}
	if rules.Enabled(optrule.InlineSharedCTE) {
		rewrite.InlineSharedCTEs(b.Query, trials)
	}
	rewrite.Simplify(ctx, b.Query, rules)
	rewrite.Decorrelate(ctx, b.Query, opt.Dialect, stats, trials, rules)
	rewrite.PushJSONPaths(b.Query, opt.Dialect, rules)
	p, err := physical.Build(ctx, b.Query, stats, rules, opt.Portable)
	if err != nil {
		return nil, err
	}
	root, err := finalize.ForCache(ctx, p.Root, rules)
	if err != nil {
		return nil, err
	}
	if opt.Confinement.Enabled {
		finalize.Confine(root, opt.Confinement)
		if err := finalize.CheckFixedFilters(root, opt.Confinement, b.PolicyTables); err != nil {
			return nil, err
		}
	}
	exchanges, consulted := distribute.NeedsExchanges(root, opt)
	maps.Copy(p.Sizes, consulted)
	maps.Copy(p.Sizes, trials.Sizes)
	q := &Query{
		HidesAboveScans: b.HidesAboveScans,
		QuotesHidden:    b.QuotesHidden,

		Root:          root,
		Columns:       root.Columns(),
		ParamTypes:    b.ParamTypes,
		DeclaredTypes: b.DeclaredTypes,
		Reads:         b.Reads,
		Hides:         b.Hides,
		PolicyReads:   b.PolicyReads,
		NoHistory:     b.NoHistory,
		Unchecked:     b.Unchecked,
		ahead:         b.Ahead,
		confined:      opt.Confinement.Enabled,
		dynamic:       b.Hides || isDynamic(root, map[*plan.CTE]bool{}),
		sizes:         p.Sizes,
		missing:       sampling.Missing,
		rules:         rules,
		Exchanges:     exchanges,
		Repeated:      rescannedTables(root),
		Volatile:      logical.IsVolatile(b.Query),
		Uncacheable:   b.Uncacheable,
		Written:       readsWritableTable(root),
		Tables:        tablesOf(root),
		NestedLocking: b.NestedLocking,
		Calls:         b.Calls,
	}
	if p.HasLeafJoins {
		q.joins, q.Restartable = joinTables(root), !q.Volatile && !b.Uncacheable
	}
	if q.Restartable {
		q.restart = newRestartState(opt.Statistics, q.sizes)
	}
	q.settings = bindSettings{strings.Join(opt.SearchPath, "\x00"), ctx.Zone, ctx.Styles, opt.Dialect, opt.DefaultLimit, opt.Pinot}
	plan.Charge(ctx, len(q.settings.searchPath))
	return q, nil
}

// PrepareRule plans a query that evaluates a row-level security predicate on a table. If masked is
// a column ID, the query evaluates that column's masking expression instead. Only the binder uses opt.
func PrepareRule(ctx *fn.Context, table *plan.Relation, x *plan.Restriction, masked uint32, opt plan.Options) (*Query, error) {
	return compile(*ctx, plan.Options{Dialect: fn.Postgres}, func(ctx *fn.Context) (*sqlbind.Result, error) {
		return sqlbind.Policy(ctx, table, x, masked, opt)
	})
}
