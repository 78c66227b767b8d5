package norm

import (
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/logical"
)

// CanFail is plan.CanFail for an expression that is still being planned. It ignores constant
// subexpressions and uncorrelated subqueries, whose errors do not depend on the row.
func CanFail(e plan.Expr) bool {
	found := false
	plan.Walk(e, func(x plan.Expr) bool {
		if s, ok := x.(*logical.SubqueryExpr); ok && !found && !logical.IsClosed(s.Query) {
			// A scalar subquery fails if it has several rows.
			found = s.Kind == plan.SubqueryScalar || queryCanFail(s.Query)
		}
		found = found || plan.NodeCanFail(x) && !FoldsAtBind(x)
		return !found && !plan.CatchesErrors(x)
	})
	return found
}

// AggregateCanFail reports whether an aggregate can reject an argument that was computed successfully:
// a NULL key of a JSON object, arrays of different lengths, or an invalid sketch, geometry or fraction.
// Such an error cannot be deferred.
func AggregateCanFail(c plan.AggCall) bool {
	name := c.Spec.Name
	if name == "stunion" || strings.HasSuffix(name, agg.PerGroupSuffix) {
		return true
	}
	return strings.Contains(name, "object_agg") || slices.ContainsFunc(c.Args, func(e plan.Expr) bool {
		return name == "array_agg" && e.Type().List || strings.Contains(name, "sketch") && e.Type() == schema.Bytea
	})
}

func queryCanFail(q *logical.Query) (found bool) {
	q.EachSlot(func(e *plan.Expr) { found = found || CanFail(*e) })
	q.EachNested(func(nested *logical.Query) { found = found || queryCanFail(nested) })
	return found
}

// CanCatch reports whether e may be the operand of plan.OnError and plan.ErrorOf.
func CanCatch(e plan.Expr) bool {
	return !logical.HasSubquery(e) && !plan.Contains(e, logical.Immovable)
}

// Prefilter returns a weaker form of the fallible predicate cond that cannot fail: it keeps the rows
// for which cond fails. cond itself must be applied later, to the rows that turn out to count.
func Prefilter(cond plan.Expr) plan.Expr { return plan.OnError(cond, column.BoolValue(true)) }

// SplitConjuncts divides the conjuncts of a WHERE clause between two operators, and keeps the fallible
// ones behind their guards. isLate selects the conjuncts that only the later operator can evaluate.
// Such a conjunct guards the fallible conjuncts that follow it, or all of them if it cannot fail
// itself. A guarded conjunct becomes late too, and leaves its Prefilter with the earlier operator.
//
// A predicate that joins several of the relations in local is never postponed. uses is kept up to date.
func SplitConjuncts(conds []plan.Expr, local logical.RelSet, uses logical.UseCounts, isLate func(plan.Expr) bool) (early, late []plan.Expr) {
	guarded := slices.ContainsFunc(conds, func(c plan.Expr) bool { return !logical.HasSubquery(c) && isLate(c) && !CanFail(c) })
	for _, c := range conds {
		switch {
		case isLate(c):
			late, guarded = append(late, c), true
		case !guarded || !CanFail(c) || len(local.Used(c)) > 1 || plan.Contains(c, staysInScan):
			early = append(early, c)
		case CanCatch(c):
			early, late = append(early, Prefilter(c)), append(late, c)
			uses.Hold(c)
		default:
			late = append(late, c)
		}
	}
	return early, late
}

// staysInScan reports whether the node e ties its predicate to the filter of the table scan: the
// membership set of a row policy, a nearest-neighbor search, or an element of a multi-value column.
func staysInScan(e plan.Expr) bool {
	s, ok := e.(*logical.SubqueryExpr)
	return ok && s.Fetched || plan.IsSimilarity(e) || plan.IsElement(e)
}

// IsJoinEquality reports whether e is an equality between columns of different relations, or between
// expressions on them. Such a predicate must keep its form to serve as a join key.
func IsJoinEquality(e plan.Expr) bool {
	eq, ok := e.(*plan.Call)
	if !ok || eq.Fn.Name != "=" || len(eq.Args) != 2 {
		return false
	}
	left, right := RelationsOf(eq.Args[0]), RelationsOf(eq.Args[1])
	return len(left) > 0 && len(right) > 0 && !left.Intersects(right)
}

// RelationsOf returns the relations whose columns e reads outside of subqueries.
func RelationsOf(e plan.Expr) logical.RelSet {
	rels := logical.RelSet{}
	plan.Walk(e, func(x plan.Expr) bool {
		if v, ok := x.(*logical.ColumnVar); ok {
			rels[v.Rel] = true
		}
		return true
	})
	return rels
}
