package pinotseg

import (
	"bufio"
	"cmp"
	"io"
	"math"
	"math/bits"
	"slices"
)

// idReader returns the dictionary IDs of successive rows. They are valid until the next call.
type idReader interface {
	next() ([]uint32, error)
}

// idReader returns a reader for the forward index of a column whose dictionary has n values. The
// index may be nil.
func (s *Segment) idReader(col Column, forward *io.SectionReader, n int) (idReader, error) {
	switch {
	case forward == nil && col.List:
		return nil, unsupported("a multi-value column without a forward index (the order of its values cannot be recovered)")
	case forward == nil:
		return s.invert(col, n)
	case !col.List && s.propertyIs(col, "isSorted", "true"):
		return &sortedIDs{bounds: newBitReader(forward, 32)}, nil
	}
	width, err := s.count(col, "bitsPerElement")
	if err != nil || width < 1 || width > 32 {
		return nil, cmp.Or(err, corrupt("invalid id width of %d bits", width))
	}
	if !col.List {
		return &packedIDs{ids: newBitReader(forward, width)}, nil
	}
	if head, err := read(forward, 0, entriesHeader); err == nil && word(head, 0) == entriesMagic {
		return s.openEntries(forward, head, width)
	}
	total, err := s.count(col, "totalNumberOfEntries")
	if err != nil {
		return nil, err
	}
	return openLists(forward, total, width)
}

// bitReader reads fixed-width integers packed most significant bit first. On error it returns zero
// and sets err.
type bitReader struct {
	r           *bufio.Reader
	held        uint64
	have, width int
	err         error
}

func newBitReader(r *io.SectionReader, width int) *bitReader {
	return &bitReader{r: bufio.NewReaderSize(io.NewSectionReader(r, 0, r.Size()), int(min(r.Size(), 32<<10))), width: width}
}

func (b *bitReader) next() uint32 {
	for b.have < b.width {
		c, err := b.r.ReadByte()
		if err != nil {
			b.err = eofAsCorrupt(err)
			return 0
		}
		b.held, b.have = b.held<<8|uint64(c), b.have+8
	}
	b.have -= b.width
	return uint32(b.held >> b.have & (1<<b.width - 1))
}

func packedBytes(n int64, width int) int64 { return (n*int64(width) + 7) / 8 }

// packedIDs reads a bit-packed single-value forward index.
type packedIDs struct {
	ids *bitReader
	id  [1]uint32
}

func (p *packedIDs) next() ([]uint32, error) {
	p.id[0] = p.ids.next()
	return p.id[:], p.ids.err
}

// sortedIDs reads a sorted index, which stores the first and last row of each ID.
type sortedIDs struct {
	bounds   *bitReader
	id       [1]uint32
	ids      uint32 // dictionary ID whose row range is read next
	row, end int64
}

func (ids *sortedIDs) next() ([]uint32, error) {
	for ids.row == ids.end {
		first, last := int64(int32(ids.bounds.next())), int64(int32(ids.bounds.next()))
		if ids.bounds.err != nil {
			return nil, ids.bounds.err
		}
		if ids.id[0], ids.ids = ids.ids, ids.ids+1; last < first { // no row has this value
			continue
		}
		if first != ids.row {
			return nil, corrupt("the sorted index is not contiguous: a row range begins at row %d, expected row %d", first, ids.row)
		}
		ids.end = last + 1
	}
	ids.row++
	return ids.id[:], nil
}

// maxListValues bounds the values of one row.
const maxListValues = 1 << 22

// multiValueIDs reads a multi-value forward index: offsets for random access (unused), a bitmap
// that marks each row's first value, and the IDs.
type multiValueIDs struct {
	starts, ids *bitReader
	left        int // unread values
	row         []uint32
}

func openLists(r *io.SectionReader, total, width int) (*multiValueIDs, error) {
	startBytes, idBytes := packedBytes(int64(total), 1), packedBytes(int64(total), width)
	starts, err := section(r, r.Size()-idBytes-startBytes, startBytes)
	if err != nil {
		return nil, err
	}
	ids := &multiValueIDs{starts: newBitReader(starts, 1), ids: newBitReader(io.NewSectionReader(r, r.Size()-idBytes, idBytes), width), left: total}
	if ids.starts.next() != 1 {
		return nil, cmp.Or(ids.starts.err, corrupt("the multi-value forward index does not start at a row boundary"))
	}
	return ids, nil
}

func (ids *multiValueIDs) next() ([]uint32, error) {
	if ids.left == 0 {
		return nil, corrupt("the multi-value forward index has fewer entries than the segment has rows")
	}
	for ids.row = ids.row[:0]; len(ids.row) < maxListValues; {
		ids.row = append(ids.row, ids.ids.next())
		if ids.left--; ids.left == 0 || ids.starts.next() == 1 {
			return ids.row, cmp.Or(ids.starts.err, ids.ids.err)
		}
	}
	return nil, unsupported("a list of more than %d values", maxListValues)
}

// entryDictIDs reads an MV_ENTRY_DICT index, which stores each distinct list once. The header is
// followed by each row's list number, the list offsets, and the IDs.
type entryDictIDs struct {
	rows         *bitReader
	offsets, ids []uint32
}

const (
	entriesMagic  = 0xffabcdef
	entriesHeader = 24
)

func (s *Segment) openEntries(r *io.SectionReader, head []byte, width int) (*entryDictIDs, error) {
	if version := word(head, 4) >> 16; version != 1 {
		return nil, unsupported("MV_ENTRY_DICT version %d", version)
	}
	rowWidth, n, total, offsetsAt, idsAt := int(head[7]), word(head, 8), word(head, 12), word(head, 16), word(head, 20)
	rows, err := section(r, entriesHeader, offsetsAt-entriesHeader)
	if err != nil || rowWidth < 1 || rowWidth > 32 {
		return nil, cmp.Or(err, corrupt("invalid bit width %d", rowWidth))
	}
	e := &entryDictIDs{rows: newBitReader(rows, rowWidth)}
	if e.offsets, err = s.unpackAll(r, offsetsAt, n+1, max(bits.Len64(uint64(total)), 1)); err != nil {
		return nil, err
	}
	e.ids, err = s.unpackAll(r, idsAt, total, width)
	return e, err
}

// maxHeldIDs bounds the ids that are in memory at once.
const maxHeldIDs = 1 << 28

func (s *Segment) unpackAll(r *io.SectionReader, start, n int64, width int) ([]uint32, error) {
	part, err := section(r, start, packedBytes(n, width))
	if err != nil || n > maxHeldIDs {
		return nil, cmp.Or(err, unsupported("oversized block of %d dictionary ids", n))
	}
	if err := s.Reserve(4 * int(n)); err != nil {
		return nil, err
	}
	b, out := newBitReader(part, width), make([]uint32, n)
	for i := range out {
		out[i] = b.next()
	}
	return out, b.err
}

func (e *entryDictIDs) next() ([]uint32, error) {
	i := int(e.rows.next())
	if i+1 >= len(e.offsets) || e.offsets[i] > e.offsets[i+1] || int(e.offsets[i+1]) > len(e.ids) || e.offsets[i+1]-e.offsets[i] > maxListValues {
		return nil, corrupt("the multi-value forward index refers to list %d, which is missing or invalid", i)
	}
	return e.ids[e.offsets[i]:e.offsets[i+1]], e.rows.err
}

// invertedIDs holds IDs rebuilt from the inverted index of a column without a forward index.
type invertedIDs struct{ ids []uint32 }

// invert reads an inverted index: n+1 offsets, then a bitmap of rows for each id.
func (s *Segment) invert(col Column, n int) (*invertedIDs, error) {
	r, err := s.index(col.Name, invertedIndex)
	if r == nil {
		return nil, cmp.Or(err, unsupported("a column that has neither a forward nor an inverted index"))
	}
	if s.Rows > maxHeldIDs {
		return nil, corrupt("the inverted index has an invalid size: %d rows", s.Rows)
	}
	if err := s.Reserve(int(min(r.Size(), maxBufferBytes)) + 4*s.Rows); err != nil { // the offsets and any one bitmap, and the IDs
		return nil, err
	}
	offsets, err := read(r, 0, 4*int64(n+1))
	if err != nil {
		return nil, err
	}
	// The offsets are relative to the start of the index or, in some Pinot releases, to the start
	// of the bitmaps.
	shift, total := int64(len(offsets))-word(offsets, 0), uint64(0)
	// A row that appears in no bitmap keeps this invalid ID, and later fails the dictionary lookup.
	ids := slices.Repeat([]uint32{math.MaxUint32}, s.Rows)
	for id := range n {
		rows, err := readBitmap(r, word(offsets, 4*id)+shift, word(offsets, 4*id+4)-word(offsets, 4*id))
		if err != nil {
			return nil, err
		}
		if total += rows.GetCardinality(); total > uint64(s.Rows) {
			break
		}
		for row := range rows.Iterate { // roaring.Values would panic on an empty run container
			if int(row) < len(ids) {
				ids[row] = uint32(id)
			}
		}
	}
	if total != uint64(s.Rows) {
		return nil, corrupt("the inverted index has an invalid size: %d entries for %d rows", total, s.Rows)
	}
	return &invertedIDs{ids}, nil
}

func (ids *invertedIDs) next() ([]uint32, error) {
	id := ids.ids[:1]
	ids.ids = ids.ids[1:]
	return id, nil
}
