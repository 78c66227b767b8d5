package plan

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// An expression that fails for some values tells of them, by its message or by failing at all. So nothing that can fail may
// meet a row that a policy leaves out, though servers choose the order of conditions, and ask dictionaries before rows.
//
//   - A plain policy compares columns with constants. It becomes a part of the leaf's filter, where each condition that can fail is put
//     behind all that cannot: CASE WHEN these THEN that END. Joins, groups and outputs only meet rows that passed.
//   - One that looks a column up in another table is made plain where the statement has conditions that can fail (shieldsets.go).
//   - Any other one stays in a subquery that is a barrier: only conditions that cannot fail are moved into it. Where the statement has
//     conditions that can, a fence keeps its joins out of the subquery's leaf as well. So does the query of a view with security_barrier.
//
// PostgreSQL calls what cannot fail leakproof.

// neverFail are functions and operators that have a result for all arguments.
var neverFail = map[string]bool{
	"=": true, "<>": true, "<": true, "<=": true, ">": true, ">=": true, AnyPrefix + "=": true, AllPrefix + "<>": true,
	"lower": true, "upper": true, "length": true, "char_length": true, "starts_with": true,
}

// failByConstants are those that fail for all values of a column or for none, as their constant arguments are.
var failByConstants = map[string]bool{
	"~~": true, "!~~": true, "~~*": true, "!~~*": true, "~": true, "!~": true, "~*": true, "!~*": true,
	"date_trunc": true, "date_part": true, "extract": true, "text_match": true,
}

// leakproof tells that an expression cannot fail. given decides about parts that the rules here do not know.
func leakproof(e Expr, given func(Expr) bool) bool {
	switch x := e.(type) {
	case *Const, *Param, *ColRef, *colVar, *OuterRef, *And, *Or, *Not, *IsNull, *In, *Case:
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
	eachChild(e, func(c Expr) { ok = leakproof(c, given) && ok }) // given is to see all
	return ok
}

// widening lists types each of which holds all values of those before it, if not exactly.
var widening = []schema.Type{schema.Int16, schema.Int32, schema.Int64, schema.Float32, schema.Float64}

// widens tells that a cast has a result for all values.
func widens(from, to schema.Type) bool {
	if from.List || to.List {
		return false
	}
	i := slices.Index(widening, from)
	return i >= 0 && (slices.Index(widening, to) > i || to == schema.Numeric) || from.IsText() && isText(to)
}

// constantAtBind is the argument of leakproof before a plan is bound: what is a constant then is computed ahead of
// all rows, and fails the statement whatever they are.
func (b *binder) constantAtBind(e Expr) bool {
	if !foldsAtBind(e) {
		return false
	}
	b.ahead = append(b.ahead, e)
	return true
}

// plainPolicy tells that the condition of a policy is sure to be in the filter of its leaf, and cannot fail there.
// Columns that are equal to each other may be compared by the joins instead.
func (b *binder) plainPolicy(cond Expr) bool {
	joinable := func(c Expr) bool {
		call, ok := c.(*Call)
		return ok && call.Fn.Name == "=" && !foldsAtBind(call.Args[0]) && !foldsAtBind(call.Args[1])
	}
	return leafSafe(cond, b.opt.Dialect) && !slices.ContainsFunc(Conjuncts(cond), joinable) && leakproof(cond, b.constantAtBind)
}

// leakyConditions tells whether a statement has something that can fail beside what it computes of the rows
// that it has found. Its constants are those of conditions that may pass a barrier.
func (b *binder) leakyConditions(q *query) bool {
	before := b.ahead
	defer func() { b.passing, b.ahead = slices.Clone(b.ahead[len(before):]), before }()
	leaky := false
	var given func(e Expr) bool
	var visit func(q *query)
	check := func(e *Expr) { leaky = !leakproof(*e, given) || leaky }
	visit = func(q *query) { q.slots(check); q.inner(visit) }
	given = func(e Expr) bool {
		if s, ok := e.(*subExpr); ok && s.kind != SubqueryScalar {
			visit(s.query)
			return s.arg == nil || leakproof(s.arg, given)
		}
		return b.constantAtBind(e)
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
	q.slots(func(e *Expr) {
		if !outputs[e] || contains(*e, func(x Expr) bool { _, sub := x.(*subExpr); return sub }) {
			check(e)
		}
	})
	q.inner(visit)
	return leaky
}

// lets tells that a condition on the relation of a barrier may be checked before the policy in it: it cannot fail, nor can
// the masks that it asks about. Its constants are among those that are computed ahead, see leakyConditions.
func (q *query) lets(rel *relation, cond Expr) bool {
	body, ok := q.body.(*selectBody)
	return ok && leakproof(cond, foldsAtBind) && !contains(cond, func(e Expr) bool {
		v, ok := e.(*colVar)
		return ok && v.rel == rel && !leakproof(body.targets[v.col].expr, func(Expr) bool { return false })
	})
}

// computeAhead fails if one of some constants does.
func (f *finisher) computeAhead(list []Expr) error {
	for _, e := range list {
		if _, err := evaluate(f.z.ctx, f.values(e), true); err != nil {
			return err
		}
	}
	return f.err
}

// shield puts the conditions of a leaf that can fail behind the others, among which the policy is, and keeps
// all that can be slow from hidden values (shieldtime.go).
func (f *finisher) shield(l *Leaf) {
	var safe, leaky, last []Expr
	filter := l.Filter
	l.Filter = nil
	eachNodeExpr(l, f.forRows)
	for _, c := range Conjuncts(filter) {
		switch {
		case soundSimilarity(c): // servers look among the rows that pass all else
			last = append(last, c)
		case leakproof(c, f.cannotFail):
			safe = append(safe, f.forRows(c))
		default:
			leaky = append(leaky, f.forRows(c))
		}
	}
	if len(leaky) > 0 && len(safe) > 0 {
		behind := &Case{Whens: []When{{Cond: conjoin(slices.Clone(safe)), Then: conjoin(leaky)}}, Else: boolConst(false), Typ: schema.Bool}
		leaky = []Expr{behind}
	}
	l.Filter = conjoin(slices.Concat(safe, leaky, last))
}

// soundSimilarity tells that a condition is a VECTOR_SIMILARITY with nothing wrong in its constants.
func soundSimilarity(e Expr) bool {
	if !IsSimilarity(e) {
		return false
	}
	_, err := Similarity(e)
	return err == nil
}

// cannotFail is the argument of leakproof for a bound plan. Subqueries of a filter are constants before it is applied. A call
// that can fail by its constants is tried with some value.
func (f *finisher) cannotFail(e Expr) bool {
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
		case constant && strings.Contains(call.Fn.Name, "~~") && strings.HasSuffix(string(k.Value.B), `\`): // LIKE fails when it gets there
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
