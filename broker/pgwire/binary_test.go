package pgwire

import (
	"bytes"
	"context"
	"encoding/hex"
	"io"
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/textio"
)

func decimal(t *testing.T, s string) column.Value {
	t.Helper()
	d, err := column.ParseNumeric(s)
	if err != nil {
		t.Fatal(err)
	}
	return column.NumericValue(schema.Numeric, d)
}

func list(t schema.Type, values ...column.Value) column.Value {
	l := column.New(t, len(values))
	for _, v := range values {
		l.Append(v)
	}
	return column.Value{Type: t.AsList(), List: l}
}

// The expected bytes are the output of PostgreSQL 15's send functions (int4send, numeric_send, …).
func TestBinaryFormat(t *testing.T) {
	f := func(v column.Value, wantHex string) {
		t.Helper()
		vec := column.New(v.Type, 1)
		vec.Append(v)
		got := appendBinary(nil, nil, vec, 0)
		if hex.EncodeToString(got) != wantHex {
			t.Errorf("%v: encoded as %x, want %s", v.Type, got, wantHex)
		}
		back, err := decodeBinary(&fn.Context{}, got, v.Type)
		if err != nil {
			t.Fatalf("%v: %v", v.Type, err)
		}
		vec2 := column.New(back.Type, 1)
		vec2.Append(back)
		if again := appendBinary(nil, nil, vec2, 0); !bytes.Equal(again, got) {
			t.Errorf("%v: decoded and encoded again as %x, want %x", v.Type, again, got)
		}
	}
	f(column.BoolValue(true), "01")
	f(column.IntValue(schema.Int16, -2), "fffe")
	f(column.IntValue(schema.Int32, 42), "0000002a")
	f(column.IntValue(schema.Int64, -1), "ffffffffffffffff")
	f(column.IntValue(schema.Date, 10957), "00000000")
	f(column.IntValue(schema.Timestamp, 946684800000001), "0000000000000001")
	f(column.IntValue(schema.Timestamp, math.MaxInt64), "7fffffffffffffff")
	f(column.FloatValue(schema.Float64, 1.5), "3ff8000000000000")
	f(column.TextValue("añb"), "61c3b162")
	f(column.BytesValue(schema.JSONB, []byte(`{}`)), "017b7d")
	f(decimal(t, "0"), "0000000000000000")
	f(decimal(t, "12345.678"), "0003000100000003000109291a7c")
	f(decimal(t, "-0.0001"), "0001ffff400000040001")
	f(decimal(t, "10000"), "00010001000000000001")
	f(decimal(t, "NaN"), "00000000c0000000")
	f(decimal(t, "Infinity"), "00000000d0000020")
	f(decimal(t, "-Infinity"), "00000000f0000020")
	f(decimal(t, "-12345678901234567890123456789012345678901234.5"), "000c000a4000000104d2162e23340d801ed204d2162e23340d801ed204d21388")
	f(column.Value{Type: schema.Interval, Iv: column.Interval{Months: 1, Days: 2, Micros: 3}}, "00000000000000030000000200000001")
	f(list(schema.Int32, column.IntValue(schema.Int32, 7), column.NullValue(schema.Int32)),
		"00000001000000010000001700000002000000010000000400000007ffffffff")
	f(list(schema.Text), "000000000000000000000019")
}

func TestBinaryRejectsBadLengths(t *testing.T) {
	f := func(typ schema.Type, raw string) {
		t.Helper()
		b, _ := hex.DecodeString(raw)
		if _, err := decodeBinary(&fn.Context{}, b, typ); sqlerr.Code(err) != sqlerr.InvalidBinary {
			t.Errorf("%v %s: error %v", typ, raw, err)
		}
	}
	f(schema.Int32, "0001")
	f(schema.Numeric, "0005")
	f(schema.Numeric, "ffff000000000000")
	f(schema.Numeric, "0001000000000000ffff")
	f(schema.Numeric, "0000000012340000")
	f(schema.Int32.AsList(), "0000000100000000000000170fffffff00000001")
	f(schema.Int32.AsList(), "00000001000000000000001700000001000000017fffffff")
	f(schema.Int32.AsList(), "00000001000000000000001700000001000000010000000400000007ff")
	f(schema.Int32.AsList(), "0000000100000000000003ef0000000100000001000000040000000000000000")
	f(schema.JSONB, "")
}

func TestBinaryRejectsBadValues(t *testing.T) {
	f := func(typ schema.Type, raw, want string) {
		t.Helper()
		b, _ := hex.DecodeString(raw)
		if _, err := decodeBinary(&fn.Context{}, b, typ); sqlerr.Code(err) != want {
			t.Errorf("%v %s: error %v, want SQLSTATE %s", typ, raw, err, want)
		}
	}
	f(schema.Time, "fffffffffffffffb", sqlerr.DatetimeOverflow)
	f(schema.Date, "7ffffffe", sqlerr.DatetimeOverflow)
	f(schema.Timestamp, "7ffffffffffffffe", sqlerr.DatetimeOverflow)
	f(schema.TimestampTZ, "8000000000000001", sqlerr.DatetimeOverflow)
	f(schema.Type{ID: schema.TypeTimeTZ}, "00000000000000000000e100", "22009")
	f(schema.Int32.AsList(), "00000001000000000000001700000001000000050000000400000007", sqlerr.FeatureNotSupported)
}

func FuzzDecodeBinary(f *testing.F) {
	f.Add(uint8(schema.TypeNumeric), false, []byte{0, 1, 0, 0, 0, 0, 0, 0, 0, 1})
	f.Add(uint8(schema.TypeInt32), true, []byte{0, 0, 0, 1, 0, 0, 0, 0, 0, 0, 0, 23, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 4, 0, 0, 0, 7})
	f.Fuzz(func(t *testing.T, id uint8, isList bool, raw []byte) {
		typ := schema.Type{ID: schema.TypeID(id % uint8(schema.TypeCount)), List: isList}
		if typ.Kind() == schema.KindInvalid {
			return
		}
		v, err := decodeBinary(&fn.Context{}, raw, typ)
		if err != nil {
			return
		}
		vec := column.New(v.Type, 1)
		vec.Append(v)
		appendBinary(nil, nil, vec, 0)
		// A dump must be able to restore whatever a binary parameter can store.
		if !isList && !typ.IsOID() {
			text := textio.FormatText(nil, nil, vec, 0)
			if _, err := textio.ParseText(nil, text, v.Type); err != nil {
				t.Errorf("%v %x is printed as %q: %v", typ, raw, text, err)
			}
		}
	})
}

// TestBinaryOfRareTypes compares the binary encoding of less common types with that of PostgreSQL
// 15.
func TestBinaryOfRareTypes(t *testing.T) {
	f := func(id schema.TypeID, text, want string) {
		t.Helper()
		v, err := textio.ParseText(&fn.Context{Context: t.Context()}, []byte(text), schema.Type{ID: id})
		if err != nil {
			t.Fatal(err)
		}
		if got := hex.EncodeToString(appendBinary(nil, nil, column.NewConst(v, 1), 0)); got != want {
			t.Errorf("%s: %s, want %s", text, got, want)
		}
	}
	f(schema.TypeTimeTZ, "12:00:01.5+02", "0000000a0f029360ffffe3e0")
	f(schema.TypeInet, "10.0.0.1/8", "020800040a000001")
	f(schema.TypeCIDR, "10.0.0.0/8", "020801040a000000")
	f(schema.TypeVarbit, "101", "00000003a0")
	f(schema.TypeMoney, "12.34", "00000000000004d2")
	f(schema.TypeTID, "(1,2)", "000000010002")
	f(schema.TypePGLSN, "16/B374D848", "00000016b374d848")
	row := column.AppendRecord(nil, "a", column.IntValue(schema.Int32, 1))
	row = column.AppendRecord(row, "b", column.TextValue("a"))
	row = column.AppendRecord(row, "c", column.NullValue(schema.Int32))
	if got, want := hex.EncodeToString(appendBinary(nil, nil, column.NewConst(column.BytesValue(schema.Type{ID: schema.TypeRecord}, row), 1), 0)),
		"00000003000000170000000400000001000000190000000161"+"00000017ffffffff"; got != want {
		t.Errorf("row: %s, want %s", got, want)
	}
}

func TestBitParametersAreCharged(t *testing.T) {
	ctx, digits := &fn.Context{Memory: resource.NewAccount(256 << 10)}, bytes.Repeat([]byte("a"), 64<<10)
	for format, head := range map[int16]string{formatText: "x", formatBinary: "\x00\x08\x00\x00"} {
		if _, err := decodeParam(ctx, append([]byte(head), digits...), schema.Type{ID: schema.TypeVarbit}, format); sqlerr.Code(err) != sqlerr.OutOfMemory {
			t.Errorf("format %d: got %v, want SQLSTATE 53200", format, err)
		}
	}
}

func TestEncodingOfWideNumericsIsCanceled(t *testing.T) {
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	ctx := &fn.Context{Context: canceled, Memory: resource.NewPool(1<<20).Open(canceled, 0, nil)}
	wide := column.NumericValue(schema.Numeric, column.Numeric{Coef: column.Pow10(6000)})
	for _, format := range []int16{formatText, formatBinary} {
		e := encoder{w: newWriter(io.Discard), ctx: ctx, formats: []int16{format}}
		if err := e.rows(&column.Batch{N: 1, Cols: []*column.Vector{column.NewConst(wide, 1)}}, 0, 1); sqlerr.Code(err) != sqlerr.QueryCanceled {
			t.Errorf("format %d: got %v, want SQLSTATE 57014", format, err)
		}
	}
}
