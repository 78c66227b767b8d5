package physical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// scan plans one relation and the conditions on it.
func (p *planner) scan(r *logical.Relation, where []plan.Expr, outer *outerLink) (plan.Node, *layout, error) {
	switch {
	case r.Table != nil && r.Table.Table != nil:
		return p.scanTable(r, where, outer)
	case r.Table != nil:
		return p.scanVirtual(r, where, outer)
	}
	var n plan.Node
	var err error
	switch {
	case r.Query != nil:
		n, err = p.query(r.Query, outer)
	case r.CTE != nil:
		n, err = p.scanCTE(r, outer)
	default:
		n, err = p.scanFunction(r, outer)
	}
	if err != nil {
		return nil, nil, err
	}
	l := relationLayout(r, outer)
	n, err = p.filterRows(n, l, logical.RelSet{r: true}, where)
	for _, c := range where {
		if !logical.HasSubquery(c) { // a subquery that became a join has released its columns
			p.uses.Release(c, logical.RelSet{r: true}, nil)
		}
	}
	return n, l, err
}

// relationLayout returns the layout with all columns of r in order.
func relationLayout(r *logical.Relation, outer *outerLink) *layout {
	exprs := make([]plan.Expr, len(r.Cols))
	for i := range r.Cols {
		exprs[i] = &logical.ColumnVar{Rel: r, Col: i, Typ: r.Cols[i].Typ}
	}
	return newLayout(exprs, outer)
}

// scanTable builds a leaf over the referenced columns, and pushes down the predicates that servers
// can evaluate. Columns that only those predicates use are not returned.
func (p *planner) scanTable(r *logical.Relation, where []plan.Expr, outer *outerLink) (plan.Node, *layout, error) {
	leaf := &plan.Leaf{
		Table:     r.Table.Table,
		Offline:   r.Table.Offline,
		TableOID:  r.Table.OID,
		AsOf:      r.AsOf,
		Sample:    r.Sample,
		Limit:     -1,
		Temporal:  r.Temporal.Clone(),
		HasPolicy: r.HasPolicy,
		Rules:     p.rules,
	}
	if err := p.lowerTimes(leaf.Temporal, outer); err != nil {
		return nil, nil, err
	}
	var all, read []plan.Expr
	computed := false
	for i := range r.Cols {
		if p.uses.Count(r, i) <= 0 {
			continue
		}
		if e, err := p.computeOnRead(leaf, r, i); err != nil {
			return nil, nil, err
		} else if e != nil {
			all, read, computed = append(all, &logical.ColumnVar{Rel: r, Col: i, Typ: r.Cols[i].Typ}), append(read, e), true
			continue
		}
		c, place := r.LeafCol(i), -1
		computed = computed || r.Cols[i].Computed != nil
		// Several columns of the relation can read the same table column, for example with and
		// without a mask. Reuse the leaf column if it already exists.
		if r.Cols[i].Stored || r.Restricted || computed {
			place = slices.Index(leaf.Cols, c)
		}
		if place < 0 {
			place, leaf.Cols = len(leaf.Cols), append(leaf.Cols, c)
		}
		all, read = append(all, &logical.ColumnVar{Rel: r, Col: i, Typ: r.Cols[i].Typ}), append(read, r.ScanColumn(p.ctx, i, place))
	}
	scan := newLayout(all, outer)
	inScan, rest := norm.SplitConjuncts(where, logical.RelSet{r: true}, p.uses, func(c plan.Expr) bool {
		return !norm.LeafSafe(c, p.dialect) && !p.canPrecompute(c) || refersOutside(c, r) && !p.shouldParameterize(leaf)
	})
	var pushed []plan.Expr
	for _, c := range inScan {
		x, err := p.lower(c, scan)
		if err != nil {
			return nil, nil, err
		}
		if r.Defaulted || r.Restricted || computed {
			x = plan.OverLeaf(&plan.Leaf{Output: read}, x)
		}
		pushed = append(pushed, x)
		p.uses.Release(c, logical.RelSet{r: true}, nil)
	}
	leaf.Filter = plan.Conjoin(pushed)
	var kept []plan.Expr
	for i, e := range all {
		v := e.(*logical.ColumnVar)
		if p.uses.Count(r, v.Col) <= 0 {
			continue
		}
		c := &r.Cols[v.Col]
		kept = append(kept, e)
		leaf.Output = append(leaf.Output, read[i])
		leaf.OutNames = append(leaf.OutNames, c.Name)
		leaf.Out = append(leaf.Out, plan.OutCol{Name: c.Name, Type: c.Typ, TableOID: c.TableOID, AttNum: c.AttNum})
	}
	l := newLayout(kept, outer)
	n, err := p.filterRows(leaf, l, logical.RelSet{r: true}, rest)
	return n, l, err
}

// refersOutside reports whether an expression has columns of other relations.
func refersOutside(e plan.Expr, r *logical.Relation) bool {
	return plan.Contains(e, func(x plan.Expr) bool { v, ok := x.(*logical.ColumnVar); return ok && v.Rel != r })
}

// scanVirtual plans the scan of a virtual table. The output has all of the table's columns, but
// only the referenced ones, listed in VirtualScan.Need, hold data.
func (p *planner) scanVirtual(r *logical.Relation, where []plan.Expr, outer *outerLink) (plan.Node, *layout, error) {
	v := &plan.VirtualScan{Rel: r.Table.Virtual, Need: []int{}}
	for i, c := range r.Cols {
		v.Out = append(v.Out, plan.OutCol{Name: c.Name, Type: c.Typ, TableOID: c.TableOID, AttNum: c.AttNum})
		if p.uses.Count(r, i) > 0 {
			v.Need = append(v.Need, i)
		}
	}
	l := relationLayout(r, outer)
	isSub := func(e plan.Expr) bool { _, sub := e.(*logical.SubqueryExpr); return sub || logical.Immovable(e) }
	var own, rest []plan.Expr
	for _, c := range where {
		if plan.Contains(c, isSub) {
			rest = append(rest, c)
		} else {
			own = append(own, c)
		}
	}
	list, err := p.lowerAll(own, l)
	if err != nil {
		return nil, nil, err
	}
	v.Filter = plan.Conjoin(list)
	n, err := p.filter(v, l, rest)
	return n, l, err
}

func (p *planner) scanFunction(r *logical.Relation, outer *outerLink) (plan.Node, error) {
	args, err := p.lowerAll(r.Call.Args, newLayout(nil, outer))
	if err != nil {
		return nil, err
	}
	out := make([]plan.OutCol, len(r.Cols))
	for i, c := range r.Cols {
		out[i] = plan.OutCol{Name: c.Name, Type: c.Typ}
	}
	return &plan.FunctionScan{Call: &plan.Call{Fn: r.Call.Fn, Args: args, Typ: r.Call.Typ}, Ordinality: r.Ordinal, Out: out}, nil
}

// depth counts the enclosing subqueries and lateral joins; o is nil for the statement itself.
func (o *outerLink) depth() int {
	n := 0
	for ; o != nil; o = o.layout.outer {
		n++
	}
	return n
}

// canPrecompute reports whether servers can evaluate a predicate once its subqueries are replaced
// with their results, as in x > (SELECT avg(x) FROM t). The subqueries then run before the leaf.
func (p *planner) canPrecompute(c plan.Expr) bool {
	found, constant := false, true
	e := plan.Rewrite(c, func(x plan.Expr) plan.Expr {
		s, ok := x.(*logical.SubqueryExpr)
		if !ok {
			return x
		}
		found, constant = true, constant &&
			(s.Fetched || p.rules.Enabled(optrule.PrecomputeSubquery) && s.Arg == nil &&
				logical.IsClosed(s.Query) && !logical.IsVolatile(s.Query))
		return &plan.Const{Value: column.NullValue(s.Typ)}
	})
	return found && constant && norm.LeafSafe(e, p.dialect)
}

// replayedRows is the maximum number of rows that package rel caches when a correlated subquery
// reads the same table for each outer row. A table up to this size is cheaper to scan once than to
// rescan with a filter.
const replayedRows = 65_536

// shouldParameterize reports whether a filtered rescan per outer row is preferable to one full
// scan.
func (p *planner) shouldParameterize(l *plan.Leaf) bool {
	return p.rules.Enabled(optrule.ParameterizeScan) && p.est.Table(l).Rows > replayedRows
}

// lowerTimes lowers the expressions of the time clauses, in place.
func (p *planner) lowerTimes(t *plan.Temporal, outer *outerLink) (err error) {
	t.EachSlot(func(e *plan.Expr) {
		if *e != nil && err == nil {
			*e, err = p.lower(*e, newLayout(nil, outer))
		}
	})
	return err
}
