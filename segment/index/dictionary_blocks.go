package index

import (
	"cmp"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
)

// Blocks divides the ids of a dictionary into blocks of 2^Shift, which can be read without the rest
// of the dictionary's buffer. Blocks are only byte ranges of that buffer, and do not change its encoding.
type Blocks struct {
	Type schema.Type
	N    int // values in the whole dictionary
	// Packed is true if the dictionary is an encoding.PackedStrings. Bytes is the size of its buffer.
	Packed bool
	Bytes  int64
	Shift  uint8
	// Separators has a value for each block but the first; see the function Separators.
	Separators *Dictionary
}

// IDs returns the ids [from, to) of block i.
func (b *Blocks) IDs(i int) (from, to int) { return i << b.Shift, min((i+1)<<b.Shift, b.N) }

// Find returns the only block that can contain x. Earlier blocks have smaller values, and later
// blocks have larger ones.
func (b *Blocks) Find(x column.Value) int {
	if i, ok := b.Separators.Lookup(x); ok {
		return int(i) + 1
	}
	return int(b.Separators.LowerBound(x))
}

// Open opens block i as a dictionary of its own. values and table are the untrusted, 8-byte-aligned
// contents of the ranges that Dictionary.Spans returned.
func (b *Blocks) Open(i int, values, table []byte) (*Dictionary, error) {
	from, to := b.IDs(i)
	switch kind := b.Type.Kind(); {
	case b.Packed && kind == schema.KindBytes:
		s, err := encoding.NewPackedRange(table, values, b.N, from, to, b.Type)
		if err != nil {
			return nil, err
		}
		return packedDictionary(s, b.Type), nil
	case b.Packed:
		return nil, errNotStrings(b.Type)
	case kind == schema.KindDecimal:
		return OpenDictionary(slices.Concat(values, table), to-from, b.Type)
	case kind != schema.KindBytes:
		return OpenDictionary(values, to-from, b.Type)
	}
	v := &column.Vector{Type: b.Type, N: to - from, Offsets: slices.Clone(encoding.View[uint32](table)), Data: values}
	for k := len(v.Offsets) - 1; k >= 0; k-- {
		v.Offsets[k] -= v.Offsets[0]
	}
	if len(v.Offsets) != v.N+1 || !validOffsets(v.Offsets, len(values)) {
		return nil, segment.Corruptf("invalid offsets in dictionary block %d", i)
	}
	return NewDictionary(v), nil
}

// Dictionary returns a dictionary that calls block on every access to a block. A search reads one block.
// Values are taken from the result of whole instead if that is not nil, which is faster. Both
// functions must be safe for concurrent use.
func (b *Blocks) Dictionary(block func(i int) *Dictionary, whole func() *Dictionary) *Dictionary {
	r := &blockReader{b, block, whole}
	return &Dictionary{blocks: r, all: segment.PackedValues(b.Type, b.N, r), identity: new(segment.Identity)}
}

// blockReader reads a dictionary one block at a time.
type blockReader struct {
	*Blocks
	block func(i int) *Dictionary
	whole func() *Dictionary
}

// Unblocked returns the whole dictionary if d is read in blocks and the whole is already cached. Otherwise it returns d.
func (d *Dictionary) Unblocked() *Dictionary {
	if d.blocks == nil {
		return d
	}
	return cmp.Or(d.blocks.whole(), d)
}

// Part implements segment.Parts.
func (r *blockReader) Part(id uint32) (*column.Vector, uint32) {
	d, from := r.whole(), uint32(0)
	if d == nil {
		d, from = r.block(int(id>>r.Shift)), id>>r.Shift<<r.Shift
	}
	part, first := d.all.Part(int(id - from))
	return part, from + uint32(first)
}

// UnpackedBytes implements segment.Parts. It returns the stored size, which is too low for packed strings.
func (r *blockReader) UnpackedBytes() int64 { return r.Bytes }

// find returns the block that can contain x, and its first id.
func (r *blockReader) find(x column.Value) (*Dictionary, uint32) {
	i := r.Find(x)
	return r.block(i), uint32(i) << r.Shift
}

// MinBlockShift returns the smallest valid Blocks.Shift.
func (d *Dictionary) MinBlockShift() uint8 {
	if d.packed != nil {
		return d.packed.Shift()
	}
	return 0
}

// Spans returns the byte ranges of the dictionary's buffer that hold the block of ids [from, to).
// The table has the offsets of strings, the scales of decimals or the head of packed strings.
func (d *Dictionary) Spans(from, to int) (values, table encoding.Span) {
	if d.packed != nil {
		return d.packed.Spans(from, to)
	}
	switch v := d.values; v.Kind() {
	case schema.KindBytes:
		data := 4 * (v.N + 1)
		return encoding.Span{From: data + int(v.Offsets[from]), To: data + int(v.Offsets[to])}, encoding.Span{From: 4 * from, To: 4 * (to + 1)}
	case schema.KindDecimal:
		const width = encoding.DecimalBytes - 1
		return encoding.Span{From: width * from, To: width * to}, encoding.Span{From: width*v.N + from, To: width*v.N + to}
	}
	width, _ := dictionaryBytes(d.values.Kind(), 1)
	return encoding.Span{From: width * from, To: width * to}, table
}

// Separators returns the first value of each block of v but the first, as a dictionary buffer.
// A string is cut to its shortest prefix that is above the last value of the previous block.
func Separators(v *column.Vector, shift uint8) []byte {
	out := column.New(v.Type, v.N>>shift)
	for id := 1 << shift; id < v.N; id += 1 << shift {
		if v.Kind() == schema.KindBytes {
			out.AppendBytes(v.Bytes(id)[:encoding.CommonPrefix(v.Bytes(id-1), v.Bytes(id))+1])
		} else {
			out.AppendFrom(v, id)
		}
	}
	return AppendDictionary(nil, out)
}
