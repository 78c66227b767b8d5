package plan

import (
	"errors"
	"fmt"
)

// layout maps logical expressions to the output columns of an operator.
type layout struct {
	exprs []Expr
	vars  map[varKey]int
	index exprIndex
	// outer is the row of the enclosing query that an expression evaluated
	// here may refer to.
	outer *outerLink
}

type varKey struct {
	rel *relation
	col int
}

// outerLink connects a subquery, or the right side of a lateral join, to the enclosing row. used is
// set once an outer reference crosses the link.
type outerLink struct {
	layout *layout
	used   bool
}

func newLayout(exprs []Expr, outer *outerLink) *layout {
	l := &layout{exprs: exprs, vars: make(map[varKey]int, len(exprs)), outer: outer}
	for i, e := range exprs {
		if v, ok := e.(*columnVar); ok {
			if _, dup := l.vars[varKey{rel: v.rel, col: v.col}]; !dup {
				l.vars[varKey{rel: v.rel, col: v.col}] = i
			}
		}
	}
	return l
}

// find returns the column that holds an expression, -1 for none.
func (l *layout) find(e Expr) int {
	if v, ok := e.(*columnVar); ok {
		if i, ok := l.vars[varKey{rel: v.rel, col: v.col}]; ok {
			return i
		}
		return -1
	}
	switch e.(type) {
	case *Const, *Param, *ColRef:
		return -1
	}
	return l.index.find(l.exprs, e)
}

func exprName(e Expr) string {
	if v, ok := e.(*columnVar); ok {
		return v.rel.cols[v.col].name
	}
	if g, ok := e.(*groupRef); ok {
		return exprName(g.body.groupBy[g.index])
	}
	if a, ok := e.(*aggExpr); ok {
		return a.call.Spec.Name
	}
	if _, ok := e.(setNumber); ok {
		return "grouping set"
	}
	return ""
}

// lower turns a bound expression into one over the columns of l.
func (p *planner) lower(e Expr, l *layout) (Expr, error) {
	var failed error
	out := Rewrite(e, func(x Expr) Expr {
		if failed != nil {
			return x
		}
		if i := l.find(x); i >= 0 {
			return &ColRef{Index: i, Name: exprName(x), Typ: x.Type()}
		}
		var y Expr
		switch x := x.(type) {
		case *columnVar:
			if y, failed = l.outerRef(x); failed != nil {
				failed = fmt.Errorf("plan: could not resolve column %s.%s", x.rel.name, x.rel.cols[x.col].name)
			}
		case *groupRef:
			y, failed = l.outerRef(x)
		case *outerAgg:
			y, failed = l.outerRef(x.agg)
		case *subqueryExpr:
			y, failed = p.subquery(x, l)
		case *aggExpr, *windowExpr, *recordExpr, *groupingExpr, setNumber:
			failed = fmt.Errorf("plan: unexpected expression %T", x)
		default:
			return x
		}
		if failed != nil {
			return nullExpr
		}
		return y
	})
	return out, failed
}

func (p *planner) lowerAll(list []Expr, l *layout) ([]Expr, error) {
	out := make([]Expr, len(list))
	for i, e := range list {
		x, err := p.lower(e, l)
		if err != nil {
			return nil, err
		}
		out[i] = x
	}
	return out, nil
}

// outerRef resolves a column in the enclosing queries.
func (l *layout) outerRef(v Expr) (Expr, error) {
	depth := 0
	var crossed []*outerLink
	for o := l.outer; o != nil; o = o.layout.outer {
		depth++
		crossed = append(crossed, o)
		if i := o.layout.find(v); i >= 0 {
			for _, c := range crossed {
				c.used = true
			}
			return &OuterRef{Depth: depth, Index: i, Typ: v.Type()}, nil
		}
	}
	return nil, errors.New("plan: could not resolve a column")
}

// subqueryKey identifies a subquery at one operator. A repeated expression, such as an argument of
// COALESCE, is thereby planned and run once.
type subqueryKey struct {
	query *query
	at    *layout
}

// subquery plans a subquery whose outer row has layout l.
func (p *planner) subquery(s *subqueryExpr, l *layout) (Expr, error) {
	key := subqueryKey{s.query, l}
	if done := p.subqueries[key]; done != nil && s.arg == nil {
		return done, nil
	}
	link := &outerLink{layout: l}
	n, err := p.query(s.query, link)
	if err != nil {
		return nil, err
	}
	if leaf, ok := n.(*Leaf); ok && s.kind == SubqueryExists && isPlainScan(n) && p.rules.enabled(rulePushLimit) {
		one := *leaf
		one.Limit = 1
		n = &one
	}
	out := &Subquery{Kind: s.kind, Plan: n, Correlated: link.used, Typ: s.typ}
	if s.arg != nil {
		if out.Arg, err = p.lower(s.arg, l); err != nil {
			return nil, err
		}
		out.Op = s.op.fn
	}
	p.subqueries[key] = out
	return out, nil
}
