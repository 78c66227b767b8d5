package reduce

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// SortKey orders rows by one of their columns.
type SortKey struct {
	Col        int
	Desc       bool
	NullsFirst bool
}

// compareRows orders row i of a and row j of b by keys.
func compareRows(a *column.Batch, i int, b *column.Batch, j int, keys []SortKey) int {
	for _, k := range keys {
		x, y := a.Cols[k.Col], b.Cols[k.Col]
		c, reversed := kernel.CompareRows(x, i, y, j), k.Desc
		if c == 0 {
			x.AbortIfCanceled() // thousands of keys can share one wide column
			continue
		}
		if x.IsNull(i) || y.IsNull(j) {
			reversed = k.NullsFirst
		}
		if reversed {
			return -c
		}
		return c
	}
	return 0
}

// Take returns the rows of b at the given positions, in that order.
func Take(b *column.Batch, pos []uint32) *column.Batch {
	out := &column.Batch{N: len(pos)}
	for _, v := range b.Cols {
		dst := &column.Vector{}
		kernel.Gather(v, pos, dst)
		out.Cols = append(out.Cols, dst)
	}
	return out
}

// Concat returns the rows of all batches, which have the same columns; nil for
// no batches.
func Concat(batches []*column.Batch) *column.Batch {
	if len(batches) == 0 {
		return nil
	}
	out := &column.Batch{}
	rows := 0
	for _, b := range batches {
		rows += b.N
	}
	for k, v := range batches[0].Cols {
		dst := column.New(v.Type, rows)
		dst.Inherit(v)
		dst.Grow(0, textBytes(batches, k))
		out.Cols = append(out.Cols, dst)
	}
	for _, b := range batches {
		for k, v := range b.Cols {
			kernel.Concat(out.Cols[k], v)
		}
		out.N += b.N
	}
	return out
}

// textBytes returns the total string bytes of column k.
func textBytes(batches []*column.Batch, k int) int {
	n := 0
	for _, b := range batches {
		n += b.Cols[k].DataBytes()
	}
	return n
}
