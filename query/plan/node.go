// Package plan defines query plans: operators (Node), scalar expressions (Expr), the fragments that
// brokers send to servers, and the Catalog, Statistics and Options from which plans are built. It
// also has the only code that enumerates the children of operators and expressions.
//
// Terms:
//   - A leaf is a table scan, together with the filters, joins and partial aggregation that are
//     pushed down to the servers.
//   - A stage is the part of a plan between two shuffles, and its ports are its inputs.
//   - An intrinsic is a function that implements SQL syntax, such as an array subscript.
//
// The planning passes are in the subdirectories, and query/compiler runs them in order. query/rel
// and query/exec execute plans. See DESIGN.md.
package plan

import (
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan/optrule"
)

// OutCol describes an output column.
type OutCol struct {
	Name string
	Type schema.Type
	// TableOID and AttNum identify the source table column. They are 0 for expressions.
	TableOID uint32
	AttNum   int16
}

// SameTypes reports whether two lists of columns have the same types.
func SameTypes(a, b []OutCol) bool {
	return slices.EqualFunc(a, b, func(x, y OutCol) bool { return x.Type == y.Type })
}

// Node is a plan operator. All implementations are in this package.
type Node interface {
	Columns() []OutCol
	Inputs() []Node
}

// LeafCol is an input column of a leaf. ID is the stable ID of a table column. For a pseudocolumn,
// such as _seq, _partition or _segment, ID is 0 and Pseudo holds the name.
type LeafCol struct {
	ID     uint32
	Name   string
	Type   schema.Type
	Pseudo string
	// Missing is the column's schema.Field.Missing: its value in segments that lack it.
	Missing string
	// Protected is true if the leaf's filter hides rows, and the column's values in those rows must not
	// influence the query. Its bounds and its dictionary must then not be compared with values that the user
	// can choose, such as the keys of a join or the cutoff of a top-N.
	Protected bool
	// Join, if not 0, means that the column comes from a join instead of the table: it is column
	// number BuildCol of Leaf.Joins[Join-1].Build. ID is then 0.
	Join     uint32
	BuildCol uint32
}

// NewLeafCol returns the leaf column that reads the table column f.
func NewLeafCol(f *schema.Field) LeafCol {
	return LeafCol{ID: f.ID, Name: f.Name, Type: f.Type, Missing: f.Missing}
}

// Leaf is the part of a plan that runs on servers over the segments of one table. All its
// expressions refer to Cols by index.
//
// If Aggregate is false, it returns Output for each row that passes Filter, limited to the first
// Limit rows by OrderBy. With OrderBy it may return more rows, unsorted, because a Sort follows.
// If Aggregate is true, it returns one row per group: the GroupBy values, then the state
// columns of each of Aggs (agg.Spec.StateTypes).
//
// Concurrent executions share a planned leaf, so each run-time rewrite makes a copy. DESIGN.md lists
// the rewrites.
type Leaf struct {
	Table *schema.Table
	// Temporal selects which row versions of a temporal table to read. It is nil for other tables.
	Temporal *Temporal
	// Sample is the TABLESAMPLE clause, or nil.
	Sample *Sample
	Cols   []LeafCol
	Filter Expr // may be nil; must not reference joined columns
	// Joins apply to the rows that pass Filter. After then filters the joined rows, and may
	// reference all columns.
	Joins     []LeafJoin
	After     Expr
	Aggregate bool
	Output    []Expr
	OrderBy   []SortKey
	Limit     int64 // LIMIT plus OFFSET, or -1 for no limit
	// First, if set, allows a leaf without Limit to return only the top rows of each window
	// partition.
	First   *PartitionTopN
	GroupBy []Expr
	Aggs    []AggCall
	Out     []OutCol
	// HasPolicy is true if Filter includes a row policy, or if the leaf reads a masked column. Neither errors nor the
	// order of rows may then reveal hidden values.
	HasPolicy bool

	// The remaining fields are not part of the wire format, so servers must not depend on them.

	// Offline is the OFFLINE table of a hybrid table, whose REALTIME table is Table. See
	// SplitHybrid.
	Offline  *schema.Table
	TableOID uint32
	// AsOf names the snapshot to read, or is "". The broker resolves the name; servers never see
	// it.
	AsOf string
	// Rules are the statement's optimizer rules, for normalizing Filter again at run time.
	Rules    optrule.Config
	OutNames []string
	// ManyGroups is true if the planner expects that merging the servers' groups costs more than another request.
	ManyGroups bool
	// Of is the planned leaf from which this one was derived at run time, or nil.
	Of *Leaf
	// Senders has the stages that send build sides to this leaf, and the stages and leaves below
	// them. It is set only on an execution's own copy, unless a Gather or another leaf lists them.
	Senders Resolved
}

// Planned returns the leaf that the planner created: l itself, or its original (l.Of) if l is a
// copy made at run time.
func (l *Leaf) Planned() *Leaf {
	if l.Of != nil {
		return l.Of
	}
	return l
}

// MergeAgg is the final aggregation. It merges the partial groups of a Leaf, or of another operator
// with the same output, and returns the group columns followed by one column per aggregate. Without
// group columns it returns exactly one row.
//
// GroupingSets, if not nil, lists the indexes of the group columns of each set. The input is
// grouped by all columns and is merged once per set. NumberSets appends a column with the number of
// the row's grouping set.
type MergeAgg struct {
	Input  Node
	Groups int // number of leading group columns
	Aggs   []AggCall

	GroupingSets [][]int
	NumberSets   bool

	// Pushdown is unused with grouping sets, which need all partial groups.
	Pushdown GroupPushdown
	Out      []OutCol
}

// Aggregate groups its input rows and returns the group columns followed by the aggregate results.
// GroupingSets, if not nil, lists the indexes into GroupBy of each set. NumberSets appends a column
// with the number of the row's grouping set.
type Aggregate struct {
	Input        Node
	GroupBy      []Expr
	Aggs         []AggCall
	GroupingSets [][]int
	NumberSets   bool
	// Partial outputs aggregate states instead of results, for a MergeAgg.
	Partial bool
	// MayRepeat lets a partial aggregation return a group several times, if its rows turn out to have
	// too few duplicates to be worth a large hash table.
	MayRepeat bool
	Out       []OutCol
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

// Limit skips Offset rows and returns at most Count rows. Both expressions are evaluated without an
// input row.
type Limit struct {
	Input         Node
	Offset, Count Expr // nil if the clause is absent
}

// Distinct keeps the first row of each group of equal rows; On, when not nil,
// are the DISTINCT ON expressions.
type Distinct struct {
	Input Node
	On    []Expr
	// MayRepeat is like Aggregate.MayRepeat. Another Distinct removes the remaining duplicates.
	MayRepeat bool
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

// Join joins two inputs. LeftKeys[i] = RightKeys[i] are the equi-join keys, each over the columns
// of its own input. Residual is the rest of the predicate, over the columns of Left followed by
// those of Right. If Lateral is set, Right has OuterRefs of depth 1 to the row of Left.
type Join struct {
	Kind                Kind
	Left, Right         Node
	LeftKeys, RightKeys []Expr
	Residual            Expr
	Lateral             bool
	// NullAware gives JoinAnti the semantics of NOT IN: a NULL in a key matches any value. It requires keys, and
	// no Residual.
	NullAware bool
	// Mark makes a JoinAnti return all left rows, with one more column that is true for those that have a match.
	// Only package distribute sets it, and never together with Lateral or BuildLeft.
	Mark bool
	// BuildLeft makes Left the build side of the hash join.
	BuildLeft bool
	// Lookup is the side that is read by key lookup, after the other side. Lookup joins run on the
	// broker.
	Lookup JoinSide
	// Asof makes a JoinInner or JoinLeft an ASOF join. Among the right rows that satisfy the
	// inequality, the nearest one matches, or the last one on a tie.
	Asof *Inequality
	Out  []OutCol
}

// JoinSide is a side of a join, or none.
type JoinSide uint8

// The sides of a join.
const (
	NoSide JoinSide = iota
	LeftSide
	RightSide
)

// Kind is the type of Join.Kind.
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

// VirtualScan reads a virtual table, such as a system catalog. The table may use Filter to skip
// rows, but need not, because the operator applies Filter too.
//
// Out describes all columns of Rel. Need lists the columns that the plan reads, in ascending order;
// nil means all.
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

// CTE is a common table expression that is computed once. A recursive CTE has the form Base UNION
// [ALL] Step, where Step reads the previous iteration through a CTEScan.
type CTE struct {
	Name      string
	Plan      Node // the plan of a non-recursive CTE
	Recursive bool
	All       bool
	Base      Node
	Step      Node
	// Correlated is true if the CTE has outer references, and must be recomputed for each outer
	// row.
	Correlated bool
	Out        []OutCol
	// Original points to the CTE that the planner created. The planner sets it to the CTE itself,
	// so that copies inherit it. Nil also means the CTE itself.
	Original *CTE
}

// Identity returns the same pointer for a CTE and all its copies. A plan may contain several, because
// distribute.AddExchanges does not rewrite correlated subqueries, and they must share one result.
func (c *CTE) Identity() *CTE {
	if c.Original != nil {
		return c.Original
	}
	return c
}

// CTEScan reads a CTE or, inside Step, the rows of the previous iteration. Up counts the subqueries
// and lateral joins between the scan and the query that defines the CTE: depth d in the CTE's plan
// is depth d + Up at the scan.
type CTEScan struct {
	CTE *CTE
	Up  int
	// WorkTable is true for the self-reference in the recursive term of a CTE, which reads the rows
	// of the previous iteration.
	WorkTable bool
	Out       []OutCol
}

// Sample describes a TABLESAMPLE clause.
type Sample struct {
	// Share is the fraction of rows to read, from 0 to 1.
	Share float64
	// Blocks selects whole blocks of rows (SYSTEM) instead of single rows (BERNOULLI).
	Blocks bool
	// Seed makes the sample repeatable. Zero draws a new sample on every run.
	Seed uint64
}

// String formats the clause for EXPLAIN.
func (s *Sample) String() string {
	method := "bernoulli"
	if s.Blocks {
		method = "system"
	}
	out := method + " (" + strconv.FormatFloat(s.Share*100, 'g', -1, 64) + ")"
	if s.Seed != 0 {
		out += " REPEATABLE"
	}
	return out
}

// GapFill adds a row for each time bucket that is missing from a series. An added row has the
// series columns and the time, and NULL elsewhere. The output is ordered by series and time.
type GapFill struct {
	Input Node
	// Times, if set, replaces Input as the source of the default time range, because Input has only some of
	// the series. Its one column has the times of all series.
	Times Node
	// Time is the index of the input column that holds the start of each time bucket.
	Time int
	// Width, Zone and Origin define the buckets; see timefn.NewBuckets. Zone and Origin may be nil.
	Width, Zone, Origin Expr
	// Series lists the columns that identify a series. If it is empty, there is one series.
	Series []int
	// From and To, which is exclusive, bound the time range. If one of them is nil or NULL, the
	// tightest of Bounds on that side takes its place, or else the range of the input.
	From, To Expr
	Bounds   []TimeBound
}

// TimeBound is the predicate "time Op Value", where Op is <, <=, > or >=.
type TimeBound struct {
	Op    string
	Value Expr
}

// Columns implements Node.
func (n *GapFill) Columns() []OutCol { return n.Input.Columns() }

// Inputs implements Node.
func (n *GapFill) Inputs() []Node {
	if n.Times == nil {
		return []Node{n.Input}
	}
	return []Node{n.Input, n.Times}
}

// BarrierOffset is the constant 0 of the OFFSET that the planner places above a security barrier
// subquery. The OFFSET skips no rows, but keeps operators from being pushed into the subquery.
// Pointer identity distinguishes it from a user's OFFSET 0.
var BarrierOffset = &Const{Value: column.IntValue(schema.Int64, 0)}

// ColumnRefs returns references to all output columns of n.
func ColumnRefs(n Node) []Expr {
	cols := n.Columns() // some operators build the list for each call
	out := make([]Expr, len(cols))
	for i, c := range cols {
		Poll()
		out[i] = &ColRef{Index: i, Name: c.Name, Typ: c.Type}
	}
	return out
}

// ColumnRef returns a reference to output column i of n.
func ColumnRef(n Node, i int) *ColRef {
	c := n.Columns()[i]
	return &ColRef{Index: i, Name: c.Name, Typ: c.Type}
}

// MergingCalls returns calls that merge the partial states of aggs, which are at the start of states.
func MergingCalls(aggs []AggCall, states []Expr) []AggCall {
	out := make([]AggCall, len(aggs))
	for i := range aggs {
		n := len(aggs[i].Spec.StateTypes())
		out[i], states = AggCall{Spec: aggs[i].Spec, Args: states[:n:n], Merges: true}, states[n:]
	}
	return out
}

// AsAggregate returns an Aggregate that computes m from the partial groups of input. Unlike m, it can spill grouping sets.
func (m *MergeAgg) AsAggregate(input Node) *Aggregate {
	refs := ColumnRefs(input)
	return &Aggregate{
		Input: input, GroupBy: refs[:m.Groups], Aggs: MergingCalls(m.Aggs, refs[m.Groups:]),
		GroupingSets: m.GroupingSets, NumberSets: m.NumberSets, Out: m.Out,
	}
}

// StateColumns returns the columns that hold the partial states of aggs.
func StateColumns(aggs []AggCall) (out []OutCol) {
	for i := range aggs {
		for _, t := range aggs[i].Spec.StateTypes() {
			out = append(out, OutCol{Type: t})
		}
	}
	return out
}
