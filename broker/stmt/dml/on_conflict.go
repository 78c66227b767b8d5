package dml

import (
	"context"
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// onConflict is the plan of ON CONFLICT for a table with unique keys.
type onConflict struct {
	// keys are the arbiters: the unique keys whose conflicts the clause handles. A conflict on any
	// other key is an error.
	keys []schema.Unique
	// index is the unique expression index or partial index that the conflict target names, or nil.
	index  *schema.UniqueIndex
	update *updatePlan // the plan of DO UPDATE; nil for DO NOTHING
	// excluded are the conflicting new rows of the current execution.
	excluded *column.Batch
	// uncommitted holds the new rows of the current execution that conflict with a row of the same transaction.
	// It is nil unless the statement has data-modifying CTEs.
	uncommitted map[int]bool
	// implicit is set if the action comes from the table's upsert mode instead of the statement.
	implicit *implicitUpsert
}

// rejectDuplicates is the conflictHandler without a conflict action. It enforces the table's unique
// and foreign keys, if there are any.
type rejectDuplicates struct{}

func (rejectDuplicates) begin(ex *stmt.Execution, w *tableWriter) {
	w.collectKeys(ex, nil)
}

func (rejectDuplicates) resolve(ex *stmt.Execution, w *tableWriter, _ []column.Value) error {
	return w.checkKeys(ex)
}

// excluded is the SQL name of the rows proposed for insertion.
const excluded = "excluded"

// prepareConflict plans ON CONFLICT for an ordinary table, which is one that is not append-only.
// implicit is nil unless the action comes from the table's upsert mode.
func prepareConflict(
	ctx context.Context, env *stmt.Env, p *stmt.Prepared, t *schema.Table, to *pg.RangeVar,
	c *pg.OnConflictClause, implicit *implicitUpsert,
) (conflictHandler, error) {
	keys, index, err := arbiters(ctx, env, t, c)
	if err != nil || len(keys) == 0 {
		return rejectDuplicates{}, err
	}
	out := &onConflict{keys: keys, index: index, implicit: implicit}
	if c.Action != pg.OnConflictAction_ONCONFLICT_UPDATE {
		return out, nil
	}
	if to.Relname == excluded {
		return nil, sqlerr.Unsupported(`ON CONFLICT DO UPDATE on a table named "excluded"`).At(int(c.Location))
	}
	target := syntax.AliasOrName(to)
	var where []*pg.Node
	if index != nil {
		if where, err = constraint.IndexJoinConditions(t, index, target, excluded); err != nil {
			return nil, err
		}
	}
	for _, name := range keys[0].Columns {
		if index == nil {
			where = append(where, sql.Equal(syntax.InternalColumn(target, name), syntax.InternalColumn(excluded, name)))
		}
	}
	// Check this before the privileges, so that the more specific error is reported.
	if err := rejectSnapshotTarget(p.Parsed, to, "UPDATE"); err != nil {
		return nil, err
	}
	out.update = &updatePlan{extra: excludedRows(t, &out.excluded), onConflict: true}
	if implicit != nil {
		out.update.transform = implicit.mergeIntoStored
		// The action has no SET list, but it can change every column outside the key.
		for i := range t.Schema.Fields {
			if !slices.Contains(implicit.keys, i) {
				out.update.set = append(out.update.set, t.Schema.Fields[i].Name)
			}
		}
	}
	own := &stmt.Prepared{Parsed: p.Parsed, DeclaredTypes: p.ParamTypes, CatalogVersion: p.CatalogVersion}
	if err := out.update.prepare(ctx, env, own, updateClauses{"UPDATE", to, fromExcluded(append(where, c.WhereClause)), c.TargetList, nil}); err != nil {
		return nil, err
	}
	for i, t := range own.ParamTypes {
		setParam(&p.ParamTypes, i+1, t)
	}
	return out, nil
}

// excludedRows returns the EXCLUDED relation, which reads *rows at execution time. The rows
// must come from conflictingRows.
func excludedRows(t *schema.Table, rows **column.Batch) *plan.Virtual {
	v := &plan.Virtual{Schema: "pg_temp", Name: excluded, Batches: stmt.OneBatch(rows), Numbered: true}
	for i := range t.Schema.Fields {
		v.Cols = append(v.Cols, plan.OutCol{Name: t.Schema.Fields[i].Name, Type: t.Schema.Fields[i].Type})
	}
	return v
}

// conflictingRows returns the rows of EXCLUDED: the input rows for which conflicts is true. Their
// hidden column _row holds their index in the input.
func conflictingRows(rows *column.Batch, conflicts func(i int) bool) *column.Batch {
	out, inputs := rows.Where(conflicts), column.New(schema.Int64, 0)
	for i := range rows.N {
		if conflicts(i) {
			inputs.Append(column.IntValue(schema.Int64, int64(i)))
		}
	}
	return &column.Batch{N: out.N, Cols: append(slices.Clip(out.Cols), column.NewConst(column.NullValue(schema.Text), out.N), inputs)}
}

// fromExcluded returns a SELECT from EXCLUDED without output columns.
func fromExcluded(where []*pg.Node) *pg.SelectStmt {
	return sql.Select{From: sql.From(stmt.VirtualRef(excluded)), Where: where}.Node().GetSelectStmt()
}

// noArbiter returns the error for DO UPDATE without a conflict target.
func noArbiter(c *pg.OnConflictClause) error {
	return sqlerr.New(sqlerr.SyntaxError, "ON CONFLICT DO UPDATE requires inference specification or constraint name").
		WithHint("For example, ON CONFLICT (column_name).").At(int(c.Location))
}

var errUpdatedTwice = sqlerr.New(sqlerr.CardinalityViolation, "ON CONFLICT DO UPDATE command cannot affect row a second time").
	WithHint("Ensure that no rows proposed for insertion within the same command have duplicate constrained values.")

// checkArbiterPredicate binds the predicate of ON CONFLICT (…) WHERE, and infers the types of its parameters.
// The predicate only selects an index and is never evaluated, so nothing else would report its errors.
func checkArbiterPredicate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, n *pg.InsertStmt) (err error) {
	predicate := n.OnConflictClause.GetInfer().GetWhereClause()
	if predicate == nil {
		return nil
	}
	sql.Walk(predicate, func(n *pg.Node) {
		if s := n.GetSubLink(); s != nil {
			err = sqlerr.New(sqlerr.FeatureNotSupported, "cannot use subquery in index predicate").At(int(s.Location))
		}
	})
	if err != nil {
		return err
	}
	// As in PostgreSQL, the predicate can have any type.
	sel := sql.Select{From: sql.From(n.Relation), Where: []*pg.Node{sql.IsNull(predicate)}}
	q, err := planSource(ctx, env, p, sel.Node().GetSelectStmt(), p.ParamTypes, nil)
	if err != nil {
		return err
	}
	for i, t := range q.ParamTypes {
		setParam(&p.ParamTypes, i+1, t)
	}
	return nil
}

// arbiters returns the unique key that the conflict target names, or all unique keys if there is no
// target.
func arbiters(ctx context.Context, env *stmt.Env, t *schema.Table, c *pg.OnConflictClause) ([]schema.Unique, *schema.UniqueIndex, error) {
	loc := int(c.Location)
	if c.Infer == nil {
		if c.Action == pg.OnConflictAction_ONCONFLICT_UPDATE {
			return nil, nil, noArbiter(c)
		}
		all := slices.Clip(t.Keys())
		for _, x := range t.Schema.UniqueIndexes {
			all = append(all, schema.Unique{Name: x.Name, Columns: x.Parts, Index: true})
		}
		return all, nil, nil
	}
	named, find := map[string]bool{}, t.Schema.Finder()
	for _, n := range c.Infer.IndexElems {
		if n.GetIndexElem().GetExpr() != nil {
			clear(named) // the conflict target has an expression, so no key on plain columns can match
			break
		}
		if i := find(n.GetIndexElem().GetName(), false); i >= 0 {
			named[t.Schema.Fields[i].Name] = true
		} else if name := n.GetIndexElem().GetName(); find(name, true) < 0 {
			return nil, nil, sqlerr.New(sqlerr.UndefinedColumn, "column %q does not exist", name).At(loc)
		}
	}
	for _, u := range t.Keys() {
		same := c.Infer.Conname == u.Name && !u.Index
		if c.Infer.Conname == "" {
			same = len(named) == len(u.Columns) && len(c.Infer.IndexElems) >= len(named) &&
				!slices.ContainsFunc(u.Columns, func(name string) bool { return !named[name] })
		}
		if same {
			return []schema.Unique{u}, nil, nil
		}
	}
	if c.Infer.Conname == "" {
		x, err := constraint.ArbiterIndex(ctx, env, t, c.Infer)
		if err != nil {
			return nil, nil, err
		}
		if x != nil {
			return []schema.Unique{{Name: x.Name, Columns: x.Parts, Index: true}}, x, nil
		}
	}
	if c.Infer.Conname != "" {
		return nil, nil, sqlerr.New(sqlerr.UndefinedObject, "constraint %q for table %q does not exist", c.Infer.Conname, catalog.BaseName(t.Name)).At(loc)
	}
	return nil, nil, sqlerr.New("42P10", "there is no unique or exclusion constraint matching the ON CONFLICT specification").At(loc)
}

func (c *onConflict) begin(ex *stmt.Execution, w *tableWriter) {
	w.keys, w.bufferOnly = constraint.NewKeyChecker(w.env, ex, w.table, nil), true
	if c.update != nil {
		w.freed = c.update.newFreed(w.env, ex)
	}
}

// resolve applies the conflict action to the rows that w has buffered. Rows with new keys are
// inserted, and the others are skipped or update the stored rows.
func (c *onConflict) resolve(ex *stmt.Execution, w *tableWriter, params []column.Value) error {
	env, rows, keys := w.env, w.rows, w.keys
	w.rows, w.bufferOnly = nil, false
	defer func() { keys.Release(); c.uncommitted = nil }()
	if w.keys = constraint.NewKeyChecker(env, ex, w.table, nil); rows == nil {
		return nil
	}
	w.keys.Written = keys.Written
	if w.refs = constraint.NewForeignKeyChecker(env, ex, w.table, nil); w.refs != nil {
		w.refs.Written, w.refs.Index = keys.Written, keys.Index
	}
	if err := keys.CheckNotNull(); err != nil {
		return err
	}
	one, err := c.implicit.latest(ex.Ctx, rows)
	if err != nil {
		return err
	}
	merged := one != rows
	if merged {
		if w.batched {
			return errUpdatedTwice // each statement needs its own outcome
		}
		again := constraint.NewKeyChecker(env, ex, w.table, nil)
		again.Written = keys.Written
		keys.Release()
		rows, keys = one, again
		if err := keys.Add(rows); err != nil {
			return err
		}
	}
	taken, duplicate, err := c.classify(env, ex, keys)
	if err != nil {
		return err
	}
	if c.update != nil {
		w.repeated = keys.Repeated()
		for row := range w.repeated {
			if !taken[row] {
				return errUpdatedTwice
			}
		}
	}
	fresh := rows.Where(func(i int) bool { return !taken[i] && !duplicate[i] })
	if fresh.N > 0 && merged && c.implicit.rebuild != nil {
		if fresh, err = c.implicit.rebuild.buildRows(ex.FnCtx, fresh); err != nil {
			return err
		}
	}
	if fresh.N > 0 {
		if err := w.add(fresh); err != nil {
			return err
		}
	}
	w.keys.Fresh, w.origins = fresh.N, make([]origin, 0, rows.N)
	for i := range rows.N {
		if !taken[i] && !duplicate[i] {
			w.origins = append(w.origins, origin{input: i})
		}
	}
	if c.update != nil {
		if err := c.replace(env, ex, w, params, conflictingRows(rows, func(i int) bool { return taken[i] })); err != nil {
			return err
		}
	}
	for _, u := range c.keys {
		if c.update == nil || c.index == nil && !slices.ContainsFunc(u.Columns, func(name string) bool { return slices.Contains(c.update.set, name) }) {
			w.keys.Checked = append(w.keys.Checked, u.Name)
		}
	}
	return w.checkKeys(ex)
}

// classify reports for each row whether it conflicts with a stored row (taken) or, for DO NOTHING,
// with an earlier row of the statement (duplicate).
func (c *onConflict) classify(env *stmt.Env, ex *stmt.Execution, keys *constraint.KeyChecker) (taken, duplicate []bool, err error) {
	keys.Keys = slices.DeleteFunc(keys.Keys, func(key constraint.UniqueKey) bool {
		return !slices.ContainsFunc(c.keys, func(u schema.Unique) bool { return u.Name == key.Name })
	})
	taken, duplicate = make([]bool, keys.Len()), make([]bool, keys.Len())
	// skipped collects the rows that DO NOTHING skips because they conflict with a committed row.
	// It is needed only if the transaction reads from a fixed snapshot.
	var skipped map[int]bool
	if c.update == nil && env.Txn.Repeatable() {
		skipped = map[int]bool{}
	}
	if env.Txn.View != nil {
		c.uncommitted = map[int]bool{}
	}
	for i := range keys.Keys {
		err := keys.Find(env, ex, &keys.Keys[i], nil, func(row int, segment []byte) error {
			taken[row] = true
			switch own := strings.HasPrefix(string(segment), clusterstate.UncommittedSegment("")); {
			case own && c.uncommitted != nil:
				c.uncommitted[row] = true
			case !own && skipped != nil:
				skipped[row] = true
			}
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
	}
	if err := keys.RequireInSnapshot(env, ex, skipped); err != nil {
		return nil, nil, err
	}
	if c.update != nil {
		return taken, duplicate, nil
	}
	return taken, duplicate, keys.EachDuplicate(func(row int) bool { return taken[row] },
		func(_ *constraint.UniqueKey, row int) error { duplicate[row] = true; return nil })
}

// replace runs DO UPDATE for the conflicting rows in others.
func (c *onConflict) replace(env *stmt.Env, ex *stmt.Execution, w *tableWriter, params []column.Value, others *column.Batch) error {
	if others.N == 0 {
		return nil
	}
	c.excluded = others
	defer func() { c.excluded = nil }()
	if err := c.checkVisible(env, ex, w.table); err != nil {
		return err
	}
	// The update must use the snapshot of classify. In a later one, a conflicting row could be gone,
	// and the new row would then be neither inserted nor applied as an update.
	frees := w.freed
	_, err := c.update.collect(ex, strategyOf(w.table).newApplier(ex, w), w, params, frees)
	if err != nil {
		return err
	}
	if w.more, err = frees.enforce(env, ex, c.update, w); err == nil && frees != nil && len(frees.deferred) > 0 {
		err = sqlerr.New(sqlerr.FeatureNotSupported,
			"ON CONFLICT DO UPDATE cannot change a column that is referenced by a foreign key with an ON UPDATE action").
			WithHint("Use UPDATE instead.")
	}
	return err
}

// checkVisible returns a serialization failure if DO UPDATE would have to update a row that the
// transaction's snapshot does not contain, or if the snapshot shows two rows for a key. The latter
// happens when the transaction has inserted a key that another one deleted after the snapshot.
// It returns errUpdatedTwice if an earlier data-modifying CTE of the statement has written the row.
func (c *onConflict) checkVisible(env *stmt.Env, ex *stmt.Execution, t *schema.Table) error {
	if !env.Txn.ReadsSnapshot() {
		return nil
	}
	if err := env.Txn.CheckNoSnapshot("INSERT … ON CONFLICT DO UPDATE"); err != nil {
		return err
	}
	keys := constraint.NewKeyChecker(env, ex, t, nil)
	defer keys.Release()
	if err := keys.Add(c.excluded); err != nil {
		return err
	}
	at := slices.IndexFunc(keys.Keys, func(key constraint.UniqueKey) bool { return key.Name == c.keys[0].Name })
	matches := make([]int, c.excluded.N)
	count := func(row int, _ []byte) error { matches[row]++; return nil }
	if err := keys.FindVisible(env, ex, &keys.Keys[at], env.Txn.View.Modified(t), count); err != nil {
		return err
	}
	for i, n := range matches {
		if n == 0 && c.uncommitted[inputRow(c.excluded, i)] {
			return errUpdatedTwice
		}
	}
	if slices.ContainsFunc(matches, func(n int) bool { return n != 1 }) {
		return constraint.ConcurrentUpdate()
	}
	return nil
}
