// Package reduce merges partial aggregates and sorted batches, and provides batch sorting and
// concatenation. It does not depend on where the batches came from.
package reduce

import (
	"fmt"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/agg"
	"github.com/alluviumdb/alluvium/query/agg/accum"
	"github.com/alluviumdb/alluvium/query/kernel"
	"github.com/alluviumdb/alluvium/query/plan"
)

// Merger merges partial aggregation results. Each input row has the group columns, followed by the
// state columns of each aggregate. A Merger is not safe for concurrent use.
type Merger struct {
	types []schema.Type
	specs []*agg.Spec
	accs  []accum.Accumulator
	table *kernel.RowTable // group keys
	n     int              // number of groups
	grown int
	gids  []uint32

	onGrowth func(bytes int64) error // may be nil
	reported int64                   // the size after the previous batch, plus the growth reported since
}

// NewMerger returns a merger of rows with the given number of leading group
// columns and their types.
func NewMerger(groups int, groupTypes []schema.Type, aggs []plan.AggCall) *Merger {
	return NewMergerWith(groups, groupTypes, aggs, (*agg.Spec).New)
}

// NewMergerWith is like NewMerger, but gets its accumulators from newAccumulator.
func NewMergerWith(groups int, groupTypes []schema.Type, aggs []plan.AggCall, newAccumulator func(*agg.Spec) accum.Accumulator) *Merger {
	m := &Merger{types: groupTypes[:groups], table: kernel.NewRowTable(groupTypes[:groups])}
	for i := range aggs {
		m.specs = append(m.specs, aggs[i].Spec)
		m.accs = append(m.accs, newAccumulator(aggs[i].Spec))
	}
	if groups == 0 {
		m.n = 1
	}
	m.grow()
	return m
}

// OnGrowth makes Add call f with the bytes by which the merger has grown, and stop if f fails. Add calls f after it has
// inserted the keys, and during and after the merge into each accumulator. Growth cannot predict the size of states
// and keys, which thousands of accumulators or grouping sets can each copy.
func (m *Merger) OnGrowth(f func(bytes int64) error) { m.onGrowth, m.reported = f, m.Bytes() }

// reportSize reports that the merger holds at least size bytes.
func (m *Merger) reportSize(size int64) error {
	if m.onGrowth == nil {
		return nil
	}
	grown := max(size-m.reported, 0)
	m.reported += grown
	return m.onGrowth(grown)
}

// Bytes returns the memory that the merger holds.
func (m *Merger) Bytes() int64 {
	n := m.table.Bytes()
	for _, a := range m.accs {
		n += a.Bytes()
	}
	return n
}

// Growth returns an upper bound on the bytes that the hash table and the accumulators allocate when
// the given number of rows is added. It ignores small allocations.
func (m *Merger) Growth(rows int) int64 {
	n := int64(0)
	if len(m.types) > 0 {
		n = m.table.Growth(rows)
	}
	groups := 0
	if len(m.types) > 0 && m.n+rows > m.grown {
		groups = max(m.n+rows, 2*m.grown)
	}
	for _, a := range m.accs {
		n += accum.Growth(a, m.grown, groups, rows)
	}
	return n
}

// ResultBytes estimates what Finish allocates.
func (m *Merger) ResultBytes() int64 {
	n := int64(0)
	for i, a := range m.accs {
		n += column.RowWidth(m.specs[i].ResultType()) * int64(m.n)
		if kernel.IsVariable(m.specs[i].ResultType()) {
			n += a.Bytes()
		}
	}
	return n
}

// Add merges b without retaining it. It returns an internal error if b has unexpected columns.
func (m *Merger) Add(b *column.Batch) error {
	if b.N == 0 {
		return nil
	}
	if err := m.check(b); err != nil {
		return err
	}
	m.findGroups(b)
	return m.mergeStates(b)
}

// mergeStates merges the states of b into the groups in m.gids.
func (m *Merger) mergeStates(b *column.Batch) error {
	m.grow()
	at, size := len(m.types), m.table.Bytes()
	if err := m.reportSize(size); err != nil {
		return err
	}
	for i, acc := range m.accs {
		n := len(m.specs[i].StateTypes())
		var refusal error
		err := agg.Merge(acc, m.gids, b.N, b.Cols[at:at+n], agg.Limits{Check: func() error {
			refusal = m.reportSize(size + acc.Bytes())
			return refusal
		}})
		if refusal != nil {
			return refusal
		} else if err != nil {
			return fmt.Errorf("could not merge partial results of %s: %w", m.specs[i].Name, err)
		}
		at, size = at+n, size+acc.Bytes()
		if err := m.reportSize(size); err != nil {
			return err
		}
	}
	m.reported = size // less than before if an accumulator has spilled
	return nil
}

func (m *Merger) check(b *column.Batch) error {
	want := len(m.types)
	for _, s := range m.specs {
		want += len(s.StateTypes())
	}
	if len(b.Cols) != want {
		return sqlerr.New(sqlerr.InternalError, "partial result has %d columns, expected %d", len(b.Cols), want)
	}
	for i, t := range m.types {
		if b.Cols[i].Kind() != t.Kind() {
			return sqlerr.New(sqlerr.InternalError, "group column %d of a partial result has type %s, expected %s", i, b.Cols[i].Type, t)
		}
	}
	return nil
}

// findGroups fills gids with the group of each row.
func (m *Merger) findGroups(b *column.Batch) {
	if cap(m.gids) < b.N {
		m.gids = make([]uint32, b.N)
	}
	m.gids = m.gids[:b.N]
	if len(m.types) == 0 {
		clear(m.gids)
		return
	}
	m.table.Number(b.Cols[:len(m.types)], m.gids)
	m.n = m.table.Len()
}

// Find sets ids[i] to the group ID of row i of b, or to kernel.NoRow if the merger has no such
// group. The merger must have group columns.
func (m *Merger) Find(b *column.Batch, ids []uint32) error {
	if err := m.check(b); err != nil {
		return err
	}
	m.table.Find(b.Cols[:len(m.types)], ids)
	return nil
}

func (m *Merger) grow() {
	if m.n <= m.grown {
		return
	}
	m.grown = max(m.n, 2*m.grown)
	for _, a := range m.accs {
		a.Grow(m.grown)
	}
}

// Finish returns the groups with their results, in order of appearance. Without
// group columns it is exactly one row. The merger must not be used afterwards. Finish ends early
// if it reaches one of the limits.
func (m *Merger) Finish(limits agg.Limits) (*column.Batch, error) {
	out := &column.Batch{N: m.n, Cols: m.table.Rows()}
	for i, a := range m.accs {
		v := column.New(m.specs[i].ResultType(), m.n)
		if err := m.specs[i].Final(a, 0, m.n, v, limits); err != nil {
			return nil, err
		}
		out.Cols = append(out.Cols, v)
	}
	return out, nil
}
