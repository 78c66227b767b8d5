package build

import (
	"fmt"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/format"
	"github.com/alluviumdb/alluvium/segment/index"
)

// pendingBuffer is a buffer that has not been written yet.
type pendingBuffer struct {
	role     format.Role
	required bool
	bytes    []byte
}

// encodedColumn is a column ready to be written.
type encodedColumn struct {
	entry   format.Column
	buffers []pendingBuffer
	child   *encodedColumn
}

func (e *encodedColumn) buffer(role format.Role, b []byte) {
	// Buffers for indexes and zone maps are optional, because a reader can decode the column
	// without them. All other buffers are marked as required.
	required := !role.Optional()
	e.buffers = append(e.buffers, pendingBuffer{role: role, required: required, bytes: b})
}

const (
	// maxConst is the size limit for the value of a constant column, which is stored in the footer.
	maxConst = 1024
	// maxBound is the length beyond which text bounds are truncated.
	maxBound = 256
)

// encode chooses the encoding of a column and applies it.
func encode(d *data, p *plan) (*encodedColumn, error) {
	e := &encodedColumn{entry: format.Column{Meta: &segment.ColumnMeta{Type: d.typ, Nulls: uint32(d.nullCount())}}}
	if d.allNull {
		e.entry.Meta.Encoding = segment.EncodingConst
		return e, nil
	}
	if d.nulls != nil {
		d.nulls.RunOptimize()
		b, err := encoding.AppendBitmap(nil, d.nulls)
		if err != nil {
			return nil, err
		}
		e.buffer(format.RoleNulls, b)
	}
	if d.paths != nil {
		if e.entry.Meta.JSON = d.paths; d.paths.Verbatim == 0 {
			e.entry.Meta.Encoding = segment.EncodingShredded
			return e, e.indexes(d, p)
		}
	}
	dict, err := useDictionary(d, p)
	if err != nil {
		return nil, err
	}
	if p.yield(); dict {
		err = e.dictionary(d, p)
	} else {
		err = e.raw(d, p)
	}
	if err != nil {
		return nil, err
	}
	p.yield()
	return e, e.indexes(d, p)
}

// indexes writes the indexes that do not depend on the column's encoding.
func (e *encodedColumn) indexes(d *data, p *plan) error {
	e.pruningIndexes(d, p)
	e.ranges(d, p)
	if err := e.json(d, p); err != nil {
		return err
	}
	if err := e.text(d, p); err != nil {
		return err
	}
	return e.geo(d, p)
}

// dictionary encodes a column as a dictionary and per-row ids.
func (e *encodedColumn) dictionary(d *data, p *plan) error {
	m := e.entry.Meta
	card := d.dict.N
	m.Cardinality = uint32(card)
	e.setRange(d.dict.Value(0), d.dict.Value(card-1))
	m.Sorted = d.nulls == nil && slices.IsSorted(d.ids)
	first := d.dict.Value(0)
	if card == 1 && !p.inverted && len(first.B) <= maxConst {
		m.Encoding = segment.EncodingConst
		first.B = slices.Clone(first.B)
		e.entry.Const = &first
		return nil
	}
	if err := e.values(d); err != nil {
		return err
	}
	w := encoding.Width(card)
	if m.Sorted && 4*(card+1) <= encoding.PackedBytes(d.n, w) {
		m.Encoding = segment.EncodingSortedRuns
		e.buffer(format.RoleForward, encoding.AppendRuns(nil, d.ids, card))
		return nil // each value is one stored range of rows, so no inverted index is needed
	}
	e.ids(d, p)
	if d.n > segment.BlockRows {
		e.buffer(format.RoleZones, index.AppendIntZones(nil, d.ids, d.isNull()))
	}
	if p.inverted {
		e.buffer(format.RoleInverted, index.AppendInverted(nil, d.ids, card, d.isNull()))
	}
	return nil
}

// values writes the dictionary, compressed if possible. Dictionaries of list elements are never
// compressed, because list predicates read them in full.
func (e *encodedColumn) values(d *data) error {
	packed, err := d.packedDictionary()
	if err != nil {
		return err
	}
	if packed != nil {
		e.buffer(format.RoleTexts, packed)
		return nil
	}
	e.buffer(format.RoleDictionary, index.AppendDictionary(nil, d.dict))
	return nil
}

// raw encodes a column without a dictionary.
func (e *encodedColumn) raw(d *data, p *plan) error {
	m, v := e.entry.Meta, d.values
	e.valueRange(d)
	switch d.typ.Kind() {
	case schema.KindInt32:
		encodeInts(e, v.Int32s, d, p)
	case schema.KindInt64:
		encodeInts(e, v.Int64s, d, p)
	case schema.KindFloat32:
		encodeFloats(e, v.Float32s, d, p)
	case schema.KindFloat64:
		encodeFloats(e, v.Float64s, d, p)
	case schema.KindDecimal:
		e.decimals(d)
	case schema.KindInterval:
		m.Encoding = segment.EncodingRaw
		e.buffer(format.RoleForward, encoding.AppendIntervals(nil, v.Intervals[:d.n]))
	case schema.KindBytes:
		m.Encoding = segment.EncodingChunked
		b, err := d.chunked(p)
		if err != nil {
			return err
		}
		e.buffer(format.RoleForward, b)
	case schema.KindList:
		return e.list(d, p)
	default:
		return fmt.Errorf("build: cannot store values of type %v", d.typ)
	}
	return nil
}

// encodeInts chooses between plain values, frame of reference and deltas.
func encodeInts[T int32 | int64](e *encodedColumn, v []T, d *data, p *plan) {
	m := e.entry.Meta
	m.Sorted = d.nulls == nil && slices.IsSorted(v)
	if d.n > segment.BlockRows {
		e.buffer(format.RoleZones, index.AppendIntZones(nil, v, d.isNull()))
	}
	v = fillNulls(v, d.nullBits())
	plain := encoding.SizeRaw(v)
	frame, delta := encoding.SizeFOR(v), encoding.SizeDelta(v)
	if p.hasCodec && p.codec == encoding.CodecNone {
		m.Encoding = segment.EncodingRaw
		e.buffer(format.RoleForward, encoding.AppendRaw(nil, v))
		return
	}
	if runs := intRuns(v, min(plain, frame, delta)); runs != nil {
		m.Encoding = segment.EncodingRLE
		e.buffer(format.RoleForward, encoding.AppendFOR(runs.AppendMap(nil), runs.Values))
		return
	}
	switch {
	case plain <= frame && plain <= delta:
		m.Encoding = segment.EncodingRaw
		e.buffer(format.RoleForward, encoding.AppendRaw(nil, v))
	case delta < frame-frame/4:
		// Delta encoding must save 25%, because reading a single value has to decode a whole block.
		m.Encoding = segment.EncodingDelta
		e.buffer(format.RoleForward, encoding.AppendDelta(nil, v))
	default:
		m.Encoding = segment.EncodingFOR
		e.buffer(format.RoleForward, encoding.AppendFOR(nil, v))
	}
}

// fillNulls replaces each NULL with the preceding value, so that NULLs do not increase a block's
// bit width.
func fillNulls[T encoding.Number](v []T, nulls column.Bitmap) []T {
	if nulls == nil {
		return v
	}
	out := append(resource.Make[T](len(v))[:0], v...)
	first := 0
	for nulls.Get(first) {
		first++ // terminates, because at least one row is not NULL
	}
	prev := v[first]
	for i := range out {
		if nulls.Get(i) {
			out[i] = prev
		}
		prev = out[i]
	}
	return out
}

// decimals encodes a decimal column, as scaled integers if all values share a scale and fit in an
// int64.
func (e *encodedColumn) decimals(d *data) {
	m := e.entry.Meta
	if ints, scale, ok := scaledInts(d); ok {
		m.Encoding = segment.EncodingFOR
		e.entry.DecimalScale, e.entry.HasDecimalScale = scale, true
		e.buffer(format.RoleForward, encoding.AppendFOR(nil, fillNulls(ints, d.nullBits())))
		return
	}
	m.Encoding = segment.EncodingRaw
	e.buffer(format.RoleForward, encoding.AppendDecimals(nil, d.values.Decimals[:d.n]))
}

// scaledInts returns the coefficients if all decimals have one scale and fit int64.
func scaledInts(d *data) (ints []int64, scale uint8, ok bool) {
	nulls := d.nullBits()
	ints, seen := resource.Make[int64](d.n), false
	for i, x := range d.values.Decimals[:d.n] {
		if nulls.Get(i) {
			continue
		}
		if !x.Coef.IsInt64() || x.IsSpecial() || seen && x.Scale != scale {
			return nil, 0, false
		}
		ints[i], scale, seen = int64(x.Coef.Lo), x.Scale, true
	}
	return ints, scale, seen
}

// elements returns the elements of all lists as a column.
func elements(v *column.Vector) (*data, error) {
	// Only a copy empties the strings of NULL elements.
	if all := *v.Elems; v.Offsets[0] == 0 && int(v.Offsets[v.N]) == all.N && (!all.HasNulls() || all.Kind() != schema.KindBytes) {
		d := &data{typ: v.Type.Elem(), n: all.N, values: &all}
		d.addNulls(&all, 0)
		all.Nulls = nil
		d.normalise()
		return d, nil
	}
	part := v.Elems.Slice(int(v.Offsets[0]), int(v.Offsets[v.N]))
	d := &data{typ: v.Type.Elem(), n: part.N, values: column.New(v.Type.Elem(), part.N)}
	d.addNulls(part, 0)
	err := appendRows(d.values, part)
	d.normalise()
	return d, err
}
