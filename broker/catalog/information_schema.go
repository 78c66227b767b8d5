package catalog

import (
	"cmp"
	"strconv"

	"github.com/alluviumdb/alluvium/broker/ddl"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

func catalogNameRows(c *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "catalog_name")
	r.Add(c.src.Database())
	return r.Done(nil)
}

func schemataRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	roles := s.roleSet()
	r := newRowset(d, "schema_name", "schema_owner")
	for _, x := range s.namespaces {
		acl, _ := roles.model.ACL(roles.model.Schema(x.name))
		defaultOwner := roles.admin
		if x.oid == oidPublic {
			defaultOwner = databaseOwner // as in pg_namespace
		}
		r.Add(x.name, cmp.Or(acl.Owner, defaultOwner))
	}
	return r.Done(map[string]any{"catalog_name": c.src.Database()})
}

// eachRelation calls f for built-in relations, tables and views. It skips materialized views, which
// the SQL standard lacks.
func eachRelation(s *snapshot, f func(schemaName, name string, view, writes bool)) {
	for _, v := range s.defs {
		f(v.Schema, v.Name, v.Kind == "v", false)
	}
	for _, e := range s.entries {
		if !e.materialized() && e.seq == nil {
			f(e.namespace, e.name, e.view != nil, e.isWritable())
		}
	}
}

func infoTablesRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "table_schema", "table_name", "table_type", "is_insertable_into")
	eachRelation(s, func(schemaName, name string, view, writes bool) {
		typ := "BASE TABLE"
		if view {
			typ = "VIEW"
		}
		r.Add(schemaName, name, typ, yesNo(writes))
	})
	return r.Done(map[string]any{"table_catalog": c.src.Database(), "is_typed": "NO"})
}

func infoViewsRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "table_schema", "table_name", "view_definition")
	for _, v := range s.defs {
		if v.Kind == "v" {
			r.Add(v.Schema, v.Name, nil)
		}
	}
	for _, e := range s.plainViews() {
		r.Add(e.namespace, e.name, s.lazyViewText(e))
	}
	return r.Done(map[string]any{
		"table_catalog": c.src.Database(), "check_option": "NONE", "is_updatable": "NO", "is_insertable_into": "NO",
		"is_trigger_updatable": "NO", "is_trigger_deletable": "NO", "is_trigger_insertable_into": "NO",
	})
}

func infoColumnsRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "table_schema", "table_name", "column_name", "ordinal_position", "is_nullable", "data_type",
		"character_maximum_length", "character_octet_length", "numeric_precision", "numeric_precision_radix",
		"numeric_scale", "datetime_precision", "udt_name", "dtd_identifier", "column_default", "is_identity", "identity_generation", "is_updatable",
		"is_generated", "generation_expression", "identity_start", "identity_increment", "identity_minimum", "identity_maximum", "identity_cycle")
	add := func(schemaName, table string, f *schema.Field, num int, required bool, def, identity any, writes bool, expression any, seq *Sequence) {
		name, t := f.Name, f.Type
		is := "NEVER"
		if expression != nil {
			is, def = "ALWAYS", nil
		}
		nullable := "YES"
		if required {
			nullable = "NO"
		}
		x := facetsOf(t)
		if f.HasTimePrecision && !t.List {
			x.TimePrecision = f.TimeDigits()
		}
		var start, increment, minimum, maximum any
		if seq != nil {
			start, increment, minimum, maximum = itoa64(seq.Start), itoa64(seq.Increment), itoa64(seq.Min), itoa64(seq.Max)
		}
		r.Add(schemaName, table, name, num, nullable, dataTypeName(t), x.Length, x.Octets, x.Precision, x.Radix, x.Scale,
			x.TimePrecision, pgtype.InternalName(t), itoa(num), def, yesNo(identity != nil), identity, yesNo(writes), is, expression,
			start, increment, minimum, maximum, yesNo(seq != nil && seq.Cycle))
	}
	for _, v := range s.defs {
		for i, col := range v.Cols {
			add(v.Schema, v.Name, &schema.Field{Name: col.Name, Type: col.Type}, i+1, false, nil, nil, false, nil, nil)
		}
	}
	for _, e := range s.entries {
		for i := range e.table.Schema.Fields {
			if e.materialized() || e.seq != nil {
				break
			}
			f := &e.table.Schema.Fields[i]
			var expression any
			if ddl.Generated(f) {
				expression = f.Computed
			}
			var seq *Sequence
			if o := s.sequenceOf(e.id(), f); o != nil && identityOf(f) != nil {
				seq = o.Sequence
			}
			add(e.namespace, e.name, f, i+1, notNull(e, f), defaultOf(e, f), identityOf(f), e.isWritable(), expression, seq)
		}
	}
	db := c.src.Database()
	return r.Done(map[string]any{
		"table_catalog": db, "udt_catalog": db, "udt_schema": "pg_catalog", "is_self_referencing": "NO",
	})
}

var collations = []string{"default", "C", "POSIX"}

// infoCollationRows builds collations and collation_character_set_applicability.
func infoCollationRows(c *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "collation_name")
	for _, name := range collations {
		r.Add(name)
	}
	return r.Done(map[string]any{
		"collation_catalog": c.src.Database(), "collation_schema": "pg_catalog", "pad_attribute": "NO PAD", "character_set_name": "UTF8",
	})
}

func characterSetRows(c *Catalog, _ *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "character_set_name")
	r.Add("UTF8")
	return r.Done(map[string]any{
		"character_repertoire": "UCS", "form_of_use": "UTF8", "default_collate_catalog": c.src.Database(),
		"default_collate_schema": "pg_catalog", "default_collate_name": "default",
	})
}

func itoa(n int) string { return strconv.Itoa(n) }
