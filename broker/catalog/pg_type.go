package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

func typeRows(_ *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "oid", "typname", "typnamespace", "typlen", "typbyval", "typtype", "typcategory", "typispreferred", "typdelim",
		"typrelid", "typelem", "typarray", "typalign", "typstorage", "typcollation", "typinput", "typoutput", "typreceive", "typsend",
		"typmodin", "typmodout", "typsubscript")
	add := func(t *pgtype.PGType, namespace, relation uint32) {
		f := t.Funcs
		r.Add(t.OID, t.Name, namespace, t.Len, t.ByVal, t.Kind, t.Category, t.Preferred, t.Delim, relation, t.Elem, t.Array, t.Align,
			t.Storage, t.Collation, f[0].OID, f[1].OID, f[2].OID, f[3].OID, f[4].OID, f[5].OID, f[6].OID)
	}
	for i := range pgtype.PGTypes() {
		add(&pgtype.PGTypes()[i], oidPgCatalog, 0)
	}
	row, array := rowTypes()
	addRow := func(oid uint32, name string, namespace, relation uint32) {
		row.OID, row.Name, row.Array = oid, name, oid+1
		add(&row, namespace, relation)
		array.OID, array.Name, array.Elem = oid+1, "_"+name, oid
		add(&array, namespace, 0)
	}
	for _, v := range s.defs {
		namespace, _ := schemaOID(v.Schema)
		addRow(v.RowType, v.Name, namespace, v.OID)
	}
	for _, e := range s.entries {
		namespace, _ := s.namespaceOID(e.namespace)
		addRow(e.rowTypeOID(), e.name, namespace, e.oid)
	}
	return r.Done(map[string]any{
		"typowner": oidOwner, "typisdefined": true, "typanalyze": 0, "typnotnull": false, "typbasetype": 0, "typtypmod": -1, "typndims": 0,
	})
}

// rangeRows builds pg_range for the range types that pg_type lists. Alluvium does not support range
// values, but drivers such as Npgsql resolve the subtype of every range type when they connect.
func rangeRows(_ *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "rngtypid", "rngsubtype", "rngmultitypid", "rngsubopc")
	r.Add(3904, 23, 4451, 1978)   // int4range
	r.Add(3906, 1700, 4532, 3125) // numrange
	r.Add(3908, 1114, 4533, 3128) // tsrange
	r.Add(3910, 1184, 4534, 3127) // tstzrange
	r.Add(3912, 1082, 4535, 3122) // daterange
	r.Add(3926, 20, 4536, 3124)   // int8range
	return r.Done(map[string]any{"rngcollation": 0, "rngcanonical": 0, "rngsubdiff": 0})
}
