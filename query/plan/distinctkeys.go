package plan

import "slices"

const (
	// fewDistinct is the largest ratio of distinct keys to rows at which deduplication pays off.
	fewDistinct = 0.5
	// manySemiRows is the smallest input that is worth deduplicating.
	manySemiRows = 10_000
)

// distinctKeys deduplicates the right side of a semi or anti join if most of its keys repeat.
func (p *planner) distinctKeys(j *Join) {
	if j.Kind != JoinSemi && j.Kind != JoinAnti || j.Residual != nil || len(j.RightKeys) == 0 || !isPlainScan(j.Right) {
		return
	}
	in := p.est.cardinality(j.Right)
	if in.rows < manySemiRows || groupCount(in, j.RightKeys) > fewDistinct*in.rows {
		return
	}
	cols := j.Right.Columns()
	var out []OutCol
	for _, k := range j.RightKeys {
		c, ok := k.(*ColRef)
		if !ok || in.cols[c.Index].distinct == 0 { // no statistics
			return
		}
		out = append(out, cols[c.Index])
	}
	leaf := p.leafAggregate(j.Right.(*Leaf), j.RightKeys, nil, out)
	if leaf == nil {
		return
	}
	leaf.DropUnread()
	j.Right = &MergeAgg{Input: leaf, Groups: len(out), Pushdown: allGroups(), Out: out}
	j.RightKeys = slices.Clone(j.RightKeys)
	for i := range out {
		j.RightKeys[i] = columnRef(j.Right, i)
	}
}
