package build

import (
	"errors"

	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// text writes the text index of a column. The index is omitted if the column is constant or the
// index would exceed the format's limits or plan.maxBytes; queries then scan.
func (e *encodedColumn) text(d *data, p *plan) error {
	if !p.text || e.entry.Meta.Encoding == segment.EncodingConst {
		return nil
	}
	b := index.NewTextBuilder()
	b.MaxBytes, b.Stop = p.maxBytes, p.growWith(d, b.Bytes)
	nulls := d.nullBits()
	var words [][]uint32
	if d.dict != nil {
		words = make([][]uint32, d.dict.N)
		for i := range words {
			words[i] = b.Words(d.dict.Bytes(i))
		}
	}
	for i := range d.n {
		switch {
		case nulls.Get(i):
		case d.dict != nil:
			b.Add(uint32(i), words[d.ids[i]])
		default:
			b.Add(uint32(i), b.Words(d.values.Bytes(i)))
		}
	}
	p.yield()
	buf, err := b.Append(nil)
	if errors.Is(err, index.ErrIndexTooLarge) {
		return nil
	}
	if err == nil {
		e.buffer(format.RoleText, buf)
	}
	return err
}
