package routing

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Statistics returns planner statistics for a table. It returns nil if the table does not exist, or
// if it has only unsealed rows from a stream, which the cluster state does not count. Column
// statistics are cached until the table changes.
func (r *Router) Statistics(st *clusterview.State, table uint32) plan.Statistics {
	t := st.Tables[table]
	if t == nil {
		return nil
	}
	if lst := r.listings.of(st, table); lst.rows > 0 {
		return lst
	}
	if t.Def != nil && t.Def.Source().AcceptsSQL() {
		return UnsealedStatistics(t.Written())
	}
	return nil
}

// minUnsealedRows is the smallest size that is reported for a table without sealed rows. A new table
// grows quickly, and cached plans would otherwise be replaced at each doubling from the first row on.
const minUnsealedRows = 1000

// UnsealedStatistics returns the statistics of a table of which only the number of rows is known.
func UnsealedStatistics(rows uint64) plan.Statistics {
	return rowCountStats(max(rows, minUnsealedRows))
}

type rowCountStats uint64

// Rows implements plan.Statistics.
func (s rowCountStats) Rows() float64 { return float64(s) }

// Column implements plan.Statistics.
func (s rowCountStats) Column(uint32) plan.ColumnStatistics { return plan.ColumnStatistics{} }

// columnStatistics caches a listing's statistics by column ID.
type columnStatistics struct {
	mu sync.Mutex
	m  map[uint32]plan.ColumnStatistics
}

// Rows implements plan.Statistics. It assumes that consuming segments have the average size.
func (lst *listing) Rows() float64 {
	return float64(lst.rows) * (1 + float64(lst.unsized)/float64(max(lst.segments-lst.unsized, 1)))
}

// Column implements plan.Statistics.
func (lst *listing) Column(id uint32) plan.ColumnStatistics {
	lst.columns.mu.Lock()
	defer lst.columns.mu.Unlock()
	c, ok := lst.columns.m[id]
	if !ok {
		c = lst.column(id)
		if lst.columns.m == nil {
			lst.columns.m = map[uint32]plan.ColumnStatistics{}
		}
		lst.columns.m[id] = c
	}
	return c
}

// column merges a column's statistics over the partitions.
func (lst *listing) column(id uint32) (out plan.ColumnStatistics) {
	var all blockColumn
	rows := 0.0
	for _, p := range lst.partitions {
		if b := p.block(); b != nil {
			rows += b.rows
			if c := b.column(id); c != nil {
				all.merge(c)
			}
		}
	}
	if all.known.HasRange {
		out.HasRange, out.Min, out.Max = true, all.known.Min, all.known.Max
	}
	if rows > 0 {
		out.Nulls = 1 - all.values.total/rows
		out.Distinct = min(all.values.distinct(), float64(lst.rows))
	}
	return out
}

// valueSample estimates the distinct values across segments. If their ranges are disjoint, the
// counts add up. If the ranges coincide, the segments are treated as samples of one population.
// Partial overlap interpolates between the two.
type valueSample struct {
	// sum is the total of the segments' distinct counts, and known is the number of segments in
	// that total.
	sum, known  float64
	rows, most  float64 // rows and distinct values of the largest segment
	total       float64 // rows of all segments, without NULLs
	ranges      []valueRange
	width       float64 // total width of the segments' min/max ranges
	unrangeable bool
}

// valueRange is the interval [lo, hi). The segments' ranges cover the fraction density of it.
type valueRange struct{ lo, hi, density float64 }

func (s *valueSample) add(c *segment.ColumnStats, rows float64) {
	if rows == 0 {
		return
	}
	values := float64(c.Cardinality)
	if values == 0 {
		values = withoutDictionary(c, rows)
	}
	s.sum += values
	s.known++
	s.total += rows
	if rows > s.rows {
		s.rows, s.most = rows, values
	}
	k := c.Type.Kind()
	if !c.HasRange || k != schema.KindInt32 && k != schema.KindInt64 {
		s.unrangeable = true
		return
	}
	lo, hi := float64(c.Min.I), float64(c.Max.I)+1
	s.ranges = append(s.ranges, valueRange{lo, hi, 1})
	s.width += hi - lo
}

func (s *valueSample) merge(o *valueSample) {
	s.sum, s.known, s.total, s.width = s.sum+o.sum, s.known+o.known, s.total+o.total, s.width+o.width
	if o.rows > s.rows {
		s.rows, s.most = o.rows, o.most
	}
	s.ranges, s.unrangeable = append(s.ranges, o.ranges...), s.unrangeable || o.unrangeable
}

// compact replaces the ranges by one that covers as many integers, so that s has a constant size.
func (s *valueSample) compact() {
	if len(s.ranges) < 2 {
		return
	}
	all := s.ranges[0]
	for _, r := range s.ranges {
		all.lo, all.hi = min(all.lo, r.lo), max(all.hi, r.hi)
	}
	all.density = s.covered() / max(all.hi-all.lo, 1)
	s.ranges = []valueRange{all}
}

// withoutDictionary estimates the distinct values of a column without a recorded cardinality. Such
// a column has no dictionary, usually because it is nearly unique.
func withoutDictionary(c *segment.ColumnStats, rows float64) float64 {
	if k := c.Type.Kind(); c.HasRange && (k == schema.KindInt32 || k == schema.KindInt64) {
		return min(rows, float64(c.Max.I)-float64(c.Min.I)+1)
	}
	return rows
}

func (s *valueSample) distinct() float64 {
	if s.known < 2 {
		return s.sum
	}
	drawn := min(populationSize(s.most, s.rows), s.sum)
	if s.unrangeable {
		return drawn
	}
	covered := s.covered()
	drawn = min(drawn, covered)
	// overlap is 0 if the segments' value ranges are disjoint, and 1 if they are identical.
	overlap := min(max((s.width/covered-1)/(s.known-1), 0), 1)
	return math.Pow(min(s.sum, covered), 1-overlap) * math.Pow(drawn, overlap)
}

// covered returns the number of integers in the union of the ranges. It is an estimate if compacted
// ranges overlap.
func (s *valueSample) covered() float64 {
	slices.SortFunc(s.ranges, func(a, b valueRange) int { return cmp.Compare(a.lo, b.lo) })
	n, largest, end := 0.0, 0.0, math.Inf(-1)
	for _, r := range s.ranges {
		largest = max(largest, (r.hi-r.lo)*r.density)
		if r.hi > end {
			n += (r.hi - max(r.lo, end)) * r.density
			end = r.hi
		}
	}
	return max(n, largest)
}

// populationSize estimates the size N of a uniform population from a sample, by solving distinct =
// N(1 - e^(-rows/N)).
func populationSize(distinct, rows float64) float64 {
	if distinct >= rows*0.99 {
		return math.Inf(1)
	}
	lo, hi := distinct, distinct*1e4
	for range 40 {
		mid := math.Sqrt(lo * hi)
		if mid*(1-math.Exp(-rows/mid)) < distinct {
			lo = mid
		} else {
			hi = mid
		}
	}
	return lo
}
