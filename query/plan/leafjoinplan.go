package plan

import (
	"slices"
	"strconv"
)

// fuse pushes a join into the leaf on its left, if servers can run it. l is the join's layout. The
// returned layout omits the columns that are no longer used.
//
// A join with a correlated input is not pushed, so that the other input is read only once.
func (p *planner) fuse(j *Join, l *layout) (Node, *layout) {
	if p.rules.enabled(ruleSemiJoinReduction) {
		p.reduceRightSide(j)
	}
	if p.rules.enabled(ruleDistinctSemiKeys) {
		p.distinctKeys(j)
	}
	if !p.rules.enabled(ruleLeafJoin) || !isPlainScan(j.Left) || len(j.LeftKeys) == 0 || j.NullAware && (len(j.LeftKeys) > 1 || j.Residual != nil) || !leafKind(j) || p.est.cardinality(j.Right).rows > maxBuildRows || isCorrelated(j.Left) || isCorrelated(j.Right) {
		return p.chooseSides(j), l
	}
	leaf := *j.Left.(*Leaf)
	build, keys := p.buildSide(j)
	f := leafFuser{leaf: &leaf, left: j.Left.(*Leaf), build: build, cols: map[int]int{}}
	f.leaf.Cols = slices.Clip(leaf.Cols)
	lj := LeafJoin{Kind: j.Kind, Build: build, BuildKeys: keys, NullAware: j.NullAware}
	for _, k := range j.LeftKeys {
		lj.Keys = append(lj.Keys, f.expr(k))
	}
	lj.Residual = f.expr(j.Residual)
	for _, e := range append(slices.Clone(lj.Keys), lj.Residual) {
		if e != nil && !leafSafe(e, p.dialect) {
			return p.chooseSides(j), l
		}
	}
	leaf.Output, leaf.OutNames, leaf.Out = nil, nil, nil
	var kept []Expr
	for i, e := range l.exprs {
		if v, ok := e.(*columnVar); ok && p.uses.count(v.rel, v.col) <= 0 {
			continue
		}
		kept = append(kept, e)
		c := j.Out[i]
		leaf.Output = append(leaf.Output, f.column(i))
		leaf.OutNames = append(leaf.OutNames, c.Name)
		leaf.Out = append(leaf.Out, c)
	}
	leaf.Joins = append(slices.Clip(leaf.Joins), lj)
	leaf.DropUnread()
	p.fused = true
	return &leaf, newLayout(kept, l.outer)
}

// leafKind reports whether leaves do joins of that kind.
func leafKind(j *Join) bool {
	switch j.Kind {
	case JoinInner, JoinLeft, JoinSemi, JoinAnti:
		return !j.Lateral && j.Asof == nil
	}
	return false
}

// buildSide returns the right side of a join with its keys among its columns.
func (p *planner) buildSide(j *Join) (Node, []int) {
	cols := j.Right.Columns()
	exprs, out := columnRefs(j.Right), slices.Clone(cols)
	keys := make([]int, len(j.RightKeys))
	for i, k := range j.RightKeys {
		if c, ok := k.(*ColRef); ok {
			keys[i] = c.Index
			continue
		}
		keys[i] = len(exprs)
		exprs = append(exprs, k)
		out = append(out, OutCol{Name: "key" + strconv.Itoa(i+1), Type: k.Type()})
	}
	if len(exprs) == len(cols) {
		return j.Right, keys
	}
	return p.project(j.Right, exprs, out), keys
}

// leafFuser rewrites expressions over a join's columns to expressions over the leaf's columns.
type leafFuser struct {
	leaf  *Leaf // receives the referenced build columns
	left  *Leaf // the leaf before the join
	build Node
	cols  map[int]int // build column to index in leaf.Cols
}

func (f *leafFuser) expr(e Expr) Expr {
	return Rewrite(e, func(x Expr) Expr {
		if c, ok := x.(*ColRef); ok {
			return f.column(c.Index)
		}
		return x
	})
}

// column returns column i of the join.
func (f *leafFuser) column(i int) Expr {
	if i < len(f.left.Output) {
		return f.left.Output[i]
	}
	i -= len(f.left.Output)
	c := f.build.Columns()[i]
	at, ok := f.cols[i]
	if !ok {
		at = len(f.leaf.Cols)
		f.cols[i] = at
		f.leaf.Cols = append(f.leaf.Cols, LeafCol{Name: c.Name, Type: c.Type, Join: uint32(len(f.left.Joins) + 1), BuildCol: uint32(i)})
	}
	return &ColRef{Index: at, Name: c.Name, Typ: c.Type}
}

// DropUnread removes the columns of a leaf that none of its expressions reads.
func (l *Leaf) DropUnread() {
	read := make([]bool, len(l.Cols))
	for _, e := range nodeExprs(l) {
		walk(e, func(x Expr) bool {
			if c, ok := x.(*ColRef); ok {
				read[c.Index] = true
			}
			return true
		})
	}
	at := make([]int, len(l.Cols))
	var cols []LeafCol
	for i, c := range l.Cols {
		at[i] = len(cols)
		if read[i] {
			cols = append(cols, c)
		}
	}
	if len(cols) == len(l.Cols) {
		return
	}
	own := copyNode(l).(*Leaf)
	replaceExprs(own, func(e Expr) Expr { return renumber(e, at) })
	own.Cols = cols
	*l = *own
}

// renumber replaces each column index i in e with at[i].
func renumber(e Expr, at []int) Expr {
	return Rewrite(e, func(x Expr) Expr {
		if c, ok := x.(*ColRef); ok && at[c.Index] != c.Index {
			return &ColRef{Index: at[c.Index], Name: c.Name, Typ: c.Typ}
		}
		return x
	})
}

// filterAfter pushes a predicate into Leaf.After of a leaf with joins. It returns nil if that is
// impossible.
func (p *planner) filterAfter(n Node, cond Expr) Node {
	if !isPlainScan(n) || len(n.(*Leaf).Joins) == 0 {
		return nil
	}
	leaf := *n.(*Leaf)
	cond = overLeaf(&leaf, cond)
	if !leafSafe(cond, p.dialect) {
		return nil
	}
	leaf.After = addConjunct(leaf.After, cond)
	return &leaf
}
