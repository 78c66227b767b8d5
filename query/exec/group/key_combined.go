package group

import (
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// minCombinedRows is the number of build rows above which combineStrings replaces a join's grouped
// string columns with a build row index. Such columns are too large for a shared dictionary, so
// each worker would otherwise hash and copy the strings.
const minCombinedRows = 16 * mergedValues

// combineStrings replaces the grouped string columns of a large build side, such as first and last
// name, with one key: the first build row that has the same values.
func (rk *buildRowKeys) combineStrings(j int, groupBy []plan.Expr) {
	inp := rk.op.inp
	rows := inp.Leaf.Joins[j].Table.Rows()
	// Only inner joins qualify. In a left join, unmatched rows would have to share a group with
	// build rows whose strings are all NULL.
	if _, done := rk.keyOf[j]; done || inp.Leaf.Joins[j].Kind != plan.JoinInner || rows.N <= minCombinedRows && !inp.force || rows.N > maxDependencyRows {
		return
	}
	var cols []int
	var values []*column.Vector
	for _, e := range groupBy {
		if c, ok := e.(*plan.ColRef); ok && int(inp.Leaf.Cols[c.Index].Join) == j+1 && kernel.IsBytewise(c.Typ) {
			cols, values = append(cols, c.Index), append(values, rows.Cols[inp.Leaf.Cols[c.Index].BuildCol])
		}
	}
	if len(cols) < 2 || rows.N == 0 || !inp.force && mostlyRepeats(values) || inp.Mem.Reserve(32*int64(rows.N)) != nil {
		return
	}
	for _, c := range cols {
		rk.dependent[c] = true
	}
	rk.keyOf[j] = len(rk.op.Keys)
	rk.op.Keys = append(rk.op.Keys, &Key{Type: schema.Int32, side: j + 1, sideRows: rows.N, classes: classesOf(firstEqualRows(values, rows.N))})
}

// mostlyRepeats reports whether the first rows of cols have so few distinct values that encoding
// them on demand is cheap.
func mostlyRepeats(cols []*column.Vector) bool {
	distinct := 0
	for i, first := range firstEqualRows(cols, mergedValues) {
		if int(first) == i {
			distinct++
		}
	}
	return distinct < mergedValues/2
}

// firstEqualRows returns, for each of the first n rows of cols, the first row that equals it. NULLs
// are equal.
func firstEqualRows(cols []*column.Vector, n int) []uint32 {
	hashes, first := make([]uint64, n), make([]uint32, n)
	for _, v := range cols {
		kernel.HashRows(hashes, v, 0)
	}
	equal := func(a, b int) bool {
		return hashes[a] == hashes[b] && !slices.ContainsFunc(cols, func(v *column.Vector) bool { return !kernel.SameKey(v, a, v, b) })
	}
	// slots is a linear-probing hash table. Each slot holds a row index plus one, or 0 if it is
	// empty.
	slots := make([]uint32, 2<<bits.Len(uint(n)))
	mask := uint64(len(slots) - 1)
	for i, h := range hashes {
		at := h >> 32 & mask
		for slots[at] != 0 && !equal(int(slots[at]-1), i) {
			at = (at + 1) & mask
		}
		if slots[at] == 0 {
			slots[at] = uint32(i + 1)
		}
		first[i] = slots[at] - 1
	}
	return first
}
