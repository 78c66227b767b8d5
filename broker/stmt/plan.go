package stmt

import (
	"cmp"
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Plan plans a query with the session's settings and privileges, bypassing the plan cache.
// keepSubqueries disables decorrelation.
func (env *Env) Plan(ctx context.Context, parsed *sql.Statement, types []schema.Type, keepSubqueries bool) (*compiler.Query, error) {
	return env.PlanIn(ctx, parsed, types, keepSubqueries, env.PlanCatalog())
}

// PlanIn is like Plan, but resolves names in the given catalog.
func (env *Env) PlanIn(ctx context.Context, parsed *sql.Statement, types []schema.Type, keepSubqueries bool, names plan.Catalog) (*compiler.Query, error) {
	return env.planWith(ctx, parsed, types, keepSubqueries, names, env.Statistics)
}

// PlanAfter is like Plan, but corrects the statistics with runtime feedback collected by stale, the
// previous plan of the same query. stale may be nil.
func (env *Env) PlanAfter(
	ctx context.Context, stale *compiler.Query, parsed *sql.Statement, types []schema.Type, keepSubqueries bool,
) (*compiler.Query, error) {
	return env.planWith(ctx, parsed, types, keepSubqueries, env.PlanCatalog(), stale.WithFeedback(env.Statistics))
}

// planWith is like PlanIn, but uses the given statistics.
func (env *Env) planWith(
	ctx context.Context, parsed *sql.Statement, types []schema.Type, keepSubqueries bool,
	names plan.Catalog, stats plan.StatisticsOf,
) (*compiler.Query, error) {
	start, confinement := env.Now(), env.Confinement
	if parsed.Built {
		confinement = plan.Confinement{}
	}
	q, err := env.compileWithTags(ctx, parsed, plan.Options{
		Catalog: names, Dialect: env.Settings.Dialect(), SearchPath: env.Settings.SearchPath(),
		ParamTypes: types, DefaultLimit: env.DefaultLimit(), Statistics: stats, KeepSubqueries: keepSubqueries,
		SystemTime: env.Settings.Parsed().SystemTime, TableAt: env.TableAt, Pinot: env.Pinot, Guard: env.Authz.Guard(ctx, parsed),
		DisabledRules: env.Settings.Parsed().DisabledRules, TableAtSnapshot: env.tableAtSnapshotFunc(parsed), Confinement: confinement,
		ExactFloatSums: env.Settings.Parsed().ExactFloatSums,
	})
	env.PlanSeconds.Observe(env.Now().Sub(start).Seconds())
	return q, err
}

// compileWithTags is like Compile, but if the query reads a relation as of a tag (a named commit),
// it uses the definition that the relation had at that tag.
func (env *Env) compileWithTags(ctx context.Context, parsed *sql.Statement, opt plan.Options) (*compiler.Query, error) {
	if env.Past == nil {
		return env.Compile(ctx, parsed, opt)
	}
	past := env.Past.Attach(&opt, env.Catalog())
	q, err := env.Compile(ctx, parsed, opt)
	if err == nil {
		q.TagWarnings = past.Warnings()
		// Only planning needs the past catalogs, so they do not count toward the size of the plan.
		q.Bytes, env.PlannedBytes = q.Bytes-past.CatalogBytes, env.PlannedBytes-past.CatalogBytes
	}
	return q, err
}

// Compile plans a query.
func (env *Env) Compile(ctx context.Context, parsed *sql.Statement, opt plan.Options) (*compiler.Query, error) {
	planning, done := env.BeginPlanning(ctx, parsed.Text[parsed.Offset:parsed.End])
	defer done()
	q, err := compiler.Prepare(planning, parsed, opt)
	// The check follows planning, because the catalog can change at any time until then.
	if err := cmp.Or(env.Txn.RecheckDDL(ctx), err); err != nil {
		return nil, err
	}
	if opt.Guard != nil {
		if q.Access, q.AccessVersion, err = opt.Guard.Checked(); err != nil {
			return nil, err
		}
	}
	env.RecordPlan(q)
	return q, nil
}

// RecordPlan adds the memory and the table definitions of q to those of the statement that is being prepared.
func (env *Env) RecordPlan(q *compiler.Query) {
	env.PlannedBytes += q.Bytes
	env.KeepTables(q.Tables...)
}

// KeepTables records that the statement that is being prepared keeps the definitions of tables alive.
func (env *Env) KeepTables(tables ...*schema.Table) {
	if env.KeptTables == nil {
		return // a plain query lists its tables in its plan
	}
	for _, t := range tables {
		env.KeptTables[t] = true
	}
}

// CompileRule plans a row-level security predicate or a mask; see compiler.PrepareRule.
func (env *Env) CompileRule(ctx context.Context, table *plan.Relation, x *plan.Restriction, masked uint32, opt plan.Options) (*compiler.Query, error) {
	planning, done := env.BeginPlanning(ctx, "")
	defer done()
	return compiler.PrepareRule(planning, table, x, masked, opt)
}

// Replan plans a query again if the catalog, the role, settings.Resolution or the table sizes have changed.
// It fails if the parameter types or result columns would change, because the client has cached
// them.
func (env *Env) Replan(ctx context.Context, p *Prepared) error {
	return env.ReplanWith(p, func(next *Prepared) error { return env.PlanQuery(ctx, next, p.Parsed) })
}

// ReplanWith is like Replan, but calls planInto to build the new plan.
func (env *Env) ReplanWith(p *Prepared, planInto func(next *Prepared) error) error {
	moved := p.Resolution != env.Settings.Resolution() || p.Query.Uncacheable && !p.StoredAt.IsZero()
	if p.CatalogVersion == env.Txn.CatalogVersion() && !moved && !p.Query.Stale(env.Statistics) {
		return nil
	}
	next := &Prepared{Parsed: p.Parsed, DeclaredTypes: p.ParamTypes}
	if err := planInto(next); err != nil {
		return err
	}
	if !SameShape(p, next) {
		return sqlerr.New(sqlerr.FeatureNotSupported, "cached plan must not change result type")
	}
	p.Parsed, p.Query, p.CatalogVersion, p.Resolution, p.Constants, p.locking = next.Parsed, next.Query,
		next.CatalogVersion, next.Resolution, next.Constants, next.locking
	p.PlanBytes, p.Tables = next.Query.Bytes, next.Query.Tables
	return nil
}

// ParamTypes returns the parameter types that are known before planning.
func ParamTypes(p *Prepared, parsed *sql.Statement) []schema.Type {
	if parsed.Pattern != "" {
		return constantTypes(parsed.Constants)
	}
	return p.DeclaredTypes
}

// Resolve returns the relation that a name in a statement refers to, nil if there is none.
func (env *Env) Resolve(ctx context.Context, parsed *sql.Statement, r *pg.RangeVar) (*plan.Relation, error) {
	name, quoted := r.Relname, true
	if ids := parsed.Idents(int(r.Location)); len(ids) > 0 {
		name, quoted = ids[len(ids)-1].Name, ids[len(ids)-1].Quoted && env.Settings.Dialect() != fn.Pinot
	}
	return env.Catalog().In(env.Settings.SearchPath()).Relation(ctx, r.Schemaname, name, quoted)
}

// PlanCatalog returns the catalog in which the current statement resolves names.
func (env *Env) PlanCatalog() plan.Catalog {
	all := env.Catalog().In(env.Settings.SearchPath())
	if env.CTERelations == nil {
		return all
	}
	return plan.Overlay{Base: all, Relations: env.CTERelations}
}

// AnalyzeQuery plans a query in catalog c to learn its columns or dependencies. It checks no
// privileges, so the caller may evaluate expressions of the plan, but must not read its tables.
func (env *Env) AnalyzeQuery(ctx context.Context, parsed *sql.Statement, c plan.Catalog) (*compiler.Query, error) {
	return env.Compile(ctx, parsed, plan.Options{Catalog: c, Dialect: fn.Postgres, DefinitionOnly: true})
}

// constantTypes returns the parameter types for the literals of an auto-parameterized query. Only
// integers get a type; the types of string literals are left for the planner to infer.
func constantTypes(list []sql.Constant) []schema.Type {
	types := make([]schema.Type, len(list))
	for i := range list {
		switch list[i].Kind {
		case sql.Int32Constant:
			types[i] = schema.Int32
		case sql.Int64Constant:
			types[i] = schema.Int64
		}
	}
	return types
}
