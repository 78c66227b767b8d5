package distribute

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// gapFill partitions a GapFill by its series. Unless the query fixes both ends of the time range, that range
// depends on all series, so the servers also broadcast their distinct times.
func (d *distributor) gapFill(n *plan.GapFill) (out []*placement) {
	in, series := d.onServers(n.Input), pick(plan.ColumnRefs(n), n.Series)
	if len(in) == 0 || len(series) == 0 {
		return nil
	}
	if hasFixedEnd(n, n.From, ">", ">=") && hasFixedEnd(n, n.To, "<", "<=") {
		return d.placeEach(n, d.rows(n), d.partitioned(in, series))
	}
	rows, time := d.share(plan.CTE{Name: "series"}, in[0]), []plan.Expr{plan.ColumnRef(n, n.Time)}
	times := d.place(&plan.Project{Exprs: time, Out: n.Columns()[n.Time : n.Time+1]}, rows.rows, rows.readAgain())
	times = d.place(&plan.Distinct{Input: times.node}, d.partialGroups(rows.rows, costmodel.GroupCount(d.est.Cardinality(n), time)), times)
	times = d.replicate(times)
	withTimes := *n
	withTimes.Times = times.node
	for _, p := range d.partitioned([]*placement{rows}, series) {
		out = append(out, d.place(&withTimes, d.rows(n), p, times))
	}
	return out
}

// hasFixedEnd reports whether the given end of the range of n, or a bound with one of ops, is a finite constant.
func hasFixedEnd(n *plan.GapFill, end plan.Expr, ops ...string) bool {
	isFinite := func(e plan.Expr) bool {
		c, ok := e.(*plan.Const)
		return ok && !c.Value.Null && !slices.Contains([]int64{math.MinInt32, math.MaxInt32, math.MinInt64, math.MaxInt64}, c.Value.I)
	}
	return isFinite(end) || slices.ContainsFunc(n.Bounds, func(b plan.TimeBound) bool { return slices.Contains(ops, b.Op) && isFinite(b.Value) })
}
