package mutable

import (
	"math"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// Block is one closed block of all columns, usually backed by a mapped file. The file stays alive
// as long as a segment or view references the block.
type Block struct {
	parts         []*part
	newDictValues []*column.Vector // per column: the values that the block added to the dictionary, or nil
}

// Holds reports whether addr is within one of the view's mapped files.
func (v *View) Holds(addr uintptr) bool {
	if len(v.st.cols) == 0 {
		return false
	}
	for _, p := range v.st.cols[0].closed {
		if f, ok := p.file.(interface{ Holds(uintptr) bool }); ok && f.Holds(addr) {
			return true
		}
	}
	return false
}

// closedValues is the serializable raw data of a closed block.
type closedValues interface {
	values
	put(w *frame.Writer)
}

// Blocks returns the number of closed blocks that the view has.
func (v *View) Blocks() int { return int(v.st.rows / segment.BlockRows) }

// PutBlock serializes closed block k into a frame. For each column it writes the dictionary values
// that the block introduced, then the block's rows. FORMAT.md describes the layout.
func (v *View) PutBlock(w *frame.Writer, k int) {
	for i := range v.st.cols {
		st := &v.st.cols[i]
		p, known := st.closed[k], 0
		if k > 0 {
			known = st.closed[k-1].dictSize
		}
		w.Uint(uint64(st.id))
		w.Uint(uint64(p.dictSize - known))
		if p.dictSize > known {
			putVector(w, st.dict.values.Slice(known, p.dictSize))
		}
		p.put(w)
	}
}

// put adds a closed part to a frame.
func (p *part) put(w *frame.Writer) {
	w.Uint(uint64(p.packed))
	w.Array(encoding.Bytes(p.nulls))
	if p.ids == nil {
		w.Uint(0)
		p.zone.put(w)
		p.vals.(closedValues).put(w)
		return
	}
	ids := p.ids.(packedIDs)
	w.Uint(1)
	w.Uint(uint64(p.lo))
	w.Uint(uint64(p.hi))
	w.Array(ids.buf)
	p.post.put(w)
}

func (p *postings) put(w *frame.Writer) {
	if p == nil {
		w.Uint(0)
		return
	}
	w.Uint(1)
	for _, a := range [][]uint32{p.ids, p.counts, p.starts} {
		w.Array(encoding.Bytes(a))
	}
	w.Array(encoding.Bytes(p.rows))
	w.Array(encoding.Bytes(p.words))
}

func (z *zone) put(w *frame.Writer) {
	if z == nil {
		w.Uint(0)
		return
	}
	w.Uint(1)
	w.Int(z.minInt)
	w.Int(z.maxInt)
	w.Uint(math.Float64bits(z.minFloat))
	w.Uint(math.Float64bits(z.maxFloat))
}

// descriptorBytes estimates the heap memory with which a saved part describes the data in its file. That adds up in
// wide tables whose values compress well.
func (p *part) descriptorBytes() int64 {
	const partBytes, listBytes, pageSliceBytes = 320, 500, 24
	switch v := p.vals.(type) {
	case *pagedValues:
		return partBytes + pageSliceBytes*int64(len(v.full))
	case *listValues:
		return partBytes + listBytes
	}
	return partBytes
}

// ReadBlock decodes a block written by PutBlock. The block points into the memory that r reads, so
// it keeps a reference to file, the owner of that memory. If fresh is true, the data was just
// written, and ReadBlock does not validate dictionary IDs and compressed pages.
func ReadBlock(r *frame.Reader, s *schema.Schema, file any, fresh bool) (*Block, error) {
	fields := s.Fields
	b := &Block{parts: make([]*part, len(fields)), newDictValues: make([]*column.Vector, len(fields))}
	for i := range fields {
		f := &fields[i]
		if id := r.Uint(); uint32(id) != f.ID && r.Err() == nil {
			return nil, segment.Corruptf("block has column id %d, expected %d", id, f.ID)
		}
		if n := r.Uint(); n > 0 {
			v, err := readVector(r, f.Type)
			if err != nil {
				return nil, err
			}
			b.newDictValues[i] = v
		}
		p, err := readPart(r, f.Type, fresh)
		if err != nil {
			return nil, err
		}
		p.file, p.held = file, p.descriptorBytes()
		b.parts[i] = p
	}
	return b, r.Err()
}

func readPart(r *frame.Reader, t schema.Type, fresh bool) (*part, error) {
	p := &part{closed: true, packed: int64(r.Uint() & math.MaxInt64), nulls: encoding.View[uint64](r.Array())}
	if len(p.nulls) != 0 && len(p.nulls) != nullWords {
		return nil, segment.Corruptf("a block's NULL bitmap has an invalid length of %d", len(p.nulls))
	}
	var err error
	if r.Uint() == 0 {
		p.zone = readZone(r)
		p.vals, err = readValues(r, t, fresh)
		return p, err
	}
	p.lo, p.hi = uint32(r.Uint()), uint32(r.Uint())
	buf := r.Array()
	if r.Err() != nil || p.lo > p.hi {
		return nil, segment.Corruptf("invalid id range %d to %d in a block", p.lo, p.hi)
	}
	if p.ids, err = openIDs(buf, p.lo&^63, p.hi, fresh); err != nil {
		return nil, err
	}
	p.post, err = readPostings(r)
	return p, err
}

func readZone(r *frame.Reader) *zone {
	if r.Uint() == 0 {
		return nil
	}
	return &zone{minInt: r.Int(), maxInt: r.Int(), minFloat: math.Float64frombits(r.Uint()), maxFloat: math.Float64frombits(r.Uint())}
}

// readValues reads the raw values of a closed block. The result must alias the frame, because a copy would not count
// toward any memory limit.
func readValues(r *frame.Reader, t schema.Type, fresh bool) (values, error) {
	switch t.Kind() {
	case schema.KindInt32:
		return openInts(r.Array(), int32Slot)
	case schema.KindInt64:
		return openInts(r.Array(), int64Slot)
	case schema.KindBool, schema.KindDecimal, schema.KindInterval:
		return readCodedScalars(r, t, segment.BlockRows)
	}
	if isCodedList(t) {
		v, err := readCodedVector(r, t)
		if err == nil && v.n != segment.BlockRows {
			return nil, segment.Corruptf("block has an invalid row count of %d", v.n)
		}
		return v, err
	}
	v, err := readVector(r, t)
	if err != nil {
		return nil, err
	}
	if v.N == 0 && t.Kind() == schema.KindBytes {
		return readPages(r, segment.BlockRows, fresh)
	}
	if v.N != segment.BlockRows {
		return nil, segment.Corruptf("block has an invalid row count of %d", v.N)
	}
	switch t.Kind() {
	case schema.KindFloat32:
		return &numberValues[float32]{fixedValues[float32]{vals: v.Float32s, slot: float32Slot}}, nil
	case schema.KindFloat64:
		return &numberValues[float64]{fixedValues[float64]{vals: v.Float64s, slot: float64Slot}}, nil
	case schema.KindBytes:
		return &bytesValues{offsets: v.Offsets, data: v.Data}, nil
	}
	return &listValues{runs: []listRun{{vec: v}}}, nil
}

// readCodedScalars reads n values of a type that has a fixedCodec.
func readCodedScalars(r *frame.Reader, t schema.Type, n int) (closedValues, error) {
	switch t.Kind() {
	case schema.KindBool:
		return readCoded(r, boolCode, n)
	case schema.KindDecimal:
		return readCoded(r, decimalCode, n)
	default:
		return readCoded(r, intervalCode, n)
	}
}

func readCoded[T any](r *frame.Reader, c *fixedCodec[T], n int) (closedValues, error) {
	buf := r.Array()
	if len(buf) != n*c.size {
		return nil, segment.Corruptf("invalid block size of %d bytes for %d-byte values", len(buf), c.size)
	}
	return &codedValues[T]{buf: buf, code: c}, nil
}

// put implements closedValues.
func (nv *numberValues[T]) put(w *frame.Writer) {
	v := &column.Vector{Type: typeOf[T](), N: len(nv.vals)}
	*nv.slot(v) = nv.vals
	putVector(w, v)
}

// typeOf returns the schema type of the float type T. Closed integer blocks use forValues instead.
func typeOf[T encoding.Number]() schema.Type {
	var x T
	if _, ok := any(x).(float32); ok {
		return schema.Float32
	}
	return schema.Float64
}

func (b *bytesValues) put(w *frame.Writer) {
	putVector(w, &column.Vector{Type: schema.Bytea, N: len(b.offsets) - 1, Offsets: b.offsets, Data: b.data})
}

func (l *listValues) put(w *frame.Writer) { putVector(w, l.runs[0].vec) }

func readPostings(r *frame.Reader) (*postings, error) {
	if r.Uint() == 0 {
		return nil, r.Err()
	}
	p := &postings{}
	for _, a := range []*[]uint32{&p.ids, &p.counts, &p.starts} {
		*a = encoding.View[uint32](r.Array())
	}
	p.rows, p.words = encoding.View[uint16](r.Array()), encoding.View[uint64](r.Array())
	if len(p.counts) != len(p.ids) || len(p.starts) != len(p.ids) {
		return nil, segment.Corruptf("invalid posting lists for %d ids", len(p.ids))
	}
	for i, n := range p.counts {
		end, have := uint64(p.starts[i])+uint64(n), uint64(len(p.rows))
		if n > maxListed {
			end, have = uint64(p.starts[i])+containerWords, uint64(len(p.words))
		}
		if end > have {
			return nil, segment.Corruptf("posting lists refer to rows out of range")
		}
	}
	return p, r.Err()
}
