package executor

import (
	"cmp"
	"context"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/api/clusterview"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/pruning"
	"github.com/alluviumdb/alluvium/query/stats"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/server/segstore"
)

const (
	// firstWave is the number of segments in the first wave, which are all opened in one round trip.
	firstWave = segstore.ConcurrentOpens
	// waveGrowth is the factor by which each further wave raises the number of segments read.
	waveGrowth = 8
	// maxWaveLimit is the largest limit that is run in waves, because each wave may return that many rows.
	maxWaveLimit = 1 << 14
	// lowestRank is the rank of a NULL that sorts first, and the bound of a segment that cannot be ruled out.
	lowestRank = math.MinInt64
)

// limitWaves keeps a leaf with a limit from opening every closed segment, which costs a request to the deep
// store for each remote one. The leaf runs on the most promising segments first, and then on larger batches
// (waves) until no other segment can contribute. The broker combines the rows of the waves as it does those
// of several servers: it sorts and limits them again.
//
// The rank of a row is its first sort key, converted so that lower ranks come first in the result. Without
// ORDER BY, all rows have rank 0.
type limitWaves struct {
	leaf *plan.Leaf
	// key is the column of the first sort key, or nil. keyOutput is its position in the leaf's output.
	key       *plan.LeafCol
	keyOutput int
	// bounds holds a lower bound on the ranks in each segment. Like the segments, it is in ascending order.
	bounds []int64
	// returned holds the ranks of the keys that the waves have returned, except NULLs that sort last.
	returned []int64
}

// planWaves sorts segs into the order of their waves. It returns nil if the fragment must run on all its
// segments at once, or would not gain from waves.
func planWaves(st *clusterview.State, f *plan.Fragment, segs []segment.Segment) *limitWaves {
	if len(segs) <= firstWave || !allowsWaves(f) || !slices.ContainsFunc(segs, segstore.IsClosed) {
		return nil
	}
	t := st.Tables[f.Leaf.Table.ID]
	if t == nil || t.Def == nil || t.Def.Model().Versioned() { // versions are resolved across segments
		return nil
	}
	w := &limitWaves{leaf: f.Leaf}
	if len(f.Leaf.OrderBy) > 0 && !w.findKey() {
		return nil
	}
	w.sortSegments(t, segs)
	return w
}

// allowsWaves reports whether a fragment has a small limit, and nothing that works only in a single run of its leaf.
func allowsWaves(f *plan.Fragment) bool {
	l := f.Leaf
	return l != nil && l.Table != nil && !l.Aggregate && l.Limit >= 0 && l.Limit <= maxWaveLimit &&
		len(l.Joins) == 0 && f.Sends == nil && f.Inputs == nil
}

// findKey reports whether the first sort key is an output column that is stored as integers, such as a timestamp.
func (w *limitWaves) findKey() bool {
	ref, ok := w.leaf.OrderBy[0].Expr.(*plan.ColRef)
	if !ok {
		return false
	}
	w.key = &w.leaf.Cols[ref.Index]
	w.keyOutput = slices.IndexFunc(w.leaf.Output, func(e plan.Expr) bool { return plan.SameExpr(e, ref) })
	kind := w.key.Type.Kind()
	return w.keyOutput >= 0 && w.key.Pseudo == "" && !w.key.Protected && (kind == schema.KindInt32 || kind == schema.KindInt64)
}

// sortSegments sorts segs by their bounds. Among equals, open segments come first.
func (w *limitWaves) sortSegments(t *clusterview.Table, segs []segment.Segment) {
	type boundedSegment struct {
		seg   segment.Segment
		bound int64
		cost  int
	}
	all := make([]boundedSegment, len(segs))
	for i, seg := range segs {
		all[i] = boundedSegment{seg: seg, bound: w.boundOf(t, seg)}
		if segstore.IsClosed(seg) {
			all[i].cost = 1
		}
	}
	slices.SortFunc(all, func(a, b boundedSegment) int {
		return cmp.Or(cmp.Compare(a.bound, b.bound), cmp.Compare(a.cost, b.cost))
	})
	w.bounds = make([]int64, len(segs))
	for i, b := range all {
		segs[i], w.bounds[i] = b.seg, b.bound
	}
}

// boundOf returns a lower bound on the ranks of a segment's rows, from its statistics in the cluster state.
func (w *limitWaves) boundOf(t *clusterview.Table, seg segment.Segment) int64 {
	if w.key == nil {
		return 0
	}
	m := seg.Metadata()
	recorded, err := segment.DecodeStats(t.Segment(m.Name).GetColumnStats())
	if err != nil || m.Consuming { // a consuming replica may have rows past the recorded end
		return lowestRank
	}
	r := pruning.StatsRanges(recorded)(w.key)
	if !r.HasRange || r.Type != w.key.Type || r.HasNulls && w.leaf.OrderBy[0].NullsFirst {
		return lowestRank
	}
	return min(w.rankOf(r.Min.I), w.rankOf(r.Max.I))
}

func (w *limitWaves) rankOf(key int64) int64 {
	if w.leaf.OrderBy[0].Desc {
		return ^key // unlike negation, this cannot overflow
	}
	return key
}

// record notes the rows of a batch that a wave returns.
func (w *limitWaves) record(b *column.Batch) {
	for i := range b.N {
		if w.key == nil {
			w.returned = append(w.returned, 0)
		} else if keys := b.Cols[w.keyOutput]; !keys.IsNull(i) {
			w.returned = append(w.returned, w.rankOf(keys.Value(i).I))
		} else if w.leaf.OrderBy[0].NullsFirst {
			w.returned = append(w.returned, lowestRank)
		}
	}
}

// contenders returns the number of leading segments that the rows returned so far do not rule out.
func (w *limitWaves) contenders() int {
	limit := int(w.leaf.Limit)
	if limit == 0 {
		return 0
	}
	if len(w.returned) < limit {
		return len(w.bounds)
	}
	slices.Sort(w.returned)
	last, tiesMatter := w.returned[limit-1], len(w.leaf.OrderBy) > 1
	for i, bound := range w.bounds {
		if bound != lowestRank && (bound > last || bound == last && !tiesMatter) {
			return i
		}
	}
	return len(w.bounds)
}

// runWaves is like runSegments, but opens only the segments of the waves that it needs.
func (s *Service) runWaves(
	ctx context.Context, memory *resource.Account, f *plan.Fragment, w *limitWaves, segs []segment.Segment, emit func(*column.Batch) error,
) (total stats.Leaf, _ error) {
	done := 0
	defer func() { segstore.ReleaseAll(segs[done:]) }()
	unbounded, _ := slices.BinarySearch(w.bounds, lowestRank+1) // these are read in any case
	end := min(unbounded+firstWave, len(segs))
	for done < end {
		wave := segs[done:end]
		done = end
		st, err := s.runSegments(ctx, memory, f, wave, func(b *column.Batch) error {
			w.record(b)
			return emit(b)
		})
		if total.Merge(&st); err != nil {
			return total, err
		}
		end = min(done*waveGrowth, w.contenders())
	}
	for _, seg := range segs[done:] {
		total.SegmentsQueried++
		total.SegmentsPruned++
		total.TotalDocs += int64(seg.NumDocs())
	}
	return total, nil
}
