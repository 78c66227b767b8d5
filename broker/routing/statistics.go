package routing

import (
	"cmp"
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/treemap"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// StreamEnds returns the sequence number that follows the last known row of a stream partition. ok is false if
// nothing is known about the partition.
type StreamEnds func(table, partition uint32) (end uint64, ok bool)

// Statistics returns planner statistics for a table. It returns nil if the table does not exist, or if nothing is
// known about its size. The cluster state does not count the rows that a consuming segment has read from a
// stream, so ends must provide them. Column statistics are cached until the table changes.
func (r *Router) Statistics(st *clusterview.State, table uint32, ends StreamEnds) plan.Statistics {
	t := st.Tables[table]
	if t == nil {
		return nil
	}
	lst := r.listings.of(st, table)
	rows, ok := lst.totalRows(t, ends)
	switch {
	case !ok:
		return nil
	case float64(lst.rows) <= rows*minSealedShare:
		return tableStatistics{rows: max(rows, minUnsealedRows)}
	}
	return tableStatistics{rows: rows, sealed: lst}
}

const (
	// minSealedShare is the fraction of a table's rows that must be sealed for their column statistics to describe
	// the table. A schema change can seal the first few rows of a table that then grows by millions.
	minSealedShare = 0.1
	// minUnsealedRows is the smallest size that is reported for a table with fewer sealed rows. A new table
	// grows quickly, and cached plans would otherwise be replaced at each doubling from the first row on.
	minUnsealedRows = 1000
)

// totalRows estimates the rows of t, whose segments lst lists. It assumes the average size for the consuming segments that
// it cannot count. ok is false if it can count no segment of a stream table.
func (lst *listing) totalRows(t *clusterview.Table, ends StreamEnds) (rows float64, ok bool) {
	rows = float64(lst.rows)
	if t.Def != nil && t.Def.Source().AcceptsSQL() {
		for b := range t.Buckets() {
			if seg := b.Segment(); seg != nil {
				rows += float64(b.NextSeq() - seg.FirstSeq)
			}
		}
		return rows, true
	}
	counted := lst.segments
	for _, seg := range treemap.All(lst.unsealed) {
		if seg.Rows > 0 {
			continue
		}
		if end, known := ends(seg.TableId, seg.Partition); known && end >= seg.FirstSeq {
			rows += float64(end - seg.FirstSeq)
		} else {
			counted--
		}
	}
	return rows * float64(lst.segments) / float64(max(counted, 1)), counted > 0
}

// tableStatistics combines the size of a table with the column statistics of its sealed segments.
type tableStatistics struct {
	rows   float64
	sealed *listing // nil if too few rows are sealed
}

// Rows implements plan.Statistics.
func (s tableStatistics) Rows() float64 { return s.rows }

// Column implements plan.Statistics.
func (s tableStatistics) Column(id uint32) plan.ColumnStatistics {
	if s.sealed == nil {
		return plan.ColumnStatistics{}
	}
	return s.sealed.cachedColumn(id)
}

// columnStatistics caches a listing's statistics by column ID.
type columnStatistics struct {
	mu sync.Mutex
	m  map[uint32]plan.ColumnStatistics
}

func (lst *listing) cachedColumn(id uint32) plan.ColumnStatistics {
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
	if lst.dropped.has(id) {
		return out
	}
	var all blockColumn
	rows := 0.0
	for _, p := range lst.partitions {
		if b := p.block(lst.dropped); b != nil {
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
