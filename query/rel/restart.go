package rel

import (
	"errors"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
)

// ErrTooManyGroups is wrapped by the error of a server that ran out of memory although it could have
// returned partial aggregates instead of finalizing its groups. The rest of the query then asks only for
// partial aggregates.
var ErrTooManyGroups = errors.New("the groups do not fit in the memory of a server")

// restartable runs a subplan, and can start over with an equivalent one until it has returned its first
// batch (Markl et al., "Robust Query Processing through Progressive Optimization", 2004). No other code
// changes the plan of a running query.
type restartable struct {
	operator
	builder *builder
	// next chooses the subplan to start over with, like Env.Replan.
	next    func(cause error) (plan.Node, error)
	isRoot  bool
	started bool // the first call of Next has returned
}

func (r *restartable) Open() error {
	r.started = false
	err := r.operator.Open()
	if err != nil {
		_, err = r.restart(err)
	}
	return err
}

func (r *restartable) Next() (*column.Batch, error) {
	for !r.started {
		b, err := r.operator.Next()
		if restarted, err := r.restart(err); !restarted || err != nil {
			r.started = true
			return b, err
		}
	}
	return r.operator.Next()
}

// restart opens the next subplan. If there is none, it returns false and cause, which may be nil.
func (r *restartable) restart(cause error) (bool, error) {
	n, err := r.next(cause)
	if n == nil || err != nil {
		return false, err
	}
	q := r.builder.q
	if errors.Is(cause, ErrTooManyGroups) {
		q.statesOnly.Store(true)
	}
	if r.operator.Close(); r.isRoot {
		q.closeAllFiles()
		clear(q.ctes)
		q.freeIndexes()
	}
	// Reserve returns the freed memory to the pool, which servers in this process share.
	if err := q.Mem.Reserve(0); err != nil {
		return false, err
	}
	op, err := r.builder.Build(n)
	if err != nil {
		return false, err
	}
	r.operator = op
	return true, r.Open()
}

// withFallback lets op, the operator of n, start over if it runs out of memory. Unlike a restart of the
// whole plan, that is possible after other operators have returned rows or called volatile functions.
func (b *builder) withFallback(n plan.Node, op operator) operator {
	if len(b.q.env.Ports) > 0 {
		return op // a stage receives its input only once, so the Gather above it must start over instead
	}
	return &restartable{operator: op, builder: b, next: func(cause error) (plan.Node, error) {
		if cause == nil || n == nil || sqlerr.Code(cause) != sqlerr.OutOfMemory {
			return nil, cause
		}
		fallback := b.fallback(n, cause)
		if fallback == nil {
			return nil, cause
		}
		n = nil // the operators of the fallback have their own
		return fallback, nil
	}}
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
	switch n := n.(type) {
	case *plan.Gather:
		if out := withRowsFromLeaves(n, map[*plan.CTE]*plan.CTE{}); plan.CollectingLeaves(out) < plan.CollectingLeaves(n) {
			return out
		}
	case *plan.MergeAgg:
		if out := aggregateRows(n); out != nil {
			return out
		}
	}
	return nil
}

// withRowsFromLeaves returns a copy of a stage and those below it, in which the leaves that collect values
// send rows instead. ctes has the copies of the shared stages.
func withRowsFromLeaves(n plan.Node, ctes map[*plan.CTE]*plan.CTE) plan.Node {
	if _, onBroker := n.(*plan.Scatter); onBroker {
		return n
	}
	out := plan.CopyWithHints(n)
	plan.EachInput(out, func(in *plan.Node) error {
		// Skip a leaf's join inputs that are not stages: the broker runs and restarts those separately.
		_, isLeaf := out.(*plan.Leaf)
		if _, isStage := (*in).(*plan.Redistribute); isStage || !isLeaf {
			*in = withRowsFromLeaves(*in, ctes)
		}
		return nil
	})
	if _, isLeaf := out.(*plan.Leaf); !isLeaf {
		plan.ReplaceSubplans(out, func(sub plan.Node) plan.Node { return withRowsFromLeaves(sub, ctes) })
	}
	switch out := out.(type) {
	case *plan.Redistribute:
		out.FinalPort = 0 // only a MergeAgg reads such a port, and their numbers must have no gaps
	case *plan.CTEScan:
		if ctes[out.CTE] == nil {
			ctes[out.CTE] = &plan.CTE{Name: out.CTE.Name, Plan: statesFromRows(withRowsFromLeaves(out.CTE.Plan, ctes), 0), Out: out.CTE.Out}
		}
		out.CTE = ctes[out.CTE]
	case *plan.DivideStates:
		out.Input = statesFromRows(out.Input, out.Groups())
	case *plan.MergeAgg:
		if rows := aggregateRows(out); rows != nil {
			return rows
		}
	case *plan.Aggregate: // merges the states of grouping sets, if its leaves aggregate
		if rows := aggregateRows(&plan.MergeAgg{Input: out.Input, Groups: len(out.GroupBy)}); rows != nil {
			out.Input, out.GroupBy, out.Aggs = rows.Input, rows.GroupBy, rows.Aggs
		}
	}
	return out
}

// statesFromRows returns n, unless n receives the states of leaves that collect values, and have the given number of
// keys. It then returns a partial aggregation of their rows, which can spill its states.
func statesFromRows(n plan.Node, groups int) plan.Node {
	if leaves := leavesOf(n); leaves != nil && len(leaves[0].GroupBy) == groups {
		if rows := aggregateRows(&plan.MergeAgg{Input: n, Groups: groups, Out: n.Columns()}); rows != nil {
			rows.Partial = true
			return rows
		}
	}
	return n
}
