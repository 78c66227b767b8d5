package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// query is a bound SELECT, VALUES or set operation, with its WITH, ORDER BY and LIMIT clauses.
// Rewrites modify it in place.
type query struct {
	body          body
	cols          []outputColumn
	order         []setKey // of a set operation or VALUES; a SELECT has its own
	limit, offset Expr
	ctes          []*cteDef
	// barrier marks a security barrier, into which only leakproof predicates may be pushed. Fenced
	// also keeps physical operators out. See package rls.
	barrier, fenced bool
}

// outputColumn is an output column. A record column has its fields in hidden
// columns from record.first on.
type outputColumn struct {
	name   string
	typ    schema.Type
	hidden bool
	record *recordInfo
}

// setKey is an ORDER BY item by output column.
type setKey struct {
	col              int
	desc, nullsFirst bool
}

// body is a selectBody, a valuesBody or a setBody.
type body interface{ isBody() }

// selectBody is a SELECT.
type selectBody struct {
	from         *fromGroup
	grouped      bool // GROUP BY, HAVING or an aggregation
	groupBy      []Expr
	groupingSets [][]int // grouping sets over groupBy, nil for plain grouping
	having       Expr
	qualify      Expr // filter after the window functions
	targets      []target
	distinct     bool   // DISTINCT
	distinctOn   []Expr // DISTINCT ON
	order        []SortKey
	gaps         *gapFill // time_bucket_gapfill, or nil
	pinotGaps    *pinotGaps
	aggOwner     *aggOwner // set if subqueries contain aggregates of this SELECT
}

// target is an output expression.
type target struct {
	name   string
	expr   Expr
	hidden bool
}

// valuesBody is VALUES.
type valuesBody struct{ rows [][]Expr }

// setBody is UNION, INTERSECT or EXCEPT.
type setBody struct {
	kind        SetOpKind
	all         bool
	left, right *query
}

func (*selectBody) isBody() {}
func (*valuesBody) isBody() {}
func (*setBody) isBody()    {}

// cteDef is a common table expression.
type cteDef struct {
	name         string
	cols         []outputColumn
	query        *query // for a recursive CTE, the non-recursive term
	step         *query
	recursive    bool
	all          bool
	materialized bool // MATERIALIZED was written
	refs         int
	periodScans  int // its temporal scans that are not AS OF one valid time
}

// fromItem is a part of FROM.
type fromItem interface{ isFrom() }

// relItem is one relation.
type relItem struct{ rel *relation }

// joinItem is an explicit JOIN.
type joinItem struct {
	kind        JoinKind
	left, right fromItem
	on          []Expr
	asof        bool           // ASOF JOIN; kind is JoinInner or JoinLeft
	sequenced   bool           // SEQUENCED JOIN, likewise
	tolerance   *sql.TimePoint // of an ASOF JOIN, nil for none
	keepOuter   bool           // the LEFT JOIN must not be reduced, because a predicate has to see all left rows
}

// fromGroup is the cross product of its items, filtered by predicates.
type fromGroup struct {
	items []fromItem
	where []Expr
}

func (*relItem) isFrom()   {}
func (*joinItem) isFrom()  {}
func (*fromGroup) isFrom() {}

// visibleCols returns the columns that are not hidden.
func (q *query) visibleCols() []outputColumn {
	for i, c := range q.cols {
		if c.hidden {
			return q.cols[:i]
		}
	}
	return q.cols
}
