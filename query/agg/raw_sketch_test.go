package agg

import (
	"encoding/base64"
	"encoding/hex"
	"flag"
	"fmt"
	"math"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/agg/approx"
	"github.com/alluviumdb/alluvium/query/fn"
	raw "github.com/alluviumdb/alluvium/query/sketch"
)

var sketchesTo = flag.String("sketches-to", "", "write sketches to this file, for scripts/compat/sketches/run.sh")

func pinotSpec(t testing.TB, name string, arg schema.Type, params ...int64) *Spec {
	t.Helper()
	s, _, err := Resolve(name, []schema.Type{arg}, false, fn.Pinot)
	if err != nil {
		t.Fatal(err)
	}
	var values []column.Value
	for _, p := range params {
		values = append(values, column.IntValue(schema.Int32, p))
	}
	return withParams(t, s, values...)
}

// inThreeParts distributes the values 0 to n-1, out of order, over three accumulators and merges
// their states.
func inThreeParts(t testing.TB, s *Spec, n int, value func(i int) any) string {
	t.Helper()
	all, out := s.New(), column.New(s.ResultType(), 1)
	all.Grow(1)
	for part := range 3 {
		var values []any
		for i := part * n / 3; i < (part+1)*n/3; i++ {
			values = append(values, value(i*7919%n))
		}
		acc, states := s.New(), s.NewStates()
		acc.Grow(1)
		for _, err := range []error{
			acc.Update(nil, len(values), []*column.Vector{vec(s.Args[0], values...)}),
			acc.State(0, 1, states),
			all.Merge(nil, 1, states),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	if err := all.Final(0, 1, out); err != nil {
		t.Fatal(err)
	}
	return show(out.Value(0))
}

// The serialized sketches depend on insertion order, so this test checks their estimates rather
// than their bytes. scripts/compat/sketches/run.sh checks that the Java libraries can read them.
func TestRawSketchStateRoundTrip(t *testing.T) {
	var file strings.Builder
	write := func(s *Spec, n int, value func(int) any) string {
		text := inThreeParts(t, s, n, value)
		fmt.Fprintln(&file, s.Name, n, text)
		return text
	}
	for _, n := range []int{0, 1, 2, 200, 201, 603, 5000, 60_000} {
		for kind, decode := range map[string]func(string) ([]byte, error){
			"kll":     base64.StdEncoding.DecodeString,
			"tdigest": hex.DecodeString,
			"est":     hex.DecodeString,
		} {
			encoded, _ := decode(write(pinotSpec(t, "percentileraw"+kind, schema.Int64, 50), n, func(i int) any { return i }))
			for _, p := range []int64{0, 25, 50, 99, 100} {
				got := final(t, pinotSpec(t, "percentilestored"+kind, schema.Bytea, p), vec(schema.Bytea, string(encoded), nil, ""))
				x, err := strconv.ParseFloat(got, 64)
				if (err != nil) != (n == 0) || math.Abs(x-float64(p)*float64(n)/100) > 1+0.05*float64(n) || len(encoded) > 40_000 {
					t.Errorf("%s of %d values in %d bytes: percentile %d is %s", kind, n, len(encoded), p, got)
				}
			}
		}
		write(pinotSpec(t, "frequentlongssketch", schema.Int64), n, func(i int) any { return i * (1 - i%2) })
		write(pinotSpec(t, "frequentstringssketch", schema.Text), n, func(i int) any { return strconv.Itoa(i * (1 - i%2)) })
		write(pinotSpec(t, "distinctcountrawintegersumtuplesketch", schema.Bytea), n, func(i int) any {
			s := raw.NewTuple(16, raw.Sum)
			s.Add(vec(schema.Int64, i), 0)
			return string(s.Append(nil))
		})
	}
	if *sketchesTo != "" {
		if err := os.WriteFile(*sketchesTo, []byte(file.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func TestRawDigestKeepsInfinities(t *testing.T) {
	values := []float64{math.Inf(-1), 1, math.NaN(), 3, math.Inf(1), 2}
	encoded, _ := hex.DecodeString(inThreeParts(t, pinotSpec(t, "percentilerawtdigest", schema.Float64, 50), len(values), func(i int) any { return values[i] }))
	for p, want := range map[int64]string{0: "-Inf", 25: "1", 50: "2", 100: "+Inf"} {
		if got := final(t, pinotSpec(t, "percentilestoredtdigest", schema.Bytea, p), vec(schema.Bytea, string(encoded))); got != want {
			t.Errorf("percentile %d is %s, want %s", p, got, want)
		}
	}
}

// The memory predicted by Growth must include the sketches that new groups will allocate.
func TestRawSketchesPredictGrowth(t *testing.T) {
	if got := accum.Growth(pinotSpec(t, "distinctcountrawull", schema.Int64, 20).New(), 0, 1000, 1000); got < 1000<<20 {
		t.Errorf("%d bytes", got)
	}
}

// Merging two sparse HLL++ sketches of nine bytes each can allocate a megabyte of registers. A
// batch of such inputs must fail before it uses much memory.
func TestRawSketchesAreBoundedInABatch(t *testing.T) {
	const n = 2000
	groups, values := make([]uint32, n), make([]any, n)
	for i := range n {
		groups[i], values[i] = uint32(i/2), string([]byte{0xff, 0xff, 0xff, 0xfe, 20, byte(20 + i%2), 1, 1, 2})
	}
	acc := pinotSpec(t, "distinctcountrawhllplus", schema.Bytea).New()
	acc.Grow(n / 2)
	if err := acc.Update(groups, n, []*column.Vector{vec(schema.Bytea, values...)}); err == nil || acc.Bytes() > 2*growthSlackBytes {
		t.Errorf("error %v, %d bytes", err, acc.Bytes())
	}
}

func FuzzStoredPercentiles(f *testing.F) {
	for _, n := range []int{1, 40, 300} {
		for _, s := range []raw.Sketch{approx.NewRawKLL(8), approx.NewRawTDigest(20)} {
			for i := range n {
				s.Add(vec(schema.Float64, i), 0)
			}
			f.Add(s.Append(nil))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, kind := range []*rawKind{&kllKind, &digestKind} {
			params := []column.Value{column.FloatValue(schema.Float64, 50), column.IntValue(schema.Int32, 20)}
			first, second := kind.open(params), kind.open(params)
			if once := first.Merge(b); once != nil || first.Merge(b) != nil {
				continue
			}
			if err := second.Merge(first.Append(nil)); err != nil {
				t.Error(err)
			}
			floatQuantile.of(second, params)
		}
	})
}
