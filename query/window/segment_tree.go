package window

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
)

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
	for from, to := 0, 0; from < fa.f.n; from = to {
		to = min(from+frames, from+fa.step, fa.f.n)
		for k := range parts {
			parts[k].reset()
		}
		for i := from; i < to; i++ {
			for _, s := range fa.f.spans {
				cover(parts, uint32(i-from), s.lo[i], s.hi[i])
			}
		}
		acc := fa.newAccumulator()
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
		if err := fa.endStep(acc, to-from); err != nil {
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
	below := &column.Batch{N: fa.args[0].N, Cols: fa.args}
	for below.N > blockRows {
		level := &column.Batch{Cols: fa.Agg.NewStates()}
		for from := 0; from < below.N; from = level.N * blockRows {
			if err := fa.appendNodes(level, below.Slice(from, min(from+fa.step*blockRows, below.N)), len(levels) > 0); err != nil {
				return nil, err
			}
		}
		levels, below = append(levels, level.Cols), level
	}
	return levels, nil
}

// appendNodes appends one state to level for each block of children, which are rows or states.
func (fa *frameAggregator) appendNodes(level, children *column.Batch, areStates bool) (err error) {
	blocks, groups := (children.N+blockRows-1)/blockRows, make([]uint32, children.N)
	for i := range groups {
		groups[i] = uint32(i / blockRows)
	}
	acc := fa.newAccumulator()
	if acc.Grow(blocks); areStates {
		err = acc.Merge(groups, children.N, children.Cols)
	} else {
		err = acc.Update(groups, children.N, children.Cols)
	}
	if err := cmp.Or(err, fa.endStep(acc, blocks), fa.limits.CheckMemory(column.MemoryBytes(level.Cols))); err != nil {
		return err
	}
	level.N += blocks
	return acc.State(0, blocks, level.Cols)
}
