package group

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/exec/scan"
)

// stored returns the aggregate's precomputed states in seg, or nil.
func (a *aggState) stored(seg *scan.Segment) *scan.Stored {
	if seg.Stored == nil || len(seg.Stored[a.call.index].Terms) == 0 {
		return nil
	}
	return &seg.Stored[a.call.index]
}

// foldStates merges the pre-aggregated states of a chunk of star-tree records into their groups.
func (a *aggState) foldStates(groups []uint32, c *scan.Chunk) error {
	for _, term := range a.tree.Terms {
		for len(a.states) < len(term.Cols) {
			a.states = append(a.states, &column.Vector{})
		}
		for k, col := range term.Cols {
			var err error
			if c.Docs == nil {
				err = col.Read(c.From, c.N, a.states[k])
			} else {
				err = col.Gather(c.Docs, a.states[k])
			}
			if err != nil {
				return fmt.Errorf("star-tree: %w", err)
			}
		}
		if term.Negate {
			negateSums(a.states[0])
		}
		if err := agg.Merge(a.acc, groups, c.N, a.states[:len(term.Cols)], a.limits); err != nil {
			return fmt.Errorf("star-tree: %w", err)
		}
	}
	return nil
}

// negateSums negates integer sums.
func negateSums(v *column.Vector) {
	switch v.Kind() {
	case schema.KindInt64:
		for i, x := range v.Int64s[:v.N] {
			v.Int64s[i] = -x
		}
	case schema.KindDecimal:
		for i := range v.Decimals[:v.N] {
			v.Decimals[i].Coef = v.Decimals[i].Coef.Neg()
		}
	}
}
