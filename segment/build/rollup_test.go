package build

import (
	"math"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// TestRollupKeepsDistinctDimensions checks that a rollup combines equal dimension values but never
// distinct ones. Each of the two input segments holds every value once.
func TestRollupKeepsDistinctDimensions(t *testing.T) {
	f := func(typ schema.Type, round int64, values ...column.Value) {
		t.Helper()
		def := &schema.Table{Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Fields: []schema.Field{
			{ID: 1, Name: "d", Type: typ}, {ID: 2, Name: "n", Type: schema.Int64, Role: schema.Metric}}}}
		dims, counts, fs := column.New(typ, 0), column.New(schema.Int64, 0), vfs.NewMem()
		values = append(values, column.NullValue(typ))
		for _, v := range values {
			dims.Append(v)
			counts.Append(column.IntValue(schema.Int64, 1))
		}
		rows := &column.Batch{N: dims.N, Cols: []*column.Vector{dims, counts}}
		pieces := []MergeInput{{Segment: buildStreamed(t, fs, "a", def, 0, rows)}, {Segment: buildStreamed(t, fs, "b", def, 0, rows)}}
		how := Rollup{Round: map[string]int64{"d": round}}
		if _, err := MergeRolledUp(ctx, fs, "/m", pieces, Config{Table: def, Meta: &segment.Metadata{Name: "m"}}, how); err != nil {
			t.Fatalf("%s: %v", typ, err)
		}
		s := open(t, fs, "m")
		if int(s.NumDocs()) != len(values) {
			t.Errorf("%s: %d rows, want %d", typ, s.NumDocs(), len(values))
			return
		}
		var got [2]column.Vector
		for i := range got {
			c, err := s.Column(uint32(i + 1))
			if err == nil {
				err = c.Read(0, len(values), &got[i])
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for i, want := range values {
			v, n := got[0].Value(i), got[1].Value(i).I
			if v.Null != want.Null || !v.Null && segment.Compare(v, want) != 0 || n != 2 {
				t.Errorf("%s: row %d is %v with sum %d, want %v with sum 2", typ, i, v, n, want)
			}
		}
	}
	scalarsAndArrays := func(a, b column.Value) {
		t.Helper()
		typ := a.Type
		f(typ, 0, a, b)
		list := func(elems ...column.Value) column.Value {
			v := column.New(typ, len(elems))
			for _, e := range elems {
				v.Append(e)
			}
			return column.Value{Type: typ.AsList(), List: v}
		}
		null := column.NullValue(typ)
		f(typ.AsList(), 0, list(), list(a), list(b), list(null), list(a, b), list(b, a), list(a, null), list(null, a))
	}
	for _, typ := range []schema.Type{schema.Bool, schema.Int16, schema.Int64, schema.Date, schema.Timestamp, schema.NumericOf(6, 2)} {
		scalarsAndArrays(column.IntValue(typ, 0), column.IntValue(typ, 1))
	}
	for _, typ := range []schema.Type{schema.Float32, schema.Float64} {
		scalarsAndArrays(column.FloatValue(typ, 0), column.FloatValue(typ, math.NaN()))
	}
	for _, typ := range []schema.Type{schema.Text, schema.Bytea, schema.JSON} {
		scalarsAndArrays(column.Value{Type: typ, B: []byte("1")}, column.Value{Type: typ, B: []byte("11")})
	}
	interval := func(iv column.Interval) column.Value { return column.Value{Type: schema.Interval, Iv: iv} }
	scalarsAndArrays(interval(column.Interval{Days: 1}), interval(column.Interval{Days: 2}))
	scalarsAndArrays(interval(column.Interval{Days: 30}), interval(column.Interval{Months: 1}))
	decimal := func(coef int64, scale uint8) column.Value {
		return column.Value{Type: schema.Numeric, D: column.Decimal{Coef: column.Int128From(coef), Scale: scale}}
	}
	scalarsAndArrays(decimal(25, 1), decimal(25, 2))
	f(schema.Timestamp, 1000, column.IntValue(schema.Timestamp, math.MaxInt64), column.IntValue(schema.Timestamp, math.MinInt64))
}

func TestRollupMinOrdersNaNLast(t *testing.T) {
	nan := math.NaN()
	r := &rollupSource{groups: []uint32{0, 0, 1, 1, 2, 2}, first: []uint32{0, 2, 4}}
	got := foldNumbers(r, &data{}, column.NewBitmap(3), []float64{nan, 1, 2, nan, nan, nan}, Min)
	if got[0] != 1 || got[1] != 2 || !math.IsNaN(got[2]) {
		t.Errorf("got %v, want [1 2 NaN]", got)
	}
}

func TestRollupRoundsSumOfRealsOnce(t *testing.T) {
	const rows = 100_000
	def := &schema.Table{Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Fields: []schema.Field{
		{ID: 1, Name: "x", Type: schema.Float32, Role: schema.Metric}}}}
	fs, in := vfs.NewMem(), &column.Vector{Type: schema.Float32, N: rows, Float32s: slices.Repeat([]float32{0.1}, rows)}
	pieces := []MergeInput{{Segment: buildStreamed(t, fs, "a", def, 0, &column.Batch{N: rows, Cols: []*column.Vector{in}})}}
	if _, err := MergeRolledUp(ctx, fs, "/m", pieces, Config{Table: def, Meta: &segment.Metadata{Name: "m"}}, Rollup{}); err != nil {
		t.Fatal(err)
	}
	var got column.Vector
	c, err := open(t, fs, "m").Column(1)
	if err == nil {
		err = c.Read(0, 1, &got)
	}
	if err != nil || got.Float32s[0] != rows/10 {
		t.Errorf("got %v (%v), want %d", got.Float32s, err, rows/10)
	}
}

func TestRollupOfAllNullColumns(t *testing.T) {
	const rows = 1000
	for _, typ := range []schema.Type{schema.Text, schema.JSONB, schema.Int64, schema.Text.AsList()} {
		def := &schema.Table{Name: "t", Config: &schema.TableConfig{}, Schema: &schema.Schema{Fields: []schema.Field{
			{ID: 1, Name: "d", Type: typ}, {ID: 2, Name: "n", Type: schema.Int64, Role: schema.Metric}}}}
		nulls := func(typ schema.Type) *column.Vector { return column.NewConst(column.NullValue(typ), rows).Flatten() }
		fs, in := vfs.NewMem(), &column.Batch{N: rows, Cols: []*column.Vector{nulls(typ), nulls(schema.Int64)}}
		pieces := []MergeInput{{Segment: buildStreamed(t, fs, "a", def, 0, in)}}
		res, err := MergeRolledUp(ctx, fs, "/m", pieces, Config{Table: def, Meta: &segment.Metadata{Name: "m"}, Memory: resource.NewPool(1 << 30)}, Rollup{})
		if err != nil || res.Metadata.NumDocs != 1 || res.Metadata.Columns[0].Nulls != 1 {
			t.Errorf("%s: got %+v (%v), want one row of NULLs", typ, res.Metadata, err)
		}
	}
}
