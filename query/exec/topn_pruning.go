package exec

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// waveSegment is a segment that has not been scanned yet.
type waveSegment struct {
	seg segment.Segment
	// best is the segment's minimum of the first sort key, or its maximum for DESC, if known.
	best  int64
	known bool
}

// runWaves scans segments in order of their best first key, in batches (waves) of doubling size,
// and prunes segments that cannot enter the top N. A query for the latest rows thus reads few
// segments, while a full scan soon reaches full parallelism.
func (op *topN) runWaves(segs []segment.Segment) error {
	left := op.sortSegments(segs)
	for n := 1; len(left) > 0; n = min(2*n, len(segs)) {
		left = op.pruneSegments(left)
		next := make([]segment.Segment, min(n, len(left)))
		for i := range next {
			next[i] = left[i].seg
		}
		next = next[:op.q.remote.wave(next, n)]
		left = left[len(next):]
		if err := op.q.readWave(next); err != nil {
			return err
		}
	}
	return nil
}

// sortSegments sorts the segments by the minimum of the first sort key, or by its maximum for DESC, so
// that the most promising come first. Segments with unknown bounds precede all others.
func (op *topN) sortSegments(segs []segment.Segment) []waveSegment {
	out := make([]waveSegment, len(segs))
	for i, s := range segs {
		out[i].seg = s
		out[i].best, out[i].known = op.bestOf(s)
	}
	desc := op.order[0].Desc
	slices.SortStableFunc(out, func(a, b waveSegment) int {
		switch {
		case !a.known || !b.known:
			return b2i(a.known) - b2i(b.known)
		case desc:
			return cmp.Compare(b.best, a.best)
		}
		return cmp.Compare(a.best, b.best)
	})
	return out
}

// bestOf returns a segment's minimum of the first sort key, or its maximum for DESC. The key must
// be an integer column without NULLs.
func (op *topN) bestOf(seg segment.Segment) (int64, bool) {
	key := op.order[0].Expr
	if p := op.q.SubColumns(seg); p != nil {
		key = p.Exprs[op.keys[0]]
	}
	ref, ok := key.(*plan.ColRef)
	if !ok {
		return 0, false
	}
	c := &op.q.LeafFor(seg).Cols[ref.Index]
	if c.Pseudo != "" || !isInteger(c.Type.Kind()) {
		return 0, false
	}
	cm := op.q.MetadataFor(seg).Column(c.ID)
	if cm == nil || !cm.HasRange || cm.Nulls > 0 || !scan.SameValues(cm.Type, c.Type) {
		return 0, false
	}
	if op.order[0].Desc {
		return cm.Max.I, true
	}
	return cm.Min.I, true
}

// pruneSegments removes the segments that cannot contribute to the result, because some worker already
// has N rows at least as good as any of their rows.
func (op *topN) pruneSegments(left []waveSegment) []waveSegment {
	return slices.DeleteFunc(left, func(w waveSegment) bool {
		if !w.known || !op.beaten(w.best) {
			return false
		}
		op.q.countUnread(w.seg, "pruned by order")
		return true
	})
}

func (op *topN) beaten(best int64) bool {
	for _, w := range op.q.workers {
		if w != nil && w.sink.(*topSink).beats(best) {
			return true
		}
	}
	return false
}
