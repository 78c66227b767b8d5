package plan

import "math"

// cardinality is the estimated row count and column statistics of an operator's output.
type profile struct {
	rows float64
	cols []colProfile
}

// columnEstimate holds the estimated statistics of one column.
type colProfile struct {
	distinct float64 // 0 if unknown
	nulls    float64 // fraction of the rows
	ranged   bool    // lo and hi bound the values, on the scale of numberOf
	lo, hi   float64
	mean     float64 // mean of a count or sum, assumed to be exponentially distributed; 0 if unknown
}

// distinctOf returns the estimated number of distinct values of column i, at most the row count.
func (p *profile) distinctOf(i int) float64 {
	if i >= len(p.cols) || p.cols[i].distinct == 0 {
		return max(p.rows/10, 1)
	}
	return max(min(p.cols[i].distinct, p.rows), 1)
}

// scale applies a selectivity that is independent of the columns.
func (p *profile) keep(share float64) {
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
	of    StatisticsOf
	z     *normalizer // nil if the predicates are already normalized
	known map[Node]*profile
	sizes sizes // row counts of the tables consulted so far
}

func newEstimator(of StatisticsOf, z *normalizer) *estimator {
	return &estimator{of: of, z: z, known: map[Node]*profile{}, sizes: sizes{}}
}

// cardinality returns the estimate for an operator. The caller must not modify it.
func (e *estimator) profile(n Node) *profile {
	if p := e.known[n]; p != nil {
		return p
	}
	p := e.estimate(n)
	p.rows = max(p.rows, 1)
	for len(p.cols) < len(n.Columns()) {
		p.cols = append(p.cols, colProfile{})
	}
	e.known[n] = p
	return p
}

func (e *estimator) estimate(n Node) *profile {
	switch n := n.(type) {
	case *Leaf:
		return e.leaf(n)
	case *MergeAgg:
		return e.merged(n)
	case *Aggregate:
		in := e.profile(n.Input)
		out := e.groups(in, n.GroupBy, 0)
		if !n.Partial {
			out.cols = append(out.cols, resultProfiles(in, out.rows, n.Aggs)...)
		}
		return out
	case *Filter:
		return e.filter(e.copyOf(n.Input), n.Cond)
	case *Project:
		in := e.profile(n.Input)
		return &profile{rows: in.rows, cols: exprProfiles(in, n.Exprs)}
	case *Sort:
		return e.first(n.Input, n.Limit)
	case *Limit:
		if k, ok := constInt(n.Count); ok {
			return e.first(n.Input, k)
		}
		return e.profile(n.Input)
	case *Distinct:
		in := e.copyOf(n.Input)
		in.rows = groupsOf(in, columnRefs(n.Input))
		return in
	case *Join:
		return e.join(n)
	case *SetOp:
		l, r := e.copyOf(n.Left), e.profile(n.Right)
		if n.Kind == SetUnion {
			l.rows += r.rows
			l.forget()
		}
		return l
	case *Values:
		return &profile{rows: float64(len(n.Rows))}
	case *CTE:
		if n.Plan != nil {
			return e.profile(n.Plan)
		}
	case *CTEScan:
		if n.CTE.Plan != nil {
			return e.profile(n.CTE.Plan)
		}
	case *Gather:
		return e.profile(n.Input)
	case *Redistribute:
		if n.Input != nil {
			return e.profile(n.Input)
		}
	case *Window, *GapFill:
		return e.copyOf(n.Inputs()[0])
	case *VirtualScan:
		return e.filter(e.virtual(n.Rel), n.Filter)
	}
	return &profile{rows: catalogRows} // functions, recursion
}

// catalogRows is the default row count of functions and virtual tables.
const catalogRows = 1000

// virtual estimates an unfiltered virtual table.
func (e *estimator) virtual(r *Virtual) *profile {
	if r.Rows == nil {
		return &profile{rows: catalogRows}
	}
	p := &profile{rows: max(float64(r.Rows()), 1), cols: make([]colProfile, len(r.Cols))}
	for i := range p.cols {
		p.cols[i].distinct = float64(r.Distinct(i))
	}
	return p
}

// copyOf returns a mutable copy of an operator's estimate.
func (e *estimator) copyOf(n Node) *profile {
	in := e.profile(n)
	return &profile{rows: in.rows, cols: append([]colProfile(nil), in.cols...)}
}

// clearColumns drops the column statistics.
func (p *profile) forget() {
	for i := range p.cols {
		p.cols[i] = colProfile{}
	}
}

func (e *estimator) first(n Node, limit int64) *profile {
	p := e.copyOf(n)
	if limit >= 0 && float64(limit) < p.rows {
		p.keep(float64(limit) / p.rows)
	}
	return p
}

// afterJoins estimates the rows of a leaf after its filters and joins, indexed like Leaf.Cols.
func (e *estimator) joined(l *Leaf) *profile {
	p := e.table(l)
	if l.Sample != nil {
		p.keep(l.Sample.Share)
	}
	p = e.filter(p, l.Filter)
	for i := range l.Joins {
		e.leafJoin(p, l, i)
	}
	return e.filter(p, l.After)
}

func (e *estimator) leaf(l *Leaf) *profile {
	p := e.joined(l)
	if l.Aggregate {
		return e.groups(p, l.GroupBy, len(leafColumns(l))-len(l.GroupBy))
	}
	out := &profile{rows: p.rows, cols: exprProfiles(p, l.Output)}
	if l.Limit >= 0 {
		out.rows = min(out.rows, float64(l.Limit))
	}
	return out
}

// table estimates the unfiltered table of a leaf, indexed like Leaf.Cols.
func (e *estimator) table(l *Leaf) *profile {
	p := &profile{cols: make([]colProfile, len(l.Cols))}
	ids := []uint32{l.Table.ID}
	if l.Offline != nil {
		ids = append(ids, l.Offline.ID)
	}
	for _, id := range ids {
		rows := tableRows(e.of, id)
		e.sizes[id] = rows
		var s Statistics
		if e.of != nil {
			s = e.of(id)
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
func (c *colProfile) merge(s ColumnStatistics, rows, others float64) {
	half := colProfile{distinct: s.Distinct, nulls: s.Nulls}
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
func (e *estimator) merged(n *MergeAgg) *profile {
	in := e.profile(n.Input)
	if n.Groups == 0 && n.GroupingSets == nil {
		return &profile{rows: 1}
	}
	out := &profile{rows: in.rows, cols: append([]colProfile(nil), in.cols[:min(n.Groups, len(in.cols))]...)}
	if len(n.GroupingSets) > 0 {
		out.rows *= float64(len(n.GroupingSets))
	}
	from := n.Input
	if r, ok := from.(*Redistribute); ok {
		from = r.Input
	}
	if l, ok := from.(*Leaf); ok && len(out.cols) == n.Groups {
		out.cols = append(out.cols, resultProfiles(e.joined(l), in.rows, l.Aggs)...)
	}
	return out
}

// aggregateEstimates estimates the result columns of aggregates.
func resultProfiles(in *profile, groups float64, aggs []AggCall) []colProfile {
	out := make([]colProfile, len(aggs))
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

func (e *estimator) groups(in *profile, by []Expr, results int) *profile {
	out := &profile{rows: 1, cols: make([]colProfile, len(by)+results)}
	if len(by) > 0 {
		out.rows = groupsOf(in, by)
		copy(out.cols, exprProfiles(in, by))
	}
	return out
}

// groupCount estimates the number of distinct combinations of the expressions.
func groupsOf(in *profile, by []Expr) float64 {
	n := 1.0
	for _, g := range by {
		n *= distinctExpr(in, g)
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
func distinctExpr(p *profile, e Expr) float64 {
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

func exprProfiles(in *profile, exprs []Expr) []colProfile {
	out := make([]colProfile, len(exprs))
	for i, e := range exprs {
		if c, ok := bareColumn(e); ok && c.Index < len(in.cols) {
			out[i] = in.cols[c.Index]
			continue
		}
		out[i].distinct = distinctExpr(in, e)
	}
	return out
}
