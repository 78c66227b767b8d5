package rowblock

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func bucketOfKey(buckets schema.Bucket, key ...column.Value) schema.Bucket {
	b := &column.Batch{N: 1}
	for _, v := range key {
		b.Cols = append(b.Cols, column.NewConst(v, 1))
	}
	return BucketsOf(b, buckets)[0]
}

func decimalKey(t *testing.T, text string) column.Value {
	d, err := column.ParseNumeric(text)
	if err != nil {
		t.Fatal(err)
	}
	return column.NumericValue(schema.Numeric, d)
}

// The mapping from keys to buckets must never change, because stored tables depend on it. Each case
// lists keys that must map to the same bucket, including the same value in the types to which a key
// column can be widened.
func TestBucketsOfEqualKeys(t *testing.T) {
	type value = column.Value
	var got []schema.Bucket
	for _, keys := range [][]value{
		{{Type: schema.Int16, I: -7}, {Type: schema.Int32, I: -7}, {Type: schema.Int64, I: -7}},
		{{Type: schema.Float32, F: 0.1}, {Type: schema.Float64, F: float64(float32(0.1))}},
		{{Type: schema.Float64}, {Type: schema.Float64, F: math.Copysign(0, -1)}},
		{{Type: schema.Float64, F: math.NaN()}, {Type: schema.Float64, F: -math.NaN()}},
		{{Type: schema.Text, B: []byte("a")}, {Type: schema.Varchar, B: []byte("a")}, {Type: schema.Type{ID: schema.TypeChar, Length: 2}, B: []byte("a ")}},
		{decimalKey(t, "100"), decimalKey(t, "100.00"), decimalKey(t, "100."+strings.Repeat("0", 50))},
		{decimalKey(t, "0"), decimalKey(t, "-0.00")},
		{{Type: schema.Interval, Iv: column.Interval{Months: 1}}, {Type: schema.Interval, Iv: column.Interval{Days: 29, Micros: 86400e6}}},
	} {
		want := bucketOfKey(schema.MaxBuckets, keys[0])
		for _, key := range keys {
			if b := bucketOfKey(schema.MaxBuckets, key); b != want {
				t.Errorf("%v is in bucket %d, but %v in %d", key, b, keys[0], want)
			}
		}
		got = append(got, want)
	}
	got = append(got, bucketOfKey(schema.MaxBuckets, value{Type: schema.Int64, I: 1}, value{Type: schema.Text, B: []byte("b")}))
	if want := []schema.Bucket{84, 17, 119, 119, 114, 18, 31, 39, 103}; !slices.Equal(got, want) {
		t.Errorf("the hash function has changed: got %v, want %v", got, want)
	}
}

func TestBucketsOfDistinctKeys(t *testing.T) {
	const buckets, mean = 8, 500
	counts := map[schema.Type][buckets]int{}
	for i := range buckets * mean {
		for _, key := range []column.Value{
			{Type: schema.Int64, I: int64(i) << 20}, {Type: schema.Float64, F: float64(i)}, {Type: schema.Text, B: fmt.Append(nil, "key", i)},
			decimalKey(t, fmt.Sprint(i, "00")), {Type: schema.Interval, Iv: column.Interval{Days: int32(i)}},
		} {
			n := counts[key.Type]
			n[bucketOfKey(buckets, key)]++
			counts[key.Type] = n
		}
	}
	for typ, n := range counts {
		if slices.Max(n[:]) > mean*1.2 {
			t.Errorf("keys of type %s are skewed: %v", typ, n)
		}
	}
}
