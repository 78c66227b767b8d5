package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// plannedSemi is a semi join with the plan of its subquery.
type plannedSemi struct {
	logical.SemiJoinSpec
	node   plan.Node // plan of the subquery; nil until planSemi has run
	layout *layout
}

// addSemi records a semi or anti join. As written, a correlated subquery reads only the rows that
// match an outer row, so its fallible predicates must not see other rows. They become part of the
// join's residual predicate.
func (j *joiner) addSemi(s logical.SemiJoinSpec) {
	semi := &plannedSemi{SemiJoinSpec: s}
	j.semis = append(j.semis, semi)
	if !s.Correlated {
		return
	}
	hasSafeKey := slices.ContainsFunc(s.Conds, func(c plan.Expr) bool {
		_, _, isKey := logical.EquiJoinKeys(c, j.local, s.Rels)
		return isKey && !norm.CanFail(c)
	})
	for i, c := range semi.Conds {
		if hasSafeKey && norm.IsJoinEquality(c) && norm.CanFail(c) {
			semi.Conds[i] = plan.TrueOrFalse(c) // not a join key, which is computed for all rows
		}
	}
	for i, c := range semi.Inner {
		if norm.CanFail(c) && norm.CanCatch(c) && !norm.IsJoinEquality(c) {
			semi.Inner[i], semi.Conds = norm.Prefilter(c), append(semi.Conds, c)
			j.p.uses.Hold(c)
		}
	}
}

// planSemi plans the subquery of a semi or anti join, unless it already has a plan.
func (j *joiner) planSemi(s *plannedSemi) (err error) {
	if s.node == nil {
		s.node, s.layout, err = j.p.planFrom(s.Items, s.Inner, j.outer)
	}
	return err
}

// semi adds a semi or anti join on top of n.
func (j *joiner) semi(n plan.Node, l *layout, s *plannedSemi) (plan.Node, *layout, error) {
	if err := j.planSemi(s); err != nil {
		return nil, nil, err
	}
	join, _, err := j.p.join(s.Kind, n, l, j.local, s.node, s.layout, s.Rels, s.Conds)
	if err != nil {
		return nil, nil, err
	}
	join.Out, join.NullAware = join.Out[:len(n.Columns())], s.NullAware
	n, l = j.p.fuse(join, l)
	return n, l, nil
}

// earlySemiRatio decides whether a semi join runs before the other joins. It may do so only if its
// subquery has at most this fraction of the rows of the FROM item that it filters.
const earlySemiRatio = 0.2

// pushSemiJoins applies each selective semi join directly to the FROM item that it filters. The
// other semi joins run after all joins, when fewer rows remain.
func (j *joiner) pushSemiJoins(parts []subplan) error {
	var late []*plannedSemi
	for _, s := range j.semis {
		if err := j.planSemi(s); err != nil {
			return err
		}
		i := j.semiJoinItem(s)
		if i < 0 || s.Kind == plan.JoinAnti ||
			j.p.est.Cardinality(s.node).Rows > j.p.est.Cardinality(parts[i].node).Rows*earlySemiRatio ||
			j.matchesMostRows(s, parts, i) {
			late = append(late, s)
			continue
		}
		var err error
		if parts[i].node, parts[i].layout, err = j.semi(parts[i].node, parts[i].layout, s); err != nil {
			return err
		}
	}
	j.semis = late
	return nil
}

// matchesMostRows reports whether the subquery of s is large and contains most of the join keys of
// FROM item i. Such a semi join removes few rows, and running it last lets semi-join reduction
// shrink the subquery.
func (j *joiner) matchesMostRows(s *plannedSemi, parts []subplan, i int) bool {
	sub := j.p.est.Cardinality(s.node)
	if sub.Rows < manySemiRows {
		return false
	}
	for _, c := range s.Conds {
		if outer, inner, ok := logical.EquiJoinKeys(c, j.rels[i], s.Rels); ok {
			if col := s.layout.find(inner); col < 0 || sub.DistinctOf(col) < unselectiveKeyFraction*j.keyOf(outer, parts).distinct {
				return false
			}
		}
	}
	return true
}

// unselectiveKeyFraction is the fraction of a FROM item's join keys that a subquery must contain for its semi
// join to count as unselective.
const unselectiveKeyFraction = 0.9

// semiJoinItem returns the index of the FROM item that the predicates of a semi join reference, or
// -1 if they reference several.
func (j *joiner) semiJoinItem(s *plannedSemi) int {
	used := logical.RelSet{}
	for _, c := range s.Conds {
		used = used.Union(j.local.Used(c))
	}
	return slices.IndexFunc(j.rels, func(r logical.RelSet) bool { return r.ContainsAll(used) })
}

const (
	// maxDedupRatio is the largest ratio of distinct keys to rows at which deduplication pays off.
	maxDedupRatio = 0.5
	// manySemiRows is the smallest input that is worth deduplicating.
	manySemiRows = 10_000
)

// distinctKeys deduplicates the right side of a semi or anti join if most of its keys repeat.
func (p *planner) distinctKeys(j *plan.Join) {
	if j.Kind != plan.JoinSemi && j.Kind != plan.JoinAnti || j.Residual != nil || len(j.RightKeys) == 0 || !plan.IsPlainScan(j.Right) {
		return
	}
	in := p.est.Cardinality(j.Right)
	if in.Rows < manySemiRows || costmodel.GroupCount(in, j.RightKeys) > maxDedupRatio*in.Rows {
		return
	}
	cols := j.Right.Columns()
	var out []plan.OutCol
	for _, k := range j.RightKeys {
		c, ok := k.(*plan.ColRef)
		if !ok || in.Cols[c.Index].Distinct == 0 { // no statistics
			return
		}
		out = append(out, cols[c.Index])
	}
	leaf := p.leafAggregate(j.Right.(*plan.Leaf), j.RightKeys, nil, out)
	if leaf == nil {
		return
	}
	leaf.DropUnread()
	j.Right = &plan.MergeAgg{Input: leaf, Groups: len(out), Pushdown: plan.AllGroups(), Out: out}
	j.RightKeys = slices.Clone(j.RightKeys)
	for i := range out {
		j.RightKeys[i] = plan.ColumnRef(j.Right, i)
	}
}
