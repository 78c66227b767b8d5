package plan

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/fn"
)

// scalar decorrelates a scalar subquery.
func (j *subJoins) scalar(s *subqueryExpr) Expr {
	q := s.query
	b := q.selectWith(clauseGrouping | clauseOrderBy | clauseDistinct | clauseLimit)
	if b == nil || len(b.from.items) == 0 {
		return s
	}
	c, ok := j.correlate(q, b)
	switch {
	case !ok || !j.connects(&c):
	case q.only(clauseOrderBy):
		return j.singleRow(s, b, &c)
	case q.only(clauseOrderBy|clauseLimit) && isOne(q.limit):
		return j.first(s, b, &c)
	case q.only(clauseGrouping|clauseOrderBy|clauseDistinct) && b.grouped && len(b.groupBy) == 0:
		return j.aggregated(s, b, &c)
	}
	return s
}

func isOne(e Expr) bool {
	if c, ok := e.(*Cast); ok {
		e = c.Arg
	}
	n, ok := constInt(e)
	return ok && n == 1
}

// aggregated decorrelates (SELECT f(sum(x), …) …). The aggregates are joined, and f stays in
// the outer query.
func (j *subJoins) aggregated(s *subqueryExpr, b *selectBody, c *correlation) Expr {
	result := b.targets[0].expr
	aggs := b.aggregates()
	outputs := make([]Expr, len(aggs))
	empty := make([]column.Value, len(aggs))
	for i, a := range aggs {
		v, err := emptyResult(a.call.Spec)
		if err != nil || !c.inside.covers(a) || hasSubExpr(a) {
			return s
		}
		outputs[i], empty[i] = a, v
	}
	if outsideAggs(result, computedInPlace) {
		return s
	}
	rel, first := j.derive(c, outputs)
	var index exprIndex
	return Rewrite(result, func(x Expr) Expr {
		if _, isAgg := x.(*aggExpr); !isAgg {
			return x
		}
		i := index.find(outputs, x)
		return orEmpty(rel.ref(first+i, -1), empty[i])
	})
}

// outsideAggs reports whether f is true for a node of e that is not inside an aggregate.
func outsideAggs(e Expr, f func(Expr) bool) bool {
	found := false
	walk(e, func(x Expr) bool {
		_, isAgg := x.(*aggExpr)
		found = found || !isAgg && f(x)
		return !isAgg
	})
	return found
}

// emptyResult returns the result of an aggregate over no rows.
func emptyResult(s *agg.Spec) (column.Value, error) {
	acc := s.New()
	acc.Grow(1)
	out := column.New(s.ResultType(), 1)
	if err := acc.Final(0, 1, out); err != nil {
		return column.Value{}, err
	}
	return out.Value(0), nil
}

// orEmpty substitutes the empty-input result if no group matched, which avoids the COUNT bug. An
// aggregate that is non-NULL for no rows is never NULL for a group.
func orEmpty(v Expr, empty column.Value) Expr {
	if empty.Null {
		return v
	}
	return coalesceOf([]Expr{v, &Const{Value: empty}}, v.Type())
}

// singleRow decorrelates (SELECT x …). It joins one value and the row count per key, and fails at
// run time if a used key has several rows.
func (j *subJoins) singleRow(s *subqueryExpr, b *selectBody, c *correlation) Expr {
	x := b.targets[0].expr
	if !c.inside.covers(x) || contains(x, computedInPlace) {
		return s
	}
	rows, err := countRows(j.dialect)
	if err != nil {
		return s
	}
	value, err := aggregateOf("any_value", x, -1, j.dialect)
	if err != nil || value.Type() != x.Type() {
		return s
	}
	rel, first := j.derive(c, []Expr{rows, value})
	args := []Expr{rel.ref(first, -1), rel.ref(first+1, -1)}
	return &Call{Fn: singleValueFunc(x.Type()), Args: args, Typ: x.Type()}
}

func countRows(d fn.Dialect) (Expr, error) {
	spec, _, err := agg.Resolve("count", nil, false, d)
	if err != nil {
		return nil, err
	}
	return &aggExpr{call: AggCall{Spec: spec}, typ: spec.ResultType(), loc: -1}, nil
}

// first decorrelates (SELECT x … ORDER BY y LIMIT 1), using DISTINCT ON the keys.
func (j *subJoins) first(s *subqueryExpr, b *selectBody, c *correlation) Expr {
	x := b.targets[0].expr
	if !c.inside.covers(x) || contains(x, computedInPlace) {
		return s
	}
	for _, k := range b.order {
		if !c.inside.covers(k.Expr) || contains(k.Expr, computedInPlace) {
			return s
		}
	}
	d := &selectBody{from: &fromGroup{items: c.items, where: c.own}}
	q := &query{body: d}
	for _, k := range c.keys {
		d.distinctOn = append(d.distinctOn, k.in)
		d.order = append(d.order, SortKey{Expr: k.in})
		d.targets = append(d.targets, target{name: exprName(k.in), expr: k.in})
		q.cols = append(q.cols, outputColumn{name: exprName(k.in), typ: k.in.Type()})
	}
	d.order = append(d.order, b.order...)
	d.targets = append(d.targets, target{name: s.query.cols[0].name, expr: x})
	q.cols = append(q.cols, s.query.cols[0])
	rel := newQueryRelation("subquery", q)
	join := subJoin{rel: rel}
	for i, k := range c.keys {
		join.on = append(join.on, k.with(rel.ref(i, -1)))
	}
	j.add(join)
	return rel.ref(len(c.keys), -1)
}

// array replaces ARRAY(SELECT x … ORDER BY y).
func (j *subJoins) array(s *subqueryExpr) Expr {
	b := plainBody(s.query)
	if b == nil || b.distinct {
		return s
	}
	c, ok := j.correlate(s.query, b)
	x := b.targets[0].expr
	if !ok || !j.connects(&c) || !c.inside.covers(x) {
		return s
	}
	for _, k := range b.order {
		if !c.inside.covers(k.Expr) || contains(k.Expr, computedInPlace) {
			return s
		}
	}
	list, err := aggregateOf("array_agg", x, -1, j.dialect)
	if err != nil || list.Type() != s.typ || x.Type().List {
		return s
	}
	list.(*aggExpr).call.OrderBy = b.order
	rel, first := j.derive(&c, []Expr{list})
	return orEmpty(rel.ref(first, -1), column.Value{Type: s.typ, List: column.New(s.typ.Elem(), 0)})
}

// singleValueName names the intrinsic (count, value), which returns value and fails if count
// exceeds 1.
const singleValueName = "only value"

func singleValueFunc(t schema.Type) *fn.Func {
	return &fn.Func{
		Name: singleValueName, Args: []schema.Type{schema.Int64, t}, Ret: t, NullCall: true,
		Eval: func(_ *fn.Context, args []*column.Vector, n int, sel column.Bitmap, out *column.Vector) error {
			out.Reset(t)
			for i := range n {
				if rows := args[0].Value(i); !rows.Null && rows.I > 1 && (sel == nil || sel.Get(i)) {
					return sqlerr.New(sqlerr.CardinalityViolation, "more than one row returned by a subquery used as an expression")
				}
				out.Append(args[1].Value(i))
			}
			return nil
		},
	}
}
