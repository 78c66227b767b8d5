package scan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// measuredLists returns the array columns of which e needs only the lengths.
func measuredLists(e plan.Expr) []int {
	var measured, read []int
	plan.Walk(e, func(x plan.Expr) bool {
		if call, ok := x.(*plan.Call); ok && isListLength(call) {
			if ref, ok := call.Args[0].(*plan.ColRef); ok {
				measured = append(measured, ref.Index)
				return false
			}
		}
		if ref, ok := x.(*plan.ColRef); ok && ref.Typ.List {
			read = append(read, ref.Index)
		}
		return true
	})
	return slices.DeleteFunc(measured, func(col int) bool { return slices.Contains(read, col) })
}

func isListLength(call *plan.Call) bool {
	if call.Fn.Name == "array_length" && len(call.Args) == 2 {
		dimension, ok := plan.ConstInt(call.Args[1])
		return ok && dimension == 1
	}
	return call.Fn.Name == "cardinality" && len(call.Args) == 1
}

// lengthReader holds the buffers of ColumnReader.readLengths.
type lengthReader struct {
	lists  column.Vector
	starts [ChunkRows + 1]int64
}

// readLengths returns lists that have the lengths of the chunk's lists, but only NULL elements. It returns
// nil if the segment cannot provide the lengths alone.
func (r *ColumnReader) readLengths(c *Chunk) *column.Vector {
	source, ok := r.c.Source.(segment.MultiValued)
	if !ok {
		return nil
	}
	elements := source.Elements()
	if elements == nil {
		return nil
	}
	if r.lengths == nil {
		r.lengths = &lengthReader{lists: column.Vector{Type: r.c.Type, Elems: column.NewConst(column.NullValue(r.c.Type.Elem()), 1)}}
	}
	r.entries += int64(c.N)
	v, starts := &r.lengths.lists, r.lengths.starts[:]
	offsets, total := append(v.Offsets[:0], 0), uint32(0)
	for i := 0; i < c.N; {
		// Read the starts of a range of documents that covers the rows [i, end).
		first, end := c.Doc(i), c.N
		if c.Docs != nil {
			end, _ = slices.BinarySearch(c.Docs[:c.N], first+ChunkRows)
		}
		elements.Starts(first, starts[:c.Doc(end-1)-first+2])
		for ; i < end; i++ {
			at := c.Doc(i) - first
			total += uint32(starts[at+1] - starts[at])
			offsets = append(offsets, total)
		}
	}
	v.N, v.Offsets, v.Nulls, v.Elems.N = c.N, offsets, r.ReadNulls(c), int(total)
	return v
}
