package immutable

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
)

// openDerived opens a derived column. Instead of a dictionary id per row, such a column stores a
// table that maps the ids of another column, its base, to its own ids.
func (c *Column) openDerived(raw []byte) error {
	i, err := c.baseOf(raw, c.seg.footer, c.seg.byID)
	if err != nil {
		return err
	}
	base, err := c.seg.column(i)
	if err != nil {
		return err
	}
	if base.ids == nil {
		return segment.Corruptf("dictionary ids are derived from column %q, which is not dictionary-encoded", base.meta.Name)
	}
	c.ids, err = encoding.NewDerived(raw, base.ids, base.dict.Len(), c.dict.Len())
	return err
}

// listedBase returns the id of a derived column's base according to the footer.
func listedBase(c *format.Column) (id uint32, ok bool) {
	b := c.Buffer(format.RoleForward)
	if c.Meta.Encoding != segment.EncodingDerived || b == nil || len(b.Params) != 4 {
		return 0, false
	}
	return binary.LittleEndian.Uint32(b.Params), true
}

// baseOf returns the directory index of the column that c derives its dictionary ids from. That
// base must be a top-level column that stores its own ids, which rules out cycles.
func (c *Column) baseOf(raw []byte, f *format.Footer, byID map[uint32]int) (int, error) {
	id, err := encoding.DerivedBase(raw)
	if err != nil {
		return 0, err
	}
	i, ok := byID[id]
	if listed, known := listedBase(c.entry); !ok || !known || listed != id || c.rows != f.Meta.NumDocs || c.meta.Nulls != 0 {
		return 0, segment.Corruptf("dictionary ids are derived from invalid column %d", id)
	}
	m := f.Columns[i].Meta
	if m.Encoding != segment.EncodingDict && m.Encoding != segment.EncodingRLE || m.Nulls != 0 {
		return 0, segment.Corruptf("dictionary ids are derived from column %q, which must be dictionary-encoded and free of NULLs", m.Name)
	}
	return i, nil
}
