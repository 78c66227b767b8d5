package accum_test

import (
	"cmp"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/agg/internal/aggtest"
	"github.com/alluviumdb/alluvium/query/kernel"
)

func TestValuesRoundTrip(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 1))
	for _, typ := range aggtest.Types {
		v := aggtest.RandomVector(r, typ, 20)
		for i := range v.N {
			if v.IsNull(i) {
				continue
			}
			b := accum.AppendValue(nil, v, i)
			for n := range len(b) + 1 {
				d, out := accum.Decoder{Rest: b[:n]}, column.New(typ, 1)
				d.Value(out)
				if err := d.Err("value"); n < len(b) {
					if !errors.Is(err, accum.ErrCorruptState) || out.N > 0 {
						t.Errorf("%s: %x truncated to %d bytes: error %v, %d values", typ, b, n, err, out.N)
					}
				} else if err != nil || len(d.Rest) > 0 || kernel.CompareRows(v, i, out, 0) != 0 {
					t.Errorf("%s: %x does not round-trip: %v", typ, b, err)
				}
			}
		}
	}
}

func TestHeader(t *testing.T) {
	if payload, err := accum.ReadHeader(append(accum.AppendHeader(nil, 7), 'x'), 7); err != nil || string(payload) != "x" {
		t.Errorf("got %q, %v", payload, err)
	}
	for _, b := range [][]byte{{7, 0}, {8, 0, 1}, {7, 0, 9}} {
		if _, err := accum.ReadHeader(b, 7); !errors.Is(err, accum.ErrCorruptState) {
			t.Errorf("%x: %v", b, err)
		}
	}
}

func TestOrderFloat(t *testing.T) {
	prev := uint64(0)
	for _, f := range []float64{math.Inf(-1), -2, -1, 0, 1, math.Inf(1), math.NaN()} {
		w := accum.OrderFloat(f)
		if w <= prev || cmp.Compare(accum.FloatOfOrder(w), f) != 0 {
			t.Errorf("%v: word %x follows %x and decodes to %v", f, w, prev, accum.FloatOfOrder(w))
		}
		prev = w
	}
}

func TestExtendClearsReusedCapacity(t *testing.T) {
	for _, n := range []int{1, 3, 9} {
		if got := accum.Extend([]int{1, 2, 3}[:1], n); !slices.Equal(got, append([]int{1}, make([]int, n-1)...)) {
			t.Errorf("extended to %d: %v", n, got)
		}
	}
}
