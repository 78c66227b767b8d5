package fn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// castFunctions are the casts that can be written as a call: date(x), text(x).
var castFunctions = []struct{ name, from string }{
	{"date", "timestamp"}, {"date", "timestamptz"}, {"date", "text"}, {"time", "timestamp"}, {"time", "timestamptz"},
	{"timestamp", "date"}, {"timestamp", "timestamptz"}, {"timestamptz", "date"}, {"timestamptz", "timestamp"},
	{"int2", "int4"}, {"int2", "int8"}, {"int2", "float8"}, {"int2", "numeric"},
	{"int4", "int2"}, {"int4", "int8"}, {"int4", "float4"}, {"int4", "float8"}, {"int4", "numeric"}, {"int4", "bool"},
	{"int8", "int2"}, {"int8", "int4"}, {"int8", "float4"}, {"int8", "float8"}, {"int8", "numeric"}, {"int8", "oid"},
	{"float4", "float8"}, {"float4", "numeric"}, {"float4", "int4"}, {"float4", "int8"},
	{"float8", "float4"}, {"float8", "numeric"}, {"float8", "int4"}, {"float8", "int8"},
	{"numeric", "int4"}, {"numeric", "int8"}, {"numeric", "float4"}, {"numeric", "float8"},
	{"text", "bool"}, {"text", "name"}, {"text", "char"}, {"name", "text"}, {"bool", "int4"}, {"oid", "int8"},
	{"interval", "time"}, {"jsonb", "json"}, {"text", "bpchar"}, {"timetz", "time"}, {"timetz", "timestamptz"}, {"time", "timetz"},
	{"money", "int4"}, {"money", "int8"}, {"money", "numeric"}, {"numeric", "money"}, {"cidr", "inet"}, {"macaddr8", "macaddr"},
	{"macaddr", "macaddr8"}, {"xid", "xid8"},
	{"bpchar", "char"}, {"bpchar", "name"}, {"varchar", "name"}, {"name", "bpchar"}, {"name", "varchar"},
	{"char", "text"}, {"char", "int4"}, {"int4", "char"}, {"int4", "bit"}, {"int8", "bit"},
	{"float4", "int2"}, {"float8", "int2"}, {"numeric", "int2"}, {"bool", "jsonb"}, {"int2", "jsonb"}, {"int4", "jsonb"},
	{"int8", "jsonb"}, {"float4", "jsonb"}, {"float8", "jsonb"}, {"numeric", "jsonb"},
}

// CalledType returns the type that a function-style cast name(x) converts to, if name is such a
// type.
func CalledType(name string) (schema.Type, bool) {
	t, ok := ByInternalName[name]
	return t, ok && !isPseudo(t) && t.OID() != 0 && categoryOf(t) != catPseudo && t.ID != schema.TypeUnknown
}

// registerCastFuncs registers the function-style casts.
func registerCastFuncs(r *registry) {
	for _, c := range castFunctions {
		to := mustType(c.name)
		r.vec(c.name+"("+c.from+") "+c.name+" stable", castEval(to))
	}
}

func castEval(to schema.Type) evalFunc {
	return func(ctx *Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		v := *args[0]
		v.N = n
		return Cast(ctx, &v, to, sel, out)
	}
}
