package rel

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// distinct streams the first occurrence of each key. Under memory pressure it spills unseen keys to
// hash partitions and deduplicates them after the input ends.
type distinct struct {
	q     *Runtime
	input operator
	types []schema.Type   // input types
	on    []*eval.Program // nil: all columns

	seen *kernel.RowTable
	held int64
	ids  []uint32
	pos  []uint32
	g    gatherer

	level int
	parts *spillPartitions
	rest  *distinct
}

func (b *builder) distinct(n *plan.Distinct) (operator, error) {
	input, err := b.Build(n.Input)
	if err != nil {
		return nil, err
	}
	types := typesOf(n.Input.Columns())
	if n.On == nil {
		return &distinct{q: b.Runtime(), input: input, types: types}, nil
	}
	on, err := b.CompileAll(n.On)
	if err == nil && sortedBy(n.Input, n.On) {
		return &sortedDistinct{q: b.Runtime(), input: input, on: on}, nil
	}
	return &distinct{q: b.Runtime(), input: input, types: types, on: on}, err
}

func (d *distinct) open() error {
	d.release()
	return d.input.open()
}

func (d *distinct) release() {
	d.drop()
	d.parts.close()
	if d.rest != nil {
		d.rest.close()
	}
	d.parts, d.rest = nil, nil
}

// drop releases the hash table.
func (d *distinct) drop() {
	d.q.mem.release(d.held)
	d.held, d.seen = 0, nil
}

func (d *distinct) close() {
	d.input.close()
	d.release()
}

func (d *distinct) next() (*column.Batch, error) {
	if d.rest != nil {
		return d.nextRest()
	}
	for {
		b, err := d.input.next()
		if err != nil {
			return nil, err
		}
		if b == nil {
			return d.nextRest()
		}
		if err := d.add(b); err != nil {
			return nil, NameOperator(err, "DISTINCT")
		}
		if len(d.pos) > 0 {
			return d.g.take(b, d.pos), nil
		}
	}
}

// add finds the rows of a batch that are new and puts their positions into pos.
func (d *distinct) add(b *column.Batch) error {
	d.pos = d.pos[:0]
	cols := b.Cols[:len(d.types)]
	if d.on != nil {
		var err error
		if cols, err = evalAll(d.q.ctx, d.on, b); err != nil {
			return err
		}
	}
	if d.seen == nil {
		d.seen = kernel.NewRowTable(vectorTypes(cols))
	}
	d.ids = rowsOf(d.ids, b.N)
	growth := d.seen.Growth(b.N)
	if d.parts == nil && d.seen.Len() > 0 && d.q.canSpill() && d.level < MaxSpillLevel && d.q.mem.underPressure(growth/2) {
		d.parts = d.q.newSpillPartitions("DISTINCT", d.types, d.level)
	}
	if d.parts != nil {
		d.seen.Find(cols, d.ids)
		_, others := splitRows(d.ids)
		if err := d.parts.AddSelected(b, cols, others); err != nil {
			return err
		}
		return d.q.check()
	}
	if err := d.q.mem.check(growth); err != nil {
		return err
	}
	before := d.seen.Len()
	d.seen.Number(cols, d.ids)
	d.pos = kernel.Fresh(d.ids, before, d.pos)
	grown := d.seen.Bytes() - d.held
	d.held += grown
	if err := d.q.mem.reserve(grown); err != nil {
		return err
	}
	return d.q.check()
}

// nextRest returns the next batch from the spilled partitions.
func (d *distinct) nextRest() (*column.Batch, error) {
	if err := d.parts.flush(); err != nil {
		return nil, err
	}
	for {
		if d.rest != nil {
			if b, err := d.rest.next(); b != nil || err != nil {
				return b, err
			}
			d.rest.close()
			d.rest = nil
		}
		in := d.parts.take()
		if in == nil {
			return nil, nil
		}
		d.drop()
		d.rest = &distinct{q: d.q, input: in, types: d.types, on: d.on, level: d.level + 1}
		if err := d.rest.open(); err != nil {
			return nil, err
		}
	}
}

// sortedDistinct implements DISTINCT ON over sorted input by comparing adjacent rows.
type sortedDistinct struct {
	q     *Runtime
	input operator
	on    []*eval.Program
	last  []*column.Vector // key of the previous row, or nil
	pos   []uint32
	g     gatherer
}

// sortedBy reports whether n is a Sort whose leading keys are the expressions in on, in any order.
func sortedBy(n plan.Node, on []plan.Expr) bool {
	s, ok := n.(*plan.Sort)
	if !ok || len(s.Keys) < len(on) {
		return false
	}
	for _, k := range s.Keys[:len(on)] {
		found := false
		for _, e := range on {
			found = found || plan.SameExpr(k.Expr, e)
		}
		if !found {
			return false
		}
	}
	return true
}

func (a *sortedDistinct) open() error {
	a.last = nil
	return a.input.open()
}

func (a *sortedDistinct) close() { a.input.close() }

func (a *sortedDistinct) next() (*column.Batch, error) {
	for {
		b, err := a.input.next()
		if err != nil || b == nil {
			return nil, err
		}
		cols, err := evalAll(a.q.ctx, a.on, b)
		if err != nil {
			return nil, err
		}
		a.pos = a.pos[:0]
		for i := range b.N {
			if i > 0 && !sameRows(cols, i-1, cols, i) || i == 0 && (a.last == nil || !sameRows(a.last, 0, cols, 0)) {
				a.pos = append(a.pos, uint32(i))
			}
		}
		own := gatherer{}
		a.last = own.take(&column.Batch{N: b.N, Cols: cols}, []uint32{uint32(b.N - 1)}).Cols
		if len(a.pos) > 0 {
			return a.g.take(b, a.pos), nil
		}
		if err := a.q.check(); err != nil {
			return nil, err
		}
	}
}

func sameRows(a []*column.Vector, i int, b []*column.Vector, j int) bool {
	for k, v := range a {
		if !kernel.SameKey(v, i, b[k], j) {
			return false
		}
	}
	return true
}
