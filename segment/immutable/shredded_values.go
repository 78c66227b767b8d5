package immutable

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// shreddedValues reads whole jsonb documents from their sub-columns.
type shreddedValues struct{ documents segment.JSONReader }

func (c *Column) openShredded() error {
	// Reject list elements and star-tree columns, because decoding the footer validates sub-column
	// references only for top-level columns.
	if c.seg.byID == nil || c.seg.Metadata().Column(c.meta.ID) != c.meta {
		return segment.Corruptf("only a top-level column can have JSON sub-columns")
	}
	c.vals = shreddedValues{c.meta.JSON.Open(c.seg, nil)}
	return nil
}

func (s shreddedValues) read(from uint32, n int, dst *column.Vector) error {
	return s.documents.Read(from, n, dst)
}

func (s shreddedValues) gather(docs []uint32, dst *column.Vector) error {
	return s.documents.Gather(docs, dst)
}

func (shreddedValues) match(uint32, int, segment.ValueRange, column.Bitmap) bool { return false }

// subColumns returns the ids of the hidden sub-columns of any shredded jsonb columns among ids.
func (v *View) subColumns(ids ...uint32) (out []uint32) {
	v.each(ids, func(p *columnPieces) {
		if m := p.entry.Meta; m.Encoding == segment.EncodingShredded && m.JSON != nil {
			out = append(out, m.JSON.Inputs(nil)...)
		}
	})
	return out
}
