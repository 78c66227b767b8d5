package stmt

import (
	"cmp"
	"context"
	"strings"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/leaf"
	"github.com/alluviumdb/alluvium/broker/snapshot"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Every query of a session, whether a client sent it or a statement needs it internally, is planned
// by Env.Compile and executed by Env.RunPlan. No other code may call compiler.Prepare or rel.Run.
// Internal queries are syntax trees from a sql.Builder, never concatenated text. Tests in
// internal/importrules enforce both rules.

// RunPlan starts the operators of root, which is a bound plan of p. It supplies opts.Leaves and
// opts.Spill.
//
// INVARIANT: servers cannot see the rows in the transaction's write buffer, so the buffer is
// flushed before any query that reads a table. Key lookups are exempt, because their callers search
// the buffer themselves.
func (env *Env) RunPlan(ex *Execution, p *Prepared, root plan.Node, opts rel.Env) (rel.Rows, error) {
	if outer := ex.Prepared; outer != nil && (outer.IsWrite() || outer.Kind == KindDDL) {
		if err := p.checkLocksTaken(); err != nil {
			return nil, err
		}
	}
	if env.Txn.HasBufferedRows() && !p.keyLookup && p.Query.ReadsTables() {
		if err := env.Txn.FlushWrites(ex.Ctx); err != nil {
			return nil, err
		}
	}
	opts.Leaves, opts.Spill = ex.Runner, env.Spill.For(env.Authz.User)
	if len(p.Query.Access) == 0 && !p.Query.QuotesHidden {
		return rel.Run(ex.FnCtx, root, opts)
	}
	watch := env.Authz.NewWatch(p.Query)
	rows, err := rel.Run(ex.FnCtx, root, opts)
	if err != nil {
		return nil, cmp.Or(watch.Check(ex.Ctx), withoutHiddenValues(p.Query, err))
	}
	return &watchedRows{rows, ex.Ctx, watch, p.Query}, nil
}

// withoutHiddenValues keeps only the SQLSTATE of a run-time error of q that may quote a hidden value. The optimizer
// mixes the user's expressions with those of policies, so this also applies to the errors of the user's expressions.
func withoutHiddenValues(q *compiler.Query, err error) error {
	if err == nil || !q.QuotesHidden {
		return err
	}
	code := sqlerr.Code(err)
	mayQuote := strings.HasPrefix(code, "22") || code == sqlerr.FeatureNotSupported || plan.IsNameError(err)
	if !mayQuote {
		return err
	}
	what := "failed for a row"
	if code == sqlerr.FeatureNotSupported {
		what = "uses an unsupported feature, or failed for a row"
	}
	return sqlerr.New(code, "an expression of the query, or of a policy, mask or view, %s", what).
		WithDetail("The reason is withheld, because it could quote a value that you may not read.")
}

// watchedRows fails once the access rules that its plan enforces are out of date.
type watchedRows struct {
	rel.Rows
	ctx   context.Context
	watch *authz.Watch
	query *compiler.Query
}

// Next implements rel.Rows. It also withholds errors and the end of the rows, because both can reveal hidden rows.
func (r *watchedRows) Next() (*column.Batch, error) {
	b, err := r.Rows.Next()
	if denied := r.watch.Check(r.ctx); denied != nil {
		return nil, denied
	}
	return b, withoutHiddenValues(r.query, err)
}

// Query runs a query on behalf of an enclosing statement. Closing the returned rows does not end
// that statement. DDL must hold interrupts until it has closed them (see plan.HoldInterrupts).
func (env *Env) Query(ex *Execution, p *Prepared, params []column.Value) (rel.Rows, error) {
	if ex.Runner == nil {
		ex.Runner = env.OpenRunner(ex, false)
	}
	root, err := env.BindAndAdmit(ex, p, params)
	if err != nil {
		return nil, err
	}
	inner, ctx := *ex, *ex.FnCtx
	inner.Ctx, inner.Stop = context.WithCancel(ex.Ctx)
	ctx.Context = inner.Ctx
	inner.FnCtx = &ctx
	rows, err := env.startPlan(inner.Ctx, &inner, p, root, params, false)
	if err != nil {
		inner.Stop()
	} else if p.locking != nil {
		rows = &lockingRows{rows, ex, p.locking, nil}
	}
	return rows, err
}

// ForEachBatch runs a query as a part of a statement and calls f with its rows.
func (env *Env) ForEachBatch(ex *Execution, p *Prepared, params []column.Value, f func(*column.Batch) error) error {
	defer plan.HoldInterrupts()()
	rows, err := env.Query(ex, p, params)
	if err != nil {
		return err
	}
	defer rows.Close()
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return err
		}
		if b.N == 0 {
			continue
		}
		if err := f(b); err != nil {
			return err
		}
	}
}

// FirstRow runs an internal query as a part of a statement and returns its first row, or nil.
func (env *Env) FirstRow(ex *Execution, parsed *sql.Statement) (*column.Batch, error) {
	q, err := env.Prepare(ex.Ctx, parsed, nil)
	if err != nil {
		return nil, err
	}
	return env.firstRowOf(ex, q)
}

// Scalar returns the first value of an internal query, or NULL if it has no row.
func (env *Env) Scalar(ex *Execution, q sql.Select) (column.Value, error) {
	row, err := env.FirstRow(ex, new(sql.Builder).Statement(q.Node()))
	if err != nil || row == nil {
		return column.Value{Null: true}, err
	}
	return row.Cols[0].Value(0), nil
}

// ValueOf evaluates an expression that contains no column references.
func (env *Env) ValueOf(ex *Execution, x *pg.Node) (column.Value, error) {
	return env.Scalar(ex, sql.Select{Columns: []*pg.Node{x}})
}

// TableRef returns a schema-qualified reference to t for an internal query, so that the query does
// not depend on search_path. alias may be empty.
func (env *Env) TableRef(t *schema.Table, alias string) *pg.RangeVar {
	if env.Txn.Temps.Of(t) != nil {
		return sql.Table(catalog.TempSchema, catalog.BaseName(t.Name), alias)
	}
	return syntax.PermanentTableRef(t, alias)
}

// WithVirtual returns a catalog in which VirtualRef(v.Name) resolves to v.
func WithVirtual(base plan.Catalog, v *plan.Virtual) plan.Catalog {
	return plan.Overlay{Base: base, Relations: map[string]*plan.Relation{sql.HiddenName(v.Name): {Virtual: v}}}
}

// VirtualRef returns a FROM item for a relation that was added with WithVirtual. References to its
// columns must be qualified with name.
func VirtualRef(name string) *pg.RangeVar { return sql.Table("", sql.HiddenName(name), "") }

// RunQuery binds the parameters and starts the operators.
func (env *Env) RunQuery(ctx context.Context, ex *Execution, p *Prepared, params []column.Value) error {
	if err := env.CatchUpBeforeReplan(ctx, ex); err != nil {
		return err
	}
	if err := env.Replan(ctx, p); err != nil {
		return err
	}
	if p.Constants != nil {
		params = p.Constants
	}
	if err := p.checkLockable(); err != nil {
		return err
	}
	if ex.Paused {
		ctx = env.Txn.Temps.PinRows(ctx, p.Query.Root)
	}
	env.Begin(ctx, ex, p.Text())
	// Lock first, because the query must read what was committed while it waited.
	reads, err := p.locking.lockTemporal(env, ex)
	if err != nil {
		return err
	}
	if err := env.openQueryRunner(ex, p); err != nil {
		return err
	}
	if err := env.checkDumpable(ex, p); err != nil {
		return err
	}
	root, err := env.BindAndAdmit(ex, p, params)
	if err != nil {
		return err
	}
	if ex.Paused && p.Query.ReadsTables() {
		if err := ex.Runner.PinStreams(ex.FnCtx, root); err != nil {
			return err
		}
	}
	ex.Tag = "SELECT"
	if ex.Rows, err = env.startPlan(ctx, ex, p, root, params, true); err != nil {
		return err
	}
	if p.locking != nil {
		ex.Rows = &lockingRows{ex.Rows, ex, p.locking, reads}
	}
	if env.isDump() && strings.Contains(p.Text(), "pg_catalog.") { // the queries that read a table's rows do not name pg_catalog
		ex.Rows = &dumpedDefinitions{ex.Rows, p.Columns}
	}
	ex.Rows = &outputRows{Rows: ex.Rows, ctx: ex.FnCtx, memory: resource.Reservation{Account: ex.Memory}}
	return nil
}

// openQueryRunner sets ex.Runner. Scans start only when rows are fetched, and a cursor must not see what other
// statements change in the meantime, so a paused query fixes the commits that it reads now. RunQuery does the
// same for temporary tables and streams.
func (env *Env) openQueryRunner(ex *Execution, p *Prepared) error {
	if !ex.Paused || !p.Query.ReadsTables() || env.ClusterState == nil {
		ex.Runner = env.OpenRunner(ex, false)
		return nil
	}
	if err := env.Txn.FlushWrites(ex.Ctx); err != nil {
		return err
	}
	reading := env.Txn.ReadSnapshot(true)
	reading.State(func() (_ *clusterview.State, staleness time.Duration, err error) {
		if catchUp := env.CatchUpFunc(ex); catchUp != nil {
			staleness, err = catchUp()
		}
		return env.ClusterState(), staleness, err
	})
	if err := reading.CatchUpError(); err != nil {
		return err
	}
	writes, err := env.Txn.VisibleWrites(reading).Clone(ex.Memory)
	if err != nil {
		return err
	}
	ex.Runner = env.openRunner(ex, false, env.Settings.Parsed().Snapshot, reading, writes)
	return nil
}

// BeginWithRunner calls Begin and opens the runner that executes the statement's table scans (plan
// leaves).
func (env *Env) BeginWithRunner(ctx context.Context, ex *Execution, text string, trace bool) {
	env.Begin(ctx, ex, text)
	ex.Runner = env.OpenRunner(ex, trace)
}

// OpenRunner returns a runner that executes the leaves of a plan, which are the parts that read
// tables. All queries on one runner see the same cluster state.
func (env *Env) OpenRunner(ex *Execution, trace bool) leaf.Runner {
	return env.OpenRunnerAt(ex, trace, env.Settings.Parsed().Snapshot, env.Txn.ReadSnapshot(ex.Paused))
}

// OpenRunnerAt is like OpenRunner, but reads a given snapshot. The parameter name is a snapshot ID,
// and reading tracks a snapshot that several statements share. If neither is set, the runner reads
// the latest data.
func (env *Env) OpenRunnerAt(ex *Execution, trace bool, name string, reading *snapshot.Tracker) leaf.Runner {
	return env.openRunner(ex, trace, name, reading, env.Txn.VisibleWrites(reading))
}

// openRunner is like OpenRunnerAt, for the given uncommitted writes.
func (env *Env) openRunner(ex *Execution, trace bool, name string, reading *snapshot.Tracker, writes *txn.WriteSet) leaf.Runner {
	p := env.Settings.Parsed()
	return env.NewRunner(leaf.Options{
		QueryID:        ex.Running.ID,
		User:           env.Authz.User,
		AllowPartial:   p.AllowPartial && !ex.Prepared.IsWrite() && ex.Prepared.Kind != KindDDL && !ex.Prepared.policyReads(),
		NoExchange:     p.Exchange == "off",
		MemoryLimit:    ex.MemoryLimit(p.MemoryLimit),
		Spill:          env.Spill.For(env.Authz.User),
		Trace:          trace,
		Settings:       p.Servers,
		Writes:         writes,
		CheckConflicts: env.Txn.ConflictCheck(writes),
		Snapshot:       name,
		Imported:       name != "" && name == env.Txn.Imported,
		Reading:        reading,
		CatchUp:        env.CatchUpFunc(ex),
		MaxStaleness:   p.MaxStaleness,
		SystemTime:     p.SystemTime,
		ValidTime:      p.ValidTime,
		Present:        env.Present,
		Roles:          env.Authz.BillingPrincipal().Roles,
		Charge:         ex.Charge,
	})
}

// watchPrivileges makes a running query fail if the user's access to the relations that it reads
// changes.
//
// It also rejects the query if a time travel setting (snapshot, system_time or valid_time) is in
// effect and a security policy of the query reads other tables.
func (env *Env) watchPrivileges(ex *Execution, q *compiler.Query) error {
	p := env.Settings.Parsed()
	if q.NoHistory && p.Snapshot != "" {
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied to read a materialized view at a snapshot").
			WithDetail("The view could show earlier rows of a table that you may not read.")
	}
	if q.NoHistory && env.changedSinceSnapshot(q.Reads) {
		return sqlerr.New(sqlerr.SerializationFailure, "could not serialize access due to a concurrent change of a materialized view").
			WithDetail("Its definition, sources or privileges are newer than the transaction's snapshot.")
	}
	if q.PolicyReads && (p.Snapshot != "" || p.SystemTime != nil || p.ValidTime != nil) {
		return sqlerr.New(sqlerr.InsufficientPrivilege,
			"permission denied: the settings snapshot, system_time and valid_time cannot be used with a security policy that reads other tables").
			WithDetail("The same holds for a stored materialized view whose query runs under your policies, " +
				"a security_barrier view that combines rows, and a table whose valid time you may not read.").
			WithHint("Reset the setting, and put AS OF SNAPSHOT or FOR SYSTEM_TIME after the table names in the statement instead.")
	}
	ex.HasHiddenData = ex.HasHiddenData || q.Hides
	ex.hidesAboveScans = ex.hidesAboveScans || q.HidesAboveScans
	if len(q.TagWarnings) > 0 {
		ex.TagWarnings = q.TagWarnings
	}
	if ex.Watch == nil && env.Txn.Shared != nil && !ex.Prepared.IsWrite() && ex.Prepared.Kind != KindDDL {
		ex.Watch = env.Authz.NewWatch(q)
	}
	return nil
}

// ReadLatest makes the statement's queries read the latest data instead of a snapshot, until the
// returned function is called. Constraint checks need this, because constraints must hold for the
// latest data.
func (env *Env) ReadLatest(ex *Execution) (back func()) {
	if !env.Txn.ReadsSnapshot() {
		return func() {}
	}
	old := ex.Runner
	ex.Runner = env.OpenRunnerAt(ex, false, "", nil)
	return func() { ex.Runner = old }
}

// firstRowOf runs a prepared query within a statement and returns its first row, or nil if the
// result is empty.
func (env *Env) firstRowOf(ex *Execution, q *Prepared) (*column.Batch, error) {
	defer plan.HoldInterrupts()()
	rows, err := env.Query(ex, q, nil)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return nil, err
		}
		if b.N > 0 {
			return b.Where(func(i int) bool { return i == 0 }), nil
		}
	}
}

// Evaluate evaluates expressions that contain no column references.
func (env *Env) Evaluate(ctx *fn.Context, parsed *sql.Statement, exprs []*pg.Node) ([]column.Value, error) {
	alone := *parsed
	alone.Node = sql.Select{Columns: exprs}.Node()
	q, err := env.Plan(ctx.Context, &alone, nil, true)
	if err != nil {
		return nil, err
	}
	if len(q.ParamTypes) > 0 {
		return nil, sqlerr.New(sqlerr.UndefinedParameter, "there is no parameter $1")
	}
	if q.ReadsTables() {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "a subquery in an EXECUTE parameter cannot read tables")
	}
	ex := &Execution{Ctx: ctx.Context, FnCtx: ctx, CaughtUp: new(CatchUpState)}
	root, err := q.Bind(ex.FnCtx, nil)
	if err != nil {
		return nil, err
	}
	rows, err := env.RunPlan(ex, &Prepared{Query: q}, root, rel.Env{})
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	b, err := rows.Next()
	if err != nil {
		return nil, err
	}
	out := make([]column.Value, len(exprs))
	for i := range out {
		out[i] = b.Cols[i].Value(0)
		if out[i].B != nil {
			out[i].B = append([]byte{}, out[i].B...) // copy, because Close releases the batch
		}
	}
	return out, nil
}
