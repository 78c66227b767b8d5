package build

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// TestPostponedDictionary checks that FromColumns and FromBatches write identical files, although
// only FromColumns delays building the dictionary, and then ranks or sorts values instead of hashing
// them. The cardinalities are close to the limits for dictionary encoding and for sorting.
func TestPostponedDictionary(t *testing.T) {
	const rows = 5 * probeValues
	sparse := func(x int) int64 { return int64(spreadHash(uint64(x))) }
	order := column.New(schema.Int32, rows)
	for i := range rows {
		order.Append(column.Value{I: int64(i % 7)})
	}
	for _, c := range []struct {
		typ     schema.Type
		integer func(int) int64
		config  schema.IndexingConfig
	}{
		{typ: schema.Int64, integer: sparse},
		{typ: schema.Text, integer: sparse},
		{typ: schema.Text, integer: sparse, config: schema.IndexingConfig{SortedColumn: "order"}},
		{typ: schema.Int64, integer: sparse, config: schema.IndexingConfig{Inverted: []string{"a"}}},
		{typ: schema.Int32, integer: func(x int) int64 { return int64(5*x - rows) }, config: schema.IndexingConfig{Inverted: []string{"a"}}},
	} {
		typ := c.typ
		for _, values := range []int{rows / 4, rows/4 + 1, rows * 2 / 3} {
			v, distinct := column.New(typ, rows), map[int]bool{}
			for i := range rows {
				x, null := i%values, i%1001 == 0 && values != rows/4+1
				text := strconv.Itoa(x/3) + strings.Repeat("\x00", x%3*2) // lengths around the 7 bytes that textKey stores inline
				if v.Append(column.Value{I: c.integer(x), B: []byte(text), Null: null}); !null {
					distinct[x] = true
				}
			}
			s := &schema.Schema{Name: "t", Version: 1, Fields: []schema.Field{{ID: 1, Name: "a", Type: typ}, {ID: 2, Name: "order", Type: order.Type}}}
			cfg := Config{Table: schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{Indexing: c.config})}
			want, err := FromBatches(t.Context(), vfs.NewMem(), "s", []*column.Batch{{N: rows, Cols: vectors{v, order}}}, cfg)
			if err != nil {
				t.Fatal(err)
			}
			got, err := FromColumns(t.Context(), vfs.NewMem(), "s", vectors{v, order}, cfg)
			if err != nil || got.CRC != want.CRC {
				t.Fatalf("%d values of %v: checksum %08x, want %08x (error %v)", values, typ, got.CRC, want.CRC, err)
			}
			if n := int(got.Metadata.Columns[0].Cardinality); n != len(distinct) && (typ == schema.Text || values <= rows/4 || c.config.Inverted != nil) {
				t.Errorf("%v: cardinality %d, want %d", typ, n, len(distinct))
			}
		}
	}
}

func TestDictionaryOfUniqueStrings(t *testing.T) {
	const rows = 2 * minUniqueStrings
	r := rand.New(rand.NewPCG(1, 2))
	random := func(words int) (s string) {
		for range words {
			s += fmt.Sprintf("%016x", r.Uint64())
		}
		return s
	}
	f := func(what string, ix schema.IndexingConfig, want bool, value func(i int) string) {
		t.Helper()
		v := column.New(schema.Text, rows)
		for i := range rows {
			v.AppendString(value(i))
		}
		s := &schema.Schema{Name: "t", Version: 1, Fields: []schema.Field{{ID: 1, Name: "a", Type: schema.Text}}}
		cfg := Config{Table: schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{Indexing: ix})}
		got, err := FromColumns(t.Context(), vfs.NewMem(), "s", vectors{v}, cfg)
		if err != nil {
			t.Fatal(err)
		}
		if m := got.Metadata.Columns[0]; (m.Encoding != segment.EncodingChunked) != want {
			t.Errorf("%s: encoding %d", what, m.Encoding)
		}
	}
	var none schema.IndexingConfig
	long, suffix := func(int) string { return random(8) }, ""
	f("identifiers", none, true, func(int) string { return random(2) })
	f("long strings", none, false, long)
	f("long strings with an index", schema.IndexingConfig{Inverted: []string{"a"}}, true, long)
	f("short strings that compress only in row order", none, false, func(i int) string {
		if i%8 == 0 {
			suffix = random(3)
		}
		return random(1)[:8] + suffix
	})
}

func TestDenseSetAtIntegerLimits(t *testing.T) {
	for _, c := range []struct {
		values []int64
		dense  bool
	}{
		{[]int64{math.MaxInt64, math.MaxInt64 - 64, math.MaxInt64 - 63, math.MaxInt64, math.MaxInt64 - 1}, true},
		{[]int64{math.MinInt64 + 1, math.MinInt64}, true},
		{[]int64{math.MinInt64, math.MaxInt64}, false},
	} {
		d := rawInt64s(c.values)
		if (denseSetOf(d) != nil) != c.dense || !d.buildDictionary(&plan{}, d.n) || !d.sortDictionary() {
			t.Fatalf("%v: want a dictionary, dense = %v", c.values, c.dense)
		}
		want := slices.Compact(slices.Sorted(slices.Values(c.values)))
		if !slices.Equal(d.dict.Int64s, want) || !slices.Equal(pick(want, d.ids), c.values) {
			t.Errorf("%v: dictionary %v, ids %v", c.values, d.dict.Int64s, d.ids)
		}
	}
}

// Strings that are only slightly longer than shortText must not need a dictionary to find that it does
// not pay. Repeated long strings must not hide that the distinct ones are short.
func TestSkipDictionary(t *testing.T) {
	for width, want := range map[int]bool{shortText + 1: true, shortText: false} {
		v := column.New(schema.Text, 0)
		for i := range 3000 {
			v.AppendString(fmt.Sprintf("%0*d", width-i%2*(width-shortText), i))
		}
		v.AppendString("")
		for range 1000 {
			v.AppendString(strings.Repeat("x", 2*shortText))
		}
		d := &data{typ: v.Type, n: v.N, values: v}
		if got, err := d.skipDictionary(&plan{codec: encoding.CodecLZ4}); got != want || err != nil {
			t.Errorf("width %d: skipped = %v, error %v", width, got, err)
		}
	}
}

func TestExtremesMatchCompare(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	floats := []float64{0, math.Copysign(0, -1), 1, -1, math.NaN(), math.Inf(1), math.Inf(-1)}
	for range 5000 {
		v := column.New([]schema.Type{schema.Float64, schema.Numeric}[rng.IntN(2)], 0)
		for range rng.IntN(6) {
			d := column.Decimal{Coef: column.Int128From(rng.Int64N(41) - 20), Scale: uint8(rng.IntN(2))}
			v.Append(column.Value{F: floats[rng.IntN(len(floats))], D: d, Null: rng.IntN(4) == 0})
		}
		wantLo, wantHi := extremes(v.N, v.Nulls, func(a, b int) bool { return segment.Compare(v.Value(a), v.Value(b)) < 0 })
		lo, hi := extremes(v.N, v.Nulls, lessRows(v))
		if v.Type == schema.Float64 {
			lo, hi = numberExtremes(v.Float64s, v.Nulls)
		}
		if lo != wantLo || hi != wantHi {
			t.Fatalf("%+v: rows %d and %d, want %d and %d", v, lo, hi, wantLo, wantHi)
		}
	}
}

func TestResumeDictionary(t *testing.T) {
	run := &column.Encoded{N: probeValues, Values: column.New(schema.Text, 0)}
	for i := range run.N {
		run.Values.AppendString(strconv.Itoa(i))
		run.IDs = append(run.IDs, uint32(run.N-1-i))
	}
	a := newAccumulator(&plan{field: &schema.Field{Type: schema.Text}})
	a.expect(3 * run.N)
	for i := range 3 {
		a.resumeDictionary(run, 2*len(run.Values.Data))
		if err := a.addRun(run); err != nil {
			t.Fatal(err)
		}
		if a.postponeDictionary(); (a.dict != nil) != (i == 2) {
			t.Fatalf("run %d: has a dictionary = %v", i, a.dict != nil)
		}
	}
	for row := range a.rows {
		if got, want := string(a.dict.values.Bytes(int(a.data.ids[row]))), strconv.Itoa(run.N-1-row%run.N); got != want {
			t.Fatalf("row %d is %q, want %q", row, got, want)
		}
	}
}
