package order

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// randomColumn returns a random vector with some NULLs and many duplicates.
func randomColumn(r *rand.Rand, t schema.Type, n int) *column.Vector {
	v := column.New(t, n)
	spread := []int64{1, 3, 1000, 1 << 61}[r.IntN(4)]
	nulls := r.IntN(2) == 0
	for range n {
		x := r.Int64N(2*spread) - spread
		switch {
		case nulls && r.IntN(5) == 0:
			v.AppendNull()
		case t.Kind() == schema.KindFloat64 || t.Kind() == schema.KindFloat32:
			v.Append(column.FloatValue(t, float64(x)/8))
		case t.Kind() == schema.KindBytes:
			v.AppendBytes(bytes.Repeat([]byte{byte(x), 0, 'a'}, r.IntN(int(min(spread, 5)))))
		case t.Kind() == schema.KindInterval:
			v.Append(column.Value{Type: t, Iv: column.Interval{Months: int32(x % 3), Days: int32(x % 50), Micros: x % 1000}})
		case t.Kind() == schema.KindDecimal:
			v.Append(column.DecimalValue(column.DecimalFromInt64(x, uint8(r.IntN(int(min(spread, 3)))))))
		default:
			v.Append(column.IntValue(t, x))
		}
	}
	return v
}

// TestSortRandom checks Sort and Starts against a comparison sort on byte-encoded keys.
func TestSortRandom(t *testing.T) {
	types := []schema.Type{
		schema.Bool, schema.Int32, schema.Int64, schema.Float32, schema.Float64, schema.Text,
		schema.Interval, schema.Numeric, schema.Timestamp,
	}
	for seed := range testutil.Scale[uint64](50, 400) {
		r := rand.New(rand.NewPCG(seed, 1))
		n := []int{0, 1, 7, 300, 3000}[r.IntN(5)]
		var keys []Key
		for range r.IntN(5) {
			keys = append(keys, Key{Vec: randomColumn(r, types[r.IntN(len(types))], n), Desc: r.IntN(2) == 0, NullsFirst: r.IntN(2) == 0})
		}
		o := sortRows(n, keys)
		rowKey := func(i, k int) []byte {
			var b []byte
			for _, key := range keys[:k] {
				b = kernel.AppendOrderKey(b, key.Vec, i, key.Desc, key.NullsFirst)
			}
			return b
		}
		want := make([]uint32, n)
		for i := range want {
			want[i] = uint32(i)
		}
		slices.SortStableFunc(want, func(a, b uint32) int {
			return bytes.Compare(rowKey(int(a), len(keys)), rowKey(int(b), len(keys)))
		})
		got := o.Rows
		if got == nil {
			got = make([]uint32, n)
			for i := range got {
				got[i] = uint32(i)
			}
		}
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d: %d rows by %d keys in another order", seed, n, len(keys))
		}
		checkNumbers(t, seed, n, keys, rowKey)
		for k := range len(keys) + 1 {
			starts := []uint32{}
			for i, r := range want {
				if i == 0 || !bytes.Equal(rowKey(int(r), k), rowKey(int(want[i-1]), k)) {
					starts = append(starts, uint32(i))
				}
			}
			if s := o.Starts(k); !slices.Equal(s, append(starts, uint32(n))) {
				t.Fatalf("seed %d: rows that differ in %d keys start at %v, want %v", seed, k, s, starts)
			}
		}
	}
}

// checkNumbers checks that Numbers gives two rows the same ID if and only if their keys are equal.
func checkNumbers(t *testing.T, seed uint64, n int, keys []Key, rowKey func(i, k int) []byte) {
	t.Helper()
	ids, count, ok := Numbers(n, keys, 1<<12)
	if !ok {
		return
	}
	byKey, taken := map[string]uint32{}, map[uint32]bool{}
	for i, id := range ids {
		key := string(rowKey(i, len(keys)))
		if had, known := byKey[key]; known && had != id || !known && taken[id] || int(id) >= count {
			t.Fatalf("seed %d: row %d has number %d of %d", seed, i, id, count)
		}
		byKey[key], taken[id] = id, true
	}
}

func BenchmarkSort(b *testing.B) {
	r := rand.New(rand.NewPCG(1, 1))
	const n = 1 << 20
	part, at := column.New(schema.Int64, n), column.New(schema.Timestamp, n)
	for range n {
		part.Append(column.IntValue(schema.Int64, r.Int64N(10000)))
		at.Append(column.IntValue(schema.Timestamp, r.Int64N(86400)*1e6))
	}
	for b.Loop() {
		sortRows(n, []Key{{Vec: part}, {Vec: at}})
	}
	b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/n, "ns/row")
}

func sortRows(n int, keys []Key) *Order {
	o, _ := SortChecked(n, keys, nil) // cannot fail without a check function
	return o
}

func TestBytesCoversPackedKeys(t *testing.T) {
	const rows = 100
	v := column.New(schema.Int64, rows)
	v.AppendNull()
	for i := range uint64(rows - 1) {
		v.Append(column.IntValue(schema.Int64, int64(i*0x9e3779b97f4a7c15))) // needs all 64 bits
	}
	keys := slices.Repeat([]Key{{Vec: v}}, 50)
	if packed, want := int64(8*rows*len(sortRows(rows, keys).words)), Bytes(rows, keys); packed > want {
		t.Errorf("the keys take %d bytes, but the estimate is %d", packed, want)
	}
}
