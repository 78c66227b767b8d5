package pgtype_test

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

func parseTypes(t *testing.T, list string) []schema.Type {
	t.Helper()
	var out []schema.Type
	for _, name := range strings.Fields(list) {
		typ, ok := pgtype.ParseTypeName(name)
		if !ok {
			t.Fatalf("no type %q", name)
		}
		out = append(out, typ)
	}
	return out
}

func TestCommonType(t *testing.T) {
	f := func(list, want string) {
		t.Helper()
		got, ok := pgtype.CommonType(parseTypes(t, list))
		if !ok {
			got = schema.Type{ID: schema.TypeVoid}
		}
		if got.String() != want {
			t.Errorf("CommonType(%s) = %s, want %s", list, got, want)
		}
	}
	f("int4 int8", "bigint")
	f("int4 unknown", "integer")
	f("unknown unknown", "text")
	f("int4 numeric", "numeric")
	f("numeric float4", "real")
	f("numeric(10,2) numeric(10,2)", "numeric(10,2)")
	f("numeric(10,2) numeric(12,4)", "numeric")
	f("text varchar", "text")
	f("varchar(10) varchar(20)", "character varying")
	f("name text", "name")
	f("text name", "text")
	f("varchar(10) text", "character varying")
	f("varchar name", "name")
	f("bpchar varchar", "character")
	f("varchar bpchar", "character varying")
	f("regclass oid", "regclass")
	f(`"char" text`, "void")
	f("date timestamp", "timestamp without time zone")
	f("timestamp timestamptz", "timestamp with time zone")
	f("int4 text", "void")
	f("bool int4", "void")
	f("int4[] int8[]", "bigint[]")
	f("oid regclass", "oid")
}

func TestCanCast(t *testing.T) {
	f := func(from, to string, implicit, explicit bool) {
		t.Helper()
		a, b := parseTypes(t, from)[0], parseTypes(t, to)[0]
		if got := pgtype.CanCast(a, b, false); got != implicit {
			t.Errorf("CanCast(%s, %s) = %v", from, to, got)
		}
		if got := pgtype.CanCast(a, b, true); got != explicit {
			t.Errorf("CanCast(%s, %s, explicit) = %v", from, to, got)
		}
	}
	f("int4", "int8", true, true)
	f("int8", "int4", false, true)
	f("text", "int4", false, true)
	f("int4", "text", false, true)
	f("int4", "date", false, false)
	f("json", "int4", false, false)
	f("jsonb", "int4", false, true)
	f("date", "timestamp", true, true)
	f("timestamp", "date", false, true)
	f("unknown", "interval", true, true)
	f("int2vector", "int2[]", true, true)
	f("text[]", "int4[]", false, true)
	f("text", "regclass", true, true)
	f("bool", "int4", false, true)
}

func TestParseTypeName(t *testing.T) {
	f := func(name, want string) {
		t.Helper()
		got, ok := pgtype.ParseTypeName(name)
		if !ok {
			got = schema.Type{}
		}
		if got.String() != want {
			t.Errorf("%q is %s, want %s", name, got, want)
		}
	}
	f("INT", "integer")
	f("numeric(10, 2)", "numeric(10,2)")
	f("pg_catalog.int4", "integer")
	f("text[]", "text[]")
	f("_int8", "bigint[]")
	f("timestamp(3) with time zone", "timestamp with time zone")
	f("character varying(5)[]", "character varying(5)[]")
	f("char", "character(1)")
	f(`"char"`, `"char"`)
	f("numeric(50)", "numeric(50,0)")
	f("numeric(5000)", "invalid")
	f("nosuch", "invalid")
	f("int4(3)", "invalid")
	f("varchar(", "invalid")
}
