package exec

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/group"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/startree"
)

// source finds the star-tree metrics from which aggregate c can be computed.
func (m *treeMatch) source(c *group.Call) (treeSource, bool) {
	spec, cols := c.Call.Spec, m.q.Leaf.Cols
	key, ok := startree.Key(c.Call, cols)
	if !ok {
		return treeSource{}, false
	}
	if at := m.meta.Metric(key); at >= 0 && m.meta.Metrics[at].States == len(spec.StateTypes()) {
		return oneTerm(allStates(at, len(spec.StateTypes()))), true
	}
	if spec.Distinct || len(c.Call.Args) != 1 {
		return treeSource{}, false
	}
	arg := c.Call.Args[0]
	switch spec.Name {
	case "count":
		return m.countSource(arg)
	case "avg":
		return m.avgSource(arg)
	case "sum":
		return m.sumSource(arg)
	}
	return treeSource{}, false
}

func oneTerm(t treeMetricTerm) treeSource { return treeSource{terms: []treeMetricTerm{t}} }

func allStates(metric, n int) treeMetricTerm {
	t := treeMetricTerm{}
	for k := range n {
		t.ms, t.ks = append(t.ms, metric), append(t.ks, k)
	}
	return t
}

// metric returns the metric index of a parameterless aggregate, or -1.
func (m *treeMatch) metric(name string, arg plan.Expr) int {
	key, ok := startree.ArgKey(name, arg, m.q.Leaf.Cols)
	if !ok {
		return -1
	}
	return m.meta.Metric(key)
}

// countSource derives count(x) from count(*) if x has no NULLs.
func (m *treeMatch) countSource(arg plan.Expr) (treeSource, bool) {
	at := m.meta.Metric(startree.CountKey)
	if at < 0 || !m.neverNull(arg) {
		return treeSource{}, false
	}
	return oneTerm(allStates(at, 1)), true
}

// avgSource derives avg(x) from sum(x) and count(x).
func (m *treeMatch) avgSource(arg plan.Expr) (treeSource, bool) {
	sum, count := m.metric("sum", arg), m.metric("count", arg)
	if count < 0 && m.neverNull(arg) {
		count = m.meta.Metric(startree.CountKey)
	}
	if sum < 0 || count < 0 {
		return treeSource{}, false
	}
	return oneTerm(treeMetricTerm{ms: []int{sum, count}, ks: []int{0, 0}}), true
}

// sumSource derives sum(x) from the state of avg(x), or an integer sum(a ± b) from sum(a) and
// sum(b).
func (m *treeMatch) sumSource(arg plan.Expr) (treeSource, bool) {
	if at := m.metric("avg", arg); at >= 0 {
		return oneTerm(treeMetricTerm{ms: []int{at}, ks: []int{0}}), true
	}
	call, ok := arg.(*plan.Call)
	if !ok || len(call.Args) != 2 || call.Fn.Name != "+" && call.Fn.Name != "-" || !m.sumDistributes(call) {
		return treeSource{}, false
	}
	var out treeSource
	for i, a := range call.Args {
		at := m.metric("sum", a)
		if at < 0 {
			return treeSource{}, false
		}
		t := allStates(at, 1)
		t.negate = i == 1 && call.Fn.Name == "-"
		out.terms = append(out.terms, t)
	}
	return out, true
}

// neverNull reports whether an expression is a column without NULLs.
func (m *treeMatch) neverNull(e plan.Expr) bool {
	ref, ok := e.(*plan.ColRef)
	if !ok {
		return false
	}
	c := m.raw.Cols[ref.Index]
	return c.Const == nil && c.Source != nil && !c.HasNulls()
}

// sumDistributes reports whether sum(a ± b) equals sum(a) ± sum(b): both are non-NULL integers of
// the same type, and no row can raise an overflow error.
func (m *treeMatch) sumDistributes(call *plan.Call) bool {
	lo, hi := int64(math.MinInt64), int64(math.MaxInt64)
	switch {
	case !call.Typ.IsInteger() || call.Typ.ID == schema.TypeInt16:
		return false
	case call.Typ.Kind() == schema.KindInt32:
		lo, hi = math.MinInt32, math.MaxInt32
	}
	var least, most [2]float64
	for i, a := range call.Args {
		ref, ok := a.(*plan.ColRef)
		if !ok || ref.Typ != call.Typ || !m.neverNull(a) {
			return false
		}
		meta := m.raw.Cols[ref.Index].Meta
		if !meta.HasRange || m.raw.Cols[ref.Index].Cast {
			return false
		}
		least[i], most[i] = float64(meta.Min.I), float64(meta.Max.I)
	}
	if call.Fn.Name == "-" {
		least[1], most[1] = -most[1], -least[1]
	}
	// Half the range leaves a margin for float64 rounding.
	return least[0]+least[1] > float64(lo)/2 && most[0]+most[1] < float64(hi)/2
}
