package costmodel

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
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
	rowCost   = 0.01
	valueCost = 0.00025
	// roundTripCost is the cost of a round trip to the servers.
	roundTripCost = 1
)

// Coster computes and memoizes operator costs from cardinality estimates.
type Coster struct {
	est  *Estimator
	memo map[plan.Node]Cost
}

// NewCoster returns a Coster for finished plans.
func NewCoster(stats plan.StatisticsOf) *Coster {
	return &Coster{est: NewEstimator(stats, nil), memo: map[plan.Node]Cost{}}
}

// Cost returns the cost of an operator, including its inputs.
func (cst *Coster) Cost(n plan.Node) Cost {
	if c, ok := cst.memo[n]; ok {
		return c
	}
	c := Cost{Rows: math.Round(cst.est.Cardinality(n).Rows), Width: widthOf(n.Columns())}
	if l, ok := n.(*plan.Leaf); ok {
		cst.leaf(l, &c)
	} else {
		cst.operator(n, &c)
	}
	c.Total += c.Rows * rowCost
	c.Total = max(c.Total, c.Startup)
	cst.memo[n] = c
	return c
}

func (cst *Coster) leaf(l *plan.Leaf, c *Cost) {
	for i := range l.Joins {
		if b := l.Joins[i].Build; b != nil {
			c.Startup += cst.Cost(b).Total
		}
	}
	scanned := TableRows(cst.est.stats, l.Table.ID)
	if l.Offline != nil {
		scanned += TableRows(cst.est.stats, l.Offline.ID)
	}
	c.Startup += roundTripCost
	c.Total = c.Startup + scanned*valueCost*float64(max(len(l.Cols), 1))
	if l.Aggregate || len(l.OrderBy) > 0 {
		c.Startup = c.Total
	}
}

func (cst *Coster) operator(n plan.Node, c *Cost) {
	rows, slowest := 0.0, 0.0
	for _, in := range n.Inputs() {
		x := cst.Cost(in)
		rows += x.Rows
		c.Total += x.Total
		slowest = max(slowest, x.Startup)
	}
	work := rows * rowCost / 4
	switch n := n.(type) {
	case *plan.Sort:
		work *= max(math.Log2(rows), 1)
	case *plan.Join:
		if len(n.LeftKeys) == 0 && n.Asof == nil && len(n.Inequalities()) == 0 {
			work = cst.Cost(n.Left).Rows * cst.Cost(n.Right).Rows * valueCost
		}
	case *plan.CTEScan:
		if n.CTE.Plan != nil && len(n.Inputs()) == 0 {
			slowest = cst.Cost(n.CTE.Plan).Startup
			c.Total = cst.Cost(n.CTE.Plan).Total
		}
	}
	c.Total += work
	switch n.(type) {
	case *plan.Sort, *plan.Aggregate, *plan.MergeAgg, *plan.Distinct, *plan.Window, *plan.SetOp, *plan.GapFill:
		// Treat these operators as blocking: the first row costs as much as the whole result.
		c.Startup = c.Total
	default:
		c.Startup = slowest
	}
}

// textWidth is PostgreSQL's default width of a variable-length value, in bytes.
const textWidth = 32

func widthOf(cols []plan.OutCol) int {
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
