package finalize

import (
	"errors"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/norm"
	"github.com/alluviumdb/alluvium/query/plan/rls"
)

// failByConstants lists the functions that can fail because of a constant argument, such as an
// invalid pattern or unit, but not because of the column value. Their errors reveal nothing about
// rows that a policy hides.
var failByConstants = map[string]bool{
	"~~": true, "!~~": true, "~~*": true, "!~~*": true, "~": true, "!~": true, "~*": true, "!~*": true,
	"date_trunc": true, "date_part": true, "extract": true, "text_match": true,
}

// computeAhead evaluates constants and returns the first error.
func (f *finalizer) computeAhead(list []plan.Expr) error {
	for _, e := range list {
		if _, err := norm.Evaluate(f.z.Ctx, f.values(e), true); errors.Is(err, norm.ErrNotConstant) {
			return sqlerr.New("54000", "a computed constant is too large for a query under a row policy or a security barrier").
				WithHint("Pass the value as a parameter.")
		} else if err != nil {
			return err
		}
	}
	return f.err
}

// protectPolicy keeps a leaf from leaking rows that row-level security hides. Predicates that are
// not leakproof are evaluated only after the leakproof ones, which include the policy. Potentially
// slow expressions are evaluated only for visible rows, which closes a timing side channel.
func (f *finalizer) protectPolicy(l *plan.Leaf) {
	var safe, leaky, last []plan.Expr
	filter := l.Filter
	l.Filter = nil
	budget := workBudget(maxWorkPerValue)
	limit := func(e plan.Expr) plan.Expr {
		if budget.take(e) {
			return e
		}
		return f.forcePerRow(e)
	}
	for _, c := range plan.Conjuncts(filter) {
		switch {
		case isValidSimilarity(c):
			// Keep VECTOR_SIMILARITY as a separate conjunct. It cannot leak hidden rows, because
			// servers search only among the rows that pass all other predicates.
			last = append(last, c)
		case rls.Leakproof(c, isSubquery):
			// This may be the policy, which must run first whatever the user has spent of the budget.
			safe = append(safe, c)
		case rls.Leakproof(c, f.cannotFail) && budget.take(c):
			safe = append(safe, c)
		default:
			leaky = append(leaky, limit(c))
		}
	}
	plan.ReplaceExprs(l, limit)
	if len(leaky) > 0 && len(safe) > 0 {
		behind := &plan.Case{
			Whens: []plan.When{{Cond: plan.Conjoin(slices.Clone(safe)), Then: plan.Conjoin(leaky)}},
			Else:  plan.BoolConst(false),
			Typ:   schema.Bool,
		}
		leaky = []plan.Expr{behind}
	}
	l.Filter = plan.Conjoin(slices.Concat(safe, leaky, last))
}

func isSubquery(e plan.Expr) bool {
	_, ok := e.(*plan.Subquery)
	return ok
}

// isValidSimilarity reports whether e is a VECTOR_SIMILARITY call with valid arguments.
func isValidSimilarity(e plan.Expr) bool {
	if !plan.IsSimilarity(e) {
		return false
	}
	_, err := plan.Similarity(e)
	return err == nil
}

// cannotFail reports whether no column value can make e raise an error. It is the callback for
// rls.Leakproof once parameters have values. It accepts:
//   - a subquery, which is replaced with its result before the scan's filter runs;
//   - a call of a function that can fail only because of its constant arguments (failByConstants),
//     if a trial call with a dummy column value succeeds.
func (f *finalizer) cannotFail(e plan.Expr) bool {
	if isSubquery(e) {
		return true
	}
	call, ok := e.(*plan.Call)
	if !ok || !failByConstants[call.Fn.Name] {
		return false
	}
	trial, values := &plan.Call{Fn: call.Fn, Typ: call.Typ}, 0
	for i, a := range call.Args {
		k, constant := a.(*plan.Const)
		switch {
		case constant && strings.Contains(call.Fn.Name, "~~") && strings.HasSuffix(string(k.Value.B), `\`):
			// A LIKE pattern that ends in an escape character fails only for values that match up
			// to that point, so a trial with a dummy value would miss the error.
			return false
		case constant:
		case i > 0 && a.Type().IsText(), a.Type().List, a.Type().ID == schema.TypeNumeric, !rls.Leakproof(a, f.cannotFail):
			return false
		default:
			a, values = &plan.Const{Value: column.Value{Type: a.Type()}}, values+1
		}
		trial.Args = append(trial.Args, a)
	}
	_, err := norm.Evaluate(f.z.Ctx, trial, true)
	return values == 1 && err == nil
}
