package stmt

import (
	"slices"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// KeyLookup is a prepared join between a table and a batch of keys. It returns the segment and row
// number of each match, and the index of its key.
type KeyLookup struct {
	query *Prepared
	// Keys holds the keys to look up in the current execution: the key columns, followed by a
	// column with each key's index.
	Keys *column.Batch
}

type lookupID struct {
	table   *schema.Table
	columns string
}

// These constants limit the prepared key lookups that a session caches.
const maxLookups, maxLookupBytes = 64, 4 << 20

// lookupBy returns the KeyLookup that searches a table by the given columns, and prepares the
// lookup if it is not cached.
func (env *Env) lookupBy(ex *Execution, t *schema.Table, columns, trimmed []string) (*KeyLookup, error) {
	id := strings.Join(columns, "\x00")
	if len(trimmed) > 0 {
		id += "\x00\x00" + strings.Join(trimmed, "\x00")
	}
	if l := env.CachedLookup(t, id); l != nil {
		return l, nil
	}
	l := &KeyLookup{}
	var b sql.Builder
	table := b.Alias("table")
	v, where := KeyRelation(&b, t, table, columns, &l.Keys, trimmed...)
	q := sql.Select{
		Columns: []*pg.Node{syntax.InternalColumn(table, "_segment"), syntax.InternalColumn(table, "_row"), AddColumn(&b, v, schema.Int64)},
		From:    sql.From(env.TableRef(t, table), VirtualRef(v.Name)),
		Where:   where,
	}
	return env.PrepareLookup(ex, t, id, l, b.Statement(q.Node()), v)
}

// CachedLookup returns the lookup that PrepareLookup cached under id, or nil if it is missing or
// stale.
func (env *Env) CachedLookup(t *schema.Table, id string) *KeyLookup {
	if l := env.lookups[lookupID{t, id}]; l != nil && l.query.CatalogVersion == env.Txn.CatalogVersion() {
		return l
	}
	return nil
}

// PrepareLookup plans the query of l and caches l under id. v is the virtual relation that supplies
// the keys to look up.
func (env *Env) PrepareLookup(ex *Execution, t *schema.Table, id string, l *KeyLookup, parsed *sql.Statement, v *plan.Virtual) (*KeyLookup, error) {
	q, err := env.PlanIn(ex.Ctx, syntax.Unguarded(parsed), nil, true, WithVirtual(env.Catalog().In(env.Settings.SearchPath()), v))
	if err != nil {
		return nil, err
	}
	l.query = &Prepared{Parsed: parsed, Query: q, Columns: q.Columns, CatalogVersion: env.Txn.CatalogVersion(), keyLookup: true}
	if len(env.lookups) >= maxLookups || env.LookupBytes > maxLookupBytes {
		clear(env.lookups)
		env.LookupBytes = 0
	}
	env.LookupBytes += q.Bytes
	if env.lookups == nil {
		env.lookups = map[lookupID]*KeyLookup{}
	}
	env.lookups[lookupID{t, id}] = l
	return l, nil
}

// KeyRelation exposes the batch *keys as a virtual relation, with one column for each of the given
// columns of t. It also returns the equality conditions that join the relation to t, which the
// query must name as alias. The conditions ignore trailing spaces in the columns in trimmed.
func KeyRelation(b *sql.Builder, t *schema.Table, alias string, columns []string, keys **column.Batch, trimmed ...string) (*plan.Virtual, []*pg.Node) {
	v, where := BatchRelation(b, keys), make([]*pg.Node, len(columns))
	for i, c := range columns {
		stored := syntax.InternalColumn(alias, c)
		if slices.Contains(trimmed, c) {
			stored = sql.CallNamed([]string{"pg_catalog", "rtrim"}, stored)
		}
		where[i] = sql.Equal(stored, AddColumn(b, v, t.Schema.Fields[t.Schema.Index(c)].Type))
	}
	return v, where
}

// BatchRelation returns a virtual relation that yields the batch *rows. The pointer is dereferenced
// when the query runs, so a plan can be reused with other batches. Declare the relation's columns
// with AddColumn.
func BatchRelation(b *sql.Builder, rows **column.Batch) *plan.Virtual {
	return &plan.Virtual{Schema: catalog.TempSchema, Name: b.Alias("rows"), Batches: OneBatch(rows)}
}

// AddColumn appends a column of type typ to v, a virtual relation created by BatchRelation. It
// returns a syntax node that refers to the column.
func AddColumn(b *sql.Builder, v *plan.Virtual, typ schema.Type) *pg.Node {
	name := b.Alias("column")
	v.Cols = append(v.Cols, plan.OutCol{Name: name, Type: typ})
	return syntax.InternalColumn(v.Name, name)
}

// OneBatch returns a scan that yields the batch that b points to when the scan starts.
func OneBatch(b **column.Batch) func(*fn.Context, []int) func() (*column.Batch, error) {
	return func(*fn.Context, []int) func() (*column.Batch, error) {
		rows := *b
		return func() (*column.Batch, error) {
			out := rows
			rows = nil
			return out, nil
		}
	}
}

// LookUpKeys calls f for each stored row whose columns equal one of the n keys in values. place is
// the index of that key. The write buffer is not searched. See KeyRelation for trimmed.
func (env *Env) LookUpKeys(
	ex *Execution, t *schema.Table, columns []string, values []*column.Vector, n int,
	f func(segment []byte, row int64, place int) error, trimmed ...string,
) error {
	l, err := env.lookupBy(ex, t, columns, trimmed)
	if err != nil {
		return err
	}
	return env.RunLookup(ex, l, values, n, f)
}

// RunLookup is like LookUpKeys for a prepared lookup.
func (env *Env) RunLookup(ex *Execution, l *KeyLookup, values []*column.Vector, n int, f func(segment []byte, row int64, place int) error) error {
	places := column.New(schema.Int64, n)
	for i := range n {
		places.Append(column.IntValue(schema.Int64, int64(i)))
	}
	l.Keys = &column.Batch{N: n, Cols: append(slices.Clone(values), places)}
	defer func() { l.Keys = nil }()
	rows, err := env.Query(ex, l.query, nil)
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
