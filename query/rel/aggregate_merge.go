package rel

import (
	"cmp"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/reduce"
)

// mergeAgg merges the partial aggregates that servers return. If one server had all rows of a group
// and already finalized it, the group is passed through.
type mergeAgg struct {
	rt    *queryRuntime
	input operator
	node  *plan.MergeAgg
	types []schema.Type
	codes *keyCodes // nil in a nested operator, which returns codes as it gets them
	held  int64
	out   batchScan
	ready bool

	done         []*column.Batch // finalized groups, returned before the merged ones
	doneBytes    int64           // bytes reserved for done
	doneReturned int             // number of batches in done already returned
	doneSpill    *rowFile        // finalized groups that were spilled to disk, or nil

	// Under memory pressure, partial states of new groups spill to the hash partitions in parts.
	// The nested operator in rest then merges one partition at a time. level is the repartitioning
	// depth.
	level int
	parts *spillPartitions
	known gatherer // the rows of groups that are in memory
	rest  operator
}

func (b *builder) mergeAgg(n *plan.MergeAgg) (operator, error) {
	input, err := b.Build(n.Input)
	m := &mergeAgg{rt: b.Runtime(), input: input, node: n, types: typesOf(n.Input.Columns()), codes: requestCodes(input, n)}
	return b.withFallback(n, m), err
}

func (m *mergeAgg) Open() error {
	m.release()
	if err := m.rt.Mem.Check(reduce.SetsMergerBytes(m.node.GroupingSets, len(m.node.Aggs))); err != nil {
		return err
	}
	return m.input.Open()
}

func (m *mergeAgg) Close() {
	m.input.Close()
	m.release()
}

func (m *mergeAgg) release() {
	m.drop()
	m.parts.Close()
	m.doneSpill.Close()
	if m.rest != nil {
		m.rest.Close()
	}
	m.rt.Mem.Release(m.doneBytes)
	m.ready, m.done, m.doneBytes, m.doneReturned, m.doneSpill, m.parts, m.rest = false, nil, 0, 0, nil, nil, nil
}

// reserve accounts for a change in the size of the merged groups.
func (m *mergeAgg) reserve(grown int64) error {
	m.held += grown
	return cmp.Or(m.rt.Mem.Reserve(grown), m.rt.Check())
}

// drop releases the memory of the merged groups.
func (m *mergeAgg) drop() {
	m.rt.Mem.Release(m.held)
	m.held, m.out = 0, batchScan{}
}

func (m *mergeAgg) Next() (*column.Batch, error) {
	if !m.ready {
		if err := m.run(); err != nil {
			return nil, nameOperator(err, "aggregation")
		}
		m.ready = true
	}
	if b, err := m.nextDone(); b != nil || err != nil {
		return b, err // finalized groups arrive with strings
	}
	b, err := m.nextMerged()
	return m.codes.decode(b, m.rt.Ctx.Memory), err
}

func (m *mergeAgg) nextMerged() (*column.Batch, error) {
	for {
		if b := m.out.Next(); b != nil {
			return b, nil
		}
		if m.rest != nil {
			if b, err := m.rest.Next(); b != nil || err != nil {
				return b, err
			}
			m.rest.Close()
			m.rest = nil
		}
		in := m.parts.Take()
		if in == nil {
			return nil, nil
		}
		m.drop()
		m.rest = &mergeAgg{rt: m.rt, input: in, node: m.node, types: m.types, level: m.level + 1}
		if err := m.rest.Open(); err != nil {
			return nil, err
		}
	}
}

// run consumes the input, merging partial groups and buffering finalized ones.
func (m *mergeAgg) run() error {
	var merger partialMerger // created lazily, because all groups may arrive already finalized
	err := m.pushGroups(func(b *column.Batch, finished bool) error {
		if finished {
			return m.bufferFinalized(b)
		}
		if merger.add == nil {
			if types := m.codes.retype(m.types); types != nil {
				m.types = types
			}
			merger = m.merger()
		}
		return m.mergeOrSpill(&merger, b)
	})
	if err == nil {
		err = m.parts.Flush()
	}
	if err == nil && m.doneSpill != nil {
		err = m.doneSpill.Open()
	}
	if err != nil || merger.add == nil && m.done != nil {
		return err
	}
	if merger.add == nil {
		merger = m.merger()
	}
	if err := m.rt.Mem.Check(merger.results()); err != nil {
		return err
	}
	result, err := merger.finish()
	m.out = batchScan{Batch: result.Attached(m.rt.Ctx.Memory), MaxBytes: maxStateBytes}
	return err
}

// groupPusher is an operator that can emit finalized groups as well as partial ones.
type groupPusher interface {
	pushGroups(pushdown *plan.GroupPushdown, emit func(b *column.Batch, finished bool) error) error
}

func (m *mergeAgg) pushGroups(emit func(b *column.Batch, finished bool) error) error {
	if p, ok := m.input.(groupPusher); ok && m.node.GroupingSets == nil {
		return p.pushGroups(&m.node.Pushdown, emit)
	}
	return drain(m.rt, m.input, func(b *column.Batch, _ bool) error { return emit(b, false) })
}

// partialMerger abstracts over reduce.Merger and reduce.SetsMerger.
type partialMerger struct {
	add     func(*column.Batch) error
	bytes   func() int64
	growth  func(rows int) int64
	results func() int64
	finish  func() (*column.Batch, error)
	// find sets ids[i] to the existing group of row i, or to NoRow if there is none. Spilling needs
	// it to separate the rows of new groups, so a merger whose find is nil cannot spill.
	find func(b *column.Batch, ids []uint32) error
}

func (m *mergeAgg) merger() partialMerger {
	n := m.node
	if n.GroupingSets == nil {
		x := reduce.NewMergerWith(n.Groups, m.types, n.Aggs, m.rt.newAccumulator)
		x.OnGrowth(m.reserve)
		p := partialMerger{add: x.Add, bytes: x.Bytes, growth: x.Growth, results: x.ResultBytes,
			finish: func() (*column.Batch, error) { return x.Finish(m.rt.aggLimits()) }}
		if n.Groups > 0 {
			p.find = x.Find
		}
		return p
	}
	x := reduce.NewSetsMerger(n.GroupingSets, m.types[:n.Groups], n.Aggs)
	x.OnGrowth(m.reserve)
	return partialMerger{add: x.Add, bytes: x.Bytes, growth: x.Growth, results: x.ResultBytes,
		finish: func() (*column.Batch, error) { return x.Finish(n.NumberSets, m.rt.aggLimits()) }}
}
