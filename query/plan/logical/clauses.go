package logical

import (
	"reflect"

	"github.com/alluviumdb/alluvium/query/plan"
)

// Clauses is a set of the optional parts of a query. Each rule lists the clauses under which it is
// known to be correct and leaves any other query alone, so a new clause disables every rule until
// the rule has been reviewed for it.
type Clauses uint32

// The optional clauses of a query.
const (
	ClauseWith Clauses = 1 << iota
	ClauseOrderBy
	ClauseLimit
	ClauseOffset
	ClauseBarrier  // a security barrier
	ClauseGrouping // GROUP BY or an aggregate
	ClauseGroupingSets
	ClauseHaving
	ClauseOuterAggregate // a subquery contains an aggregate that belongs to this query
	ClauseGapFill        // time_bucket_gapfill
	clausePinotGapFill
	ClauseWindow
	ClauseQualify     // QUALIFY, or FETCH FIRST ... WITH TIES
	ClauseSetFunction // a set-returning function that is evaluated in the select list
	ClauseDistinct
	ClauseDistinctOn

	// clauseUnknown is a field that Query.clauses does not classify. No rule accepts it.
	clauseUnknown
)

// Only reports whether the query has no clauses other than the allowed ones.
func (q *Query) Only(allowed Clauses) bool { return q.clauses()&^allowed == 0 }

// SelectWith returns the body of q if q is a SELECT with only the allowed clauses, else nil.
func (q *Query) SelectWith(allowed Clauses) *SelectBody {
	if b, ok := q.Body.(*SelectBody); ok && q.Only(allowed) {
		return b
	}
	return nil
}

// clauses returns the optional clauses that the query uses, ignoring its subqueries. It works on a
// copy of q and clears each field that it knows. Any field that is still set, such as a newly added
// one, is reported as clauseUnknown.
func (q *Query) clauses() Clauses {
	rest := *q
	rest.Body, rest.Cols = nil, nil
	c := takeList(&rest.CTEs, ClauseWith) | takeList(&rest.Order, ClauseOrderBy) |
		take(&rest.Limit, ClauseLimit) | take(&rest.Offset, ClauseOffset) |
		take(&rest.Barrier, ClauseBarrier) | take(&rest.Fenced, ClauseBarrier) | unknownIn(&rest)
	switch b := q.Body.(type) {
	case *SelectBody:
		return c | b.Clauses()
	case *SetBody:
		rest := *b
		rest.Kind, rest.All, rest.Left, rest.Right = 0, false, nil, nil
		return c | unknownIn(&rest)
	case *ValuesBody:
		return c
	}
	return c | clauseUnknown
}

// Clauses returns the optional clauses of the SELECT, excluding those stored in its Query.
func (b *SelectBody) Clauses() Clauses {
	rest := *b
	rest.From, rest.Targets = nil, nil
	c := take(&rest.Grouped, ClauseGrouping) | takeList(&rest.GroupBy, ClauseGrouping) |
		takeList(&rest.GroupingSets, ClauseGroupingSets) | take(&rest.Having, ClauseHaving) |
		take(&rest.AggOwner, ClauseOuterAggregate) | take(&rest.Gaps, ClauseGapFill) |
		take(&rest.PinotGaps, clausePinotGapFill) | take(&rest.Qualify, ClauseQualify) |
		take(&rest.Distinct, ClauseDistinct) | takeList(&rest.DistinctOn, ClauseDistinctOn) |
		takeList(&rest.Order, ClauseOrderBy) | unknownIn(&rest)
	b.EachOutput(func(e plan.Expr) {
		plan.Walk(e, func(x plan.Expr) bool {
			if _, ok := x.(*WindowExpr); ok {
				c |= ClauseWindow
			} else if plan.IsSetCall(x) {
				c |= ClauseSetFunction
			}
			return true
		})
	})
	return c
}

// Plain reports whether the join is fully described by its kind, inputs and condition.
func (j *JoinItem) Plain() bool {
	rest := *j
	rest.Kind, rest.Left, rest.Right, rest.On = 0, nil, nil, nil
	// The binder has already expanded SEQUENCED and the ASOF tolerance into join conditions.
	rest.Sequenced, rest.Tolerance = false, nil
	return unknownIn(&rest) == 0
}

// take clears a field and returns c if the field was set.
func take[T comparable](field *T, c Clauses) Clauses {
	var zero T
	if *field == zero {
		return 0
	}
	*field = zero
	return c
}

// takeList clears a slice field and returns c if the slice was not empty.
func takeList[T any](field *[]T, c Clauses) Clauses {
	if len(*field) == 0 {
		c = 0
	}
	*field = nil
	return c
}

// unknownIn returns clauseUnknown if a field of the struct is set.
func unknownIn[T any](rest *T) Clauses {
	if reflect.ValueOf(rest).Elem().IsZero() {
		return 0
	}
	return clauseUnknown
}

// RewritableOutput is the set of clauses that a query may have if a rule is to replace its output
// expressions with equivalent ones by calling RewriteOutput.
const RewritableOutput = ClauseWith | ClauseOrderBy | ClauseLimit | ClauseOffset | ClauseBarrier |
	ClauseGrouping | ClauseHaving | ClauseWindow | ClauseQualify | ClauseSetFunction | ClauseDistinct |
	ClauseDistinctOn
