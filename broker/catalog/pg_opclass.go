package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// operatorClasses are PostgreSQL's default B-tree operator classes, by the name of their input
// type. Indexes here have no operator classes, but tools such as drizzle-kit join pg_index with
// pg_opclass and would otherwise find no index.
var operatorClasses = []struct {
	oid         uint32
	name, input string
}{
	{oidTextOps, "text_ops", "text"}, {10000, "array_ops", "anyarray"}, {10003, "bool_ops", "bool"},
	{10004, "bpchar_ops", "bpchar"}, {10006, "bytea_ops", "bytea"}, {3122, "date_ops", "date"},
	{10012, "float4_ops", "float4"}, {3123, "float8_ops", "float8"}, {10015, "inet_ops", "inet"},
	{1979, "int2_ops", "int2"}, {1978, "int4_ops", "int4"}, {3124, "int8_ops", "int8"},
	{10022, "interval_ops", "interval"}, {10088, "jsonb_ops", "jsonb"}, {10047, "money_ops", "money"},
	{3125, "numeric_ops", "numeric"}, {10038, "time_ops", "time"}, {3128, "timestamp_ops", "timestamp"},
	{3127, "timestamptz_ops", "timestamptz"}, {10065, "uuid_ops", "uuid"},
}

const oidTextOps = 3126

func operatorClassRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "opcname", "opcintype")
	for _, c := range operatorClasses {
		input, _ := pgtype.NamedType(c.input)
		r.Add(c.oid, c.name, input)
	}
	return r.Done(map[string]any{
		"opcmethod": oidBtree, "opcnamespace": oidPgCatalog, "opcowner": oidOwner, "opcfamily": 0, "opcdefault": true, "opckeytype": 0,
	})
}

// operatorClassOf returns the default operator class of a column type. It falls back to text_ops
// for types that have none.
func operatorClassOf(t schema.Type) uint32 {
	input := "anyarray"
	if !t.List {
		input = pgtype.InternalName(t)
	}
	for _, c := range operatorClasses {
		if c.input == input {
			return c.oid
		}
	}
	return oidTextOps
}

// operatorClassesOf returns pg_index.indclass. An index expression gets text_ops, because
// pg_attribute reports its type as text.
func operatorClassesOf(e *entry, x *index) []uint32 {
	out := make([]uint32, len(x.columns))
	for i, k := range x.columns {
		out[i] = oidTextOps
		if k > 0 {
			out[i] = operatorClassOf(e.table.Schema.Fields[k-1].Type)
		}
	}
	return out
}

// statIndexRows lists the indexes in pg_stat_user_indexes. Alluvium does not collect index usage
// statistics.
func statIndexRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "relid", "indexrelid", "schemaname", "relname", "indexrelname")
	for _, e := range s.entries {
		for _, x := range e.indexes {
			r.Add(e.oid, x.oid, e.namespace, e.name, x.name)
		}
	}
	return r.Done(map[string]any{"idx_scan": 0, "idx_tup_read": 0, "idx_tup_fetch": 0})
}
