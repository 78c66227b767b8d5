package rewrite

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/norm"
)

// A decorrelated subquery is computed for all keys, including those that no outer row asks for. Its
// errors are therefore deferred: the derived table returns one error per key, which is raised where
// the subquery was.
//
//	(SELECT sum(10 / x) FROM i WHERE i.k = o.k)
//	UnlessError(d.error, d.sum) … LEFT JOIN (SELECT k, sum(OnError(10 / x, NULL)), min(ErrorOf(10 / x)) AS error …) d
//
// The errors that every run of the subquery would raise are not deferred. They come from its FROM
// items, its own joins, and its keys if all of them are fallible.

// canFail reports whether the subquery's predicates can fail for one of its rows.
func (c *correlation) canFail() bool {
	return slices.ContainsFunc(slices.Concat(c.own, c.residual), norm.CanFail) || slices.ContainsFunc(c.keys, keyPair.innerCanFail)
}

func (k keyPair) innerCanFail() bool { return norm.CanFail(k.in) }

// canDeferErrors reports whether deferErrors can handle all predicates of c.
func (c *correlation) canDeferErrors() bool {
	return !slices.ContainsFunc(c.own, func(e plan.Expr) bool { return norm.CanFail(e) && !norm.CanCatch(e) })
}

func aggregateCanFail(a *logical.AggExpr) bool { return norm.AggregateCanFail(a.Call) }

// rowErrors lists the fallible expressions that a derived table evaluates for each row.
type rowErrors []plan.Expr

// catch records e if it is fallible, and returns a replacement that is NULL instead of failing.
func (r *rowErrors) catch(e plan.Expr) plan.Expr {
	if !norm.CanFail(e) {
		return e
	}
	*r = append(*r, e)
	return nullOnError(e)
}

func nullOnError(e plan.Expr) plan.Expr { return plan.OnError(e, column.NullValue(e.Type())) }

// catchOperands applies catch to the operands of the aggregate e.
func (r *rowErrors) catchOperands(e plan.Expr) plan.Expr {
	var operands rowErrors
	safe := plan.RewriteChildren(e, operands.catch)
	filter := e.(*logical.AggExpr).Call.Filter
	for _, x := range operands {
		if filter != nil && x != filter {
			x = &plan.Case{Whens: []plan.When{{Cond: filter, Then: x}}, Typ: x.Type()}
		}
		*r = append(*r, x)
	}
	return safe
}

// first returns an expression for the first deferred error of a row. r must not be empty.
func (r *rowErrors) first() plan.Expr {
	failures, _ := plan.RewriteList(*r, plan.ErrorOf)
	return logical.CoalesceOf(failures, schema.Text)
}

// deferErrors returns a copy of c whose predicates and keys cannot fail. A row for which a predicate
// fails passes it, and the caller must report the row's error. The errors of keys are added to
// j.failures.
func (j *subJoins) deferErrors(c *correlation) (correlation, rowErrors) {
	var errs rowErrors
	safe := *c
	safe.own, safe.keys = slices.Clone(c.own), slices.Clone(c.keys)
	for i, cond := range c.own {
		if norm.CanFail(cond) && !norm.IsJoinEquality(cond) {
			safe.own[i], errs = norm.Prefilter(cond), append(errs, cond)
		}
	}
	for i, k := range c.keys {
		if norm.CanFail(k.out) {
			safe.keys[i].out = nullOnError(k.out)
			j.failures = append(j.failures, plan.ErrorOf(k.out))
		}
	}
	// A row whose key fails belongs to no group. A second derived table, grouped by the keys that
	// cannot fail, reports such errors.
	byOtherKeys := safe
	byOtherKeys.keys = slices.DeleteFunc(slices.Clone(safe.keys), keyPair.innerCanFail)
	if n := len(byOtherKeys.keys); n > 0 && n < len(safe.keys) {
		var keyErrs rowErrors
		for i, k := range safe.keys {
			in := keyErrs.catch(k.in)
			safe.keys[i] = keyPair{eq: k.with(in).(*plan.Call), in: in, out: k.out}
		}
		j.joinGroups(&byOtherKeys, nil, keyErrs)
	}
	return safe, errs
}

// joinGroups records a left join with the groups of c, and adds their errors to j.failures. It returns
// the derived table and the column index of outputs[0].
func (j *subJoins) joinGroups(c *correlation, outputs []plan.Expr, errs rowErrors) (*logical.Relation, int) {
	if len(errs) > 0 {
		failure, _ := aggregateOf("min", errs.first(), -1, fn.Postgres) // min(text) always resolves
		outputs = append(slices.Clip(outputs), failure)
	}
	rel, on, first := c.grouped(outputs)
	j.joins = append(j.joins, subJoin{rel: rel, on: on})
	if len(errs) > 0 {
		j.failures = append(j.failures, rel.Ref(len(rel.Cols)-1, -1))
	}
	return rel, first
}
