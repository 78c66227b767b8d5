package window

import (
	"github.com/alluviumdb/alluvium/internal/column"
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
	m := frameAggregator{run: r, f: f, args: args, out: column.New(r.Type, f.n)}
	switch {
	case total <= f.n*shortFrame, r.Agg.OrderSensitive() && !grows:
		return m.out, m.all()
	case grows:
		return m.out, m.growing()
	}
	return m.out, m.segmentTree()
}

// frameAggregator appends the results of an aggregation over frames to out.
type frameAggregator struct {
	*run
	f    *frames
	args []*column.Vector
	out  *column.Vector
	part rowSelection
}

// rowSelection is the input of one accumulator update: rows[i], an input row or a partial aggregate
// state, is to be added to the accumulator group groups[i].
type rowSelection struct {
	groups, rows []uint32
	vecs         []*column.Vector
}

func (p *rowSelection) reset() { p.groups, p.rows = p.groups[:0], p.rows[:0] }

func (p *rowSelection) add(group, from, to uint32) {
	for ; from < to; from++ {
		p.groups, p.rows = append(p.groups, group), append(p.rows, from)
	}
}

// take returns the picked rows of vectors.
func (p *rowSelection) take(from []*column.Vector) []*column.Vector {
	for len(p.vecs) < len(from) {
		p.vecs = append(p.vecs, &column.Vector{})
	}
	for i, v := range from {
		kernel.Gather(v, p.rows, p.vecs[i])
	}
	return p.vecs[:len(from)]
}

// checkLimits checks cancellation and memory.
func (m *frameAggregator) checkLimits(acc accum.Accumulator) error {
	if err := m.limits.Check(); err != nil {
		return err
	}
	return m.limits.CheckMemory(acc.Bytes() + 2*m.out.MemoryBytes())
}

// all aggregates each frame from scratch, without sharing work between frames.
func (m *frameAggregator) all() error {
	for from := 0; from < m.f.n; {
		to, rows := from, 0
		for to < m.f.n && (to == from || rows+m.f.rows(to) <= partRows) {
			rows += m.f.rows(to)
			to++
		}
		m.part.reset()
		for i := from; i < to; i++ {
			for _, s := range m.f.spans {
				m.part.add(uint32(i-from), s.lo[i], s.hi[i])
			}
		}
		acc := m.Agg.New()
		acc.Grow(to - from)
		if len(m.part.rows) > 0 {
			if err := acc.Update(m.part.groups, len(m.part.rows), m.part.take(m.args)); err != nil {
				return err
			}
		}
		if err := m.checkLimits(acc); err != nil {
			return err
		}
		if err := acc.Final(0, to-from, m.out); err != nil {
			return err
		}
		from = to
	}
	return nil
}

// growing aggregates incrementally, restarting whenever the frame start moves.
func (m *frameAggregator) growing() error {
	s := m.f.spans[0]
	var acc accum.Accumulator
	at, since := uint32(0), 0
	vecs := make([]*column.Vector, len(m.args))
	for i := range m.f.n {
		if acc == nil || s.lo[i] != s.lo[i-1] {
			acc = m.Agg.New()
			acc.Grow(1)
			at = s.lo[i]
		}
		if n := int(s.hi[i] - at); n > 0 {
			for k, v := range m.args {
				vecs[k] = v.Slice(int(at), int(s.hi[i]))
			}
			if err := acc.Update(nil, n, vecs); err != nil {
				return err
			}
			at = s.hi[i]
		}
		if since++; since == 1024 {
			since = 0
			if err := m.checkLimits(acc); err != nil {
				return err
			}
		}
		if err := acc.Final(0, 1, m.out); err != nil {
			return err
		}
	}
	return nil
}
