package builtins

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtime"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// eachPinotFunc calls f once for each function of the Pinot dialect, with its argument types.
func eachPinotFunc(f func(def *fn.Func, args []schema.Type)) {
	seen := map[*fn.Func]bool{}
	for _, list := range builtinRegistry().Pinot {
		for _, o := range list {
			if seen[o.Func] || o.Func.Set || slices.ContainsFunc(builtinRegistry().Base[o.Func.Name], func(b fn.Overload) bool { return b.Func == o.Func }) {
				continue
			}
			seen[o.Func] = true
			args := slices.Clone(o.Func.Args)
			for i, t := range args {
				if pgtype.IsPseudo(t) {
					args[i] = map[bool]schema.Type{false: schema.Text, true: schema.Text.AsList()}[t.List]
				}
			}
			if o.Func.Name == "mapvalue" {
				args[2] = args[0]
			}
			f(o.Func, args)
		}
	}
}

// Plan fragments identify a function by its name and argument types. Resolving these must yield the
// same function again, or the function could not be pushed down to servers.
func TestPinotFunctionsAreFoundByServers(t *testing.T) {
	eachPinotFunc(func(def *fn.Func, args []schema.Type) {
		if found, castTo, err := Resolve(def.Name, args, fn.Pinot); err != nil || found != def || !slices.Equal(castTo, args) {
			t.Errorf("%s: %v", signature(def.Name, args), err)
		}
	})
}

var pinotTexts = []string{
	"day", "UTC", "SECONDS", "1:HOURS:EPOCH", "5:MINUTES", "yyyy", "$.a[*]", `{"a":[1,"2"]}`, "", "é,a,,b", ",", "10.1.2.3", "10.0.0.0/8",
	"http://www.a.org/b/c?d=e#f", "00ff", "[", "//", "?",
}

// pinotSample returns the kth sample value of a type.
func pinotSample(t schema.Type, k int) column.Value {
	v := column.Value{Type: t}
	switch t.Kind() {
	case schema.KindBytes:
		v.B = []byte(pinotTexts[k%len(pinotTexts)])
	case schema.KindList:
		v.List = column.New(t.Elem(), 0)
		for j := range k % 3 {
			v.List.Append(pinotSample(t.Elem(), k+j))
		}
	case schema.KindBool:
		v.I = int64(k % 2)
	case schema.KindFloat32, schema.KindFloat64:
		v.F = float64(k%5) - 1.5
	case schema.KindDecimal:
		v.D = column.DecimalFromInt64(int64(k*77-99), 1)
	default:
		v.I = []int64{2, 0, -3, 1, 11}[k%5]
	}
	return v
}

// Batch evaluation must match row-by-row evaluation for any mix of constant arguments, and
// unselected rows must not raise errors.
func TestPinotBatchMatchesRowwise(t *testing.T) {
	const rows = 6
	ctx := &fn.Context{Context: context.Background(), Dialect: fn.Pinot}
	eachPinotFunc(func(def *fn.Func, types []schema.Type) {
		for round := 0; round < testutil.Scale(4, 2*len(pinotTexts)) && def.Volatility != fn.Volatile && len(types) > 0; round++ {
			args := make([]*column.Vector, len(types))
			for k, typ := range types {
				if args[k] = column.NewConst(pinotSample(typ, round/2+k), rows); k == round%len(types) {
					args[k] = column.New(typ, rows)
					for i := range rows {
						args[k].Append(pinotSample(typ, round+i))
					}
				}
			}
			sel, want := column.NewBitmap(rows), make([]string, rows)
			var out column.Vector
			for i := range rows {
				var row []*column.Vector
				for _, a := range args {
					row = append(row, column.NewConst(a.Value(i), 1))
				}
				if def.Eval(ctx, row, 1, nil, &out) == nil {
					sel.Set(i)
					want[i] = shown(ctx, &out, 0)
				}
			}
			if err := def.Eval(ctx, args, rows, sel, &out); def.Name == "idsetof" && errors.Is(err, fn.ErrWide) {
				// The batch may be too large, because each result is a Bloom filter of several
				// megabytes.
				return
			} else if err != nil || out.N != rows {
				t.Fatalf("%s, round %d: %d rows, %v", signature(def.Name, types), round, out.N, err)
			}
			for i := range rows {
				if sel.Get(i) && shown(ctx, &out, i) != want[i] {
					t.Fatalf("%s, round %d: row %d is %s, alone %s", signature(def.Name, types), round, i, shown(ctx, &out, i), want[i])
				}
			}
		}
	})
}

// The fast paths of DATEADD and JSONPATHSTRING must match row-by-row evaluation, across month ends
// and for all JSON kinds.
func TestPinotFastPaths(t *testing.T) {
	ctx := &fn.Context{Context: context.Background(), Dialect: fn.Pinot}
	f := func(name string, args ...*column.Vector) {
		t.Helper()
		var types []schema.Type
		for _, a := range args {
			types = append(types, a.Type)
		}
		var all, one column.Vector
		def, _, err := Resolve(name, types, fn.Pinot)
		if err == nil {
			err = def.Eval(ctx, args, args[0].N, nil, &all)
		}
		for i := 0; err == nil && i < args[0].N; i++ {
			var row []*column.Vector
			for _, a := range args {
				row = append(row, column.NewConst(a.Value(i), 1))
			}
			if err = def.Eval(ctx, row, 1, nil, &one); err == nil && shown(ctx, &all, i) != shown(ctx, &one, 0) {
				t.Fatalf("%s: row %d is %s, alone %s", name, i, shown(ctx, &all, i), shown(ctx, &one, 0))
			}
		}
		if err != nil {
			t.Fatal(name, err)
		}
	}
	times := column.New(schema.Int64, 0)
	for i := range int64(1200) {
		times.Append(column.IntValue(schema.Int64, (i-300)*(pgtime.MicrosPerDay/1000-1)*(1-i%50/49*9)))
	}
	for _, unit := range []string{"hour", "month", "quarter", "year"} {
		for _, n := range []int64{1, -13} {
			f("dateadd", column.NewConst(column.TextValue(unit), times.N), column.NewConst(column.IntValue(schema.Int64, n), times.N), times)
		}
	}
	docs := fntest.Texts(`{"a":["x\n"]}`, ` {"a": [ {"b": 1} ] } `, `{"a":[null]}`, `{"a":[1.50],"a":[true]}`, `{"a":{"0":""}}`, `{"a":["`, "", "no")
	docs.AppendNull()
	for _, path := range []string{"$.a[0]", "a", "$", "$.a.length()", "$..b"} {
		f("jsonpathstring", docs, column.NewConst(column.TextValue(path), docs.N))
	}
}

func shown(ctx *fn.Context, v *column.Vector, i int) string {
	if v.IsNull(i) {
		return "NULL"
	}
	return fmt.Sprintf("%q", textio.FormatValue(ctx, v.Value(i)))
}

// FuzzPinotTexts calls every Pinot function that takes one or two strings.
func FuzzPinotTexts(f *testing.F) {
	f.Add(`{"a":[{"n":1},{"n":"x"}]}`, `$..a[?(@.n >= 1 || @['n'] == 'x')].length()`)
	f.Add(`{"a":[1,`, "$.a[-1:][0,1].*")
	f.Add("http://u@www.a.org:1/b%20/c?d=e&f#g", "d")
	f.Add(`{"type":"Feature","geometry":{"type":"MultiPoint","coordinates":[[1,2]]}}`, "(.)")
	f.Add("AgMDAAAazJMBAAAAAAAAAF8QMpCXB8wn", "AQMDAAAezJM=")
	var readers []*fn.Func
	eachPinotFunc(func(def *fn.Func, args []schema.Type) {
		if len(args) > 0 && len(args) < 3 && !slices.ContainsFunc(args, func(t schema.Type) bool { return t != schema.Text }) {
			readers = append(readers, def)
		}
	})
	f.Fuzz(func(t *testing.T, first, second string) {
		if !validText(first) || !validText(second) {
			return
		}
		args := []*column.Vector{fntest.Texts(first), fntest.Texts(second)}
		for _, def := range readers {
			var out column.Vector
			err := def.Eval(&fn.Context{Context: context.Background()}, args[:len(def.Args)], 1, nil, &out)
			if err == nil && (out.N != 1 || out.Type == schema.Text && !validText(string(out.Bytes(0)))) {
				t.Errorf("%s gives %d rows: %q", def.Name, out.N, out.Data)
			}
		}
	})
}

// BenchmarkPinotEquivalents compares Pinot functions with their PostgreSQL equivalents.
func BenchmarkPinotEquivalents(b *testing.B) {
	const n = 4096
	millis, times, numbers := column.New(schema.Int64, n), column.New(schema.Timestamp, n), column.New(schema.Float64, n)
	docs, words := column.New(schema.JSON, n), column.New(schema.Text, n)
	for i := range int64(n) {
		ms := 1_700_000_000_000 + i*7_654_321
		millis.Append(column.IntValue(schema.Int64, ms))
		times.Append(column.IntValue(schema.Timestamp, ms*1000))
		numbers.Append(column.FloatValue(schema.Float64, float64(i)+1.25))
		docs.AppendString(fmt.Sprintf(`{"user":"u%d","n":%d,"on":true}`, i, i))
		words.AppendString(fmt.Sprintf("shoes/red/%d", i))
	}
	text := func(s string) *column.Vector { return column.NewConst(column.TextValue(s), n) }
	number := func(t schema.Type, x int64) *column.Vector { return column.NewConst(column.IntValue(t, x), n) }
	run := func(twin string, d fn.Dialect, name string, args ...*column.Vector) {
		b.Run(twin+"/"+d.String(), func(b *testing.B) {
			var types []schema.Type
			for _, a := range args {
				types = append(types, a.Type)
			}
			def, _, err := Resolve(name, types, d)
			ctx, out := &fn.Context{Context: context.Background(), Dialect: d}, &column.Vector{}
			for err == nil && b.Loop() {
				err = def.Eval(ctx, args, n, nil, out)
			}
			if err != nil {
				b.Fatal(err)
			}
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/row")
		})
	}
	run("trunc", fn.Pinot, "datetrunc", text("hour"), millis)
	run("trunc", fn.Postgres, "date_trunc", text("hour"), times)
	run("bucket", fn.Pinot, "datetimeconvertlong", millis, text("1:MILLISECONDS:EPOCH"), text("1:MILLISECONDS:EPOCH"), text("15:MINUTES"))
	run("bucket", fn.Postgres, "date_bin",
		column.NewConst(column.Value{Type: schema.Interval, Iv: column.Interval{Micros: 15 * pgtime.MicrosPerMinute}}, n),
		times, number(schema.Timestamp, 0))
	run("year", fn.Pinot, "year", millis)
	run("year", fn.Postgres, "date_part", text("year"), times)
	run("add", fn.Pinot, "dateadd", text("month"), number(schema.Int64, 1), millis)
	run("add", fn.Postgres, "+", times, column.NewConst(column.Value{Type: schema.Interval, Iv: column.Interval{Months: 1}}, n))
	run("addhours", fn.Pinot, "dateadd", text("hour"), number(schema.Int64, 5), millis)
	run("addhours", fn.Postgres, "+", times, column.NewConst(column.Value{Type: schema.Interval, Iv: column.Interval{Micros: 5 * pgtime.MicrosPerHour}}, n))
	run("print", fn.Pinot, "todatetime", millis, text("yyyy-MM-dd"))
	run("print", fn.Postgres, "to_char", times, text("YYYY-MM-DD"))
	run("json", fn.Pinot, "jsonpathstring", docs, text("$.user"))
	run("json", fn.Postgres, "->>", docs, text("user"))
	run("split", fn.Pinot, "splitpart", words, text("/"), number(schema.Int32, 1))
	run("split", fn.Postgres, "split_part", words, text("/"), number(schema.Int32, 2))
	for _, d := range []fn.Dialect{fn.Pinot, fn.Postgres} {
		run("divide", d, "/", numbers, numbers)
		run("ln", d, "ln", numbers)
		run("substr", d, "substr", words, number(schema.Int32, 2), number(schema.Int32, 5))
		run("concat", d, "concat", words, words)
	}
}

func validText(s string) bool { return pgtype.CheckText([]byte(s)) == nil }
