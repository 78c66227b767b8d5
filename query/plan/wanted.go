package plan

import "github.com/alluviumdb/alluvium/query/fn"

// GroupPushdown is the HAVING and top-N pushdown into a MergeAgg. It is only a hint: extra groups
// may be returned, because the operators above still filter, sort and limit. Expressions refer to
// the output of the MergeAgg.
type GroupPushdown struct {
	// Having, if set, is true for every needed group.
	Having Expr
	// Limit, if not negative, is the number of groups needed: the first by OrderBy, or any if
	// OrderBy is empty.
	OrderBy []SortKey
	Limit   int64
}

// allGroups returns the GroupPushdown that keeps every group.
func allGroups() GroupPushdown { return GroupPushdown{Limit: -1} }

// pushHaving pushes a filter into the MergeAgg below it.
func pushHaving(f *Filter, d fn.Dialect) {
	if m, ok := f.Input.(*MergeAgg); ok && m.GroupingSets == nil && leafSafe(f.Cond, d) {
		m.Pushdown.Having = f.Cond
	}
}

// pushGroupTopN pushes a top-N into the MergeAgg at or below n. keys refer to the columns of n.
func pushGroupTopN(n Node, keys []SortKey, limit int64, d fn.Dialect) {
	var m *MergeAgg
	for m == nil {
		switch x := n.(type) {
		case *Project:
			if keys = keysBelow(keys, x.Exprs); keys == nil {
				return
			}
			n = x.Input
		case *Filter:
			if below, ok := x.Input.(*MergeAgg); !ok || below.Pushdown.Having != x.Cond {
				return
			}
			n = x.Input
		case *MergeAgg:
			m = x
		default:
			return
		}
	}
	if m.GroupingSets != nil {
		return
	}
	for _, k := range keys {
		if !leafSafe(k.Expr, d) {
			return
		}
	}
	m.Pushdown.OrderBy, m.Pushdown.Limit = keys, limit
}

// keysBelow returns keys over the columns of a projection as keys over its
// input; nil where rows are multiplied or a key is not a column.
func keysBelow(keys []SortKey, exprs []Expr) []SortKey {
	for _, e := range exprs {
		if isSetCall(e) {
			return nil
		}
	}
	out := make([]SortKey, len(keys))
	for i, k := range keys {
		c, ok := k.Expr.(*ColRef)
		if !ok {
			return nil
		}
		out[i] = k
		out[i].Expr = exprs[c.Index]
	}
	return out
}

// AppendPushdown appends the canonical encoding of x, for use as a cache key.
func AppendPushdown(dst []byte, x *GroupPushdown) ([]byte, error) {
	w := encoder{dst: dst}
	w.pushdown(x)
	return w.dst, w.err
}

func (w *encoder) pushdown(x *GroupPushdown) {
	w.optional(x.Having)
	w.keys(x.OrderBy)
	w.varint(x.Limit)
}

// pushdown decodes a GroupPushdown over the finalized groups of l.
func (d *decoder) pushdown(l *Leaf) *GroupPushdown {
	d.cols = FinishedColumns(l)
	return &GroupPushdown{Having: d.optional(), OrderBy: d.keys(), Limit: d.varint()}
}

// FinishedColumns describes the finished groups of a leaf: its group columns,
// then one result per aggregation.
func FinishedColumns(l *Leaf) []LeafCol {
	var out []LeafCol
	for _, e := range l.GroupBy {
		out = append(out, LeafCol{Type: e.Type()})
	}
	for i := range l.Aggs {
		out = append(out, LeafCol{Type: l.Aggs[i].Spec.ResultType()})
	}
	return out
}
