package exec

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// keyRange bounds the first sort key of some rows, if known is true. best is the bound that sorts first.
type keyRange struct {
	best, worst int64
	known       bool
}

func (op *topN) newKeyRange(lo, hi int64) keyRange {
	if op.order[0].Desc {
		return keyRange{hi, lo, true}
	}
	return keyRange{lo, hi, true}
}

// compareKeys compares two values of the first sort key in the order of the result.
func (op *topN) compareKeys(a, b int64) int {
	if op.order[0].Desc {
		return cmp.Compare(b, a)
	}
	return cmp.Compare(a, b)
}

// compareRanges orders the most promising ranges first. Unknown ranges precede all others.
func (op *topN) compareRanges(a, b keyRange) int {
	if !a.known || !b.known {
		return b2i(a.known) - b2i(b.known)
	}
	return op.compareKeys(a.best, b.best)
}

// contendersPerRow bounds the contenders of a top-N without a filter. Each range then has a row at its
// best value, so the first N ranges suffice. But each worker must fill its own heap before it skips any.
const contendersPerRow = 4

// contenders extends the first n of total ranges, which are ordered by compareRanges, by those that
// overlap them. The rows of the first n may not rule those out, so remote data is fetched for all at once.
func (op *topN) contenders(n, total int, rangeOf func(i int) keyRange) int {
	var worst int64
	known := 0
	for i := range total {
		switch r := rangeOf(i); {
		case !r.known: // can never be skipped
			continue
		case known == 0 || i < n && op.compareKeys(r.worst, worst) > 0:
			worst = r.worst
		case i >= n && (op.compareKeys(r.best, worst) >= 0 || op.q.Leaf.Filter == nil && known/contendersPerRow >= op.limit):
			return i
		}
		known++
	}
	return total
}

// waveSegment is a segment that has not been scanned yet.
type waveSegment struct {
	seg segment.Segment
	keyRange
}

// runWaves scans segments in order of their best first key, in batches (waves) of doubling size,
// and prunes segments that cannot enter the top N. A query for the latest rows thus reads few
// segments, while a full scan soon reaches full parallelism. A wave with remote segments costs round
// trips, so it also takes the segments that are likely to follow.
func (op *topN) runWaves(segs []segment.Segment) error {
	left := op.sortSegments(segs)
	for n := 1; len(left) > 0; n = min(2*n, len(segs)) {
		left = op.pruneSegments(left)
		if slices.ContainsFunc(left[:min(n, len(left))], func(w waveSegment) bool { return op.q.remote.reads(w.seg) }) {
			contenders := op.contenders(n, min(maxRemotePlanners, len(left)), func(i int) keyRange { return left[i].keyRange })
			n = max(n, contenders, op.q.minRemoteWave())
		}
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

// sortSegments sorts the segments by compareRanges.
func (op *topN) sortSegments(segs []segment.Segment) []waveSegment {
	out := make([]waveSegment, len(segs))
	for i, s := range segs {
		out[i] = waveSegment{s, op.rangeOfSegment(s)}
	}
	slices.SortStableFunc(out, func(a, b waveSegment) int { return op.compareRanges(a.keyRange, b.keyRange) })
	return out
}

// rangeOfSegment bounds the first sort key in a segment, if the key is an integer column without NULLs.
func (op *topN) rangeOfSegment(seg segment.Segment) keyRange {
	key := op.order[0].Expr
	if p := op.q.SubColumns(seg); p != nil {
		key = p.Exprs[op.keys[0]]
	}
	ref, ok := key.(*plan.ColRef)
	if !ok {
		return keyRange{}
	}
	c := &op.q.LeafFor(seg).Cols[ref.Index]
	if c.Pseudo != "" || c.Protected || !isInteger(c.Type.Kind()) {
		return keyRange{}
	}
	cm := op.q.MetadataFor(seg).Column(c.ID)
	if cm == nil || !cm.HasRange || cm.Nulls > 0 || !scan.SameValues(cm.Type, c.Type) {
		return keyRange{}
	}
	return op.newKeyRange(cm.Min.I, cm.Max.I)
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
