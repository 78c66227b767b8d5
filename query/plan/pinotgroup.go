package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
)

// Pinot groups a multi-value column by element, so a row counts once per element. Here, servers
// group by whole lists, and the broker unnests the partial groups before it merges them. No raw
// rows are sent, and each distinct list is unnested once.

// elementName names the marker function for an element of a grouped multi-value column. It is never
// evaluated, and is volatile so that no rule moves it.
const elementName = "element of"

func elementOf(list Expr) Expr {
	t := list.Type()
	return &Call{Args: []Expr{list}, Typ: t.Elem(), Fn: &fn.Func{
		Name: elementName, Args: []schema.Type{t}, Ret: t.Elem(), Volatility: fn.Volatile,
		Eval: func(*fn.Context, []*column.Vector, int, column.Bitmap, *column.Vector) error {
			return sqlerr.Unsupported("using an element of a multi-value column outside the query that groups by the column")
		},
	}}
}

func isElement(e Expr) bool { c, ok := e.(*Call); return ok && c.Fn.Name == elementName }

// arrayToMV binds ARRAYTOMV(x), which makes Pinot's multi-stage engine group an array by element.
// Predicates apply to elements regardless.
func (x *exprBinder) arrayToMV(n *pg.Node) (Expr, error) {
	e, err := x.plainExpr(n)
	if err == nil && x.sel != nil && e.Type().List {
		x.sel.multiValues = append(x.sel.multiValues, e)
	}
	return e, err
}

// asGrouped replaces a multi-value column that is grouped by element with the element marker.
func (x *exprBinder) asGrouped(e Expr) Expr {
	if x.sel == nil || x.inAgg || !slices.ContainsFunc(x.sel.elements, func(l Expr) bool { return SameExpr(l, e) }) {
		return e
	}
	return elementOf(e)
}

// groupByElements rebinds the select list and GROUP BY if multi-value columns are group keys, so
// that they denote elements. DISTINCT counts as grouping.
func (sb *selectBinder) groupByElements() error {
	if !sb.pinot() {
		return nil
	}
	keys := sb.body.groupBy
	d := sb.stmt.DistinctClause
	distinct := len(d) > 0 && d[0].GetNode() == nil && !sb.body.grouped && !sb.hasAggs && !sb.hasWindows && !slices.Contains(sb.nodes, nil)
	for i := 0; distinct && i < len(sb.body.targets); i++ {
		keys = append(keys, sb.body.targets[i].expr)
	}
	for _, k := range keys {
		if t := k.Type(); t.List && t.More == 0 && (sb.singleStage() || slices.ContainsFunc(sb.multiValues, func(l Expr) bool { return SameExpr(l, k) })) {
			sb.elements = append(sb.elements, k)
		}
	}
	switch {
	case sb.elements == nil:
		return nil
	case sb.body.groupingSets != nil || sb.hasSets || sb.body.pinotGaps != nil || sb.body.aggOwner != nil:
		return sqlerr.Unsupported("grouping by a multi-value column together with grouping sets, GAPFILL or set-returning functions")
	}
	sb.body.targets, sb.cols, sb.nodes, sb.body.groupBy, sb.groups = nil, nil, nil, nil, exprIndex{}
	if err := sb.targets(); err != nil {
		return err
	}
	for i := 0; distinct && i < len(sb.body.targets); i++ {
		sb.body.grouped = true
		if _, err := sb.groupColumn(sb.body.targets[i].expr, -1); err != nil {
			return err
		}
	}
	return sb.group()
}

// aggregateElements plans an aggregation in which some keys are elements of multi-value columns.
// out describes the result.
func (p *planner) aggregateElements(n Node, keys []Expr, calls []AggCall, out []OutCol) (Node, error) {
	lists, cols := slices.Clone(keys), append(slices.Clone(out[:len(keys)]), stateColumns(calls)...)
	for i, k := range keys {
		if isElement(k) {
			lists[i] = k.(*Call).Args[0]
			cols[i].Type = lists[i].Type()
		}
		if contains(lists[i], isElement) {
			return nil, sqlerr.Unsupported("grouping by both a multi-value column and an expression over it")
		}
	}
	if slices.ContainsFunc(calls, func(c AggCall) bool { return len(c.OrderBy) > 0 }) {
		return nil, sqlerr.Unsupported("an aggregate with ORDER BY when grouping by a multi-value column")
	}
	partial := Node(&Aggregate{Input: n, GroupBy: lists, Aggs: calls, Partial: true, Out: cols})
	grouped := lists
	if isPlainScan(n) {
		if leaf := p.leafAggregate(n.(*Leaf), lists, calls, cols); leaf != nil {
			partial, calls, grouped = leaf, leaf.Aggs, leaf.GroupBy
		}
	}
	for i, k := range keys { // unnesting in sequence yields the cross product
		if !isElement(k) {
			continue
		}
		apart := &Project{Input: partial, Exprs: columnRefs(partial), Out: slices.Clone(partial.Columns())}
		unnest, _, err := fn.Resolve("unnest", []schema.Type{lists[i].Type()}, fn.Postgres)
		if err != nil {
			return nil, err
		}
		if _, with, ok := defaultedList(grouped[i]); ok { // otherwise any default has already been applied
			apart.Exprs[i] = unlessEmpty(apart.Exprs[i], with)
		}
		apart.Exprs[i], apart.Out[i].Type = &Call{Fn: unnest, Args: []Expr{apart.Exprs[i]}, Typ: k.Type()}, k.Type()
		partial = apart
	}
	return &MergeAgg{Input: partial, Groups: len(keys), Aggs: calls, Pushdown: allGroups(), Out: out}, nil
}

// partialAggs returns the aggregate calls that produce the states in the output of n, or others if
// it finds none. Only those calls get their parameters bound.
func partialAggs(n Node, others []AggCall) []AggCall {
	switch n := n.(type) {
	case *Leaf:
		return n.Aggs
	case *Aggregate:
		return n.Aggs
	case *Project:
		return partialAggs(n.Input, others)
	case *SetOp:
		return partialAggs(n.Left, others)
	}
	return others
}
