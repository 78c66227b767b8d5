package plan

import "reflect"

// clauses is a set of the optional parts of a query. Each rule lists the clauses under which it is
// known to be correct and leaves any other query alone, so a new clause disables every rule until
// the rule has been reviewed for it.
type clauses uint32

const (
	clauseWith clauses = 1 << iota
	clauseOrderBy
	clauseLimit
	clauseOffset
	clauseBarrier  // a security barrier
	clauseGrouping // GROUP BY or an aggregate
	clauseGroupingSets
	clauseHaving
	clauseOuterAggregate // a subquery contains an aggregate that belongs to this query
	clauseGapFill        // time_bucket_gapfill
	clausePinotGapFill
	clauseWindow
	clauseQualify     // also FETCH FIRST ... WITH TIES
	clauseSetFunction // a set-returning function that is evaluated in the select list
	clauseDistinct
	clauseDistinctOn

	// clauseUnknown is a field that query.clauses does not classify. No rule accepts it.
	clauseUnknown
)

// only reports whether the query has no clauses other than the allowed ones.
func (q *query) only(allowed clauses) bool { return q.clauses()&^allowed == 0 }

// selectWith returns the body of q if q is a SELECT with only the allowed clauses, else nil.
func (q *query) selectWith(allowed clauses) *selectBody {
	if b, ok := q.body.(*selectBody); ok && q.only(allowed) {
		return b
	}
	return nil
}

// clauses returns the clauses of the query, not those of its subqueries. It clears each field that it
// has classified in a copy, and whatever remains set is unknown.
func (q *query) clauses() clauses {
	rest := *q
	rest.body, rest.cols = nil, nil
	c := takeList(&rest.ctes, clauseWith) | takeList(&rest.order, clauseOrderBy) |
		take(&rest.limit, clauseLimit) | take(&rest.offset, clauseOffset) |
		take(&rest.barrier, clauseBarrier) | take(&rest.fenced, clauseBarrier) | unknownIn(&rest)
	switch b := q.body.(type) {
	case *selectBody:
		return c | b.clauses()
	case *setBody:
		rest := *b
		rest.kind, rest.all, rest.left, rest.right = 0, false, nil, nil
		return c | unknownIn(&rest)
	case *valuesBody:
		return c
	}
	return c | clauseUnknown
}

func (b *selectBody) clauses() clauses {
	rest := *b
	rest.from, rest.targets = nil, nil
	c := take(&rest.grouped, clauseGrouping) | takeList(&rest.groupBy, clauseGrouping) |
		takeList(&rest.groupingSets, clauseGroupingSets) | take(&rest.having, clauseHaving) |
		take(&rest.aggOwner, clauseOuterAggregate) | take(&rest.gaps, clauseGapFill) |
		take(&rest.pinotGaps, clausePinotGapFill) | take(&rest.qualify, clauseQualify) |
		take(&rest.distinct, clauseDistinct) | takeList(&rest.distinctOn, clauseDistinctOn) |
		takeList(&rest.order, clauseOrderBy) | unknownIn(&rest)
	b.eachOutput(func(e Expr) {
		walk(e, func(x Expr) bool {
			if _, ok := x.(*windowExpr); ok {
				c |= clauseWindow
			} else if isSetCall(x) {
				c |= clauseSetFunction
			}
			return true
		})
	})
	return c
}

// plain reports whether the join is fully described by its kind, inputs and condition.
func (j *joinItem) plain() bool {
	rest := *j
	rest.kind, rest.left, rest.right, rest.on = 0, nil, nil, nil
	rest.sequenced, rest.tolerance = false, nil // the binder has turned both into conditions
	return unknownIn(&rest) == 0
}

// take clears a field and returns c if the field was set.
func take[T comparable](field *T, c clauses) clauses {
	var zero T
	if *field == zero {
		return 0
	}
	*field = zero
	return c
}

// takeList is take for a slice.
func takeList[T any](field *[]T, c clauses) clauses {
	if len(*field) == 0 {
		c = 0
	}
	*field = nil
	return c
}

// unknownIn returns clauseUnknown if a field of the struct is set.
func unknownIn[T any](rest *T) clauses {
	if reflect.ValueOf(rest).Elem().IsZero() {
		return 0
	}
	return clauseUnknown
}
