// Package plan turns statements into typed plans: it resolves names and types
// (by query/fn and query/agg), rewrites, pushes work down to leaves that run on
// servers, prunes segments, and prints plans. Plans are plain trees; the
// operators that run them are in query/exec.
package plan

import (
	"context"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/fn"
)

// OutCol describes an output column.
type OutCol struct {
	Name string
	Type schema.Type
	// TableOID and AttNum name the table column behind it, 0 for expressions.
	TableOID uint32
	AttNum   int16
}

// Node is an operator of the broker's part of a plan. The set of
// implementations is closed: the types of this file.
type Node interface {
	Columns() []OutCol
	Inputs() []Node
}

// LeafCol is an input column of a leaf: a column of the table by stable id.
// ID 0 with a Pseudo name is a pseudo column (_seq, _partition, _segment, …).
type LeafCol struct {
	ID     uint32
	Name   string
	Type   schema.Type
	Pseudo string
	// Join, when not 0, tells that the column is column BuildCol of
	// Leaf.Joins[Join-1].Build; ID is 0 then.
	Join     uint32
	BuildCol uint32
}

// Leaf is the part of a plan that runs on servers over the segments of one
// table. Expressions refer to Columns by index.
//
// With Aggregate false it returns rows: Output per row that passes Filter,
// cut to the first Limit rows by OrderBy (a key's Expr refers to Columns, like
// Output). With Aggregate true it returns one row per group: the GroupBy
// values, then for each of Aggs its state columns (agg.Spec.StateTypes).
type Leaf struct {
	Table *schema.Table
	// Offline is set for a hybrid table: its OFFLINE half, while Table is the REALTIME
	// one. Such a leaf runs as Halves.
	Offline  *schema.Table
	TableOID uint32
	// AsOf, when not "", names the snapshot that the table is read as of. Servers are told what
	// that means, not the name.
	AsOf string
	// Temporal is not nil for a temporal table: which of its states are read.
	Temporal *Temporal
	// Sample, when not nil, tells that only a part of the rows is read.
	Sample *Sample
	Cols   []LeafCol
	Filter Expr // nil: all rows; over the table's own columns
	// shielded tells that a policy leaves rows out, which errors of the filter must not tell of.
	shielded bool
	// rules are those of the statement, for NormalizeFilter.
	rules ruleConfig
	// Joins and After, a condition over all columns, apply to what passes Filter.
	Joins     []LeafJoin
	After     Expr
	Aggregate bool
	Output    []Expr
	OutNames  []string
	OrderBy   []SortKey
	Limit     int64 // -1: no limit; includes OFFSET
	// First, when not nil, tells which rows are needed, if there is no Limit. It is a
	// permission to leave the others out.
	First   *LeafFirst
	GroupBy []Expr
	Aggs    []AggCall
	Out     []OutCol
	// Of is the leaf of the plan that this one was made of to run it, nil for that
	// itself.
	Of *Leaf
}

// Planned returns the leaf as the plan has it.
func (l *Leaf) Planned() *Leaf {
	if l.Of != nil {
		return l.Of
	}
	return l
}

// MergeAgg merges the partial groups of a Leaf (or of anything with that
// output) and finishes them: group columns, then one column per aggregation.
// Without group columns it returns exactly one row.
//
// GroupingSets, when not nil, lists the indexes of the group columns of each
// set: the partial groups, which are by all of the columns, are merged for each
// of them. NumberSets adds a last column with the number of the row's set.
type MergeAgg struct {
	Input  Node
	Groups int // number of leading group columns
	Aggs   []AggCall

	GroupingSets [][]int
	NumberSets   bool

	// Wanted is empty with grouping sets: their groups are made of others.
	Wanted Wanted
	Out    []OutCol
}

// Aggregate aggregates rows at the broker: group columns, then results.
// GroupingSets, when not nil, lists the indexes into GroupBy of each set;
// NumberSets adds a last column with the number of the row's set.
type Aggregate struct {
	Input        Node
	GroupBy      []Expr
	Aggs         []AggCall
	GroupingSets [][]int
	NumberSets   bool
	// Partial has the states of the aggregations in the place of results, for a MergeAgg.
	Partial bool
	Out     []OutCol
}

// Filter keeps the rows for which Cond is true.
type Filter struct {
	Input Node
	Cond  Expr
}

// Project computes expressions per row. An expression may be a call of a
// set-returning function (Fn.Set): rows are then multiplied as in PostgreSQL.
type Project struct {
	Input Node
	Exprs []Expr
	Out   []OutCol
}

// Sort orders all rows; with Limit >= 0 only the first Limit are kept.
type Sort struct {
	Input Node
	Keys  []SortKey
	Limit int64
}

// Limit skips Offset rows and passes Count (-1: all). The expressions are
// constants after parameters are bound.
type Limit struct {
	Input         Node
	Offset, Count Expr // nil: none
}

// Distinct keeps the first row of each group of equal rows; On, when not nil,
// are the DISTINCT ON expressions.
type Distinct struct {
	Input Node
	On    []Expr
}

// JoinKind is the kind of a join.
type JoinKind uint8

// The kinds of joins.
const (
	JoinInner JoinKind = iota
	JoinLeft
	JoinRight
	JoinFull
	JoinCross
	JoinSemi
	JoinAnti
)

// Join joins two inputs; On refers to the columns of Left followed by those of
// Right. LeftKeys[i] = RightKeys[i] are its equalities, found by the planner,
// over the columns of one side each; Residual is what remains of On. Lateral
// tells that Right holds OuterRefs (Depth 1) to the row of Left.
type Join struct {
	Kind                Kind
	Left, Right         Node
	LeftKeys, RightKeys []Expr
	Residual            Expr
	Lateral             bool
	// NullAware makes JoinAnti mean NOT IN, as in LeafJoin; it needs keys. A condition
	// that connects the subquery with its query is better a key of a plain JoinAnti,
	// with (x = y) IS NOT FALSE as Residual.
	NullAware bool
	// BuildLeft tells that the broker had better keep Left in memory than Right.
	BuildLeft bool
	// Ask is the side that finds rows by their keys: the other one is read first. Such joins
	// are the broker's.
	Ask JoinSide
	// Asof, for JoinInner and JoinLeft, keeps of the rows of Right that fulfil it the
	// one with the value nearest to that of Left, the last of several. There is no
	// Residual then.
	Asof *Inequality
	Out  []OutCol
}

// JoinSide is a side of a join, or none.
type JoinSide uint8

// The sides.
const (
	NoSide JoinSide = iota
	LeftSide
	RightSide
)

// Kind is short for JoinKind in Join.
type Kind = JoinKind

// SetOpKind is UNION, INTERSECT or EXCEPT.
type SetOpKind uint8

// The set operations.
const (
	SetUnion SetOpKind = iota
	SetIntersect
	SetExcept
)

// SetOp combines inputs with the same column types.
type SetOp struct {
	Kind        SetOpKind
	All         bool
	Left, Right Node
	Out         []OutCol
}

// Values is a list of rows of expressions (no input columns).
type Values struct {
	Rows [][]Expr
	Out  []OutCol
}

// VirtualScan reads a virtual table (catalog, system schema). Filter may use
// its columns; a relation may use it to do less work but need not: the
// operator applies it too.
//
// Out describes all columns of Rel; Need lists those that the plan reads (nil
// means all), in rising order.
type VirtualScan struct {
	Rel    *Virtual
	Filter Expr
	Need   []int
	Out    []OutCol
}

// FunctionScan calls a set-returning (or scalar) function in FROM.
type FunctionScan struct {
	Call       *Call
	Ordinality bool
	Out        []OutCol
}

// CTE is a common table expression, computed once. A recursive one is
// Base UNION [ALL] Step, where Step reads it by a CTEScan.
type CTE struct {
	Name      string
	Plan      Node // not recursive
	Recursive bool
	All       bool
	Base      Node
	Step      Node
	// Correlated tells that the plan holds OuterRefs to rows around the query
	// that defines the CTE: it is computed again for each of them.
	Correlated bool
	Out        []OutCol
	// original is the CTE as it was planned, which copies inherit. Nil means the CTE itself.
	original *CTE
}

// Identity returns the same pointer for a CTE and all its copies. A plan may contain several, because
// Distribute does not rewrite subqueries, and they must share one result.
func (c *CTE) Identity() *CTE {
	if c.original != nil {
		return c.original
	}
	return c
}

// CTEScan reads a CTE (inside Step: the rows of the previous round). Up counts
// the subqueries and lateral joins between the scan and the query that defines
// the CTE: OuterRefs of the CTE's plan with Depth d mean the row that OuterRefs
// beside the scan reach with Depth d + Up.
type CTEScan struct {
	CTE *CTE
	Up  int
	// WorkTable is true for a scan inside the CTE's own Step.
	WorkTable bool
	Out       []OutCol
}

// Virtual is a table whose rows are made on request by the broker.
type Virtual struct {
	Schema string
	Name   string
	OID    uint32
	Cols   []OutCol
	// Scan returns the rows; need lists the wanted columns (the others may be
	// empty NULL vectors). The result has all columns.
	Scan func(ctx *fn.Context, need []int) (*column.Batch, error)
	// Batches, when not nil, takes the place of Scan for rows that come in several batches:
	// it returns what gives the next one, nil at the end. It may return nil: then Scan has all.
	Batches func(ctx *fn.Context, need []int) func() (*column.Batch, error)
	// Where, when not nil, takes the place of both for rows of which it may leave out some that fail a filter (nil for none).
	Where func(ctx *fn.Context, need []int, filter Expr) (func() (*column.Batch, error), error)
	// Numbered tells that rows have _segment and _row behind Cols, which * leaves out.
	Numbered bool
	// Replacing tells that rows have xmax behind Cols, which * leaves out.
	Replacing bool
	// Find returns the rows that have one of the keys in a column, where it can find them,
	// perhaps with others; nil means that it cannot. Find itself may be nil. need is as for Scan.
	Find func(ctx *fn.Context, need []int, col int, keys *column.Vector) (*column.Batch, error)
	// Keys lists the texts by which Find finds rows in a column, so that conditions can pick
	// some of them; nil where there is no such list. It goes with Find.
	Keys func(col int) *column.Vector
	// Finds tells by which columns Find finds rows; it goes with Find.
	Finds func(col int) bool
	// Rows is about how many there are, Distinct how many values a column has; they go with
	// Find.
	Rows     func() int
	Distinct func(col int) int
}

// Relation is what a name in FROM means: a stored table or a virtual one.
type Relation struct {
	Table   *schema.Table
	Offline *schema.Table // as in Leaf
	OID     uint32
	RowType uint32 // object id of the type of its rows, 0 if that has none
	Virtual *Virtual
	View    *View
	// Schema is the one that an unqualified name was found in, "" for public.
	Schema string
	// Columns, when not nil, are those of Table that a definition knows, under the names
	// that they had when it was written.
	Columns []KnownColumn
	// Name is what columns are qualified by where that is not the name of Table.
	Name string
	// Of, when not nil, is the table whose rows Virtual has, with its columns in their order.
	Of *schema.Table
	// Refused, when not nil, is why nobody can read the relation at present.
	Refused error
}

// KnownColumn is a column of a table under a name that it had once.
type KnownColumn struct {
	ID   uint32
	Name string
}

// Catalog resolves names for the planner. It is implemented by the broker.
type Catalog interface {
	// Relation resolves a table name; schemaName is "" for an unqualified
	// one, quoted tells how name was written (DESIGN: exact, lower case, then
	// the only case-insensitive match). It returns (nil, nil) when there is
	// none.
	Relation(ctx context.Context, schemaName, name string, quoted bool) (*Relation, error)
	// RelationNames lists known names, for "did you mean".
	RelationNames() []string
	// Functions returns the user-defined functions with a name; schemaName is "" for an
	// unqualified one.
	Functions(schemaName, name string) []*Function
}
