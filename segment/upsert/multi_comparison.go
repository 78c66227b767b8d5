package upsert

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// findMultiComparison locates each row's previous version, like Merger.find, in a table with multiple
// comparison columns. Each producer sets its own comparison column and inherits the others.
func (m *Merger) findMultiComparison(x *Index, rows *column.Batch) ([]uint64, error) {
	old, err := m.prepareFetch(x, m.priors(x, rows))
	if err != nil {
		return nil, err
	}
	was := make([]*column.Vector, len(m.at.compare))
	for i, c := range m.at.compare {
		if was[i], err = m.read(x, old, m.fields[c]); err != nil {
			return nil, err
		}
	}
	// The merged comparison values and tombstone flag of each row.
	values, gone := make([][]column.Value, rows.N), make([]bool, rows.N)
	m.late = false
	for i := range rows.N {
		m.dropVoidPrior(i)
		r := &m.before[i]
		var prior []column.Value
		dead := false
		switch r.kind {
		case inBatch:
			prior, dead = values[r.row], gone[r.row]
		case inSegment:
			prior, dead = row(was, r.old), x.dead.has(r.row)
		}
		own := make([]column.Value, len(m.at.compare))
		for k, c := range m.at.compare {
			own[k] = rows.Cols[c].Value(i)
		}
		now, newer := segment.Newer(prior, own)
		if m.rejected[i] != nil {
			now, newer = prior, false
		}
		values[i] = now
		gone[i] = m.deletes(rows, i)
		unconditional := gone[i] && !slices.ContainsFunc(own, func(v column.Value) bool { return !v.Null })
		switch r.late = !newer && !unconditional; {
		case r.late:
			m.late, gone[i] = true, dead
		case dead || gone[i]:
			// Do not merge with the previous version if either that version or the new row is a
			// delete.
			*r, values[i] = priorRow{}, own
		}
		m.mergeErasedFields(rows, i)
	}
	return old, nil
}

// priors locates each row's previous version by arrival order.
func (m *Merger) priors(x *Index, rows *column.Batch) (old []uint64) {
	m.keys.reset(rows.N, x.rule.Seed)
	for _, c := range m.at.keys {
		m.keys.column(rows.Cols[c])
	}
	latest := map[hash]int{}
	m.before = m.before[:0]
	for i := range rows.N {
		h, prior := m.keys.at(i), priorRow{}
		if j, ok := latest[h]; ok {
			prior = priorRow{kind: inBatch, row: uint64(j)}
		} else if r := x.keys.find(h); r.found && r.row() >= x.begin {
			prior = priorRow{kind: inSegment, row: r.row()}
			old = append(old, prior.row)
		}
		latest[h] = i
		m.before = append(m.before, prior)
	}
	return old
}

// row returns the value at index i of each vector in cols.
func row(cols []*column.Vector, i int) []column.Value {
	out := make([]column.Value, len(cols))
	for k, v := range cols {
		out[k] = v.Value(i)
	}
	return out
}
