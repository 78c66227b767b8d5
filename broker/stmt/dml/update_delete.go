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
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/security/access"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// bitmapStrategy marks old rows in delete bitmaps and appends their replacements.
type bitmapStrategy struct{}

func (bitmapStrategy) prepareUpdate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, u updateClauses) error {
	return (&updatePlan{verb: u.verb}).prepare(ctx, env, p, u.target, u.sel, u.set, u.returning)
}

func (bitmapStrategy) assignments(*sql.Statement, []*pg.Node) ([]*pg.Node, error) { return nil, nil }
func (bitmapStrategy) tombstone() (*tombstone, error)                             { return nil, nil }

// updatePlan is a prepared UPDATE or DELETE of a table with delete bitmaps. A query finds the rows
// by segment and row number, and computes their replacements. The deletes and the new rows commit
// atomically.
type updatePlan struct {
	verb  string // DELETE or UPDATE
	table *schema.Table
	query *stmt.Prepared
	// rows builds table rows from the query's output: the new rows of an UPDATE, or the old rows of
	// a DELETE with RETURNING. Otherwise it is nil.
	rows      *insertPlan
	returning *returning
	set       []string      // the columns that an UPDATE sets
	extra     *plan.Virtual // an additional relation in scope, such as EXCLUDED, or nil
	frees     []freedKey    // foreign keys that reference the table
	except    *txn.RowSet   // rows that the enclosing statement deletes, or nil
	// over, if not nil, transforms and filters the query's rows.
	over         func(found *column.Batch) *column.Batch
	catalogIndex uint64 // Txn.CatalogIndex at prepare time
}

// maxConflictAttempts bounds the attempts of an autocommit statement that loses write conflicts.
const maxConflictAttempts = 10

// prepare plans the statement. sel has its WHERE clause and additional tables, and set its
// assignments.
func (x *updatePlan) prepare(ctx context.Context, env *stmt.Env, p *stmt.Prepared, r *pg.RangeVar, sel *pg.SelectStmt, set, returning []*pg.Node) (err error) {
	if err := rejectSnapshotTarget(p.Parsed, r, x.verb); err != nil {
		return err
	}
	x.catalogIndex = env.Txn.CatalogIndex()
	need, _ := access.Named(x.verb)
	if x.table, err = ResolveTarget(ctx, env, p, r, need, set); err != nil {
		return err
	}
	sel.FromClause = append(sql.From(r), sel.FromClause...)
	name := syntax.AliasOrName(r)
	if x.verb == "UPDATE" || len(returning) > 0 {
		if err := x.assign(p, name, sel, set); err != nil {
			return err
		}
		if x.verb == "UPDATE" {
			if x.rows.rules, err = constraint.RulesWithPolicies(ctx, env, p, x.table, access.Update); err != nil {
				return err
			}
		}
	}
	if err := x.plan(ctx, env, p, name, sel); err != nil {
		return err
	}
	p.Statement = x
	if len(returning) > 0 {
		x.returning, err = prepareReturning(ctx, env, p, x.table, r, returning)
	}
	return err
}

// assign adds an output to sel for each column: its SET expression or its current value.
func (x *updatePlan) assign(p *stmt.Prepared, name string, sel *pg.SelectStmt, set []*pg.Node) error {
	cols := []int{}
	if len(set) > 0 {
		var err error
		if cols, err = syntax.ColumnsOf(p.Parsed, x.table, set); err != nil {
			return err
		}
	}
	values := make([]*pg.Node, len(x.table.Schema.Fields))
	for i, c := range cols {
		x.set = append(x.set, x.table.Schema.Fields[c].Name)
		v, err := assigned(set[i].GetResTarget().GetVal())
		if err != nil {
			return err
		}
		values[c] = v
	}
	for i := range x.table.Schema.Fields { // generated columns change with their inputs
		f := &x.table.Schema.Fields[i]
		if slices.ContainsFunc(x.set, func(name string) bool { return ddl.DependsOn(f, name) }) {
			x.set = append(x.set, f.Name)
		}
	}
	for i, v := range values {
		if err := checkAssignable(&x.table.Schema.Fields[i], v); err != nil {
			return err
		}
	}
	x.rows = selectRow(x.table, name, sel, values)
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

// assigned returns the expression of one column in SET, also of (a, b) = (1, 2).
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

// plan prepends _segment and _row to the outputs of sel, and plans it.
func (x *updatePlan) plan(ctx context.Context, env *stmt.Env, p *stmt.Prepared, name string, sel *pg.SelectStmt) error {
	types := append([]schema.Type(nil), p.DeclaredTypes...)
	if x.rows != nil {
		x.rows.placeOutputs(sel, 2, &types)
	}
	x.selectReferencedKeys(env, name, sel)
	sel.TargetList = append([]*pg.Node{syntax.ResTarget(syntax.InternalColumn(name, "_segment")), syntax.ResTarget(syntax.InternalColumn(name, "_row"))}, sel.TargetList...)
	q, err := planSource(ctx, env, p, sel, types, x.extra, x.rows)
	if err != nil {
		return err
	}
	x.query, p.ParamTypes = q, q.ParamTypes
	return nil
}

// Execute implements stmt.Statement.
func (x *updatePlan) Execute(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := env.Txn.CheckNoSnapshot(x.verb); err != nil {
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
	defer k.close()
	if x.returning != nil {
		k.retained = emptyRows(x.table)
	}
	if x.verb == "UPDATE" {
		k.keys, k.refs = constraint.NewKeyChecker(env, r, x.table, x.set), constraint.NewForeignKeyChecker(env, r, x.table, x.set)
	}
	frees := x.newFreed(env)
	deleted, err := x.collect(env, r, k, params, frees)
	if err == nil {
		err = k.checkKeys(r, deleted)
	}
	if err != nil {
		return err
	}
	changes, err := frees.enforce(env, r, x, deleted, k.keys)
	if err != nil {
		return err
	}
	k.more = append(k.more, changes...)
	if x.returning != nil { // before the commit, so that an error writes nothing
		if r.Batches, err = x.returning.compute(env, r, k.retained, k.retained.N, params); err != nil {
			return err
		}
	}
	if deleted.N > 0 {
		if err = k.finishWithDeletes(deleted, x.catalogIndex); err == nil {
			err = frees.runDeferred()
		}
	}
	r.Tag = x.verb + " " + strconv.FormatInt(deleted.N, 10)
	return err
}

// collect runs the query, writes the new rows to k, and returns the rows to delete.
func (x *updatePlan) collect(env *stmt.Env, r *stmt.Execution, k *tableWriter, params []column.Value, frees *freedKeys) (*txn.RowSet, error) {
	rows, err := env.Query(r, x.query, params)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	deleted := &txn.RowSet{}
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return deleted, err
		}
		if x.except != nil {
			b = b.Where(func(i int) bool { return !x.except.Has(b.Cols[0].Value(i).B, b.Cols[1].Value(i).I) })
		}
		b = env.Txn.View.ClaimRows(x.table, b)
		if x.over != nil {
			b = x.over(b)
		}
		b = deleted.Add(b)
		frees.add(b)
		if b.N == 0 || x.rows == nil {
			continue
		}
		out, err := x.rows.buildRows(r.FnCtx, b)
		if err != nil {
			return nil, err
		}
		if x.verb == "DELETE" {
			k.retained.Extend(out)
			continue
		}
		frees.addNew(x.table, out)
		if err := k.add(out); err != nil {
			return nil, err
		}
	}
}
