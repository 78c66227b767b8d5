// Package distribute decides where the joins, aggregations and windows of a bound plan run. It
// adds exchanges between servers, and hoists joins out of leaves if their build sides cannot be
// broadcast.
package distribute

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// Options control when AddExchanges adds exchanges.
type Options struct {
	Statistics plan.StatisticsOf
	Dialect    fn.Dialect
	// Always adds every possible exchange, regardless of cost.
	Always bool
	// Finished reports whether most groups of the aggregating scan l have all their rows on one
	// server. Servers can then compute the final aggregates without a shuffle. A nil function
	// counts as false.
	Finished func(l *plan.Leaf) bool
}

// An exchange between servers is cheaper than sending everything to the broker once a join or
// window has exchangeRows input rows, or an aggregation has exchangeGroups groups.
const (
	exchangeRows   = 250_000
	exchangeGroups = 50_000
)

// The broker merges the servers' partial GROUP BY results itself while their estimated group count
// and size are below these limits. Larger results are worth shuffling between servers.
const (
	maxBrokerMergeGroups = 250_000
	maxBrokerMergeBytes  = 6 << 20
)

// AddExchanges returns an equivalent plan in which servers run large joins, aggregations and windows,
// partitioned by their keys between Redistribute and Gather nodes. root must be bound, and is not
// modified.
func AddExchanges(root plan.Node, opt Options) plan.Node { return newDistributor(opt).node(root) }

type distributor struct {
	opt     Options
	est     *costmodel.Estimator
	ctes    map[*plan.CTE]*plan.CTE
	split   map[plan.Node]plan.Node // memoizes hoistLargeJoins
	gathers int
}

func newDistributor(opt Options) *distributor {
	return &distributor{opt: opt, est: costmodel.NewEstimator(opt.Statistics, nil), ctes: map[*plan.CTE]*plan.CTE{}, split: map[plan.Node]plan.Node{}}
}

// NeedsExchanges reports whether AddExchanges would add an exchange, and returns the table sizes on
// which that decision depends.
func NeedsExchanges(root plan.Node, opt plan.Options) (bool, costmodel.TableSizes) {
	d := newDistributor(Options{Statistics: opt.Statistics, Dialect: opt.Dialect})
	d.node(root)
	return d.gathers > 0, d.est.Sizes
}

// partitioned is a subplan that runs on several servers, each over one partition of the rows.
type partitioned struct {
	node plan.Node
	// by lists the keys by which the rows are partitioned. Each key is a list of node's columns, in
	// the order in which they were hashed. Rows that are equal in all columns of one key are on the
	// same server.
	by [][]int
	// after adds the operators that combine the gathered partitions. It is nil if concatenation
	// suffices.
	after      func(plan.Node) plan.Node
	worthwhile bool
}

// node returns the distributed plan for n.
func (d *distributor) node(n plan.Node) plan.Node {
	if p := d.partition(n, nil); p != nil && (p.worthwhile || d.opt.Always) {
		return d.gather(p)
	}
	return d.distributeInputs(d.hoistLargeJoins(n))
}

// distributeInputs copies an operator and distributes its inputs.
func (d *distributor) distributeInputs(n plan.Node) plan.Node {
	out := plan.CopyWithHints(n)
	if s, ok := out.(*plan.CTEScan); ok {
		s.CTE = d.cte(s.CTE)
		return out
	}
	// The right side of a lateral join runs once per row, so an exchange would not pay off there.
	var lateral *plan.Node
	if j, ok := out.(*plan.Join); ok && j.Lateral {
		lateral = &j.Right
	}
	plan.EachInput(out, func(in *plan.Node) error {
		if in != lateral {
			*in = d.node(*in)
		}
		return nil
	})
	return out
}

func (d *distributor) cte(c *plan.CTE) *plan.CTE {
	if c.Recursive || c.Correlated {
		return c
	}
	if d.ctes[c] == nil {
		out := *c
		out.Plan = d.node(c.Plan)
		d.ctes[c] = &out
	}
	return d.ctes[c]
}

// gather returns the plan that collects a partitioned subplan at the broker.
func (d *distributor) gather(p *partitioned) plan.Node {
	d.gathers++
	d.finish(p.node)
	g := &plan.Gather{Input: p.node}
	if p.after != nil {
		return p.after(g)
	}
	return g
}

// finish numbers the exchange inputs (ports) of the stage n and of the stages below it. It also
// distributes the join build sides of their leaves.
func (d *distributor) finish(n plan.Node) {
	for i, r := range plan.Ports(n) {
		r.Port = i
		if l, ok := r.Input.(*plan.Leaf); ok {
			r.Input = d.distributeInputs(l)
		} else {
			d.finish(r.Input)
		}
	}
}

// partition returns the partitioned form of n, or nil if n must run on the broker. keys, over the
// columns of n, is the preferred partitioning.
func (d *distributor) partition(n plan.Node, keys []plan.Expr) *partitioned {
	n = d.hoistLargeJoins(n)
	for _, e := range plan.NodeExprs(n) {
		if !norm.LeafSafe(e, d.opt.Dialect) {
			return nil
		}
	}
	switch n := n.(type) {
	case *plan.Join:
		return d.join(n)
	case *plan.MergeAgg:
		return d.merged(n, keys)
	case *plan.Aggregate:
		return d.aggregate(n)
	case *plan.Filter:
		return d.over(n, n.Input, keys)
	case *plan.Project:
		return d.project(n)
	case *plan.Window:
		return d.window(n)
	case *plan.Distinct:
		return d.distinct(n)
	case *plan.Sort:
		if p := d.over(n, n.Input, nil); p != nil && n.Limit >= 0 {
			p.after = func(g plan.Node) plan.Node { return &plan.Sort{Input: g, Keys: n.Keys, Limit: n.Limit} }
			return p
		}
	}
	return nil
}

// input returns the partitioned form of n for use as the input of another operator on the servers.
// It returns nil if n must run on the broker, or needs a final step there (partitioned.after).
func (d *distributor) input(n plan.Node, keys []plan.Expr) *partitioned {
	if p := d.partition(n, keys); p != nil && p.after == nil {
		return p
	}
	return nil
}

// over moves the unary operator n to the servers that run its input in, without a shuffle. n must
// be correct however its input rows are divided among servers. It returns nil if the input needs
// the broker.
func (d *distributor) over(n, in plan.Node, keys []plan.Expr) *partitioned {
	p := d.input(in, keys)
	if p == nil {
		return nil
	}
	out := plan.CopyWithHints(n)
	plan.EachInput(out, func(at *plan.Node) error { *at = p.node; return nil })
	return &partitioned{node: out, by: p.by, worthwhile: p.worthwhile}
}

func (d *distributor) project(n *plan.Project) *partitioned {
	if len(n.Exprs) == 0 || slices.ContainsFunc(n.Exprs, plan.IsSetCall) {
		return nil
	}
	p := d.over(n, n.Input, nil)
	if p == nil {
		return nil
	}
	at := map[int]int{}
	for i, e := range n.Exprs {
		if c, ok := e.(*plan.ColRef); ok {
			at[c.Index] = i
		}
	}
	var by [][]int
	for _, list := range p.by {
		moved := make([]int, 0, len(list))
		for _, c := range list {
			if i, ok := at[c]; ok {
				moved = append(moved, i)
			}
		}
		if len(moved) == len(list) {
			by = append(by, moved)
		}
	}
	p.by = by
	return p
}

// distinct partitions a Distinct so that equal rows reach the same server.
func (d *distributor) distinct(n *plan.Distinct) *partitioned {
	p := d.over(n, n.Input, nil)
	if p == nil || n.On != nil {
		return nil
	}
	if len(p.by) == 0 {
		p.node = &plan.Distinct{Input: newRedistribute(p.node, plan.ColumnRefs(n))}
		p.by = [][]int{firstColumns(len(n.Columns()))}
	}
	return p
}

// merged moves the merge of a leaf's partial groups to the servers.
func (d *distributor) merged(n *plan.MergeAgg, keys []plan.Expr) *partitioned {
	l, ok := n.Input.(*plan.Leaf)
	if !ok || n.Groups == 0 || n.GroupingSets != nil || plan.IsCorrelated(l) {
		return nil
	}
	by := firstColumns(n.Groups)
	if cols := columnsOf(keys); len(cols) > 0 && slices.Max(cols) < n.Groups {
		by = cols
	}
	out := *n
	out.Pushdown = plan.AllGroups()
	refs := make([]plan.Expr, len(by))
	for i, c := range by {
		refs[i] = plan.ColumnRef(l, c)
	}
	out.Input = newRedistribute(l, refs)
	groups := d.est.Cardinality(l).Rows
	many := groups >= maxBrokerMergeGroups || groups*rowWidth(l.Out) >= maxBrokerMergeBytes
	return &partitioned{node: &out, by: [][]int{by}, worthwhile: many && (d.opt.Finished == nil || !d.opt.Finished(l))}
}

// aggregate partitions an aggregation. If a group can span servers, they compute partial groups,
// which are merged by servers if there are many and by the broker otherwise.
func (d *distributor) aggregate(n *plan.Aggregate) *partitioned {
	if n.GroupingSets != nil || slices.ContainsFunc(n.Aggs, func(a plan.AggCall) bool { return len(a.OrderBy) > 0 }) {
		return nil
	}
	p := d.input(n.Input, n.GroupBy)
	if p == nil {
		return nil
	}
	own := *n
	own.Input = p.node
	if n.Partial {
		// No shuffle is needed, because a later MergeAgg combines the partial results of a group
		// that spans servers.
		return &partitioned{node: &own, worthwhile: p.worthwhile}
	}
	all := firstColumns(len(n.GroupBy))
	if at := p.keyPositions(n.GroupBy); at != nil {
		return &partitioned{node: &own, by: [][]int{at}, worthwhile: p.worthwhile}
	}
	groups := d.est.Cardinality(n).Rows
	many := len(n.GroupBy) > 0 && (groups >= exchangeGroups || d.opt.Always)
	if many && groups*2 > d.est.Cardinality(n.Input).Rows { // partial aggregation would barely reduce the rows
		own.Input = newRedistribute(p.node, n.GroupBy)
		return &partitioned{node: &own, by: [][]int{all}, worthwhile: p.worthwhile}
	}
	own.Partial = true
	own.Out = append(slices.Clone(n.Out[:len(n.GroupBy)]), plan.StateColumns(n.Aggs)...)
	merge := &plan.MergeAgg{Groups: len(n.GroupBy), Aggs: n.Aggs, Pushdown: plan.AllGroups(), Out: n.Out}
	if many {
		merge.Input = newRedistribute(&own, plan.ColumnRefs(&own)[:len(all)])
		return &partitioned{node: merge, by: [][]int{all}, worthwhile: p.worthwhile}
	}
	return &partitioned{node: &own, worthwhile: p.worthwhile, after: func(g plan.Node) plan.Node {
		merge.Input = g
		return merge
	}}
}

// keyPositions returns the positions in keys of the partitioning columns, in hash order. It returns
// nil if rows with equal keys can be on different servers.
func (p *partitioned) keyPositions(keys []plan.Expr) []int {
	for _, list := range p.by {
		var at []int
		for _, c := range list {
			i := slices.IndexFunc(keys, func(k plan.Expr) bool {
				ref, ok := k.(*plan.ColRef)
				return ok && ref.Index == c
			})
			if i >= 0 {
				at = append(at, i)
			}
		}
		if len(at) == len(list) && len(at) > 0 {
			return at
		}
	}
	return nil
}

func firstColumns(n int) []int {
	out := make([]int, n)
	for i := range out {
		out[i] = i
	}
	return out
}

// columnsOf returns the column index of each expression, or nil if one is not a plain column.
func columnsOf(exprs []plan.Expr) []int {
	var out []int
	for _, e := range exprs {
		c, ok := e.(*plan.ColRef)
		if !ok {
			return nil
		}
		out = append(out, c.Index)
	}
	return out
}

// newRedistribute returns an exchange that partitions the rows of n by keys.
func newRedistribute(n plan.Node, keys []plan.Expr) *plan.Redistribute {
	return &plan.Redistribute{Input: n, Keys: keys, Out: n.Columns()}
}
