package sketch

import (
	"bytes"
	"errors"
	"maps"
	"math"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Compatibility with the bytes that the Java libraries write is tested by the corpus in
// broker/httpapi.

// kinds lists the sketch types whose encoding depends only on the set of values added, not on their
// order.
var kinds = map[string]func() Sketch{
	"hll": func() Sketch { return NewHLL(5) }, "theta": func() Sketch { return NewTheta(32) },
	"hll++": func() Sketch { return NewHLLPlus(5, 0) }, "sparse hll++": func() Sketch { return NewHLLPlus(6, 9) },
	"ull": func() Sketch { return NewULL(4) }, "cpc": func() Sketch { return NewCPC(5) },
	"tuple": func() Sketch { return NewTuple(32, func(a, b int32) int32 { return max(a, b) }) },
}

var otherKinds = map[string]func() Sketch{
	"q-digest": func() Sketch { return NewQDigest() }, "longs": func() Sketch { return NewFrequentLongs(8) },
	"strings": func() Sketch { return NewFrequentStrings(8) },
}

func counted(s Sketch, from, to int64) Sketch {
	for x := from; x < to; x++ {
		v := column.IntValue(schema.Int64, x)
		if _, ofTexts := s.(*FrequentStrings); ofTexts {
			v = column.TextValue(strconv.FormatInt(x, 10))
		}
		s.Add(column.NewConst(v, 1), 0)
	}
	return s
}

func TestPartsMergeToTheWhole(t *testing.T) {
	for name, open := range kinds {
		for _, n := range []int64{0, 1, 20, 3000} {
			merged := open()
			for _, part := range []Sketch{counted(open(), n/3, n), open(), counted(open(), 0, n/2)} {
				if err := merged.Merge(part.Append(nil)); err != nil {
					t.Fatal(err)
				}
			}
			if got, want := merged.Append(nil), counted(open(), 0, n).Append(nil); !bytes.Equal(got, want) {
				t.Errorf("%s of %d values: merged %x, whole %x", name, n, got, want)
			}
		}
	}
}

func TestHLLsOfTwoSizesDoNotMerge(t *testing.T) {
	if err := counted(NewHLL(4), 0, 1).Merge(NewHLL(5).Append(nil)); !errors.Is(err, ErrMalformed) {
		t.Error(err)
	}
}

// stream-lib corrects bias with lookup tables and gives different estimates, so this test compares
// with the true count instead.
func TestHLLPlusHasNoBias(t *testing.T) {
	s, from := NewHLLPlus(DefaultPlusPrecision, 0), int64(0)
	for _, n := range []int64{10_000, 12_000, 25_000, 42_000, 80_000, 300_000} {
		counted(s, from, n)
		if from = n; math.Abs(float64(s.Estimate())/float64(n)-1) > 0.02 {
			t.Errorf("%d for %d", s.Estimate(), n)
		}
	}
}

// Any accepted input must round-trip.
func FuzzMerge(f *testing.F) {
	all := maps.Clone(kinds)
	maps.Copy(all, otherKinds)
	for _, open := range all {
		for _, n := range []int64{0, 1, 5, 30, 300} {
			f.Add(counted(open(), 0, n).Append(nil))
		}
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		DescribeTheta(b)
		DescribeCPC(b)
		for name, open := range all {
			first, second := open(), open()
			if first.Merge(b) != nil {
				continue
			}
			if err := second.Merge(first.Append(nil)); err != nil {
				t.Errorf("%s: %v", name, err)
			}
			if c, ok := first.(Counter); ok && (c.Estimate() < 0 || c.Estimate() != second.(Counter).Estimate()) {
				t.Errorf("%s: %d, then %d", name, c.Estimate(), second.(Counter).Estimate())
			}
			counted(first, 0, 100).Append(nil)
		}
	})
}

func FuzzIDSet(f *testing.F) {
	for _, v := range []column.Value{column.IntValue(schema.Int32, 7), column.IntValue(schema.Int64, 7), column.TextValue("7")} {
		set := IDSetBuilder{Options: IDSetOptions{100, 10, 0.1}, Check: func(int64) error { return nil }}
		if err := set.Add(v); err != nil {
			f.Fatal(err)
		}
		b, _ := set.Encode()
		f.Add(b, int64(7))
	}
	f.Fuzz(func(t *testing.T, b []byte, x int64) {
		for _, v := range []column.Value{column.IntValue(schema.Int64, x), column.TextValue("7")} {
			if s, err := ReadIDSet(b); err == nil && s.Fits(v.Type) == nil {
				s.Contains(v)
			}
		}
	})
}
