package join

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// mapTable is the reference implementation of Table.
type mapTable map[string][]uint32

func newMapTable(cols []*column.Vector, n int) mapTable {
	m := mapTable{}
	for i := range n {
		if key, null := rowKey(nil, cols, i); !null {
			m[string(key)] = append(m[string(key)], uint32(i))
		}
	}
	return m
}

func rowKey(dst []byte, cols []*column.Vector, i int) (key []byte, null bool) {
	for _, v := range cols {
		if v.IsNull(i) {
			return dst, true
		}
		dst = kernel.AppendKey(dst, v, i)
	}
	return dst, false
}

// spread returns n random multiples of step, with at most the given number of distinct values.
func spread(r *rand.Rand, t schema.Type, n int, distinct int, step int64, nulls bool) *column.Vector {
	v := column.New(t, n)
	for range n {
		x := int64(r.IntN(distinct)) * step
		val := column.Value{Type: t, I: x, F: float64(x) / 4}
		switch t.Kind() {
		case schema.KindBool:
			val.I &= 1
		case schema.KindBytes:
			val.B = fmt.Append(nil, "key ", x)
		case schema.KindDecimal:
			// Vary the scale, so that equal keys have different representations.
			val.D = column.DecimalFromInt64(x*100, uint8(2))
			if r.IntN(2) == 0 {
				val.D = column.DecimalFromInt64(x, 0)
			}
		case schema.KindInterval:
			val.Iv = column.Interval{Days: int32(x)}
			if r.IntN(2) == 0 {
				val.Iv = column.Interval{Micros: x * kernel.MicrosPerDay}
			}
		}
		val.Null = nulls && r.IntN(8) == 0
		v.Append(val)
	}
	return v
}

var keyTypes = []schema.Type{schema.Int32, schema.Int64, schema.Bool, schema.Float32, schema.Float64, schema.Text, schema.Numeric, schema.Interval}

// TestTableEqualsMap checks hits and misses for every index type, with keys of one to three
// columns.
func TestTableEqualsMap(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	forms := map[string]int{}
	for round := range testutil.Scale(100, 600) {
		n := []int{0, 1, 7, 600, 1300}[r.IntN(5)]
		distinct := 1 + r.IntN(2*n+3)
		step := []int64{1, 3, 40, 100_003}[r.IntN(4)]
		nulls := r.IntN(3) == 0
		build, probe := &column.Batch{N: n}, []*column.Vector{}
		const probes = 1100
		var keys []int
		for c := range 1 + r.IntN(3) {
			typ := keyTypes[r.IntN(len(keyTypes))]
			build.Cols = append(build.Cols, spread(r, typ, n, distinct, step, nulls))
			p := spread(r, typ, probes, distinct*2, step, nulls)
			if r.IntN(6) == 0 {
				p = column.NewConst(p.Value(0), probes)
			}
			probe = append(probe, p)
			keys = append(keys, c)
		}
		table := Build(build, keys)
		if table.wide != nil {
			forms["wide"]++
		} else {
			forms[fmt.Sprintf("%T", table.words)]++
		}
		checkTable(t, fmt.Sprint("round ", round), table, newMapTable(build.Cols, n), probe, probes)
		if t.Failed() {
			return
		}
	}
	// With -short, there are too few rounds to reach all four index types.
	if len(forms) != 4 && !testing.Short() {
		t.Errorf("not every table representation was covered: %v", forms)
	}
}

func checkTable(t *testing.T, name string, table *Table, want mapTable, probe []*column.Vector, n int) {
	t.Helper()
	unique := true
	for _, rows := range want {
		unique = unique && len(rows) == 1
	}
	if table.Distinct() != len(want) || table.Unique() != unique {
		t.Errorf("%s: %d keys, unique %v; want %d, %v", name, table.Distinct(), table.Unique(), len(want), unique)
	}
	if got, most := table.Bytes(), MaxBuildBytes(table.Rows().N); got > most {
		t.Errorf("%s: %d bytes for %d rows, more than the %d announced", name, got, table.Rows().N, most)
	}
	first := make([]uint32, n)
	table.First(probe, first)
	var wantProbe, wantRow []uint32
	outer := len(want)%2 == 0
	for i := range n {
		rows := []uint32(nil)
		if key, null := rowKey(nil, probe, i); !null {
			rows = want[string(key)]
		}
		var got []uint32
		for r := first[i]; r != None; r = table.Next(r) {
			got = append(got, r)
		}
		if !slices.Equal(got, rows) {
			t.Errorf("%s: row %d has partners %v, want %v", name, i, got, rows)
			return
		}
		if outer && rows == nil {
			rows = []uint32{None}
		}
		for _, r := range rows {
			wantProbe, wantRow = append(wantProbe, uint32(i)), append(wantRow, r)
		}
	}
	var gotProbe, gotRow []uint32
	var c Cursor
	for !c.Done(n) {
		p, r := make([]uint32, 100), make([]uint32, 100)
		k := table.Pairs(first, &c, outer, p, r)
		gotProbe, gotRow = append(gotProbe, p[:k]...), append(gotRow, r[:k]...)
	}
	if !slices.Equal(gotProbe, wantProbe) || !slices.Equal(gotRow, wantRow) {
		t.Errorf("%s: pairs differ from those of single rows", name)
	}
}

// TestTableExtremes uses a key range that overflows int64.
func TestTableExtremes(t *testing.T) {
	v := column.New(schema.Int64, 0)
	v.Int64s = []int64{-1 << 63, 0, 1<<63 - 1, -1}
	v.N = 4
	table := Build(&column.Batch{N: 4, Cols: []*column.Vector{v}}, []int{0})
	got := make([]uint32, 4)
	table.First([]*column.Vector{v}, got)
	if !slices.Equal(got, []uint32{0, 1, 2, 3}) {
		t.Errorf("got %v", got)
	}
	if lo, hi, ok := table.Range(0); lo != -1<<63 || hi != 1<<63-1 || !ok {
		t.Errorf("range %d to %d, %v", lo, hi, ok)
	}
	// Probe keys may have a different integer width.
	small := column.New(schema.Int32, 0)
	small.Int32s, small.N = []int32{-1, 5}, 2
	table.First([]*column.Vector{small}, got[:2])
	if got[0] != 3 || got[1] != None {
		t.Errorf("int32 keys find %v", got[:2])
	}
}

func TestProbesAllocateNothing(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for _, typ := range keyTypes {
		b := &column.Batch{N: 1000, Cols: []*column.Vector{spread(r, typ, 1000, 500, 7, true)}}
		table := Build(b, []int{0})
		first, probe, row := make([]uint32, 1000), make([]uint32, 100), make([]uint32, 100)
		allocs := testing.AllocsPerRun(10, func() {
			table.First(b.Cols, first)
			for c := (Cursor{}); !c.Done(len(first)); {
				table.Pairs(first, &c, false, probe, row)
			}
		})
		if allocs > 0 && !testutil.RaceEnabled {
			t.Errorf("%v: %.0f allocations", typ, allocs)
		}
	}
}

// Scans derive runtime filters from the range of an integer column, whatever the other key columns are.
func TestRangeOfWideKey(t *testing.T) {
	names, ids := column.NewConst(column.TextValue("a"), 3), column.New(schema.Int32, 0)
	ids.Append(column.IntValue(schema.Int32, 9))
	ids.AppendNull()
	ids.Append(column.IntValue(schema.Int32, 4))
	table := Build(&column.Batch{N: 3, Cols: []*column.Vector{names, ids}}, []int{0, 1})
	if lo, hi, ok := table.Range(1); lo != 4 || hi != 9 || !ok {
		t.Errorf("range %d to %d, %v", lo, hi, ok)
	}
	if _, _, ok := table.Range(0); ok {
		t.Error("a text column has a range")
	}
}
