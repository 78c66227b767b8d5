package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// distinct streams the first occurrence of each key. Under memory pressure it spills unseen keys to
// hash partitions and deduplicates them after the input ends.
type distinct struct {
	rt    *queryRuntime
	input operator
	types []schema.Type   // input types
	on    []*eval.Program // DISTINCT ON keys; nil means all columns

	mayRepeat bool // see plan.Distinct

	seen *kernel.RowTable
	rows int // number of rows that were added to seen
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
		return &distinct{rt: b.Runtime(), input: input, types: types, mayRepeat: n.MayRepeat}, nil
	}
	on, err := b.CompileAll(n.On)
	if err == nil && sortedBy(n.Input, n.On) {
		return &sortedDistinct{rt: b.Runtime(), input: input, on: on}, nil
	}
	return &distinct{rt: b.Runtime(), input: input, types: types, on: on, mayRepeat: n.MayRepeat}, err
}

func (d *distinct) Open() error {
	d.release()
	return d.input.Open()
}

func (d *distinct) release() {
	d.drop()
	d.parts.Close()
	if d.rest != nil {
		d.rest.Close()
	}
	d.parts, d.rest = nil, nil
}

// drop releases the hash table.
func (d *distinct) drop() {
	d.rt.Mem.Release(d.held)
	d.held, d.rows, d.seen = 0, 0, nil
}

func (d *distinct) Close() {
	d.input.Close()
	d.release()
}

func (d *distinct) Next() (*column.Batch, error) {
	if d.rest != nil {
		return d.nextRest()
	}
	for {
		b, err := d.input.Next()
		if err != nil {
			return nil, err
		}
		if b == nil {
			return d.nextRest()
		}
		if err := d.add(b); err != nil {
			return nil, nameOperator(err, "DISTINCT")
		}
		if len(d.pos) > 0 {
			return d.g.Take(d.rt, b, d.pos), nil
		}
	}
}

// add sets d.pos to the positions of the rows of b whose key has not been seen before.
func (d *distinct) add(b *column.Batch) error {
	d.pos = d.pos[:0]
	cols := b.Cols[:len(d.types)]
	if d.on != nil {
		var err error
		if cols, err = evalAll(d.rt.Ctx, d.on, b); err != nil {
			return err
		}
	}
	if d.seen == nil {
		d.seen = kernel.NewRowTable(vectorTypes(cols))
	}
	d.ids = rowsOf(d.ids, b.N)
	growth := d.seen.Growth(b.N)
	if d.parts == nil && d.seen.Len() > 0 && d.rt.CanSpill() && d.level < maxSpillLevel && d.rt.Mem.UnderPressure(growth/2) {
		d.parts = d.rt.NewSpillPartitions("DISTINCT", d.types, d.level)
	}
	if d.parts != nil {
		d.seen.Find(cols, d.ids)
		_, others := splitRows(d.ids)
		if err := d.parts.AddSelected(b, cols, others); err != nil {
			return err
		}
		return d.rt.Check()
	}
	if err := d.rt.Mem.Check(growth); err != nil {
		return err
	}
	before := d.seen.Len()
	d.seen.Number(cols, d.ids)
	d.pos = kernel.Fresh(d.ids, before, d.pos)
	grown := d.seen.Bytes() - d.held
	d.held += grown
	if err := d.rt.Mem.Reserve(grown); err != nil {
		return err
	}
	if d.rows += b.N; d.mayRepeat && reducesLittle(d.rows, d.seen.Len()) {
		d.drop()
	}
	return d.rt.Check()
}

// nextRest returns the next batch from the spilled partitions.
func (d *distinct) nextRest() (*column.Batch, error) {
	if err := d.parts.Flush(); err != nil {
		return nil, err
	}
	for {
		if d.rest != nil {
			if b, err := d.rest.Next(); b != nil || err != nil {
				return b, err
			}
			d.rest.Close()
			d.rest = nil
		}
		in := d.parts.Take()
		if in == nil {
			return nil, nil
		}
		d.drop()
		d.rest = &distinct{rt: d.rt, input: in, types: d.types, on: d.on, level: d.level + 1}
		if err := d.rest.Open(); err != nil {
			return nil, err
		}
	}
}

// sortedDistinct implements DISTINCT ON over sorted input by comparing adjacent rows.
type sortedDistinct struct {
	rt      *queryRuntime
	input   operator
	on      []*eval.Program
	last    []*column.Vector // key of the previous row, or nil
	pos     []uint32
	g       gatherer
	lastRow gatherer // holds last
}

// sortedBy reports whether n is a Sort whose leading keys are the expressions in on, in any order. Both
// lists can repeat an expression.
func sortedBy(n plan.Node, on []plan.Expr) bool {
	if g, ok := n.(*plan.Gather); ok && g.Ordered {
		n = g.Input
	}
	s, ok := n.(*plan.Sort)
	if !ok {
		return false
	}
	unsorted := slices.Clone(on)
	for _, k := range s.Keys {
		isKey := func(e plan.Expr) bool { return plan.SameExpr(k.Expr, e) }
		if !slices.ContainsFunc(on, isKey) {
			break
		}
		unsorted = slices.DeleteFunc(unsorted, isKey)
	}
	return len(unsorted) == 0
}

func (d *sortedDistinct) Open() error {
	d.last = nil
	return d.input.Open()
}

func (d *sortedDistinct) Close() { d.input.Close() }

func (d *sortedDistinct) Next() (*column.Batch, error) {
	for {
		b, err := d.input.Next()
		if err != nil || b == nil {
			return nil, err
		}
		cols, err := evalAll(d.rt.Ctx, d.on, b)
		if err != nil {
			return nil, err
		}
		d.pos = d.pos[:0]
		for i := range b.N {
			if i > 0 && !sameRows(cols, i-1, cols, i) || i == 0 && (d.last == nil || !sameRows(d.last, 0, cols, 0)) {
				d.pos = append(d.pos, uint32(i))
			}
		}
		d.last = d.lastRow.Take(d.rt, &column.Batch{N: b.N, Cols: cols}, []uint32{uint32(b.N - 1)}).Cols
		if len(d.pos) > 0 {
			return d.g.Take(d.rt, b, d.pos), nil
		}
		if err := d.rt.Check(); err != nil {
			return nil, err
		}
	}
}

func sameRows(a []*column.Vector, i int, b []*column.Vector, j int) bool {
	for k, v := range a {
		if v.AbortIfCanceled(); !kernel.SameKey(v, i, b[k], j) {
			return false
		}
	}
	return true
}
