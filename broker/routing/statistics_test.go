package routing

import (
	"math"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// Distinct counts add up for disjoint ranges, and approach the population size for overlapping
// ones.
func TestDistinctOfSegments(t *testing.T) {
	type part struct{ rows, distinct, lo, hi int64 }
	f := func(name string, want float64, parts ...part) {
		t.Helper()
		var s valueSample
		for _, p := range parts {
			s.add(&segment.ColumnStats{
				Type: schema.Int64, Cardinality: uint32(p.distinct), HasRange: true,
				Min: column.IntValue(schema.Int64, p.lo), Max: column.IntValue(schema.Int64, p.hi),
			}, float64(p.rows))
		}
		if got := s.distinct(); math.Abs(got-want) > want/10 {
			t.Errorf("%s: %v distinct values, want about %v", name, got, want)
		}
	}
	f("one segment", 700, part{1000, 700, 1, 5000})
	f("a key in order", 3000, part{1000, 1000, 1, 1000}, part{1000, 1000, 1001, 2000}, part{1000, 1000, 2001, 3000})
	f("few values", 7, part{1000, 7, 1, 7}, part{1000, 7, 1, 7}, part{1000, 7, 1, 7})
	f("drawn from 1,000", 1000, part{1000, 632, 1, 1000}, part{1000, 632, 1, 1000}, part{1000, 632, 1, 1000})
	f("a key without a dictionary", 2000, part{1000, 0, 1, 1000}, part{1000, 0, 1001, 2000})
	f("small numbers without a dictionary", 50, part{1000, 0, 1, 50}, part{1000, 0, 1, 50})
	f("scattered keys of a large set", 3000, part{1000, 1000, 1, 1_000_000}, part{1000, 1000, 1, 1_000_000}, part{1000, 1000, 1, 1_000_000})
}
