package routing

import (
	"math"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/internal/clusterview"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// maxSampled is how many segments of a table are looked at for the statistics of a
// column: more would tell little that is new.
const maxSampled = 500

// Statistics tells the planner of a table, nil if it does not exist, or has nothing sealed and few rows that SQL
// wrote. What is learnt of a column is kept as long as the table stays as it is.
func (r *Router) Statistics(st *clusterview.State, table uint32) plan.Statistics {
	if st.Tables[table] == nil {
		return nil
	}
	if x := r.listings.of(st, table, r.decoded()); x.rows > 0 {
		return x
	}
	if n := st.Tables[table].Written(); n > manyWritten {
		return written(n)
	}
	return nil
}

// manyWritten is the number of rows in memory from which on a plan should know of them.
const manyWritten = 100_000

// written are the statistics of a table whose rows are all in memory: how many SQL wrote.
type written uint64

// Rows implements plan.Statistics.
func (w written) Rows() float64 { return float64(w) }

// Column implements plan.Statistics.
func (w written) Column(uint32) plan.ColumnStatistics { return plan.ColumnStatistics{} }

// columnStatistics are those of a listing by column id.
type columnStatistics struct {
	mu sync.Mutex
	m  map[uint32]plan.ColumnStatistics
}

// Rows implements plan.Statistics. A segment that is consumed is taken for as large as
// the others.
func (x *listing) Rows() float64 {
	sealed, open := 0, 0
	for i := range x.segs {
		if x.segs[i].seg.Rows > 0 {
			sealed++
		} else {
			open++
		}
		if i > maxSampled {
			break // those that consume are last, and few among so many
		}
	}
	return float64(x.rows) * (1 + float64(open)/float64(max(sealed, 1)))
}

// Column implements plan.Statistics.
func (x *listing) Column(id uint32) plan.ColumnStatistics {
	x.columns.mu.Lock()
	defer x.columns.mu.Unlock()
	c, ok := x.columns.m[id]
	if !ok {
		c = x.column(id)
		if x.columns.m == nil {
			x.columns.m = map[uint32]plan.ColumnStatistics{}
		}
		x.columns.m[id] = c
	}
	return c
}

// column adds up what the segments know of a column.
func (x *listing) column(id uint32) plan.ColumnStatistics {
	var out plan.ColumnStatistics
	var s valueSample
	sealed := 0
	for _, b := range x.blocks {
		sealed += len(b.segs)
	}
	step := max(sealed/maxSampled, 1)
	rows, nulls := 0.0, 0.0
	for i := 0; i < sealed; i += step {
		stats := x.segs[i].stats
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
		out.Distinct = min(s.distinct()*float64(step), float64(x.rows))
	}
	return out
}

// widen adds the bounds of a segment.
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

// valueSample estimates how many distinct values segments have together: as many as
// all of them have, where their ranges lie side by side, and about as many as are drawn
// from one set, where they overlap.
type valueSample struct {
	sum, known  float64 // distinct values of all, and how many segments tell theirs
	rows, most  float64 // of the segment with the most rows
	ranges      [][2]float64
	width       float64 // of all ranges, one beside the other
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

// withoutDictionary estimates the distinct values of a column whose segment did not count
// them: it has no dictionary because most rows have a value of their own, as keys do.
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
	drawn := min(drawnFrom(s.most, s.rows), s.sum)
	if s.unrangeable {
		return drawn
	}
	covered := s.covered()
	drawn = min(drawn, covered)
	// 0 where the ranges lie side by side, 1 where all are the same.
	overlap := min(max((s.width/covered-1)/(s.known-1), 0), 1)
	return math.Pow(min(s.sum, covered), 1-overlap) * math.Pow(drawn, overlap)
}

// covered returns how many whole numbers lie in some range.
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

// drawnFrom returns of how many values rows are drawn that show so many distinct ones.
func drawnFrom(distinct, rows float64) float64 {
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
