package session

import (
	"cmp"
	"context"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Every query of a session, whether a client sent it or a statement needs it internally, is planned
// by compile and executed by runPlan. No other code may call plan.Prepare or rel.Run. Internal
// queries are syntax trees from a sql.Builder, never concatenated text. Tests in
// internal/importrules enforce both rules.

// compile plans a query.
func (env *Env) compile(ctx context.Context, parsed *sql.Statement, opt plan.Options) (*plan.Query, error) {
	return plan.Prepare(env.FnContext(ctx), parsed, opt)
}

// runPlan starts the operators of root, which is a bound plan of p. It supplies env.Leaves and
// env.Spill.
//
// INVARIANT: servers cannot see the rows in the transaction's write buffer, so the buffer is
// flushed before any query that reads a table. Key lookups are exempt, because their callers search
// the buffer themselves.
func (env *Env) runPlan(r *Execution, p *Prepared, root plan.Node, opts rel.Env) (rel.Rows, error) {
	if outer := r.prepared; outer != nil && (outer.isWrite() || outer.kind == KindDDL) {
		if err := p.checkLocksTaken(); err != nil {
			return nil, err
		}
	}
	if env.txn.hasBufferedRows() && !p.keyLookup && p.query.ReadsTables() {
		if err := env.txn.flushWrites(r.ctx); err != nil {
			return nil, err
		}
	}
	opts.Leaves, opts.Spill = r.runner, env.Spill
	return rel.Run(r.fnCtx, root, opts)
}

// query runs a query as a part of a statement, which continues when the rows are closed.
func (env *Env) query(r *Execution, p *Prepared, params []column.Value) (rel.Rows, error) {
	if r.runner == nil {
		r.runner = env.openRunner(r, false)
	}
	root, err := env.bindAndAdmit(r, p, params)
	if err != nil {
		return nil, err
	}
	inner, ctx := *r, *r.fnCtx
	inner.ctx, inner.stop = context.WithCancel(r.ctx)
	ctx.Context = inner.ctx
	inner.fnCtx = &ctx
	rows, err := env.startWithFallback(inner.ctx, &inner, p, root, params)
	if err != nil {
		inner.stop()
	} else if p.locking != nil {
		rows = &lockingRows{rows, r, p.locking}
	}
	return rows, err
}

// forEachBatch runs a query as a part of a statement and calls f with its rows.
func (env *Env) forEachBatch(r *Execution, p *Prepared, params []column.Value, f func(*column.Batch) error) error {
	rows, err := env.query(r, p, params)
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

// firstRow runs an internal query as a part of a statement and returns its first row, or nil.
func (env *Env) firstRow(r *Execution, parsed *sql.Statement) (*column.Batch, error) {
	q, err := env.Prepare(r.ctx, parsed, nil)
	if err != nil {
		return nil, err
	}
	return env.firstRowOf(r, q)
}

// scalar returns the first value of an internal query, or NULL if it has no row.
func (env *Env) scalar(r *Execution, q sql.Select) (column.Value, error) {
	row, err := env.firstRow(r, new(sql.Builder).Statement(q.Node()))
	if err != nil || row == nil {
		return column.Value{Null: true}, err
	}
	return row.Cols[0].Value(0), nil
}

// valueOf returns the value of an expression without columns.
func (env *Env) valueOf(r *Execution, x *pg.Node) (column.Value, error) {
	return env.scalar(r, sql.Select{Columns: []*pg.Node{x}})
}

// unguarded exempts an internal query from privileges, row policies and masks. The client must have
// written no part of the query except names.
func unguarded(parsed *sql.Statement) *sql.Statement {
	parsed.Unguarded = true
	return parsed
}

// tableRef names a table in an internal query, whatever the search path is. alias may be empty.
func (env *Env) tableRef(t *schema.Table, alias string) *pg.RangeVar {
	if env.txn.temps.of(t) != nil {
		return sql.Table(tempSchema, baseName(t.Name), alias)
	}
	return permanentTableRef(t.Name, alias)
}

// permanentTableRef is tableRef for the raw name of a table that is not temporary.
func permanentTableRef(raw, alias string) *pg.RangeVar {
	space, name := schema.SplitSchema(raw)
	return sql.Table(cmp.Or(space, schema.PublicSchema), name, alias)
}

// withVirtual returns a catalog in which virtualRef(v.Name) resolves to v.
func withVirtual(base plan.Catalog, v *plan.Virtual) plan.Catalog {
	return plan.Overlay{Base: base, Relations: map[string]*plan.Relation{sql.HiddenName(v.Name): {Virtual: v}}}
}

// virtualRef names a relation of withVirtual in FROM. Its columns are qualified with name.
func virtualRef(name string) *pg.RangeVar { return sql.Table("", sql.HiddenName(name), "") }

// castNode converts an expression to a type.
func castNode(x *pg.Node, to schema.Type) *pg.Node { return sql.Cast(x, typeNameOf(to)) }
