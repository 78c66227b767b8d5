package scatter

import (
	"cmp"
	"slices"
	"sync"

	"github.com/alluviumdb/alluvium/broker/routing"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/batchcodec"
	"github.com/alluviumdb/alluvium/query/exchange"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// encodedBuildSides caches each join's full build side for broadcast to servers.
type encodedBuildSides struct {
	mu  sync.Mutex
	raw [][]byte
	// buckets caches, by join index, the bucket (hash partition) of the scanned table in which each
	// build row can find a match.
	buckets map[int][]schema.Bucket
}

// buildBuckets returns, for each build row of join i, the only bucket of the scanned table in which
// the row can find a match. It returns nil if the join is not on the bucket key.
func (l *leafRun) buildBuckets(i int) []schema.Bucket {
	s := &l.sides
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.buckets == nil {
		s.buckets = map[int][]schema.Bucket{}
	}
	if s.buckets[i] == nil {
		s.buckets[i] = l.bucketKey().BuildBuckets(l.leaf, &l.leaf.Joins[i])
	}
	return s.buckets[i]
}

// whole returns the encoding of all rows of build side i.
func (s *encodedBuildSides) whole(l *plan.Leaf, i int) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.raw == nil {
		s.raw = make([][]byte, len(l.Joins))
	}
	var err error
	if s.raw[i] == nil {
		s.raw[i], err = batchcodec.Encode(l.Joins[i].Table.Rows())
	}
	return s.raw[i], err
}

// encoder returns a function that encodes the join build sides for one server's request within a
// byte limit. It returns nil if the leaf has no joins.
func (l *leafRun) encoder(ctx *fn.Context, asg *routing.Assignment) func(limit int) ([][]byte, error) {
	if len(l.leaf.Joins) == 0 {
		return nil
	}
	return func(limit int) ([][]byte, error) {
		var out [][]byte
		for i := range l.leaf.Joins {
			if l.leaf.Joins[i].From != nil {
				out = append(out, nil) // this build side arrives from other servers
				continue
			}
			raw, err := l.encodeBuildSide(ctx, asg, i)
			if err != nil {
				return nil, err
			}
			if limit -= len(raw); limit < 0 {
				err := sqlerr.New(sqlerr.ConfigLimitExceeded, "the build side of the join with %q is too large to send to the servers", l.leaf.Table.Name).
					WithHint("Use SET leaf_joins = off to run the join on the broker.")
				err.Err = plan.ErrSideTooLarge
				return nil, err
			}
			out = append(out, raw)
		}
		return out, nil
	}
}

// encodeBuildSide encodes the rows of build side i that may match rows in the segments of asg.
func (l *leafRun) encodeBuildSide(ctx *fn.Context, asg *routing.Assignment, i int) ([]byte, error) {
	t := l.leaf.Joins[i].Table
	rows := t.Rows()
	if !asg.Buckets.Empty() && l.buildBuckets(i) != nil {
		keep := []uint32{}
		for row, b := range l.buildBuckets(i) {
			if asg.Buckets.Has(b) {
				keep = append(keep, uint32(row))
			}
		}
		return batchcodec.Encode(reduce.Take(rows, keep))
	}
	if keep, ok := filterBuildRows(t, l.spansOfKeys(ctx, asg, &l.leaf.Joins[i])); ok {
		return batchcodec.Encode(reduce.Take(rows, keep))
	}
	return l.sides.whole(l.leaf, i)
}

// spansOfKeys returns, for each join key column, the sorted disjoint ranges of its values in one
// server's assigned segments, or nil if they are unknown. The segments' min/max statistics do not
// apply to temporal tables, whose periods are computed at query time.
func (l *leafRun) spansOfKeys(ctx *fn.Context, asg *routing.Assignment, j *plan.LeafJoin) [][]plan.Interval {
	if j.NullAware || asg.Uncommitted || len(asg.Consuming) > 0 || l.leaf.Temporal != nil {
		return nil
	}
	out := make([][]plan.Interval, len(j.Keys))
	for k, e := range j.Keys {
		c, ok := e.(*plan.ColRef)
		if !ok || l.leaf.Cols[c.Index].ID == 0 || !isIntegerExpr(e) {
			continue
		}
		if l.sharedOnly != nil && l.sharedOnly.col == c.Index {
			out[k] = l.sharedOnly.shared
			continue
		}
		if found := l.src.router.Spans(ctx, l.src.st, l.leaf, &l.leaf.Cols[c.Index], []routing.Assignment{*asg}); len(found) == len(asg.Segments) {
			out[k] = mergeSpans(found)
		}
	}
	return out
}

// mergeSpans merges overlapping spans. It sorts spans in place.
func mergeSpans(spans []routing.Span) (out []plan.Interval) {
	slices.SortFunc(spans, func(a, b routing.Span) int { return cmp.Compare(a.Min, b.Min) })
	for _, s := range spans {
		if n := len(out); n > 0 && s.Min <= out[n-1].Max {
			out[n-1].Max = max(out[n-1].Max, s.Max)
		} else {
			out = append(out, plan.Interval{Min: s.Min, Max: s.Max})
		}
	}
	return out
}

// maxFilteredFraction limits when a build side is filtered for each server. If more than this
// fraction of the rows would remain, the cached encoding of all rows is sent instead.
const maxFilteredFraction = 0.8

// filterBuildRows returns the build rows whose keys are within spans. It returns false if filtering
// is impossible or removes too few rows.
func filterBuildRows(t *join.Table, spans [][]plan.Interval) ([]uint32, bool) {
	rows := t.Rows()
	var keep []uint32
	known := false
	for k, of := range spans {
		v := rows.Cols[t.Keys()[k]]
		if kind := v.Kind(); of == nil || kind != schema.KindInt32 && kind != schema.KindInt64 {
			continue
		}
		if !known {
			keep = make([]uint32, rows.N)
			for i := range keep {
				keep[i] = uint32(i)
			}
		}
		known = true
		keep = exchange.FilterRanges(v, keep, of)
	}
	return keep, known && float64(len(keep)) <= maxFilteredFraction*float64(rows.N)
}
