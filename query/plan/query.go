package plan

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/sql"
)

// query is a bound query: a SELECT, VALUES or set operation with what stands
// around it. It is changed in place while it is rewritten, then planned.
type query struct {
	body          body
	cols          []queryCol
	order         []setKey // of a set operation or VALUES; a SELECT has its own
	limit, offset Expr
	ctes          []*cteDef
	// barrier tells that it has a policy, before which nothing must happen that can fail; fenced
	// that no operator must be moved into its plan either. See shield.go.
	barrier, fenced bool
}

// queryCol is an output column. A record column has its fields in hidden
// columns from record.first on.
type queryCol struct {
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

// body is the inner part of a query.
type body interface{ isBody() }

// selectBody is a SELECT.
type selectBody struct {
	from    *fromGroup
	grouped bool // GROUP BY, HAVING or an aggregation
	groupBy []Expr
	sets    [][]int // grouping sets over groupBy, nil for plain grouping
	having  Expr
	qualify Expr // of the rows that window functions gave
	targets []target
	unique  bool   // DISTINCT
	on      []Expr // DISTINCT ON
	order   []SortKey
	gaps    *gapFill // buckets without rows are given, too
	filled  *pinotGaps
	lends   *lender // subqueries have aggregations of this SELECT; nil: none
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
	cols         []queryCol
	query        *query // the base of a recursive one
	step         *query
	recursive    bool
	all          bool
	materialized bool // MATERIALIZED was written
	refs         int
	periodScans  int        // its share of binder.periodScans
	node         *CTE       // once planned
	link         *outerLink // the surroundings in which it was planned
	inStep       bool       // step is being planned
}

// fromItem is a part of FROM.
type fromItem interface{ isFrom() }

// relItem is one relation.
type relItem struct{ rel *relation }

// joinItem is a join that is written as one.
type joinItem struct {
	kind        JoinKind
	left, right fromItem
	on          []Expr
	asof        bool           // ASOF JOIN; kind is JoinInner or JoinLeft
	sequenced   bool           // SEQUENCED JOIN, likewise
	tolerance   *sql.TimePoint // of an ASOF JOIN, nil for none
	whole       bool           // a LEFT JOIN that must not become an inner one: conditions look at all rows of its left side
}

// fromGroup is an inner product of items with conditions on it.
type fromGroup struct {
	items []fromItem
	where []Expr
}

func (*relItem) isFrom()   {}
func (*joinItem) isFrom()  {}
func (*fromGroup) isFrom() {}

// visibleCols returns the columns that are not hidden.
func (q *query) visibleCols() []queryCol {
	for i, c := range q.cols {
		if c.hidden {
			return q.cols[:i]
		}
	}
	return q.cols
}
