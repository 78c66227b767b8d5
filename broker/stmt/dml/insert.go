// Package dml plans and executes INSERT, PUT, UPDATE, DELETE and MERGE, with ON CONFLICT,
// RETURNING, data-modifying CTEs and referential actions. PUT is an insert into a temporal table
// that overrides existing versions instead of failing. Package session dispatches to this package,
// and package txn commits the resulting changes.
//
// Segments are immutable, so rows change in one of two ways. In an ordinary table, a statement
// marks the old rows in delete bitmaps and appends their replacements. In a versioned table (a
// temporal table, or an upsert table fed by a stream), it only appends new versions and tombstones.
// The strategy interface hides the differences.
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
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/typecheck"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
)

// insertPlan is a prepared INSERT.
type insertPlan struct {
	table *schema.Table
	// from maps each field of the table to a column of the source, or to -1 for the default.
	from []int
	// exempt lists the columns whose jsonb values checkDocuments need not validate, because they
	// are copied from stored rows or were validated during parsing.
	exempt []int
	// exact rejects a numeric that an integer column would round.
	exact bool
	// fixed overrides the defaults of some fields with constants.
	fixed     map[int]column.Value
	rules     *constraint.Rules // defaults and constraints; nil if the table has none
	values    *valueRows        // the source, for VALUES
	query     *stmt.Prepared    // the source, for INSERT … SELECT
	returning *returning        // the plan of the RETURNING clause, or nil
	conflict  conflictHandler
	action    conflictAction // how an append-only (temporal or upsert) table handles conflicting rows
	spareKey  uint64         // see stmt.ReusableBatch
	batchable bool           // consecutive executions can run as one; see canBatch
}

// PrepareInsert prepares INSERT or PUT INTO.
func PrepareInsert(ctx context.Context, env *stmt.Env, p *stmt.Prepared, n *pg.InsertStmt) error {
	t, err := ResolveTarget(ctx, env, p, n.Relation, access.Insert, n.Cols)
	if err != nil {
		return err
	}
	cols, err := syntax.ColumnsOf(p.Parsed, t, n.Cols)
	if err != nil {
		return err
	}
	ins := &insertPlan{table: t, spareKey: env.Spare.NewKey()}
	if err := checkPut(p.Parsed, t, n); err != nil {
		return err
	}
	if t.Model().Versioned() {
		if err := ins.resolveConflictAction(p.Parsed, n); err != nil {
			return err
		}
	}
	if n.WithClause != nil && n.OnConflictClause != nil {
		conflict := &pg.Node{Node: &pg.Node_OnConflictClause{OnConflictClause: n.OnConflictClause}}
		if mentionsAnyCTE(conflict, n.WithClause.Ctes) {
			return sqlerr.Unsupported("a reference to a WITH query in ON CONFLICT").At(int(n.OnConflictClause.Location))
		}
	}
	sel := n.SelectStmt.GetSelectStmt()
	var given int
	switch {
	case sel == nil: // DEFAULT VALUES
		given, ins.values = 0, &valueRows{rows: [][]cell{nil}}
	case plainValues(sel) && valuesReturnSet(sel):
		if len(sel.ValuesLists) > 1 {
			return sqlerr.Unsupported("a set-returning function in a multi-row VALUES list")
		}
		if slices.ContainsFunc(sel.ValuesLists[0].GetList().GetItems(), func(v *pg.Node) bool { return v.GetSetToDefault() != nil }) {
			return sqlerr.Unsupported("DEFAULT in VALUES with a set-returning function")
		}
		given, err = ins.prepareQuery(ctx, env, p, cols, len(n.Cols) > 0, valuesAsSelect(sel.ValuesLists[0]), n.WithClause)
	case plainValues(sel) && n.WithClause == nil:
		given, err = ins.prepareValues(ctx, env, p, cols, len(n.Cols) > 0, sel)
	default:
		given, err = ins.prepareQuery(ctx, env, p, cols, len(n.Cols) > 0, sel, n.WithClause)
	}
	if err != nil {
		return err
	}
	ins.from = make([]int, len(t.Schema.Fields))
	for i := range ins.from {
		ins.from[i] = slices.Index(cols[:given], i)
		if err := ins.identity(i, n.Override); err != nil {
			return err
		}
	}
	ins.nullOmittedColumns()
	if ins.rules, err = constraint.RulesWithPolicies(ctx, env, p, t, access.Insert); err != nil {
		return err
	}
	if err := ins.checkSourceOrder(env.Planning, n.SelectStmt, cols); err != nil {
		return err
	}
	if err := checkArbiterPredicate(ctx, env, p, n); err != nil {
		return err
	}
	p.Statement = ins
	readsSource := ins.values == nil || ins.values.exprs != nil && ins.values.exprs.Query.Written
	p.Blind = !readsSource && n.OnConflictClause == nil && ins.action == noConflictAction && !t.Config.Overwrites()
	if ins.conflict, err = strategyOf(t).prepareConflict(ctx, env, p, ins, n); err != nil {
		return err
	}
	if exprs := n.ReturningClause.GetExprs(); len(exprs) > 0 {
		ins.returning, err = prepareReturning(ctx, env, p, t, n.Relation, exprs)
	}
	ins.batchable = err == nil && ins.canBatch(env, n)
	return err
}

// identity applies the INSERT's OVERRIDING SYSTEM VALUE or OVERRIDING USER VALUE clause to column
// i, if that is an identity column. It rejects explicit values for a GENERATED ALWAYS column unless
// the clause permits them.
func (ins *insertPlan) identity(i int, override pg.OverridingKind) error {
	f, at := &ins.table.Schema.Fields[i], ins.from[i]
	if f.Identity == "" || at < 0 {
		return nil
	}
	if override == pg.OverridingKind_OVERRIDING_USER_VALUE && !ddl.Generated(f) {
		ins.from[i] = -1
		return nil
	}
	given := func(row []cell) bool { return row[at].kind != cellDefault }
	if ddl.Generated(f) {
		if ins.values != nil && !slices.ContainsFunc(ins.values.rows, given) {
			return nil
		}
		return constraint.GeneratedInsertError(f)
	}
	if f.Identity != "always" || override == pg.OverridingKind_OVERRIDING_SYSTEM_VALUE || ins.values != nil && !slices.ContainsFunc(ins.values.rows, given) {
		return nil
	}
	return sqlerr.New(sqlerr.GeneratedAlways, "cannot insert a non-DEFAULT value into column %q", f.Name).
		WithDetail("Column %q is an identity column defined as GENERATED ALWAYS.", f.Name).WithHint("Use OVERRIDING SYSTEM VALUE to override.")
}

// checkCount rejects an INSERT that has more values than target columns. Fewer values are an error
// only if the statement lists the columns explicitly (named).
func checkCount(values, columns int, named bool, loc int) error {
	switch {
	case values > columns:
		return sqlerr.New(sqlerr.SyntaxError, "INSERT has more expressions than target columns").At(loc)
	case values < columns && named:
		return sqlerr.New(sqlerr.SyntaxError, "INSERT has more target columns than expressions").At(loc)
	}
	return nil
}

// prepareQuery plans the query whose rows are inserted.
func (ins *insertPlan) prepareQuery(
	ctx context.Context, env *stmt.Env, p *stmt.Prepared, cols []int, named bool, sel *pg.SelectStmt, with *pg.WithClause,
) (int, error) {
	own := &pg.SelectStmt{}
	syntax.CopySelect(own, sel)
	if with != nil && own.WithClause != nil {
		return 0, sqlerr.New(sqlerr.FeatureNotSupported, "INSERT and its source query cannot both have a WITH clause").At(int(with.Location))
	} else if with != nil {
		own.WithClause = with
	}
	types := slices.Clone(p.DeclaredTypes)
	ins.typeTargets(own, cols, &types)
	source, parsed := *p, *p.Parsed
	source.Parsed, parsed.InsertedColumns = &parsed, len(cols)
	q, err := planSource(ctx, env, &source, own, types, nil)
	if err != nil {
		return 0, err
	}
	if err := checkCount(len(q.Columns), len(cols), named, -1); err != nil {
		return 0, err
	}
	for i, c := range q.Columns {
		if err := constraint.CheckAssignable(&ins.table.Schema.Fields[cols[i]], c.Type, -1); err != nil {
			return 0, err
		}
	}
	ins.query, p.ParamTypes = q, q.ParamTypes
	return len(q.Columns), nil
}

// typeTargets gives bare string literals, NULLs and parameters in the select list the type of their
// target column.
func (ins *insertPlan) typeTargets(sel *pg.SelectStmt, cols []int, types *[]schema.Type) {
	if len(sel.TargetList) > len(cols) {
		return // more values than target columns; the caller reports the error
	}
	list := slices.Clone(sel.TargetList)
	for i, n := range list {
		t := n.GetResTarget()
		to := constraint.ParamType(ins.table.Schema.Fields[cols[i]].Type)
		if ref := t.GetVal().GetParamRef(); ref != nil && typecheck.CheckParamNumber(int(ref.Number), -1) == nil {
			setParam(types, int(ref.Number), to)
			continue
		}
		if c := t.GetVal().GetAConst(); c == nil || c.GetSval() == nil && !c.Isnull || to == schema.Text {
			continue
		}
		list[i] = sql.As(syntax.CastNode(t.Val, to), t.Name)
		list[i].GetResTarget().Location = t.Location
	}
	sel.TargetList = list
}

// setParam gives a parameter a type unless the client has declared one.
func setParam(types *[]schema.Type, number int, t schema.Type) {
	for len(*types) < number {
		*types = append(*types, schema.Type{})
	}
	if x := &(*types)[number-1]; x.ID == schema.TypeInvalid || x.ID == schema.TypeUnknown {
		*x = t
	}
}

// Execute implements stmt.Statement.
func (ins *insertPlan) Execute(ctx context.Context, env *stmt.Env, ex *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := env.Txn.CheckWritable(); err != nil {
		return err
	}
	if ins.values != nil && ins.values.exprs == nil && ins.returning == nil {
		env.Begin(ctx, ex, p.Text())
	} else {
		env.BeginWithRunner(ctx, ex, p.Text(), false)
	}
	if ins.table.ID == 0 && env.Txn.Temps.Of(ins.table) == nil {
		// The target is a temporary table that has been altered or recreated since the statement
		// was prepared.
		if err := env.Reprepare(ex.Ctx, p); err != nil {
			return err
		}
	}
	return env.Retry(ex, p, []uint32{ins.table.ID}, func(w stmt.Statement) error {
		ins := w.(*insertPlan)
		if done, err := ins.runBatch(env, ex, p, params); done {
			return err
		}
		return ins.once(env, ex, params)
	})
}

func (ins *insertPlan) once(env *stmt.Env, ex *stmt.Execution, params []column.Value) error {
	_, err := ins.run(env, ex, params)
	return err
}

// run executes the statement for each list of parameters, of which there are several only in a
// batch. It returns the origins of the written rows, or nil if all input rows were inserted.
func (ins *insertPlan) run(env *stmt.Env, ex *stmt.Execution, executions ...[]column.Value) ([]origin, error) {
	if ins.action != noConflictAction {
		if err := env.Txn.CheckNoTimeTravel("INSERT"); err != nil {
			return nil, err
		}
	}
	w, params := newTableWriter(ex.Ctx, ex.Memory, env, ins.table), executions[0]
	defer w.close()
	if w.batched = len(executions) > 1; ins.returning != nil {
		w.retained = w.emptyRows()
	}
	ins.conflict.begin(ex, w)
	var err error
	if ins.values != nil {
		err = ins.writeValues(env, ex, w, executions)
	} else {
		err = ins.writeQuery(env, ex, w, params)
	}
	if err == nil {
		err = ins.conflict.resolve(ex, w, params)
	}
	// Evaluate RETURNING before the commit, so that nothing is written if it fails.
	if err == nil && ins.returning != nil {
		w.inInputOrder()
		ex.Batches, err = ins.returning.compute(env, ex, w, params)
	}
	if err == nil {
		err = w.withSplitChecks(ex, w.finish)
	}
	if err != nil {
		return nil, err
	}
	if w.spare != nil {
		env.Spare.Put(ins.spareKey, w.spare)
	}
	ex.Tag = insertTag(w.n)
	return w.origins, nil
}

func insertTag(rows int64) string { return "INSERT 0 " + strconv.FormatInt(rows, 10) }

// writeQuery inserts the rows of a query.
func (ins *insertPlan) writeQuery(env *stmt.Env, ex *stmt.Execution, w *tableWriter, params []column.Value) error {
	return env.ForEachBatch(ex, ins.query, params[:min(len(params), len(ins.query.ParamTypes))], func(b *column.Batch) error {
		out, err := ins.buildRows(ex.FnCtx, b)
		if err != nil {
			return err
		}
		return w.add(out)
	})
}

// defaultValues returns n default values for field i.
func (ins *insertPlan) defaultValues(ctx *fn.Context, i, n int) (*column.Vector, error) {
	if x, ok := ins.fixed[i]; ok {
		return column.NewConst(x, n), nil
	}
	if v, ok, err := ins.rules.EvalDefault(ctx, i, n); ok {
		return v, err
	}
	x, err := constraint.DefaultValue(ctx, &ins.table.Schema.Fields[i])
	return column.NewConst(x, n), err
}

// checkDocuments rejects new jsonb values that the type's input function would reject. Such values
// can derive from json values.
func (ins *insertPlan) checkDocuments(rows *column.Batch) error {
	for i, v := range rows.Cols {
		if f := &ins.table.Schema.Fields[i]; f.Type.ID == schema.TypeJSONB && !slices.Contains(ins.exempt, i) {
			if err := textio.CheckJSONB(v); err != nil {
				return constraint.InColumn(err, f)
			}
		}
	}
	return nil
}

// checkNotRounded fails unless the integers stored in column f equal the numerics that they were cast from.
func checkNotRounded(ctx *fn.Context, f *schema.Field, numerics, stored *column.Vector) error {
	var back column.Vector
	if err := castfn.Cast(ctx, stored, schema.Numeric, nil, &back); err != nil {
		return err
	}
	for i := range numerics.N {
		if !numerics.IsNull(i) && column.CompareNumerics(numerics.Value(i), back.Value(i)) != 0 {
			return sqlerr.New(sqlerr.DatatypeMismatch, "column %q is of type %s, but the view's query now returns a value with a fraction", f.Name, f.Type).
				WithHint("Drop the view and create it again.")
		}
	}
	return nil
}

// buildRows converts source rows to rows of the table. It applies defaults, casts and generated
// columns, and checks row constraints.
func (ins *insertPlan) buildRows(ctx *fn.Context, src *column.Batch) (*column.Batch, error) {
	rows := &constraint.NewRows{Batch: column.Batch{N: src.N, Cols: make([]*column.Vector, len(ins.from))}}
	defer rows.Finish()
	out := &rows.Batch
	for i, from := range ins.from {
		f := &ins.table.Schema.Fields[i]
		if ins.rules != nil && ins.rules.Generated[i] != nil {
			continue
		}
		var v *column.Vector
		if from >= 0 {
			v = src.Cols[from]
		} else {
			var err error
			if v, err = ins.defaultValues(ctx, i, src.N); err != nil {
				return nil, err
			}
		}
		var err error
		if out.Cols[i], err = constraint.Coerce(ctx, ins.table, f, v); err != nil {
			return nil, err
		}
		if ins.exact && v.Type.ID == schema.TypeNumeric && f.Type.IsInteger() {
			if err := checkNotRounded(ctx, f, v, out.Cols[i]); err != nil {
				return nil, err
			}
		}
		// A column that needs no conversion, or only a length check, shares the memory of the source.
		if from >= 0 && (out.Cols[i] == v || v.Type.ID == schema.TypeText && f.Type.ID == schema.TypeVarchar) {
			continue
		}
		if err := rows.SetComputed(ctx, i, out.Cols[i]); err != nil {
			return nil, err
		}
	}
	if err := ins.rules.Generate(ctx, ins.table, rows); err != nil {
		return nil, err
	}
	if err := ins.checkDocuments(out); err != nil {
		return nil, err
	}
	if err := NormalizePeriods(ctx, ins.table, out); err != nil {
		return nil, err
	}
	return out, ins.rules.Check(ctx, ins.table, out)
}

// FillTable inserts the rows of a query into a table with the same columns, and returns the command
// tag. If none is true, as for WITH NO DATA, it inserts nothing.
func FillTable(env *stmt.Env, ex *stmt.Execution, t *schema.Table, source *stmt.Prepared, none bool) (string, error) {
	if none {
		return "CREATE TABLE AS", nil
	}
	if len(source.Columns) != len(t.Schema.Fields) { // a materialized view's query is planned again for each use
		return "", sqlerr.New(sqlerr.SerializationFailure, "could not serialize access: the columns of the query of %q have changed concurrently", t.Name).
			WithHint("The transaction might succeed if retried.")
	}
	defer plan.HoldInterrupts()()
	ins := &insertPlan{table: t, query: source, from: make([]int, len(t.Schema.Fields)), exact: true}
	for i := range ins.from {
		ins.from[i] = i
	}
	w := newTableWriter(ex.Ctx, ex.Memory, env, t)
	defer w.close()
	w.keys = constraint.NewKeyChecker(env, ex, t, nil)
	if err := ins.writeQuery(env, ex, w, nil); err != nil {
		return "", err
	}
	if err := w.checkKeys(ex); err != nil {
		return "", err
	}
	return "SELECT " + strconv.FormatInt(w.n, 10), w.finish()
}
