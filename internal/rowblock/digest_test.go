package rowblock

import (
	"bytes"
	"encoding/hex"
	"math/rand/v2"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Digests depend on values but not on their encoding.
func TestDigestIgnoresEncoding(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for _, n := range []int{0, 1, 65, digestRows + 7} {
		b := randomBatch(r, n)
		digest := Digest(b)
		again := b.EmptyLike(n)
		for i, v := range b.Cols {
			for row := range n {
				again.Cols[i].AppendFrom(v, row)
			}
		}
		again.N = n
		if !HasDigest(again, digest) {
			t.Errorf("%d rows that were copied have other digests", n)
		}
		for i := range again.Cols {
			if n == 0 {
				break
			}
			other := column.New(b.Cols[i].Type, n)
			changed := r.IntN(n)
			for row := range n {
				x := b.Cols[i].Value(row)
				for was := textOf(x); row == changed && textOf(x) == was; {
					one := column.New(x.Type, 1) // normalize the value through a vector
					one.Append(randomValue(r, x.Type))
					x = one.Value(0)
				}
				other.Append(x)
			}
			was := again.Cols[i]
			again.Cols[i] = other
			if HasDigest(again, digest) {
				t.Errorf("%d rows with another %s have the same digest", n, other.Type)
			}
			again.Cols[i] = was
		}
	}
}

// TestDigestsOfDecimals checks that digests cover trailing zeros.
func TestDigestsOfDecimals(t *testing.T) {
	f := func(a, b string, same bool) {
		t.Helper()
		digest := func(text string) []byte {
			n, err := column.ParseNumeric(text)
			if err != nil {
				t.Fatal(err)
			}
			v := column.New(schema.Numeric, 1)
			v.AppendNumeric(n)
			return Digest(&column.Batch{N: 1, Cols: []*column.Vector{v}})
		}
		if bytes.Equal(digest(a), digest(b)) != same {
			t.Errorf("%s and %s have the same digest: %t", a, b, !same)
		}
	}
	f("1.50", "01.50", true)
	f("1.5", "1.50", false)
	f("0", "0.00", false)
	f("-100.0", "-100", false)
	f("1000000000000000000", "1000000000000000000.00", false)
	f("100000000000000000000", "100000000000000000000.0", false)
	f("1.5", "1.05", false)
	f("15", "1.5", false)
	f("100000000000000000000", "10000000000000000000", false)
}

// Digests are persisted, so they must never change.
func TestDigestsAreStable(t *testing.T) {
	b := &column.Batch{N: 3, Cols: []*column.Vector{column.New(schema.Int32, 0), column.New(schema.Text, 0), column.New(schema.Float64, 0)}}
	for i, text := range []string{"one", "", "three"} {
		b.Cols[0].Append(column.IntValue(schema.Int32, int64(i-1)))
		b.Cols[1].AppendString(text)
		b.Cols[2].Append(column.FloatValue(schema.Float64, float64(i)/4))
	}
	b.Cols[1].SetNull(1)
	const want = "01df4c494c7a729fc437fc26fa4710d2a4247ca56998d42e4690ddcc5a0961c719"
	if got := hex.EncodeToString(Digest(b)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func BenchmarkDigest(b *testing.B) {
	const n = 64 << 10
	batch := &column.Batch{N: n}
	for _, t := range []schema.Type{schema.Int32, schema.Date, schema.Date, schema.Float64, schema.Int64, schema.Text} {
		v := column.New(t, n)
		for i := range n {
			switch t.Kind() {
			case schema.KindFloat64:
				v.Append(column.FloatValue(t, float64(i%1000)/100))
			case schema.KindBytes:
				v.AppendString("EUR")
			default:
				v.Append(column.IntValue(t, int64(i%10_000)))
			}
		}
		batch.Cols = append(batch.Cols, v)
	}
	b.SetBytes(n)
	for b.Loop() {
		Digest(batch)
	}
}
