package cmpfn_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

func TestChoicesAgreeWithRowFunctions(t *testing.T) {
	r, floats := rand.New(rand.NewPCG(1, 2)), []float64{0, math.Copysign(0, -1), 1, -2, math.NaN(), math.Inf(1)}
	const n = 70
	for round := range 300 {
		name, typ := []string{"greatest", "least", "nullif"}[round%3], []schema.Type{schema.Int32, schema.Int64, schema.Float64, schema.Numeric}[r.IntN(4)]
		f, _, err := builtins.Resolve(name, []schema.Type{typ, typ}, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		args := []*column.Vector{column.New(typ, n), column.New(typ, n)}
		for k, v := range args {
			for range n {
				d := column.DecimalFromInt64(r.Int64N(5)*5-10, uint8(r.IntN(2)))
				if r.IntN(4) == 0 {
					d = column.DecimalFromInt64(1, 0) // equals 1.0
				}
				v.Append(column.Value{Type: typ, Null: r.IntN(5) == 0, I: r.Int64N(5) - 2, F: floats[r.IntN(len(floats))], D: d})
			}
			if r.IntN(3) == 0 {
				args[k] = column.NewConst(v.Value(0), n)
			}
		}
		var batch, row column.Vector
		if err := f.Eval(&fn.Context{}, args, n, nil, &batch); err != nil {
			t.Fatal(err)
		}
		for i := range n {
			err := f.Eval(&fn.Context{}, []*column.Vector{column.NewConst(args[0].Value(i), 1), column.NewConst(args[1].Value(i), 1)}, 1, nil, &row)
			if got, want := fmt.Sprint(batch.Value(i)), fmt.Sprint(row.Value(0)); err != nil || got != want {
				t.Fatalf("%s(%v, %v): got %s, want %s (%v)", name, args[0].Value(i), args[1].Value(i), got, want, err)
			}
		}
	}
}
