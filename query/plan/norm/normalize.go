// Package norm folds constants, normalizes predicates, and decides which expressions servers can
// evaluate. It works on one expression at a time, logical or physical. Its evaluator for constants
// shares the function bodies of query/fn with the vectorized evaluator in query/eval.
package norm

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// Normalizer rewrites predicates to the forms that executors and pruning recognize: column op
// constant, IN lists, and NOT pushed inward. Stable also folds the functions that are constant
// within one execution.
type Normalizer struct {
	Ctx     *fn.Context
	Dialect fn.Dialect
	Stable  bool
	Rules   optrule.Config
}

// Expr folds constants in e and normalizes its predicates.
func (z *Normalizer) Expr(e plan.Expr) plan.Expr {
	return plan.RewriteUp(e, func(x plan.Expr) plan.Expr { return z.one(FoldOne(z.Ctx, x, z.Stable)) })
}

// NormalizeFilter normalizes the filter of l again, in place, after constants have replaced its
// subqueries and outer references. It returns the memory of the new constants, for which the caller must
// charge. It can call sqlerr.Abort.
func NormalizeFilter(ctx *fn.Context, l *plan.Leaf) (bytes int64) {
	own := *ctx
	own.Memory = ctx.Memory.OpenScratch() // a filter is normalized for each outer row, so its constants must not add up
	defer own.Memory.Close()
	z := Normalizer{Ctx: &own, Dialect: ctx.Dialect, Stable: true, Rules: l.Rules}
	normalize := func() error {
		l.Filter = z.OnlyTrueOrNil(z.Expr(l.Filter))
		return nil
	}
	if isSmall(l.Filter) {
		_ = normalize()
	} else if err := plan.Interruptible(&own, normalize); err != nil {
		sqlerr.Abort(err)
	}
	return own.Memory.Used()
}

// isSmall reports whether e is so small that normalizing it takes less time than entering plan.Interruptible.
func isSmall(e plan.Expr) bool {
	left := 256 * plan.NodeBytes
	return !plan.Contains(e, func(x plan.Expr) bool {
		switch x := x.(type) {
		case *plan.Const:
			left -= fn.ValueBytes(x.Value)
		case *plan.In:
			left -= fn.ValueBytes(column.Value{List: x.List})
		}
		left -= plan.NodeBytes
		return left < 0
	})
}

// OnlyTrue simplifies a predicate in a context, such as WHERE, that treats FALSE and NULL alike.
// For example, x IS TRUE becomes x.
func (z *Normalizer) OnlyTrue(e plan.Expr) plan.Expr {
	switch x := e.(type) {
	case *plan.And:
		args, changed := plan.RewriteList(x.Args, z.OnlyTrue)
		if inRange := z.rowsInIDRange(args); inRange != nil {
			args, changed = inRange, true
		}
		if !changed {
			return e
		}
		return plan.FoldLogic(args, false)
	case *plan.Call:
		return z.rowWithID(x)
	case *plan.Case:
		if c, ok := isTrueTest(x); ok {
			return z.OnlyTrue(c)
		}
	}
	return e
}

// isTrueTest recognises CASE WHEN c THEN true ELSE false END.
func isTrueTest(e *plan.Case) (plan.Expr, bool) {
	if len(e.Whens) != 1 || !plan.IsTrue(e.Whens[0].Then) {
		return nil, false
	}
	c, ok := e.Else.(*plan.Const)
	if e.Else == nil || ok && (c.Value.Null || c.Value.I == 0) {
		return e.Whens[0].Cond, true
	}
	return nil, false
}

// one normalizes an expression whose children are already normalized.
func (z *Normalizer) one(e plan.Expr) plan.Expr {
	switch x := e.(type) {
	case *plan.Not:
		return z.not(x)
	case *plan.Or:
		return z.mergeEquals(x.Args, "=", false, e)
	case *plan.And:
		return z.mergeEquals(x.Args, "<>", true, e)
	case *plan.Call:
		if z.Stable {
			if plain := plan.Unpin(z.Ctx, x); plain != nil {
				return z.one(plain)
			}
		}
		if len(x.Args) == 2 {
			return z.binary(x)
		}
	case *plan.In:
		return z.in(x)
	}
	return e
}

// not moves a negation inwards.
func (z *Normalizer) not(e *plan.Not) plan.Expr {
	if !z.Rules.Enabled(optrule.PushNot) {
		return e
	}
	switch x := e.Arg.(type) {
	case *plan.Not:
		return x.Arg
	case *plan.IsNull:
		return &plan.IsNull{Arg: x.Arg, Negated: !x.Negated}
	case *plan.In:
		return &plan.In{Arg: x.Arg, List: x.List, HasNull: x.HasNull, Negated: !x.Negated}
	case *plan.And:
		return z.one(plan.FoldLogic(z.notAll(x.Args), true))
	case *plan.Or:
		return z.one(plan.FoldLogic(z.notAll(x.Args), false))
	case *plan.Call:
		if c := z.operator(plan.NegatedOperators[x.Fn.Name], x.Args); c != nil {
			return c
		}
	}
	return e
}

func (z *Normalizer) notAll(args []plan.Expr) []plan.Expr {
	out := make([]plan.Expr, len(args))
	for i, a := range args {
		out[i] = z.one(FoldOne(z.Ctx, &plan.Not{Arg: a}, z.Stable))
	}
	return out
}

// operator returns a call of the named binary operator, such as "<". It returns nil unless an
// overload takes exactly the types of args and returns boolean.
func (z *Normalizer) operator(name string, args []plan.Expr) plan.Expr {
	if name == "" || len(args) != 2 {
		return nil
	}
	f, err := plan.ResolveExact(name, plan.ExprTypes(args), z.Dialect)
	if err != nil || f.ResultType(plan.ExprTypes(args)) != schema.Bool {
		return nil
	}
	return &plan.Call{Fn: f, Args: args, Typ: schema.Bool}
}

// binary moves the constant of a comparison to the right, moves casts from the column to the
// constant, and converts = ANY (constant array) to an IN list.
func (z *Normalizer) binary(e *plan.Call) plan.Expr {
	switch e.Fn.Name {
	case plan.AnyPrefix + "=":
		return z.anyOf(e, false)
	case plan.AllPrefix + "<>":
		return z.anyOf(e, true)
	}
	if plan.CommutedOperators[e.Fn.Name] == "" {
		return e
	}
	_, lconst := e.Args[0].(*plan.Const)
	_, rconst := e.Args[1].(*plan.Const)
	if lconst && !rconst {
		if c, ok := z.operator(plan.CommutedOperators[e.Fn.Name], []plan.Expr{e.Args[1], e.Args[0]}).(*plan.Call); ok {
			e, rconst = c, true
		}
	}
	cast, isCast := e.Args[0].(*plan.Cast)
	if k, ok := e.Args[1].(*plan.Const); ok && rconst && isCast && !k.Value.Null {
		if x := z.unwrapCast(e, cast, k.Value); x != nil {
			return x
		}
	}
	return e
}

// anyOf converts x = ANY (constant array) and x <> ALL (constant array) to IN lists.
func (z *Normalizer) anyOf(e *plan.Call, negated bool) plan.Expr {
	k, ok := e.Args[1].(*plan.Const)
	if !ok || k.Value.Null || plan.OrderClass(e.Args[0].Type()) == 0 || !plan.SameOrder(e.Args[0].Type(), k.Value.Type.Elem()) {
		return e
	}
	return z.in(z.collectIn(e.Args[0], negated, k.Value.List))
}

// collectIn builds an IN list from the rows of lists, within the statement's limits. A parameter or a
// subquery can supply millions of rows to any number of predicates.
func (z *Normalizer) collectIn(arg plan.Expr, negated bool, lists ...*column.Vector) *plan.In {
	const setEntryBytes, rowsPerCheck, smallBytes = 64, 4096, 4 << 10
	rows, bytes := 0, 0
	for _, list := range lists {
		rows += list.N
		bytes += setEntryBytes*list.N + 2*list.DataBytes()
		if list.Wide() {
			bytes += 2 * len(list.Data)
		}
	}
	plan.Charge(z.Ctx, bytes)
	// Planning normalizes a predicate many times, but an execution keeps the list and its hash set.
	if !z.Stable || bytes < smallBytes {
		defer z.Ctx.Memory.Release(int64(bytes))
	}
	values := func(yield func(column.Value) bool) {
		for _, list := range lists {
			for i := range list.N {
				if (i+1)%rowsPerCheck == 0 {
					plan.Charge(z.Ctx, 0) // checks for cancellation
				}
				if !yield(list.Value(i)) {
					return
				}
			}
		}
	}
	return plan.CollectIn(arg, values, rows, negated)
}

// in simplifies an IN list that is empty, has one value, or tests a cast.
func (z *Normalizer) in(e *plan.In) plan.Expr {
	if e.List.N == 0 && !e.HasNull {
		return plan.BoolConst(e.Negated)
	}
	if cast, ok := e.Arg.(*plan.Cast); ok {
		if x := z.unwrapCastIn(e, cast); x != nil {
			return x
		}
	}
	if e.List.N == 1 && !e.HasNull {
		op := "="
		if e.Negated {
			op = "<>"
		}
		if c := z.operator(op, []plan.Expr{e.Arg, &plan.Const{Value: e.List.Value(0)}}); c != nil {
			return c
		}
	}
	return e
}

// mergeEquals rewrites x = 1 OR x = 2 to x IN (1, 2), and x <> 1 AND x <> 2 to x NOT IN (1, 2).
// args are the operands of whole, which is returned if nothing can be merged.
func (z *Normalizer) mergeEquals(args []plan.Expr, op string, neg bool, whole plan.Expr) plan.Expr {
	if !z.Rules.Enabled(optrule.MergeComparisons) {
		return whole
	}
	type entry struct {
		arg   plan.Expr
		lists []*column.Vector
		at    int // index in out where the merged IN list goes
	}
	var entries []*entry
	var compared []plan.Expr
	var index logical.ExprIndex
	out := make([]plan.Expr, 0, len(args))
	for _, a := range args {
		arg, values, ok := equalsList(a, op, neg)
		if !ok {
			out = append(out, a)
			continue
		}
		var found *entry
		if k := index.Find(compared, arg); k >= 0 {
			found = entries[k]
		}
		if found == nil {
			compared = append(compared, arg)
			entries = append(entries, &entry{arg: arg, lists: []*column.Vector{values}, at: len(out)})
			out = append(out, a)
			continue
		}
		found.lists = append(found.lists, values)
	}
	if len(out) == len(args) {
		return whole
	}
	for _, en := range entries {
		if len(en.lists) > 1 {
			out[en.at] = z.in(z.collectIn(en.arg, neg, en.lists...))
		}
	}
	return plan.FoldLogic(out, !neg)
}

// equalsList matches x op constant and x [NOT] IN (constants).
func equalsList(e plan.Expr, op string, neg bool) (arg plan.Expr, values *column.Vector, ok bool) {
	switch x := e.(type) {
	case *plan.Call:
		if x.Fn.Name != op || len(x.Args) != 2 {
			return nil, nil, false
		}
		k, ok := x.Args[1].(*plan.Const)
		if !ok || k.Value.Null || plan.OrderClass(x.Args[0].Type()) == 0 || !plan.SameOrder(x.Args[0].Type(), k.Value.Type) {
			return nil, nil, false
		}
		return x.Args[0], column.NewConst(k.Value, 1), true
	case *plan.In:
		if x.Negated != neg || x.HasNull {
			return nil, nil, false
		}
		return x.Arg, x.List, true
	}
	return nil, nil, false
}

// OnlyTrueOrNil is like OnlyTrue, but returns nil for a predicate that is nil or always true.
func (z *Normalizer) OnlyTrueOrNil(e plan.Expr) plan.Expr {
	if e == nil {
		return nil
	}
	if e = z.OnlyTrue(e); plan.IsTrue(e) {
		return nil
	}
	return e
}
