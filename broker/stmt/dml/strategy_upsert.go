package dml

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
)

// An upsert table that is fed by a stream is append-only, even for SQL writes. A row supersedes the
// previous row with the same key, unless its comparison columns (typically a timestamp) show that
// it is older. UPDATE appends the updated rows and DELETE appends tombstones. In a partial upsert
// table, the appended rows contain only the changed columns, so concurrent stream updates to other
// columns survive.

// upsertStrategy appends rows that supersede those with the same primary key.
type upsertStrategy struct{ versionedStrategy }

func (s upsertStrategy) checkUpdate(parsed *sql.Statement, u updateClauses) error {
	if err := rejectSnapshotTarget(parsed, u.target, u.verb); err != nil {
		return err
	}
	if s.table.Config.Upsert.Partial && len(u.returning) > 0 {
		return sqlerr.Unsupported(u.verb + " with RETURNING on a partial upsert table").
			WithHint("Partial rows are merged after they are written. Use SELECT to read the merged rows.")
	}
	return nil
}

// unchanged returns, for each field, the expression to write if the statement leaves that field
// unchanged. A nil expression stands for the stored value.
func (s upsertStrategy) unchanged() []*pg.Node {
	t := s.table
	u, how, values := t.Config.Upsert, t.MergedBy(), make([]*pg.Node, len(t.Schema.Fields))
	for i, by := range how {
		switch {
		case !u.Partial || by == "" || by == schema.ForceOverwrite:
		case !t.Schema.Fields[i].NotNull:
			values[i] = sql.Null() // keeps the previous value
		case by == schema.Increment: // the stored value would be added to itself
			values[i] = sql.Int(0)
		case by == schema.Append:
			values[i] = sql.String("{}")
		}
	}
	return values
}

func (s upsertStrategy) assignments(parsed *sql.Statement, set []*pg.Node) ([]*pg.Node, error) {
	t, combinedBy := s.table, combiningStrategies(s.table)
	return s.assign(parsed, set, s.unchanged(), func(c, at int) error {
		switch name := t.Schema.Fields[c].Name; {
		case slices.Contains(t.Schema.PrimaryKey, name):
			return sqlerr.Unsupported("UPDATE of primary key column " + name + " of an upsert table").At(at).
				WithHint("Delete the row and insert a new one instead.")
		case combinedBy[c] != "":
			return sqlerr.New(sqlerr.FeatureNotSupported, "cannot update column %s because it uses the partial upsert strategy %s", name, combinedBy[c]).At(at).
				WithHint("Insert a row with the key and the value to merge instead.")
		}
		return nil
	})
}

// combiningStrategies returns, by field index, the partial upsert strategies that do something other than replace the
// stored value.
func combiningStrategies(t *schema.Table) map[int]schema.Strategy {
	if !t.Config.PartialUpsert() {
		return nil
	}
	out := map[int]schema.Strategy{}
	for i, how := range t.MergedBy() {
		if how != "" && how != schema.Overwrite && how != schema.ForceOverwrite {
			out[i] = how
		}
	}
	return out
}

func (s upsertStrategy) tombstone() ([]*pg.Node, schema.Op, error) {
	name := s.table.Config.Upsert.Deleted
	if name == "" {
		return nil, 0, sqlerr.New(sqlerr.FeatureNotSupported, "DELETE from a stream table requires the table option deleted_by").
			WithHint("Use WITH (deleted_by = column) to name a BOOLEAN column that marks a key as deleted.")
	}
	values := s.unchanged()
	values[s.table.Schema.Index(name)] = sql.True()
	return values, schema.OpPut, nil
}

// nullOmittedColumns replaces the defaults of omitted columns with NULL in a partial upsert stream
// table, so that the stored values remain.
func (ins *insertPlan) nullOmittedColumns() {
	if !ins.table.MergesRows() {
		return
	}
	for i := range ins.table.Schema.Fields {
		if f := &ins.table.Schema.Fields[i]; ins.from[i] < 0 && ins.table.OmittedAsNull(i) {
			if ins.fixed == nil {
				ins.fixed = map[int]column.Value{}
			}
			ins.fixed[i] = column.NullValue(f.Type)
		}
	}
}

// checkMerge rejects MERGE into a partial upsert stream table.
func checkMerge(t *schema.Table) error {
	if t.MergesRows() && t.Config.PartialUpsert() {
		return sqlerr.Unsupported("MERGE into a stream table with partial upserts").
			WithHint("Use INSERT to merge values into existing rows, or UPDATE to change them.")
	}
	return nil
}
