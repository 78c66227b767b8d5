package fn

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/geo"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil/hostile"
)

// callWithin calls a function with a memory limit of 16 MB.
func callWithin(t *testing.T, name string, args ...column.Value) (column.Value, error) {
	t.Helper()
	types, vectors := make([]schema.Type, len(args)), make([]*column.Vector, len(args))
	for i, a := range args {
		types[i], vectors[i] = a.Type, column.NewConst(a, 1)
	}
	f, _, err := Resolve(name, types, Postgres)
	if err != nil {
		t.Fatal(err)
	}
	out := &column.Vector{}
	ctx := &Context{Context: t.Context(), Memory: resource.NewAccount(16 << 20)}
	if err := f.Eval(ctx, vectors, 1, nil, out); err != nil {
		return column.Value{}, err
	}
	return out.Value(0), nil
}

func TestJSONPathLimits(t *testing.T) {
	long := `{"a": [1` + strings.Repeat(",1", 12000) + `], "b": [2` + strings.Repeat(",2", 12000) + "]}"
	for _, c := range []struct{ document, path, code string }{
		{"1", "$" + strings.Repeat("+$", maxJSONPathBytes), sqlerr.StatementTooComplex},
		{"1", "$" + strings.Repeat("+$", 1000), ""},
		{"1", "$" + strings.Repeat("[0,0,0,0,0,0,0,0]", 12), sqlerr.OutOfMemory},
		{"1", "$ ? (-$" + strings.Repeat("[0,0,0,0,0,0,0,0]", 12) + " == 2)", sqlerr.OutOfMemory},
		{strings.Repeat("[", 50) + "1" + strings.Repeat("]", 50), "$" + strings.Repeat(".**", 12), sqlerr.OutOfMemory},
		{long, "$.a[*] == $.b[*]", "54000"},
		{long, "$ ? (!(@.a.abs() == @.keyvalue().value))", "54000"},
		{long, "$.a[*] ? (@ == $.b[0])", ""},
		{long, "$.a.size() == $.b[*]", ""},
		{long, "$.a[last] == $.b[last - 1]", ""},
		{long, "$.a[0 to 1] == $.b[*]", ""},
		{long, "$.a[0 to last] == $.b[*]", "54000"},
		{"1", "$.decimal(1000,1000)", sqlerr.FeatureNotSupported},
		{"1", "$ + 9223372036854775808", sqlerr.FeatureNotSupported},
		{"1" + strings.Repeat("0", 400), "$ > 1", sqlerr.FeatureNotSupported},
		{"[1, 2]", "$ ? ($[0,1] == 3" + strings.Repeat(" || $[0,1] == 3", 40) + ")", ""},
	} {
		_, err := callWithin(t, "jsonb_path_query_array",
			column.BytesValue(schema.JSONB, []byte(c.document)), column.BytesValue(schema.Type{ID: schema.TypeJSONPath}, []byte(c.path)))
		if (err == nil) != (c.code == "") || err != nil && sqlerr.Code(err) != c.code {
			t.Errorf("%.60s: got %v, want SQLSTATE %q", c.path, err, c.code)
		}
	}
}

func TestJSONPrettyChargesIndentation(t *testing.T) {
	deep := strings.Repeat("[", 3000) + strings.Repeat("1,", 5000) + "1" + strings.Repeat("]", 3000)
	if _, err := callWithin(t, "jsonb_pretty", column.BytesValue(schema.JSONB, []byte(deep))); sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want out of memory", err)
	}
}

func TestNestedRowsAreBounded(t *testing.T) {
	names := column.New(schema.Text, 1)
	names.AppendString("f1")
	v := column.BytesValue(schema.Text, []byte(`"`))
	for depth := 1; depth <= 40; depth++ {
		var err error
		if v, err = callWithin(t, "row", column.Value{Type: schema.Text.AsList(), List: names}, v); err != nil {
			if sqlerr.Code(err) != sqlerr.OutOfMemory || depth < 15 {
				t.Errorf("depth %d: %v", depth, err)
			}
			return
		}
	}
	t.Error("a row whose text has 2^40 bytes was accepted")
}

// expiringContext is canceled after a number of checks.
type expiringContext struct {
	context.Context
	checks int
}

func (c *expiringContext) Err() error {
	if c.checks--; c.checks < 0 {
		return context.Canceled
	}
	return nil
}

func TestQuadraticFunctionsCanBeCanceled(t *testing.T) {
	const n = 2000
	one, two := column.IntValue(schema.Int32, 1), column.IntValue(schema.Int32, 2)
	ones := slices.Repeat([]column.Value{one}, n)
	twos := hostile.List(schema.Int32.AsList(), slices.Repeat([]column.Value{two}, n)...)
	document := func(text string) column.Value { return column.BytesValue(schema.JSONB, []byte(text)) }
	for _, c := range []struct {
		name string
		a, b column.Value
	}{
		{"&&", hostile.List(twos.Type, ones...), twos},
		{"@>", hostile.List(twos.Type, append(ones, two)...), twos},
		{"@>", document("[" + strings.Repeat("1, ", n) + "2]"), document("[" + strings.Repeat("2, ", n) + "2]")},
		{"~~", column.TextValue(strings.Repeat("a", 2*n)), column.TextValue("%" + strings.Repeat("_", n) + "b%")},
	} {
		f, _, err := Resolve(c.name, []schema.Type{c.a.Type, c.b.Type}, Postgres)
		if err != nil {
			t.Fatal(err)
		}
		ctx := &Context{Context: &expiringContext{context.Background(), 5}}
		err = f.Eval(ctx, []*column.Vector{column.NewConst(c.a, 1), column.NewConst(c.b, 1)}, 1, nil, &column.Vector{})
		if err == nil || sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("%v %s %v: got %v, want SQLSTATE 57014", c.a.Type, c.name, c.b.Type, err)
		}
	}
}

func TestTrimWithLongCutset(t *testing.T) {
	cutset := column.TextValue(strings.Repeat("é", maxScannedCutset) + "ü")
	for name, want := range map[string]string{"btrim": "aé b", "ltrim": "aé bü", "rtrim": "üéaé b"} {
		if got, err := callWithin(t, name, column.TextValue("üéaé bü"), cutset); err != nil || string(got.B) != want {
			t.Errorf("%s: got %q, %v, want %q", name, got.B, err, want)
		}
	}
}

func TestDateTruncOfNullWithInvalidUnit(t *testing.T) {
	if _, err := callWithin(t, "date_trunc", column.TextValue("fortnight"), column.NullValue(schema.Timestamp)); err != nil {
		t.Error(err)
	}
}

func TestHugeGeometriesAreNotCompared(t *testing.T) {
	line := geo.Geometry{Kind: geo.KindLineString, Points: make([]geo.Point, 40_000)}
	v := column.BytesValue(schema.Bytea, line.AppendBytes(nil))
	if _, err := callWithin(t, "st_distance", v, v); err == nil || sqlerr.Code(err) != "54000" {
		t.Errorf("got %v, want SQLSTATE 54000", err)
	}
}

func TestPowerNearOneWithHugeExponent(t *testing.T) {
	numeric := func(text string) column.Value {
		v, err := ParseText(nil, []byte(text), schema.Numeric)
		if err != nil {
			t.Fatal(err)
		}
		return v
	}
	huge := numeric("9e131000")
	if got, err := callWithin(t, "power", numeric("1"), huge); err != nil || FormatValue(&Context{}, got) != "1.0000000000000000" {
		t.Errorf("a power of 1: got %v, %v", got, err)
	}
	if _, err := callWithin(t, "power", numeric("1.00000000000000000001"), huge); err == nil || sqlerr.Code(err) != sqlerr.NumericOutOfRange {
		t.Errorf("got %v, want SQLSTATE 22003", err)
	}
}

func TestArrayReplaceChargesItsResult(t *testing.T) {
	a := column.TextValue("a")
	list := hostile.List(schema.Text.AsList(), slices.Repeat([]column.Value{a}, 1000)...)
	_, err := callWithin(t, "array_replace", list, a, column.TextValue(strings.Repeat("b", 50_000)))
	if err == nil || sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("got %v, want SQLSTATE 53200", err)
	}
}

func TestPadWithInvalidUTF8(t *testing.T) {
	got, err := callWithin(t, "lpad", column.TextValue("a"), column.IntValue(schema.Int32, 5), column.TextValue("\x80"))
	if err != nil || string(got.B) != "a" {
		t.Errorf("got %q, %v", got.B, err)
	}
}

func TestArraysOfWideNumericsAreCharged(t *testing.T) {
	tiny, err := ParseText(nil, []byte("1e-16000"), schema.Numeric)
	if err != nil {
		t.Fatal(err)
	}
	list := hostile.List(schema.Numeric.AsList(), slices.Repeat([]column.Value{tiny}, 2000)...)
	if _, err := callWithin(t, "array_to_string", list, column.TextValue(",")); err == nil || sqlerr.Code(err) != sqlerr.OutOfMemory {
		t.Errorf("array_to_string: got %v, want SQLSTATE 53200", err)
	}
	for _, to := range []schema.Type{schema.Text, schema.Text.AsList()} {
		ctx := &Context{Context: t.Context(), Memory: resource.NewAccount(16 << 20)}
		if _, err := CastValue(ctx, list, to); err == nil || sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("the cast to %v: got %v, want SQLSTATE 53200", to, err)
		}
	}
}

func TestExplodeACLLimits(t *testing.T) {
	ctx := &Context{Context: t.Context(), Memory: resource.NewAccount(1 << 20)}
	for item, code := range map[string]string{"a=?/b": sqlerr.InvalidText, "a=" + strings.Repeat("r", 100_000): sqlerr.OutOfMemory} {
		if _, err := explodeACL(ctx, []column.Value{hostile.List(schema.Text.AsList(), column.TextValue(item))}); err == nil || sqlerr.Code(err) != code {
			t.Errorf("%.10s: got %v, want SQLSTATE %s", item, err, code)
		}
	}
}

func TestWideNumericSeries(t *testing.T) {
	for arguments, want := range map[string]int{
		"1e40 3e40 1e40": 3, "1e40 3.5e40 1e40": 3, "3e40 1e40 -1e40": 3, "1e40 1e40 -1": 1, "1e40 0.5e40 1e40": 0, "1 1e40 -1": 0,
		"-2 1e-16000 1": 3, "-2 -1e-16000 1": 2, "5e37 9e37 2e37": 3,
	} {
		var args []column.Value
		for text := range strings.FieldsSeq(arguments) {
			v, err := ParseText(nil, []byte(text), schema.Numeric)
			if err != nil {
				t.Fatal(err)
			}
			args = append(args, v)
		}
		if b, err := seriesNumeric(&Context{Context: t.Context()}, args); err != nil || b.N != want {
			t.Errorf("%s: got %v, %v, want %d rows", arguments, b, err, want)
		}
	}
}
