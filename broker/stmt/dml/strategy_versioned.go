package dml

import (
	"context"
	"slices"
	"strconv"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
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

// prepare plans the query for the new versions, which have the given values. written is the
// relation that RETURNING reads.
func (x *versionedUpdate) prepare(ctx context.Context, env *stmt.Env, p *stmt.Prepared, u updateClauses, values []*pg.Node, written *pg.RangeVar) (err error) {
	u.sel.FromClause = append(sql.From(u.target), u.sel.FromClause...)
	if err := x.pieces.plan(ctx, env, p, x.table, syntax.AliasOrName(u.target), u.sel, values, p.DeclaredTypes); err != nil {
		return err
	}
	if u.verb == "UPDATE" {
		if x.pieces.rows.rules, err = constraint.RulesOf(ctx, env, x.table); err != nil {
			return err
		}
	}
	p.ParamTypes, p.Statement = x.pieces.rows.query.ParamTypes, x
	if len(u.returning) > 0 {
		x.returning, err = prepareReturning(ctx, env, p, x.table, written, u.returning)
	}
	return err
}

// plan plans a query that returns values[i] for field i, or the stored value if that is nil.
func (x *versionRows) plan(ctx context.Context, env *stmt.Env, p *stmt.Prepared, t *schema.Table, name string, sel *pg.SelectStmt, values []*pg.Node, given []schema.Type) (err error) {
	types := slices.Clone(given)
	x.rows = selectRow(t, name, sel, values)
	x.rows.placeOutputs(sel, 0, &types)
	x.rows.query, err = planSource(ctx, env, p, sel, types, x.extra, x.rows)
	return err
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
	return k.flush()
}

// trackConflicts must be called before a statement reads the rows from which it derives new
// versions. The commit then fails after a concurrent SQL write: to the table since base if it is
// temporal, and otherwise to the same keys. The comparison columns resolve conflicts with the
// stream.
func (k *tableWriter) trackConflicts(r *stmt.Execution, base uint64) {
	if k.hasBase, k.base = k.table.Temporal() != nil, base; k.hasBase {
		return
	}
	k.keysUnchecked = true
	k.keys = constraint.NewKeyCollector(k.table, r.FnCtx.Memory)
	k.keys.Written = k.env.Txn.Writer.Written(k.table.ID)
	k.keys.AddKey(schema.Unique{Name: schema.PrimaryKeyName(k.table.Name), Columns: k.table.Schema.PrimaryKey})
}
