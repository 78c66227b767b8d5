package window

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
)

const (
	// partRows is the target number of rows per Update call.
	partRows = 1 << 15
	// shortFrame is the average frame size up to which frames are aggregated naively.
	shortFrame = 24
)

// genericAggregate evaluates any aggregate through its Accumulator: naively for short frames,
// incrementally for growing frames, and otherwise with a segment tree. Order-sensitive aggregates
// cannot use the tree.
func genericAggregate(r *run, f *frames, args []*column.Vector) (*column.Vector, error) {
	total, grows := 0, len(f.spans) == 1
	for i := range f.n {
		total += f.rows(i)
		if grows && i > 0 {
			s := f.spans[0]
			grows = s.lo[i] == s.lo[i-1] || s.lo[i] >= s.hi[i-1]
		}
	}
	fa := frameAggregator{run: r, f: f, args: args, out: r.emptyResult(f.n), step: firstStep}
	switch {
	case total <= f.n*shortFrame, !grows && (r.Agg.OrderSensitive() || r.Agg.SortsRows()):
		return fa.out, fa.all()
	case grows:
		return fa.out, fa.growing()
	}
	return fa.out, fa.segmentTree()
}

// frameAggregator appends the results of an aggregation over frames to out.
type frameAggregator struct {
	*run
	f    *frames
	args []*column.Vector
	out  *column.Vector
	part rowSelection
	step int // the most groups that the next accumulator may have
}

// The size of a state is known only afterwards, and can be a megabyte. Accumulators therefore start with
// firstStep groups, and grow towards stepBytes.
const firstStep, stepBytes = 16, 8 << 20

// newAccumulator returns the accumulator for one step. It checks the limits while it grows, because the groups of
// earlier steps may have been much smaller.
func (fa *frameAggregator) newAccumulator() accum.Accumulator {
	return fa.Agg.NewBounded(func(bytes int64) error { return cmp.Or(fa.limits.Check(), fa.limits.CheckMemory(bytes)) })
}

// endStep checks the limits, and chooses the next step from an accumulator with the given number of groups.
func (fa *frameAggregator) endStep(acc accum.Accumulator, groups int) error {
	fa.step = min(4*fa.step, partRows, 1+int(stepBytes*int64(groups)/(1+acc.Bytes())))
	return fa.checkLimits(acc)
}

// rowSelection is the input of one accumulator update: rows[i], an input row or a partial aggregate
// state, is to be added to the accumulator group groups[i].
type rowSelection struct {
	groups, rows []uint32
	vecs         []*column.Vector
}

func (s *rowSelection) reset() { s.groups, s.rows = s.groups[:0], s.rows[:0] }

func (s *rowSelection) add(group, from, to uint32) {
	for ; from < to; from++ {
		s.groups, s.rows = append(s.groups, group), append(s.rows, from)
	}
}

// take returns the picked rows of vectors.
func (s *rowSelection) take(from []*column.Vector) []*column.Vector {
	for len(s.vecs) < len(from) {
		s.vecs = append(s.vecs, &column.Vector{})
	}
	for i, v := range from {
		kernel.Gather(v, s.rows, s.vecs[i])
	}
	return s.vecs[:len(from)]
}

// checkLimits checks cancellation and memory.
func (fa *frameAggregator) checkLimits(acc accum.Accumulator) error {
	if err := fa.limits.Check(); err != nil {
		return err
	}
	return fa.limits.CheckMemory(acc.Bytes() + 2*fa.out.MemoryBytes())
}

// all aggregates each frame from scratch, without sharing work between frames.
func (fa *frameAggregator) all() error {
	for from := 0; from < fa.f.n; {
		to, rows := from, 0
		for to < min(fa.f.n, from+fa.step) && (to == from || rows+fa.f.rows(to) <= partRows) {
			rows += fa.f.rows(to)
			to++
		}
		fa.part.reset()
		for i := from; i < to; i++ {
			for _, s := range fa.f.spans {
				fa.part.add(uint32(i-from), s.lo[i], s.hi[i])
			}
		}
		acc := fa.newAccumulator()
		acc.Grow(to - from)
		if len(fa.part.rows) > 0 {
			if err := acc.Update(fa.part.groups, len(fa.part.rows), fa.part.take(fa.args)); err != nil {
				return err
			}
		}
		if err := fa.endStep(acc, to-from); err != nil {
			return err
		}
		if err := fa.Agg.Final(acc, 0, to-from, fa.out, fa.aggLimits()); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// growing aggregates incrementally, restarting whenever the frame start moves.
func (fa *frameAggregator) growing() error {
	s := fa.f.spans[0]
	var acc accum.Accumulator
	at, since := uint32(0), 0
	vecs, limits := make([]*column.Vector, len(fa.args)), fa.aggLimits()
	for i := range fa.f.n {
		if acc == nil || s.lo[i] != s.lo[i-1] {
			acc = fa.Agg.New()
			acc.Grow(1)
			at = s.lo[i]
		}
		if n := int(s.hi[i] - at); n > 0 {
			for k, v := range fa.args {
				vecs[k] = v.Slice(int(at), int(s.hi[i]))
			}
			if err := agg.Update(acc, nil, n, vecs, limits); err != nil {
				return err
			}
			at = s.hi[i]
		}
		if since++; since == 1024 {
			since = 0
			if err := fa.checkLimits(acc); err != nil {
				return err
			}
		}
		if err := fa.Agg.Final(acc, 0, 1, fa.out, limits); err != nil {
			return err
		}
	}
	return nil
}
