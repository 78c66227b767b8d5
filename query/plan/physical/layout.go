package physical

import (
	"errors"
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// layout maps logical expressions to the output columns of an operator.
type layout struct {
	exprs []plan.Expr
	vars  map[logical.VarKey]int
	index logical.ExprIndex
	// outer is the row of the enclosing query that an expression evaluated
	// here may refer to.
	outer *outerLink
}

// outerLink connects a subquery, or the right side of a lateral join, to the enclosing row. used is
// set once an outer reference crosses the link.
type outerLink struct {
	layout *layout
	used   bool
}

func newLayout(exprs []plan.Expr, outer *outerLink) *layout {
	l := &layout{exprs: exprs, vars: make(map[logical.VarKey]int, len(exprs)), outer: outer}
	for i, e := range exprs {
		if v, ok := e.(*logical.ColumnVar); ok {
			if _, dup := l.vars[logical.VarKey{Rel: v.Rel, Col: v.Col}]; !dup {
				l.vars[logical.VarKey{Rel: v.Rel, Col: v.Col}] = i
			}
		}
	}
	return l
}

// find returns the column that holds an expression, -1 for none.
func (l *layout) find(e plan.Expr) int {
	if v, ok := e.(*logical.ColumnVar); ok {
		if i, ok := l.vars[logical.VarKey{Rel: v.Rel, Col: v.Col}]; ok {
			return i
		}
		return -1
	}
	switch e.(type) {
	case *plan.Const, *plan.Param, *plan.ColRef:
		return -1
	}
	return l.index.Find(l.exprs, e)
}

// lower converts a logical expression to a physical one, which references the columns of layout l
// by position. It also plans the expression's subqueries.
func (p *planner) lower(e plan.Expr, l *layout) (plan.Expr, error) {
	var failed error
	out := plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		if failed != nil {
			return x
		}
		plan.ChargeNode(p.ctx, x)
		if i := l.find(x); i >= 0 {
			return &plan.ColRef{Index: i, Name: logical.ExprName(x), Typ: x.Type()}
		}
		var y plan.Expr
		switch x := x.(type) {
		case *logical.ColumnVar:
			if y, failed = l.outerRef(x); failed != nil {
				failed = fmt.Errorf("plan: could not resolve column %s.%s", x.Rel.Name, x.Rel.Cols[x.Col].Name)
			}
		case *logical.GroupRef:
			y, failed = l.outerRef(x)
		case *logical.OuterAgg:
			y, failed = l.outerRef(x.Agg)
		case *logical.SubqueryExpr:
			y, failed = p.subquery(x, l)
		case *logical.AggExpr, *logical.WindowExpr, *logical.RecordExpr, *logical.GroupingExpr, logical.SetNumber:
			failed = fmt.Errorf("plan: unexpected expression %T", x)
		default:
			return x
		}
		if failed != nil {
			return plan.NullExpr
		}
		return y
	})
	return out, failed
}

func (p *planner) lowerAll(list []plan.Expr, l *layout) ([]plan.Expr, error) {
	out := make([]plan.Expr, len(list))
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
func (l *layout) outerRef(v plan.Expr) (plan.Expr, error) {
	depth := 0
	var crossed []*outerLink
	for o := l.outer; o != nil; o = o.layout.outer {
		depth++
		crossed = append(crossed, o)
		if i := o.layout.find(v); i >= 0 {
			for _, c := range crossed {
				c.used = true
			}
			return &plan.OuterRef{Depth: depth, Index: i, Typ: v.Type()}, nil
		}
	}
	return nil, errors.New("plan: could not resolve a column")
}

// subqueryKey identifies a subquery together with the operator that evaluates it. Plans are cached
// by this key, so that a duplicated subquery, such as an argument of COALESCE, is planned and run
// once.
type subqueryKey struct {
	query *logical.Query
	at    *layout
}

// subquery plans a subquery whose outer row has layout l.
func (p *planner) subquery(s *logical.SubqueryExpr, l *layout) (plan.Expr, error) {
	key := subqueryKey{s.Query, l}
	if done := p.subqueries[key]; done != nil && s.Arg == nil {
		return done, nil
	}
	link := &outerLink{layout: l}
	n, err := p.query(s.Query, link)
	if err != nil {
		return nil, err
	}
	if leaf, ok := n.(*plan.Leaf); ok && s.Kind == plan.SubqueryExists && plan.IsPlainScan(n) && p.rules.Enabled(optrule.PushLimit) {
		one := *leaf
		one.Limit = 1
		n = &one
	}
	// ANY and ALL ignore duplicates, and servers can evaluate them only if all values fit in a broadcast.
	if s.Arg != nil && !s.PerCall && p.rules.Enabled(optrule.DistinctSetInputs) {
		if few := p.decidingValues(s, n); few != nil {
			n = few
		} else if !slices.ContainsFunc(n.Columns(), hasEqualVariants) {
			n = p.distinctSetInput(n)
		}
	}
	out := &plan.Subquery{Kind: s.Kind, Plan: n, Correlated: link.used || s.PerCall, PerCall: s.PerCall, Typ: s.Typ}
	if s.Arg != nil {
		if out.Arg, err = p.lower(s.Arg, l); err != nil {
			return nil, err
		}
		out.Op = s.Op.Fn
	}
	p.subqueries[key] = out
	return out, nil
}
