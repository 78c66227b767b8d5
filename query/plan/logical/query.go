// Package logical defines the bound query tree, and the analyses that several passes share. Package
// sqlbind builds the tree, package rewrite modifies it in place, and package physical converts it
// to operators. Columns are identified by their relation, not by position, so expressions can move
// between queries without renumbering.
package logical

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
)

// Query is a bound SELECT, VALUES or set operation, with its WITH, ORDER BY and LIMIT clauses.
// Rewrites modify it in place.
type Query struct {
	Body          Body
	Cols          []OutputColumn
	Order         []SetKey // ORDER BY of a set operation or VALUES; a SELECT keeps its ORDER BY in Body
	Limit, Offset plan.Expr
	CTEs          []*CTEDef
	// Barrier marks the query as a security barrier, into which only leakproof predicates may be
	// pushed. Fenced additionally prevents physical operators from being pushed into the query's
	// plan. See package rls.
	Barrier, Fenced bool
}

// OutputColumn is an output column of a query. The fields of a record column are stored in
// consecutive hidden columns, starting at index Record.first.
type OutputColumn struct {
	Name   string
	Typ    schema.Type
	hidden bool
	Record *recordInfo
	// Undeclared is the result of HasUndeclaredModifier for the column.
	Undeclared bool
}

// HasUndeclaredModifier reports whether the type of e has a length or scale only because an aggregate or
// a window function keeps the representation of its argument. In PostgreSQL, max of a numeric(5,2) is a
// plain numeric, so a table that is created from it must not round the values that are inserted later.
//
// The result is false for character(n) and bit(n), because a column cannot have these types without a length.
func HasUndeclaredModifier(e plan.Expr) (found bool) {
	if id := e.Type().ID; id == schema.TypeChar || id == schema.TypeBit {
		return false
	}
	plan.Walk(e, func(x plan.Expr) bool {
		if x.Type().Typmod() < 0 {
			return false
		}
		switch x := x.(type) {
		case *plan.Cast:
			return false
		case *AggExpr, *OuterAgg, *WindowExpr:
			found = true
		case *ColumnVar:
			found = found || x.Rel.Cols[x.Col].undeclared
		case *SubqueryExpr:
			found = found || x.Query.Cols[0].Undeclared
		}
		return !found
	})
	return found
}

// SetKey is an ORDER BY item of a set operation or VALUES list. Col is the index of an output
// column.
type SetKey struct {
	Col              int
	Desc, NullsFirst bool
}

// Body is a *SelectBody, a *ValuesBody or a *SetBody.
type Body interface{ isBody() }

// SelectBody holds the bound clauses of a SELECT.
type SelectBody struct {
	From         *FromGroup
	Grouped      bool // GROUP BY, HAVING or an aggregation
	GroupBy      []plan.Expr
	GroupingSets [][]int // grouping sets over GroupBy, nil for plain grouping
	Having       plan.Expr
	Qualify      plan.Expr // filter after the window functions
	Targets      []Target
	Distinct     bool        // DISTINCT
	DistinctOn   []plan.Expr // DISTINCT ON
	Order        []plan.SortKey
	Gaps         *GapFill // time_bucket_gapfill, or nil
	PinotGaps    *PinotGaps
	AggOwner     *aggOwner // set if subqueries contain aggregates of this SELECT
}

// Target is an output expression.
type Target struct {
	Name   string
	Expr   plan.Expr
	Hidden bool
}

// ValuesBody is a bound VALUES list.
type ValuesBody struct{ Rows [][]plan.Expr }

// SetBody is UNION, INTERSECT or EXCEPT.
type SetBody struct {
	Kind        plan.SetOpKind
	All         bool
	Left, Right *Query
}

func (*SelectBody) isBody() {}
func (*ValuesBody) isBody() {}
func (*SetBody) isBody()    {}

// CTEDef is a common table expression.
type CTEDef struct {
	Name         string
	Cols         []OutputColumn
	Query        *Query // for a recursive CTE, the non-recursive term
	Step         *Query
	Recursive    bool
	All          bool
	Materialized bool // declared AS MATERIALIZED
	Refs         int
	// PeriodScans counts the scans in the CTE that read a temporal table over a range of valid
	// time, rather than AS OF a single point.
	PeriodScans int
}

// FromItem is a part of FROM.
type FromItem interface{ isFrom() }

// RelItem is one relation.
type RelItem struct{ Rel *Relation }

// JoinItem is an explicit JOIN.
type JoinItem struct {
	Kind        plan.JoinKind
	Left, Right FromItem
	On          []plan.Expr
	Asof        bool           // ASOF JOIN; Kind is JoinInner or JoinLeft
	Sequenced   bool           // SEQUENCED JOIN: valid-time periods must overlap
	Tolerance   *sql.TimePoint // TOLERANCE of an ASOF JOIN, or nil
	// KeepOuter prevents a LEFT JOIN from being simplified to an inner join, because a predicate
	// above it has to be evaluated for all left rows.
	KeepOuter bool
	// Periods and Pieces are temporary state of a SEQUENCED LEFT JOIN, set only while its query is
	// being bound. Periods holds the valid-time start and end of the left input, then of the right
	// input. Pieces is the relation that will replace the join.
	Periods []plan.Expr
	Pieces  *Relation
}

// FromGroup is the cross product of its items, filtered by predicates.
type FromGroup struct {
	Items []FromItem
	Where []plan.Expr
}

func (*RelItem) isFrom()   {}
func (*JoinItem) isFrom()  {}
func (*FromGroup) isFrom() {}

// VisibleCols returns the columns that are not hidden.
func (q *Query) VisibleCols() []OutputColumn {
	for i, c := range q.Cols {
		if c.hidden {
			return q.Cols[:i]
		}
	}
	return q.Cols
}

// SelectAll returns a query that reads all columns of the CTE.
func (c *CTEDef) SelectAll() *Query {
	c.Refs++
	rel := &Relation{Name: c.Name, CTE: c}
	rel.AddColumns(c.Cols)
	return SelectFrom(rel, c.Cols)
}

// SelectFrom returns SELECT * FROM rel, where rel has the given columns.
func SelectFrom(rel *Relation, cols []OutputColumn) *Query {
	body := &SelectBody{From: &FromGroup{Items: []FromItem{&RelItem{Rel: rel}}}}
	for i, c := range cols {
		v := &ColumnVar{Rel: rel, Col: i, Typ: c.Typ, Loc: -1}
		body.Targets = append(body.Targets, Target{Name: c.Name, Expr: v, Hidden: c.hidden})
	}
	return &Query{Body: body, Cols: slices.Clone(cols)}
}

// GapFill describes a GROUP BY time_bucket_gapfill(…), which adds output rows for empty time
// buckets.
type GapFill struct {
	Group  int              // index of the time_bucket_gapfill call in the GROUP BY list
	Zoned  bool             // the call has a time zone
	Bounds []plan.TimeBound // the comparisons of the time with constants in WHERE
}

// PinotGaps describes a call of Pinot's GAPFILL(time, format, start, end, granularity, FILL(column,
// mode)…, TIMESERIESON(column…)) in a select list. It adds a row for each time bucket that is
// missing from a series, and drops the rows outside the range from start to end.
type PinotGaps struct {
	// Exprs holds the time expression, its bucket start in milliseconds, the series columns, and
	// the FILL_PREVIOUS_VALUE columns, in that order.
	Exprs    []plan.Expr
	Series   int
	From, To plan.Expr // time range to fill, in Unix milliseconds
	Step     int64
	// Back converts a bucket start in milliseconds, referenced as MillisColumn, back to the format
	// of the time expression.
	Back plan.Expr
	Loc  int
}

// MillisColumn stands for the start of a time bucket, in milliseconds, inside PinotGaps.Back. It is
// a placeholder because the index of the real column is not known until physical planning.
var MillisColumn = &plan.ColRef{Typ: schema.Int64}

// RewriteOutput applies f to all expressions above the aggregation, including HAVING.
func (b *SelectBody) RewriteOutput(f func(plan.Expr) plan.Expr) {
	b.Targets, b.Order = slices.Clone(b.Targets), slices.Clone(b.Order)
	for i := range b.Targets {
		b.Targets[i].Expr = f(b.Targets[i].Expr)
	}
	for i := range b.Order {
		b.Order[i].Expr = f(b.Order[i].Expr)
	}
	b.DistinctOn, _ = plan.RewriteList(b.DistinctOn, f)
	b.Having, b.Qualify = f(b.Having), f(b.Qualify)
}

// Aggregates lists the distinct aggregations of a SELECT.
func (b *SelectBody) Aggregates() []*AggExpr {
	var out []*AggExpr
	var seen []plan.Expr
	var index ExprIndex
	add := func(a *AggExpr) {
		if index.Find(seen, a) < 0 {
			out, seen = append(out, a), append(seen, a)
		}
	}
	note := func(e plan.Expr) {
		plan.Walk(e, func(x plan.Expr) bool {
			switch x := x.(type) {
			case *AggExpr:
				add(x)
				return false
			case *SubqueryExpr:
				b.eachOuterAgg(x, add)
			}
			return true
		})
	}
	b.EachOutput(note)
	if b.Having != nil {
		note(b.Having)
	}
	return out
}

// EachOutput calls f for the expressions of the select list, ORDER BY, DISTINCT ON and QUALIFY.
func (b *SelectBody) EachOutput(f func(plan.Expr)) {
	for _, t := range b.Targets {
		f(t.Expr)
	}
	for _, k := range b.Order {
		f(k.Expr)
	}
	for _, e := range b.DistinctOn {
		f(e)
	}
	if b.Qualify != nil {
		f(b.Qualify)
	}
}
