package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// newIntersect returns the operator for n, an INTERSECT or EXCEPT.
func newIntersect(rt *queryRuntime, n *plan.SetOp, left, right operator, inStage bool) operator {
	return &intersect{rt: rt, left: left, right: right, types: typesOf(n.Out), except: n.Kind == plan.SetExcept, all: n.All, inStage: inStage}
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
	rt          *queryRuntime
	left, right operator
	types       []schema.Type
	except, all bool
	// inStage forbids reading ahead. Servers that alternate between two exchanges can deadlock.
	inStage bool

	table *kernel.RowTable
	// count[k] is how often the row with hash table ID k occurs in the right input. With ALL, each
	// matching left row decrements it.
	count []int64
	// seen[k] is true once the row with ID k has been emitted. It is unused with ALL.
	seen []bool
	held int64
	ids  []uint32
	pos  []uint32
	g    gatherer

	ahead      batchAccumulator // left rows that were read during the build
	aheadDone  int              // number of batches in ahead that have already probed the hash table
	leftEnded  bool             // the left operator has returned its last batch
	hasAllLeft bool             // the table contains every left row

	level      int
	lefts      *spillPartitions
	rights     *spillPartitions
	part       int
	rest       *intersect
	leftIsRead bool
}

func (op *intersect) Open() error {
	op.release()
	if err := op.left.Open(); err != nil {
		return err
	}
	return op.right.Open()
}

func (op *intersect) release() {
	op.drop()
	op.aheadDone, op.leftEnded, op.hasAllLeft = 0, false, false
	op.lefts.Close()
	op.rights.Close()
	if op.rest != nil {
		op.rest.Close()
	}
	op.lefts, op.rights, op.rest, op.part, op.leftIsRead = nil, nil, nil, 0, false
}

// drop releases the hash table and the rows that were read ahead.
func (op *intersect) drop() {
	if op.table != nil {
		op.ahead.Free()
	}
	op.rt.Mem.Release(op.held)
	op.held, op.table, op.count, op.seen = 0, nil, nil, nil
}

func (op *intersect) Close() {
	op.left.Close()
	op.right.Close()
	op.release()
}

func (op *intersect) build() error {
	op.table, op.ahead = kernel.NewRowTable(op.types), newBatchAccumulator(op.rt, op.types)
	// Pull batches with Next. With drain, this loop would be a callback, and would read ahead
	// in the left input while still inside a call to the right operator.
	for {
		b, err := op.right.Next()
		if err != nil || b == nil {
			return err
		}
		if err := op.number(b, !op.hasAllLeft); err != nil {
			return err
		}
		for _, id := range op.ids {
			if id != kernel.NoRow {
				op.count[id]++
			}
		}
		if err := op.spill(b, op.rights); err != nil {
			return err
		}
		if err := op.readAhead(); err != nil {
			return err
		}
	}
}

// canReadAhead reports whether to buffer another left batch. The buffer cannot spill, so it must
// remain a small part of the available memory.
func (op *intersect) canReadAhead() bool {
	keys := op.table.Len()
	return !op.inStage && !op.leftEnded && op.lefts == nil && keys >= readAheadKeys &&
		op.ahead.Rows < min(readAheadRatio*keys, maxReadAheadRows) && !op.rt.Mem.UnderPressure(16*(op.ahead.Held+op.held))
}

// readAhead buffers left rows while the hash table is being built, to find out whether the left
// input is the smaller one. The buffer grows in proportion to the hash table.
func (op *intersect) readAhead() error {
	for op.canReadAhead() {
		b, err := op.left.Next()
		if err != nil {
			return err
		}
		if b == nil {
			op.leftEnded = true
			return op.insertLeft()
		}
		if err := op.ahead.Add(&column.Batch{N: b.N, Cols: b.Cols[:len(op.types)]}, false); err != nil {
			return err
		}
		if err := op.rt.Check(); err != nil {
			return err
		}
	}
	return nil
}

// insertLeft adds the buffered left rows to the hash table, without counting them as occurrences in
// the right input.
func (op *intersect) insertLeft() error {
	for _, b := range op.ahead.Parts {
		if err := op.number(b, true); err != nil {
			return err
		}
		if err := op.rt.Check(); err != nil {
			return err
		}
	}
	op.hasAllLeft = op.lefts == nil
	return nil
}

// nextLeft returns the next left batch, or nil.
func (op *intersect) nextLeft() (*column.Batch, error) {
	switch {
	case op.aheadDone < len(op.ahead.Parts):
		op.aheadDone++
		return op.ahead.Parts[op.aheadDone-1], nil
	case op.leftEnded:
		return nil, nil
	}
	return op.left.Next()
}

// number sets op.ids to the hash table ID of each row of b. New rows are inserted if insert is true
// and the operator is not spilling. Otherwise their ID is kernel.NoRow.
func (op *intersect) number(b *column.Batch, insert bool) error {
	op.ids = slices.Grow(op.ids[:0], b.N)[:b.N]
	cols := b.Cols[:len(op.types)]
	if !insert {
		op.table.Find(cols, op.ids)
		return nil
	}
	growth := op.table.Growth(b.N) + kernel.AppendGrowth(len(op.count), cap(op.count), b.N, 9)
	if op.lefts == nil && op.table.Len() > 0 && op.rt.CanSpill() && op.level < maxSpillLevel && op.rt.Mem.UnderPressure(growth/2) {
		op.lefts = op.rt.NewSpillPartitions("set operation", op.types, op.level)
		op.rights = op.rt.NewSpillPartitions("set operation", op.types, op.level)
	}
	if op.lefts != nil {
		op.table.Find(cols, op.ids)
		return nil
	}
	if err := op.rt.Mem.Check(growth); err != nil {
		return err
	}
	op.table.Number(cols, op.ids)
	for len(op.count) < op.table.Len() {
		op.count, op.seen = append(op.count, 0), append(op.seen, false)
	}
	grown := op.table.Bytes() + int64(cap(op.count))*9 - op.held
	op.held += grown
	return op.rt.Mem.Reserve(grown)
}

// spill writes the rows of b that are not in the hash table to the given partitions, if those are
// not nil.
func (op *intersect) spill(b *column.Batch, to *spillPartitions) error {
	if to == nil {
		return op.rt.Check()
	}
	var others []uint32
	for i, id := range op.ids {
		if id == kernel.NoRow {
			others = append(others, uint32(i))
		}
	}
	if err := to.AddSelected(b, b.Cols[:len(op.types)], others); err != nil {
		return err
	}
	return op.rt.Check()
}

func (op *intersect) Next() (*column.Batch, error) {
	b, err := op.nextRows()
	return b, nameOperator(err, "set operation")
}

func (op *intersect) nextRows() (*column.Batch, error) {
	if op.table == nil && !op.leftIsRead {
		if err := op.build(); err != nil {
			return nil, err
		}
	}
	for !op.leftIsRead {
		b, err := op.nextLeft()
		if err != nil {
			return nil, err
		}
		if b == nil {
			op.leftIsRead = true
			break
		}
		// Only EXCEPT DISTINCT inserts unmatched left rows into the table, because it must emit
		// each of them only once.
		if err := op.number(b, op.except && !op.all && !op.hasAllLeft); err != nil {
			return nil, err
		}
		op.pos = op.pos[:0]
		for i, id := range op.ids {
			if op.shouldEmit(id) {
				op.pos = append(op.pos, uint32(i))
			}
		}
		if err := op.spill(b, op.lefts); err != nil {
			return nil, err
		}
		if len(op.pos) > 0 {
			return op.g.Take(op.rt, b, op.pos), nil
		}
	}
	return op.nextPart()
}

// nextPart returns the next batch from the spilled partitions.
func (op *intersect) nextPart() (*column.Batch, error) {
	for {
		if op.rest != nil {
			if b, err := op.rest.Next(); b != nil || err != nil {
				return b, err
			}
			op.rest.Close()
			op.rest = nil
		}
		if op.lefts == nil || op.part == partitionCount {
			return nil, nil
		}
		op.drop()
		left, right := op.lefts.Partition(op.part), op.rights.Partition(op.part)
		op.part++
		op.rest = &intersect{rt: op.rt, left: left, right: right, types: op.types, except: op.except, all: op.all, level: op.level + 1}
		if err := op.rest.Open(); err != nil {
			return nil, err
		}
	}
}

// shouldEmit consumes a left row with ID k and reports whether to emit it.
func (op *intersect) shouldEmit(k uint32) bool {
	if k == kernel.NoRow {
		// The left row is not in the hash table. Without spilling, that means it is absent from the
		// right input, so EXCEPT emits it. With spilling, the decision waits until its spill
		// partition is processed.
		return op.except && op.lefts == nil
	}
	inRight := op.count[k] > 0
	if op.all {
		if inRight {
			op.count[k]--
		}
		return inRight != op.except
	}
	if inRight == op.except || op.seen[k] {
		return false
	}
	op.seen[k] = true
	return true
}
