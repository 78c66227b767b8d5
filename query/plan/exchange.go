package plan

import (
	"io"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/internal/schema"
)

// Gather runs its input on several servers, each over one partition, and returns their rows in any
// order unless Ordered is set. Every path below it leads to a Redistribute, or to Values that each
// server computes.
type Gather struct {
	Input Node
	// Ordered returns the rows of one server after those of another, in the order of their ranges. Input
	// is then a Sort of rows that were redistributed by Range.
	Ordered bool
}

// MaxBufferedRowBytes is how much of the result of a Gather or a Leaf the broker holds back, so that it can
// discard these rows and retry if a server fails.
const MaxBufferedRowBytes = 2 << 20

// Redistribute sends its input to the servers that run the stage above it, which extends to the
// next Redistribute or Gather. The input is a Leaf, a Scatter, another stage, or a CTEScan. The plan of that
// CTE is a stage, which runs once for the Gather and sends its rows to each of its scans. A Redistribute can
// also be the build side of a LeafJoin, or the input of a Materialize in a stage.
type Redistribute struct {
	Input Node // produces the rows to shuffle; nil in the plan sent to a receiving server
	Mode  ExchangeMode
	// Keys are the partitioning keys of a Shuffle. For Range, the only key is a number below Ranges.
	Keys   []Expr
	Ranges int
	// Heavy, if set, exempts some keys from a Shuffle.
	Heavy *HeavyKeys
	// SampleKeys are the sort keys of a KeySample.
	SampleKeys []SortKey
	// Receivers is the number of servers among which it pays to divide the rows, even if fewer servers have them.
	// It is 0 if that never pays. Only the broker knows it.
	Receivers int
	// Port is the zero-based index of this input in its stage.
	Port int
	// FinalPort, if not 0, is a second input for the groups that servers have already finalized. It is set
	// between an aggregating Leaf and its MergeAgg, and follows the stage's other ports.
	FinalPort int
	Out       []OutCol
}

// Scatter is the opposite of a Gather: the broker runs Input to its end, and divides the rows among the
// servers. It occurs only as the input of a Redistribute.
type Scatter struct{ Input Node }

// EncodedRows returns a batch that batchcodec has encoded. It is the root of the stage that passes one part
// of a Scatter on to its receivers.
type EncodedRows struct {
	Data []byte
	Out  []OutCol
}

// Resolved maps the parts of an exchange to the copies that are sent to servers, in which the broker has
// evaluated subqueries and build sides.
type Resolved struct {
	Leaves map[*Leaf]*Leaf
	Stages map[Node]Node // by root; a stage without an entry is sent as it is
	// Scatters has the rows of each Scatter, in parts that are the Data of an EncodedRows.
	Scatters map[*Scatter][]*io.SectionReader
	// StatesOnly forbids servers to finalize the groups of these leaves.
	StatesOnly bool
}

// HeavyKeys lists the join keys that are so frequent that they would overload their servers. The input in
// which they are frequent spreads their rows over all servers, and the other input copies its rows with
// these keys to every server (Xu et al., "Handling Data Skew in Parallel Joins in Shared-Nothing
// Systems", 2008).
//
// INVARIANT: both inputs have the same Hashes. Which keys these are does not affect the result.
type HeavyKeys struct {
	Hashes []uint64 // from kernel.StableHashRows
	Copy   bool
}

// ExchangeMode determines which servers receive a row.
type ExchangeMode uint8

// The modes of a Redistribute.
const (
	Shuffle   ExchangeMode = iota // rows with equal keys reach the same server
	Broadcast                     // every server receives every row
	Local                         // the rows stay on the server that produces them
	Range                         // each server receives consecutive ranges of a RangePartition
	KeySample                     // every server receives a sample of the sort keys, with KeySampleColumns
	Single                        // one server receives all rows; it is the same one for all inputs of a stage
)

// IsBroadcast reports whether all servers receive the same rows.
func (n *Redistribute) IsBroadcast() bool { return n.Mode == Broadcast || n.Mode == KeySample }

// Source returns the Leaf, the Scatter or the root of the stage that sends the rows.
func (n *Redistribute) Source() Node {
	if s, ok := n.Input.(*CTEScan); ok {
		return s.CTE.Plan
	}
	return n.Input
}

// KeySampleRows is the largest number of rows that one sender contributes to a KeySample.
const KeySampleRows = 2048

// KeySampleColumns returns the columns of a KeySample: a prefix of a row's byte-comparable sort key,
// and the number of rows that it stands for.
func KeySampleColumns() []OutCol {
	return []OutCol{{Name: "sort key", Type: schema.Bytea}, {Name: "weight", Type: schema.Int64}}
}

// RangePartition divides the order of Keys into ranges with about equally many rows, and appends the
// zero-based number of its range to each row of Input. Rows with equal keys get the same number.
//
// INVARIANT: all servers read the same Sample, a KeySample, so they agree on the bounds. Its quality
// affects only the sizes of the ranges.
type RangePartition struct {
	Input, Sample Node
	Keys          []SortKey
	Ranges        int
}

// Columns implements Node.
func (n *RangePartition) Columns() []OutCol {
	return append(slices.Clip(n.Input.Columns()), OutCol{Name: "range", Type: schema.Int32})
}

// Inputs implements Node.
func (n *RangePartition) Inputs() []Node { return []Node{n.Input, n.Sample} }

// Columns implements Node.
func (n *Gather) Columns() []OutCol { return n.Input.Columns() }

// Columns implements Node.
func (n *Redistribute) Columns() []OutCol { return n.Out }

// Columns implements Node.
func (n *Scatter) Columns() []OutCol { return n.Input.Columns() }

// Columns implements Node.
func (n *EncodedRows) Columns() []OutCol { return n.Out }

// Inputs implements Node.
func (n *Scatter) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *EncodedRows) Inputs() []Node { return nil }

// Inputs implements Node.
func (n *Gather) Inputs() []Node { return []Node{n.Input} }

// Inputs implements Node.
func (n *Redistribute) Inputs() []Node {
	if n.Input == nil {
		return nil
	}
	return []Node{n.Input}
}

// Ports returns the Redistribute nodes that feed the stage rooted at n, ordered by their Port
// field: the inputs of its operators, and then those of their subqueries. A stage is the part of a plan
// between two shuffles.
func Ports(n Node) []*Redistribute {
	var inputs, subqueries []*Redistribute
	for _, op := range Operators(n) {
		if r, ok := op.(*Redistribute); ok {
			inputs = append(inputs, r)
			continue
		}
		for _, sub := range Subplans(op) {
			subqueries = append(subqueries, Ports(sub)...)
		}
	}
	return append(inputs, subqueries...)
}

// Operators lists the operators of the stage rooted at n in preorder, down to and including the
// Redistribute nodes that feed it. Broker and server rely on getting the same order.
func Operators(n Node) []Node {
	out := []Node{n}
	if _, ok := n.(*Redistribute); ok {
		return out
	}
	for _, in := range n.Inputs() {
		out = append(out, Operators(in)...)
	}
	return out
}

// TablesBelow returns the ids of the tables that are read below an operator.
func TablesBelow(n Node) []uint32 {
	ids := map[uint32]bool{}
	EachLeaf(n, map[*CTE]bool{}, func(l *Leaf) {
		ids[l.Table.ID] = true
		if l.Offline != nil {
			ids[l.Offline.ID] = true
		}
	})
	return slices.Sorted(maps.Keys(ids))
}

// ColumnOf traces e, an expression over the leaf's output, to a column of the scanned table. e must
// be that column itself, or a build-side column that an inner join equates with it. Otherwise
// ColumnOf returns nil.
func (l *Leaf) ColumnOf(e Expr) *LeafCol {
	c, ok := e.(*ColRef)
	if !ok {
		return nil
	}
	out := l.Output
	if l.Aggregate {
		out = l.GroupBy
	}
	if c.Index >= len(out) {
		return nil
	}
	if i := l.scannedColumn(out[c.Index]); i >= 0 {
		return &l.Cols[i]
	}
	return nil
}

// scannedColumn traces e, an expression over l.Cols, to a column of the scanned table, as ColumnOf
// does. It returns the column's index in l.Cols, or -1.
func (l *Leaf) scannedColumn(e Expr) int {
	c, ok := e.(*ColRef)
	if !ok {
		return -1
	}
	col := &l.Cols[c.Index]
	if col.Join == 0 {
		if col.ID == 0 {
			return -1
		}
		return c.Index
	}
	j := &l.Joins[col.Join-1]
	if j.Kind != JoinInner {
		// Only an inner join guarantees that the build-side key equals the scanned table's key. In
		// the unmatched rows of a left join, the build-side key is NULL.
		return -1
	}
	for i, k := range j.Keys {
		own, ok := k.(*ColRef)
		if ok && j.BuildKeys[i] == int(col.BuildCol) && own.Typ == c.Typ && l.Cols[own.Index].ID != 0 {
			return own.Index
		}
	}
	return -1
}

// HasCollectingLeaf reports whether a leaf below n has an aggregate that collects its values, such as a
// percentile. A leaf cannot spill them, so the plan must be able to start over in another form.
func HasCollectingLeaf(n Node) (found bool) {
	EachLeaf(n, map[*CTE]bool{}, func(l *Leaf) {
		found = found || slices.ContainsFunc(l.Aggs, func(c AggCall) bool { return c.Params == nil && c.Spec.CollectsValues() })
	})
	return found
}
