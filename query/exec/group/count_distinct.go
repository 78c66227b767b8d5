package group

import (
	"github.com/alluviumdb/alluvium/internal/column"
)

// countGroups rewrites a query whose only aggregate is count(DISTINCT x) to count the groups of
// GROUP BY x, which can use radix partitioning. It reports whether it did so. The rewrite is
// skipped if the values of x can be collected as cross-segment integer codes instead (see
// codeSpace).
func (op *Operator) countGroups(rows float64) bool {
	inp := op.inp
	if inp.pushdown == nil || len(op.Calls) != 1 || !inp.countable() {
		return false
	}
	c := &op.Calls[0]
	if !c.Call.Spec.CountsDistinct() || c.Filter >= 0 || c.space != nil {
		return false
	}
	k := &Key{Expr: c.Args[0], Type: c.Call.Args[0].Type()}
	if k.plan(inp); k.kind == keyShared {
		return false
	}
	op.counts, op.Calls = c, nil
	op.Keys, op.Outs = []*Key{k}, []Column{{Key: 0}}
	op.plan = planTable(op.Keys, rows)
	op.partitionable = op.canPartition()
	return true
}

// emitCount emits n as the result of a count(DISTINCT) that countGroups rewrote to GROUP BY.
func (op *Operator) emitCount(n int, emit func(*column.Batch) error) error {
	op.Found = 1
	v := column.NewConst(column.IntValue(op.counts.Call.Spec.ResultType(), int64(n)), 1)
	return emit(&column.Batch{N: 1, Cols: []*column.Vector{v.Flatten()}})
}

// countValues returns the number of non-NULL groups of a single-key table.
func (t *groupTable) countValues() int {
	null := make([]uint64, t.p.width)
	switch k := t.keys[0].k; {
	case k.nullable:
		null[t.p.nullBits[0].word] = 1 << t.p.nullBits[0].shift
	case k.kind == keyWord:
		return t.n
	}
	if t.has(null) {
		return t.n - 1
	}
	return t.n
}
