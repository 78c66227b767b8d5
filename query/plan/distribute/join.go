package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
)

// join partitions both inputs of a join by its keys, or broadcasts one input to the servers that have
// the other.
func (d *distributor) join(n *plan.Join) (out []*placement) {
	if n.Lateral {
		return d.lateralJoin(n)
	}
	left, right, rows := d.onServers(n.Left), d.inAnyOrder(n.Right), d.rows(n)
	switch {
	case len(left) == 0 && len(right) == 0:
		return nil // sending all rows to the servers would cost the broker as much as joining them
	case len(left) == 0 && mayBeSorted(n.Left):
		return nil // a filter such as IN (subquery) should keep the order of the left rows
	case n.Asof != nil && len(d.onServers(n.Right)) == 0 && !d.isConstant(n.Right):
		return nil // the order of the right rows breaks ties
	}
	if len(left) == 0 {
		left = d.orScattered(n.Left, left)
	} else if n.Asof == nil {
		right = d.orScattered(n.Right, right)
	}
	add := func(l, r *placement) {
		p := d.place(n, rows, l, r)
		// A NULL-extended row is on the server of the row that it extends, not on that of NULL.
		if p.by = nil; n.Kind != plan.JoinRight && n.Kind != plan.JoinFull {
			p.by = slices.Clone(l.by)
		}
		if n.Kind == plan.JoinInner || n.Kind == plan.JoinCross || n.Kind == plan.JoinRight {
			p.by = append(p.by, shiftKeys(r.by, len(n.Left.Columns()), len(n.Right.Columns()))...)
		}
		out = append(out, p)
	}
	if n.NullAware && len(left) > 0 && len(right) > 0 {
		if out = d.shuffleNotIn(n, left[0], right[0]); d.opt.Always && len(out) > 0 {
			return out
		}
	}
	if len(n.LeftKeys) > 0 && !n.NullAware {
		if d.shuffleJoin(n, left, right, add); d.opt.Always {
			return out
		}
	}
	if !canCopyLeft(n) && len(left) > 0 && len(right) > 0 {
		if out = append(out, d.broadcastPreserved(n, left[0], right[0])...); d.opt.Always && len(out) > 0 {
			return out
		}
	}
	if canCopyRight(n) && len(left) > 0 {
		if r := d.broadcast(n.Right, right); r != nil {
			for _, l := range left {
				add(l, r)
			}
		}
	}
	if canCopyLeft(n) && len(right) > 0 {
		if l := d.broadcast(n.Left, left); l != nil {
			for _, r := range right {
				add(l, r)
			}
		}
	}
	return out
}

// withProjectedKeys returns the placements of a join whose only equalities have uncorrelated subqueries, and therefore are not
// keys. Projections first compute the operands of one of them. The result is nil for other operators.
func (d *distributor) withProjectedKeys(n plan.Node) []*placement {
	j, ok := n.(*plan.Join)
	if !ok || len(j.LeftKeys) > 0 || j.Lateral || j.Mark || j.Asof != nil || d.opt.HidesAboveScans || hasExpr(j, variesByRow) {
		return nil
	}
	width, conds := len(j.Left.Columns()), plan.Conjuncts(j.Residual)
	reads := func(e plan.Expr, left bool) bool {
		return plan.Contains(e, func(x plan.Expr) bool { c, ok := x.(*plan.ColRef); return ok && (c.Index < width) == left })
	}
	for i, c := range conds {
		eq, ok := c.(*plan.Call)
		if !ok || eq.Fn.Name != "=" || !plan.Contains(eq, isSubquery) || !plan.Hashable(eq.Args[0].Type(), eq.Args[1].Type()) {
			continue
		}
		if len(conds) > 1 && plan.Contains(eq, nodeCanFail) {
			continue // another conjunct may be its guard
		}
		l, r := eq.Args[0], eq.Args[1]
		if reads(r, true) {
			l, r = r, l
		}
		if !reads(l, true) || reads(l, false) || !reads(r, false) || reads(r, true) {
			continue
		}
		r = plan.Renumber(r, append(firstColumns(width), firstColumns(len(j.Right.Columns()))...))
		left, right := project(j.Left, append(plan.ColumnRefs(j.Left), l)), project(j.Right, append(plan.ColumnRefs(j.Right), r))
		keyed, at := newJoin(j.Kind, left, right), slices.Delete(firstColumns(len(left.Out)+len(right.Out)), width, width+1)
		keyed.LeftKeys, keyed.RightKeys = plan.ColumnRefs(left)[width:], plan.ColumnRefs(right)[len(right.Out)-1:]
		keyed.Residual = plan.Renumber(plan.Conjoin(slices.Delete(conds, i, i+1)), at)
		return d.onServersOrGathered(&plan.Project{Input: keyed, Exprs: pick(plan.ColumnRefs(keyed), at[:len(j.Out)]), Out: j.Out})
	}
	return nil
}

// canCopyRight reports whether several servers may get the same right row. No server knows whether that
// row has a match elsewhere, or a nearer one, so the result must not depend on that.
func canCopyRight(n *plan.Join) bool { return n.Kind != plan.JoinRight && n.Kind != plan.JoinFull }

func canCopyLeft(n *plan.Join) bool {
	return (n.Kind == plan.JoinInner || n.Kind == plan.JoinCross || n.Kind == plan.JoinRight) && n.Asof == nil
}

// shuffleJoin calls add with each way to partition the inputs of n by its keys.
func (d *distributor) shuffleJoin(n *plan.Join, left, right []*placement, add func(l, r *placement)) {
	if len(left) == 0 || len(right) == 0 {
		return
	}
	partition := func(left, right []*placement) {
		switch l, r := left[0], right[0]; {
		case l.rows >= r.rows && canCopyRight(n) && d.splitHeavyKeys(l, r, n.LeftKeys, n.RightKeys, add):
		case l.rows < r.rows && canCopyLeft(n) && d.splitHeavyKeys(r, l, n.RightKeys, n.LeftKeys, func(r, l *placement) { add(l, r) }):
		default:
			d.coPartition(left, right, n.LeftKeys, n.RightKeys, add)
		}
	}
	partition(left, right)
	// An input whose rows can be copied is one whose unmatched rows do not matter.
	if canCopyLeft(n) || n.Kind == plan.JoinSemi {
		if l, r := d.filterByKeys(left[0], right[0], n.LeftKeys, n.RightKeys); l != nil {
			partition([]*placement{l}, []*placement{r})
		}
	}
	if canCopyRight(n) {
		if r, l := d.filterByKeys(right[0], left[0], n.RightKeys, n.LeftKeys); r != nil {
			partition([]*placement{l}, []*placement{r})
		}
	}
}

// heavyKeyShare is the fraction of a server's fair share of the rows from which a key counts as heavy.
const heavyKeyShare = 0.25

// splitHeavyKeys reports whether the large input of a join has heavy keys. If so, it calls add with shuffles
// that spread them, after which the rows are not partitioned by anything.
func (d *distributor) splitHeavyKeys(large, small *placement, largeKeys, smallKeys []plan.Expr, add func(large, small *placement)) bool {
	l, ok := large.node.(*plan.Leaf)
	if !ok || len(largeKeys) > 1 || d.servers < 2 || d.isSmall(large) {
		return false
	}
	hashes := d.est.HeavyKeys(l, largeKeys[0], heavyKeyShare/d.servers)
	if hashes == nil {
		return false
	}
	add(d.shuffleHeavy(large, largeKeys, plan.HeavyKeys{Hashes: hashes}), d.shuffleHeavy(small, smallKeys, plan.HeavyKeys{Hashes: hashes, Copy: true}))
	return true
}

// shuffleHeavy shuffles p by keys, but spreads or copies the rows with a heavy key.
func (d *distributor) shuffleHeavy(p *placement, keys []plan.Expr, heavy plan.HeavyKeys) *placement {
	out := d.shuffle(p, keys)
	for _, port := range plan.Ports(out.node) {
		port.Heavy = &heavy
	}
	out.by, out.share = nil, 1/d.servers
	return out
}

// lateralJoin expands each row on the server that has it, if the right side starts no scans.
func (d *distributor) lateralJoin(n *plan.Join) (out []*placement) {
	if !d.canSendSubplan(n.Right) {
		return d.decorrelate(n)
	}
	for _, left := range d.onServers(n.Left) {
		out = append(out, d.place(n, d.rows(n), left, &placement{node: n.Right, share: 1, replicated: true}))
	}
	return out
}

// expandOnDemand places n on the broker if it is a lateral join, possibly below filters and projections,
// and otherwise returns nil. Below a LIMIT, the broker expands only the rows that it needs, whereas servers
// would continue until the buffer of their Gather is full.
func (d *distributor) expandOnDemand(n plan.Node) *placement {
	switch n := n.(type) {
	case *plan.Filter, *plan.Project:
		if in := d.expandOnDemand(n.Inputs()[0]); in != nil {
			return d.place(n, d.rows(n), in)
		}
	case *plan.Join:
		if n.Lateral {
			return d.onBroker(n)
		}
	}
	return nil
}

// shiftKeys rewrites keys over the right input of a join to keys over its output.
func shiftKeys(by [][]plan.Expr, leftCols, rightCols int) (out [][]plan.Expr) {
	at := firstColumns(leftCols + rightCols)[leftCols:]
	for _, keys := range by {
		shifted, _ := plan.RewriteList(keys, func(e plan.Expr) plan.Expr { return plan.Renumber(e, at) })
		out = append(out, shifted)
	}
	return out
}

// setOp places a set operation, whose inputs are partitioned by all columns. UNION ALL needs no
// partitioning, and leaves it to the operator above to connect its branches.
func (d *distributor) setOp(n *plan.SetOp) (out []*placement) {
	left, right := d.onServers(n.Left), d.onServers(n.Right)
	if !isUnionAll(n) {
		left, right = d.setOperand(n, n.Left), d.setOperand(n, n.Right)
	}
	switch {
	case isUnionAll(n) && (len(left) == 0 && mayBeSorted(n.Left) || len(right) == 0 && mayBeSorted(n.Right)):
		return nil
	case len(left) == 0 && len(right) > 0:
		left = d.orScattered(n.Left, left)
	case len(right) == 0 && len(left) > 0:
		right = d.orScattered(n.Right, right)
	}
	// Equal values of different types may have different hashes.
	if len(left) == 0 || len(right) == 0 || !plan.SameTypes(n.Left.Columns(), n.Out) || !plan.SameTypes(n.Right.Columns(), n.Out) {
		return nil
	}
	if isUnionAll(n) {
		l, r, union := left[0], right[0], *n
		union.Left, union.Right = l.node, r.node
		return []*placement{{
			node: &union, share: max(l.share, r.share), open: l.open || r.open, depth: max(l.depth, r.depth) + 1,
			rows: l.rows + r.rows, valuesCost: l.valuesCost + r.valuesCost, cost: l.cost + r.cost,
			hasSparseSets: l.hasSparseSets || r.hasSparseSets,
		}}
	}
	keys := plan.ColumnRefs(n)
	d.coPartition(left, right, keys, keys, func(l, r *placement) {
		p := d.place(n, d.rows(n), l, r)
		if n.Kind == plan.SetUnion { // only a partitioning that both inputs have remains
			p.by = slices.DeleteFunc(slices.Clone(l.by), func(by []plan.Expr) bool { return !r.isPartitionedBy(by) })
		}
		out = append(out, p)
	})
	return out
}

// setOperand returns the ways to compute an input of n on the servers. A set operation without ALL removes duplicates
// itself. If the input is a DISTINCT or a GROUP BY without aggregates, its final aggregation is therefore skipped.
func (d *distributor) setOperand(n *plan.SetOp, input plan.Node) []*placement {
	if m, ok := input.(*plan.MergeAgg); ok && !n.All && len(m.Aggs) == 0 && m.GroupingSets == nil && plan.SameTypes(m.Input.Columns(), m.Out) {
		if partial := d.onServers(m.Input); len(partial) > 0 {
			return partial
		}
	}
	return d.inAnyOrder(input)
}

func isUnionAll(n plan.Node) bool {
	u, ok := n.(*plan.SetOp)
	return ok && u.Kind == plan.SetUnion && u.All
}

// coPartition calls f with each way to bring rows of two inputs together if their keys are equal. If
// an input is already partitioned by some of its keys, only the other input needs a shuffle.
func (d *distributor) coPartition(left, right []*placement, leftKeys, rightKeys []plan.Expr, f func(l, r *placement)) {
	by := func(p *placement, keys []plan.Expr, at []int) *placement {
		if keys = pick(keys, at); p.isPartitionedBy(keys) {
			return p
		}
		return d.shuffle(p, keys)
	}
	for i, l := range left {
		for k, r := range right {
			choices := [][]int{l.keyPositions(leftKeys), r.keyPositions(rightKeys)}
			if i == 0 && k == 0 {
				choices = append(choices, firstColumns(len(leftKeys)))
			}
			for _, at := range choices {
				if len(at) > 0 {
					f(by(l, leftKeys, at), by(r, rightKeys, at))
				}
			}
		}
	}
}

// maxBroadcastBytes limits the estimated size of a broadcast build side. It is well below the
// message size limit, to allow for estimation errors.
const maxBroadcastBytes = 40 << 20

// mustHoist reports whether a join cannot stay in its leaf.
func (d *distributor) mustHoist(l *plan.Leaf, join int) bool {
	if d.opt.Always {
		return !slices.ContainsFunc(l.Joins[join:], func(j plan.LeafJoin) bool { return !fromTables(j.Build) })
	}
	build := l.Joins[join].Build
	return d.servers > 1 && d.rows(build)*rowWidth(build.Columns()) > maxBroadcastBytes && !d.canStreamBuild(build)
}

// hashTableRowBytes is the size of a row's entry in the hash table of a join.
const hashTableRowBytes = 16

// canStreamBuild reports whether a stage can send a build side that is too large for a message, and servers have ample memory for it.
func (d *distributor) canStreamBuild(build plan.Node) bool {
	const mostBytes = 256 << 20 // servers may have less memory than the broker assumes
	if d.rows(build)*(rowWidth(build.Columns())+hashTableRowBytes) > float64(min(d.opt.MemoryLimit/4, mostBytes)) {
		return false
	}
	in := d.onServers(build)
	return len(in) > 0 && d.sendToLeaf(in[0]) != nil
}

// mayHoist reports whether a join could be cheaper in a stage, because the broker would have to compute
// or relay a large build side, or because every server would hash it.
func (d *distributor) mayHoist(l *plan.Leaf, join int) bool {
	build := l.Joins[join].Build
	if plan.IsPlainScan(build) {
		return d.repeatedHashingCost(l, join) > 0
	}
	return d.placements(build)[0].cost > exchangeCost && len(d.onServers(build)) > 0
}

// repeatedHashingCost returns the cost of hashing the keys of a join in a leaf, if a shuffle may divide that work. It is 0 if a
// shuffle would move more rows than the broadcast, or if the leaf is likely to avoid the work: a single integer key often indexes an
// array, or has ranges that keep the join local. So do the buckets of a temporal table.
func (d *distributor) repeatedHashingCost(l *plan.Leaf, join int) float64 {
	j := &l.Joins[join]
	if len(j.Keys) == 0 || len(j.Keys) == 1 && j.Keys[0].Type().Kind() != schema.KindBytes || j.NullAware || l.Temporal != nil || d.opt.HasHiddenData {
		return 0
	}
	if len(l.Joins) > 1 { // the other joins may have to leave the leaf too, or reduce its keys to a few
		return 0
	}
	build := d.rows(j.Build)
	if !plan.IsPlainScan(j.Build) || build < minShuffledBuildRows {
		return 0
	}
	probe, _ := firstJoins(l, join)
	if d.rows(probe)+build >= build*d.servers {
		return 0
	}
	return (build + d.rows(probe)/d.servers) * lookupCost(exprsWidth(j.Keys), build)
}

// minShuffledBuildRows is the size from which hashing a build side takes longer than a few exchanges.
const minShuffledBuildRows = 5 * exchangeCost / cacheMissCost

// hoist moves the first join for which from returns true, and all later joins, out of a leaf. n is that
// leaf or its MergeAgg. The result is nil if there is no such join.
func hoist(n plan.Node, from func(l *plan.Leaf, join int) bool) plan.Node {
	l := leafOf(n)
	if l == nil || len(l.Joins) == 0 || !l.Aggregate && (l.Limit >= 0 || l.First != nil) || plan.IsCorrelated(l) {
		return nil
	}
	for i := range l.Joins {
		if from(l, i) {
			return (&joinSplitter{only: l, keep: i}).node(n)
		}
	}
	return nil
}

// leafOf returns n if it is a leaf, its input if it is the MergeAgg of a leaf, and otherwise nil.
func leafOf(n plan.Node) *plan.Leaf {
	if m, merges := n.(*plan.MergeAgg); merges {
		n = m.Input
	}
	l, _ := n.(*plan.Leaf)
	return l
}

// fromTables reports whether all sources of a plan are table scans.
func fromTables(n plan.Node) bool {
	if _, ok := n.(*plan.Leaf); ok {
		return true
	}
	in := n.Inputs()
	return len(in) > 0 && !slices.ContainsFunc(in, func(i plan.Node) bool { return !fromTables(i) })
}
