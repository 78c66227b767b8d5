package build

import (
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
)

// TestPostponedDictionary checks that FromColumns and FromBatches write identical files, although
// only FromColumns delays building the dictionary of a mostly distinct column. The cardinalities
// are close to the limit for dictionary encoding.
func TestPostponedDictionary(t *testing.T) {
	const rows = 5 * probeValues
	for _, typ := range []schema.Type{schema.Int64, schema.Text} {
		for _, values := range []int{rows / 4, rows/4 + 1, rows / 2} {
			v := column.New(typ, rows)
			for i := range rows {
				x := i % values
				text := strconv.Itoa(x/3) + strings.Repeat("\x00", x%3*2) // lengths around the 7 bytes that textKey stores inline
				v.Append(column.Value{I: int64(spreadHash(uint64(x))), B: []byte(text), Null: i%1001 == 0})
			}
			s := &schema.Schema{Name: "t", Version: 1, Fields: []schema.Field{{ID: 1, Name: "a", Type: typ}}}
			cfg := Config{Table: schema.NewTable(1, 1, "t", schema.Offline, s, &schema.TableConfig{})}
			want, err := FromBatches(t.Context(), vfs.NewMem(), "s", []*column.Batch{{N: rows, Cols: vectors{v}}}, cfg)
			if err != nil {
				t.Fatal(err)
			}
			got, err := FromColumns(t.Context(), vfs.NewMem(), "s", vectors{v}, cfg)
			if err != nil || got.CRC != want.CRC {
				t.Fatalf("%d values of %v: checksum %08x, want %08x (error %v)", values, typ, got.CRC, want.CRC, err)
			}
			if n := int(got.Metadata.Columns[0].Cardinality); n != values && (typ == schema.Text || values <= rows/4) {
				t.Errorf("%v: cardinality %d, want %d", typ, n, values)
			}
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
