package window

import "github.com/alluviumdb/alluvium/internal/column"

// blockRows is the fanout of the segment tree.
const blockRows = 16

// segmentTree aggregates each frame from a tree of partial states, in time logarithmic in the frame
// size (Leis et al., "Efficient Processing of Window Functions in Analytical SQL Queries", 2015).
func (m *frameAggregator) segmentTree() error {
	levels, err := m.levels()
	if err != nil {
		return err
	}
	const frames = 1024 // frames per step
	parts := make([]rowSelection, len(levels)+1)
	for from := 0; from < m.f.n; from += frames {
		to := min(from+frames, m.f.n)
		for k := range parts {
			parts[k].reset()
		}
		for i := from; i < to; i++ {
			for _, s := range m.f.spans {
				cover(parts, uint32(i-from), s.lo[i], s.hi[i])
			}
		}
		acc := m.Agg.New()
		acc.Grow(to - from)
		if p := &parts[0]; len(p.rows) > 0 {
			if err := acc.Update(p.groups, len(p.rows), p.take(m.args)); err != nil {
				return err
			}
		}
		for k, states := range levels {
			if p := &parts[k+1]; len(p.rows) > 0 {
				if err := acc.Merge(p.groups, len(p.rows), p.take(states)); err != nil {
					return err
				}
			}
		}
		if err := m.checkLimits(acc); err != nil {
			return err
		}
		if err := acc.Final(0, to-from, m.out); err != nil {
			return err
		}
	}
	return nil
}

// cover adds the tree nodes that exactly cover [lo, hi) to parts, which has one entry per level.
func cover(parts []rowSelection, group, lo, hi uint32) {
	for k := range parts {
		first, last := (lo+blockRows-1)/blockRows, hi/blockRows
		if k == len(parts)-1 || first >= last {
			parts[k].add(group, lo, hi)
			return
		}
		parts[k].add(group, lo, first*blockRows)
		parts[k].add(group, last*blockRows, hi)
		lo, hi = first, last
	}
}

// levels builds the segment tree, lowest level first.
func (m *frameAggregator) levels() ([][]*column.Vector, error) {
	var levels [][]*column.Vector
	n := m.args[0].N
	for n > blockRows {
		blocks := (n + blockRows - 1) / blockRows
		groups := make([]uint32, n)
		for i := range groups {
			groups[i] = uint32(i / blockRows)
		}
		acc := m.Agg.New()
		acc.Grow(blocks)
		var err error
		if len(levels) == 0 {
			err = acc.Update(groups, n, m.args)
		} else {
			err = acc.Merge(groups, n, levels[len(levels)-1])
		}
		if err != nil {
			return nil, err
		}
		if err := m.checkLimits(acc); err != nil {
			return nil, err
		}
		states := m.Agg.NewStates()
		if err := acc.State(0, blocks, states); err != nil {
			return nil, err
		}
		levels = append(levels, states)
		n = blocks
	}
	return levels, nil
}
