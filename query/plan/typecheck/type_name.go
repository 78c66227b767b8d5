package typecheck

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
)

// TypeName resolves a type name of a cast.
func (tc *Checker) TypeName(tn *pg.TypeName) (schema.Type, error) {
	loc := int(tn.Location)
	parts := sqltree.NameParts(tn.Names)
	if len(parts) == 0 || tn.PctType || tn.Setof {
		return schema.Type{}, sqlerr.Unsupported("this kind of type name").At(loc)
	}
	name := parts[len(parts)-1]
	if len(parts) > 1 && parts[0] != "pg_catalog" && parts[0] != "information_schema" {
		return schema.Type{}, sqlerr.New(sqlerr.UndefinedObject, "type %q does not exist", strings.Join(parts, ".")).At(loc)
	}
	if q := IntervalQualifierOf(tn); q.ChangesValues() {
		return schema.Type{}, sqlerr.New(sqlerr.FeatureNotSupported, "interval field qualifiers and precision are not supported outside a cast").At(loc)
	}
	if name == "char" {
		name = `"char"`
	}
	mods, err := tc.typeModifiers(tn, name)
	if err != nil {
		return schema.Type{}, err
	}
	if err := checkNumericModifiers(name, mods, loc); err != nil {
		return schema.Type{}, err
	}
	t, ok := pgtype.ParseTypeName(name + mods)
	if !ok && tc.Pinot() {
		t, ok = pinotTypes[name]
	}
	if _, named := pgtype.NamedType(name); !ok && named {
		return t, sqlerr.Unsupported("a value of type " + name).At(loc)
	}
	if !ok && parts[0] == "information_schema" && slices.Contains(informationSchemaDomains, name) {
		return t, sqlerr.Unsupported("domain information_schema." + name).At(loc)
	}
	if !ok {
		e := sqlerr.New(sqlerr.UndefinedObject, "type %q does not exist", strings.Join(parts, ".")).At(loc)
		e.Err = &UndefinedTypeError{Name: name}
		if near, ok := sqlerr.Nearest(name, typeNames); ok {
			return t, e.WithHint("Did you mean %q?", near)
		}
		return t, e
	}
	if len(tn.ArrayBounds) > 0 {
		t = t.AsList()
	}
	return t, nil
}

// UndefinedTypeError is the cause of the error for an unknown type name. Type names are resolved
// without the catalog, so a caller that has one can check whether the name is a table's row type.
type UndefinedTypeError struct{ Name string }

func (e *UndefinedTypeError) Error() string { return "undefined type " + e.Name }

var informationSchemaDomains = []string{"cardinal_number", "character_data", "sql_identifier", "time_stamp", "yes_or_no"}

// typeNames are the suggestions for a misspelled type name.
var typeNames = []string{
	"bigint", "boolean", "bytea", "date", "double", "integer", "interval", "json", "jsonb", "numeric",
	"real", "smallint", "text", "time", "timestamp", "timestamptz", "uuid", "varchar", "int4", "int8", "float8",
}

// pinotTypes are Pinot's names of types that PostgreSQL does not have.
var pinotTypes = map[string]schema.Type{
	"long": schema.Int64, "double": schema.Float64, "string": schema.Text, "bytes": schema.Bytea,
	"big_decimal": schema.Numeric, "bigdecimal": schema.Numeric, "varbinary": schema.Bytea,
	"int_array": schema.Int32.AsList(), "long_array": schema.Int64.AsList(), "float_array": schema.Float32.AsList(),
	"double_array": schema.Float64.AsList(), "string_array": schema.Text.AsList(),
}

// typeModifiers returns "(p,s)" for the types where modifiers matter.
func (tc *Checker) typeModifiers(tn *pg.TypeName, name string) (string, error) {
	if len(tn.Typmods) == 0 || name == "interval" {
		return "", nil
	}
	nums := make([]string, len(tn.Typmods))
	for i, m := range tn.Typmods {
		c := m.GetAConst()
		if c == nil || c.GetIval() == nil {
			return "", sqlerr.New(sqlerr.SyntaxError, "type modifiers must be simple constants").At(int(tn.Location))
		}
		nums[i] = strconv.Itoa(int(c.GetIval().Ival))
	}
	if strings.HasPrefix(name, "time") {
		if nums[0] == "6" {
			return "", nil
		}
		return "", sqlerr.Unsupported(fmt.Sprintf("the precision of %s(%s)", name, nums[0])).At(int(tn.Location))
	}
	return "(" + strings.Join(nums, ",") + ")", nil
}

// checkNumericModifiers validates the precision and scale of numeric(p,s).
func checkNumericModifiers(name, mods string, loc int) error {
	if mods == "" || name != "numeric" && name != "decimal" {
		return nil
	}
	var p, s int
	n, _ := fmt.Sscanf(mods, "(%d,%d)", &p, &s) // typeModifiers produced mods, so it is well-formed
	switch {
	case n > 0 && (p < 1 || p > schema.MaxDeclaredPrecision):
		return sqlerr.New(sqlerr.InvalidParameter, "NUMERIC precision %d must be between 1 and %d", p, schema.MaxDeclaredPrecision).At(loc)
	case n > 1 && (s < -schema.MaxDeclaredScale || s > schema.MaxDeclaredScale):
		return sqlerr.New(sqlerr.InvalidParameter, "NUMERIC scale %d must be between %d and %d", s, -schema.MaxDeclaredScale, schema.MaxDeclaredScale).At(loc)
	}
	return nil
}

// TimePrecision returns the fractional digits of a type such as timestamp(3), and the function that
// rounds to them. The function is "" for other types and for full precision.
func TimePrecision(tn *pg.TypeName) (digits int32, function string) {
	parts := sqltree.NameParts(tn.Names)
	if len(parts) == 0 || len(tn.Typmods) != 1 || len(tn.ArrayBounds) > 0 {
		return 0, ""
	}
	n := tn.Typmods[0].GetAConst().GetIval()
	switch name := parts[len(parts)-1]; name {
	case "time", "timetz", "timestamp", "timestamptz":
		if n != nil && n.Ival < 6 {
			return n.Ival, name
		}
	}
	return 0, ""
}

// TypeOf resolves a type name outside of a query, for example a parameter type of PREPARE.
func TypeOf(tn *pg.TypeName, dialect fn.Dialect) (schema.Type, error) {
	tc := Checker{Dialect: dialect}
	return tc.TypeName(tn)
}
