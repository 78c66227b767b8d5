package rowblock

import (
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

var types = []schema.Type{
	schema.Bool, schema.Int16, schema.Int32, schema.Int64, schema.Float32, schema.Float64, schema.Numeric, schema.Date, schema.TimestampTZ,
	schema.Interval, schema.Text, {ID: schema.TypeVarchar, Length: 7}, schema.Bytea, schema.UUID, schema.Int32.AsList(), schema.Text.AsList(),
}

func randomValue(r *rand.Rand, t schema.Type) column.Value {
	v := column.Value{Type: t, Null: r.IntN(5) == 0, I: int64(r.Uint64()) >> r.IntN(64), F: math.Float64frombits(r.Uint64())}
	switch t.Kind() {
	case schema.KindBool:
		v.I &= 1
	case schema.KindInt32:
		v.I = int64(int32(v.I))
	case schema.KindFloat32:
		v.F = float64(float32(r.NormFloat64()))
	case schema.KindFloat64:
		v.F = r.NormFloat64()
	case schema.KindBytes:
		v.B = fmt.Appendf(nil, "%0*d", r.IntN(20), r.IntN(30))
	case schema.KindDecimal:
		v.D = column.Decimal{Coef: column.Int128{Hi: int64(r.Uint64()) >> 2, Lo: r.Uint64()}, Scale: uint8(r.IntN(20))}
	case schema.KindInterval:
		v.Iv = column.Interval{Months: int32(r.Uint32()), Days: int32(r.Uint32()), Micros: v.I}
	case schema.KindList:
		v.List = column.New(t.Elem(), 0)
		for range r.IntN(4) {
			v.List.Append(randomValue(r, t.Elem()))
		}
	}
	return v
}

// randomBatch returns a batch that includes constant vectors, slices of longer vectors, and both
// low- and high-cardinality strings.
func randomBatch(r *rand.Rand, n int) *column.Batch {
	b := &column.Batch{N: n}
	for _, t := range types {
		if r.IntN(5) == 0 && n > 0 {
			b.Cols = append(b.Cols, column.NewConst(randomValue(r, t), n))
			continue
		}
		v := column.New(t, 0)
		for range n + 70 {
			v.Append(randomValue(r, t))
		}
		b.Cols = append(b.Cols, v.Slice(r.IntN(70), v.N).Slice(0, n))
	}
	unique := column.New(schema.Text, 0)
	for i := range n {
		unique.AppendString(fmt.Sprint("text ", i))
	}
	b.Cols = append(b.Cols, unique)
	return b
}

// text formats row i of a column.
func text(e *column.Encoded, i int) string {
	if e.IDs != nil {
		if e.Nulls.Get(i) {
			return "NULL"
		}
		i = int(e.IDs[i])
	}
	return textOf(e.Values.Value(i))
}

func textOf(v column.Value) string {
	if v.Null {
		return "NULL"
	}
	if v.List == nil {
		return fmt.Sprint(v.I, v.F, v.D, v.Iv, string(v.B))
	}
	out := "["
	for i := range v.List.N {
		out += textOf(v.List.Value(i)) + ","
	}
	return out
}

func TestRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 7, 64, 65, minDictionaryRows, 2*sampleRows + 3} {
		b := randomBatch(r, n)
		data, err := Append([]byte("before"), b)
		if err != nil {
			t.Fatal(err)
		}
		cols, rows, err := Decode(data[len("before"):])
		if err != nil || rows != n || len(cols) != len(b.Cols) {
			t.Fatalf("%d rows of %d columns: %v", rows, len(cols), err)
		}
		for k, want := range b.Cols {
			if cols[k].Values.Type != want.Type || cols[k].N != n {
				t.Fatalf("%d rows of %s, want %d of %s", cols[k].N, cols[k].Values.Type, n, want.Type)
			}
			for i := range n {
				if got, want := text(&cols[k], i), textOf(want.Value(i)); got != want {
					t.Fatalf("%s row %d of %d: %s, want %s", b.Cols[k].Type, i, n, got, want)
				}
			}
		}
		if last := len(cols) - 1; n > minDictionaryRows && (cols[last].IDs != nil || cols[last-6].IDs == nil) {
			t.Errorf("%d rows: dictionary for repeated strings: %t, for distinct strings: %t", n, cols[last-6].IDs != nil, cols[last].IDs != nil)
		}
	}
}

func TestWideNumericsAreRejected(t *testing.T) {
	v := column.New(schema.Numeric, 1)
	n, err := column.ParseNumeric("1" + fmt.Sprintf("%050d", 0))
	if err != nil {
		t.Fatal(err)
	}
	v.AppendNumeric(n)
	if _, err := Append(nil, &column.Batch{N: 1, Cols: []*column.Vector{v}}); !errors.Is(err, ErrWide) {
		t.Errorf("a numeric of 51 digits: %v", err)
	}
}

func FuzzDecode(f *testing.F) {
	r := rand.New(rand.NewPCG(5, 6))
	for _, n := range []int{0, 1, 9} {
		data, err := Append(nil, randomBatch(r, n))
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
		for range 300 {
			bad := append([]byte(nil), data...)
			bad[r.IntN(len(bad))] ^= byte(1 + r.IntN(255))
			f.Add(bad[:len(bad)-r.IntN(2)*r.IntN(len(bad))])
		}
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		cols, n, err := Decode(data)
		if err != nil {
			if !errors.Is(err, ErrMalformed) {
				t.Fatal(err)
			}
			return
		}
		for k := range cols {
			for i := range min(n, 100) {
				text(&cols[k], i)
			}
		}
	})
}

func BenchmarkAppendDecode(b *testing.B) {
	cols := make([]*column.Vector, 6)
	for k := range cols {
		cols[k] = column.New(schema.Text, 0)
		for i := range 1 << 17 {
			cols[k].AppendString(fmt.Sprintf("value-%d", i*7919%(1<<(3*k))))
		}
	}
	batch := &column.Batch{N: 1 << 17, Cols: cols}
	var data []byte
	b.Run("append", func(b *testing.B) {
		for b.Loop() {
			data, _ = Append(data[:0], batch)
		}
	})
	b.Run("decode", func(b *testing.B) {
		for b.Loop() {
			if _, _, err := Decode(data); err != nil {
				b.Fatal(err)
			}
		}
	})
}

// A dictionary entry counts once for each row that uses it.
func TestDecodeWithin(t *testing.T) {
	const rows, length = 1000, 1000
	v := column.NewConst(column.Value{Type: schema.Bytea, B: make([]byte, length)}, rows)
	data, err := Append(nil, &column.Batch{N: rows, Cols: []*column.Vector{v}})
	if err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[int64]error{rows * length / 2: ErrTooLarge, rows * length * 2: nil} {
		if _, err := DecodeWithin(data, limit); !errors.Is(err, want) {
			t.Errorf("limit %d: got %v, want %v", limit, err, want)
		}
	}
}

func TestDecodedBytes(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 5, 70, 300, 3000} {
		data, err := Append(nil, randomBatch(r, n))
		if err != nil {
			t.Fatal(err)
		}
		cols, _, err := Decode(data)
		if err != nil {
			t.Fatal(err)
		}
		var want int64
		for _, c := range cols {
			want += 4 * int64(len(c.IDs))
			copies := int64(1)
			if c.IDs != nil && c.Values.Kind() == schema.KindList {
				copies = int64(n)
			}
			for v := c.Values; v != nil; v = v.Elems {
				want += copies * (int64(v.N)*valueBytes(v.Type) + int64(len(v.Data)))
			}
		}
		if got := DecodedBytes(data); got != want {
			t.Errorf("%d rows: got %d bytes, want %d", n, got, want)
		}
		for range 1000 { // damage must not cause a panic
			data[r.IntN(len(data))] = byte(r.Uint32())
			DecodedBytes(data[:r.IntN(len(data)+1)])
		}
	}
}
