// Package finalize substitutes parameters, folds constants, and pushes LIMIT, HAVING and top-N down
// a physical plan. It runs once at planning time, and again for each execution of a plan that has
// parameters, stable functions or policies.
package finalize

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/fn/castfn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// finalizer copies a plan while it substitutes parameters, folds constants, normalizes predicates
// and pushes limits down. It never modifies its input.
type finalizer struct {
	z      norm.Normalizer
	params []column.Value
	bound  bool // replace parameters with the values in params
	ctes   map[*plan.CTE]*plan.CTE
	subs   map[*plan.Subquery]*plan.Subquery
	err    error
}

// ForCache returns a copy of root that is simplified as far as is valid for every execution.
func ForCache(ctx *fn.Context, root plan.Node, rules optrule.Config) (plan.Node, error) {
	f := finalizer{z: norm.Normalizer{Ctx: ctx, Dialect: ctx.Dialect, Rules: rules}}
	return f.node(root)
}

// ForExecution returns a copy of root for one execution, with parameters and stable functions
// replaced by their values. It first evaluates the constant expressions in ahead, and returns the
// error if one of them fails.
func ForExecution(ctx *fn.Context, root plan.Node, params []column.Value, ahead []plan.Expr, rules optrule.Config) (plan.Node, error) {
	f := finalizer{z: norm.Normalizer{Ctx: ctx, Dialect: ctx.Dialect, Stable: true, Rules: rules}, params: params, bound: true}
	if err := f.computeAhead(ahead); err != nil {
		return nil, err
	}
	return f.node(root)
}

func (f *finalizer) expr(e plan.Expr) plan.Expr {
	if c, ok := e.(*plan.ColRef); ok { // fast path
		return c
	}
	return f.z.Expr(f.values(e))
}

// values substitutes parameters and copies the plans of subqueries.
func (f *finalizer) values(e plan.Expr) plan.Expr {
	return plan.Rewrite(e, func(x plan.Expr) plan.Expr {
		switch x := x.(type) {
		case *plan.Param:
			if f.bound {
				return f.param(x)
			}
		case *plan.Subquery:
			return f.subquery(x)
		}
		return x
	})
}

func (f *finalizer) param(p *plan.Param) plan.Expr {
	v := f.params[p.N-1]
	switch {
	case v.Null:
		v = column.NullValue(p.Typ)
	case v.Type.Kind() != p.Typ.Kind() || v.Type.Kind() == schema.KindInt64 && v.Type.Scale != p.Typ.Scale:
		out, err := castfn.CastValue(f.z.Ctx, v, p.Typ)
		if err != nil && f.err == nil {
			f.err = err
		}
		v = out
	}
	v.Type = p.Typ
	plan.Charge(f.z.Ctx, fn.ValueBytes(v)) // fragments and operators copy each occurrence
	return &plan.Const{Value: v}
}

func (f *finalizer) subquery(s *plan.Subquery) plan.Expr {
	if done := f.subs[s]; done != nil {
		return done
	}
	c := *s
	n, err := f.node(s.Plan)
	if err != nil {
		if f.err == nil {
			f.err = err
		}
		return plan.NullExpr
	}
	c.Plan = n
	if s.Arg != nil {
		c.Arg = f.values(s.Arg)
	}
	if f.subs == nil {
		f.subs = map[*plan.Subquery]*plan.Subquery{}
	}
	f.subs[s] = &c
	return &c
}

// node returns a finalized copy of the subtree rooted at n.
func (f *finalizer) node(n plan.Node) (plan.Node, error) {
	out := plan.CopyNode(n)
	plan.ReplaceExprs(out, f.expr)
	f.conditions(out)
	if f.err != nil {
		return nil, f.err
	}
	if f.bound {
		if err := f.bindParams(out); err != nil {
			return nil, err
		}
	}
	if err := f.inputs(out); err != nil {
		return nil, err
	}
	switch x := out.(type) {
	case *plan.Leaf:
		if x.HasPolicy && f.bound {
			f.protectPolicy(x)
		}
	case *plan.Filter:
		if x.Cond == nil {
			return x.Input, nil
		}
		if f.z.Rules.Enabled(optrule.PushHaving) {
			pushHaving(x, f.z.Dialect)
		}
		if f.z.Rules.Enabled(optrule.WindowTopN) {
			pushRankFilter(x, f.z.Dialect)
		}
	case *plan.Distinct:
		if f.z.Rules.Enabled(optrule.DistinctOnTopN) {
			pushDistinctOn(x, f.z.Dialect)
		}
	case *plan.Aggregate:
		if f.z.Rules.Enabled(optrule.PushLimit) {
			limitExtremum(x)
		}
	case *plan.MergeAgg:
		x.Aggs = plan.PartialAggs(x.Input, x.Aggs)
	case *plan.Limit:
		if err := checkLimit(x); err != nil {
			return nil, err
		}
		pushLimit(x, f.z.Dialect, f.z.Rules)
	}
	return out, nil
}

// conditions simplifies the filter and join predicates of n, using the fact that FALSE and NULL
// both reject a row.
func (f *finalizer) conditions(n plan.Node) {
	switch n := n.(type) {
	case *plan.Filter:
		n.Cond = f.condition(n.Cond)
	case *plan.VirtualScan:
		n.Filter = f.condition(n.Filter)
	case *plan.Join:
		n.Residual = f.condition(n.Residual)
	case *plan.Leaf:
		n.Filter = f.z.OnlyTrueOrNil(n.Filter)
		n.CompleteSimilarities()
		if f.z.StripFilterDefaults(n); f.z.Dialect == fn.Pinot {
			n.FillEmptyLists()
		}
		for i := range n.Joins {
			n.Joins[i].Residual = f.condition(n.Joins[i].Residual)
		}
		n.After = f.condition(n.After)
		for i := range n.Aggs {
			n.Aggs[i].Filter = f.aggregateFilter(n.Aggs[i].Filter)
		}
	case *plan.Aggregate:
		for i := range n.Aggs {
			n.Aggs[i].Filter = f.aggregateFilter(n.Aggs[i].Filter)
		}
	}
}

// condition simplifies a predicate whose conjuncts are evaluated from left to right. A leaf's filter
// is not one of them, because servers order its conjuncts for each segment.
func (f *finalizer) condition(e plan.Expr) plan.Expr {
	return plan.FallibleLast(f.z.OnlyTrueOrNil(withoutMarks(e)))
}

// aggregateFilter simplifies a FILTER clause, which is evaluated as a value. An AND would then evaluate
// a fallible conjunct even for the rows in which its guard is NULL.
func (f *finalizer) aggregateFilter(e plan.Expr) plan.Expr {
	e = f.condition(e)
	if _, isAnd := e.(*plan.And); isAnd && plan.CanFail(e) {
		return plan.TrueOrFalse(e)
	}
	return e
}

func (f *finalizer) inputs(n plan.Node) error {
	if s, ok := n.(*plan.CTEScan); ok {
		c, err := f.cte(s.CTE)
		s.CTE = c
		return err
	}
	return plan.EachInput(n, func(in *plan.Node) error {
		x, err := f.node(*in)
		*in = x
		return err
	})
}

// cte copies a common table expression once for all its scans.
func (f *finalizer) cte(c *plan.CTE) (*plan.CTE, error) {
	if done := f.ctes[c]; done != nil {
		return done, nil
	}
	if f.ctes == nil {
		f.ctes = map[*plan.CTE]*plan.CTE{}
	}
	out := *c
	f.ctes[c] = &out
	var err error
	for _, part := range []*plan.Node{&out.Plan, &out.Base, &out.Step} {
		if *part == nil {
			continue
		}
		if *part, err = f.node(*part); err != nil {
			return nil, err
		}
	}
	return &out, nil
}

// bindParams stores the constant arguments of n's aggregates, such as the fraction in
// percentile_cont($1), now that the statement's parameters have values.
func (f *finalizer) bindParams(n plan.Node) error {
	switch n := n.(type) {
	case *plan.Leaf:
		return bindAggParams(n.Aggs)
	case *plan.Aggregate:
		return bindAggParams(n.Aggs)
	case *plan.Window:
		for i := range n.Calls {
			if c := n.Calls[i].Agg; c != nil && c.Params != nil {
				list := []plan.AggCall{*c}
				if err := bindAggParams(list); err != nil {
					return err
				}
				n.Calls[i].Agg = &list[0]
			}
		}
	}
	return nil
}

func bindAggParams(list []plan.AggCall) error {
	for i := range list {
		c := &list[i]
		if c.Params == nil {
			continue
		}
		for _, e := range c.Params {
			if _, ok := e.(*plan.Const); !ok {
				return sqlerr.Unsupported("a non-constant direct argument of " + c.Spec.Name)
			}
		}
		spec := *c.Spec
		c.Spec = &spec
		if err := c.SetParams(c.Params); err != nil {
			return err
		}
	}
	return nil
}
