package physical

import (
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// fuse pushes the join j down into the table scan, or UNION ALL of scans, that is its left input,
// so that servers run the join. If that is not possible, j stays on the broker. l is the layout of
// j. The layout of a pushed join omits the columns that are no longer used.
//
// A join with a correlated input stays on the broker, so that its other input is read once instead
// of once per outer row.
func (p *planner) fuse(j *plan.Join, l *layout) (plan.Node, *layout) {
	if p.rules.Enabled(optrule.SemiJoinReduction) {
		p.reduceRightSide(j)
	}
	if p.rules.Enabled(optrule.DistinctSemiKeys) {
		p.distinctKeys(j)
	}
	if !p.rules.Enabled(optrule.LeafJoin) || len(j.LeftKeys) == 0 || j.NullAware && (len(j.LeftKeys) > 1 || j.Residual != nil) ||
		!leafSupportsJoin(j) || plan.IsCorrelated(j.Left) || plan.IsCorrelated(j.Right) {
		return p.chooseSides(j), l
	}
	leaves := p.probeLeaves(j.Left)
	if leaves == 0 || !fitsInLeaves(leaves, p.est.Cardinality(j.Left).Rows, p.est.Cardinality(j.Right).Rows) {
		return p.chooseSides(j), l
	}
	used, outputs := p.usedColumns(l)
	build, keys := p.buildSide(j)
	if leaves > 1 {
		build = sharedBuildSide(build)
	}
	fused := p.inLeaves(j.Left, func(left *plan.Leaf) *plan.Leaf { return p.leafJoin(left, j, build, keys, outputs) })
	if fused == nil {
		return p.chooseSides(j), l
	}
	p.fused = true
	return fused, used
}

// leafJoin returns a copy of left that runs j and returns the given columns of j. It returns nil if
// servers cannot evaluate the join condition.
func (p *planner) leafJoin(left *plan.Leaf, j *plan.Join, build plan.Node, keys, outputs []int) *plan.Leaf {
	leaf := *left
	f := leafFuser{leaf: &leaf, left: left, build: build, cols: map[int]int{}}
	f.leaf.Cols = slices.Clip(leaf.Cols)
	lj := plan.LeafJoin{Kind: j.Kind, Build: build, BuildKeys: keys, NullAware: j.NullAware}
	for _, k := range j.LeftKeys {
		lj.Keys = append(lj.Keys, f.expr(k))
	}
	lj.Residual = f.expr(j.Residual)
	for _, e := range append(slices.Clone(lj.Keys), lj.Residual) {
		if e != nil && !norm.LeafSafe(e, p.dialect) {
			return nil
		}
		// left.After is a filter that runs after all joins in the scan, so a newly pushed join
		// would run before it. The join condition e could then raise an error for a row that the
		// filter should have removed.
		if left.After != nil && canFail(e) {
			return nil
		}
	}
	p.setSwapRows(left, &lj)
	lj.FewRows = p.returnsFewRows(lj.Build)
	leaf.Output, leaf.OutNames, leaf.Out = nil, nil, nil
	for _, i := range outputs {
		c := j.Out[i]
		leaf.Output = append(leaf.Output, f.column(i))
		leaf.OutNames = append(leaf.OutNames, c.Name)
		leaf.Out = append(leaf.Out, c)
	}
	leaf.Joins = append(slices.Clip(leaf.Joins), lj)
	leaf.DropUnread()
	if j.Kind == plan.JoinInner && p.rules.Enabled(optrule.LateJoinReduction) {
		p.reduceEarlierJoins(&leaf)
	}
	return &leaf
}

// A statement is re-planned with the join sides swapped if the actual build side has at least
// minSwapRows rows, and exceeds both its estimate and the unfiltered probe table by these factors.
const (
	minSwapRows        = 100_000
	swapEstimateFactor = 8
	swapProbeFactor    = 2
)

// setSwapRows enables adaptive re-planning for j, a join that is pushed into the scan probe. If the
// build side reaches j.SwapRows rows at run time, the statement restarts with the join sides
// swapped. This applies only if the build side is a filtered scan: a scan streams its rows, so a
// restart loses little work, and costmodel.WithMinRows can correct its estimate.
func (p *planner) setSwapRows(probe *plan.Leaf, j *plan.LeafJoin) {
	if j.Kind != plan.JoinInner || !plan.IsPlainScan(j.Build) || !p.rules.Enabled(optrule.ReorderJoins) || !p.est.HasStatistics(probe) {
		return
	}
	if build := j.Build.(*plan.Leaf); build.Filter != nil && build.Table.ID != probe.Table.ID {
		j.SwapRows = max(minSwapRows, swapEstimateFactor*p.est.Cardinality(build).Rows, swapProbeFactor*p.est.Table(probe).Rows)
	}
}

// returnsFewRows decides plan.LeafJoin.FewRows. An estimate can be wrong by any factor, so the table must also be
// small enough for the broker to relay all its rows.
func (p *planner) returnsFewRows(build plan.Node) bool {
	const mostRows, mostTableRows = 2000, 250_000
	scan, ok := build.(*plan.Leaf)
	return ok && p.est.HasStatistics(scan) && p.est.Table(scan).Rows <= mostTableRows && p.est.Cardinality(scan).Rows <= mostRows
}

// canFail reports whether e, which may be nil, can raise an error that depends on the row.
func canFail(e plan.Expr) bool { return e != nil && !rls.Leakproof(e, norm.FoldsAtBind) }

// leafSupportsJoin reports whether a leaf can run this kind of join.
func leafSupportsJoin(j *plan.Join) bool {
	switch j.Kind {
	case plan.JoinInner, plan.JoinLeft, plan.JoinSemi, plan.JoinAnti:
		return !j.Lateral && j.Asof == nil
	}
	return false
}

// buildSide returns the right input of a join, extended with any computed keys, and the indexes of
// the key columns.
func (p *planner) buildSide(j *plan.Join) (plan.Node, []int) {
	cols := j.Right.Columns()
	exprs, out := plan.ColumnRefs(j.Right), slices.Clone(cols)
	keys := make([]int, len(j.RightKeys))
	for i, k := range j.RightKeys {
		if c, ok := k.(*plan.ColRef); ok {
			keys[i] = c.Index
			continue
		}
		keys[i] = len(exprs)
		exprs = append(exprs, k)
		out = append(out, plan.OutCol{Name: "key" + strconv.Itoa(i+1), Type: k.Type()})
	}
	if len(exprs) == len(cols) {
		return j.Right, keys
	}
	return p.project(j.Right, exprs, out), keys
}

// leafFuser rewrites expressions over a join's columns to expressions over the leaf's columns.
type leafFuser struct {
	leaf  *plan.Leaf // the new scan that runs the join; build-side columns are added to its Cols
	left  *plan.Leaf // the original probe-side scan, without the join
	build plan.Node
	cols  map[int]int // maps an output column of build to its index in leaf.Cols
}

func (f *leafFuser) expr(e plan.Expr) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if c, ok := x.(*plan.ColRef); ok {
			return f.column(c.Index)
		}
		return x
	})
}

// column returns output column i of the join as an expression over the leaf. It adds a build-side
// column to the leaf on first use.
func (f *leafFuser) column(i int) plan.Expr {
	if i < len(f.left.Output) {
		return f.left.Output[i]
	}
	i -= len(f.left.Output)
	c := f.build.Columns()[i]
	at, ok := f.cols[i]
	if !ok {
		at = len(f.leaf.Cols)
		f.cols[i] = at
		f.leaf.Cols = append(f.leaf.Cols, plan.LeafCol{Name: c.Name, Type: c.Type, Join: uint32(len(f.left.Joins) + 1), BuildCol: uint32(i)})
	}
	return &plan.ColRef{Index: at, Name: c.Name, Typ: c.Type}
}

// filterAfter pushes a predicate into Leaf.After of a leaf with joins. It returns nil if that is
// impossible.
func (p *planner) filterAfter(n plan.Node, cond plan.Expr) plan.Node {
	if !plan.IsPlainScan(n) || len(n.(*plan.Leaf).Joins) == 0 {
		return nil
	}
	leaf := *n.(*plan.Leaf)
	cond = plan.OverLeaf(&leaf, cond)
	if !norm.LeafSafe(cond, p.dialect) {
		return nil
	}
	leaf.After = plan.AddConjunct(leaf.After, cond)
	return &leaf
}
