package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// DivideStates is a step by which servers share the merging of a large group, whose aggregates collect values.
// The columns of Input are the partial states of Aggs. For SplitSets, group keys may precede them.
// As in a MergeAgg, only the Spec of each call matters.
type DivideStates struct {
	Step  StateStep
	Input Node
	// Summaries is the second input of TrimPercentiles, and otherwise nil.
	//
	// INVARIANT: it has the SummarizePercentiles of the Input rows of all servers, and of no other rows.
	Summaries Node
	Aggs      []AggCall
	Parts     int // for SplitSets
}

// StateStep selects what a DivideStates does.
type StateStep uint8

// The steps of DivideStates.
const (
	// SummarizePercentiles returns one column for each exact percentile, with the summary of its state.
	SummarizePercentiles StateStep = iota
	// TrimPercentiles removes the values that cannot be the result from the state of each exact percentile.
	TrimPercentiles
	// SplitSets divides the set of each distinct count by value, and prepends the number of the part. All other
	// states go to part 0. Without group keys, that part has a row even if the input has none.
	SplitSets
)

// Groups returns the number of group keys.
func (n *DivideStates) Groups() int { return len(n.Input.Columns()) - len(StateColumns(n.Aggs)) }

// Columns implements Node.
func (n *DivideStates) Columns() (out []OutCol) {
	switch n.Step {
	case TrimPercentiles:
		return n.Input.Columns()
	case SplitSets:
		return slices.Concat([]OutCol{{Name: "part", Type: schema.Int32}}, n.Input.Columns())
	}
	for i := range n.Aggs {
		if n.Aggs[i].Spec.CanTrim() {
			out = append(out, OutCol{Name: "summary", Type: schema.Bytea})
		}
	}
	return out
}

// Inputs implements Node.
func (n *DivideStates) Inputs() []Node {
	if n.Summaries == nil {
		return []Node{n.Input}
	}
	return []Node{n.Input, n.Summaries}
}
