package fn

import (
	"context"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

func TestRowwiseSkipsRowsAndReleasesMemory(t *testing.T) {
	var seen []int64
	f := NewRegistry().Row("f(int8) int8", func(c *Call, i int) error {
		seen = append(seen, c.Int64(0, i))
		if err := c.Reserve(int(c.Int64(0, i)) << 20); err != nil {
			return err
		}
		return c.PutInt64(0)
	})
	check := func(arg *column.Vector, sel column.Bitmap, wantErr bool, want ...int64) {
		t.Helper()
		seen = nil
		ctx, out := &Context{Memory: resource.NewAccount(4 << 20)}, &column.Vector{}
		err := f.Eval(ctx, []*column.Vector{arg}, arg.N, sel, out)
		if (err != nil) != wantErr || err == nil && out.N != arg.N || !slices.Equal(seen, want) || ctx.Memory.Used() != 0 {
			t.Errorf("evaluated %v, want %v: %d rows, %d bytes still reserved, error %v", seen, want, out.N, ctx.Memory.Used(), err)
		}
	}
	v, sel := column.New(schema.Int64, 4), column.NewBitmap(4)
	v.AppendNull()
	for i, megabytes := range []int64{2, 3, 9} {
		v.Append(column.IntValue(schema.Int64, megabytes))
		sel.Set(i)
	}
	check(v, sel, false, 2, 3)
	check(v, nil, true, 2, 3, 9)
	check(column.NewConst(v.Value(1), 100), nil, false, 2)
}

func TestRowwiseStopsSoonAfterCancellation(t *testing.T) {
	f := func(signature string, work func(*Call) error) {
		t.Helper()
		ctx, cancel := context.WithCancel(t.Context())
		rows := 0
		function := NewRegistry().Row(signature, func(c *Call, _ int) error {
			rows++
			cancel()
			if err := work(c); err != nil {
				return err
			}
			return c.PutStr("")
		})
		args := []*column.Vector{column.NewConst(column.IntValue(schema.Int64, 0), 10).Flatten()}
		if err := function.Eval(&Context{Context: ctx}, args, 10, nil, &column.Vector{}); err == nil || rows != 1 {
			t.Errorf("%s: evaluated %d rows: %v", signature, rows, err)
		}
	}
	f("reads_catalog(int8) text session", func(*Call) error { return nil })
	f("announces_output(int8) text", func(c *Call) (err error) {
		for i := 0; i < 1000 && err == nil; i++ {
			err = c.GrowOutput(1000)
		}
		return err
	})
}

func TestParseSignature(t *testing.T) {
	f := parseSig("f(text,int4[]...) bool session null")
	if !slices.Equal(f.Args, []schema.Type{schema.Text, schema.Int32.AsList()}) || f.Ret != schema.Bool ||
		!f.Variadic || !f.NeedsSession || !f.NullCall || f.Volatility != Stable {
		t.Errorf("got %+v", f)
	}
	if f = parseSig("g() setof (a int4, b text)"); !f.Set || len(f.SetCols) != 2 || f.Ret != pgtype.RecordType {
		t.Errorf("got %+v", f)
	}
}
