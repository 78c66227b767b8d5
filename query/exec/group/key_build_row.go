package group

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// If GROUP BY includes the unique key of a build side, rows are grouped by the index of their
// matching build row. This one small integer replaces all dependent columns, which are read only
// for returned groups.

// buildRowKeys tracks the build rows used as group keys and the columns that they determine.
type buildRowKeys struct {
	op    *Operator
	keyOf map[int]int  // maps a join to the index of the group key that holds its build row
	known map[int]bool // joins whose build row is determined by the keys
	// dependent holds the grouped build-side columns that findDependencies or combineStrings
	// replaced with a build row index.
	dependent map[int]bool
}

// findBuildRowKeys replaces GROUP BY columns with build row indexes where possible.
func (op *Operator) findBuildRowKeys(groupBy []plan.Expr) {
	rk := &op.sides
	rk.op, rk.keyOf, rk.known, rk.dependent = op, map[int]int{}, map[int]bool{}, map[int]bool{}
	joins := op.inp.Leaf.Joins
	for j := range joins {
		if rk.known[j] || !joins[j].HasColumns() {
			continue
		}
		if !joins[j].Table.Unique() || !rk.groupsByJoinKey(j, groupBy) {
			rk.findDependencies(j, groupBy)
			rk.combineStrings(j, groupBy)
			continue
		}
		rk.keyOf[j] = len(op.Keys)
		op.Keys = append(op.Keys, &Key{Type: schema.Int32, side: j + 1, sideRows: joins[j].Table.Rows().N})
		rk.known[j] = true
		for k := j + 1; k < len(joins); k++ {
			rk.known[k] = rk.known[k] || rk.determinesBuildRow(k)
		}
	}
}

// groupsByJoinKey reports whether groupBy includes the whole key of build side j.
func (rk *buildRowKeys) groupsByJoinKey(j int, groupBy []plan.Expr) bool {
	x := &rk.op.inp.Leaf.Joins[j]
	for i, k := range x.Keys {
		if !rk.groups(groupBy, func(c int, col *plan.LeafCol) bool {
			own, ok := k.(*plan.ColRef)
			return int(col.Join) == j+1 && int(col.BuildCol) == x.BuildKeys[i] ||
				x.Kind == plan.JoinInner && ok && own.Index == c && col.Type == x.Table.Rows().Cols[x.BuildKeys[i]].Type
		}) {
			return false
		}
	}
	return true
}

// groups reports whether any GROUP BY column satisfies the given predicate.
func (rk *buildRowKeys) groups(groupBy []plan.Expr, is func(c int, col *plan.LeafCol) bool) bool {
	for _, e := range groupBy {
		if c, ok := e.(*plan.ColRef); ok && is(c.Index, &rk.op.inp.Leaf.Cols[c.Index]) {
			return true
		}
	}
	return false
}

// determinesBuildRow reports whether all rows of a group match the same build row in join j. That
// holds if the build keys are unique and the group keys chosen so far determine every probe key.
func (rk *buildRowKeys) determinesBuildRow(j int) bool {
	x := &rk.op.inp.Leaf.Joins[j]
	if !x.HasColumns() || !x.Table.Unique() || x.Residual != nil {
		return false
	}
	for _, k := range x.Keys {
		if c, ok := k.(*plan.ColRef); !ok || !rk.has(c.Index) {
			return false
		}
	}
	return true
}

// has reports whether the value of Leaf.Cols[c] can be read from a group's matching build row, so
// that the column need not be a group key.
func (rk *buildRowKeys) has(c int) bool {
	if col := &rk.op.inp.Leaf.Cols[c]; col.Join > 0 {
		return rk.known[int(col.Join)-1] || rk.dependent[c]
	}
	_, _, ok := rk.equal(c)
	return ok
}

// equal finds a build-side column that always has the same value as Leaf.Cols[c], because the two
// are the keys of an inner join. It considers only joins whose build row is known for each group,
// and returns the indexes of the join and the build column.
func (rk *buildRowKeys) equal(c int) (j, buildCol int, ok bool) {
	joins := rk.op.inp.Leaf.Joins
	for j := range joins {
		x := &joins[j]
		if !rk.known[j] || x.Kind != plan.JoinInner {
			continue
		}
		for i, k := range x.Keys {
			if r, ok := k.(*plan.ColRef); ok && r.Index == c && kernel.EqualImpliesIdentical(r.Typ) && r.Typ == x.Table.Rows().Cols[x.BuildKeys[i]].Type {
				return j, x.BuildKeys[i], true
			}
		}
	}
	return 0, 0, false
}

// column returns leaf column c for the given groups. has(c) must be true.
func (rk *buildRowKeys) column(t *groupTable, c int, groups []uint32) *column.Vector {
	j, at, typ := 0, 0, rk.op.inp.Leaf.Cols[c].Type
	if col := &rk.op.inp.Leaf.Cols[c]; col.Join > 0 {
		j, at = int(col.Join)-1, int(col.BuildCol)
	} else {
		j, at, _ = rk.equal(c)
	}
	rows := rk.op.inp.Leaf.Joins[j].Table.Rows()
	partners := rk.buildRows(t, j, groups)
	if len(partners) > 0 && int(slices.Max(partners)) < rows.N {
		out := &column.Vector{}
		kernel.Gather(rows.Cols[at], partners, out)
		out.Type = typ
		return out.Flatten()
	}
	out := column.New(typ, len(groups))
	for _, r := range partners {
		if int(r) >= rows.N {
			out.AppendNull()
			continue
		}
		out.AppendFrom(rows.Cols[at], int(r))
	}
	return out
}

// bytes estimates the memory per group for reading column c from the build side: one value plus a
// 4-byte build row index.
func (rk *buildRowKeys) bytes(c int) int64 {
	col := &rk.op.inp.Leaf.Cols[c]
	if col.Join == 0 {
		return column.RowWidth(col.Type) + 4
	}
	rows := rk.op.inp.Leaf.Joins[col.Join-1].Table.Rows()
	return rows.Cols[col.BuildCol].MemoryBytes()/int64(max(rows.N, 1)) + 4
}

// buildRows returns each group's row in build side j.
func (rk *buildRowKeys) buildRows(t *groupTable, j int, groups []uint32) []uint32 {
	out := make([]uint32, len(groups))
	if k, ok := rk.keyOf[j]; ok {
		for i, g := range groups {
			code, _ := t.code(k, int(g))
			out[i] = uint32(code) - 1
		}
		return out
	}
	x := &rk.op.inp.Leaf.Joins[j]
	keys := make([]*column.Vector, len(x.Keys))
	for i, k := range x.Keys {
		keys[i] = rk.column(t, k.(*plan.ColRef).Index, groups)
	}
	x.Table.First(keys, out)
	return out // unmatched groups get join.None, which is beyond the last build row
}

// planSide plans a key that groups rows by their matching row in a join's build side. The key's
// code is the index of that build row plus one.
func (k *Key) planSide() {
	// The extra code is for rows without a match in an outer join.
	k.kind, k.dict = keyShared, domain.Numbered(k.sideRows+1)
}
