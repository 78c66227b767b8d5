package temporal

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// TestKeys compares key IDs and Select with a map, for keys with NULLs and empty strings.
func TestKeys(t *testing.T) {
	types := []schema.Type{schema.Text, schema.Int32, schema.Float64}
	m := offheap.NewMemory(20_000, t.TempDir())
	m.MinMapped = 1
	for seed := range uint64(12) {
		r, k := rand.New(rand.NewPCG(seed, 3)), newKeyDict(&offheap.Allocator{Memory: m}, len(types))
		rows, codes := make([][3]uint32, 1000), make([][]uint32, len(types))
		for c, typ := range types {
			v, among, known := column.New(typ, 0), 1+r.IntN(1<<r.IntN(10)), map[int]uint32{}
			for i := range rows {
				x := r.IntN(among)
				if x == 1 && seed%2 == 0 {
					v.AppendNull()
				} else {
					v.Append([]column.Value{column.TextValue(strings.Repeat("x", x)), column.IntValue(typ, int64(-x)), column.FloatValue(typ, float64(x))}[c])
				}
				if _, ok := known[x]; !ok {
					known[x] = uint32(len(known))
				}
				rows[i][c] = known[x]
			}
			var err error
			if codes[c], err = k.cols[c].appendCodes(nil, v); err != nil {
				t.Fatal(err)
			}
			for i := range rows {
				if code, _ := k.Code(c, v.Value(i)); code != rows[i][c] || codes[c][i] != code {
					t.Fatalf("seed %d: %v has codes %d and %d, want %d", seed, v.Value(i), codes[c][i], code, rows[i][c])
				}
			}
		}
		if err := k.number(codes); err != nil {
			t.Fatal(err)
		}
		var distinct [][3]uint32
		for i, row := range rows {
			if !slices.Contains(distinct, row) {
				distinct = append(distinct, row)
			}
			if distinct[codes[0][i]] != row {
				t.Fatalf("seed %d: row %d has the ID of another key", seed, i)
			}
		}
		for range 100 {
			checkSelect(t, r, k, distinct)
		}
		k.Free()
	}
}

func checkSelect(t *testing.T, r *rand.Rand, k *keyDict, keys [][3]uint32) {
	t.Helper()
	sets, limit, want := make([][]uint32, 3), r.IntN(1<<r.IntN(12)), []uint32{}
	for c := range sets {
		for range r.IntN(3) {
			sets[c] = append(sets[c], keys[r.IntN(len(keys))][c])
		}
		slices.Sort(sets[c])
		sets[c] = slices.Compact(sets[c])
	}
	for id, key := range keys {
		if in := func(c int) bool { return sets[c] == nil || slices.Contains(sets[c], key[c]) }; in(0) && in(1) && in(2) {
			want = append(want, uint32(id))
		}
	}
	if len(want) > limit {
		want = nil
	}
	if got := k.Select(sets, limit); !reflect.DeepEqual(got, want) {
		t.Fatalf("Select(%v, %d) = %v, want %v", sets, limit, got, want)
	}
}

// Without a seed, these keys would all have the hash 0.
func TestChosenWordsDoNotCollide(t *testing.T) {
	const keys, inverseOfSpread = 1000, 0xf1de83e19937733d
	hashes := map[uint32]bool{}
	for i := range uint64(keys) {
		x := i * inverseOfSpread
		hashes[hashWord(x^x>>32)] = true
	}
	if len(hashes) < keys/2 {
		t.Errorf("%d keys have %d hashes", keys, len(hashes))
	}
}

func TestLongValuesAreReadInSmallBatches(t *testing.T) {
	const keys = 20
	k, batch := newKeyDict(&offheap.Allocator{}, 1), column.New(schema.Text, 0)
	for i := range keys {
		if _, err := k.cols[0].add(&column.Value{Type: schema.Text, B: make([]byte, 100_000+i)}); err != nil {
			t.Fatal(err)
		}
	}
	for from := 0; from < keys; from += batch.N {
		if err := k.ReadValues(0, from, batch); err != nil || batch.N > 3 || len(batch.Bytes(0)) != 100_000+from {
			t.Fatalf("from code %d: %d values, error %v", from, batch.N, err)
		}
	}
}
