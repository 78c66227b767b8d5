package build

import (
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// elementPlan holds the encoding options for the elements of a list column.
type elementPlan struct{ dict, noDict bool }

// planList moves the dictionary options of a list column to its elements, because lists themselves
// have no dictionary.
func (p *plan) planList() error {
	f := p.field
	p.elements = elementPlan{dict: p.dict, noDict: p.noDict}
	inverted := p.inverted && p.noDict
	switch k := f.Type.Elem().Kind(); { // same rules as for scalar columns
	case k == schema.KindBool:
		p.elements = elementPlan{dict: true}
	case noDictKind(k) && !p.elements.dict:
		p.elements.noDict = true
	}
	p.dict, p.noDict = false, true
	switch {
	case inverted:
		return segment.Unsupportedf("column %q cannot have an inverted index because it has no dictionary", f.Name)
	case p.sorted:
		return segment.Unsupportedf("cannot sort by column %q because it is an array (type %v)", f.Name, f.Type)
	case p.elements.dict && (p.elements.noDict || noDictKind(f.Type.Elem().Kind())):
		return segment.Unsupportedf("column %q of type %v cannot have a dictionary or an inverted index because it uses raw encoding", f.Name, f.Type)
	}
	return nil
}

// list writes the offsets, the elements as a child column and, if configured, an inverted index.
func (e *encodedColumn) list(d *data, p *plan) error {
	v := d.values
	e.entry.Meta.Encoding = segment.EncodingRaw
	starts := make([]int64, d.n+1)
	for i := range starts {
		starts[i] = int64(v.Offsets[i] - v.Offsets[0])
	}
	e.buffer(format.RoleOffsets, encoding.AppendFOR(nil, starts))
	elems, err := elements(v)
	if err != nil {
		return err
	}
	field := schema.Field{Name: p.field.Name, Type: d.typ.Elem(), Role: p.field.Role}
	child, err := encode(elems, &plan{
		yielder: p.yielder, field: &field, dict: p.elements.dict, noDict: p.elements.noDict, codec: p.codec, hasCodec: p.hasCodec,
	})
	e.child, e.entry.ChildRows = child, uint32(elems.n)
	if err != nil || !p.inverted || elems.dict == nil || elems.allNull {
		return err
	}
	e.buffer(format.RoleInverted, index.AppendInvertedLists(nil, elems.ids, starts, elems.dict.N, elems.isNull()))
	return nil
}
