package column

import (
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestEncodedRows appends rows in every encoding to a non-empty vector and checks each value.
func TestEncodedRows(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	value := func(typ schema.Type, i int) Value {
		switch typ.Kind() {
		case schema.KindFloat64:
			return FloatValue(typ, float64(i)/2)
		case schema.KindBytes:
			return TextValue("value of row"[:i%12])
		}
		return IntValue(typ, int64(i))
	}
	for _, typ := range []schema.Type{schema.Int32, schema.Int64, schema.Float64, schema.Text, schema.Bool} {
		for _, nulls := range []bool{false, true} {
			e, want := &Encoded{N: 100, Values: New(typ, 0)}, New(typ, 0)
			for i := range 9 {
				e.Values.Append(value(typ, i))
			}
			got := New(typ, 0)
			for _, v := range []*Vector{got, want} {
				v.Append(value(typ, 3))
			}
			if nulls {
				e.Nulls = NewBitmap(e.N)
			}
			for i := range e.N {
				if nulls && r.IntN(4) == 0 {
					e.Nulls.Set(i)
					e.IDs = append(e.IDs, 0)
					want.AppendNull()
					continue
				}
				id := uint32(r.IntN(e.Values.N))
				e.IDs = append(e.IDs, id)
				want.AppendFrom(e.Values, int(id))
			}
			e.AppendTo(got)
			flat := e.Flatten(5, e.N)
			if got.N != want.N || flat.N != e.N-5 {
				t.Fatalf("%v, NULLs %v: %d rows, and %d from the sixth on", typ, nulls, got.N, flat.N)
			}
			for i := range want.N {
				if !sameValue(got, want, i, i) || i > 5 && !sameValue(flat, want, i-6, i) {
					t.Errorf("%v, NULLs %v: row %d is %v, want %v", typ, nulls, i, got.Value(i), want.Value(i))
				}
			}
		}
	}
}

func sameValue(a, b *Vector, i, j int) bool {
	x, y := a.Value(i), b.Value(j)
	return x.Null == y.Null && (x.Null || x.I == y.I && x.F == y.F && string(x.B) == string(y.B))
}

// TestFlattenConst checks that flattening a constant vector repeats its value in every row.
func TestFlattenConst(t *testing.T) {
	for _, x := range []Value{IntValue(schema.Int32, -7), IntValue(schema.Int64, 1<<40), NullValue(schema.Int32), TextValue("text")} {
		v := NewConst(x, 70).Flatten()
		if v.Const || v.N != 70 {
			t.Fatalf("%v: %d rows", x, v.N)
		}
		for i := range v.N {
			if got := v.Value(i); got.Null != x.Null || got.I != x.I || string(got.B) != string(x.B) {
				t.Errorf("row %d is %v, want %v", i, got, x)
			}
		}
	}
}
