package builtins

import (
	"context"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// callFunc resolves and evaluates a function over vectors.
func callFunc(name string, sel column.Bitmap, args ...*column.Vector) (*column.Vector, error) {
	types := make([]schema.Type, len(args))
	for i, a := range args {
		types[i] = a.Type
	}
	f, castTo, err := Resolve(name, types, fn.Postgres)
	if err != nil {
		return nil, err
	}
	ctx := &fn.Context{Context: context.Background()}
	n := args[0].N
	cast := make([]*column.Vector, len(args))
	for i, a := range args {
		cast[i] = a
		if castTo[i] != a.Type {
			cast[i] = &column.Vector{}
			if err := castfn.Cast(ctx, a, castTo[i], nil, cast[i]); err != nil {
				return nil, err
			}
		}
	}
	out := &column.Vector{}
	return out, f.Eval(ctx, cast, n, sel, out)
}

// TestErrorsOnlyForSelectedRows checks that unselected rows and rows with a NULL argument raise no
// errors.
func TestErrorsOnlyForSelectedRows(t *testing.T) {
	maxInt := int64(1<<63 - 1)
	f := func(name string, bad int, args ...*column.Vector) {
		t.Helper()
		n := args[0].N
		var others []int
		for i := range n {
			if i != bad {
				others = append(others, i)
			}
		}
		if _, err := callFunc(name, fntest.Selection(n, others...), args...); err != nil {
			t.Errorf("%s without row %d: %v", name, bad, err)
		}
		if _, err := callFunc(name, fntest.Selection(n, bad), args...); err == nil {
			t.Errorf("%s with row %d: no error", name, bad)
		}
		if _, err := callFunc(name, nil, args...); err == nil {
			t.Errorf("%s of all rows: no error", name)
		}
		if args[0].Const {
			return
		}
		null := *args[0]
		null.Nulls = nil
		null.SetNull(bad)
		args[0] = &null
		if _, err := callFunc(name, nil, args...); err != nil {
			t.Errorf("%s with row %d NULL: %v", name, bad, err)
		}
	}
	f("/", 1, fntest.Ints(schema.Int64, 6, 6, 6), fntest.Ints(schema.Int64, 1, 0, 2))
	f("%", 1, fntest.Ints(schema.Int32, 6, 6, 6), fntest.Ints(schema.Int32, 1, 0, 2))
	f("/", 2, fntest.Floats(1, 2, 3), fntest.Floats(1, 2, 0))
	f("+", 0, fntest.Ints(schema.Int64, maxInt, 1), fntest.Ints(schema.Int64, 1, 1))
	f("+", 1, fntest.Ints(schema.Int32, 1, 1<<31-1), fntest.Ints(schema.Int32, 1, 1))
	f("+", 1, fntest.Ints(schema.Int16, 1, 1<<15-1), fntest.Ints(schema.Int16, 1, 1))
	f("*", 1, fntest.Ints(schema.Int64, 1, maxInt), fntest.Ints(schema.Int64, 1, 3))
	f("-", 0, fntest.Ints(schema.Int64, -maxInt-1, 0), fntest.Ints(schema.Int64, 1, 1))
	f("*", 1, fntest.Floats(1, 1e308), fntest.Floats(1, 1e10))
	f("*", 1, fntest.Floats(1, 1e-300), fntest.Floats(1, 1e-300))
	f("sqrt", 1, fntest.Floats(1, -1))
	f("ln", 0, fntest.Floats(0, 1))
	f("abs", 1, fntest.Ints(schema.Int32, 1, -1<<31))
	f("~", 1, fntest.Texts("a", "b"), fntest.Texts("a", "("))
	f("split_part", 1, fntest.Texts("a", "b"), fntest.Texts(",", ","), fntest.Ints(schema.Int32, 1, 0))
	f("date_trunc", 1, fntest.Texts("day", "nope"), fntest.Ints(schema.Timestamp, 0, 0))
	f("to_date", 1, fntest.Texts("2024-01-02", "x"), fntest.Texts("YYYY-MM-DD", "YYYY"))
}

// TestConstArguments checks that constant and flat vectors give the same results.
func TestConstArguments(t *testing.T) {
	f := func(name string, args ...*column.Vector) {
		t.Helper()
		want, err := callFunc(name, nil, args...)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		for mask := 1; mask < 1<<len(args); mask++ {
			mixed := make([]*column.Vector, len(args))
			for i, a := range args {
				mixed[i] = a
				if mask>>i&1 == 1 {
					mixed[i] = column.NewConst(a.Value(0), a.N)
				}
			}
			got, err := callFunc(name, nil, mixed...)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if got.N != want.N {
				t.Errorf("%s: %d rows, want %d", name, got.N, want.N)
			}
			if a, b := textio.FormatValue(nil, got.Value(0)), textio.FormatValue(nil, want.Value(0)); a != b {
				t.Errorf("%s with constants %b: %s, want %s", name, mask, a, b)
			}
		}
	}
	f("+", fntest.Ints(schema.Int64, 5, 6), fntest.Ints(schema.Int64, 7, 8))
	f("-", fntest.Ints(schema.Int32, 5, 6), fntest.Ints(schema.Int32, 7, 8))
	f("*", fntest.Floats(5, 6), fntest.Floats(7, 8))
	f("/", fntest.Ints(schema.Int64, 15, 6), fntest.Ints(schema.Int64, 7, 8))
	for _, op := range []string{"=", "<>", "<", "<=", ">", ">="} {
		f(op, fntest.Ints(schema.Int64, 5, 9), fntest.Ints(schema.Int64, 7, 8))
		f(op, fntest.Floats(5, 9), fntest.Floats(7, 8))
		f(op, fntest.Texts("a", "c"), fntest.Texts("b", "b"))
	}
	f("date_trunc", fntest.Texts("hour", "day"), fntest.Ints(schema.Timestamp, 1_718_454_645_000_000, 5))
	f("lower", fntest.Texts("ABC", "x"))
	f("substring", fntest.Texts("hello", "x"), fntest.Ints(schema.Int32, 2, 1), fntest.Ints(schema.Int32, 3, 1))
	f("~~", fntest.Texts("hello", "x"), fntest.Texts("h%", "y"))
	f("round", fntest.Floats(1.5, 2.5))
	f("extract", fntest.Texts("hour", "day"), fntest.Ints(schema.Timestamp, 1_718_454_645_000_000, 5))
}

// TestNoAllocations checks that the functions that are common in dashboard queries do not allocate.
func TestNoAllocations(t *testing.T) {
	n := 4096
	a, b, ts := column.New(schema.Int64, n), column.New(schema.Float64, n), column.New(schema.Timestamp, n)
	for i := range n {
		a.Append(column.IntValue(schema.Int64, int64(i)))
		b.Append(column.FloatValue(schema.Float64, float64(i)))
		ts.Append(column.IntValue(schema.Timestamp, int64(i)*pgtime.MicrosPerHour))
	}
	ctx := &fn.Context{Context: context.Background()}
	f := func(name string, args ...*column.Vector) {
		t.Helper()
		types := make([]schema.Type, len(args))
		for i, v := range args {
			types[i] = v.Type
		}
		def, _, err := Resolve(name, types, fn.Postgres)
		if err != nil {
			t.Fatal(err)
		}
		out := &column.Vector{}
		allocs := testing.AllocsPerRun(20, func() {
			if err := def.Eval(ctx, args, n, nil, out); err != nil {
				t.Fatal(err)
			}
		})
		if allocs > 3 && !testutil.RaceEnabled {
			t.Errorf("%s: %v allocations for %d rows", name, allocs, n)
		}
	}
	f("+", a, a)
	f("*", b, b)
	f("<", a, column.NewConst(column.IntValue(schema.Int64, 7), n))
	f("date_trunc", column.NewConst(column.TextValue("day"), n), ts)
	f("extract", column.NewConst(column.TextValue("hour"), n), ts)
	f("floor", b)
	f("abs", a)
}

func benchmarkFunc(b *testing.B, name string, args ...*column.Vector) {
	types := make([]schema.Type, len(args))
	for i, v := range args {
		types[i] = v.Type
	}
	def, _, err := Resolve(name, types, fn.Postgres)
	if err != nil {
		b.Fatal(err)
	}
	ctx, out := &fn.Context{Context: context.Background()}, &column.Vector{}
	b.SetBytes(int64(args[0].N))
	b.ReportAllocs()
	for b.Loop() {
		if err := def.Eval(ctx, args, args[0].N, nil, out); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkFunctions(b *testing.B) {
	const n = 4096
	x, f, ts, s := column.New(schema.Int64, n), column.New(schema.Float64, n), column.New(schema.Timestamp, n), column.New(schema.Text, n)
	for i := range n {
		x.Append(column.IntValue(schema.Int64, int64(i)))
		f.Append(column.FloatValue(schema.Float64, float64(i)))
		ts.Append(column.IntValue(schema.Timestamp, int64(i)*pgtime.MicrosPerHour))
		s.AppendString("product-42")
	}
	seven := column.NewConst(column.IntValue(schema.Int64, 7), n)
	b.Run("add_int8", func(b *testing.B) { benchmarkFunc(b, "+", x, x) })
	b.Run("mul_float8", func(b *testing.B) { benchmarkFunc(b, "*", f, f) })
	b.Run("div_int8", func(b *testing.B) { benchmarkFunc(b, "/", x, seven) })
	b.Run("less_const", func(b *testing.B) { benchmarkFunc(b, "<", x, seven) })
	b.Run("date_trunc_hour", func(b *testing.B) { benchmarkFunc(b, "date_trunc", column.NewConst(column.TextValue("hour"), n), ts) })
	b.Run("date_trunc_month", func(b *testing.B) { benchmarkFunc(b, "date_trunc", column.NewConst(column.TextValue("month"), n), ts) })
	b.Run("extract_hour", func(b *testing.B) { benchmarkFunc(b, "extract", column.NewConst(column.TextValue("hour"), n), ts) })
	b.Run("like", func(b *testing.B) { benchmarkFunc(b, "~~", s, column.NewConst(column.TextValue("%42%"), n)) })
	b.Run("lower", func(b *testing.B) { benchmarkFunc(b, "lower", s) })
}

// BenchmarkDistance benchmarks the distance from a constant point to a column of points.
func BenchmarkDistance(b *testing.B) {
	const n = 4096
	points := column.New(schema.Bytea, n)
	for i := range n {
		points.AppendBytes(geo.AppendPoint(nil, float64(i%360)-180, float64(i%180)-90, true))
	}
	from := column.NewConst(column.BytesValue(schema.Bytea, geo.AppendPoint(nil, 13.4, 52.5, true)), n)
	f, _, err := Resolve("st_distance", []schema.Type{schema.Bytea, schema.Bytea}, fn.Postgres)
	if err != nil {
		b.Fatal(err)
	}
	ctx := &fn.Context{Context: context.Background()}
	out := &column.Vector{}
	b.ReportAllocs()
	for b.Loop() {
		if err := f.Eval(ctx, []*column.Vector{points, from}, n, nil, out); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/row")
}
