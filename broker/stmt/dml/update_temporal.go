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
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// versionedUpdate is a prepared UPDATE or DELETE of a versioned table. A query finds the current
// versions in the requested valid time, and a new version or a tombstone is appended for each.
type versionedUpdate struct {
	verb   string
	table  *schema.Table
	pieces versionRows
	// resumed restores the old values at the end of FOR PORTION OF in a FORWARD table, whose rows
	// have no end of their own.
	resumed versionRows
	// returning is evaluated over pieces. It is nil without RETURNING.
	returning *returning
}

// versionRows is a query whose rows are appended with one operation.
type versionRows struct {
	rows *insertPlan // nil if unused
	op   schema.Op
	// extra is an additional relation in scope, or nil.
	extra *plan.Virtual
}

// prepareTemporalUpdate plans an UPDATE or DELETE of a temporal table. sel has its WHERE clause and
// additional tables, and set its assignments.
func prepareTemporalUpdate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, verb string, t *schema.Table, r *pg.RangeVar, sel *pg.SelectStmt, set, returning []*pg.Node) error {
	times, valid := p.Parsed.TimesOf(int(r.Location)), t.Temporal()
	if times != nil && (!times.Portion || times.System != nil) {
		return sqlerr.New(sqlerr.SyntaxError, "the only time clause allowed in %s is FOR PORTION OF VALID_TIME", verb).At(times.At).WithHint("Use FOR PORTION OF VALID_TIME FROM a TO b to choose the period to change.")
	}
	values, err := versionAssignments(p.Parsed, t, set)
	if err != nil {
		return err
	}
	name := syntax.AliasOrName(r)
	x, old := &versionedUpdate{verb: verb, table: t}, make([]*pg.Node, len(values))
	if times != nil {
		x.cut(times.Valid, name, values, old)
	}
	if verb == "DELETE" {
		if x.pieces.op = schema.OpDelete; valid.Forward && times != nil {
			x.pieces.op = schema.OpClose
		}
	}
	sel.FromClause = append(sql.From(r), sel.FromClause...)
	resume := &pg.SelectStmt{WithClause: sel.WithClause, FromClause: sel.FromClause, WhereClause: sel.WhereClause}
	if err := x.pieces.plan(ctx, env, p, t, name, sel, values, p.DeclaredTypes); err != nil {
		return err
	}
	if verb == "UPDATE" {
		if x.pieces.rows.rules, err = constraint.RulesOf(ctx, env, t); err != nil {
			return err
		}
	}
	p.ParamTypes, p.Statement = x.pieces.rows.query.ParamTypes, x
	if len(returning) > 0 {
		written := &pg.RangeVar{Schemaname: r.Schemaname, Relname: r.Relname, Alias: r.Alias, Inh: true, Location: -1} // without FOR PORTION OF
		if x.returning, err = prepareReturning(ctx, env, p, t, written, returning); err != nil {
			return err
		}
	}
	if times == nil || !valid.Forward {
		return nil
	}
	resume.WhereClause = sql.And(resume.WhereClause, sql.Op(syntax.InternalColumn(name, "_valid_to"), ">", times.Valid.To.Node))
	return x.resumed.plan(ctx, env, p, t, name, resume, old, p.ParamTypes)
}

// versionAssignments returns the SET expressions by field, with nil for unchanged fields.
func versionAssignments(parsed *sql.Statement, t *schema.Table, set []*pg.Node) ([]*pg.Node, error) {
	if t.Temporal() == nil {
		return upsertAssignments(parsed, "UPDATE", t, set)
	}
	values, valid := make([]*pg.Node, len(t.Schema.Fields)), t.Temporal()
	if len(set) == 0 {
		return values, nil
	}
	cols, err := syntax.ColumnsOf(parsed, t, set)
	if err != nil {
		return nil, err
	}
	for i, c := range cols {
		if f := t.Schema.Fields[c].Name; valid.InKey(f) || f == valid.ValidFrom || f == valid.ValidTo {
			return nil, sqlerr.Unsupported("UPDATE of key or valid time column " + f).At(int(set[i].GetResTarget().GetLocation())).
				WithHint("Delete the row and write a new one with PUT INTO instead.")
		}
		if values[c], err = assigned(set[i].GetResTarget().GetVal()); err != nil {
			return nil, err
		}
		if f := &t.Schema.Fields[c]; ddl.Generated(f) && values[c].GetSetToDefault() == nil {
			return nil, constraint.GeneratedUpdateError(f)
		}
	}
	return values, nil
}

// cut clips the new versions to FOR PORTION OF, and starts the resumed rows at its end.
func (x *versionedUpdate) cut(c *sql.TimeClause, name string, values, resumed []*pg.Node) {
	valid := x.table.Temporal()
	from := x.table.Schema.Index(valid.ValidFrom)
	values[from] = sql.Greatest(syntax.InternalColumn(name, valid.ValidFrom), c.From.Node)
	resumed[from] = c.To.Node
	if !valid.Forward {
		values[x.table.Schema.Index(valid.ValidTo)] = sql.Least(syntax.InternalColumn(name, valid.ValidTo), c.To.Node)
	}
}

// plan plans a query that returns values[i] for field i, or the stored value if that is nil.
func (x *versionRows) plan(ctx context.Context, env *stmt.Env, p *stmt.Prepared, t *schema.Table, name string, sel *pg.SelectStmt, values []*pg.Node, given []schema.Type) error {
	x.rows = &insertPlan{table: t, from: make([]int, len(values))}
	var cols []int
	for i, v := range values {
		if v.GetSetToDefault() != nil {
			x.rows.from[i] = -1
			continue
		}
		if v == nil {
			v = syntax.InternalColumn(name, t.Schema.Fields[i].Name)
		}
		x.rows.from[i] = len(cols)
		cols, sel.TargetList = append(cols, i), append(sel.TargetList, syntax.ResTarget(v))
	}
	types := slices.Clone(given)
	x.rows.typeTargets(sel, cols, &types)
	parsed := *p.Parsed
	parsed.Node = &pg.Node{Node: &pg.Node_SelectStmt{SelectStmt: sel}}
	names, keep := env.PlanCatalog(), env.Settings.Parsed().KeepSubqueries
	if x.extra != nil {
		names, keep = stmt.WithVirtual(names, x.extra), true
	}
	q, err := env.PlanIn(ctx, &parsed, types, keep, names)
	if err != nil {
		return err
	}
	for i, c := range cols {
		if err := constraint.CheckAssignable(&t.Schema.Fields[c], q.Columns[i].Type, -1); err != nil {
			return err
		}
	}
	x.rows.query = &stmt.Prepared{Parsed: &parsed, Query: q, Columns: q.Columns, ParamTypes: q.ParamTypes, DeclaredTypes: types, CatalogVersion: p.CatalogVersion}
	return nil
}

// Execute implements stmt.Statement.
func (x *versionedUpdate) Execute(ctx context.Context, env *stmt.Env, r *stmt.Execution, p *stmt.Prepared, params []column.Value) error {
	if err := env.Txn.CheckNoTimeTravel(x.verb); err != nil {
		return err
	}
	env.BeginWithRunner(ctx, r, p.Text(), false)
	return env.Retry(r, p, maxConflictAttempts, func(w stmt.Statement) error { return w.(*versionedUpdate).once(env, r, params) })
}

func (x *versionedUpdate) once(env *stmt.Env, r *stmt.Execution, params []column.Value) error {
	var changes []txn.Change
	base, n := env.Txn.BaseCommit(), int64(0)
	for _, part := range []*versionRows{&x.pieces, &x.resumed} {
		if part.rows == nil {
			continue
		}
		k := newTableWriter(r.Ctx, env, x.table)
		defer k.close()
		k.op = part.op
		k.trackConflicts(r, base)
		if x.returning != nil && part == &x.pieces {
			k.retained = emptyRows(x.table)
		}
		if err := part.take(env, r, k, params); err != nil {
			return err
		}
		changes = append(changes, k.takeChanges()...)
		if part != &x.pieces {
			continue
		}
		if n = k.n; x.returning != nil {
			var err error
			if r.Batches, err = x.returning.compute(env, r, k.retained, k.retained.N, params); err != nil {
				return err
			}
		}
	}
	r.Tag = x.verb + " " + strconv.FormatInt(n, 10)
	if len(changes) == 0 {
		return nil
	}
	return env.Txn.Apply(r.Ctx, changes...)
}

// take runs the query and stages its rows.
func (x *versionRows) take(env *stmt.Env, r *stmt.Execution, k *tableWriter, params []column.Value) error {
	if err := x.rows.writeQuery(env, r, k, params); err != nil {
		return err
	}
	if err := k.stage(); err != nil {
		return err
	}
	return k.awaitStaged()
}
