package session

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// keyLookup is a prepared query for the rows of a table that have one of some keys.
type keyLookup struct {
	query *Prepared
	keys  *column.Batch // of the execution at hand, and their places
}

// lookupID names the lookup of rows by some columns of a table.
type lookupID struct {
	table   *schema.Table
	columns string
}

// maxLookups bounds the lookups that a session keeps.
const maxLookups = 64

// lookupBy returns the lookup by some columns, which the session keeps while the table stays as it is.
func (env *Env) lookupBy(r *Execution, t *schema.Table, columns []string) (*keyLookup, error) {
	id := strings.Join(columns, "\x00")
	if l := env.cachedLookup(t, id); l != nil {
		return l, nil
	}
	l := &keyLookup{}
	var b sql.Builder
	table := b.Alias("table")
	v, where := keyRelation(&b, t, table, columns, &l.keys)
	q := sql.Select{
		Columns: []*pg.Node{internalColumn(table, "_segment"), internalColumn(table, "_row"), addColumn(&b, v, schema.Int64)},
		From:    sql.From(env.tableRef(t, table), virtualRef(v.Name)),
		Where:   where,
	}
	return env.prepareLookup(r, t, id, l, b.Statement(q.Node()), v)
}

// cachedLookup returns a lookup that the session has, nil if it has none or definitions have changed.
func (env *Env) cachedLookup(t *schema.Table, id string) *keyLookup {
	if l := env.lookups[lookupID{t, id}]; l != nil && l.query.catalogVersion == env.txn.catalogVersion() {
		return l
	}
	return nil
}

// prepareLookup prepares the query of a lookup, in which v has the keys, and keeps it.
func (env *Env) prepareLookup(r *Execution, t *schema.Table, id string, l *keyLookup, parsed *sql.Statement, v *plan.Virtual) (*keyLookup, error) {
	q, err := env.planIn(r.ctx, unguarded(parsed), nil, true, withVirtual(env.catalog().In(env.settings.searchPath()), v))
	if err != nil {
		return nil, err
	}
	l.query = &Prepared{Parsed: parsed, query: q, Columns: q.Columns, catalogVersion: env.txn.catalogVersion(), keyLookup: true}
	if len(env.lookups) >= maxLookups {
		clear(env.lookups)
	}
	if env.lookups == nil {
		env.lookups = map[lookupID]*keyLookup{}
	}
	env.lookups[lookupID{t, id}] = l
	return l, nil
}

// keyRelation returns a relation of the rows that keys points to, which are values of some columns of
// a table, and the conditions that join it to the table under its alias.
func keyRelation(b *sql.Builder, t *schema.Table, alias string, columns []string, keys **column.Batch) (*plan.Virtual, []*pg.Node) {
	v, where := batchRelation(b, keys), make([]*pg.Node, len(columns))
	for i, c := range columns {
		where[i] = sql.Equal(internalColumn(alias, c), addColumn(b, v, t.Schema.Fields[t.Schema.Index(c)].Type))
	}
	return v, where
}

// batchRelation returns a relation of the batch that rows points to when the query runs. addColumn
// declares its columns.
func batchRelation(b *sql.Builder, rows **column.Batch) *plan.Virtual {
	return &plan.Virtual{Schema: tempSchema, Name: b.Alias("rows"), Batches: oneBatch(rows)}
}

// addColumn declares the next column of a batchRelation and returns a reference to it.
func addColumn(b *sql.Builder, v *plan.Virtual, typ schema.Type) *pg.Node {
	name := b.Alias("column")
	v.Cols = append(v.Cols, plan.OutCol{Name: name, Type: typ})
	return internalColumn(v.Name, name)
}

// oneBatch gives the rows that b points to when they are asked for.
func oneBatch(b **column.Batch) func(*fn.Context, []int) func() (*column.Batch, error) {
	return func(*fn.Context, []int) func() (*column.Batch, error) {
		rows := *b
		return func() (*column.Batch, error) {
			out := rows
			rows = nil
			return out, nil
		}
	}
}

// keyMatch receives the number of a new row, and the segment of a stored row with the same key.
type keyMatch func(row int, segment []byte) error

// find calls f with each row that has the key of one in the table. gone are rows that the statement
// takes away, nil for none.
func (k *KeyChecker) find(env *Env, r *Execution, key *uniqueKey, gone *RowSet, f keyMatch) error {
	defer env.readLatest(r)()
	return k.findVisible(env, r, key, gone, f)
}

// readLatest has queries of a statement see the rows that there are, also where the transaction reads a
// snapshot, until the function that it returns is called: keys are about these.
func (env *Env) readLatest(r *Execution) (back func()) {
	if !env.txn.readsSnapshot() {
		return func() {}
	}
	old := r.runner
	r.runner = env.newRunnerAt(r, false, "", nil)
	return func() { r.runner = old }
}

// findVisible is find among the rows that the statement sees.
func (k *KeyChecker) findVisible(env *Env, r *Execution, key *uniqueKey, gone *RowSet, f keyMatch) error {
	if env.txn.bufferMayConflict(k.table, k.eachEncoded) { // else nobody need see them for this
		if err := env.txn.flushWrites(r.ctx); err != nil {
			return err
		}
	}
	var version *pb.TableRead
	if env.txn.serializable() && env.txn.temps.of(k.table) == nil {
		version = env.txn.tableVersion(k.table.ID)
	}
	found := func(segment []byte, row int64, place int) error {
		if version != nil {
			env.txn.noteKeyRead(version)
		}
		if gone.has(segment, row) {
			return nil
		}
		return f(place, segment)
	}
	if key.index == nil {
		return env.lookUpKeys(r, k.table, key.Columns, key.cols, k.rows.N, found)
	}
	l, err := lookupByIndex(env, r, k.table, key)
	if err != nil {
		return err
	}
	return env.runLookup(r, l, key.cols, k.rows.N, found)
}

// lookUpKeys calls f with each row of a table that has, in some columns, the values of one of n rows: with
// where it is, and the number of that one. What the transaction has gathered and not staged is not
// looked at.
func (env *Env) lookUpKeys(r *Execution, t *schema.Table, columns []string, values []*column.Vector, n int, f func(segment []byte, row int64, place int) error) error {
	l, err := env.lookupBy(r, t, columns)
	if err != nil {
		return err
	}
	return env.runLookup(r, l, values, n, f)
}

// runLookup runs a lookup for the values of n rows.
func (env *Env) runLookup(r *Execution, l *keyLookup, values []*column.Vector, n int, f func(segment []byte, row int64, place int) error) error {
	places := column.New(schema.Int64, n)
	for i := range n {
		places.Append(column.IntValue(schema.Int64, int64(i)))
	}
	l.keys = &column.Batch{N: n, Cols: append(slices.Clone(values), places)}
	defer func() { l.keys = nil }()
	rows, err := env.query(r, l.query, nil)
	if err != nil {
		return err
	}
	defer rows.Close()
	for {
		b, err := rows.Next()
		if err != nil || b == nil {
			return err
		}
		for i := range b.N {
			if err := f(b.Cols[0].Value(i).B, b.Cols[1].Value(i).I, int(b.Cols[2].Value(i).I)); err != nil {
				return err
			}
		}
	}
}
