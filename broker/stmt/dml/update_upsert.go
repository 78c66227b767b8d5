package dml

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/constraint"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Rows of an upsert table with a stream are only ever added, by the stream and by SQL alike: each takes the place of the one
// with its key, as the table's columns of comparison say. UPDATE writes the rows that it finds as SET makes them, DELETE
// such that say that their key is gone. In a partial upsert table they have the columns that change, and no others: so
// what the stream says of these at the same time stays.

// isVersioned tells that SQL changes a table by adding rows.
func isVersioned(t *schema.Table) bool { return t.Temporal() != nil || t.Config.Replaces() }

// prepareUpsertUpdate plans a DELETE or UPDATE of an upsert table with a stream; sel and set are as for prepareTemporalUpdate.
func prepareUpsertUpdate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, verb string, t *schema.Table, r *pg.RangeVar, sel *pg.SelectStmt, set, returning []*pg.Node) error {
	if err := rejectSnapshotTarget(p.Parsed, r, verb); err != nil {
		return err
	}
	if t.Config.Upsert.Partial && len(returning) > 0 {
		return sqlerr.Unsupported(verb + " with RETURNING on a partial upsert table").WithHint("Partial rows are merged after they are written. Use SELECT to read the merged rows.")
	}
	values, err := upsertAssignments(p.Parsed, verb, t, set)
	if err != nil {
		return err
	}
	x := &versionedUpdate{verb: verb, table: t}
	sel.FromClause = append(sql.From(r), sel.FromClause...)
	if err := x.pieces.plan(ctx, env, p, t, syntax.AliasOrName(r), sel, values, p.DeclaredTypes); err != nil {
		return err
	}
	if verb == "UPDATE" {
		if x.pieces.rows.rules, err = constraint.RulesOf(ctx, env, t); err != nil {
			return err
		}
	}
	p.ParamTypes, p.Statement = x.pieces.rows.query.ParamTypes, x
	if len(returning) > 0 {
		x.returning, err = prepareReturning(ctx, env, p, t, r, returning)
	}
	return err
}

// trackConflicts tells that a statement makes its rows of others, which it is about to look for. Of two statements that change the same at
// the same time, one looks again: the log finds them by the commit base of a temporal table, and by the keys of other rows.
// What a stream says meanwhile of such is held against them by the columns of comparison.
func (k *tableWriter) trackConflicts(r *stmt.Execution, base uint64) {
	if k.hasBase, k.base = k.table.Temporal() != nil, base; k.hasBase {
		return
	}
	k.keysUnchecked = true
	k.keys = constraint.NewKeyCollector(k.table, r.FnCtx.Memory)
	k.keys.Written = k.env.Txn.Writer.Written(k.table.ID)
	k.keys.AddKey(schema.Unique{Name: schema.PrimaryKeyName(k.table.Name), Columns: k.table.Schema.PrimaryKey})
}

// upsertAssignments returns what the rows say that a DELETE or UPDATE writes, by field; nil for what stays as it is.
func upsertAssignments(parsed *sql.Statement, verb string, t *schema.Table, set []*pg.Node) ([]*pg.Node, error) {
	u, how, values := t.Config.Upsert, t.MergedBy(), make([]*pg.Node, len(t.Schema.Fields))
	for i, by := range how { // NULL leaves the value of the row before
		if by != "" && by != schema.ForceOverwrite && !t.Schema.Fields[i].NotNull && u.Partial {
			values[i] = sql.Null()
		}
	}
	if verb == "DELETE" {
		gone, err := tombstoneColumn(t)
		if err != nil {
			return nil, err
		}
		values[gone] = sql.True()
		return values, nil
	}
	cols, err := syntax.ColumnsOf(parsed, t, set)
	if err != nil {
		return nil, err
	}
	for i, c := range cols {
		name, at := t.Schema.Fields[c].Name, int(set[i].GetResTarget().GetLocation())
		switch {
		case slices.Contains(t.Schema.PrimaryKey, name):
			return nil, sqlerr.Unsupported("UPDATE of primary key column " + name + " of an upsert table").At(at).
				WithHint("Delete the row and insert a new one instead.")
		case u.Partial && how[c] != "" && how[c] != schema.Overwrite && how[c] != schema.ForceOverwrite:
			return nil, sqlerr.Unsupported("UPDATE of column " + name + " with partial upsert strategy " + string(how[c])).At(at).
				WithHint("Insert a row with the key and the value to merge instead.")
		}
		if values[c], err = assigned(set[i].GetResTarget().GetVal()); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// tombstoneColumn returns the column that says that a row takes its key away.
func tombstoneColumn(t *schema.Table) (int, error) {
	name := t.Config.Upsert.Deleted
	if name == "" {
		return 0, sqlerr.Unsupported("DELETE from a stream table without the deleted_by option").
			WithHint("Use WITH (deleted_by = column) to name a BOOLEAN column that marks a key as deleted.")
	}
	return t.Schema.Index(name), nil
}

// nullOmittedColumns has the rows of an INSERT or COPY into a partial upsert table with a stream lack the columns that it does not
// name, in the place of their defaults: what is there stays.
func (ins *insertPlan) nullOmittedColumns() {
	if c := ins.table.Config; !c.Replaces() || c.Upsert == nil || !c.Upsert.Partial {
		return
	}
	for i, how := range ins.table.MergedBy() {
		if f := &ins.table.Schema.Fields[i]; how != "" && ins.from[i] < 0 && !f.NotNull {
			if ins.fixed == nil {
				ins.fixed = map[int]column.Value{}
			}
			ins.fixed[i] = column.NullValue(f.Type)
		}
	}
}

// checkMerge refuses a MERGE into a table of which it would write rows that are to be completed.
func checkMerge(t *schema.Table) error {
	if t.Config.Replaces() && t.Config.Upsert.Partial {
		return sqlerr.Unsupported("MERGE into a partial upsert stream table").WithHint("Use INSERT to merge values into existing rows, or UPDATE to change them.")
	}
	return nil
}

// conflictKey says which rows of a table that are only added meet: those with the same key, and in a temporal table a part of
// their valid time in common.
type conflictKey struct {
	key      []string
	from, to string // columns of valid time, "" for none
}

func conflictKeyOf(t *schema.Table) conflictKey {
	x := t.Temporal()
	switch {
	case x == nil:
		return conflictKey{key: t.Schema.PrimaryKey}
	case x.Forward:
		return conflictKey{key: x.Key, from: x.ValidFrom}
	}
	return conflictKey{key: x.Key, from: x.ValidFrom, to: x.ValidTo}
}

func (x *conflictKey) has(column string) bool {
	return slices.Contains(x.key, column) || column == x.from || column == x.to
}
