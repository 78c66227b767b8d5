package rowblock

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// The expected values must never change, because stored tables depend on them.
func TestBucketsOfGoldenValues(t *testing.T) {
	var got []schema.Bucket
	var all []*column.Vector
	for _, v := range []column.Value{
		{Type: schema.Int32, I: -7}, {Type: schema.Int64, I: 1 << 40}, {Type: schema.Text, B: []byte("AAPL ")}, {Type: schema.Text},
		{Type: schema.Text, Null: true}, {Type: schema.Float64, F: 1.5}, {Type: schema.Bool, I: 1},
	} {
		all = append(all, column.NewConst(v, 1))
		for _, cols := range [][]*column.Vector{all[len(all)-1:], all} {
			got = append(got, BucketsOf(&column.Batch{N: 1, Cols: cols}, 127)...)
		}
	}
	if want := "[83 83 79 105 72 8 115 22 118 7 36 83 78 110]"; fmt.Sprint(got) != want {
		t.Errorf("buckets %v, want %s", got, want)
	}
}

// randomRuns is randomBatch with most columns dictionary-encoded.
func randomRuns(r *rand.Rand, n int) Runs {
	rows := RunsOf(randomBatch(r, n))
	for col := range rows {
		values := present(rows[col].Values.Flatten(), n)
		if values.N == 0 || r.IntN(3) == 0 {
			continue
		}
		c, nullable := column.Encoded{N: n, Values: values, IDs: make([]uint32, n), Nulls: column.NewBitmap(n)}, r.IntN(4) == 0
		for i := range n {
			if nullable && r.IntN(5) == 0 {
				c.Nulls.Set(i)
			} else {
				c.IDs[i] = r.Uint32N(uint32(values.N))
			}
		}
		rows[col] = c
	}
	return rows
}

func TestSplitterMatchesBucketsOf(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	rowText := func(rows Runs, i int) (s string) {
		for col := range rows {
			s += text(&rows[col], i) + "|"
		}
		return s
	}
	var s splitter
	for range 40 {
		buckets, key := schema.Bucket(1+r.IntN(9)), r.Perm(len(types))[:1+r.IntN(3)]
		want, pieces := map[schema.Bucket][]string{}, make([][]Runs, buckets)
		for range 2 {
			rows := randomRuns(r, 1+r.IntN(70))
			keys := &column.Batch{N: rows.Len()}
			for _, col := range key {
				keys.Cols = append(keys.Cols, rows[col].Flatten(0, keys.N))
			}
			for i, b := range BucketsOf(keys, buckets) {
				want[b] = append(want[b], rowText(rows, i))
			}
			for b, piece := range s.Split(rows, key, buckets) {
				if slices.ContainsFunc(piece, func(c column.Encoded) bool { return c.Values.N > c.N }) {
					t.Fatal("a dictionary has unused entries")
				}
				if piece != nil {
					pieces[b] = append(pieces[b], piece)
				}
			}
		}
		for b := range want {
			var got []string
			rows := Concat(pieces[b]...)
			for i := range rows.Len() {
				got = append(got, rowText(rows, i))
			}
			if !slices.Equal(got, want[b]) {
				t.Fatalf("bucket %d of %d, key %v:\n%q\nwant\n%q", b, buckets, key, got, want[b])
			}
		}
	}
}

// The fast path for decimals must not be used for wide numerics (more than 38 digits), because it
// would drop their separately stored digits.
func TestSplitAndConcatPreserveWideNumerics(t *testing.T) {
	numerics := func(texts ...string) Runs {
		v := column.New(schema.Numeric, 0)
		for _, s := range texts {
			n, err := column.ParseNumeric(s)
			if err != nil {
				t.Fatal(err)
			}
			v.AppendNumeric(n)
		}
		return Runs{{N: v.N, Values: v}}
	}
	wide := fmt.Sprintf("1%050d", 7)
	pieces := new(splitter).Split(Concat(numerics("1.5"), numerics("2", wide), numerics("3")), []int{0}, 1)
	got, want := pieces[0][0].Values, numerics("1.5", "2", wide, "3")[0].Values
	if !slices.Equal(got.Decimals, want.Decimals) || !slices.Equal(got.Data, want.Data) || !got.Wide() {
		t.Errorf("got %v, want %v", got, want)
	}
}
