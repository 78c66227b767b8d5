package rel

import (
	"errors"
	"slices"

	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// The fastest plan for an operator cannot always spill. If it runs out of memory, its subplan starts over with a slower
// equivalent that can, called its fallback.

// errFallbackFailed is wrapped by the error of a fallback that has run out of memory although the operators above it
// hold little. Their own fallbacks would only double the time to fail at each level.
var errFallbackFailed = errors.New("the fallback has run out of memory")

// withFallback lets op, the operator of n, start over if it runs out of memory. Unlike a restart of the
// whole plan, that is possible after other operators have returned rows or called volatile functions.
func (b *builder) withFallback(n plan.Node, op operator) operator {
	if len(b.q.env.Ports) > 0 {
		return op // a stage receives its input only once, so the Gather above it must start over instead
	}
	r := &restartable{operator: op, builder: b}
	r.next = func(cause error) (plan.Node, error) {
		shortage, ok := errors.AsType[*sqlerr.Error](cause)
		if !ok || shortage.Code != sqlerr.OutOfMemory || errors.Is(cause, errFallbackFailed) {
			return nil, cause
		}
		if n == nil {
			return nil, r.giveUp(shortage)
		}
		fallback := b.fallback(n, cause)
		if fallback == nil {
			return nil, cause
		}
		n = nil // the operators of the fallback have their own
		return fallback, nil
	}
	return r
}

// giveUp closes a fallback that has run out of memory, and returns its error. An operator above may be what holds the
// memory, as when it evaluates a subquery for each row. It must then get the chance to start over.
func (r *restartable) giveUp(shortage *sqlerr.Error) error {
	r.operator.Close()
	if mem := &r.builder.q.Mem; mem.Reserve(0) != nil || mem.UnderPressure(0) {
		return shortage
	}
	marked := *shortage
	marked.Err = errors.Join(shortage.Err, errFallbackFailed)
	return &marked
}

// fallback returns an equivalent of n that will need less memory, or nil.
func (b *builder) fallback(n plan.Node, cause error) plan.Node {
	w := walker{}
	if w.node(n, 1); w.sideEffects { // the subplan must be safe to run twice
		return nil
	}
	if errors.Is(cause, ErrTooManyGroups) {
		return plan.CopyWithHints(n)
	}
	if !b.q.CanSpill() {
		return nil
	}
	if _, ok := n.(*plan.Gather); !ok {
		return operatorFallback(n)
	}
	stages := stageFallbacks{ctes: map[*plan.CTE]*plan.CTE{}}
	if out := stages.apply(n); stages.changed {
		return out
	}
	return nil
}

// operatorFallback returns the fallback of one operator and the leaves directly below it, or nil if it has none.
func operatorFallback(n plan.Node) plan.Node {
	switch n := n.(type) {
	case *plan.Limit:
		if sort, ok := n.Input.(*plan.Sort); ok {
			return withInput(n, operatorFallback(sort))
		}
	case *plan.Sort:
		return withInput(n, withoutLargeTopN(n.Input))
	case *plan.MergeAgg:
		if rows := aggregateRows(n); rows != nil {
			return withClusteredInput(rows)
		}
		if n.GroupingSets != nil || n.Groups > 0 && slices.ContainsFunc(n.Aggs, hasGrowingResult) {
			return withClusteredInput(n.AsAggregate(n.Input))
		}
	case *plan.Aggregate:
		out := n
		// An Aggregate directly above leaves that aggregate always merges their states, with the same keys and calls.
		if rows := aggregateRows(&plan.MergeAgg{Input: n.Input, Groups: len(n.GroupBy)}); rows != nil {
			out = new(*n)
			out.Input, out.GroupBy, out.Aggs = rows.Input, rows.GroupBy, rows.Aggs
		}
		if out = withClusteredInput(out); out != n {
			return out
		}
	}
	return nil
}

// withInput returns a copy of n with another input, or nil if input is nil.
func withInput(n, input plan.Node) plan.Node {
	if input == nil {
		return nil
	}
	out := plan.CopyWithHints(n)
	plan.EachInput(out, func(in *plan.Node) error { *in = input; return nil })
	return out
}

// withoutLargeTopN returns a copy of n, the input of a sort, whose leaf returns all rows. Unlike the sort, a leaf cannot
// spill its top rows. The result is nil unless the leaf keeps more than a batch of them.
func withoutLargeTopN(n plan.Node) plan.Node {
	switch n := n.(type) {
	case *plan.Redistribute:
		return withInput(n, withoutLargeTopN(n.Input))
	case *plan.Leaf:
		if len(n.OrderBy) > 0 && n.Limit > batchRows {
			all := *n
			all.OrderBy, all.Limit = nil, -1
			return &all
		}
	}
	return nil
}

// hasGrowingGroups reports whether the groups of a may outgrow the memory after they have been created. An aggregation
// spills only the rows of new groups, and can move collected values to disk, but not a result such as that of array_agg.
func hasGrowingGroups(a *plan.Aggregate) bool {
	return !a.Partial && len(a.GroupBy) > 0 && slices.ContainsFunc(a.Aggs, hasGrowingResult)
}

// rereadsInput reports whether the operator of a sorts its input itself if its groups outgrow the memory. It does so for
// several grouping sets, because each needs its own order, and evaluates the keys and arguments again for each.
func rereadsInput(a *plan.Aggregate) bool {
	return hasGrowingGroups(a) && len(a.GroupingSets) > 1 &&
		!slices.ContainsFunc(plan.NodeExprs(a), func(e plan.Expr) bool { return plan.Contains(e, isEvaluatedOnce) })
}

// withClusteredInput returns a, or a copy that sorts its input by the grouping keys if it needs that. Each group in memory
// is then complete before the next begins. The sort is stable, so the rows of a group keep their order.
func withClusteredInput(a *plan.Aggregate) *plan.Aggregate {
	if !hasGrowingGroups(a) || rereadsInput(a) {
		return a
	}
	sort := &plan.Sort{Input: a.Input, Limit: -1}
	for _, key := range a.GroupBy {
		if !plan.Contains(key, isEvaluatedOnce) {
			sort.Keys = append(sort.Keys, plan.SortKey{Expr: key})
		}
	}
	sameKey := func(x, y plan.SortKey) bool { return plan.SameExpr(x.Expr, y.Expr) }
	if done, ok := a.Input.(*plan.Sort); ok && slices.EqualFunc(done.Keys, sort.Keys, sameKey) || len(sort.Keys) == 0 {
		return a
	}
	out := *a
	out.Input = sort
	return &out
}

// isEvaluatedOnce reports whether e could differ in a second evaluation, or reads rows that a stage receives only once.
func isEvaluatedOnce(e plan.Expr) bool {
	_, isSubquery := e.(*plan.Subquery)
	return isSubquery || plan.IsVolatileCall(e)
}

// stageFallbacks replaces the operators of the stages below a Gather with their fallbacks.
type stageFallbacks struct {
	ctes    map[*plan.CTE]*plan.CTE // the copies of the shared stages
	changed bool
}

// apply returns a copy of a stage and those below it.
func (f *stageFallbacks) apply(n plan.Node) plan.Node {
	if _, onBroker := n.(*plan.Scatter); onBroker {
		return n
	}
	out := plan.CopyWithHints(n)
	plan.EachInput(out, func(in *plan.Node) error {
		// Skip a leaf's join inputs that are not stages: the broker runs and restarts those separately.
		_, isLeaf := out.(*plan.Leaf)
		if _, isStage := (*in).(*plan.Redistribute); isStage || !isLeaf {
			*in = f.apply(*in)
		}
		return nil
	})
	if _, isLeaf := out.(*plan.Leaf); !isLeaf {
		plan.ReplaceSubplans(out, f.apply)
	}
	switch out := out.(type) {
	case *plan.Redistribute:
		out.FinalPort = 0 // only a MergeAgg reads such a port, and their numbers must have no gaps
	case *plan.CTEScan:
		if f.ctes[out.CTE] == nil {
			f.ctes[out.CTE] = &plan.CTE{Name: out.CTE.Name, Plan: f.statesFromRows(f.apply(out.CTE.Plan), 0), Out: out.CTE.Out}
		}
		out.CTE = f.ctes[out.CTE]
	case *plan.DivideStates:
		out.Input = f.statesFromRows(out.Input, out.Groups())
	}
	if fallback := operatorFallback(out); fallback != nil {
		f.changed = true
		return fallback
	}
	return out
}

// statesFromRows returns n, unless n receives states that may be large from leaves with the given number of
// keys. It then returns a partial aggregation of their rows, which can spill its states.
func (f *stageFallbacks) statesFromRows(n plan.Node, groups int) plan.Node {
	if leaves := leavesOf(n); leaves != nil && len(leaves[0].GroupBy) == groups {
		if rows := aggregateRows(&plan.MergeAgg{Input: n, Groups: groups, Out: n.Columns()}); rows != nil {
			rows.Partial, f.changed = true, true
			return rows
		}
	}
	return n
}
