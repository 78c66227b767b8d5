// Package setop implements the hash-based operator for INTERSECT and EXCEPT, which can spill to
// disk. Package rel creates it for plan.SetOp nodes, and implements UNION itself.
package setop

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

// New returns the operator for n, an INTERSECT or EXCEPT.
func New(q *flow.Runtime, n *plan.SetOp, left, right flow.Operator) flow.Operator {
	return &intersect{q: q, left: left, right: right, types: flow.TypesOf(n.Out), except: n.Kind == plan.SetExcept, all: n.All}
}

const (
	// readAheadKeys is the number of hash table keys at which the operator starts to read ahead in
	// the left input.
	readAheadKeys = 1 << 15
	// The operator buffers at most readAheadRatio left rows per key in its hash table, and at most
	// maxReadAheadRows in total.
	readAheadRatio   = 4
	maxReadAheadRows = 1 << 20
)

// intersect implements INTERSECT and EXCEPT by counting right rows in a hash table and probing it
// with left rows. Under memory pressure, rows of either side that are not in the table spill to
// hash partitions.
//
// If the table grows large, the operator also starts to buffer the left input. If the left input
// ends before the right one, its rows are inserted into the table, and the remaining right rows are
// only looked up. The size of the table is then proportional to the smaller input.
type intersect struct {
	q           *flow.Runtime
	left, right flow.Operator
	types       []schema.Type
	except, all bool

	table *kernel.RowTable
	// count[k] is how often the row with hash table ID k occurs in the right input. With ALL, each
	// matching left row decrements it.
	count []int64
	// seen[k] is true once the row with ID k has been emitted. It is unused with ALL.
	seen []bool
	held int64
	ids  []uint32
	pos  []uint32
	g    flow.Gatherer

	ahead      flow.BatchAccumulator // left rows that were read during the build
	aheadDone  int                   // number of batches in ahead that have already probed the hash table
	leftEnded  bool                  // the left operator has returned its last batch
	hasAllLeft bool                  // the table contains every left row

	level      int
	lefts      *flow.SpillPartitions
	rights     *flow.SpillPartitions
	part       int
	rest       *intersect
	leftIsRead bool
}

func (x *intersect) Open() error {
	x.release()
	if err := x.left.Open(); err != nil {
		return err
	}
	return x.right.Open()
}

func (x *intersect) release() {
	x.drop()
	x.aheadDone, x.leftEnded, x.hasAllLeft = 0, false, false
	x.lefts.Close()
	x.rights.Close()
	if x.rest != nil {
		x.rest.Close()
	}
	x.lefts, x.rights, x.rest, x.part, x.leftIsRead = nil, nil, nil, 0, false
}

// drop releases the hash table and the rows that were read ahead.
func (x *intersect) drop() {
	if x.table != nil {
		x.ahead.Free()
	}
	x.q.Mem.Release(x.held)
	x.held, x.table, x.count, x.seen = 0, nil, nil, nil
}

func (x *intersect) Close() {
	x.left.Close()
	x.right.Close()
	x.release()
}

func (x *intersect) build() error {
	x.table, x.ahead = kernel.NewRowTable(x.types), flow.NewBatchAccumulator(x.q, x.types)
	// Pull batches with Next. With flow.Drain, this loop would be a callback, and would read ahead
	// in the left input while still inside a call to the right operator.
	for {
		b, err := x.right.Next()
		if err != nil || b == nil {
			return err
		}
		if err := x.number(b, !x.hasAllLeft); err != nil {
			return err
		}
		for _, id := range x.ids {
			if id != kernel.NoRow {
				x.count[id]++
			}
		}
		if err := x.spill(b, x.rights); err != nil {
			return err
		}
		if err := x.readAhead(); err != nil {
			return err
		}
	}
}

// canReadAhead reports whether to buffer another left batch. The buffer cannot spill, so it must
// remain a small part of the available memory.
func (x *intersect) canReadAhead() bool {
	keys := x.table.Len()
	return !x.leftEnded && x.lefts == nil && keys >= readAheadKeys && x.ahead.Rows < min(readAheadRatio*keys, maxReadAheadRows) &&
		!x.q.Mem.UnderPressure(16*(x.ahead.Held+x.held))
}

// readAhead buffers left rows while the hash table is being built, to find out whether the left
// input is the smaller one. The buffer grows in proportion to the hash table.
func (x *intersect) readAhead() error {
	for x.canReadAhead() {
		b, err := x.left.Next()
		if err != nil {
			return err
		}
		if b == nil {
			x.leftEnded = true
			return x.insertLeft()
		}
		if err := x.ahead.Add(&column.Batch{N: b.N, Cols: b.Cols[:len(x.types)]}, false); err != nil {
			return err
		}
		if err := x.q.Check(); err != nil {
			return err
		}
	}
	return nil
}

// insertLeft adds the buffered left rows to the hash table, without counting them as occurrences in
// the right input.
func (x *intersect) insertLeft() error {
	for _, b := range x.ahead.Parts {
		if err := x.number(b, true); err != nil {
			return err
		}
		if err := x.q.Check(); err != nil {
			return err
		}
	}
	x.hasAllLeft = x.lefts == nil
	return nil
}

// nextLeft returns the next left batch, or nil.
func (x *intersect) nextLeft() (*column.Batch, error) {
	switch {
	case x.aheadDone < len(x.ahead.Parts):
		x.aheadDone++
		return x.ahead.Parts[x.aheadDone-1], nil
	case x.leftEnded:
		return nil, nil
	}
	return x.left.Next()
}

// number sets x.ids to the hash table ID of each row of b. New rows are inserted if insert is true
// and the operator is not spilling. Otherwise their ID is kernel.NoRow.
func (x *intersect) number(b *column.Batch, insert bool) error {
	x.ids = slices.Grow(x.ids[:0], b.N)[:b.N]
	cols := b.Cols[:len(x.types)]
	if !insert {
		x.table.Find(cols, x.ids)
		return nil
	}
	growth := x.table.Growth(b.N) + kernel.AppendGrowth(len(x.count), cap(x.count), b.N, 9)
	if x.lefts == nil && x.table.Len() > 0 && x.q.CanSpill() && x.level < flow.MaxSpillLevel && x.q.Mem.UnderPressure(growth/2) {
		x.lefts = x.q.NewSpillPartitions("set operation", x.types, x.level)
		x.rights = x.q.NewSpillPartitions("set operation", x.types, x.level)
	}
	if x.lefts != nil {
		x.table.Find(cols, x.ids)
		return nil
	}
	if err := x.q.Mem.Check(growth); err != nil {
		return err
	}
	x.table.Number(cols, x.ids)
	for len(x.count) < x.table.Len() {
		x.count, x.seen = append(x.count, 0), append(x.seen, false)
	}
	grown := x.table.Bytes() + int64(cap(x.count))*9 - x.held
	x.held += grown
	return x.q.Mem.Reserve(grown)
}

// spill writes the rows of b that are not in the hash table to the given partitions, if those are
// not nil.
func (x *intersect) spill(b *column.Batch, to *flow.SpillPartitions) error {
	if to == nil {
		return x.q.Check()
	}
	var others []uint32
	for i, id := range x.ids {
		if id == kernel.NoRow {
			others = append(others, uint32(i))
		}
	}
	if err := to.AddSelected(b, b.Cols[:len(x.types)], others); err != nil {
		return err
	}
	return x.q.Check()
}

func (x *intersect) Next() (*column.Batch, error) {
	b, err := x.nextRows()
	return b, flow.NameOperator(err, "set operation")
}

func (x *intersect) nextRows() (*column.Batch, error) {
	if x.table == nil && !x.leftIsRead {
		if err := x.build(); err != nil {
			return nil, err
		}
	}
	for !x.leftIsRead {
		b, err := x.nextLeft()
		if err != nil {
			return nil, err
		}
		if b == nil {
			x.leftIsRead = true
			break
		}
		// Only EXCEPT DISTINCT inserts unmatched left rows into the table, because it must emit
		// each of them only once.
		if err := x.number(b, x.except && !x.all && !x.hasAllLeft); err != nil {
			return nil, err
		}
		x.pos = x.pos[:0]
		for i, id := range x.ids {
			if x.shouldEmit(id) {
				x.pos = append(x.pos, uint32(i))
			}
		}
		if err := x.spill(b, x.lefts); err != nil {
			return nil, err
		}
		if len(x.pos) > 0 {
			return x.g.Take(b, x.pos), nil
		}
	}
	return x.nextPart()
}

// nextPart returns the next batch from the spilled partitions.
func (x *intersect) nextPart() (*column.Batch, error) {
	for {
		if x.rest != nil {
			if b, err := x.rest.Next(); b != nil || err != nil {
				return b, err
			}
			x.rest.Close()
			x.rest = nil
		}
		if x.lefts == nil || x.part == flow.PartitionCount {
			return nil, nil
		}
		x.drop()
		left, right := x.lefts.Partition(x.part), x.rights.Partition(x.part)
		x.part++
		x.rest = &intersect{q: x.q, left: left, right: right, types: x.types, except: x.except, all: x.all, level: x.level + 1}
		if err := x.rest.Open(); err != nil {
			return nil, err
		}
	}
}

// shouldEmit consumes a left row with ID k and reports whether to emit it.
func (x *intersect) shouldEmit(k uint32) bool {
	if k == kernel.NoRow {
		// The left row is not in the hash table. Without spilling, that means it is absent from the
		// right input, so EXCEPT emits it. With spilling, the decision waits until its spill
		// partition is processed.
		return x.except && x.lefts == nil
	}
	inRight := x.count[k] > 0
	if x.all {
		if inRight {
			x.count[k]--
		}
		return inRight != x.except
	}
	if inRight == x.except || x.seen[k] {
		return false
	}
	x.seen[k] = true
	return true
}
