package catalog

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// specificName identifies one overload of a function in information_schema.
func (p userProc) specificName() string { return p.name + "_" + itoa(int(tableOID(p.Id))) }

// resultType returns the type of a function's result. ok is false if the result has several columns.
func (p userProc) resultType() (t schema.Type, ok bool) {
	switch len(p.Columns) {
	case 0:
		return columnOf(Column{Type: p.Returns}).Type, true
	case 1:
		return columnOf(p.Columns[0]).Type, true
	}
	return t, false
}

// routineRows lists the user-defined functions. The built-in ones are only in pg_proc.
func routineRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "specific_schema", "specific_name", "routine_schema", "routine_name", "data_type", "type_udt_name", "routine_definition")
	for _, p := range s.userProcs() {
		dataType, udtName := "record", "record"
		if t, ok := p.resultType(); ok {
			dataType, udtName = dataTypeName(t), pgtype.InternalName(t)
		}
		r.Add(p.namespace, p.specificName(), p.namespace, p.name, dataType, udtName, func() string { return s.definitionSQL(p.object, nil) })
	}
	db := c.src.Database()
	return r.Done(map[string]any{
		"specific_catalog": db, "routine_catalog": db, "type_udt_catalog": db, "type_udt_schema": "pg_catalog", "routine_type": "FUNCTION",
		"dtd_identifier": "0", "routine_body": "SQL", "external_language": "SQL", "parameter_style": "GENERAL", "is_deterministic": "NO",
		"sql_data_access": "MODIFIES", "is_null_call": "NO", "schema_level_routine": "YES", "max_dynamic_result_sets": 0,
		"security_type": "INVOKER", "as_locator": "NO", "is_udt_dependent": "NO",
	})
}

// parameterRows lists the parameters of the user-defined functions, followed by their result columns.
func parameterRows(c *Catalog, s *snapshot, d *relationDef) *column.Batch {
	r := newRowset(d, "specific_schema", "specific_name", "ordinal_position", "dtd_identifier", "parameter_mode", "parameter_name", "data_type",
		"udt_name", "parameter_default")
	for _, p := range s.userProcs() {
		add := func(position int, mode string, x Column) {
			t := columnOf(x).Type
			r.Add(p.namespace, p.specificName(), position, itoa(position), mode, optional(x.Name), dataTypeName(t), pgtype.InternalName(t),
				optional(x.Default))
		}
		for i, x := range p.Args {
			add(i+1, "IN", x)
		}
		for i, x := range p.Columns {
			add(len(p.Args)+i+1, "OUT", x)
		}
	}
	db := c.src.Database()
	return r.Done(map[string]any{"specific_catalog": db, "udt_catalog": db, "udt_schema": "pg_catalog", "is_result": "NO", "as_locator": "NO"})
}
