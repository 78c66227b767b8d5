package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/rel/flow"
)

func (b *builder) setOp(n *plan.SetOp) (flow.Operator, error) {
	left, err := b.Build(n.Left)
	if err != nil {
		return nil, err
	}
	var right flow.Operator
	if isBlocking(n.Left) && isBlocking(n.Right) {
		right, err = b.prefetch(n.Right)
	} else {
		right, err = b.Build(n.Right)
	}
	if err != nil {
		return nil, err
	}
	types := flow.TypesOf(n.Out)
	if n.Kind != plan.SetUnion {
		return &intersect{q: b.Runtime(), left: left, right: right, types: types, except: n.Kind == plan.SetExcept, all: n.All}, nil
	}
	all := &union{left: left, right: right}
	if n.All {
		return all, nil
	}
	return &distinct{q: b.Runtime(), input: all, types: types}, nil
}

// union implements UNION ALL.
type union struct {
	left, right flow.Operator
	onRight     bool
}

func (u *union) Open() error {
	u.onRight = false
	if err := u.left.Open(); err != nil {
		return err
	}
	return u.right.Open()
}

func (u *union) Close() {
	u.left.Close()
	u.right.Close()
}

func (u *union) Next() (*column.Batch, error) {
	if !u.onRight {
		b, err := u.left.Next()
		if err != nil || b != nil {
			return b, err
		}
		u.onRight = true
	}
	return u.right.Next()
}

// intersect implements INTERSECT and EXCEPT by counting right rows in a hash table and probing it
// with left rows. Under memory pressure, rows of either side that are not in the table spill to
// hash partitions.
type intersect struct {
	q           *flow.Runtime
	left, right flow.Operator
	types       []schema.Type
	except, all bool

	table *kernel.RowTable
	count []int64 // per distinct row: unconsumed right occurrences
	seen  []bool  // per distinct row: already emitted (without ALL)
	held  int64
	ids   []uint32
	pos   []uint32
	g     flow.Gatherer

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
	x.lefts.Close()
	x.rights.Close()
	if x.rest != nil {
		x.rest.Close()
	}
	x.lefts, x.rights, x.rest, x.part, x.leftIsRead = nil, nil, nil, 0, false
}

// drop releases the hash table.
func (x *intersect) drop() {
	x.q.Mem.Release(x.held)
	x.held, x.table, x.count, x.seen = 0, nil, nil, nil
}

func (x *intersect) Close() {
	x.left.Close()
	x.right.Close()
	x.release()
}

func (x *intersect) build() error {
	x.table = kernel.NewRowTable(x.types)
	return flow.Drain(x.q, x.right, func(b *column.Batch, _ bool) error {
		if err := x.number(b); err != nil {
			return err
		}
		for _, id := range x.ids {
			if id != kernel.NoRow {
				x.count[id]++
			}
		}
		return x.spill(b, x.rights)
	})
}

// number sets ids to each row's ID in the table. While spilling, unseen rows get NoRow.
func (x *intersect) number(b *column.Batch) error {
	x.ids = rowsOf(x.ids, b.N)
	cols := b.Cols[:len(x.types)]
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

// spill writes the rows that have no ID to disk.
func (x *intersect) spill(b *column.Batch, to *flow.SpillPartitions) error {
	if to == nil {
		return x.q.Check()
	}
	_, others := splitRows(x.ids)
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
		b, err := x.left.Next()
		if err != nil {
			return nil, err
		}
		if b == nil {
			x.leftIsRead = true
			break
		}
		if err := x.number(b); err != nil {
			return nil, err
		}
		x.pos = x.pos[:0]
		for i, id := range x.ids {
			if id != kernel.NoRow && x.wanted(id) {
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

// wanted consumes a left row with ID k and reports whether to emit it.
func (x *intersect) wanted(k uint32) bool {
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
