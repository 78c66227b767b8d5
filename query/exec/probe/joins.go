package probe

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Joins is the join pipeline of a leaf, shared by its workers.
type Joins struct {
	task        *scan.Task
	steps       []step
	after       int  // post-join filter (Leaf.After) in Task.Exprs, or -1
	filterFirst bool // see mustFilterFirst
}

// step is one join in a leaf's sequence of hash joins.
type step struct {
	*plan.LeafJoin
	keys     []int // probe keys, as indexes into Task.Exprs
	residual int   // residual predicate in Task.Exprs, or -1
	band     *band // inequalities of the residual predicate that an index can serve, or nil
	none     uint32
	// repeats is true if this join or an earlier one can output a table row more than once.
	repeats bool
	// feedsLaterJoin is true if a later join uses a column of this build side as its key.
	feedsLaterJoin bool
	side           *buildSummary
}

// Check returns an internal error if the joins of l are malformed or unsupported.
func Check(l *plan.Leaf) error {
	for i := range l.Joins {
		j := &l.Joins[i]
		switch {
		case j.Table == nil || j.Table.IsBare():
			return sqlerr.New(sqlerr.InternalError, "leaf join %d has no build side", i+1)
		case j.Kind != plan.JoinInner && j.Kind != plan.JoinLeft && j.Kind != plan.JoinSemi && j.Kind != plan.JoinAnti:
			return sqlerr.New(sqlerr.InternalError, "leaf join %d has an unsupported join type", i+1)
		case len(j.Keys) == 0 || len(j.Keys) != len(j.Table.Keys()):
			return sqlerr.New(sqlerr.InternalError, "leaf join %d has %d probe keys but %d build keys", i+1, len(j.Keys), len(j.Table.Keys()))
		case !sameKinds(j):
			return sqlerr.New(sqlerr.InternalError, "leaf join %d has mismatched key types", i+1)
		case j.NullAware && (j.Kind != plan.JoinAnti || len(j.Keys) != 1 || j.Residual != nil):
			return sqlerr.New(sqlerr.InternalError,
				"leaf join %d is invalid: a null-aware join must be an anti join with one key and no residual predicate", i+1)
		}
	}
	for i := range l.Cols {
		if c := &l.Cols[i]; c.Join > 0 && !hasColumn(l, c) {
			return sqlerr.New(sqlerr.InternalError, "joined column %s does not match any column on the build side of its join", c.Name)
		}
	}
	return nil
}

func hasColumn(l *plan.Leaf, c *plan.LeafCol) bool {
	if int(c.Join) > len(l.Joins) || c.ID != 0 || c.Pseudo != "" {
		return false
	}
	cols := l.Joins[c.Join-1].Table.Rows().Cols
	return int(c.BuildCol) < len(cols) && cols[c.BuildCol].Kind() == c.Type.Kind()
}

// sameKinds reports whether the probe and build key kinds are compatible.
func sameKinds(j *plan.LeafJoin) bool {
	for i, k := range j.Keys {
		have, want := k.Type().Kind(), j.Table.Rows().Cols[j.Table.Keys()[i]].Kind()
		whole := func(k schema.Kind) bool { return k == schema.KindInt32 || k == schema.KindInt64 }
		if have != want && !(whole(have) && whole(want)) {
			return false
		}
	}
	return true
}

// New prepares the joins of a leaf. It returns nil if the leaf has no joins.
func New(t *scan.Task) *Joins {
	if !t.HasJoins() {
		return nil
	}
	j := &Joins{task: t, after: -1, filterFirst: mustFilterFirst(t.Leaf)}
	repeats := false
	for i := range t.Leaf.Joins {
		s := step{LeafJoin: &t.Leaf.Joins[i], residual: -1, side: &buildSummary{}}
		for _, k := range s.Keys {
			s.keys = append(s.keys, t.AddExpr(k))
			if c, ok := k.(*plan.ColRef); ok && t.Leaf.Cols[c.Index].Join > 0 {
				j.steps[t.Leaf.Cols[c.Index].Join-1].feedsLaterJoin = true
			}
		}
		if s.Residual != nil {
			s.residual, s.band = addCondition(t, s.Residual), newBand(t, i)
		}
		s.none = uint32(s.Table.Rows().N)
		repeats = repeats || s.HasColumns() && !s.Table.Unique()
		s.repeats = repeats
		j.steps = append(j.steps, s)
	}
	if t.Leaf.After != nil {
		j.after = addCondition(t, t.Leaf.After)
	}
	return j
}

// Empty reports whether an inner or semi join has no build keys, so that no row can match. j may be
// nil.
func (j *Joins) Empty() bool {
	return j != nil && slices.ContainsFunc(j.steps, func(s step) bool { return s.needsMatch() && s.Table.Distinct() == 0 })
}

// addCondition adds a predicate to the task's expressions and returns its index. As a plain expression,
// an AND would evaluate a fallible conjunct even for the rows in which its guard is NULL.
func addCondition(t *scan.Task, cond plan.Expr) int {
	if _, isAnd := cond.(*plan.And); isAnd && plan.CanFail(cond) {
		cond = plan.TrueOrFalse(cond)
	}
	return t.AddExpr(cond)
}
