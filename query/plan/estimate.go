package plan

import "math"

// cardinality is the estimated row count and column statistics of an operator's output.
type cardinality struct {
	rows float64
	cols []columnEstimate
}

// columnEstimate holds the estimated statistics of one column.
type columnEstimate struct {
	distinct float64 // 0 if unknown
	nulls    float64 // fraction of the rows
	ranged   bool    // lo and hi bound the values, on the scale of numberOf
	lo, hi   float64
	mean     float64 // mean of a count or sum, assumed to be exponentially distributed; 0 if unknown
}

// distinctOf returns the estimated number of distinct values of column i, at most the row count.
func (p *cardinality) distinctOf(i int) float64 {
	if i >= len(p.cols) || p.cols[i].distinct == 0 {
		return max(p.rows/10, 1)
	}
	return max(min(p.cols[i].distinct, p.rows), 1)
}

// scale applies a selectivity that is independent of the columns.
func (p *cardinality) scale(share float64) {
	before := max(p.rows, 1)
	p.rows = max(p.rows*share, 1)
	for i := range p.cols {
		c := &p.cols[i]
		if c.distinct == 0 || share >= 1 {
			continue
		}
		// A value disappears only if all its rows are filtered out.
		perValue := max(before/c.distinct, 1)
		c.distinct = max(c.distinct*(1-math.Pow(1-share, perValue)), 1)
	}
}

// estimator derives cardinalities from table statistics and memoizes them. It is not safe for
// concurrent use.
type estimator struct {
	stats StatisticsOf
	z     *normalizer // nil if the predicates are already normalized
	memo  map[Node]*cardinality
	sizes tableSizes // row counts of the tables consulted so far
}

func newEstimator(of StatisticsOf, z *normalizer) *estimator {
	return &estimator{stats: of, z: z, memo: map[Node]*cardinality{}, sizes: tableSizes{}}
}

// cardinality returns the estimate for an operator. The caller must not modify it.
func (e *estimator) cardinality(n Node) *cardinality {
	if p := e.memo[n]; p != nil {
		return p
	}
	p := e.estimate(n)
	p.rows = max(p.rows, 1)
	for len(p.cols) < len(n.Columns()) {
		p.cols = append(p.cols, columnEstimate{})
	}
	e.memo[n] = p
	return p
}

func (e *estimator) estimate(n Node) *cardinality {
	switch n := n.(type) {
	case *Leaf:
		return e.leaf(n)
	case *MergeAgg:
		return e.merged(n)
	case *Aggregate:
		in := e.cardinality(n.Input)
		out := e.groups(in, n.GroupBy, 0)
		if !n.Partial {
			out.cols = append(out.cols, aggregateEstimates(in, out.rows, n.Aggs)...)
		}
		return out
	case *Filter:
		return e.filter(e.copyOf(n.Input), n.Cond)
	case *Project:
		in := e.cardinality(n.Input)
		return &cardinality{rows: in.rows, cols: exprEstimates(in, n.Exprs)}
	case *Sort:
		return e.first(n.Input, n.Limit)
	case *Limit:
		if k, ok := constInt(n.Count); ok {
			return e.first(n.Input, k)
		}
		return e.cardinality(n.Input)
	case *Distinct:
		in := e.copyOf(n.Input)
		in.rows = groupCount(in, columnRefs(n.Input))
		return in
	case *Join:
		return e.join(n)
	case *SetOp:
		l, r := e.copyOf(n.Left), e.cardinality(n.Right)
		if n.Kind == SetUnion {
			l.rows += r.rows
			l.clearColumns()
		}
		return l
	case *Values:
		return &cardinality{rows: float64(len(n.Rows))}
	case *CTE:
		if n.Plan != nil {
			return e.cardinality(n.Plan)
		}
	case *CTEScan:
		if n.CTE.Plan != nil {
			return e.cardinality(n.CTE.Plan)
		}
	case *Gather:
		return e.cardinality(n.Input)
	case *Redistribute:
		if n.Input != nil {
			return e.cardinality(n.Input)
		}
	case *Window, *GapFill:
		return e.copyOf(n.Inputs()[0])
	case *VirtualScan:
		return e.filter(e.virtual(n.Rel), n.Filter)
	}
	return &cardinality{rows: catalogRows} // functions, recursion
}

// catalogRows is the default row count of functions and virtual tables.
const catalogRows = 1000

// virtual estimates an unfiltered virtual table.
func (e *estimator) virtual(r *Virtual) *cardinality {
	if r.Rows == nil {
		return &cardinality{rows: catalogRows}
	}
	p := &cardinality{rows: max(float64(r.Rows()), 1), cols: make([]columnEstimate, len(r.Cols))}
	for i := range p.cols {
		p.cols[i].distinct = float64(r.Distinct(i))
	}
	return p
}

// copyOf returns a mutable copy of an operator's estimate.
func (e *estimator) copyOf(n Node) *cardinality {
	in := e.cardinality(n)
	return &cardinality{rows: in.rows, cols: append([]columnEstimate(nil), in.cols...)}
}

// clearColumns drops the column statistics.
func (p *cardinality) clearColumns() {
	for i := range p.cols {
		p.cols[i] = columnEstimate{}
	}
}

func (e *estimator) first(n Node, limit int64) *cardinality {
	p := e.copyOf(n)
	if limit >= 0 && float64(limit) < p.rows {
		p.scale(float64(limit) / p.rows)
	}
	return p
}

// afterJoins estimates the rows of a leaf after its filters and joins, indexed like Leaf.Cols.
func (e *estimator) afterJoins(l *Leaf) *cardinality {
	p := e.table(l)
	if l.Sample != nil {
		p.scale(l.Sample.Share)
	}
	p = e.filter(p, l.Filter)
	for i := range l.Joins {
		e.leafJoin(p, l, i)
	}
	return e.filter(p, l.After)
}

func (e *estimator) leaf(l *Leaf) *cardinality {
	p := e.afterJoins(l)
	if l.Aggregate {
		return e.groups(p, l.GroupBy, len(leafColumns(l))-len(l.GroupBy))
	}
	out := &cardinality{rows: p.rows, cols: exprEstimates(p, l.Output)}
	if l.Limit >= 0 {
		out.rows = min(out.rows, float64(l.Limit))
	}
	return out
}

// table estimates the unfiltered table of a leaf, indexed like Leaf.Cols.
func (e *estimator) table(l *Leaf) *cardinality {
	p := &cardinality{cols: make([]columnEstimate, len(l.Cols))}
	ids := []uint32{l.Table.ID}
	if l.Offline != nil {
		ids = append(ids, l.Offline.ID)
	}
	for _, id := range ids {
		rows := tableRows(e.stats, id)
		e.sizes[id] = rows
		var s Statistics
		if e.stats != nil {
			s = e.stats(id)
		}
		for i := range l.Cols {
			if c := &l.Cols[i]; s != nil && c.ID != 0 {
				p.cols[i].merge(s.Column(c.ID), rows, p.rows)
			}
		}
		p.rows += rows
	}
	return p
}

// merge adds the statistics of one physical table with the given row count. others is the row count
// merged so far, from the other table of a hybrid table.
func (c *columnEstimate) merge(s ColumnStatistics, rows, others float64) {
	half := columnEstimate{distinct: s.Distinct, nulls: s.Nulls}
	if s.HasRange {
		lo, ok1 := numberOf(s.Min)
		hi, ok2 := numberOf(s.Max)
		half.ranged, half.lo, half.hi = ok1 && ok2, lo, hi
	}
	if others == 0 {
		*c = half
		return
	}
	c.distinct = max(c.distinct, half.distinct)
	c.nulls = (c.nulls*others + half.nulls*rows) / (others + rows)
	c.ranged = c.ranged && half.ranged
	c.lo, c.hi = min(c.lo, half.lo), max(c.hi, half.hi)
}

// merged estimates the output of a MergeAgg.
func (e *estimator) merged(n *MergeAgg) *cardinality {
	in := e.cardinality(n.Input)
	if n.Groups == 0 && n.GroupingSets == nil {
		return &cardinality{rows: 1}
	}
	out := &cardinality{rows: in.rows, cols: append([]columnEstimate(nil), in.cols[:min(n.Groups, len(in.cols))]...)}
	if len(n.GroupingSets) > 0 {
		out.rows *= float64(len(n.GroupingSets))
	}
	from := n.Input
	if r, ok := from.(*Redistribute); ok {
		from = r.Input
	}
	if l, ok := from.(*Leaf); ok && len(out.cols) == n.Groups {
		out.cols = append(out.cols, aggregateEstimates(e.afterJoins(l), in.rows, l.Aggs)...)
	}
	return out
}

// aggregateEstimates estimates the result columns of aggregates.
func aggregateEstimates(in *cardinality, groups float64, aggs []AggCall) []columnEstimate {
	out := make([]columnEstimate, len(aggs))
	rows := in.rows / max(groups, 1)
	for i := range aggs {
		a := &aggs[i]
		if a.Filter != nil || a.Spec.Distinct {
			continue
		}
		switch a.Spec.Name {
		case "count":
			out[i].mean = rows
		case "sum":
			if c, ok := a.Args[0].(*ColRef); ok && c.Index < len(in.cols) && in.cols[c.Index].ranged {
				out[i].mean = max(rows*(in.cols[c.Index].lo+in.cols[c.Index].hi)/2, 0)
			}
		}
	}
	return out
}

func (e *estimator) groups(in *cardinality, by []Expr, results int) *cardinality {
	out := &cardinality{rows: 1, cols: make([]columnEstimate, len(by)+results)}
	if len(by) > 0 {
		out.rows = groupCount(in, by)
		copy(out.cols, exprEstimates(in, by))
	}
	return out
}

// groupCount estimates the number of distinct combinations of the expressions.
func groupCount(in *cardinality, by []Expr) float64 {
	n := 1.0
	for _, g := range by {
		n *= distinctValues(in, g)
	}
	return max(min(n, in.rows), 1)
}

func columnRefs(n Node) []Expr {
	out := make([]Expr, len(n.Columns()))
	for i := range out {
		out[i] = columnRef(n, i)
	}
	return out
}

// distinctValues estimates the number of distinct values of an expression over p.
func distinctValues(p *cardinality, e Expr) float64 {
	if c, ok := bareColumn(e); ok {
		return p.distinctOf(c.Index)
	}
	n := 1.0
	walk(e, func(x Expr) bool {
		if c, ok := x.(*ColRef); ok {
			n *= p.distinctOf(c.Index)
		}
		return true
	})
	return min(n, max(p.rows, 1))
}

func exprEstimates(in *cardinality, exprs []Expr) []columnEstimate {
	out := make([]columnEstimate, len(exprs))
	for i, e := range exprs {
		if c, ok := bareColumn(e); ok && c.Index < len(in.cols) {
			out[i] = in.cols[c.Index]
			continue
		}
		out[i].distinct = distinctValues(in, e)
	}
	return out
}
