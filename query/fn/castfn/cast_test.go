package castfn_test

import (
	"context"
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/fn/fntest"
	"github.com/alluviumdb/alluvium/query/fn/textio"
	"github.com/alluviumdb/alluvium/query/pgtype"
)

// FuzzCast checks that casts never panic, and that Cast and CastValue agree.
func FuzzCast(f *testing.F) {
	f.Add(int64(5), 1.5, []byte("12"), uint8(3), uint8(7))
	f.Add(int64(math.MinInt64), math.NaN(), []byte("x"), uint8(5), uint8(6))
	f.Fuzz(func(t *testing.T, i int64, x float64, b []byte, from, to uint8) {
		ft := schema.Type{ID: schema.TypeID(from%uint8(schema.TypeCount-1)) + 1}
		tt := schema.Type{ID: schema.TypeID(to%uint8(schema.TypeCount-1)) + 1}
		ctx := &fn.Context{Context: context.Background(), Zone: "America/New_York"}
		v, err := textio.ParseText(ctx, b, ft)
		if err != nil {
			switch ft.Kind() {
			case schema.KindInt32:
				i = int64(int16(i))
				fallthrough
			case schema.KindInt64:
				if pgtype.IsOIDLike(ft.ID) {
					i = int64(uint32(i))
				}
				v = column.IntValue(ft, i)
			case schema.KindFloat64:
				v = column.FloatValue(ft, x)
			case schema.KindFloat32:
				v = column.FloatValue(ft, float64(float32(x)))
			default:
				return
			}
		}
		one, err := castfn.CastValue(ctx, v, tt)
		vec, out := column.New(ft, 3), column.New(tt, 3)
		vec.AppendNull()
		vec.Append(v)
		vec.AppendNull()
		err2 := castfn.Cast(ctx, vec, tt, nil, out)
		if (err == nil) != (err2 == nil) {
			t.Fatalf("%s to %s: %v and %v", ft, tt, err, err2)
		}
		if err != nil {
			return
		}
		if out.N != 3 || !out.IsNull(0) || !out.IsNull(2) {
			t.Fatalf("%s to %s: NULLs are lost", ft, tt)
		}
		if a, b := textio.FormatValue(ctx, one), string(textio.FormatText(nil, ctx, out, 1)); a != b {
			t.Fatalf("%s to %s: %q and %q", ft, tt, a, b)
		}
	})
}

// TestCastSelection checks that a cast ignores unselected rows.
func TestCastSelection(t *testing.T) {
	v := fntest.Texts("1", "x", "3")
	out := &column.Vector{}
	if err := castfn.Cast(nil, v, schema.Int32, fntest.Selection(3, 0, 2), out); err != nil {
		t.Fatal(err)
	}
	if out.N != 3 || out.Int32s[0] != 1 || out.Int32s[2] != 3 {
		t.Errorf("%+v", out)
	}
	if err := castfn.Cast(nil, v, schema.Int32, nil, out); sqlerr.Code(err) != sqlerr.InvalidText {
		t.Errorf("all rows: %v", err)
	}
	c := column.NewConst(column.TextValue("x"), 3)
	if err := castfn.Cast(nil, c, schema.Int32, fntest.Selection(3), out); err != nil || out.N != 3 {
		t.Errorf("a constant that nobody wants: %v", err)
	}
	wide := fntest.Ints(schema.Int64, 1, 1<<40)
	if err := castfn.Cast(nil, wide, schema.Int32, fntest.Selection(2, 0), out); err != nil {
		t.Error(err)
	}
	if err := castfn.Cast(nil, wide, schema.Int32, nil, out); sqlerr.Code(err) != sqlerr.NumericOutOfRange {
		t.Errorf("out of range: %v", err)
	}
	scaled := schema.Type{ID: schema.TypeNumeric, Precision: 10, Scale: 2}
	if err := castfn.Cast(nil, fntest.Floats(1.005, 2), scaled, nil, out); err != nil || out.Int64s[1] != 200 {
		t.Errorf("scaled: %v %v", out.Int64s, err)
	}
}

func TestFunctions(t *testing.T) {
	fntest.Run(t, castfn.Register, `
		int4(float8) 2.5 => 2
		int4(numeric) 2.5 => 3
		int2(int4) 40000 => ERROR 22003
		int8(numeric) NaN => ERROR 0A000
		float4(float8) 1e300 => ERROR 22003
		numeric(float8) 0.1 => 0.1
		numeric(money) $1,234.50 => 1234.50
		date(timestamp) 1969-12-31 23:00 => 1969-12-31
		timestamp(date) infinity => infinity
		time(timestamp) 2024-01-02 03:04:05 => 03:04:05
		timetz(time) 03:04 => 03:04:00+00
		text(bool) t => true
		int4(bit) 101 => 5
		int4(jsonb) "a" => ERROR 22023
		cidr(inet) 10.1.2.3/8 => 10.0.0.0/8
		oid(int8) -1 => ERROR 22003
	`)
}

// A numeric becomes the nearest float, whether or not it is stored as a scaled integer.
func TestScaledNumericToFloat(t *testing.T) {
	for _, x := range []int64{0, 1, -12345, 1<<53 - 1, 1<<53 + 1, -999_999_999_999_999_999} {
		for scale := range uint8(19) {
			got, err := castfn.CastValue(&fn.Context{}, column.IntValue(schema.ScaledNumeric(scale), x), schema.Float64)
			if want := column.DecimalFromInt64(x, scale).NearestFloat64(); err != nil || got.F != want {
				t.Errorf("%d with scale %d: got %v, want %v (%v)", x, scale, got.F, want, err)
			}
		}
	}
}

// An array cannot be split, so a cast of its elements to text must stop soon after it reaches the memory limit.
func TestCastOfAnArrayToTextIsCharged(t *testing.T) {
	const elements, limit = 2_000_000, 1 << 20
	array := column.New(schema.Float64.AsList(), 1)
	for range elements {
		array.Elems.Append(column.FloatValue(schema.Float64, -math.MaxFloat64))
	}
	array.Offsets, array.N = append(array.Offsets, elements), 1

	ctx := &fn.Context{Context: t.Context(), Memory: resource.NewAccount(limit)}
	out := column.NewCharged(ctx.Memory, schema.Text.AsList(), 1)
	err := resource.Abortable(func() error { return castfn.Cast(ctx, array, out.Type, nil, out) })
	if sqlerr.Code(err) != sqlerr.OutOfMemory || out.Elems.N > elements/2 {
		t.Errorf("converted %d elements: %v", out.Elems.N, err)
	}
}
