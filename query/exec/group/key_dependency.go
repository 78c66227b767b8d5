package group

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/join"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// maxDependencyRows is the largest build side that is checked for functional dependencies.
const maxDependencyRows = 1 << 18

// findDependencies detects grouped build-side columns that functionally depend on a grouped integer
// column, such as name and address on the customer ID in a build side of orders. They are replaced
// by one key, the first build row with that ID, which avoids hashing strings.
func (rk *buildRowKeys) findDependencies(j int, groupBy []plan.Expr) {
	t := rk.op.inp.Leaf.Joins[j].Table
	var cols []int // GROUP BY columns from this build side, as indexes into Leaf.Cols
	for _, e := range groupBy {
		if c, ok := e.(*plan.ColRef); ok && int(rk.op.inp.Leaf.Cols[c.Index].Join) == j+1 && kernel.EqualImpliesIdentical(c.Typ) {
			cols = append(cols, c.Index)
		}
	}
	rows := t.Rows()
	if len(cols) < 2 || rows.N == 0 || rows.N > maxDependencyRows || rk.op.inp.Mem.Reserve(join.MaxBuildBytes(rows.N)+8*int64(rows.N)) != nil {
		return
	}
	of := func(c int) *column.Vector { return rows.Cols[rk.op.inp.Leaf.Cols[c].BuildCol] }
	for _, c := range cols {
		v := of(c)
		if k := v.Kind(); k != schema.KindInt32 && k != schema.KindInt64 || v.HasNulls() {
			// The column must not have NULLs, because a NULL would have to share a group with the
			// unmatched rows of an outer join.
			continue
		}
		first := make([]uint32, rows.N)
		join.Build(&column.Batch{N: rows.N, Cols: []*column.Vector{v}}, []int{0}).First([]*column.Vector{v}, first)
		same := 0
		for _, o := range cols {
			if rk.dependent[o] = sameAsFirst(of(o), first); rk.dependent[o] {
				same++
			}
		}
		if same > 1 {
			rk.keyOf[j] = len(rk.op.Keys)
			rk.op.Keys = append(rk.op.Keys, &Key{Type: schema.Int32, side: j + 1, sideRows: rows.N, classes: classesOf(first)})
			return
		}
		for _, o := range cols {
			delete(rk.dependent, o)
		}
	}
}

// sameAsFirst reports whether v[i] equals v[first[i]] for all i.
func sameAsFirst(v *column.Vector, first []uint32) bool {
	text := v.Kind() == schema.KindBytes && !v.HasNulls() && !v.Const
	for i, r := range first {
		switch {
		case int(r) == i:
		case text:
			if !bytes.Equal(v.Bytes(i), v.Bytes(int(r))) {
				return false
			}
		case kernel.CompareRows(v, i, v, int(r)) != 0:
			return false
		}
	}
	return true
}

// classesOf builds Key.classes. first[i] is the first build row in the same group as row i, and
// that index plus one becomes the key code of row i. An extra last entry is the code for probe rows
// without a match.
func classesOf(first []uint32) []uint32 {
	out := make([]uint32, len(first)+1)
	for i, r := range first {
		out[i] = r + 1
	}
	out[len(first)] = uint32(len(first)) + 1
	return out
}
