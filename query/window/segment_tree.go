package window

import "github.com/alluviumdb/alluvium/internal/column"

// blockRows is the fanout of the segment tree.
const blockRows = 16

// segmentTree aggregates each frame from a tree of partial states, in time logarithmic in the frame
// size (Leis et al., "Efficient Processing of Window Functions in Analytical SQL Queries", 2015).
func (fa *frameAggregator) segmentTree() error {
	levels, err := fa.levels()
	if err != nil {
		return err
	}
	const frames = 1024 // frames per step
	parts := make([]rowSelection, len(levels)+1)
	for from := 0; from < fa.f.n; from += frames {
		to := min(from+frames, fa.f.n)
		for k := range parts {
			parts[k].reset()
		}
		for i := from; i < to; i++ {
			for _, s := range fa.f.spans {
				cover(parts, uint32(i-from), s.lo[i], s.hi[i])
			}
		}
		acc := fa.Agg.New()
		acc.Grow(to - from)
		if s := &parts[0]; len(s.rows) > 0 {
			if err := acc.Update(s.groups, len(s.rows), s.take(fa.args)); err != nil {
				return err
			}
		}
		for k, states := range levels {
			if s := &parts[k+1]; len(s.rows) > 0 {
				if err := acc.Merge(s.groups, len(s.rows), s.take(states)); err != nil {
					return err
				}
			}
		}
		if err := fa.checkLimits(acc); err != nil {
			return err
		}
		if err := fa.Agg.Final(acc, 0, to-from, fa.out, fa.aggLimits()); err != nil {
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
func (fa *frameAggregator) levels() ([][]*column.Vector, error) {
	var levels [][]*column.Vector
	n := fa.args[0].N
	for n > blockRows {
		blocks := (n + blockRows - 1) / blockRows
		groups := make([]uint32, n)
		for i := range groups {
			groups[i] = uint32(i / blockRows)
		}
		acc := fa.Agg.New()
		acc.Grow(blocks)
		var err error
		if len(levels) == 0 {
			err = acc.Update(groups, n, fa.args)
		} else {
			err = acc.Merge(groups, n, levels[len(levels)-1])
		}
		if err != nil {
			return nil, err
		}
		if err := fa.checkLimits(acc); err != nil {
			return nil, err
		}
		states := fa.Agg.NewStates()
		if err := acc.State(0, blocks, states); err != nil {
			return nil, err
		}
		levels = append(levels, states)
		n = blocks
	}
	return levels, nil
}
