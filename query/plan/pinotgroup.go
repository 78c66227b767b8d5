package plan

import (
	"slices"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/builtins"
)

// Pinot groups by the elements of a multi-value column: a row counts once for each. Here servers
// group by whole lists, and the broker gives the states of such a group to each of its elements
// before it merges them. So no rows travel, and each list is taken apart once.

// elementName is the function that stands for an element of a list that is grouped by. It is
// never computed, and volatile so that nothing moves it.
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

// arrayToMV is ARRAYTOMV(x), by which Pinot's second engine is told to treat an array as its first
// treats all: conditions are about the elements anyway, and so are groups by it.
func (x *exprBinder) arrayToMV(n *pg.Node) (Expr, error) {
	e, err := x.plainExpr(n)
	if err == nil && x.sel != nil && e.Type().List {
		x.sel.multiValues = append(x.sel.multiValues, e)
	}
	return e, err
}

// asGrouped returns the element in the place of a list whose elements are grouped by.
func (x *exprBinder) asGrouped(e Expr) Expr {
	if x.sel == nil || x.inAgg || !slices.ContainsFunc(x.sel.elements, func(l Expr) bool { return equal(l, e) }) {
		return e
	}
	return elementOf(e)
}

// groupByElements binds the select list and GROUP BY once more if lists are grouped by, which
// then stand for an element. DISTINCT is such a grouping too.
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
		if t := k.Type(); t.List && t.More == 0 && (sb.singleStage() || slices.ContainsFunc(sb.multiValues, func(l Expr) bool { return equal(l, k) })) {
			sb.elements = append(sb.elements, k)
		}
	}
	switch {
	case sb.elements == nil:
		return nil
	case sb.body.sets != nil || sb.hasSets || sb.body.filled != nil || sb.body.lends != nil:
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

// aggregateElements groups by keys of which some are elements; out are the columns of the result.
func (p *planner) aggregateElements(n Node, keys []Expr, calls []AggCall, out []OutCol) (Node, error) {
	lists, cols := slices.Clone(keys), append(slices.Clone(out[:len(keys)]), states(calls)...)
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
	if fusable(n) {
		if leaf := p.leafAggregate(n.(*Leaf), lists, calls, cols); leaf != nil {
			partial, calls, grouped = leaf, leaf.Aggs, leaf.GroupBy
		}
	}
	for i, k := range keys { // one after the other, which gives all combinations
		if !isElement(k) {
			continue
		}
		apart := &Project{Input: partial, Exprs: columnRefs(partial), Out: slices.Clone(partial.Columns())}
		unnest, _, err := builtins.Resolve("unnest", []schema.Type{lists[i].Type()}, fn.Postgres)
		if err != nil {
			return nil, err
		}
		if _, with, ok := filledList(grouped[i]); ok { // else it is filled already, if at all
			apart.Exprs[i] = unlessEmpty(apart.Exprs[i], with)
		}
		apart.Exprs[i], apart.Out[i].Type = &Call{Fn: unnest, Args: []Expr{apart.Exprs[i]}, Typ: k.Type()}, k.Type()
		partial = apart
	}
	return &MergeAgg{Input: partial, Groups: len(keys), Aggs: calls, Wanted: wantAll(), Out: out}, nil
}

// partialAggs returns the aggregations of the operator that makes the states which another gives,
// which has their parameters once they are known; others if it is none.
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
