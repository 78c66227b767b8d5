package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// CodeRequest allows one execution of a leaf to return a string column as dictionary codes.
type CodeRequest struct {
	Column int // index in Leaf.Output, or in Leaf.GroupBy if the leaf returns partial groups
	// The execution encodes the column only if it expects at least MinRepeats rows for each value, no
	// value is longer than MaxValueBytes, and the dictionary has at most MaxBytes.
	MinRepeats              float64
	MaxValueBytes, MaxBytes int64
	// Dictionary is set before the first batch if the column is encoded. The column then has the type int32 in
	// all batches, and keeps its NULLs. The dictionary is sorted and read-only, has no NULL, and does not
	// reference the memory of segments.
	Dictionary *column.Vector
}

// Accepts reports whether the strings of a dictionary are within the size limits of r.
func (r *CodeRequest) Accepts(values *column.Vector) bool {
	for i := range values.N {
		if int64(values.Offsets[i+1]-values.Offsets[i]) > r.MaxValueBytes {
			return false
		}
	}
	return values.MemoryBytes() <= r.MaxBytes
}

// maxUncodedLimit is the largest top-N that gains nothing from codes, because it rejects most rows at once.
const maxUncodedLimit = 4096

// ComparedStrings returns the string columns of its input that a Sort, a Window or a MergeAgg uses only as keys.
// The operator can work on their order-preserving codes instead. The result is nil for other operators.
func ComparedStrings(n Node) []int {
	var keys, others []Expr
	addKeys := func(order []SortKey) {
		for _, k := range order {
			keys = append(keys, k.Expr)
		}
	}
	switch n := n.(type) {
	case *Sort:
		if n.Limit < 0 || n.Limit > maxUncodedLimit {
			addKeys(n.Keys)
		}
	case *MergeAgg:
		if n.Groups > 1 && n.GroupingSets == nil { // a sender has each value of a single key only once
			keys = ColumnRefs(n.Input)[:n.Groups]
		}
	case *Window:
		for _, c := range n.Calls {
			keys = append(keys, c.PartitionBy...)
			addKeys(c.OrderBy)
			c.PartitionBy, c.OrderBy = nil, nil
			c.EachExpr(func(e Expr) { others = append(others, e) })
		}
	}
	var cols []int
	for _, e := range keys {
		if ref, ok := e.(*ColRef); !ok {
			others = append(others, e)
		} else if kernel.IsBytewise(ref.Typ) && !slices.Contains(cols, ref.Index) {
			cols = append(cols, ref.Index)
		}
	}
	return slices.DeleteFunc(cols, func(col int) bool {
		return slices.ContainsFunc(others, func(e Expr) bool { return MayReadColumn(e, col) })
	})
}

// MayReadColumn reports whether e references a column of its input, or has a subquery, which can read any.
func MayReadColumn(e Expr, col int) bool {
	return Contains(e, func(x Expr) bool {
		ref, isColumn := x.(*ColRef)
		_, isSubquery := x.(*Subquery)
		return isSubquery || isColumn && ref.Index == col
	})
}
