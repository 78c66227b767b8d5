package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// Semi-join reduction. A decorrelated subquery aggregates its whole table even if the outer query
// needs few keys: TPC-H Q17 needs 200 parts of 200,000. The leaf that reads the right side's key
// therefore gets a semi join with the left side's keys. The keys come from the cheapest source: a
// build side of the left input with the same key, or a second scan of the left input. This is
// correct for inner, left, semi and anti joins, which ignore unmatched right rows.

// Approximate costs in nanoseconds per row. Only their ratios matter.
const (
	scanNanos     = 2         // cost of scanning one row
	probeNanos    = 15        // cost of one hash join probe during a scan
	rowNanos      = 40        // cost of aggregating or returning one row
	groupNanos    = 150       // cost of merging one group or inserting it into a hash table
	minSavedNanos = 1_000_000 // estimated total saving below which a reduction is not applied
)

// reduceRightSide applies semi-join reduction if it is estimated to pay off.
func (p *planner) reduceRightSide(j *plan.Join) {
	if !leafSupportsJoin(j) || plan.IsCorrelated(j.Left) || plan.IsCorrelated(j.Right) || needsAllMatches(j) {
		return
	}
	if j.NullAware {
		p.reduceNotIn(j)
		return
	}
	var best *reduction
	for i, k := range j.RightKeys {
		c, ok := k.(*plan.ColRef)
		if !ok {
			continue
		}
		t, ok := p.target(j.Right, c.Index)
		if !ok {
			continue
		}
		for _, s := range p.keySources(j.Left, j.LeftKeys[i]) {
			if n := p.costReduction(s, t, c.Index); n != nil && (best == nil || n.gain > best.gain) && repeatable(s) {
				best = n
			}
		}
	}
	if best != nil {
		j.Right = p.withKeyFilter(j.Right, best.col, p.keyScan(j, best.keys.(*plan.Leaf)))
		p.fused = true
	}
}

// reduceNotIn reduces the right side of a NOT IN whose left side scans a small table. A semi join would ignore the NULLs of
// both sides, so the filter is (x = ANY (ARRAY(left keys))) IS NOT FALSE.
func (p *planner) reduceNotIn(j *plan.Join) {
	if !plan.IsPlainScan(j.Left) || !plan.IsPlainScan(j.Right) || !repeatable(j.Left) || plan.IsCorrelated(j) {
		return
	}
	left, right := j.Left.(*plan.Leaf), *j.Right.(*plan.Leaf)
	keys, values := p.est.Cardinality(left).Rows, p.est.Cardinality(j.Right)
	if len(left.Joins)+len(right.Joins) > 0 || left.HasPolicy || right.HasPolicy || !p.est.HasStatistics(left) ||
		keys > plan.MaxKeyListRows || values.Rows < manySemiRows || plan.Contains(right.Filter, plan.IsSimilarity) {
		return
	}
	const minValuesPerKey = 10
	var best plan.Expr
	most := keys * minValuesPerKey
	for i, key := range j.LeftKeys {
		t, x, distinct := key.Type(), plan.OverLeaf(&right, j.RightKeys[i]), costmodel.DistinctValues(values, j.RightKeys[i])
		if distinct <= most || t != x.Type() || p.est.Table(left).Rows > plan.MaxKeyListTableRows(t) || plan.CanFail(x) || !norm.LeafSafe(x, p.dialect) {
			continue
		}
		scan := &plan.Project{Input: plan.CopyWithHints(left), Exprs: []plan.Expr{key}, Out: []plan.OutCol{{Name: "key", Type: t}}}
		best, most = plan.InKeyList(x, &plan.Subquery{Kind: plan.SubqueryArray, Plan: scan, Typ: t.AsList()}, p.dialect), distinct
	}
	if best != nil {
		right.Filter = plan.AddConjunct(right.Filter, plan.IsNotFalse(best))
		j.Right = &right
	}
}

// needsAllMatches reports whether semi-join reduction of the right side could change the result of
// j. The reduction scans the left side twice, and a row ingested between the scans may lose its match. A left or anti
// join would wrongly return that row as unmatched, whereas an inner or semi join drops it, as if it had arrived later.
func needsAllMatches(j *plan.Join) bool {
	return (j.Kind == plan.JoinLeft || j.Kind == plan.JoinAnti) && !readsOnlyOffline(j.Left)
}

// readsOnlyOffline reports whether a plan scans only OFFLINE tables.
func readsOnlyOffline(n plan.Node) bool {
	if l, ok := n.(*plan.Leaf); ok && (l.Table.Type != schema.Offline || l.Offline != nil) {
		return false
	}
	return !slices.ContainsFunc(n.Inputs(), func(in plan.Node) bool { return !readsOnlyOffline(in) })
}

// repeatable reports whether a plan returns the same rows each time it runs over the same data. A
// sample, a volatile function, and a choice among tied rows (LIMIT, DISTINCT ON, window functions)
// may not.
func repeatable(n plan.Node) bool {
	switch n := n.(type) {
	case *plan.Leaf:
		if n.Sample != nil {
			return false
		}
	case *plan.Distinct:
		if n.On != nil {
			return false
		}
	case *plan.Limit:
		if n.Count != nil || n.Offset != plan.BarrierOffset {
			return false
		}
	case *plan.CTEScan, *plan.Values, *plan.FunctionScan, *plan.Filter, *plan.Project, *plan.Sort, *plan.Join, *plan.SetOp, *plan.Aggregate, *plan.MergeAgg:
	default:
		return false
	}
	varies := func(e plan.Expr) bool {
		s, ok := e.(*plan.Subquery)
		return ok && !repeatable(s.Plan) || plan.IsVolatileCall(e)
	}
	return !slices.ContainsFunc(plan.NodeExprs(n), func(e plan.Expr) bool { return plan.Contains(e, varies) }) &&
		!slices.ContainsFunc(n.Inputs(), func(in plan.Node) bool { return !repeatable(in) })
}

// reduction is a candidate semi-join reduction: it restricts column col of a join's right side to
// the values that the plan keys returns. gain is the estimated saving in nanoseconds.
type reduction struct {
	keys plan.Node
	col  int
	gain float64
}

// reductionTarget holds the estimates for the leaf to reduce: its rows, its distinct keys, and the
// cost of processing the rows.
type reductionTarget struct{ rows, distinct, cost float64 }

// target returns the estimates for the leaf that produces column col of n. ok is false if a
// semi-join reduction on that column cannot be pushed into a leaf.
func (p *planner) target(n plan.Node, col int) (t reductionTarget, ok bool) {
	l, e := sourceLeaf(n, col)
	if l == nil || !norm.LeafSafe(e, p.dialect) || l.After != nil && canFail(e) {
		return t, false
	}
	in := p.est.AfterJoins(l)
	t.rows, t.distinct = in.Rows, min(costmodel.DistinctValues(in, e), in.Rows)
	t.cost = in.Rows*rowNanos + p.est.Cardinality(l).Rows*groupNanos
	return t, true
}

// sourceLeaf returns the leaf to which a filter on column col can be pushed, and the column as an
// expression over the leaf's columns.
func sourceLeaf(n plan.Node, col int) (*plan.Leaf, plan.Expr) {
	switch n := n.(type) {
	case *plan.Leaf:
		switch {
		case n.Aggregate && col < len(n.GroupBy):
			return n, n.GroupBy[col]
		case plan.IsPlainScan(n):
			return n, n.Output[col]
		}
	case *plan.MergeAgg:
		if col < n.Groups && n.GroupingSets == nil {
			return sourceLeaf(n.Input, col)
		}
	case *plan.Aggregate:
		if col < len(n.GroupBy) && n.GroupingSets == nil {
			return sourceLeafOfExpr(n.Input, n.GroupBy[col])
		}
	case *plan.Project:
		if !slices.ContainsFunc(n.Exprs, plan.IsSetCall) {
			return sourceLeafOfExpr(n.Input, n.Exprs[col])
		}
	case *plan.Filter:
		return sourceLeaf(n.Input, col)
	case *plan.Distinct:
		if n.On == nil || slices.ContainsFunc(n.On, func(e plan.Expr) bool { c, ok := e.(*plan.ColRef); return ok && c.Index == col }) {
			return sourceLeaf(n.Input, col)
		}
	case *plan.Sort:
		if n.Limit < 0 {
			return sourceLeaf(n.Input, col)
		}
	}
	return nil, nil
}

func sourceLeafOfExpr(n plan.Node, e plan.Expr) (*plan.Leaf, plan.Expr) {
	if c, ok := e.(*plan.ColRef); ok {
		return sourceLeaf(n, c.Index)
	}
	return nil, nil
}

// withKeyFilter returns a copy of n in which column col is restricted to the values that keys
// returns. It adds a semi join to the leaf that produces the column; see sourceLeaf.
func (p *planner) withKeyFilter(n plan.Node, col int, keys plan.Node) plan.Node {
	if l, ok := n.(*plan.Leaf); ok {
		_, e := sourceLeaf(n, col)
		out := *l
		out.Joins = append(slices.Clip(l.Joins), plan.LeafJoin{Kind: plan.JoinSemi, Build: keys, Keys: []plan.Expr{e}, BuildKeys: []int{0}})
		for i := range l.Joins {
			p.reduceBuildSide(&out, i, e, keys)
		}
		return &out
	}
	switch x := n.(type) {
	case *plan.Aggregate:
		col = x.GroupBy[col].(*plan.ColRef).Index
	case *plan.Project:
		col = x.Exprs[col].(*plan.ColRef).Index
	}
	out := plan.CopyNode(n)
	// n has exactly one input, because sourceLeaf only accepts paths of unary operators.
	_ = plan.EachInput(out, func(in *plan.Node) error {
		*in = p.withKeyFilter(*in, col, keys)
		return nil
	})
	if m, ok := out.(*plan.MergeAgg); ok {
		m.Pushdown = n.(*plan.MergeAgg).Pushdown
	}
	return out
}

// reduceBuildSide propagates a semi-join reduction of leaf l to the build side of its join i. The
// reduction restricts the expression e to the values that keys returns. The join must be an inner
// or semi join, and e must be one of its keys or build columns. reduceBuildSide modifies l.Joins.
func (p *planner) reduceBuildSide(l *plan.Leaf, i int, e plan.Expr, keys plan.Node) {
	j := &l.Joins[i]
	if j.Kind != plan.JoinInner && j.Kind != plan.JoinSemi {
		return
	}
	col := -1
	if k := slices.IndexFunc(j.Keys, func(key plan.Expr) bool { return plan.SameExpr(key, e) }); k >= 0 {
		col = j.BuildKeys[k]
	} else if c, ok := e.(*plan.ColRef); ok && l.Cols[c.Index].Join == uint32(i+1) {
		col = int(l.Cols[c.Index].BuildCol)
	}
	if col < 0 || j.Build.Columns()[col].Type != e.Type() {
		return
	}
	if t, ok := p.target(j.Build, col); ok && p.costReduction(keys, t, col) != nil {
		j.Build = p.withKeyFilter(j.Build, col, keys)
	}
}

// keySources returns single-column plans that each produce a superset of the values of e, an
// expression over the output of n.
func (p *planner) keySources(n plan.Node, e plan.Expr) []plan.Node {
	l, ok := n.(*plan.Leaf)
	if !ok || !plan.IsPlainScan(l) || plan.IsCorrelated(l) {
		return nil
	}
	e = plan.OverLeaf(l, e)
	var out []plan.Node
	same := func(lj *plan.LeafJoin, col int) {
		if b := p.buildScan(lj); b != nil {
			out = append(out, p.keySources(b, plan.ColumnRef(b, col))...)
		}
	}
	if c, ok := e.(*plan.ColRef); ok && l.Cols[c.Index].Join > 0 {
		same(&l.Joins[l.Cols[c.Index].Join-1], int(l.Cols[c.Index].BuildCol))
	}
	for i := range l.Joins {
		lj := &l.Joins[i]
		for k, key := range lj.Keys {
			if (lj.Kind == plan.JoinInner || lj.Kind == plan.JoinSemi) && plan.SameExpr(key, e) {
				same(lj, lj.BuildKeys[k])
			}
		}
	}
	if norm.LeafSafe(e, p.dialect) && (l.Filter != nil || len(l.Joins) > 0) {
		whole := *l
		whole.Output, whole.OutNames, whole.Out = []plan.Expr{e}, []string{"key"}, []plan.OutCol{{Name: "key", Type: e.Type()}}
		less := whole
		for n := len(l.Joins); n > 0 && !canFail(e) && l.Joins[n-1].Kind != plan.JoinInner && !readsJoin(&less, n); n-- {
			less.Joins, less.After = l.Joins[:n-1:n-1], nil
		}
		if len(less.Joins) < len(l.Joins) && (l.Filter != nil || len(less.Joins) > 0) {
			// Also offer the leaf without its trailing non-inner joins. It is cheaper to run, but
			// may return more keys.
			less.DropUnread()
			out = append(out, &less)
		}
		whole.DropUnread()
		out = append(out, &whole)
	}
	return out
}

// readsJoin reports whether the output or an earlier join of a leaf reads columns of join n,
// counted from 1.
func readsJoin(l *plan.Leaf, n int) bool {
	of := func(e plan.Expr) bool {
		return plan.Contains(e, func(x plan.Expr) bool { c, ok := x.(*plan.ColRef); return ok && l.Cols[c.Index].Join == uint32(n) })
	}
	if slices.ContainsFunc(l.Output, of) {
		return true
	}
	for i := range l.Joins[:n-1] {
		if slices.ContainsFunc(l.Joins[i].Keys, of) || of(l.Joins[i].Residual) {
			return true
		}
	}
	return false
}

// costReduction estimates the net saving of filtering the leaf that t describes by the output of keys. It
// returns the candidate reduction, or nil if the saving is too small.
func (p *planner) costReduction(keys plan.Node, t reductionTarget, col int) *reduction {
	wanted := p.est.Cardinality(keys)
	share := min(wanted.DistinctOf(0)/max(t.distinct, 1), 1)
	cost := p.work(keys) + t.rows*probeNanos + wanted.Rows*rowNanos
	gain := t.cost*(1-share) - cost
	if gain < minSavedNanos || gain < t.cost/4 {
		return nil
	}
	return &reduction{keys: keys, col: col, gain: gain}
}

// work estimates the cost of running a plan.
func (p *planner) work(n plan.Node) float64 {
	l, ok := n.(*plan.Leaf)
	if !ok {
		sum := p.est.Cardinality(n).Rows * rowNanos
		for _, in := range n.Inputs() {
			sum += p.work(in)
		}
		return sum
	}
	in := p.est.Table(l)
	sum := in.Rows * scanNanos
	rows := p.est.Filter(in, l.Filter).Rows
	// Runtime filters remove rows during the scan, so only the remaining rows are probed.
	for i := range l.Joins {
		if j := &l.Joins[i]; (j.Kind == plan.JoinInner || j.Kind == plan.JoinSemi) && len(j.Keys) == 1 && isTableColumn(l, j.Keys[0]) {
			sum += rows * scanNanos
			rows *= min(p.est.Cardinality(j.Build).DistinctOf(j.BuildKeys[0])/costmodel.DistinctValues(in, j.Keys[0]), 1)
		}
	}
	for i := range l.Joins {
		sum += rows*probeNanos + p.work(l.Joins[i].Build) + p.est.Cardinality(l.Joins[i].Build).Rows*groupNanos
	}
	return sum
}

// buildScan returns the plain scan that is the build side of j, or nil.
func (p *planner) buildScan(j *plan.LeafJoin) *plan.Leaf {
	n := j.Build
	if slices.Contains(p.keyBuilds, n) {
		n = n.(*plan.CTEScan).CTE.Plan
	}
	if !plan.IsPlainScan(n) {
		return nil
	}
	return n.(*plan.Leaf)
}

// keyScan returns the operator that supplies the join key values for a semi-join reduction of j.
// Normally it just runs the scan keys. If that scan is expensive, returns few rows, and already
// occurs as a build side inside j.Left, keyScan rewrites j.Left so that both uses share one
// execution.
func (p *planner) keyScan(j *plan.Join, keys *plan.Leaf) plan.Node {
	left := *j.Left.(*plan.Leaf)
	rows := p.est.Cardinality(keys).Rows
	if rows > mediumTable || p.work(keys) < minSavedNanos+2*rows*rowNanos {
		return p.sharedKeyScan(keys)
	}
	for i := range left.Joins {
		build := p.buildScan(&left.Joins[i])
		if build == nil || !repeatable(build) {
			continue
		}
		col := slices.IndexFunc(build.Output, func(e plan.Expr) bool {
			projected := *build
			projected.Output = []plan.Expr{e}
			projected.DropUnread()
			return sameKeys(&projected, keys)
		})
		if col < 0 {
			continue
		}
		if left.Joins[i].Build == build {
			left.Joins = slices.Clone(left.Joins)
			left.Joins[i].Build = sharedBuildSide(build)
			j.Left, p.keyBuilds = &left, append(p.keyBuilds, left.Joins[i].Build)
		}
		shared := *left.Joins[i].Build.(*plan.CTEScan)
		return &plan.Project{Input: &shared, Exprs: []plan.Expr{plan.ColumnRef(&shared, col)}, Out: keys.Out}
	}
	return p.sharedKeyScan(keys)
}

// sharedKeyScan wraps a key source in a CTE, so that equal sources run once.
func (p *planner) sharedKeyScan(keys plan.Node) plan.Node {
	l := keys.(*plan.Leaf)
	for _, c := range p.keys {
		if sameKeys(c.Plan.(*plan.Leaf), l) {
			return &plan.CTEScan{CTE: c, Out: c.Out}
		}
	}
	c := &plan.CTE{Name: "keys", Plan: l, Out: l.Out}
	p.keys = append(p.keys, c)
	return &plan.CTEScan{CTE: c, Out: c.Out}
}

// sameKeys reports whether two non-aggregating leaves are equivalent.
func sameKeys(a, b *plan.Leaf) bool {
	return a.Table == b.Table && a.Offline == b.Offline && a.AsOf == b.AsOf && a.Temporal == b.Temporal && a.HasPolicy == b.HasPolicy &&
		slices.Equal(a.Cols, b.Cols) && plan.SameExpr(a.Filter, b.Filter) && plan.SameExpr(a.After, b.After) && plan.EqualLists(a.Output, b.Output) &&
		slices.EqualFunc(a.Joins, b.Joins, func(x, y plan.LeafJoin) bool {
			return x.Kind == y.Kind && x.Build == y.Build && slices.Equal(x.BuildKeys, y.BuildKeys) &&
				plan.EqualLists(x.Keys, y.Keys) && plan.SameExpr(x.Residual, y.Residual) && x.NullAware == y.NullAware
		})
}
