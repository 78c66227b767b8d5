// Package fntest helps to test one package of SQL functions, such as mathfn, without importing all
// the others. It applies no implicit casts, so arguments must have exactly the types of an
// overload.
package fntest

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// Find returns the first overload that register adds for a name and argument types, preferring
// the Pinot dialect.
func Find(t *testing.T, register func(*fn.Registry), name string, types ...schema.Type) *fn.Func {
	t.Helper()
	r := fn.NewRegistry()
	register(r)
	accepts := func(param, arg schema.Type) bool {
		return param == arg || pgtype.IsPseudo(param) && (param == pgtype.AnyType || param.List == arg.List)
	}
	for _, o := range slices.Concat(r.Pinot[name], r.Base[name]) {
		params := slices.Clone(o.Func.Args)
		for o.Func.Variadic && len(params) < len(types) {
			params = append(params, params[len(params)-1])
		}
		if slices.EqualFunc(params, types, accepts) {
			return o.Func
		}
	}
	t.Fatalf("%s has no overload for %v", name, types)
	return nil
}

// Call evaluates a scalar function for one row, with a memory limit of 16 MiB.
func Call(t *testing.T, register func(*fn.Registry), name string, args ...column.Value) (column.Value, error) {
	t.Helper()
	types, vectors := make([]schema.Type, len(args)), make([]*column.Vector, len(args))
	for i, a := range args {
		types[i], vectors[i] = a.Type, column.NewConst(a, 1)
	}
	out := &column.Vector{}
	ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(16 << 20)}
	if err := Find(t, register, name, types...).Eval(ctx, vectors, 1, nil, out); err != nil {
		return column.Value{}, err
	}
	return out.Value(0), nil
}

// Run checks one call per line of cases. Arguments and results are in text format or NULL, and a
// result can also be ERROR and a SQLSTATE:
//
//	repeat(text,int4) ab; 2 => abab
//	/(int4,int4) 1; 0 => ERROR 22012
func Run(t *testing.T, register func(*fn.Registry), cases string) {
	t.Helper()
	for line := range strings.Lines(strings.TrimSpace(cases)) {
		call, want, _ := strings.Cut(strings.TrimSpace(line), " => ")
		name, rest, _ := strings.Cut(call, "(")
		types, rest, _ := strings.Cut(rest, ") ")
		texts := strings.Split(rest, "; ")
		var args []column.Value
		for i, typeName := range strings.Split(types, ",") {
			v := column.NullValue(pgtype.MustType(typeName))
			if texts[i] != "NULL" {
				var err error
				if v, err = textio.ParseText(nil, []byte(texts[i]), v.Type); err != nil {
					t.Fatalf("%s: %v", call, err)
				}
			}
			args = append(args, v)
		}
		got := "NULL"
		if v, err := Call(t, register, name, args...); err != nil {
			got = "ERROR " + sqlerr.Code(err)
		} else if !v.Null {
			got = textio.FormatValue(nil, v)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", call, got, want)
		}
	}
}

// CheckBatch checks that evaluating the strict function f on a whole batch gives the same values
// and errors as calling it once per row with constant arguments.
func CheckBatch(t *testing.T, ctx *fn.Context, f *fn.Func, args ...*column.Vector) {
	t.Helper()
	n, results := args[0].N, []*column.Vector{{}}
	batchErr := f.Eval(ctx, args, n, nil, results[0])
	if scaled := new(column.Vector); f.Scaled != nil && f.Scaled(args, n, scaled) {
		results = append(results, scaled)
	}
	for i := range n {
		if !fn.IsLive(args, nil, i) {
			continue
		}
		row, out := make([]*column.Vector, len(args)), &column.Vector{}
		for k, v := range args {
			row[k] = column.NewConst(v.Value(i), 1)
		}
		if err := f.Eval(ctx, row, 1, nil, out); err != nil {
			if batchErr == nil || batchErr.Error() != err.Error() || len(results) > 1 {
				t.Fatalf("%s%v: got error %v, want %v", f.Name, f.Args, batchErr, err)
			}
			return
		}
		if batchErr != nil {
			continue
		}
		for _, v := range results {
			if got, want := textio.FormatValue(ctx, v.Value(i)), textio.FormatValue(ctx, out.Value(0)); got != want || v.IsNull(i) != out.IsNull(0) {
				t.Fatalf("%s%v, row %d: got %s, want %s", f.Name, f.Args, i, got, want)
			}
		}
	}
	if batchErr != nil {
		t.Fatalf("%s%v fails only for the batch: %v", f.Name, f.Args, batchErr)
	}
}
