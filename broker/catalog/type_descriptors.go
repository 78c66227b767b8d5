package catalog

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// This file builds the views of information_schema that list the uses of data types. The SQL
// standard calls each use a data type descriptor, and identifies it within its object by a
// dtd_identifier.

// eachColumn calls f for each column of the relations that eachRelation lists. position starts at 1.
func (s *snapshot) eachColumn(f func(schemaName, table, name string, position int, t schema.Type)) {
	for _, v := range s.defs {
		for i, col := range v.Cols {
			f(v.Schema, v.Name, col.Name, i+1, col.Type)
		}
	}
	for _, e := range s.entries {
		if e.materialized() || e.seq != nil {
			continue
		}
		for i := range e.table.Schema.Fields {
			f(e.namespace, e.name, e.table.Schema.Fields[i].Name, i+1, e.table.Schema.Fields[i].Type)
		}
	}
}

// eachTypeDescriptor calls f for each column, and for the result and each parameter of the
// user-defined functions. The result t of a function that returns a record is the invalid type.
func (s *snapshot) eachTypeDescriptor(f func(schemaName, object, objectType, id string, t schema.Type)) {
	s.eachColumn(func(schemaName, table, _ string, position int, t schema.Type) {
		f(schemaName, table, "TABLE", itoa(position), t)
	})
	for _, p := range s.userProcs() {
		result, _ := p.resultType()
		f(p.namespace, p.specificName(), "ROUTINE", "0", result)
		for i, x := range slices.Concat(p.Args, p.Columns) {
			f(p.namespace, p.specificName(), "ROUTINE", itoa(i+1), columnOf(x).Type)
		}
	}
}

func columnTypeRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "udt_name", "table_schema", "table_name", "column_name")
	s.eachColumn(func(schemaName, table, name string, _ int, t schema.Type) {
		r.Add(pgtype.InternalName(t), schemaName, table, name)
	})
	return r.Done(map[string]any{"udt_catalog": c.src.Database(), "udt_schema": "pg_catalog", "table_catalog": c.src.Database()})
}

// typeDescriptorRows builds data_type_privileges, which despite its name lists no privileges.
func typeDescriptorRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "object_schema", "object_name", "object_type", "dtd_identifier")
	s.eachTypeDescriptor(func(schemaName, object, objectType, id string, _ schema.Type) {
		r.Add(schemaName, object, objectType, id)
	})
	return c.doneInDatabase(r)
}

// elementTypeRows builds element_types, which clients join with information_schema.columns to find
// the element type of an array.
func elementTypeRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	names, elements := map[uint32]string{}, map[uint32]uint32{}
	for _, t := range pgtype.PGTypes() {
		names[t.OID], elements[t.OID] = t.Name, t.Elem
	}
	r := newRowset(d, "object_schema", "object_name", "object_type", "collection_type_identifier", "dtd_identifier", "data_type", "udt_name")
	s.eachTypeDescriptor(func(schemaName, object, objectType, id string, t schema.Type) {
		if t.ID != schema.TypeInvalid && dataTypeName(t) == "ARRAY" {
			element := names[elements[t.OID()]]
			r.Add(schemaName, object, objectType, id, "a"+id, dataTypeName(columnType(element)), element)
		}
	})
	return r.Done(map[string]any{"object_catalog": c.src.Database(), "udt_catalog": c.src.Database(), "udt_schema": "pg_catalog"})
}
