package plan

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// neverFail are functions and operators that have a result for all arguments.
var neverFail = map[string]bool{
	"=": true, "<>": true, "<": true, "<=": true, ">": true, ">=": true, AnyPrefix + "=": true, AllPrefix + "<>": true,
	"lower": true, "upper": true, "length": true, "char_length": true, "starts_with": true,
}

// failByConstants lists the functions whose failure depends only on their constant arguments.
var failByConstants = map[string]bool{
	"~~": true, "!~~": true, "~~*": true, "!~~*": true, "~": true, "!~": true, "~*": true, "!~*": true,
	"date_trunc": true, "date_part": true, "extract": true, "text_match": true,
}

// leakproof reports whether an expression cannot fail. given decides for the nodes that are not
// known to be safe.
func leakproof(e Expr, given func(Expr) bool) bool {
	switch x := e.(type) {
	case *Const, *Param, *ColRef, *columnVar, *OuterRef, *And, *Or, *Not, *IsNull, *In, *Case:
	case *Call:
		if !neverFail[x.Fn.Name] || x.Fn.Name == "length" && len(x.Args) > 1 {
			return given(e)
		}
	case *Cast:
		if !widens(x.Arg.Type(), x.Typ) {
			return given(e)
		}
	default:
		return given(e)
	}
	ok := true
	EachChild(e, func(c Expr) { ok = leakproof(c, given) && ok }) // no short circuit: given must see every node
	return ok
}

// widening orders the numeric types by range. A cast to a later type may round, but cannot fail.
var widening = []schema.Type{schema.Int16, schema.Int32, schema.Int64, schema.Float32, schema.Float64}

// widens reports whether a cast succeeds for all values.
func widens(from, to schema.Type) bool {
	if from.List || to.List {
		return false
	}
	i := slices.Index(widening, from)
	return i >= 0 && (slices.Index(widening, to) > i || to == schema.Numeric) || from.IsText() && isText(to)
}

// evaluatedAhead is the binder's callback for rls.Leakproof. It accepts a per-execution constant
// and queues it for evaluation before any row is read, so that a failure does not depend on the
// data.
func (b *binder) evaluatedAhead(e Expr) bool {
	if !foldsAtBind(e) {
		return false
	}
	b.ahead = append(b.ahead, e)
	return true
}

// plainPolicy reports whether a policy is leakproof and certain to end up in its leaf's filter. An
// equality between columns is not, because it can become a join predicate.
func (b *binder) plainPolicy(cond Expr) bool {
	joinable := func(c Expr) bool {
		call, ok := c.(*Call)
		return ok && call.Fn.Name == "=" && !foldsAtBind(call.Args[0]) && !foldsAtBind(call.Args[1])
	}
	return leafSafe(cond, b.dialect) && !slices.ContainsFunc(Conjuncts(cond), joinable) && leakproof(cond, b.evaluatedAhead)
}

// leakyConditions reports whether the statement has a non-leakproof expression outside its final
// outputs. It collects the constants of those expressions in b.passing.
func (b *binder) leakyConditions(q *query) bool {
	before := b.ahead
	defer func() { b.passing, b.ahead = slices.Clone(b.ahead[len(before):]), before }()
	leaky := false
	var given func(e Expr) bool
	var visit func(q *query)
	check := func(e *Expr) { leaky = !leakproof(*e, given) || leaky }
	visit = func(q *query) { q.eachSlot(check); q.eachNested(visit) }
	given = func(e Expr) bool {
		if s, ok := e.(*subqueryExpr); ok && s.kind != SubqueryScalar {
			visit(s.query)
			return s.arg == nil || leakproof(s.arg, given)
		}
		return b.evaluatedAhead(e)
	}
	top, ok := q.body.(*selectBody)
	if !ok {
		visit(q)
		return leaky
	}
	outputs := map[*Expr]bool{}
	for i := range top.targets {
		outputs[&top.targets[i].expr] = true
	}
	for i := range top.order {
		outputs[&top.order[i].Expr] = true
	}
	slotList(top.groupBy, func(e *Expr) { outputs[e] = true })
	q.eachSlot(func(e *Expr) {
		if !outputs[e] || contains(*e, func(x Expr) bool { _, sub := x.(*subqueryExpr); return sub }) {
			check(e)
		}
	})
	q.eachNested(visit)
	return leaky
}

// passesBarrier reports whether a predicate on rel may be pushed into the barrier q. The predicate
// and the masks that it reads must be leakproof. The binder has queued its constants for early
// evaluation.
func passesBarrier(q *query, rel *relation, cond Expr) bool {
	body, ok := q.body.(*selectBody)
	return ok && leakproof(cond, foldsAtBind) && !contains(cond, func(e Expr) bool {
		v, ok := e.(*columnVar)
		return ok && v.rel == rel && !leakproof(body.targets[v.col].expr, func(Expr) bool { return false })
	})
}

// computeAhead evaluates constants and returns the first error.
func (f *finalizer) computeAhead(list []Expr) error {
	for _, e := range list {
		if _, err := evaluate(f.z.ctx, f.values(e), true); err != nil {
			return err
		}
	}
	return f.err
}

// protectPolicy makes a leaf evaluate non-leakproof predicates only after the leakproof ones, which
// include the policy. It also keeps slow expressions from seeing hidden values.
func (f *finalizer) protectPolicy(l *Leaf) {
	var safe, leaky, last []Expr
	filter := l.Filter
	l.Filter = nil
	replaceExprs(l, f.forcePerRow)
	for _, c := range Conjuncts(filter) {
		switch {
		case soundSimilarity(c): // servers search among the rows that pass all other predicates
			last = append(last, c)
		case leakproof(c, f.cannotFail):
			safe = append(safe, f.forcePerRow(c))
		default:
			leaky = append(leaky, f.forcePerRow(c))
		}
	}
	if len(leaky) > 0 && len(safe) > 0 {
		behind := &Case{Whens: []When{{Cond: conjoin(slices.Clone(safe)), Then: conjoin(leaky)}}, Else: boolConst(false), Typ: schema.Bool}
		leaky = []Expr{behind}
	}
	l.Filter = conjoin(slices.Concat(safe, leaky, last))
}

// soundSimilarity reports whether e is a VECTOR_SIMILARITY call with valid arguments.
func soundSimilarity(e Expr) bool {
	if !IsSimilarity(e) {
		return false
	}
	_, err := Similarity(e)
	return err == nil
}

// cannotFail is the callback for rls.Leakproof in a bound plan. Subqueries are constants by the
// time the filter runs. A call in failByConstants is tested with a dummy value.
func (f *finalizer) cannotFail(e Expr) bool {
	if _, ok := e.(*Subquery); ok {
		return true
	}
	call, ok := e.(*Call)
	if !ok || !failByConstants[call.Fn.Name] {
		return false
	}
	trial, values := &Call{Fn: call.Fn, Typ: call.Typ}, 0
	for i, a := range call.Args {
		k, constant := a.(*Const)
		switch {
		case constant && strings.Contains(call.Fn.Name, "~~") && strings.HasSuffix(string(k.Value.B), `\`): // LIKE fails only if matching reaches the trailing escape
			return false
		case constant:
		case i > 0 && a.Type().IsText(), a.Type().List, a.Type().ID == schema.TypeNumeric, !leakproof(a, f.cannotFail):
			return false
		default:
			a, values = &Const{Value: column.Value{Type: a.Type()}}, values+1
		}
		trial.Args = append(trial.Args, a)
	}
	_, err := evaluate(f.z.ctx, trial, true)
	return values == 1 && err == nil
}
