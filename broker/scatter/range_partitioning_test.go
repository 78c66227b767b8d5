package scatter

import (
	"reflect"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

func TestSplitOf(t *testing.T) {
	f := func(name string, spans []routing.Span, want map[int64]int) {
		t.Helper()
		if !nearlyDisjoint(spans) {
			if want != nil {
				t.Errorf("%s: the spans are not disjoint", name)
			}
			return
		}
		s := splitOf(0, spans, []string{"a", "b"}, 100)
		if (s == nil) != (want == nil) {
			t.Errorf("%s: %+v", name, s)
			return
		}
		for x, owner := range want {
			if got := s.Owners[s.Range(x)]; got != owner {
				t.Errorf("%s: %d goes to %d, want %d of %+v", name, x, got, owner, s)
			}
		}
		if want != nil && !slices.IsSorted(s.Bounds) {
			t.Errorf("%s: bounds %v", name, s.Bounds)
		}
	}
	f("sorted", []routing.Span{span("a", 1, 1000, 10), span("b", 1000, 2000, 10), span("b", 2001, 3000, 10), span("a", 3000, 4000, 10)},
		map[int64]int{-5: 0, 1: 0, 999: 0, 1000: 1, 2500: 1, 3000: 0, 9000: 0})
	f("mixed", []routing.Span{span("a", 1, 1000, 10), span("b", 3, 990, 10)}, nil)
	f("on one server", []routing.Span{span("a", 1, 1000, 100), span("b", 1001, 1100, 10)}, nil)
	f("a small dimension", []routing.Span{span("a", 1, 5, 5), span("b", 6, 10, 5)}, nil)
	f("unknown", nil, nil)
}

// A build side is filtered by the key that tells the servers apart, wherever the join lists it.
func TestBuildFiltersUseTheMostSelectiveKey(t *testing.T) {
	j := &plan.LeafJoin{BuildKeys: []int{1, 0}, From: &plan.Leaf{Out: []plan.OutCol{{Type: schema.Int64}, {Type: schema.Int32}}}}
	everywhere, low, high := []plan.Interval{{Min: 1, Max: 9}}, []plan.Interval{{Min: 1, Max: 500}}, []plan.Interval{{Min: 501, Max: 999}}
	got := buildFilters(j, [][][]plan.Interval{{everywhere, low}, {everywhere, high}, {everywhere, nil}, {nil, nil}, nil})
	for i, want := range []*plan.RangeFilter{{Col: 0, In: low}, {Col: 0, In: high}, {Col: 1, In: everywhere}, nil, nil} {
		if !reflect.DeepEqual(got[i], want) {
			t.Errorf("server %d: got %v, want %v", i, got[i], want)
		}
	}
}

func span(instance string, lo, hi, rows int64) routing.Span {
	return routing.Span{Instance: instance, Min: lo, Max: hi, Rows: rows}
}
