package stmt

import (
	"context"
	"maps"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// PlanAtCommit plans a query against the catalog definitions as of the given commit, and also
// returns the IDs of the tables that the query reads. The plan sums floats exactly, and has the same
// result on every processor.
func (env *Env) PlanAtCommit(ctx context.Context, parsed *sql.Statement, st *clusterview.State, commit uint64) (*Prepared, []uint32, error) {
	opt := plan.Options{
		Dialect: fn.Postgres, SearchPath: env.Settings.SearchPath(), Statistics: env.Statistics, ExactFloatSums: true, Portable: true,
		SystemTime: env.Settings.Parsed().SystemTime, TableAt: env.TableAt, Pinot: env.Pinot, Guard: env.Authz.Guard(ctx, parsed),
	}
	past := env.Past.Attach(&opt, env.Catalog())
	planning, done := env.BeginPlanning(ctx, "") // pays for the past catalog until the query is planned
	defer done()
	if err := plan.Interruptible(planning, func() error { return past.Pin(&opt, st, commit) }); err != nil {
		return nil, nil, err
	}
	q, err := env.Compile(planning.Context, parsed, opt) // the pool cancels that context to get the catalog's memory back
	if err != nil {
		return nil, nil, err
	}
	return &Prepared{Parsed: parsed, Query: q, Columns: q.Columns}, past.Tables, nil
}

// ReadReproducibly makes the statement's queries read as if the given commit were the latest,
// bypass the result cache and reject partial results. It gives ex its own copy of FnCtx until
// restore is called.
func (env *Env) ReadReproducibly(ex *Execution, commit uint64) (restore func()) {
	p, outer, ctx := env.Settings.Parsed(), ex.FnCtx, *ex.FnCtx
	servers := map[string]string{}
	maps.Copy(servers, p.Servers)
	servers["result_cache"] = "off"
	ex.FnCtx = &ctx
	ex.Runner = env.NewRunner(leaf.Options{
		QueryID: ex.Running.ID, User: env.Authz.User, NoExchange: true, MemoryLimit: p.MemoryLimit, Settings: servers,
		SystemTime: p.SystemTime, ValidTime: p.ValidTime, Present: commit, ForReceipt: true, Roles: env.Authz.BillingPrincipal().Roles, Charge: ex.Charge,
	})
	return func() { ex.FnCtx = outer }
}
