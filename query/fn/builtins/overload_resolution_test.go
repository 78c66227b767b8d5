package builtins

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

func typesOf(t *testing.T, list string) []schema.Type {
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

func TestResolve(t *testing.T) {
	f := func(name, args, wantCast, wantResult string) {
		t.Helper()
		def, castTo, err := Resolve(name, typesOf(t, args), fn.Postgres)
		if err != nil {
			t.Errorf("%s(%s): %v", name, args, err)
			return
		}
		var casts []string
		for _, c := range castTo {
			casts = append(casts, pgtype.InternalName(c))
		}
		if got := strings.Join(casts, " "); got != wantCast {
			t.Errorf("%s(%s) casts to %s, want %s", name, args, got, wantCast)
		}
		if got := pgtype.InternalName(def.ResultType(castTo)); got != wantResult {
			t.Errorf("%s(%s) gives %s, want %s", name, args, got, wantResult)
		}
	}
	f("+", "int4 int4", "int4 int4", "int4")
	f("+", "int4 int8", "int8 int8", "int8")
	f("+", "int2 int4", "int2 int4", "int4") // no cast: both are stored as int32
	f("+", "int4 unknown", "int4 int4", "int4")
	f("+", "unknown float8", "float8 float8", "float8")
	f("+", "int4 numeric", "numeric numeric", "numeric")
	f("+", "numeric(10,2) int4", "numeric numeric", "numeric")
	f("+", "float4 int4", "float8 float8", "float8")
	f("+", "date interval", "date interval", "timestamp")
	f("+", "timestamp unknown", "timestamp interval", "timestamp")
	f("-", "timestamp unknown", "timestamp timestamp", "interval")
	f("-", "date unknown", "date date", "int4")
	f("*", "interval numeric", "interval float8", "interval")
	f("=", "text varchar", "text varchar", "bool")
	f("=", "varchar unknown", "varchar text", "bool")
	f("=", "name unknown", "name name", "bool")
	f("=", "int8 int2", "int8 int8", "bool")
	f("=", "numeric float8", "float8 float8", "bool")
	f("=", "oid int4", "oid oid", "bool")
	f("=", "regclass oid", "regclass oid", "bool")
	f("=", "oid unknown", "oid oid", "bool")
	f("=", "timestamp date", "timestamp timestamp", "bool")
	// These need a cast, because numeric(p,s) with small p is stored as a scaled int64.
	f("=", "numeric(10,2) numeric(12,2)", "numeric numeric", "bool")
	f("=", "unknown unknown", "text text", "bool")
	f("=", "int4[] int8[]", "_int8 _int8", "bool")
	f("||", "text unknown", "text text", "text")
	f("||", "unknown int4", "text int4", "text")
	f("||", "text[] unknown", "_text _text", "_text")
	f("||", "text[] text", "_text text", "_text")
	f("->", "json unknown", "json text", "json")
	f("->", "jsonb int4", "jsonb int4", "jsonb")
	f("=", "json json", "jsonb jsonb", "bool")
	f("?", "json unknown", "jsonb text", "bool")
	f("abs", "int8", "int8", "int8")
	f("ceil", "int4", "float8", "float8")
	f("round", "numeric(18,2) int4", "numeric int4", "numeric")
	f("lower", "unknown", "text", "text")
	f("lower", "varchar", "varchar", "text")
	f("length", "name", "name", "int4")
	f("date_trunc", "unknown date", "text timestamptz", "timestamptz")
	f("date_trunc", "unknown timestamp", "text timestamp", "timestamp")
	f("concat", "unknown int4 bool", "text int4 bool", "text")
	f("greatest", "int4 float8", "float8 float8", "float8")
	f("coalesce", "unknown int4", "int4 int4", "int4")
	f("array_length", "int4[] int4", "_int4 int4", "int4")
	f("array_append", "int4[] int8", "_int8 int8", "_int8")
	f("unnest", "text[]", "_text", "text")
	f("generate_series", "int4 int8", "int8 int8", "int8")
	f("pg_catalog.format_type", "oid int4", "oid int4", "text")
	f("to_char", "date unknown", "timestamptz text", "text")
	f("obj_description", "regclass unknown", "regclass name", "text")
	f("has_table_privilege", "unknown unknown", "text text", "bool")
}

func TestResolveErrors(t *testing.T) {
	f := func(name, args, code, hint string) {
		t.Helper()
		_, _, err := Resolve(name, typesOf(t, args), fn.Postgres)
		if got := sqlerr.Code(err); got != code {
			t.Errorf("%s(%s): %s %v, want %s", name, args, got, err, code)
		}
		if e, ok := err.(*sqlerr.Error); !ok || !strings.Contains(e.Hint, hint) {
			t.Errorf("%s(%s): %v lacks the hint %q", name, args, err, hint)
		}
	}
	f("lowr", "text", sqlerr.UndefinedFunction, `"lower"`)
	f("lower", "int4 int4", sqlerr.UndefinedFunction, "explicit type casts")
	f("+", "text int4", sqlerr.UndefinedFunction, "explicit type casts")
	f("=", "int4 bool", sqlerr.UndefinedFunction, "No operator")
	f("nosuchfunctionatall", "", sqlerr.UndefinedFunction, "")
}

// TestRegistry checks the invariants of every registered function.
func TestRegistry(t *testing.T) {
	names := Names()
	if len(names) < 400 {
		t.Errorf("only %d names", len(names))
	}
	for _, name := range names {
		for _, d := range []fn.Dialect{fn.Postgres, fn.Pinot} {
			for _, o := range lookup(builtinRegistry(), name, d) {
				if (o.Func.Eval == nil) == (o.Func.EvalSet == nil) || o.Func.Set != (o.Func.EvalSet != nil) {
					t.Errorf("%s: exactly one of Eval and EvalSet must be set", name)
				}
				if name != strings.ToLower(name) {
					t.Errorf("%s is not in lower case", name)
				}
			}
		}
	}
}
