package session

import (
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// replacement is a prepared DELETE or UPDATE. A query finds the rows, by segment and number,
// and computes what takes their place. Both are published in one step, so that nobody sees a
// row twice or not at all.
type replacement struct {
	verb  string // DELETE or UPDATE
	table *schema.Table
	query *Prepared
	// rows makes rows of the table from the columns of the query behind the first two: for an
	// UPDATE the new ones, for a DELETE with RETURNING those that go, else nil.
	rows      *insertion
	returning *returning
	set       []string      // the columns that an UPDATE sets
	beside    *plan.Virtual // what else the query may name, nil for nothing
	frees     []freedKey    // keys of the rows that others may refer to
	except    *goneRows     // rows that go by another statement, nil for none
	// over makes the rows that come of those that the query finds, nil to leave them as they are.
	over  func(found *column.Batch) *column.Batch
	known uint64 // Session.knows when it was prepared
}

// maxReplacements is how often a statement outside of a block chooses its rows when others
// were faster.
const maxReplacements = 10

func prepareDelete(ctx context.Context, env *Env, p *Prepared, n *pg.DeleteStmt) error {
	x := &replacement{verb: "DELETE"}
	sel := &pg.SelectStmt{WithClause: n.WithClause, WhereClause: n.WhereClause, FromClause: n.UsingClause}
	t, err := resolveTarget(ctx, env, p, n.Relation, access.Delete, nil)
	switch {
	case err != nil:
		return err
	case t.Temporal() != nil:
		return prepareTemporalUpdate(ctx, env, p, x.verb, t, n.Relation, sel, nil, n.ReturningClause.GetExprs())
	case onlyAdded(t):
		return prepareUpsertUpdate(ctx, env, p, x.verb, t, n.Relation, sel, nil, n.ReturningClause.GetExprs())
	}
	return x.prepare(ctx, env, p, n.Relation, sel, nil, n.ReturningClause.GetExprs())
}

func prepareUpdate(ctx context.Context, env *Env, p *Prepared, n *pg.UpdateStmt) error {
	x := &replacement{verb: "UPDATE"}
	sel := &pg.SelectStmt{WithClause: n.WithClause, WhereClause: n.WhereClause, FromClause: n.FromClause}
	t, err := resolveTarget(ctx, env, p, n.Relation, access.Update, n.TargetList)
	switch {
	case err != nil:
		return err
	case t.Temporal() != nil:
		return prepareTemporalUpdate(ctx, env, p, x.verb, t, n.Relation, sel, n.TargetList, n.ReturningClause.GetExprs())
	case onlyAdded(t):
		return prepareUpsertUpdate(ctx, env, p, x.verb, t, n.Relation, sel, n.TargetList, n.ReturningClause.GetExprs())
	}
	return x.prepare(ctx, env, p, n.Relation, sel, n.TargetList, n.ReturningClause.GetExprs())
}

// prepare plans the query: sel has its conditions and further tables, set what an UPDATE
// assigns.
func (x *replacement) prepare(ctx context.Context, env *Env, p *Prepared, r *pg.RangeVar, sel *pg.SelectStmt, set, returning []*pg.Node) (err error) {
	if err := changesPresent(p.Parsed, r, x.verb); err != nil {
		return err
	}
	x.known = env.txn.knows()
	need, _ := access.Named(x.verb)
	if x.table, err = resolveTarget(ctx, env, p, r, need, set); err != nil {
		return err
	}
	sel.FromClause = append(sql.From(r), sel.FromClause...)
	name := calledAs(r)
	if x.verb == "UPDATE" || len(returning) > 0 {
		if err := x.assign(p, name, sel, set); err != nil {
			return err
		}
		if x.verb == "UPDATE" {
			if x.rows.rules, err = rulesWithPolicies(ctx, env, p, x.table, access.Update); err != nil {
				return err
			}
		}
	}
	if err := x.plan(ctx, env, p, name, sel); err != nil {
		return err
	}
	p.writing = x
	if len(returning) > 0 {
		x.returning, err = prepareReturning(ctx, env, p, x.table, r, returning)
	}
	return err
}

// assign makes the columns of the table: those that are set, and the others as they are.
func (x *replacement) assign(p *Prepared, name string, sel *pg.SelectStmt, set []*pg.Node) error {
	cols := []int{}
	if len(set) > 0 {
		var err error
		if cols, err = columnsOf(p.Parsed, x.table, set); err != nil {
			return err
		}
	}
	x.rows = &insertion{table: x.table, from: make([]int, len(x.table.Schema.Fields))}
	values := make([]*pg.Node, len(x.rows.from))
	for i, c := range cols {
		x.set = append(x.set, x.table.Schema.Fields[c].Name)
		v, err := assigned(set[i].GetResTarget().GetVal())
		if err != nil {
			return err
		}
		values[c] = v
	}
	for i := range x.table.Schema.Fields { // what changes with them
		f := &x.table.Schema.Fields[i]
		if slices.ContainsFunc(x.set, func(name string) bool { return ddl.DependsOn(f, name) }) {
			x.set = append(x.set, f.Name)
		}
	}
	for i := range values {
		if values[i].GetSetToDefault() != nil {
			x.rows.from[i] = -1
			continue
		}
		if f := &x.table.Schema.Fields[i]; values[i] != nil && f.Identity == "always" {
			return sqlerr.New(sqlerr.GeneratedAlways, "column %q can only be updated to DEFAULT", f.Name).
				WithDetail("Column %q is an identity column defined as GENERATED ALWAYS.", f.Name)
		}
		if f := &x.table.Schema.Fields[i]; values[i] != nil && ddl.Generated(f) {
			return updatedGenerated(f)
		}
		if values[i] == nil {
			values[i] = columnRef(name, x.table.Schema.Fields[i].Name)
		}
		x.rows.from[i] = len(sel.TargetList)
		sel.TargetList = append(sel.TargetList, resTarget(values[i]))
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

// columnRef names a column for the session itself: the client must not get its value.
func columnRef(parts ...string) *pg.Node {
	c := sql.Column(parts...)
	c.GetColumnRef().Location = plan.OwnLocation
	return c
}

// resTarget returns an output column without a name.
func resTarget(v *pg.Node) *pg.Node { return sql.As(v, "") }

// plan plans the query behind the names of its rows.
func (x *replacement) plan(ctx context.Context, env *Env, p *Prepared, name string, sel *pg.SelectStmt) error {
	types := append([]schema.Type(nil), p.given...)
	var cols []int
	if x.rows != nil {
		for i, from := range x.rows.from {
			if from >= 0 {
				cols = append(cols, i)
				x.rows.from[i] += 2
			}
		}
		x.rows.typeTargets(sel, cols, &types)
	}
	x.endsKeys(env, name, sel)
	sel.TargetList = append([]*pg.Node{resTarget(columnRef(name, "_segment")), resTarget(columnRef(name, "_row"))}, sel.TargetList...)
	parsed := *p.Parsed
	parsed.Node = &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: sel}}
	names, keep := env.names(), env.settings.known().keepSubqueries
	if x.beside != nil {
		names, keep = withVirtual(names, x.beside), true
	}
	q, err := env.planIn(ctx, &parsed, types, keep, names)
	if err != nil {
		return err
	}
	for i, c := range cols {
		if err := mayStore(&x.table.Schema.Fields[c], q.Columns[i+2].Type, -1); err != nil {
			return err
		}
	}
	x.query = &Prepared{Parsed: &parsed, query: q, Columns: q.Columns, ParamTypes: q.ParamTypes, given: types, catalog: p.catalog}
	p.ParamTypes = q.ParamTypes
	return nil
}

// write implements writing. Where others took rows away that were chosen, a statement outside
// of a block chooses again.
func (x *replacement) write(ctx context.Context, env *Env, r *Execution, p *Prepared, params []column.Value) error {
	if err := env.txn.mayReplace(x.verb); err != nil {
		return err
	}
	env.arm(ctx, r, p.Text(), false)
	return env.retry(r, p, maxReplacements, func(w writing) error {
		x := w.(*replacement)
		if !x.follows() {
			return x.once(env, r, params)
		}
		return env.txn.asOne(r.ctx, func() error { return x.once(env, r, params) })
	})
}

func (x *replacement) once(env *Env, r *Execution, params []column.Value) error {
	k := newTableWriter(r.ctx, env, x.table)
	defer k.drop()
	if x.returning != nil {
		k.kept = emptyRows(x.table)
	}
	if x.verb == "UPDATE" {
		k.keys, k.refs = newKeyChecker(env, r, x.table, x.set), newForeignKeyChecker(env, r, x.table, x.set)
	}
	frees := x.newFreed(env)
	gone, err := x.take(env, r, k, params, frees)
	if err == nil {
		err = k.settle(r, gone)
	}
	if err != nil {
		return err
	}
	changes, err := frees.settle(env, r, x, gone, k.keys)
	if err != nil {
		return err
	}
	k.more = append(k.more, changes...)
	if x.returning != nil { // it may fail, and then nothing is written
		if r.batches, err = x.returning.compute(env, r, k.kept, k.kept.N, params); err != nil {
			return err
		}
	}
	if gone.n > 0 {
		if err = k.publish(gone, x.known); err == nil {
			err = frees.act()
		}
	}
	r.tag = x.verb + " " + strconv.FormatInt(gone.n, 10)
	return err
}

// take runs the query, gives new rows to k, and returns which old ones go.
func (x *replacement) take(env *Env, r *Execution, k *intake, params []column.Value, frees *freedKeys) (*goneRows, error) {
	rows, err := env.within(r, x.query, params)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	gone := &goneRows{}
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return gone, err
		}
		if x.except != nil {
			b = b.Where(func(i int) bool { return !x.except.has(b.Cols[0].Value(i).B, b.Cols[1].Value(i).I) })
		}
		b = env.txn.view.take(x.table, b)
		if x.over != nil {
			b = x.over(b)
		}
		b = gone.add(b)
		frees.add(b)
		if b.N == 0 || x.rows == nil {
			continue
		}
		out, err := x.rows.columns(r.fnCtx, b)
		if err != nil {
			return nil, err
		}
		if x.verb == "DELETE" {
			k.kept.Extend(out)
			continue
		}
		frees.become(x.table, out)
		if err := k.add(out); err != nil {
			return nil, err
		}
	}
}
