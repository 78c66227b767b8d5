package temporal

import (
	"slices"

	"github.com/alluviumdb/alluvium/segment"
)

// view is a segment that selects documents of another segment, in order and possibly repeated, and
// can add or override columns.
type view struct {
	of   segment.Segment
	docs []uint32 // selected documents; nil selects each document once
	meta segment.Metadata
	own  []segment.Column
}

func newView(of segment.Segment, docs []uint32) *view {
	v := &view{of: of, docs: docs, meta: *of.Metadata()}
	v.meta.Columns = slices.Clone(v.meta.Columns)
	if docs == nil {
		return v
	}
	v.meta.NumDocs, v.meta.RowSum = uint32(len(docs)), 0
	for i := range v.meta.Columns {
		v.meta.Columns[i] = *pickedMeta(&v.meta.Columns[i])
	}
	return v
}

// gathered copies column metadata for a view. Bounds and sort order remain valid, but indexes do
// not.
func gathered(m *segment.ColumnMeta) *segment.ColumnMeta {
	out := *m
	out.Indexes, out.Bytes = nil, 0
	return &out
}

// pickedMeta adapts column metadata for a view that omits or repeats documents. It marks the NULL
// count as inexact, because recounting would read the null bitmap of every column, including those
// that the query does not use.
func pickedMeta(m *segment.ColumnMeta) *segment.ColumnMeta {
	out := gathered(m)
	out.NullsInexact = m.Nulls > 0
	return out
}

// add adds or overrides column id with c.
func (v *view) add(id uint32, c segment.Column) {
	meta := *gathered(c.Meta())
	meta.ID, meta.JSON = id, nil // the view does not expose the sub-columns of c
	v.own = append(v.own, &renamed{c, &meta})
	if old := v.meta.Column(id); old != nil {
		*old = meta
		return
	}
	v.meta.Columns = append(v.meta.Columns, meta)
}

// renamed exposes a column under a different column id.
type renamed struct {
	segment.Column
	meta *segment.ColumnMeta
}

// Meta implements segment.Column.
func (r *renamed) Meta() *segment.ColumnMeta { return r.meta }

// Metadata implements segment.Segment.
func (v *view) Metadata() *segment.Metadata { return &v.meta }

// NumDocs returns the number of documents.
func (v *view) NumDocs() uint32 { return v.meta.NumDocs }

// Column returns the view's own column, or else the underlying segment's.
func (v *view) Column(id uint32) (segment.Column, error) {
	for _, c := range v.own {
		if c.Meta().ID == id {
			return c, nil
		}
	}
	c, err := v.of.Column(id)
	if err != nil || v.docs == nil {
		return c, err
	}
	if c != nil {
		return newGatherColumn(c, v.docs), nil
	}
	if id == segment.SeqColumnID {
		// The view omits or repeats documents, so _seq can no longer be derived from the document
		// id.
		return newRowNumbers(v.of.Metadata().FirstSeq, v.docs), nil
	}
	return nil, nil
}

// Retain retains the underlying segment.
func (v *view) Retain() bool { return v.of.Retain() }

// Release undoes a Retain.
func (v *view) Release() { v.of.Release() }
