package dml

import (
	"context"
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// An upsert table with a stream is append-only, for the stream and for SQL. A row supersedes the
// previous row of its key, subject to the comparison columns. UPDATE appends the updated rows and
// DELETE appends tombstones. In a partial upsert table, they contain only the changed columns, so
// concurrent stream updates to other columns survive.

// upsertStrategy appends rows that supersede those with the same primary key.
type upsertStrategy struct{ table *schema.Table }

func (s upsertStrategy) assignments(parsed *sql.Statement, set []*pg.Node) ([]*pg.Node, error) {
	return upsertAssignments(parsed, "UPDATE", s.table, set)
}

func (s upsertStrategy) tombstone() (*tombstone, error) {
	i, err := tombstoneColumn(s.table)
	if err != nil {
		return nil, err
	}
	mark := &pg.ResTarget{Name: s.table.Schema.Fields[i].Name, Val: sql.True(), Location: -1}
	return &tombstone{set: []*pg.Node{{Node: &pg.Node_ResTarget{ResTarget: mark}}}}, nil
}

func (s upsertStrategy) prepareUpdate(ctx context.Context, env *stmt.Env, p *stmt.Prepared, u updateClauses) error {
	t, verb := s.table, u.verb
	if err := rejectSnapshotTarget(p.Parsed, u.target, verb); err != nil {
		return err
	}
	if t.Config.Upsert.Partial && len(u.returning) > 0 {
		return sqlerr.Unsupported(verb + " with RETURNING on a partial upsert table").WithHint("Partial rows are merged after they are written. Use SELECT to read the merged rows.")
	}
	values, err := upsertAssignments(p.Parsed, verb, t, u.set)
	if err != nil {
		return err
	}
	x := &versionedUpdate{verb: verb, table: t}
	return x.prepare(ctx, env, p, u, values, u.target)
}

// upsertAssignments returns, by field, the expressions that a DELETE or UPDATE writes. Nil means
// the stored value.
func upsertAssignments(parsed *sql.Statement, verb string, t *schema.Table, set []*pg.Node) ([]*pg.Node, error) {
	u, how, values := t.Config.Upsert, t.MergedBy(), make([]*pg.Node, len(t.Schema.Fields))
	for i, by := range how { // in a partial upsert, NULL keeps the previous value
		if by != "" && by != schema.ForceOverwrite && !t.Schema.Fields[i].NotNull && u.Partial {
			values[i] = sql.Null()
		}
	}
	if verb == "DELETE" {
		deleted, err := tombstoneColumn(t)
		if err != nil {
			return nil, err
		}
		values[deleted] = sql.True()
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
		if err := checkAssignable(&t.Schema.Fields[c], values[c]); err != nil {
			return nil, err
		}
	}
	return values, nil
}

// tombstoneColumn returns the index of the column that marks a key as deleted.
func tombstoneColumn(t *schema.Table) (int, error) {
	name := t.Config.Upsert.Deleted
	if name == "" {
		return 0, sqlerr.Unsupported("DELETE from a stream table without the deleted_by option").
			WithHint("Use WITH (deleted_by = column) to name a BOOLEAN column that marks a key as deleted.")
	}
	return t.Schema.Index(name), nil
}

// nullOmittedColumns replaces the defaults of omitted columns with NULL in a partial upsert stream
// table, so that the stored values remain.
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

// checkMerge rejects MERGE into a partial upsert stream table.
func checkMerge(t *schema.Table) error {
	if t.Config.Replaces() && t.Config.Upsert.Partial {
		return sqlerr.Unsupported("MERGE into a partial upsert stream table").WithHint("Use INSERT to merge values into existing rows, or UPDATE to change them.")
	}
	return nil
}

// conflictKey defines which rows of a versioned table conflict: those with the same key and, in a
// temporal table, overlapping valid time.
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
