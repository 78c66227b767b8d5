package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// join co-partitions both inputs of an equi-join.
func (d *distributor) join(n *plan.Join) *partitioned {
	if len(n.LeftKeys) == 0 || n.Lateral || n.NullAware {
		return nil
	}
	left, right := d.joinInput(n.Left, n.LeftKeys), d.joinInput(n.Right, n.RightKeys)
	if left == nil || right == nil {
		return nil
	}
	// Reuse the partitioning of one input, so that only the other input is shuffled.
	at := left.keyPositions(n.LeftKeys)
	if at == nil {
		at = right.keyPositions(n.RightKeys)
	}
	if at == nil {
		at = firstColumns(len(n.LeftKeys))
	}
	rows := d.est.Cardinality(n.Left).Rows + d.est.Cardinality(n.Right).Rows
	out := *n
	leftKeys, rightKeys := pickKeys(n.LeftKeys, at), pickKeys(n.RightKeys, at)
	out.Left, out.Right = left.partitionedBy(leftKeys), right.partitionedBy(rightKeys)
	p := &partitioned{node: &out, worthwhile: left.worthwhile || right.worthwhile || rows >= exchangeRows}
	if cols := columnsOf(leftKeys); cols != nil && n.Kind != plan.JoinRight && n.Kind != plan.JoinFull {
		p.by = append(p.by, cols)
	}
	if cols := columnsOf(rightKeys); cols != nil && (n.Kind == plan.JoinInner || n.Kind == plan.JoinRight) {
		for i := range cols {
			cols[i] += len(n.Left.Columns())
		}
		p.by = append(p.by, cols)
	}
	return p
}

// joinInput returns a join input as a partitioned subplan or a leaf, or nil.
func (d *distributor) joinInput(n plan.Node, keys []plan.Expr) *partitioned {
	n = d.hoistLargeJoins(n)
	if l, ok := n.(*plan.Leaf); ok {
		if !plan.IsPlainScan(l) || l.First != nil || plan.IsCorrelated(l) {
			return nil
		}
		return &partitioned{node: l}
	}
	return d.input(n, keys)
}

// partitionedBy returns the subplan partitioned by keys, adding an exchange if necessary.
func (p *partitioned) partitionedBy(keys []plan.Expr) plan.Node {
	if cols := columnsOf(keys); cols != nil && slices.ContainsFunc(p.by, func(by []int) bool { return slices.Equal(by, cols) }) {
		return p.node
	}
	return newRedistribute(p.node, keys)
}

func pickKeys(keys []plan.Expr, at []int) []plan.Expr {
	out := make([]plan.Expr, len(at))
	for i, k := range at {
		out[i] = keys[k]
	}
	return out
}

// maxBroadcastBytes limits the estimated size of a broadcast build side. It is well below the
// message size limit, to allow for estimation errors.
const maxBroadcastBytes = 40 << 20

// hoistLargeJoins moves the first join whose build side is too large to broadcast, and all later
// joins, out of a leaf.
func (d *distributor) hoistLargeJoins(n plan.Node) plan.Node {
	if out := d.split[n]; out != nil {
		return out
	}
	l, ok := n.(*plan.Leaf)
	m, merges := n.(*plan.MergeAgg)
	if merges {
		l, ok = m.Input.(*plan.Leaf)
	}
	out := n
	if ok && len(l.Joins) > 0 && !plan.IsCorrelated(l) {
		if keep := d.broadcastJoins(l); keep < len(l.Joins) && canHoistJoins(l) {
			s := joinSplitter{ctes: map[*plan.CTE]*plan.CTE{}, subs: map[*plan.Subquery]*plan.Subquery{}, keep: func(x *plan.Leaf) int {
				if x == l {
					return keep
				}
				return len(x.Joins)
			}}
			out = s.node(n)
		}
	}
	d.split[n], d.split[out] = out, out
	return out
}

// canHoistJoins reports whether the joins of a leaf can run above it.
func canHoistJoins(l *plan.Leaf) bool { return l.Aggregate || l.Limit < 0 && l.First == nil }

// broadcastJoins returns the number of leading joins of a leaf whose build sides can be broadcast.
func (d *distributor) broadcastJoins(l *plan.Leaf) int {
	if d.opt.Always {
		keep := len(l.Joins)
		for keep > 0 && fromTables(l.Joins[keep-1].Build) {
			keep--
		}
		return keep
	}
	for i := range l.Joins {
		b := l.Joins[i].Build
		if width := rowWidth(b.Columns()); d.est.Cardinality(b).Rows*width > maxBroadcastBytes {
			return i
		}
	}
	return len(l.Joins)
}

// fromTables reports whether all sources of a plan are table scans.
func fromTables(n plan.Node) bool {
	if _, ok := n.(*plan.Leaf); ok {
		return true
	}
	in := n.Inputs()
	return len(in) > 0 && !slices.ContainsFunc(in, func(i plan.Node) bool { return !fromTables(i) })
}

// rowWidth estimates the bytes of a row as it is sent.
func rowWidth(cols []plan.OutCol) float64 {
	n := 0.0
	for _, c := range cols {
		n += columnWidth(c.Type)
	}
	return n
}

func columnWidth(t schema.Type) float64 {
	switch t.Kind() {
	case schema.KindBool:
		return 1
	case schema.KindInt32, schema.KindFloat32:
		return 4
	case schema.KindInt64, schema.KindFloat64:
		return 8
	case schema.KindDecimal, schema.KindInterval:
		return 17
	}
	return 24 // assumed average size of a variable-length value, in bytes
}
