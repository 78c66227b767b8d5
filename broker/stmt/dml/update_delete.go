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
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/storedexpr"
	"github.com/alluviumdb/alluvium/query/rel"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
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
	// of its key. resumeAt is the end of the period.
	resumed  *insertPlan
	resumeAt *pg.Node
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
	isAction  bool            // the statement is a referential action
	// oldReferences is the index of the first output from selectOldReferences, or 0 if there is none.
	oldReferences int
	// onConflict is true if extra is EXCLUDED. The last output of query is then the index of the
	// input row that causes the update.
	onConflict bool
	// transform, if not nil, rewrites and filters the query's rows.
	transform    func(ctx *fn.Context, found *column.Batch) *column.Batch
	catalogIndex uint64 // Txn.CatalogIndex at prepare time
}

// prepare plans the statement and sets p.Statement.
func (up *updatePlan) prepare(ctx context.Context, env *stmt.Env, p *stmt.Prepared, u updateClauses) (err error) {
	up.verb, up.catalogIndex = u.verb, env.Txn.CatalogIndex()
	need, _ := access.Named(u.verb)
	if up.table, err = ResolveTarget(ctx, env, p, u.target, need, u.set); err != nil {
		return err
	}
	if err := strategyOf(up.table).checkUpdate(p.Parsed, u); err != nil {
		return err
	}
	up.mayMove = up.table.Model() == schema.ModelTemporal && p.Parsed.TimesOf(u.target) == nil
	values, err := up.assign(p.Parsed, u.set)
	if err != nil {
		return err
	}
	if values == nil && len(u.returning) > 0 {
		values, up.returnOnly = make([]*pg.Node, len(up.table.Schema.Fields)), true
	}
	name, written := syntax.AliasOrName(u.target), u.target
	if up.table.Model() == schema.ModelTemporal {
		if portion := p.Parsed.TimesOf(u.target); portion != nil {
			up.clip(portion.Valid, name, values)
		}
		written = sql.Table(u.target.Schemaname, u.target.Relname, u.target.Alias.GetAliasname()) // the target table without its FOR PORTION OF clause
	}
	up.joined = len(u.sel.FromClause) > 0
	u.sel.FromClause = append(sql.From(u.target), u.sel.FromClause...)
	if err := up.plan(ctx, env, p, name, u.sel, values, p.DeclaredTypes); err != nil {
		return err
	}
	p.ParamTypes, p.Statement = up.query.ParamTypes, up
	if len(u.returning) > 0 {
		up.returning, err = prepareReturning(ctx, env, p, up.table, written, u.returning)
	}
	return err
}

// assign returns the expression for each column of the row to write: the updated row for an UPDATE,
// or the tombstone for a DELETE. It also records the columns that an UPDATE changes in up.set, or
// the operation of the tombstone in up.op.
func (up *updatePlan) assign(parsed *sql.Statement, set []*pg.Node) (values []*pg.Node, err error) {
	if up.verb == "DELETE" {
		values, up.op, err = strategyOf(up.table).tombstone()
		return values, err
	}
	if values, err = strategyOf(up.table).assignments(parsed, set); err != nil {
		return nil, err
	}
	changed := map[int]bool{}
	changes := func(field int) bool { return changed[field] }
	for i, v := range values {
		if v != nil {
			changed[i] = true
			up.set = append(up.set, up.table.Schema.Fields[i].Name)
		}
	}
	for i := range up.table.Schema.Fields { // generated columns change with their inputs
		f := &up.table.Schema.Fields[i]
		if ddl.Generated(f) && slices.ContainsFunc(storedexpr.ReferencedFields(up.table.Schema, f.Computed), changes) {
			changed[i] = true
			up.set = append(up.set, f.Name)
		}
	}
	if name := up.movedColumn(); name != "" && !up.mayMove {
		return nil, sqlerr.New(sqlerr.FeatureNotSupported,
			"column %s is part of the key or valid time, so it cannot be changed by FOR PORTION OF, MERGE or ON CONFLICT", name).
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

// assigned returns the expression that item i of a SET list assigns to its column. It also handles the
// form SET (a, b) = (1, 2).
func assigned(set []*pg.Node, i int) (*pg.Node, error) {
	n := set[i].GetResTarget().GetVal()
	m := n.GetMultiAssignRef()
	if m == nil {
		return n, nil
	}
	first := set[i-int(m.Colno-1)] // only the first column has the source
	row := first.GetResTarget().GetVal().GetMultiAssignRef().GetSource().GetRowExpr()
	if row == nil {
		return nil, sqlerr.Unsupported("UPDATE ... SET (columns) = (subquery)").
			WithHint("Use a separate subquery for each column, or join the query in a FROM clause.")
	}
	if len(row.Args) != int(m.Ncolumns) {
		return nil, sqlerr.New(sqlerr.SyntaxError, "number of columns does not match number of values").At(int(row.Location))
	}
	return row.Args[m.Colno-1], nil
}

// plan adds the outputs to sel and plans it as up.query. values holds the new row's expressions,
// and given holds the known parameter types. For a table with delete bitmaps, the outputs are the
// row's position, then the values, the old keys that foreign keys reference, and the old values of
// NOT VALID foreign keys.
func (up *updatePlan) plan(
	ctx context.Context, env *stmt.Env, p *stmt.Prepared, name string, sel *pg.SelectStmt, values []*pg.Node, given []schema.Type,
) (err error) {
	var position []*pg.Node
	if !up.table.Model().Versioned() {
		position = selectPosition(name)
	}
	types := slices.Clone(given)
	if values != nil {
		up.rows = selectRow(up.table, name, sel, values)
		up.rows.placeOutputs(sel, len(position), &types)
	}
	if up.movedColumn() != "" {
		up.moved = selectRow(up.table, name, sel, make([]*pg.Node, len(values)))
	}
	if up.resumeAt != nil {
		if err := up.selectResumed(ctx, env, name, sel, &types); err != nil {
			return err
		}
	}
	if up.verb == "UPDATE" {
		if up.rows.rules, err = constraint.RulesWithPolicies(ctx, env, p, up.table, access.Update); err != nil {
			return err
		}
	}
	if position != nil {
		up.selectReferencedKeys(env, name, sel)
		// A referential action is exempt from nothing, because SET DEFAULT may assign the deleted key.
		if up.verb == "UPDATE" && !up.isAction {
			up.oldReferences = len(position) + len(sel.TargetList)
			sel.TargetList = append(sel.TargetList, selectOldReferences(up.table, name)...)
		}
		sel.TargetList = append(position, sel.TargetList...)
	}
	if up.onConflict {
		sel.TargetList = append(sel.TargetList, syntax.ResTarget(syntax.InternalColumn(excluded, "_row")))
	}
	up.query, err = planSource(ctx, env, p, sel, types, up.extra, up.rows, up.resumed)
	return err
}

// Execute implements stmt.Statement.
func (up *updatePlan) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := strategyOf(up.table).checkWritable(env.Txn, up.verb); err != nil {
		return err
	}
	env.BeginWithRunner(ctx, ex, p.Text(), false)
	return env.Retry(ex, p, []uint32{up.table.ID}, func(w stmt.Statement) error {
		up := w.(*updatePlan)
		if !up.hasActions() {
			return up.once(env, ex, params)
		}
		return env.Txn.Atomically(ex.Ctx, func() error { return up.once(env, ex, params) })
	})
}

func (up *updatePlan) once(env *stmt.Env, ex *stmt.Execution, params []column.Value) error {
	w := newTableWriter(ex.Ctx, ex.Memory, env, up.table)
	a := strategyOf(up.table).newApplier(ex, w)
	defer a.close()
	if up.returning != nil {
		w.retained = w.emptyRows()
	}
	a.begin(up.verb, up.set)
	frees := up.newFreed(env, ex)
	n, err := up.collect(ex, a, w, params, frees)
	if err == nil {
		err = a.validate()
	}
	if err != nil {
		return err
	}
	changes, err := frees.enforce(env, ex, up, w)
	if err != nil {
		return err
	}
	w.more = append(w.more, changes...)
	// Evaluate RETURNING before the commit, so that nothing is written if it fails.
	if up.returning != nil {
		if ex.Batches, err = up.returning.compute(env, ex, w, params); err != nil {
			return err
		}
	}
	if n > 0 || w.n > 0 {
		if err = a.commit(); err == nil {
			err = frees.runDeferred()
		}
	}
	ex.Tag = up.verb + " " + strconv.FormatInt(n, 10)
	return err
}

// collect runs the statement's query. It passes each matching row to the applier, which removes or
// supersedes it, and writes its replacement to the table. It returns the number of affected rows.
func (up *updatePlan) collect(ex *stmt.Execution, a applier, w *tableWriter, params []column.Value, frees *freedKeys) (n int64, err error) {
	w.op, w.catalogIndex = up.op, up.catalogIndex
	if up.moved != nil {
		return up.collectMoved(ex, w, params)
	}
	// Resumed rows need their own writer, because all rows of a block have the same operation.
	var resumed *tableWriter
	if up.resumed != nil {
		resumed = newTableWriter(w.ctx, w.memory, w.env, w.table)
		defer resumed.close()
	}
	err = up.forEachTarget(w.env, ex, up.query, up.rows, params, func(b *column.Batch) error {
		for i := 0; len(w.repeated) > 0 && i < b.N; i++ {
			if w.repeated[inputRow(b, i)] {
				return errUpdatedTwice
			}
		}
		b = a.retire(up, b)
		n += int64(b.N)
		frees.add(b)
		if b.N == 0 || up.rows == nil {
			return nil
		}
		if resumed != nil {
			if err := up.writeResumed(ex, resumed, b); err != nil {
				return err
			}
		}
		out, err := up.rows.buildRows(ex.FnCtx, b)
		if err != nil {
			return err
		}
		if up.returnOnly {
			w.retained.Extend(out)
			return nil
		}
		frees.addNew(up.table, out)
		if up.oldReferences > 0 {
			w.refs.NoteUpdated(b.Cols[up.oldReferences:], out)
		}
		for i := 0; up.onConflict && i < b.N; i++ {
			w.origins = append(w.origins, origin{input: inputRow(b, i), updated: true})
		}
		return w.add(out)
	})
	if err == nil && resumed != nil {
		err = w.appendBlocks(resumed)
	}
	return n, err
}

// inputRow returns the index of the input row that causes row i of the query of ON CONFLICT DO UPDATE.
func inputRow(found *column.Batch, i int) int { return int(found.Cols[len(found.Cols)-1].Value(i).I) }

// forEachTarget runs the query that finds the rows to update or delete, and passes its batches to
// f.
//
// With FROM or USING, the join can return a target row several times. For an append-only table,
// forEachTarget removes these duplicates by key and valid time, so rows.from must point to the
// query outputs with the stored values of those columns. For other tables, applier.retire later
// removes the duplicates by row position.
func (up *updatePlan) forEachTarget(
	env *stmt.Env, ex *stmt.Execution, query *stmt.Prepared, rows *insertPlan, params []column.Value, f func(*column.Batch) error,
) error {
	params = params[:min(len(params), len(query.ParamTypes))]
	if !up.joined || !up.table.Model().Versioned() {
		return env.ForEachBatch(ex, query, params, f)
	}
	var identity []int
	version := conflictKeyOf(up.table)
	for i, from := range rows.from {
		if version.has(up.table.Schema.Fields[i].Name) {
			identity = append(identity, from)
		}
	}
	var key []byte
	seen, reserved := map[string]bool{}, int64(0)
	defer func() { ex.FnCtx.Memory.Release(reserved) }()
	return env.ForEachBatch(ex, query, params, func(b *column.Batch) error {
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
		if err := ex.FnCtx.Memory.Reserve(added); err != nil {
			return err
		}
		reserved += added
		return f(first)
	})
}
