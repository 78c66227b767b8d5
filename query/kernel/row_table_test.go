package kernel

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// keyVector generates values with many duplicates, different representations of equal values, and
// NULLs.
func keyVector(r *rand.Rand, t schema.Type, n, distinct int) *column.Vector {
	v := column.New(t, n)
	for range n {
		x := int64(r.IntN(distinct)) - 2
		val := column.Value{Type: t, I: x, F: float64(x) / 2, Null: r.IntN(9) == 0}
		switch t.Kind() {
		case schema.KindBool:
			val.I &= 1
		case schema.KindBytes:
			val.B = fmt.Append(nil, x)
		case schema.KindDecimal:
			val.D = column.DecimalFromInt64(x*10, 1)
			if r.IntN(2) == 0 {
				val.D = column.DecimalFromInt64(x, 0)
			}
		case schema.KindInterval:
			val.Iv = column.Interval{Days: int32(x)}
			if r.IntN(2) == 0 {
				val.Iv = column.Interval{Micros: x * MicrosPerDay}
			}
		case schema.KindList:
			val.List = column.New(t.Elem(), 2)
			for range r.IntN(3) {
				val.List.Append(column.Value{Type: t.Elem(), I: x})
			}
		}
		v.Append(val)
	}
	return v
}

// TestRowTableEqualsKeys checks RowTable against a KeyTable of encoded keys.
func TestRowTableEqualsKeys(t *testing.T) {
	list := schema.Int32
	list.List = true
	types := []schema.Type{schema.Int32, schema.Int64, schema.Bool, schema.Float64, schema.Text, schema.Numeric, schema.Interval, list}
	r := rand.New(rand.NewPCG(9, 9))
	for round := range 120 {
		var cols []schema.Type
		for range 1 + r.IntN(3) {
			cols = append(cols, types[r.IntN(len(types))])
		}
		table, keys := NewRowTable(cols), NewKeyTable()
		distinct := 3 + r.IntN(3000)
		for range 3 {
			n := r.IntN(1500)
			vecs := make([]*column.Vector, len(cols))
			for i, typ := range cols {
				vecs[i] = keyVector(r, typ, n, distinct)
				if r.IntN(8) == 0 && n > 0 {
					vecs[i] = column.NewConst(vecs[i].Value(0), n)
				}
			}
			before := table.Len()
			known, ids, want := make([]uint32, n), make([]uint32, n), make([]uint32, n)
			table.Find(vecs, known)
			table.Number(vecs, ids)
			var fresh []uint32
			for i := range n {
				var key []byte
				for _, v := range vecs {
					key = AppendKey(key, v, i)
				}
				id, isNew := keys.Find(key)
				if want[i] = id; isNew {
					fresh = append(fresh, uint32(i))
				}
				if seen := id < uint32(before); seen != (known[i] == id) || !seen && known[i] != NoRow {
					t.Fatalf("round %d: row %d is found as %d of %d, want %d", round, i, known[i], before, id)
				}
			}
			if !slices.Equal(ids, want) || !slices.Equal(Fresh(ids, before, nil), fresh) {
				t.Fatalf("round %d, %v: numbers differ from those of keys", round, cols)
			}
		}
		if table.Len() != keys.Len() || table.Rows()[0].N != keys.Len() {
			t.Errorf("round %d: %d rows, want %d", round, table.Len(), keys.Len())
		}
	}
}

// TestOrderWords checks that keys preserve order across vectors.
func TestOrderWords(t *testing.T) {
	r := rand.New(rand.NewPCG(10, 9))
	for _, typ := range []schema.Type{schema.Int32, schema.Int64, schema.Bool, schema.Float64, schema.Text, schema.Numeric, schema.Interval} {
		a, b := keyVector(r, typ, 100, 40), keyVector(r, typ, 100, 40)
		x, exact := OrderWords(nil, a, nil)
		y, _ := OrderWords(nil, b, nil)
		for i := range a.N {
			for j := range b.N {
				if a.IsNull(i) || b.IsNull(j) {
					continue
				}
				c := CompareRows(a, i, b, j)
				if c < 0 && x[i] > y[j] || c > 0 && x[i] < y[j] || c == 0 && x[i] != y[j] || exact && c != 0 && x[i] == y[j] {
					t.Fatalf("%v: %v and %v have the numbers %x and %x", typ, a.Value(i), b.Value(j), x[i], y[j])
				}
			}
		}
	}
}

func TestGatherOuter(t *testing.T) {
	r := rand.New(rand.NewPCG(11, 9))
	for _, typ := range []schema.Type{schema.Int32, schema.Int64, schema.Bool, schema.Float32, schema.Float64, schema.Text, schema.Numeric, schema.Interval} {
		src := keyVector(r, typ, 50, 40)
		pos := []uint32{3, NoRow, 49, 0, 0, NoRow}
		var got column.Vector
		GatherOuter(src, pos, &got)
		for i, p := range pos {
			if p == NoRow && !got.IsNull(i) || p != NoRow && !SameKey(&got, i, src, int(p)) {
				t.Errorf("%v: row %d is %v", typ, i, got.Value(i))
			}
		}
	}
}

// Appends start at any bit of the NULL bitmap, and their source may be constant.
func TestAppendRowsWithNulls(t *testing.T) {
	r := rand.New(rand.NewPCG(11, 9))
	for _, typ := range []schema.Type{schema.Int64, schema.Bool, schema.Text, schema.Numeric, {ID: schema.TypeInt32, List: true}} {
		got, want := column.New(typ, 0), column.New(typ, 0)
		for range 60 {
			src := keyVector(r, typ, 1+r.IntN(700), 40)
			if r.IntN(2) == 0 {
				src = column.NewConst(src.Value(0), src.N)
			}
			pos := make([]uint32, r.IntN(1<<r.IntN(11)))
			for i := range pos {
				pos[i] = r.Uint32N(uint32(src.N))
				want.AppendFrom(src, int(pos[i]))
			}
			AppendRows(got, src, pos)
		}
		for i := range want.N {
			if got.N != want.N || !SameKey(got, i, want, i) {
				t.Fatalf("%v: row %d is %v, want %v", typ, i, got.Value(i), want.Value(i))
			}
		}
	}
}

// BenchmarkRowTable compares RowTable with KeyTable on a two-column key.
func BenchmarkRowTable(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 1))
	const n = 1 << 16
	cols := []*column.Vector{column.New(schema.Int64, n), column.New(schema.Text, n)}
	for range n {
		x := r.IntN(20_000)
		cols[0].Append(column.Value{Type: schema.Int64, I: int64(x)})
		cols[1].Append(column.Value{Type: schema.Text, B: fmt.Append(nil, "name ", x)})
	}
	ids := make([]uint32, n)
	b.Run("rows", func(b *testing.B) {
		b.ReportAllocs()
		t := NewRowTable([]schema.Type{schema.Int64, schema.Text})
		for b.Loop() {
			t.Number(cols, ids)
		}
	})
	b.Run("bytes", func(b *testing.B) {
		b.ReportAllocs()
		t := NewKeyTable()
		var key []byte
		for b.Loop() {
			for i := range n {
				key = AppendKey(AppendKey(key[:0], cols[0], i), cols[1], i)
				ids[i], _ = t.Find(key)
			}
		}
	})
}

// Input sorted by hash must not cause long probe sequences.
func TestRowTableWithInputSortedByHash(t *testing.T) {
	const rows = 1 << 17
	v := column.New(schema.Int64, rows)
	for i := range rows {
		v.Append(column.IntValue(schema.Int64, int64(i)*100)) // too sparse for an array
	}
	h := make([]uint64, rows)
	HashRows(h, v, 0)
	order := make([]uint32, rows)
	for i := range order {
		order[i] = uint32(i)
	}
	slices.SortFunc(order, func(a, b uint32) int { return cmp.Compare(h[a], h[b]) })
	sorted := &column.Vector{}
	Gather(v, order, sorted)
	table, ids := NewRowTable([]schema.Type{schema.Int64}), make([]uint32, 1024)
	steps := 0
	for from := 0; from < rows; from += len(ids) {
		table.Number([]*column.Vector{sorted.Slice(from, from+len(ids))}, ids)
		tags := h[:len(ids)]
		tagRows(tags, []*column.Vector{sorted}, from)
		for _, tag := range tags {
			for at := table.homeSlot(tag); table.slots[at] != 0; at = table.nextSlot(at) {
				steps++
			}
		}
	}
	if steps > 20*rows {
		t.Errorf("%d steps for %d rows", steps, rows)
	}
}

// TestRowTableDirect takes a table of integers through both of its indexes, and compares it with a map.
func TestRowTableDirect(t *testing.T) {
	r := rand.New(rand.NewPCG(7, 8))
	switches := map[bool]int{}
	for round := range 120 {
		typ, origins := schema.Int64, []int64{math.MinInt64, -500, math.MaxInt64 - 40_000}
		if round%2 == 0 {
			typ, origins = schema.Int32, []int64{math.MinInt32, -500, math.MaxInt32 - 40_000}
		}
		table, want := NewRowTable([]schema.Type{typ}), map[string]uint32{}
		for range 12 {
			v, spread, n := column.New(typ, 0), []int64{300, 2000, 2000, 40_001}[r.IntN(4)], r.IntN(700)
			origin := origins[round%3] + int64(round/6%2)*(40_001-spread)
			for range n {
				v.Append(column.IntValue(typ, origin+r.Int64N(spread)))
			}
			switch r.IntN(20) {
			case 0:
				v.AppendNull()
			case 1:
				v.Append(column.IntValue(typ, origins[r.IntN(3)]))
			case 2:
				v = column.NewConst(column.IntValue(typ, origin), n)
			}
			ids, insert, wasDirect := make([]uint32, v.N), r.IntN(4) > 0, table.direct != nil
			table.number([]*column.Vector{v}, ids, insert)
			if isDirect := table.direct != nil; isDirect != wasDirect {
				switches[isDirect]++
			}
			for i, got := range ids {
				key := string(AppendKey(nil, v, i))
				id, known := want[key]
				if !known {
					if id = NoRow; insert {
						id = uint32(len(want))
						want[key] = id
					}
				}
				if got != id || id != NoRow && string(AppendKey(nil, table.Rows()[0], int(id))) != key {
					t.Fatalf("round %d: row %v has ID %d, want %d", round, v.Value(i), got, id)
				}
			}
		}
	}
	if switches[true] == 0 || switches[false] == 0 {
		t.Errorf("switches to the array and back: %v", switches)
	}
}

// Rows with the same tag also have the same home slot, and only their keys tell them apart.
func TestRowTableWithEqualTags(t *testing.T) {
	const rows = 1 << 18
	r, v := rand.New(rand.NewPCG(3, 4)), column.New(schema.Int64, rows)
	for range rows {
		v.Append(column.IntValue(schema.Int64, r.Int64()))
	}
	cols, tags := []*column.Vector{v}, make([]uint64, rows)
	tagRows(tags, cols, 0)
	if slices.Sort(tags); len(slices.Compact(tags)) == rows {
		t.Fatal("no tags collide")
	}
	table, ids := NewRowTable([]schema.Type{schema.Int64}), make([]uint32, rows)
	for _, lookUp := range []func([]*column.Vector, []uint32){table.Number, table.Find, table.Number} {
		lookUp(cols, ids)
		for i, id := range ids {
			if int(id) != i {
				t.Fatalf("row %d has the ID %d", i, id)
			}
		}
	}
}
