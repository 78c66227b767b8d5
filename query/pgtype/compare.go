package pgtype

import (
	"bytes"
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// CompareValues returns the three-way comparison of two non-NULL values of the same kind. Strings
// compare bytewise, NaN is greater than every number, and false is less than true.
func CompareValues(a, b column.Value) int {
	switch a.Type.Kind() {
	case schema.KindFloat32, schema.KindFloat64:
		return kernel.CompareFloats(a.F, b.F)
	case schema.KindDecimal:
		return column.CompareNumerics(a, b)
	case schema.KindInterval:
		return kernel.CompareIntervals(a.Iv, b.Iv)
	case schema.KindBytes:
		if a.Type.ID == schema.TypeChar || b.Type.ID == schema.TypeChar {
			return bytes.Compare(TrimBlanks(a.B), TrimBlanks(b.B))
		}
		return kernel.CompareBytes(a.Type, a.B, b.B)
	case schema.KindList:
		return compareListValues(a.List, b.List)
	}
	return cmp.Compare(a.I, b.I)
}

func compareListValues(a, b *column.Vector) int {
	for i := range min(a.N, b.N) {
		if c := kernel.CompareRows(a, i, b, i); c != 0 {
			return c
		}
	}
	return cmp.Compare(a.N, b.N)
}

// SameElement reports whether row i of a equals row j of b, treating NULLs as equal.
func SameElement(a *column.Vector, i int, b *column.Vector, j int) bool {
	return kernel.CompareRows(a, i, b, j) == 0
}
