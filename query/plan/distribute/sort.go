package distribute

import (
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// sort divides a Sort among the servers. Its rows end on the broker, because an exchange would lose their order.
func (d *distributor) sort(n *plan.Sort) (out []*placement) {
	var in *placement
	if list := d.onServers(n.Input); len(list) > 0 {
		if in = list[0]; n.Limit >= 0 {
			in = d.partialTopN(n, in)
			out = append(out, d.place(n, d.rows(n), d.gather(in)))
		}
	} else {
		in = d.limitedScan(n.Input)
	}
	if in == nil || len(n.Keys) == 0 || d.isSmall(in) || d.hasFewKeys(in, n.Keys) {
		return out
	}
	withoutRange := &plan.Project{Exprs: plan.ColumnRefs(n), Out: n.Columns()}
	sorted := d.place(n, in.rows, d.place(withoutRange, in.rows, d.byRange(in, n.Keys)))
	sorted.rows = min(sorted.rows, d.rows(n)) // for a top-N, the broker reads only the first ranges
	p := d.gather(sorted)
	if p.node.(*plan.Gather).Ordered = true; n.Limit >= 0 {
		p = d.place(&plan.Limit{Count: bigint(n.Limit)}, p.rows, p)
	}
	return append(out, p)
}

// limitedScan returns the placement of the rows of a leaf with a limit, of which each server returns that many. It
// returns nil for other operators.
func (d *distributor) limitedScan(n plan.Node) *placement {
	if l, ok := n.(*plan.Leaf); ok && len(l.Out) > 0 && !plan.IsCorrelated(l) {
		return d.scan(l)
	}
	return nil
}

// partialTopN keeps the first rows of each server.
func (d *distributor) partialTopN(n *plan.Sort, in *placement) *placement {
	return d.place(n, min(d.rows(n)*d.servers, in.rows), in)
}

// isSmall reports whether the broker sorts the rows of p in less time than one exchange takes.
func (d *distributor) isSmall(p *placement) bool {
	return !d.opt.Always && p.rows*sortCost < exchangeCost
}

// rangesPerServer keeps the servers about equally busy if pruning leaves fewer of them than planned.
const rangesPerServer = 4

func (d *distributor) ranges() int { return rangesPerServer * int(d.servers) }

// hasFewKeys reports whether some ranges would stay empty. So few keys are also cheap to sort.
func (d *distributor) hasFewKeys(p *placement, keys []plan.SortKey) bool {
	return !d.opt.Always && d.distinctKeys(p, keys) < float64(d.ranges())
}

func (d *distributor) distinctKeys(p *placement, keys []plan.SortKey) float64 {
	return costmodel.GroupCount(d.est.Cardinality(p.node), keyExprs(keys))
}

// byRange partitions the rows of p by ranges of keys, and appends the number of the range. The bounds
// come from a sample of the actual rows, which wait on their servers until it is complete (DeWitt,
// Naughton and Schneider, "Parallel Sorting on a Shared-Nothing Architecture using Probabilistic
// Splitting", 1991). The stage that reads the result must have no other input.
func (d *distributor) byRange(p *placement, keys []plan.SortKey) *placement {
	rows := d.share(plan.CTE{Name: "unsorted rows"}, p)
	sample := d.exchange(rows.readAgain(), plan.KeySample, nil)
	sampling := sample.node.(*plan.Redistribute)
	sampling.SampleKeys, sampling.Out = keys, plan.KeySampleColumns()
	numbered := d.place(&plan.RangePartition{Keys: keys, Ranges: d.ranges()}, p.rows, rows, sample)

	out := d.exchange(numbered, plan.Range, plan.ColumnRefs(numbered.node)[len(p.node.Columns()):])
	out.node.(*plan.Redistribute).Ranges = d.ranges()
	out.share = d.busiestShare(d.distinctKeys(p, keys))
	out.cost += numbered.shuffleCost(out.share)
	d.setReceivers(out)
	return out
}

func keyExprs(keys []plan.SortKey) []plan.Expr {
	out := make([]plan.Expr, len(keys))
	for i, k := range keys {
		out[i] = k.Expr
	}
	return out
}
