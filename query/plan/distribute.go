package plan

import (
	"slices"

	"github.com/alluviumdb/alluvium/query/fn"
)

// ExchangeOptions control when Distribute adds exchanges.
type ExchangeOptions struct {
	Statistics StatisticsOf
	Dialect    fn.Dialect
	// Always adds every possible exchange, regardless of cost.
	Always bool
	// Finished reports whether partition-wise aggregation can finalize most groups of a leaf
	// without an exchange. Nil means that it cannot.
	Finished func(l *Leaf) bool
}

// The number of join input rows, and of groups, from which an exchange is cheaper than sending
// everything to the broker.
const (
	exchangeRows   = 250_000
	exchangeGroups = 50_000
)

// The number and total size of partial groups up to which the broker merges them without an
// exchange.
const (
	mergedGroups = 250_000
	mergedBytes  = 6 << 20
)

// Distribute returns an equivalent plan in which servers run large joins and aggregations,
// partitioned by their keys between Redistribute and Gather nodes. root must be bound, and is not
// modified.
func Distribute(root Node, opt ExchangeOptions) Node { return newDistributor(opt).node(root) }

type distributor struct {
	opt     ExchangeOptions
	est     *estimator
	ctes    map[*CTE]*CTE
	split   map[Node]Node // memoizes hoistLargeJoins
	gathers int
}

func newDistributor(opt ExchangeOptions) *distributor {
	return &distributor{opt: opt, est: newEstimator(opt.Statistics, nil), ctes: map[*CTE]*CTE{}, split: map[Node]Node{}}
}

// needsExchanges reports whether Distribute would add an exchange, and returns the table sizes on
// which that decision depends.
func needsExchanges(root Node, opt Options) (bool, tableSizes) {
	d := newDistributor(ExchangeOptions{Statistics: opt.Statistics, Dialect: opt.Dialect})
	d.node(root)
	return d.gathers > 0, d.est.sizes
}

// partitioned is a subplan that runs on several servers, each over one partition of the rows.
type partitioned struct {
	node Node
	// by lists the partitioning keys, as columns of node in hash order. Rows that are equal in all
	// columns of one key are on the same server.
	by [][]int
	// after adds the operators that combine the gathered partitions. It is nil if concatenation
	// suffices.
	after      func(Node) Node
	worthwhile bool
}

// node returns the distributed plan for n.
func (d *distributor) node(n Node) Node {
	if s := d.partition(n, nil); s != nil && (s.worthwhile || d.opt.Always) {
		return d.gather(s)
	}
	return d.distributeInputs(d.hoistLargeJoins(n))
}

// distributeInputs copies an operator and distributes its inputs.
func (d *distributor) distributeInputs(n Node) Node {
	out := copyWithHints(n)
	if s, ok := out.(*CTEScan); ok {
		s.CTE = d.cte(s.CTE)
		return out
	}
	var lateral *Node // runs once per row, so an exchange would not pay off
	if j, ok := out.(*Join); ok && j.Lateral {
		lateral = &j.Right
	}
	eachInput(out, func(in *Node) error {
		if in != lateral {
			*in = d.node(*in)
		}
		return nil
	})
	return out
}

func (d *distributor) cte(c *CTE) *CTE {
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
func (d *distributor) gather(s *partitioned) Node {
	d.gathers++
	d.finish(s.node)
	g := &Gather{Input: s.node}
	if s.after != nil {
		return s.after(g)
	}
	return g
}

// finish numbers the ports of each stage and distributes the build sides of its leaves.
func (d *distributor) finish(n Node) {
	for i, r := range Ports(n) {
		r.Port = i
		if l, ok := r.Input.(*Leaf); ok {
			r.Input = d.distributeInputs(l)
		} else {
			d.finish(r.Input)
		}
	}
}

// partition returns the partitioned form of n, or nil if n must run on the broker. keys, over the
// columns of n, is the preferred partitioning.
func (d *distributor) partition(n Node, keys []Expr) *partitioned {
	n = d.hoistLargeJoins(n)
	for _, e := range nodeExprs(n) {
		if !leafSafe(e, d.opt.Dialect) {
			return nil
		}
	}
	switch n := n.(type) {
	case *Join:
		return d.join(n)
	case *MergeAgg:
		return d.merged(n, keys)
	case *Aggregate:
		return d.aggregate(n)
	case *Filter:
		return d.over(n, n.Input, keys)
	case *Project:
		return d.project(n)
	case *Distinct:
		return d.distinct(n)
	case *Sort:
		if s := d.over(n, n.Input, nil); s != nil && n.Limit >= 0 {
			s.after = func(g Node) Node { return &Sort{Input: g, Keys: n.Keys, Limit: n.Limit} }
			return s
		}
	}
	return nil
}

// input is like partition, but rejects a subplan that needs a combining step.
func (d *distributor) input(n Node, keys []Expr) *partitioned {
	if s := d.partition(n, keys); s != nil && s.after == nil {
		return s
	}
	return nil
}

// over partitions a unary operator that works with any partitioning of its input.
func (d *distributor) over(n, in Node, keys []Expr) *partitioned {
	s := d.input(in, keys)
	if s == nil {
		return nil
	}
	out := copyWithHints(n)
	eachInput(out, func(at *Node) error { *at = s.node; return nil })
	return &partitioned{node: out, by: s.by, worthwhile: s.worthwhile}
}

func (d *distributor) project(n *Project) *partitioned {
	if len(n.Exprs) == 0 || slices.ContainsFunc(n.Exprs, isSetCall) {
		return nil
	}
	s := d.over(n, n.Input, nil)
	if s == nil {
		return nil
	}
	at := map[int]int{}
	for i, e := range n.Exprs {
		if c, ok := e.(*ColRef); ok {
			at[c.Index] = i
		}
	}
	var by [][]int
	for _, list := range s.by {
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
	s.by = by
	return s
}

// distinct partitions a Distinct so that equal rows reach the same server.
func (d *distributor) distinct(n *Distinct) *partitioned {
	s := d.over(n, n.Input, nil)
	if s == nil || n.On != nil {
		return nil
	}
	if len(s.by) == 0 {
		s.node = &Distinct{Input: newRedistribute(s.node, columnRefs(n))}
		s.by = [][]int{firstColumns(len(n.Columns()))}
	}
	return s
}

// merged moves the merge of a leaf's partial groups to the servers.
func (d *distributor) merged(n *MergeAgg, keys []Expr) *partitioned {
	l, ok := n.Input.(*Leaf)
	if !ok || n.Groups == 0 || n.GroupingSets != nil || isCorrelated(l) {
		return nil
	}
	by := firstColumns(n.Groups)
	if cols := columnsOf(keys); len(cols) > 0 && slices.Max(cols) < n.Groups {
		by = cols
	}
	out := *n
	out.Pushdown = allGroups()
	refs := make([]Expr, len(by))
	for i, c := range by {
		refs[i] = columnRef(l, c)
	}
	out.Input = newRedistribute(l, refs)
	groups := d.est.cardinality(l).rows
	many := groups >= mergedGroups || groups*rowWidth(l.Out) >= mergedBytes
	return &partitioned{node: &out, by: [][]int{by}, worthwhile: many && (d.opt.Finished == nil || !d.opt.Finished(l))}
}

// aggregate partitions an aggregation. If a group can span servers, they compute partial groups,
// which are merged by servers if there are many and by the broker otherwise.
func (d *distributor) aggregate(n *Aggregate) *partitioned {
	if n.GroupingSets != nil || slices.ContainsFunc(n.Aggs, func(a AggCall) bool { return len(a.OrderBy) > 0 }) {
		return nil
	}
	s := d.input(n.Input, n.GroupBy)
	if s == nil {
		return nil
	}
	own := *n
	own.Input = s.node
	all := firstColumns(len(n.GroupBy))
	if at := s.keyPositions(n.GroupBy); at != nil {
		return &partitioned{node: &own, by: [][]int{at}, worthwhile: s.worthwhile}
	}
	groups := d.est.cardinality(n).rows
	many := len(n.GroupBy) > 0 && (groups >= exchangeGroups || d.opt.Always)
	if many && groups*2 > d.est.cardinality(n.Input).rows { // partial aggregation would barely reduce the rows
		own.Input = newRedistribute(s.node, n.GroupBy)
		return &partitioned{node: &own, by: [][]int{all}, worthwhile: s.worthwhile}
	}
	own.Partial = true
	own.Out = append(slices.Clone(n.Out[:len(n.GroupBy)]), stateColumns(n.Aggs)...)
	merge := &MergeAgg{Groups: len(n.GroupBy), Aggs: n.Aggs, Pushdown: allGroups(), Out: n.Out}
	if many {
		merge.Input = newRedistribute(&own, columnRefs(&own)[:len(all)])
		return &partitioned{node: merge, by: [][]int{all}, worthwhile: s.worthwhile}
	}
	return &partitioned{node: &own, worthwhile: s.worthwhile, after: func(g Node) Node {
		merge.Input = g
		return merge
	}}
}

// keyPositions returns the positions in keys of the partitioning columns, in hash order. It returns
// nil if rows with equal keys can be on different servers.
func (s *partitioned) keyPositions(keys []Expr) []int {
	for _, list := range s.by {
		var at []int
		for _, c := range list {
			i := slices.IndexFunc(keys, func(k Expr) bool {
				ref, ok := k.(*ColRef)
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
func columnsOf(exprs []Expr) []int {
	var out []int
	for _, e := range exprs {
		c, ok := e.(*ColRef)
		if !ok {
			return nil
		}
		out = append(out, c.Index)
	}
	return out
}
