package plan

import "github.com/alluviumdb/alluvium/internal/column"

// SetParams sets the direct arguments of the aggregate, such as the fraction of percentile_cont. An
// argument that is not constant yet, such as $1, is stored in Spec as a typed NULL, because the
// aggregate's result type depends on the argument's type.
func (c *AggCall) SetParams(params []Expr) error {
	vals, known := constValues(params)
	if known {
		c.Params = nil
		return c.Spec.SetParams(vals)
	}
	c.Params = params
	c.Spec.Params = vals
	return nil
}

func constValues(list []Expr) (vals []column.Value, known bool) {
	known = true
	for _, e := range list {
		if k, ok := e.(*Const); ok {
			vals = append(vals, k.Value)
			continue
		}
		known = false
		vals = append(vals, column.NullValue(e.Type()))
	}
	return vals, known
}

// PartialAggs finds the Leaf or Aggregate at or below n that computes partial aggregates, and
// returns its aggregate calls. Unlike the copies in a MergeAgg, these calls have had parameters
// such as $1 replaced with values. If there is no such operator, it returns the argument others.
func PartialAggs(n Node, others []AggCall) []AggCall {
	switch n := n.(type) {
	case *Leaf:
		return n.Aggs
	case *Aggregate:
		return n.Aggs
	case *Project:
		return PartialAggs(n.Input, others)
	case *SetOp:
		return PartialAggs(n.Left, others)
	}
	return others
}

// GroupPushdown is the HAVING and top-N pushdown into a MergeAgg. It is only a hint: extra groups
// may be returned, because the operators above still filter, sort and limit. Expressions refer to
// the output of the MergeAgg.
type GroupPushdown struct {
	// Having, if set, is a predicate on groups. Groups that fail it may be dropped.
	Having Expr
	// Limit, if not negative, is the number of groups needed: the first by OrderBy, or any if
	// OrderBy is empty.
	OrderBy []SortKey
	Limit   int64
}

// AllGroups returns the GroupPushdown that keeps every group.
func AllGroups() GroupPushdown { return GroupPushdown{Limit: -1} }
