package segment

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// StarTreeIndexed is implemented by segments that may have star-trees. Consuming segments have none.
type StarTreeIndexed interface {
	// StarTrees returns the trees in the order of the table's config. They are
	// not opened yet.
	StarTrees() []StarTree
}

// StarTree is an index of pre-aggregated metrics over combinations of dimensions. It is safe for
// concurrent use and valid as long as its segment.
type StarTree interface {
	// Meta describes the tree; read-only.
	Meta() *StarTreeMeta
	// Records opens the tree. It returns ErrCorrupt if a buffer of the tree or of a dimension
	// column is corrupt.
	Records() (StarTreeRecords, error)
}

// StarTreeMeta describes a star-tree.
type StarTreeMeta struct {
	// Dimensions lists column ids in the order in which the tree splits on them. NoStar[i] is true
	// if dimension i has no star nodes, which aggregate over all values of the dimension.
	Dimensions []uint32
	NoStar     []bool
	// Metrics lists the stored aggregations, sorted by key.
	Metrics []StarTreeMetricMeta
	// MaxLeaf is the number of records up to which a node is not split.
	MaxLeaf uint32
	// Base counts the distinct dimension combinations. Records also includes the aggregated
	// records. Nodes counts the tree nodes.
	Base, Records, Nodes uint32
	// Bytes is the size of all buffers.
	Bytes uint64
}

// Metric returns the position of the metric with that key, -1 if there is none.
func (m *StarTreeMeta) Metric(key string) int {
	for i := range m.Metrics {
		if m.Metrics[i].Key == key {
			return i
		}
	}
	return -1
}

// StarTreeMetricMeta describes one aggregation that a star-tree precomputes.
type StarTreeMetricMeta struct {
	// Key is the canonical form of the aggregation. It is opaque outside the StarTreeCompiler.
	Key string
	// States is the number of columns that store the aggregation's intermediate state.
	States int
}

// StarTreeRecords exposes the records of an open tree as a Segment. It contains only the dimension
// columns, which share ids and dictionaries with the parent segment.
type StarTreeRecords interface {
	Segment
	// State returns column k of the partial aggregation state of metric m. Both indexes start at 0.
	State(m, k int) Column
	// Select appends to dst the sorted, disjoint ranges of records that cover each row matching sel
	// exactly once. It returns false if sel.Limit is exceeded.
	Select(sel *StarTreeSelection, dst []DocRange) ([]DocRange, bool)
}

// DocRange is the half-open range of document ids [From, To).
type DocRange struct{ From, To uint32 }

// StarTreeSelection describes a star-tree traversal.
type StarTreeSelection struct {
	// Dimensions has an entry for each dimension of the tree.
	Dimensions []StarTreeDimension
	// Limit is the maximum number of records to examine; 0 means unlimited.
	Limit int
}

// StarTreeDimension describes how a query uses one dimension. The zero value means unused.
type StarTreeDimension struct {
	// Needed is true if the caller groups or filters the records by this dimension. Star nodes,
	// which aggregate over all values of the dimension, then cannot be used.
	Needed bool
	// Filtered restricts the selection to ids in Set, plus NULL if Nulls is set. It does not imply
	// Needed.
	Filtered bool
	Set      IDSet
	Nulls    bool
}

// StarTreeCompiler compiles the aggregations in a table config. The query engine implements it and
// callers inject it, so that segment builds do not depend on expression evaluation.
type StarTreeCompiler interface {
	CompileStarTreeMetric(t *schema.Table, m *schema.StarTreeMetric) (StarTreeMetric, error)
	CompileStarTreeDimension(t *schema.Table, expression string) (*StarTreeExpression, error)
}

// StarTreeExpression is a compiled dimension that is computed from one column. It is used by one
// goroutine.
type StarTreeExpression struct {
	// Key is the canonical form by which queries find the dimension.
	Key    string
	Column uint32
	Type   schema.Type
	// Eval computes the dimension from values of Column. The result is valid until the next call.
	Eval func(values *column.Vector) (*column.Vector, error)
}

// StarTreeMetric is a compiled aggregation. It is used by one goroutine.
type StarTreeMetric interface {
	// Key is the canonical form by which queries find the metric.
	Key() string
	// Columns returns the ids of the input columns of Args.
	Columns() []uint32
	// Args returns the aggregation's arguments for n rows, given the values of
	// Columns, in that order. They are valid until the next call.
	Args(n int, cols []*column.Vector) ([]*column.Vector, error)
	// StateTypes returns the types of the columns that store the partial aggregation state.
	StateTypes() []schema.Type
	// New returns an empty accumulator.
	New() StarTreeAccumulator
}

// StarTreeAccumulator aggregates input rows, or merges partial aggregation states, into numbered
// star-tree records.
type StarTreeAccumulator interface {
	// Grow extends the accumulator to n records. New records are empty.
	Grow(n int)
	// Update folds row i into record groups[i].
	Update(groups []uint32, n int, args []*column.Vector) error
	// Merge folds state i into record groups[i].
	Merge(groups []uint32, n int, states []*column.Vector) error
	// State appends the states of records from..to-1 to dst.
	State(from, to int, dst []*column.Vector) error
}
