package build

import (
	"slices"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
)

// maxBases limits the columns whose dictionary ids stay in memory, at four bytes per row each, so
// that later columns can be encoded as a function of them.
const maxBases = 4

// bases holds the written columns on which later columns may be functionally dependent.
type bases struct{ columns []baseColumn }

type baseColumn struct {
	id   uint32
	ids  []uint32
	card int
}

// add retains a column as a candidate from which later columns may be derived. Low-cardinality
// columns are skipped, because they are unlikely to determine another column.
func (b *bases) add(id uint32, d *data) {
	if b != nil && len(b.columns) < maxBases && d.nulls == nil && d.dict.N > smallCardinality && d.dict.N <= d.n/4 {
		b.columns = append(b.columns, baseColumn{id, d.ids, d.dict.N})
	}
}

// find returns an earlier column that functionally determines d, and a table that maps that
// column's dictionary ids to the ids of d. The lookup slows scans by about 1 ns per row, so it must
// save enough space: d must need more than one byte per id, and the earlier column may have at most
// twice the cardinality of d.
func (b *bases) find(d *data) (*baseColumn, []uint32) {
	if b == nil || d.nulls != nil || d.dict.N <= smallCardinality {
		return nil, nil
	}
	for i := range b.columns {
		c := &b.columns[i]
		if c.card < d.dict.N || c.card > 2*d.dict.N {
			continue
		}
		if table := dependencyTable(c, d.ids); table != nil {
			return c, table
		}
	}
	return nil, nil
}

// dependencyTable returns the mapping from the ids of c to ids, or nil if there is no functional
// dependency.
func dependencyTable(c *baseColumn, ids []uint32) []uint32 {
	// Until the last loop, entries hold the mapped id plus one, so that 0 can mean "not mapped
	// yet".
	table := make([]uint32, c.card)
	for i, from := range c.ids {
		switch table[from] {
		case 0:
			table[from] = ids[i] + 1
		case ids[i] + 1:
		default:
			return nil
		}
	}
	for i := range table {
		table[i]-- // cannot underflow: every dictionary id of c occurs in some row, so it was mapped
	}
	return table
}

// derived tries to store the dictionary ids of d as a lookup table indexed by the ids of an earlier
// column. It reports whether it found such a column.
func (e *encodedColumn) derived(d *data, p *plan) bool {
	base, table := p.bases.find(d)
	if base == nil {
		return false
	}
	e.entry.Meta.Encoding = segment.EncodingDerived
	e.buffer(format.RoleForward, encoding.AppendDerived(nil, base.id, table, d.dict.N))
	return true
}

// deriveLate handles a column that was encoded in parallel with the columns before it. If one of
// those columns functionally determines it, deriveLate replaces its ids with a lookup table
// (derived encoding), as a sequential build would. Otherwise it offers the column as a base for
// later columns.
func (e *encodedColumn) deriveLate(d *data, p *plan) {
	if enc := e.entry.Meta.Encoding; d.dict == nil || enc != segment.EncodingDict && enc != segment.EncodingRLE {
		return
	}
	if !e.derived(d, p) {
		p.bases.add(p.field.ID, d)
		return
	}
	last := len(e.buffers) - 1
	replaced := slices.IndexFunc(e.buffers, func(b pendingBuffer) bool { return b.role == format.RoleForward })
	e.buffers[replaced], e.buffers = e.buffers[last], e.buffers[:last]
}
