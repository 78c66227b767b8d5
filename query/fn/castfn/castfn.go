// Package castfn executes casts on vectors and values, and registers function-style casts such as
// date(x). Package pgtype decides which casts are allowed.
package castfn

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtype"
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

// Register registers the function-style casts.
func Register(r *fn.Registry) {
	for _, c := range castFunctions {
		to := pgtype.MustType(c.name)
		r.Vec(c.name+"("+c.from+") "+c.name+" stable", castEval(to))
	}
}

func castEval(to schema.Type) fn.EvalFunc {
	return func(ctx *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
		v := *args[0]
		v.N = n
		return Cast(ctx, &v, to, sel, out)
	}
}
