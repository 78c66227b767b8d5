package rel

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/eval"
	"github.com/alluviumdb/alluvium/query/plan"
)

// materialize executes a plan.Materialize. Each run searches a rowIndex with the values of the current outer row.
type materialize struct {
	rt        *queryRuntime
	index     *rowIndex
	values    []*eval.Program
	low, high *eval.Program

	wanted  keyRange
	started bool
	block   int // the next block of the index
}

func (b *builder) materialize(n *plan.Materialize) (_ operator, err error) {
	m := &materialize{rt: b.Runtime(), index: b.q.indexes[n]}
	if m.index == nil {
		if m.index, err = newRowIndex(&builder{q: b.q}, n); err != nil {
			return nil, err
		}
		if b.q.indexes == nil {
			b.q.indexes = map[*plan.Materialize]*rowIndex{}
		}
		b.q.indexes[n] = m.index
	}
	for _, e := range append(slices.Clip(n.Values), n.Low, n.High) {
		p, err := b.Compile(e)
		if err != nil {
			return nil, err
		}
		m.values = append(m.values, p)
	}
	m.values, m.low, m.high = m.values[:len(n.Values)], m.values[len(n.Values)], m.values[len(n.Values)+1]
	return m, nil
}

func (m *materialize) Open() error {
	m.started = false
	return nil
}

func (m *materialize) Close() {}

func (m *materialize) Next() (*column.Batch, error) {
	if !m.started {
		if err := m.index.load(); err != nil {
			return nil, nameOperator(err, "subquery")
		}
		if m.started, m.block = true, len(m.index.blocks); m.evalRange() {
			m.block = m.index.firstBlock(&m.wanted)
		}
	}
	if m.block >= len(m.index.blocks) {
		return nil, nil
	}
	rows, more, err := m.index.read(m.block, &m.wanted)
	if m.block++; !more {
		m.block = len(m.index.blocks)
	}
	return rows, err
}

// evalRange sets m.wanted. It returns false if no row can match, because a value is NULL.
func (m *materialize) evalRange() bool {
	hasNull := false
	value := func(p *eval.Program) *column.Vector {
		if p == nil {
			return nil
		}
		v, err := p.Eval(m.rt.Ctx, &column.Batch{N: 1}, nil)
		if err != nil {
			return nil // the filter above raises the error, unless its other conditions reject all rows
		}
		hasNull = hasNull || v.IsNull(0)
		return v
	}
	keys := make([]*column.Vector, len(m.values))
	for i, p := range m.values {
		keys[i] = value(p)
	}
	m.wanted = keyRange{low: value(m.low), high: value(m.high), all: slices.Contains(keys, nil)}
	if !m.wanted.all {
		m.wanted.hash = int64(hashRows(keys, 1)[0])
	}
	return !hasNull
}

// awaitSubplanInputs waits until all rows have arrived that the subplans of a stage will read. A subplan runs while the
// stage reads another port. It could then wait forever for a sender that is blocked by that port.
func awaitSubplanInputs(stage plan.Node, ports []Source) error {
	for _, n := range plan.Operators(stage) {
		for _, sub := range plan.Subplans(n) {
			if err := awaitSubplanInputs(sub, ports); err != nil {
				return err
			}
		}
		if _, ok := n.(*plan.Materialize); !ok {
			continue
		}
		for _, p := range plan.Ports(n) {
			if p.Port >= len(ports) {
				continue // builder.receive reports it
			}
			if err := ports[p.Port].Await(); err != nil {
				return err
			}
		}
	}
	return nil
}
