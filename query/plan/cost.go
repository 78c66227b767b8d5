package plan

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Cost is the estimate that EXPLAIN prints, in PostgreSQL's units: one sequential 8 kB page read
// costs 1. Remote planners that query this database compare it with their own costs.
type Cost struct {
	// Startup is the cost up to the first row, and Total the cost up to the last.
	Startup, Total float64
	Rows           float64
	Width          int // bytes per row
}

// Unit costs. A row costs as much as in PostgreSQL. A column value is much cheaper, because leaves
// read whole blocks.
const (
	rowPrice   = 0.01
	valuePrice = 0.00025
	// leafPrice is the cost of a round trip to the servers.
	leafPrice = 1
)

// coster computes and memoizes operator costs from cardinality estimates.
type coster struct {
	est  *estimator
	memo map[Node]Cost
}

// newCoster returns a Coster for finished plans.
func newCoster(stats StatisticsOf) *coster {
	return &coster{est: newEstimator(stats, nil), memo: map[Node]Cost{}}
}

// cost returns the cost of an operator, including its inputs.
func (p *coster) cost(n Node) Cost {
	if c, ok := p.memo[n]; ok {
		return c
	}
	c := Cost{Rows: math.Round(p.est.cardinality(n).rows), Width: widthOf(n.Columns())}
	if l, ok := n.(*Leaf); ok {
		p.leaf(l, &c)
	} else {
		p.operator(n, &c)
	}
	c.Total += c.Rows * rowPrice
	c.Total = max(c.Total, c.Startup)
	p.memo[n] = c
	return c
}

func (p *coster) leaf(l *Leaf, c *Cost) {
	for i := range l.Joins {
		if b := l.Joins[i].Build; b != nil {
			c.Startup += p.cost(b).Total
		}
	}
	scanned := tableRows(p.est.stats, l.Table.ID)
	if l.Offline != nil {
		scanned += tableRows(p.est.stats, l.Offline.ID)
	}
	c.Startup += leafPrice
	c.Total = c.Startup + scanned*valuePrice*float64(max(len(l.Cols), 1))
	if l.Aggregate || len(l.OrderBy) > 0 {
		c.Startup = c.Total
	}
}

func (p *coster) operator(n Node, c *Cost) {
	rows, slowest := 0.0, 0.0
	for _, in := range n.Inputs() {
		x := p.cost(in)
		rows += x.Rows
		c.Total += x.Total
		slowest = max(slowest, x.Startup)
	}
	work := rows * rowPrice / 4
	switch n := n.(type) {
	case *Sort:
		work *= max(math.Log2(rows), 1)
	case *Join:
		if len(n.LeftKeys) == 0 && n.Asof == nil && len(n.Inequalities()) == 0 {
			work = p.cost(n.Left).Rows * p.cost(n.Right).Rows * valuePrice
		}
	case *CTEScan:
		if n.CTE.Plan != nil && len(n.Inputs()) == 0 {
			slowest = p.cost(n.CTE.Plan).Startup
			c.Total = p.cost(n.CTE.Plan).Total
		}
	}
	c.Total += work
	switch n.(type) {
	case *Sort, *Aggregate, *MergeAgg, *Distinct, *Window, *SetOp, *GapFill:
		c.Startup = c.Total // blocking operators
	default:
		c.Startup = slowest
	}
}

// textWidth is PostgreSQL's default width of a variable-length value, in bytes.
const textWidth = 32

func widthOf(cols []OutCol) int {
	w := 0
	for _, c := range cols {
		w += typeWidth(c.Type)
	}
	return w
}

func typeWidth(t schema.Type) int {
	if n := t.Size(); n > 0 {
		return int(n)
	}
	if t.Length > 0 && !t.List {
		return min(int(t.Length), textWidth)
	}
	return textWidth
}
