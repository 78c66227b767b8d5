package routing

import (
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// maxSampled is about how many segments are sampled for column statistics.
const maxSampled = 500

// Statistics returns planner statistics for a table. It returns nil if the table does not exist, or
// if it has no sealed rows and few unsealed rows written by SQL. Column statistics are cached until
// the table changes.
func (r *Router) Statistics(st *clusterview.State, table uint32) plan.Statistics {
	if st.Tables[table] == nil {
		return nil
	}
	if lst := r.listings.of(st, table, r.decoded()); lst.rows > 0 {
		return lst
	}
	if n := st.Tables[table].Written(); n > minUnsealedRowsForStats {
		return rowCountStats(n)
	}
	return nil
}

// minUnsealedRowsForStats is the size above which a table without sealed rows reports a row count
// to the planner.
const minUnsealedRowsForStats = 100_000

// rowCountStats implements plan.Statistics for a table without sealed rows. Only the number of rows
// that SQL has written is known.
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
	sealed, open := 0, 0
	for i := range lst.segs {
		if lst.segs[i].seg.Rows > 0 {
			sealed++
		} else {
			open++
		}
		if i > maxSampled {
			// Stop early. This skips the consuming segments, which sort last, but they are
			// negligible in a table with this many segments.
			break
		}
	}
	return float64(lst.rows) * (1 + float64(open)/float64(max(sealed, 1)))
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

// column merges a column's statistics over a sample of segments.
func (lst *listing) column(id uint32) plan.ColumnStatistics {
	var out plan.ColumnStatistics
	var s valueSample
	sealed := 0
	for _, b := range lst.blocks {
		sealed += len(b.segs)
	}
	step := max(sealed/maxSampled, 1)
	rows, nulls := 0.0, 0.0
	for i := 0; i < sealed; i += step {
		stats := lst.segs[i].stats
		rows += float64(stats.NumDocs)
		c := stats.Column(id)
		if c == nil {
			nulls += float64(stats.NumDocs)
			continue
		}
		nulls += float64(c.Nulls)
		s.add(c, float64(stats.NumDocs-min(c.Nulls, stats.NumDocs)))
		widen(&out, c)
	}
	if rows > 0 {
		out.Nulls = nulls / rows
		out.Distinct = min(s.distinct()*float64(step), float64(lst.rows))
	}
	return out
}

// widen extends the range in out to include a segment's minimum and maximum.
func widen(out *plan.ColumnStatistics, c *segment.ColumnStats) {
	switch {
	case !c.HasRange:
		return
	case !out.HasRange || c.Type != out.Min.Type:
		out.HasRange, out.Min, out.Max = true, c.Min, c.Max
		return
	}
	if segment.Compare(c.Min, out.Min) < 0 {
		out.Min = c.Min
	}
	if segment.Compare(c.Max, out.Max) > 0 {
		out.Max = c.Max
	}
}

// valueSample estimates the distinct values across segments. If their ranges are disjoint, the
// counts add up. If the ranges coincide, the segments are treated as samples of one population.
// Partial overlap interpolates between the two.
type valueSample struct {
	// sum is the total of the segments' distinct counts, and known is the number of segments in
	// that total.
	sum, known  float64
	rows, most  float64 // rows and distinct values of the largest segment
	ranges      [][2]float64
	width       float64 // total width of the segments' min/max ranges
	unrangeable bool
}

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
	if rows > s.rows {
		s.rows, s.most = rows, values
	}
	k := c.Type.Kind()
	if !c.HasRange || k != schema.KindInt32 && k != schema.KindInt64 {
		s.unrangeable = true
		return
	}
	lo, hi := float64(c.Min.I), float64(c.Max.I)+1
	s.ranges = append(s.ranges, [2]float64{lo, hi})
	s.width += hi - lo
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

// covered returns the number of integers in the union of the ranges.
func (s *valueSample) covered() float64 {
	slices.SortFunc(s.ranges, func(a, b [2]float64) int { return int(math.Copysign(1, a[0]-b[0])) })
	n, end := 0.0, math.Inf(-1)
	for _, r := range s.ranges {
		if r[1] > end {
			n += r[1] - max(r[0], end)
			end = r[1]
		}
	}
	return n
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
