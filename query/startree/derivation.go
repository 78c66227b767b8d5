package startree

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
)

// Deriver computes the aggregates of a leaf from the metrics of one star-tree in one segment.
type Deriver struct {
	Meta  *segment.StarTreeMeta
	Cols  []plan.LeafCol
	Stats ColumnStats
}

// ColumnStats describes a leaf's columns, by index, in the segment that has the star-tree.
type ColumnStats interface {
	// NeverNull reports whether the column is stored and has no NULLs.
	NeverNull(col int) bool
	// IntRange returns the bounds of a stored integer column. ok is false if they are unknown.
	IntRange(col int) (lo, hi int64, ok bool)
}

// Derivation lists the star-tree metrics (pre-aggregated states) from which an aggregate of the
// query is computed. It is empty if the aggregate is computed from the tree's dimension columns
// instead, as min of a dimension can be.
type Derivation struct {
	Terms []Term
}

// Term is one pre-aggregated input of an aggregate, such as sum(b) in sum(a) - sum(b).
// Its state column i is column States[i] of star-tree metric Metrics[i].
type Term struct {
	Metrics, States []int
	Negate          bool
}

// Derive finds the star-tree metrics from which aggregate c can be computed.
func (d *Deriver) Derive(c *plan.AggCall) (Derivation, bool) {
	c = unwrapped(c)
	spec, cols := c.Spec, d.Cols
	key, ok := metricKey(c, cols)
	if !ok {
		return Derivation{}, false
	}
	if at := d.Meta.Metric(key); at >= 0 && d.Meta.Metrics[at].States == len(spec.StateTypes()) {
		return oneTerm(allStates(at, len(spec.StateTypes()))), true
	}
	if spec.Distinct || len(c.Args) != 1 {
		return Derivation{}, false
	}
	arg := c.Args[0]
	switch spec.Name {
	case "count":
		return d.countSource(arg)
	case "avg":
		return d.avgSource(arg)
	case "sum":
		return d.sumSource(arg)
	}
	return Derivation{}, false
}

// unwrapped returns the call whose states c accumulates; see agg.Spec.Partial.
func unwrapped(c *plan.AggCall) *plan.AggCall {
	inner := *c
	inner.Spec = c.Spec.WithoutPartial()
	return &inner
}

func oneTerm(t Term) Derivation { return Derivation{Terms: []Term{t}} }

func allStates(metric, n int) Term {
	t := Term{}
	for k := range n {
		t.Metrics, t.States = append(t.Metrics, metric), append(t.States, k)
	}
	return t
}

// metric returns the metric index of a parameterless aggregate, or -1.
func (d *Deriver) metric(name string, arg plan.Expr) int {
	key, ok := argKey(name, arg, d.Cols)
	if !ok {
		return -1
	}
	return d.Meta.Metric(key)
}

// countSource derives count(x) from count(*) if x has no NULLs.
func (d *Deriver) countSource(arg plan.Expr) (Derivation, bool) {
	at := d.Meta.Metric(CountKey)
	if at < 0 || !d.neverNull(arg) {
		return Derivation{}, false
	}
	return oneTerm(allStates(at, 1)), true
}

// avgSource derives avg(x) from sum(x) and count(x).
func (d *Deriver) avgSource(arg plan.Expr) (Derivation, bool) {
	sum, count := d.metric("sum", arg), d.metric("count", arg)
	if count < 0 && d.neverNull(arg) {
		count = d.Meta.Metric(CountKey)
	}
	if sum < 0 || count < 0 {
		return Derivation{}, false
	}
	return oneTerm(Term{Metrics: []int{sum, count}, States: []int{0, 0}}), true
}

// sumSource derives sum(x) from the state of avg(x), or an integer sum(a ± b) from sum(a) and
// sum(b).
func (d *Deriver) sumSource(arg plan.Expr) (Derivation, bool) {
	if at := d.metric("avg", arg); at >= 0 {
		return oneTerm(Term{Metrics: []int{at}, States: []int{0}}), true
	}
	call, ok := arg.(*plan.Call)
	if !ok || len(call.Args) != 2 || call.Fn.Name != "+" && call.Fn.Name != "-" || !d.sumDistributes(call) {
		return Derivation{}, false
	}
	var out Derivation
	for i, a := range call.Args {
		at := d.metric("sum", a)
		if at < 0 {
			return Derivation{}, false
		}
		t := allStates(at, 1)
		t.Negate = i == 1 && call.Fn.Name == "-"
		out.Terms = append(out.Terms, t)
	}
	return out, true
}

// neverNull reports whether an expression is a column without NULLs.
func (d *Deriver) neverNull(e plan.Expr) bool {
	ref, ok := e.(*plan.ColRef)
	return ok && d.Stats.NeverNull(ref.Index)
}

// sumDistributes reports whether sum(a ± b) equals sum(a) ± sum(b): both are non-NULL integers of
// the same type, and no row can raise an overflow error.
func (d *Deriver) sumDistributes(call *plan.Call) bool {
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
		if !ok || ref.Typ != call.Typ || !d.neverNull(a) {
			return false
		}
		from, to, ok := d.Stats.IntRange(ref.Index)
		if !ok {
			return false
		}
		least[i], most[i] = float64(from), float64(to)
	}
	if call.Fn.Name == "-" {
		least[1], most[1] = -most[1], -least[1]
	}
	// The bounds were rounded to float64, so to rule out overflow safely, require the result to
	// stay within half of the type's range.
	return least[0]+least[1] > float64(lo)/2 && most[0]+most[1] < float64(hi)/2
}
