package distribute

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/costmodel"
)

// A cost is a time in nanoseconds: that of the broker plus that of the busiest server. Work that all
// placements have in common, such as filtering a table, is left out.
const (
	// An exchange delays the query by a round trip, and makes it depend on the slowest server, because
	// its fragments cannot be hedged. It also costs a request and a stream per server.
	exchangeCost          = 3e6
	exchangeCostPerServer = 3e5
	requestCost           = 1e5 // the broker's part of a scan on one server

	byteCost      = 1    // encoding and sending a byte, or receiving and decoding it
	partitionCost = 30   // choosing a row's receiver and copying the row
	gatherCost    = 30   // buffering a row on the broker, and taking its fingerprint for a retry
	exprCost      = 4    // evaluating an expression or updating an aggregate
	callCost      = 50   // running the right side of a lateral join for one row
	subplanCost   = 500  // running a correlated subquery without tables for one row
	memoCost      = 100  // looking for the cached result of a correlated subquery
	reopenCost    = 2000 // opening one operator of a subquery over tables, and passing a small batch through it
	hashCost      = 10   // finding a row in a hash table, in addition to 1 per byte of its key
	cacheMissCost = 80   // the same in a table with more than cachedKeys keys, in addition
	sortCost      = 100  // sorting a row
	rangeCost     = 130  // keeping a row until the bounds of the ranges are known, and finding its range
	// In addition to sortCost: a Sort by keys of more than 16 bytes, and reordering a window's input if
	// it cannot be divided into partitions that fit in the cache.
	wideKeyCost       = 300
	unpartitionedCost = 200
	// Adding a value to the set or the frequency table of an aggregate, if the value fits in 64 bits and
	// if it does not.
	wordValueCost = 20
	wideValueCost = 400
	// sortedValueCost replaces wideValueCost for sets of strings that are sorted, and so are merged without hashing.
	sortedValueCost = 80
	// bitmapValueCost replaces wordValueCost for sets that have one in maxBitsPerValue of a dense column's values.
	bitmapValueCost, maxBitsPerValue = 2, 4

	cachedKeys   = 50_000
	cachedValues = 1 << 20 // the values of aggregates are more compact than keys
)

// sharedCPUWeight is added to the busiest server's share of an operator's work. The other servers' time
// is not free, because concurrent queries need it too.
const sharedCPUWeight = 0.1

// If Options.Always is set, these weights multiply the work of the broker, and that of a single server.
const alwaysBrokerWeight, alwaysSingleWeight = 1e6, 1e3

// codesWeight multiplies the work of a sort or window that gets its string keys as dictionary codes.
const codesWeight = 0.5

// readsCodes reports whether the operator n of a stage is likely to gain from dictionary codes.
func (d *distributor) readsCodes(n plan.Node) bool {
	if _, merges := n.(*plan.MergeAgg); merges { // it gains too little to change the choice of a plan
		return false
	}
	for _, col := range plan.ComparedStrings(n) {
		port, ok := n.Inputs()[0].(*plan.Redistribute)
		if !ok || !isLeaf(port.Input) {
			return false
		}
		l := port.Input.(*plan.Leaf)
		key := []plan.Expr{plan.ColumnRef(l, col)}
		// To merge several dictionaries of unique strings is almost to sort the strings.
		if l.ColumnOf(key[0]) != nil && l.Temporal == nil && (d.servers == 1 || d.servers*costmodel.GroupCount(d.est.Cardinality(l), key) < d.rows(l)) {
			return true
		}
	}
	return false
}

// work returns the cost of running the operator n in one place. rows is the size of its output.
func work(n plan.Node, rows float64, in []*placement) float64 {
	if len(in) == 0 {
		return 0
	}
	first := in[0]
	switch n := n.(type) {
	case *plan.Aggregate:
		each := lookupCost(exprsWidth(n.GroupBy), rows) + exprCost*float64(len(n.Aggs))
		for i := range n.Aggs {
			if !n.Aggs[i].Merges {
				each += valueCost(&n.Aggs[i])
			}
		}
		return (first.rows*each + first.valuesCost) * float64(max(len(n.GroupingSets), 1))
	case *plan.MergeAgg:
		each := lookupCost(rowWidth(n.Out[:n.Groups]), rows) + exprCost*float64(len(n.Aggs))
		return (first.rows*each + first.valuesCost) * float64(max(len(n.GroupingSets), 1))
	case *plan.Distinct:
		return first.rows * lookupCost(rowWidth(n.Columns()), rows)
	case *plan.SetOp:
		if isUnionAll(n) {
			return 0
		}
		return (first.rows + in[1].rows) * lookupCost(rowWidth(n.Out), rows)
	case *plan.Sort:
		if n.Limit >= 0 && rows > 0 && first.rows > rows {
			rows *= 1 + math.Log(first.rows/rows) // the rows that are among the top N when they arrive
		}
		return first.rows*exprCost + rows*sortingCost(n.Keys)
	case *plan.Window:
		each := exprCost * float64(len(n.Calls))
		for _, group := range callsByOrder(n) {
			switch c := &n.Calls[group[0]]; {
			case len(c.PartitionBy) > 0:
				each += sortCost
			case len(c.OrderBy) > 0:
				each += sortCost + unpartitionedCost
			default:
				each += partitionCost // the rows are only buffered
			}
		}
		return first.rows * each
	case *plan.GapFill:
		return first.rows * (sortCost + partitionCost)
	case *plan.DivideStates:
		return first.valuesCost * stateStepWeight
	case *plan.RangePartition:
		return first.rows * rangeCost
	case *plan.Join:
		return joinWork(n, rows, in)
	}
	return first.rows * exprCost
}

// chargeSubqueries returns the work of evaluating the subqueries and the lateral input of the operator of p for in. On the
// broker, it also charges p for computing the rows of ANY, ALL and arrays.
func (d *distributor) chargeSubqueries(p *placement, in []*placement) (work float64) {
	if len(in) == 0 {
		return 0
	}
	if j, ok := p.node.(*plan.Join); ok && j.Lateral && readsRelations(j.Right) {
		work += in[0].rows * d.oneRun(j.Right).cost
	}
	eachSubquery(p.node, func(q *plan.Subquery) {
		switch {
		case q.Correlated && !readsRelations(q.Plan):
			work += in[0].rows * subplanCost
		case q.Correlated: // the result for each outer value is cached
			runs, outer := in[0].rows, plan.ColumnRefs(in[0].node)
			if columns := outerColumns(q.Plan); len(columns) > 0 && slices.Max(columns) < len(outer) && !isVolatile(q.Plan) {
				runs = costmodel.GroupCount(d.est.Cardinality(in[0].node), pick(outer, columns))
			}
			if guard := guardOf(p.node, q); guard != nil {
				runs = min(runs, in[0].rows*d.est.Selectivity(d.est.Cardinality(in[0].node), guard))
			}
			work += in[0].rows*memoCost + runs*d.oneRun(q.Plan).cost
		case returnsManyValues(q) && q.RunsOnce():
			rows := d.placements(q.Plan)[0]
			if work += in[0].rows * lookupCost(rowWidth(q.Plan.Columns()), rows.rows); p.onBroker() { // otherwise a connector charges the rows
				p.cost += rows.cost + rows.buildCost()
			}
		}
	})
	return work
}

// oneRun returns the rows and the cost of one run of the subplan n.
func (d *distributor) oneRun(n plan.Node) *placement {
	p := &placement{node: n, rows: d.rows(n), cost: reopenCost}
	if m, ok := n.(*plan.Materialize); ok {
		p.rows /= costmodel.GroupCount(d.est.Cardinality(m), m.Keys)
		if m.Low != nil && m.High != nil {
			p.rows *= costmodel.BandSelectivity(d.est.Cardinality(m), m.Order, m.Low, m.High)
		} else if m.Low != nil || m.High != nil {
			p.rows *= costmodel.RangeSelectivity
		}
		return p
	}
	if isLeaf(n) && plan.IsCorrelated(n) {
		p.cost += requestCost * d.servers
	} else if s, ok := n.(*plan.CTEScan); ok && canInline(s) { // one of its scans computes the CTE
		p.cost += d.oneRun(s.CTE.Plan).cost / d.ctes[s.CTE.Identity()].references
	} else if startsScans(n) && isInvariant(n) { // the broker replays these rows
		return p
	}
	var in []*placement
	for _, input := range n.Inputs() {
		in = append(in, d.oneRun(input))
		p.cost += in[len(in)-1].cost
	}
	if len(in) == 0 || isLeaf(n) {
		in = []*placement{{rows: 1}}
	} else if len(in) == 1 {
		p.rows = min(p.rows, in[0].rows)
	}
	runs := in[0].rows
	if j, ok := n.(*plan.Join); ok && j.Lateral {
		p.rows, p.cost = runs*max(in[1].rows, 1), p.cost+(runs-1)*in[1].cost
	}
	for _, sub := range plan.Subplans(n) {
		p.cost += runs * d.oneRun(sub).cost
	}
	p.rows, p.cost = min(p.rows, costmodel.MaxEstimate), min(p.cost+work(n, p.rows, in), costmodel.MaxEstimate)
	return p
}

// readsRelations reports whether the subplan n reads more than its outer rows.
func readsRelations(n plan.Node) bool { return startsScans(n) || anyOperator(n, isMaterialize) }

func joinWork(n *plan.Join, rows float64, in []*placement) float64 {
	left, right, output := in[0].rows, in[1].rows, rows*(exprCost+rowWidth(n.Out)/4)
	switch {
	case n.Lateral:
		return left*callCost + output
	case len(n.LeftKeys) > 0:
		return (left+right)*lookupCost(exprsWidth(n.LeftKeys), min(left, right)) + output
	case n.Asof != nil || len(n.Inequalities()) > 0:
		return (left+right)*sortCost + output
	}
	return left*right*exprCost + output
}

// sortingCost returns the cost of sorting one row.
func sortingCost(keys []plan.SortKey) float64 {
	if exprsWidth(keyExprs(keys)) > 16 {
		return sortCost + wideKeyCost
	}
	return sortCost
}

// lookupCost returns the cost of finding a row in a hash table with the given number of keys.
func lookupCost(keyBytes, keys float64) float64 {
	if keys > cachedKeys {
		return hashCost + cacheMissCost + 3*keyBytes // the table also copies its keys as it grows
	}
	return hashCost + keyBytes
}

// valueCost returns the cost of adding a value to the state of an aggregate that collects its values,
// and 0 for other aggregates.
func valueCost(c *plan.AggCall) float64 {
	switch {
	case len(c.Args) == 0 || !c.Spec.CanTrim() && (c.Params != nil || !c.Spec.CollectsValues()):
		return 0
	case exprsWidth(c.Args) <= 8:
		return wordValueCost
	}
	return wideValueCost
}

// estimatePartial sets the size of p, in which each server has aggregated its share of the rows in.
func (d *distributor) estimatePartial(p *placement, in *costmodel.Cardinality, keys []plan.Expr, aggs []plan.AggCall) {
	groups := costmodel.GroupCount(in, keys)
	p.rows = d.partialGroups(in.Rows, groups)
	for i := range aggs {
		if cost := valueCost(&aggs[i]); cost > 0 {
			distinct := costmodel.GroupCount(in, aggs[i].Args)
			countsStrings := aggs[i].Spec.CountsDistinct() && aggs[i].Args[0].Type().Kind() == schema.KindBytes
			if countsStrings && distinct <= cachedKeys {
				// All groups share one small dictionary of the strings, and their sets hold its IDs.
				cost = lookupCost(exprsWidth(aggs[i].Args), distinct) + wordValueCost
			}
			values := min(groups*distinct, in.Rows)
			if values > cachedValues {
				cost += cacheMissCost
			}
			// A column whose values repeat has a dictionary, and a leaf lists its values in that order.
			if countsStrings && isScannedColumn(p.node, aggs[i].Args[0]) && 2*distinct < in.Rows {
				cost = min(cost, sortedValueCost)
			}
			isDense := costmodel.IsDenseInteger(in, aggs[i].Args[0])
			if aggs[i].Spec.CountsDistinct() && isDense && groups*distinct <= maxBitsPerValue*values {
				cost = bitmapValueCost
			}
			p.repeatedValuesCost += cost * (d.partialGroups(in.Rows, values) - d.partialGroups(in.Rows, distinct))
			cost *= d.partialGroups(in.Rows, values)
			if p.valuesCost += cost; aggs[i].Spec.CountsDistinct() && !isDense {
				p.hasSparseSets = p.hasSparseSets || cost > exchangeCost
			}
		}
	}
	p.cost += p.valuesCost * p.share // encoding the values costs about as much as merging them
}

// isScannedColumn reports whether n is a leaf, and e a column of its table.
func isScannedColumn(n plan.Node, e plan.Expr) bool {
	l, _ := n.(*plan.Leaf)
	c, _ := e.(*plan.ColRef)
	return l != nil && c != nil && l.Cols[c.Index].Join == 0
}

// partialGroups returns the sum of the servers' group counts, if rows are spread over them at random.
func (d *distributor) partialGroups(rows, groups float64) float64 {
	slots := groups * d.servers
	return max(-slots*math.Expm1(-rows/slots), groups)
}

// busiestShare returns the fraction of the rows that the busiest server gets if the given number of
// equally frequent keys is hashed (Raab and Steger, "Balls into Bins", 1998).
func (d *distributor) busiestShare(keys float64) float64 {
	return min(1/d.servers+math.Sqrt(2*math.Log(d.servers)/(d.servers*keys)), 1)
}

// transferCost returns the cost of sending all rows of p, which is also the cost of receiving them.
func (p *placement) transferCost() float64 { return p.rows * rowWidth(p.node.Columns()) * byteCost }

// gatherCost returns the cost of bringing all rows of p to the broker.
func (p *placement) gatherCost() float64 { return p.transferCost()*(1+p.share) + p.rows*gatherCost }

// shuffleCost returns the cost of partitioning the rows of p, if the busiest receiver gets the given share.
func (p *placement) shuffleCost(share float64) float64 {
	return (p.rows*partitionCost+p.transferCost())*p.share + p.transferCost()*share
}

func exprsWidth(exprs []plan.Expr) (n float64) {
	for _, e := range exprs {
		n += columnWidth(e.Type())
	}
	return n
}

// rowWidth estimates the bytes of a row as it is sent.
func rowWidth(cols []plan.OutCol) float64 {
	n := 0.0
	for _, c := range cols {
		n += columnWidth(c.Type)
	}
	return n
}

func columnWidth(t schema.Type) float64 {
	switch t.Kind() {
	case schema.KindBool:
		return 1
	case schema.KindInt32, schema.KindFloat32:
		return 4
	case schema.KindInt64, schema.KindFloat64:
		return 8
	case schema.KindDecimal, schema.KindInterval:
		return 17
	}
	return 24 // assumed average size of a variable-length value, in bytes
}
