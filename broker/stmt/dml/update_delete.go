package dml

import (
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
)

// updateClauses are the parts of an UPDATE or DELETE.
type updateClauses struct {
	verb   string
	target *pg.RangeVar
	// sel holds the WITH, WHERE and FROM or USING clauses. Planning adds the target table and the
	// outputs.
	sel            *pg.SelectStmt
	set, returning []*pg.Node
}

// PrepareDelete prepares DELETE.
func PrepareDelete(ctx context.Context, env *stmt.Env, p *stmt.Prepared, n *pg.DeleteStmt) error {
	sel := &pg.SelectStmt{WithClause: n.WithClause, WhereClause: n.WhereClause, FromClause: n.UsingClause}
	return new(updatePlan).prepare(ctx, env, p, updateClauses{"DELETE", n.Relation, sel, nil, n.ReturningClause.GetExprs()})
}

// PrepareUpdate prepares UPDATE.
func PrepareUpdate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, n *pg.UpdateStmt) error {
	sel := &pg.SelectStmt{WithClause: n.WithClause, WhereClause: n.WhereClause, FromClause: n.FromClause}
	return new(updatePlan).prepare(ctx, env, p, updateClauses{"UPDATE", n.Relation, sel, n.TargetList, n.ReturningClause.GetExprs()})
}

// updatePlan is a prepared UPDATE or DELETE of any kind of table. It also serves ON CONFLICT DO
// UPDATE and referential actions. A query finds the rows and computes their replacements. The old
// rows are removed and the new ones are written in the same commit.
type updatePlan struct {
	verb  string // DELETE or UPDATE
	table *schema.Table
	query *stmt.Prepared
	// rows builds table rows from the query's output: the new rows of an UPDATE, or the tombstones
	// of a DELETE. It is nil for a DELETE that only sets bits in delete bitmaps, unless RETURNING
	// needs the old rows.
	rows       *insertPlan
	returnOnly bool      // the rows are only for RETURNING, and are not written
	op         schema.Op // in a temporal table, whether the written rows are new versions or tombstones
	// resumed builds the rows that restore the old values at the end of a FOR PORTION OF period. It
	// is set only for a FORWARD temporal table, in which a row stays valid until the next version
	// of its key.
	resumed *insertPlan
	// moved builds the tombstones for the old rows if the statement changes the key or valid time
	// of a temporal table. Otherwise it is nil.
	moved *insertPlan
	// mayMove is true if the statement may change the key or valid time, which only a plain UPDATE
	// of a temporal table can do.
	mayMove   bool
	joined    bool // FROM or USING can make the query return a row more than once
	returning *returning
	set       []string        // the columns that an UPDATE sets
	extra     *plan.Virtual   // an additional relation in scope, such as EXCLUDED, or nil
	frees     []freedKey      // foreign keys that reference the table
	except    *pendingDeletes // rows that the enclosing statements delete
	// transform, if not nil, rewrites and filters the query's rows.
	transform    func(found *column.Batch) *column.Batch
	catalogIndex uint64 // Txn.CatalogIndex at prepare time
}

// maxConflictAttempts bounds the attempts of an autocommit statement that loses write conflicts.
const maxConflictAttempts = 10

// prepare plans the statement and sets p.Statement.
func (x *updatePlan) prepare(ctx context.Context, env *stmt.Env, p *stmt.Prepared, u updateClauses) (err error) {
	x.verb, x.catalogIndex = u.verb, env.Txn.CatalogIndex()
	need, _ := access.Named(u.verb)
	if x.table, err = ResolveTarget(ctx, env, p, u.target, need, u.set); err != nil {
		return err
	}
	if err := strategyOf(x.table).checkUpdate(p.Parsed, u); err != nil {
		return err
	}
	x.mayMove = x.table.Model() == schema.ModelTemporal && p.Parsed.TimesOf(u.target) == nil
	values, err := x.assign(p.Parsed, u.set)
	if err != nil {
		return err
	}
	if values == nil && len(u.returning) > 0 {
		values, x.returnOnly = make([]*pg.Node, len(x.table.Schema.Fields)), true
	}
	name, written := syntax.AliasOrName(u.target), u.target
	var portion *sql.Times
	if x.table.Model() == schema.ModelTemporal {
		if portion = p.Parsed.TimesOf(u.target); portion != nil {
			x.clip(portion.Valid, name, values)
		}
		written = sql.Table(u.target.Schemaname, u.target.Relname, u.target.Alias.GetAliasname()) // the target table without its FOR PORTION OF clause
	}
	x.joined = len(u.sel.FromClause) > 0
	u.sel.FromClause = append(sql.From(u.target), u.sel.FromClause...)
	if err := x.plan(ctx, env, p, name, u.sel, values, p.DeclaredTypes); err != nil {
		return err
	}
	p.ParamTypes, p.Statement = x.query.ParamTypes, x
	if len(u.returning) > 0 {
		x.returning, err = prepareReturning(ctx, env, p, x.table, written, u.returning)
	}
	if err == nil && portion != nil {
		err = x.planResumed(ctx, env, p, portion.Valid, name, u.sel)
	}
	return err
}

// assign returns the expression for each column of the row to write: the updated row for an UPDATE,
// or the tombstone for a DELETE. It also records the columns that an UPDATE changes in x.set, or
// the operation of the tombstone in x.op.
func (x *updatePlan) assign(parsed *sql.Statement, set []*pg.Node) (values []*pg.Node, err error) {
	if x.verb == "DELETE" {
		values, x.op, err = strategyOf(x.table).tombstone()
		return values, err
	}
	if values, err = strategyOf(x.table).assignments(parsed, set); err != nil {
		return nil, err
	}
	for i, v := range values {
		if v != nil {
			x.set = append(x.set, x.table.Schema.Fields[i].Name)
		}
	}
	for i := range x.table.Schema.Fields { // generated columns change with their inputs
		f := &x.table.Schema.Fields[i]
		if slices.ContainsFunc(x.set, func(name string) bool { return ddl.DependsOn(f, name) }) {
			x.set = append(x.set, f.Name)
		}
	}
	if name := x.movedColumn(); name != "" && !x.mayMove {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported, "column %s is part of the key or valid time, so it cannot be changed by FOR PORTION OF, MERGE or ON CONFLICT", name).
			WithHint("Use a plain UPDATE instead.")
	}
	return values, nil
}

func checkAllAssignable(t *schema.Table, values []*pg.Node) error {
	for i, v := range values {
		if err := checkAssignable(&t.Schema.Fields[i], v); err != nil {
			return err
		}
	}
	return nil
}

// checkAssignable rejects a SET expression other than DEFAULT for a GENERATED ALWAYS column. v is
// nil if the column is not assigned.
func checkAssignable(f *schema.Field, v *pg.Node) error {
	switch {
	case v == nil || v.GetSetToDefault() != nil:
	case f.Identity == "always":
		return sqlerr.New(sqlerr.GeneratedAlways, "column %q can only be updated to DEFAULT", f.Name).
			WithDetail("Column %q is an identity column defined as GENERATED ALWAYS.", f.Name)
	case ddl.Generated(f):
		return constraint.GeneratedUpdateError(f)
	}
	return nil
}

// assigned returns the expression that a SET clause assigns to one column. It also handles the form
// SET (a, b) = (1, 2).
func assigned(n *pg.Node) (*pg.Node, error) {
	m := n.GetMultiAssignRef()
	if m == nil {
		return n, nil
	}
	row := m.Source.GetRowExpr()
	if row == nil {
		return nil, sqlerr.Unsupported("UPDATE ... SET (columns) = (subquery)").WithHint("Use a separate subquery for each column, or join the query in a FROM clause.")
	}
	if len(row.Args) != int(m.Ncolumns) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "number of columns does not match number of values").At(int(row.Location))
	}
	return row.Args[m.Colno-1], nil
}

// plan adds the outputs to sel and plans it as x.query. values holds the new row's expressions, and
// given holds the known parameter types. For a table with delete bitmaps, the outputs are the row's
// position, then the values, and then the old keys that foreign keys reference.
func (x *updatePlan) plan(ctx context.Context, env *stmt.Env, p *stmt.Prepared, name string, sel *pg.SelectStmt, values []*pg.Node, given []schema.Type) (err error) {
	var position []*pg.Node
	if !x.table.Model().Versioned() {
		position = selectPosition(name)
	}
	types := slices.Clone(given)
	if values != nil {
		x.rows = selectRow(x.table, name, sel, values)
		x.rows.placeOutputs(sel, len(position), &types)
	}
	if x.movedColumn() != "" {
		x.moved = selectRow(x.table, name, sel, make([]*pg.Node, len(values)))
	}
	if x.verb == "UPDATE" {
		if x.rows.rules, err = constraint.RulesWithPolicies(ctx, env, p, x.table, access.Update); err != nil {
			return err
		}
	}
	if position != nil {
		x.selectReferencedKeys(env, name, sel)
		sel.TargetList = append(position, sel.TargetList...)
	}
	x.query, err = planSource(ctx, env, p, sel, types, x.extra, x.rows)
	return err
}

// Execute implements stmt.Statement.
func (x *updatePlan) Execute(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := strategyOf(x.table).checkWritable(env.Txn, x.verb); err != nil {
		return err
	}
	env.BeginWithRunner(ctx, r, p.Text(), false)
	return env.Retry(r, p, maxConflictAttempts, func(w stmt.Statement) error {
		x := w.(*updatePlan)
		if !x.hasActions() {
			return x.once(env, r, params)
		}
		return env.Txn.Atomically(r.Ctx, func() error { return x.once(env, r, params) })
	})
}

func (x *updatePlan) once(env *stmt.Env, r *stmt.Execution, params []column.Value) error {
	k := newTableWriter(r.Ctx, env, x.table)
	a := strategyOf(x.table).newApplier(r, k)
	defer a.close()
	if x.returning != nil {
		k.retained = emptyRows(x.table)
	}
	a.begin(x.verb, x.set)
	frees := x.newFreed(env)
	n, err := x.collect(r, a, k, params, frees)
	if err == nil {
		err = a.validate()
	}
	if err != nil {
		return err
	}
	changes, err := frees.enforce(env, r, x, k)
	if err != nil {
		return err
	}
	k.more = append(k.more, changes...)
	// Evaluate RETURNING before the commit, so that nothing is written if it fails.
	if x.returning != nil {
		if r.Batches, err = x.returning.compute(env, r, k.retained, k.retained.N, params); err != nil {
			return err
		}
	}
	if x.resumed != nil {
		if err := x.writeResumed(r, k, params); err != nil {
			return err
		}
	}
	if n > 0 || k.n > 0 {
		if err = a.commit(); err == nil {
			err = frees.runDeferred()
		}
	}
	r.Tag = x.verb + " " + strconv.FormatInt(n, 10)
	return err
}

// collect runs the statement's query. It passes each matching row to the applier, which removes or
// supersedes it, and writes its replacement to the table. It returns the number of affected rows.
func (x *updatePlan) collect(r *stmt.Execution, a applier, k *tableWriter, params []column.Value, frees *freedKeys) (n int64, err error) {
	k.op, k.catalogIndex = x.op, x.catalogIndex
	if x.moved != nil {
		return x.collectMoved(r, k, params)
	}
	err = x.forEachTarget(k.env, r, x.query, x.rows, params, func(b *column.Batch) error {
		b = a.retire(x, b)
		n += int64(b.N)
		frees.add(b)
		if b.N == 0 || x.rows == nil {
			return nil
		}
		out, err := x.rows.buildRows(r.FnCtx, b)
		if err != nil {
			return err
		}
		if x.returnOnly {
			k.retained.Extend(out)
			return nil
		}
		frees.addNew(x.table, out)
		return k.add(out)
	})
	return n, err
}

// forEachTarget runs the query that finds the rows to update or delete, and passes its batches to
// f.
//
// With FROM or USING, the join can return a target row several times. For an append-only table,
// forEachTarget removes these duplicates by key and valid time, so rows.from must point to the
// query outputs with the stored values of those columns. For other tables, applier.retire later
// removes the duplicates by row position.
func (x *updatePlan) forEachTarget(env *stmt.Env, r *stmt.Execution, query *stmt.Prepared, rows *insertPlan, params []column.Value, f func(*column.Batch) error) error {
	params = params[:min(len(params), len(query.ParamTypes))]
	if !x.joined || !x.table.Model().Versioned() {
		return env.ForEachBatch(r, query, params, f)
	}
	var identity []int
	version := conflictKeyOf(x.table)
	for i, from := range rows.from {
		if version.has(x.table.Schema.Fields[i].Name) {
			identity = append(identity, from)
		}
	}
	var key []byte
	seen, reserved := map[string]bool{}, int64(0)
	defer func() { r.FnCtx.Memory.Release(reserved) }()
	return env.ForEachBatch(r, query, params, func(b *column.Batch) error {
		var cols []*column.Vector
		for _, c := range identity {
			cols = append(cols, b.Cols[c])
		}
		const entryOverhead = 48 // bytes per map entry, excluding the key
		var added int64
		first := b.Where(func(i int) bool {
			if key = rel.AppendRowKey(key[:0], cols, i); seen[string(key)] {
				return false
			}
			seen[string(key)] = true
			added += int64(len(key)) + entryOverhead
			return true
		})
		if first.N == 0 {
			return nil
		}
		if err := r.FnCtx.Memory.Reserve(added); err != nil {
			return err
		}
		reserved += added
		return f(first)
	})
}
