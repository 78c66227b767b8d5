// Package costmodel estimates the cardinalities and costs of operators from table statistics. Join
// ordering, the placement of exchanges and EXPLAIN use it. It assumes independent predicates,
// containment of join keys, and uniform values unless a column has a plan.Distribution.
package costmodel

import (
	"cmp"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// Cardinality is the estimated row count and column statistics of an operator's output.
type Cardinality struct {
	Rows float64
	Cols []columnEstimate
}

// columnEstimate holds the estimated statistics of one column.
type columnEstimate struct {
	Distinct float64 // number of distinct values, or 0 if unknown
	// tableRows is the size of the column's table, or 0 if unknown. It bounds an unknown number of distinct values
	// after a join has repeated the rows.
	tableRows float64
	nulls     float64 // fraction of the rows that are NULL
	ranged    bool    // lo and hi are valid; see numberOf for their units
	lo, hi    float64
	// keys is the column's distinct count before any filter if the column is a unique key of its
	// table, and 0 otherwise.
	keys float64
	mean float64 // mean of a count or sum, assumed to be exponentially distributed; 0 if unknown

	// sampled returns the column's histogram and most common values. It is set only in the estimate
	// for the table scan, not for the operators above the scan.
	sampled    func() *plan.Distribution
	isElement  bool // computed from a lateral function, such as unnest, so the number of distinct values is a guess
	restricted bool // a predicate on this column has been applied
}

// DistinctOf returns the estimated number of distinct values of column i, at most the row count.
func (card *Cardinality) DistinctOf(i int) float64 {
	guess := max(card.Rows/10, 1)
	switch {
	case i >= len(card.Cols):
		return guess
	case card.Cols[i].Distinct == 0:
		return min(guess, cmp.Or(card.Cols[i].tableRows, guess))
	}
	return max(min(card.Cols[i].Distinct, card.Rows), 1)
}

// scale updates the row count and the distinct counts for a filter with selectivity share. The
// filter is assumed to be independent of all columns.
func (card *Cardinality) scale(share float64) {
	before := max(card.Rows, 1)
	card.Rows = max(card.Rows*share, 1)
	for i := range card.Cols {
		c := &card.Cols[i]
		if c.Distinct == 0 || share >= 1 {
			continue
		}
		// A value disappears only if all its rows are filtered out.
		perValue := max(before/c.Distinct, 1)
		c.Distinct = max(c.Distinct*(1-math.Pow(1-share, perValue)), 1)
	}
}

// Estimator derives cardinalities from table statistics and memoizes them. It is not safe for
// concurrent use.
type Estimator struct {
	stats plan.StatisticsOf
	z     *norm.Normalizer // normalizes predicates before estimation; nil if they are already normalized
	memo  map[plan.Node]*Cardinality
	Sizes TableSizes // row counts of the tables consulted so far
}

// NewEstimator returns an Estimator over the given statistics, which may be nil. z normalizes
// predicates before they are estimated, and is nil for a finalized plan.
func NewEstimator(of plan.StatisticsOf, z *norm.Normalizer) *Estimator {
	return &Estimator{stats: of, z: z, memo: map[plan.Node]*Cardinality{}, Sizes: TableSizes{}}
}

// MaxEstimate keeps the products of estimates finite, so that costs can be compared.
const MaxEstimate = 1e100

// LimitGroups records that the given columns of n have at most the given number of distinct combinations.
func (e *Estimator) LimitGroups(n plan.Node, columns []int, groups float64) {
	card := e.copyOf(n)
	for _, i := range columns {
		card.Cols[i].Distinct = min(card.DistinctOf(i), groups)
		groups = max(groups/card.Cols[i].Distinct, 1)
	}
	e.memo[n] = card
}

// Cardinality returns the estimate for an operator. The caller must not modify it.
func (e *Estimator) Cardinality(n plan.Node) *Cardinality {
	if card := e.memo[n]; card != nil {
		return card
	}
	card := e.estimate(n)
	if card.Rows = max(card.Rows, 1); card.Rows > MaxEstimate || math.IsNaN(card.Rows) {
		card.Rows = MaxEstimate
	}
	for len(card.Cols) < len(n.Columns()) {
		card.Cols = append(card.Cols, columnEstimate{})
	}
	e.memo[n] = card
	return card
}

func (e *Estimator) estimate(n plan.Node) *Cardinality {
	switch n := n.(type) {
	case *plan.Leaf:
		return e.leaf(n)
	case *plan.MergeAgg:
		return e.merged(n)
	case *plan.Aggregate:
		in := e.Cardinality(n.Input)
		out := e.groups(in, n.GroupBy, 0)
		if !n.Partial {
			out.Cols = append(out.Cols, aggregateEstimates(in, out.Rows, n.Aggs)...)
		}
		return out
	case *plan.Filter:
		return e.Filter(e.copyOf(n.Input), n.Cond)
	case *plan.Project:
		in := e.Cardinality(n.Input)
		return &Cardinality{Rows: in.Rows, Cols: exprEstimates(in, n.Exprs)}
	case *plan.Sort:
		return e.first(n.Input, n.Limit)
	case *plan.Limit:
		if k, ok := plan.ConstInt(n.Count); ok {
			return e.first(n.Input, k)
		}
		return e.Cardinality(n.Input)
	case *plan.Distinct:
		in := e.copyOf(n.Input)
		keys := n.On
		if keys == nil {
			keys = plan.ColumnRefs(n.Input)
		}
		in.Rows = GroupCount(in, keys)
		return in
	case *plan.Join:
		return e.join(n)
	case *plan.SetOp:
		l, r := e.copyOf(n.Left), e.Cardinality(n.Right)
		if n.Kind == plan.SetUnion {
			l.union(r)
		}
		return l
	case *plan.Values:
		if plan.IsCorrelated(n) { // like the results of a lateral function
			return &Cardinality{Rows: float64(len(n.Rows)), Cols: slices.Repeat([]columnEstimate{{isElement: true}}, len(n.Out))}
		}
		return &Cardinality{Rows: float64(len(n.Rows))}
	case *plan.CTE:
		if n.Plan != nil {
			return e.Cardinality(n.Plan)
		}
	case *plan.CTEScan:
		if n.CTE.Plan != nil {
			return e.Cardinality(n.CTE.Plan)
		}
	case *plan.Gather, *plan.Scatter, *plan.Materialize: // the filter above a Materialize accounts for its conditions
		return e.Cardinality(n.Inputs()[0])
	case *plan.Redistribute:
		if n.Mode == plan.KeySample {
			return &Cardinality{Rows: plan.KeySampleRows}
		}
		if n.Input != nil {
			return e.Cardinality(n.Input)
		}
	case *plan.DivideStates:
		return &Cardinality{Rows: e.Cardinality(n.Input).Rows * float64(max(n.Parts, 1))}
	case *plan.RangePartition:
		card := e.copyOf(n.Input)
		card.Cols = append(card.Cols[:len(n.Input.Columns())], columnEstimate{Distinct: float64(n.Ranges)})
		return card
	case *plan.Window:
		return e.window(n)
	case *plan.GapFill:
		return e.copyOf(n.Input)
	case *plan.VirtualScan:
		return e.Filter(e.Virtual(n.Rel), n.Filter)
	case *plan.FunctionScan:
		return functionScan(n)
	}
	// Use a default for operators without statistics, such as recursive CTEs.
	return &Cardinality{Rows: CatalogRows}
}

func (e *Estimator) window(n *plan.Window) *Cardinality {
	card := e.copyOf(n.Input)
	card.Cols = card.Cols[:len(n.Input.Columns())]
	for _, c := range n.Calls {
		var result columnEstimate
		switch c.Func {
		case "lag", "lead", "first_value", "last_value", "nth_value":
			result.Distinct = DistinctValues(card, c.Args[0])
		case "ntile":
			tiles, _ := plan.ConstInt(c.Args[0])
			result.Distinct = float64(max(tiles, 0))
		}
		card.Cols = append(card.Cols, result)
	}
	return card
}

// CatalogRows is the default row count of functions and virtual tables.
const CatalogRows = 1000

// Virtual estimates an unfiltered virtual table.
func (e *Estimator) Virtual(r *plan.Virtual) *Cardinality {
	if r.Rows == nil {
		return &Cardinality{Rows: CatalogRows}
	}
	card := &Cardinality{Rows: max(float64(r.Rows()), 1), Cols: make([]columnEstimate, len(r.Cols))}
	for i := range card.Cols {
		card.Cols[i].Distinct = float64(r.Distinct(i))
	}
	return card
}

// copyOf returns a mutable copy of an operator's estimate.
func (e *Estimator) copyOf(n plan.Node) *Cardinality {
	in := e.Cardinality(n)
	return &Cardinality{Rows: in.Rows, Cols: append([]columnEstimate(nil), in.Cols...)}
}

// union adds the estimate for another branch of a UNION to card. For each column, it assumes that
// the smaller set of distinct values is contained in the larger. It adds the distinct counts
// instead if the value ranges are disjoint, or if one branch has a single value, which is usually a
// constant that labels the branch.
func (card *Cardinality) union(other *Cardinality) {
	for i := range min(len(card.Cols), len(other.Cols)) {
		a, b := card.Cols[i], other.Cols[i]
		c := columnEstimate{
			nulls:  (a.nulls*card.Rows + b.nulls*other.Rows) / (card.Rows + other.Rows),
			ranged: a.ranged && b.ranged, lo: min(a.lo, b.lo), hi: max(a.hi, b.hi),
		}
		switch left, right := card.DistinctOf(i), other.DistinctOf(i); {
		case a.Distinct == 0 && b.Distinct == 0:
		case c.ranged && (a.hi < b.lo || b.hi < a.lo), !c.ranged && min(left, right) == 1:
			c.Distinct = left + right
		default:
			c.Distinct = max(left, right)
		}
		card.Cols[i] = c
	}
	card.Rows += other.Rows
}

func (e *Estimator) first(n plan.Node, limit int64) *Cardinality {
	card := e.copyOf(n)
	if limit >= 0 && float64(limit) < card.Rows {
		card.scale(float64(limit) / card.Rows)
	}
	return card
}

// AfterJoins estimates the rows of a leaf after its filters and joins, indexed like Leaf.Cols.
func (e *Estimator) AfterJoins(l *plan.Leaf) *Cardinality {
	card := e.Table(l)
	if l.Sample != nil {
		card.scale(l.Sample.Share)
	}
	if !DistrustsFilters(e.stats, l.Table.ID) {
		card = e.Filter(card, l.Filter)
	}
	for i := range l.Joins {
		e.leafJoin(card, l, i)
	}
	return e.Filter(card, l.After)
}

func (e *Estimator) leaf(l *plan.Leaf) *Cardinality {
	card := e.AfterJoins(l)
	if l.Aggregate {
		return e.groups(card, l.GroupBy, len(plan.LeafColumns(l))-len(l.GroupBy))
	}
	out := &Cardinality{Rows: card.Rows, Cols: exprEstimates(card, l.Output)}
	if l.Limit >= 0 {
		out.Rows = min(out.Rows, float64(l.Limit))
	}
	return out
}

// Table estimates the unfiltered table of a leaf, indexed like Leaf.Cols.
func (e *Estimator) Table(l *plan.Leaf) *Cardinality {
	card := &Cardinality{Cols: make([]columnEstimate, len(l.Cols))}
	ids := []uint32{l.Table.ID}
	if l.Offline != nil {
		ids = append(ids, l.Offline.ID)
	}
	for _, id := range ids {
		rows := TableRows(e.stats, id)
		e.Sizes[id] = rows
		var s plan.Statistics
		if e.stats != nil {
			s = e.stats(id)
		}
		for i := range l.Cols {
			if c := &l.Cols[i]; s != nil && c.ID != 0 {
				card.Cols[i].merge(s.Column(c.ID), rows, card.Rows)
			}
		}
		card.Rows += rows
	}
	return card
}

// merge adds the statistics of one physical table with the given row count. others is the row count
// merged so far, from the other table of a hybrid table.
func (c *columnEstimate) merge(s plan.ColumnStatistics, rows, others float64) {
	s = s.OrSampled()
	half := columnEstimate{Distinct: s.Distinct, tableRows: rows, nulls: s.Nulls, sampled: s.Distribution}
	if s.Distinct >= minUniqueShare*rows {
		half.keys = s.Distinct
	}
	if s.HasRange {
		lo, ok1 := numberOf(s.Min)
		hi, ok2 := numberOf(s.Max)
		half.ranged, half.lo, half.hi = ok1 && ok2, lo, hi
	}
	if others == 0 {
		*c = half
		return
	}
	// The sampled distribution and the unique key count describe only the OFFLINE or the REALTIME
	// part of a hybrid table, so they do not apply to the combined estimate.
	c.sampled, c.keys, c.tableRows = nil, 0, others+rows
	c.Distinct = max(c.Distinct, half.Distinct)
	c.nulls = (c.nulls*others + half.nulls*rows) / (others + rows)
	c.ranged = c.ranged && half.ranged
	c.lo, c.hi = min(c.lo, half.lo), max(c.hi, half.hi)
}

// merged estimates the output of a MergeAgg.
func (e *Estimator) merged(n *plan.MergeAgg) *Cardinality {
	in := e.Cardinality(n.Input)
	if n.Groups == 0 && n.GroupingSets == nil {
		return &Cardinality{Rows: 1}
	}
	out := &Cardinality{Rows: in.Rows, Cols: append([]columnEstimate(nil), in.Cols[:min(n.Groups, len(in.Cols))]...)}
	if _, ok := n.Input.(*plan.SetOp); ok {
		// Several UNION ALL branches can return the same group, so merging reduces the row count.
		out.Rows = GroupCount(in, plan.ColumnRefs(n.Input)[:n.Groups])
	}
	if len(n.GroupingSets) > 0 {
		out.Rows *= float64(len(n.GroupingSets))
	}
	from := n.Input
	if r, ok := from.(*plan.Redistribute); ok {
		from = r.Input
	}
	if l, ok := from.(*plan.Leaf); ok && len(out.Cols) == n.Groups {
		out.Cols = append(out.Cols, aggregateEstimates(e.AfterJoins(l), in.Rows, l.Aggs)...)
	}
	return out
}

// aggregateEstimates estimates the result columns of aggregates.
func aggregateEstimates(in *Cardinality, groups float64, aggs []plan.AggCall) []columnEstimate {
	out := make([]columnEstimate, len(aggs))
	rows := in.Rows / max(groups, 1)
	for i := range aggs {
		a := &aggs[i]
		if a.Filter != nil || a.Spec.Distinct {
			continue
		}
		switch a.Spec.Name {
		case "count":
			out[i].mean = rows
		case "min", "max":
			out[i].Distinct = min(DistinctValues(in, a.Args[0]), groups)
		case "sum":
			if c, ok := a.Args[0].(*plan.ColRef); ok && c.Index < len(in.Cols) && in.Cols[c.Index].ranged {
				out[i].mean = max(rows*(in.Cols[c.Index].lo+in.Cols[c.Index].hi)/2, 0)
			}
		}
	}
	return out
}

func (e *Estimator) groups(in *Cardinality, by []plan.Expr, results int) *Cardinality {
	out := &Cardinality{Rows: 1, Cols: make([]columnEstimate, len(by)+results)}
	if len(by) > 0 {
		out.Rows = GroupCount(in, by)
		copy(out.Cols, exprEstimates(in, by))
	}
	return out
}

// GroupCount estimates the number of distinct combinations of the expressions.
func GroupCount(in *Cardinality, by []plan.Expr) float64 {
	// The guess for array elements is high. Multiplied by other keys, it would predict that grouping removes no rows.
	n, elements := 1.0, 1.0
	for _, g := range by {
		if in.readsElements(g) {
			elements = max(elements, DistinctValues(in, g))
		} else {
			n *= DistinctValues(in, g)
		}
	}
	return max(min(max(n, elements), in.Rows), 1)
}

func (card *Cardinality) readsElements(e plan.Expr) bool {
	return plan.Contains(e, func(x plan.Expr) bool {
		c, ok := x.(*plan.ColRef)
		return ok && c.Index < len(card.Cols) && card.Cols[c.Index].isElement
	})
}

// DistinctValues estimates the number of distinct values of an expression over card.
func DistinctValues(card *Cardinality, e plan.Expr) float64 {
	if c, ok := plan.BareColumn(e); ok {
		return card.DistinctOf(c.Index)
	}
	n, seen := 1.0, map[int]bool{}
	plan.Walk(e, func(x plan.Expr) bool {
		if buckets, ok := timeBuckets(card, x); ok {
			n *= buckets
			return false
		}
		if _, ok := x.(*plan.IsNull); ok && x == e {
			n = 2
			return false
		}
		if arg, period := periodOf(x); period > 0 {
			n *= min(DistinctValues(card, arg), period)
			return false
		}
		if c, ok := x.(*plan.ColRef); ok && !seen[c.Index] {
			n, seen[c.Index] = n*card.DistinctOf(c.Index), true
		}
		return true
	})
	return min(n, max(card.Rows, 1))
}

// IsDenseInteger reports whether e is an integer column that has at least one in 32 of the values in its range.
func IsDenseInteger(card *Cardinality, e plan.Expr) bool {
	ref, ok := plan.BareColumn(e)
	if !ok || !e.Type().IsInteger() || ref.Index >= len(card.Cols) {
		return false
	}
	c := &card.Cols[ref.Index]
	return c.ranged && c.hi-c.lo < 32*card.DistinctOf(ref.Index)
}

// fieldValues holds the number of values of the cyclic fields of extract.
var fieldValues = map[string]float64{"minute": 60, "hour": 24, "dow": 7, "isodow": 7, "day": 31, "doy": 366, "week": 53, "month": 12, "quarter": 4}

// periodOf returns the argument and the number of results of a cyclic function, such as x % 10 or
// extract(hour FROM x). period is not positive for other expressions.
func periodOf(e plan.Expr) (arg plan.Expr, period float64) {
	if c, ok := e.(*plan.Call); ok && len(c.Args) == 2 {
		switch c.Fn.Name {
		case "extract", "date_part":
			return c.Args[1], fieldValues[plan.ConstText(c.Args[0])]
		case "%", "mod":
			divisor, _ := plan.ConstInt(c.Args[1])
			return c.Args[0], float64(divisor)
		}
	}
	return nil, 0
}

// unitDays holds the lengths of the units of date_trunc.
var unitDays = map[string]float64{"minute": 1.0 / 1440, "hour": 1.0 / 24, "day": 1, "week": 7, "month": 30, "quarter": 91, "year": 365}

// timeBuckets estimates the distinct values of date_trunc(unit, column) or column::date from the range
// of the column. It reports false for other expressions.
func timeBuckets(card *Cardinality, e plan.Expr) (float64, bool) {
	var arg plan.Expr
	days := 0.0
	switch e := e.(type) {
	case *plan.Cast:
		if e.Typ == schema.Date {
			arg, days = e.Arg, 1
		}
	case *plan.Call:
		if e.Fn.Name == "date_trunc" && len(e.Args) >= 2 {
			arg, days = e.Args[1], unitDays[plan.ConstText(e.Args[0])]
		}
	}
	ref, ok := arg.(*plan.ColRef)
	if !ok || days == 0 || ref.Index >= len(card.Cols) || ref.Typ.ID != schema.TypeTimestamp && ref.Typ.ID != schema.TypeTimestampTZ {
		return 0, false
	}
	c := &card.Cols[ref.Index]
	return min(max(c.hi-c.lo, 0)/(days*plan.DayMicros)+1, card.DistinctOf(ref.Index)), c.ranged
}

func exprEstimates(in *Cardinality, exprs []plan.Expr) []columnEstimate {
	out := make([]columnEstimate, len(exprs))
	for i, e := range exprs {
		if c, ok := plan.BareColumn(e); ok && c.Index < len(in.Cols) {
			out[i] = in.Cols[c.Index]
			out[i].sampled = nil
			continue
		}
		out[i].Distinct, out[i].isElement = DistinctValues(in, e), in.readsElements(e)
	}
	return out
}

// numberOf maps a value to a float in an order-preserving way, for interpolation within ranges.
func numberOf(v column.Value) (x float64, ok bool) {
	if v.Null {
		return 0, false
	}
	switch v.Type.Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64:
		x = float64(v.I)
		switch v.Type.ID {
		case schema.TypeDate:
			x *= plan.DayMicros
		case schema.TypeNumeric:
			x /= math.Pow10(int(v.Type.Scale))
		}
		return x, true
	case schema.KindFloat32, schema.KindFloat64:
		return v.F, !math.IsNaN(v.F) && !math.IsInf(v.F, 0)
	case schema.KindDecimal:
		return v.D.Float64(), v.B == nil && !v.D.IsSpecial()
	case schema.KindBytes:
		for i := range 8 {
			x *= 256
			if i < len(v.B) {
				x += float64(v.B[i])
			}
		}
		return x, true
	}
	return 0, false
}
