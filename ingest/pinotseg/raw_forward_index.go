package pinotseg

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"io"
)

// chunkReader reads a raw (non-dictionary) forward index, which consists of independently
// compressed chunks. There are two layouts.
//
// Fixed row count (up to version 3, and all versions for single-value numbers): the header holds
// the version, chunk count, rows per chunk and maximum value length. Version 2 adds the total rows,
// the codec and the start of the chunk offsets. A chunk holds either fixed-width values, or one
// offset per row followed by the values.
//
// Target size (other values from version 4): the header holds the version, target chunk size, codec
// and start of the chunks, followed by each chunk's first row and offset (little-endian). A chunk
// holds its row count and offsets (little-endian) and the values. An oversized value gets its own
// chunk.
type chunkReader struct {
	r       *io.SectionReader
	col     Column
	version int64
	codec   codec
	bySize  bool  // chunks have a target size instead of a fixed row count
	step    int   // bytes per value; 0 for variable length
	rows    int   // rows per chunk; unused if bySize is true
	bound   int64 // maximum decompressed chunk size
	extents []chunkExtent
	left    int // rows in the chunks not yet loaded

	held int      // memory of the current chunk in bytes
	data []byte   // the current chunk
	ends []uint32 // offsets in data that delimit the unread values; nil for fixed-width values
}

// chunkExtent is the byte range of a chunk.
type chunkExtent struct {
	start, end int64
	bare       bool // a single value without a chunk header
}

// maxChunkVersion is the newest supported raw forward index version.
const maxChunkVersion = 5

// maxChunks bounds the in-memory list of a column's chunks.
const maxChunks = 1 << 24

func openChunks(r *io.SectionReader, col Column, rows int, reserve func(int) error) (*chunkReader, error) {
	head, err := read(r, 0, 16)
	if err != nil {
		return nil, err
	}
	c := &chunkReader{r: r, col: col, version: word(head, 0), left: rows, codec: codec{reserve: reserve}}
	if !col.List {
		c.step = widths[col.Type]
	}
	switch {
	case bytes.HasPrefix(head, []byte("CLP.v")):
		return nil, unsupported("the CLP codec")
	case c.version < 1 || c.version > maxChunkVersion:
		return nil, unsupported("raw forward index version %d", c.version)
	case c.version >= 4 && c.step == 0:
		err = c.readExtentsBySize(head)
	default:
		err = c.readExtentsByRows(head)
	}
	for i := range c.extents {
		if c.extents[i].end = r.Size(); i > 0 {
			c.extents[i-1].end = c.extents[i].start
		}
	}
	return c, cmp.Or(err, c.codec.check())
}

func (c *chunkReader) readExtentsByRows(head []byte) (err error) {
	n, rows, longest := word(head, 4), word(head, 8), word(head, 12)
	if rows == 0 || rows > maxChunkBytes || c.step > 0 && longest != int64(c.step) {
		return corrupt("invalid chunk layout: %d values of %d bytes", rows, longest)
	}
	c.rows, c.bound, c.codec.id = int(rows), rows*(4+longest), snappyCodec
	start, width := int64(len(head)), 4
	if c.version > 1 {
		if head, err = read(c.r, 16, 12); err != nil {
			return err
		}
		c.codec.id, start = word(head, 4), word(head, 8)
	}
	if c.version > 2 {
		width = 8
	}
	if n > maxChunks {
		return corrupt("invalid chunk count %d", n)
	}
	offsets, err := read(c.r, start, n*int64(width))
	for ; err == nil && len(offsets) > 0; offsets = offsets[width:] {
		at := word(offsets, 0)
		if width == 8 {
			at = int64(binary.BigEndian.Uint64(offsets))
		}
		c.extents = append(c.extents, chunkExtent{start: at})
	}
	return err
}

func (c *chunkReader) readExtentsBySize(head []byte) error {
	c.bySize, c.bound, c.codec.id = true, word(head, 4), word(head, 8)
	first := word(head, 12)
	if n := (first - 16) / 8; n > maxChunks {
		return corrupt("invalid chunk count %d", n)
	}
	list, err := read(c.r, 16, first-16)
	for ; err == nil && len(list) >= 8; list = list[8:] {
		c.extents = append(c.extents, chunkExtent{start: first + int64(binary.LittleEndian.Uint32(list[4:])), bare: list[3]&0x80 != 0})
	}
	return err
}

// next appends the values of the next row.
func (c *chunkReader) next(dst [][]byte) ([][]byte, error) {
	if c.step > 0 && len(c.data) == 0 || c.step == 0 && len(c.ends) < 2 {
		if err := c.load(); err != nil {
			return dst, err
		}
	}
	var v []byte
	if c.step > 0 {
		v, c.data = c.data[:c.step], c.data[c.step:]
	} else {
		v, c.ends = c.data[c.ends[0]:c.ends[1]], c.ends[1:]
	}
	if c.col.List {
		return c.split(dst, v)
	}
	return append(dst, v), nil
}

// load reads the next chunk.
func (c *chunkReader) load() error {
	if len(c.extents) == 0 {
		return corrupt("the forward index is truncated: the last %d rows are missing", c.left)
	}
	p := c.extents[0]
	c.extents = c.extents[1:]
	stored, err := readReserved(c.r, p.start, p.end-p.start, c.codec.reserve)
	if err != nil {
		return err
	}
	data, err := c.codec.decompress(stored, c.bound)
	if err != nil {
		return err
	}
	rows := min(c.rows, c.left)
	switch {
	case p.bare:
		rows, c.ends = 1, []uint32{0, uint32(len(data))}
	case c.bySize && len(data) >= 4:
		rows = int(binary.LittleEndian.Uint32(data))
		c.ends, err = readEnds(data[4:], rows, len(data), binary.LittleEndian)
	case c.step == 0:
		c.ends, err = readEnds(data, rows, len(data), binary.BigEndian)
	case rows == 0 || len(data) < rows*c.step:
		err = corrupt("invalid chunk size of %d bytes for %d rows", len(data), rows)
	default:
		data = data[:rows*c.step]
	}
	if err == nil {
		c.data, c.left, c.held = data, c.left-rows, cap(data)+4*len(c.ends)
	}
	return err
}

// readEnds returns the start offset of each row, followed by size.
func readEnds(offsets []byte, rows, size int, order binary.ByteOrder) ([]uint32, error) {
	if rows < 1 || rows > len(offsets)/4 {
		return nil, corrupt("invalid chunk size of %d bytes for %d rows", size, rows)
	}
	ends := make([]uint32, rows+1)
	ends[rows] = uint32(size)
	for i := rows - 1; i >= 0; i-- {
		if ends[i] = order.Uint32(offsets[4*i:]); ends[i] > ends[i+1] {
			return nil, corrupt("a value extends beyond the end of its forward index chunk")
		}
	}
	return ends, nil
}

// split appends the elements of a multi-value row. The row starts with a count, which version 5
// omits for fixed-width types. For variable-length types, all lengths follow the count.
func (c *chunkReader) split(dst [][]byte, list []byte) ([][]byte, error) {
	width := widths[c.col.Type]
	var n int
	switch {
	case width > 0 && c.version >= 5:
		n = len(list) / width
	case len(list) >= 4:
		n, list = int(word(list, 0)), list[4:]
	default:
		return dst, corrupt("invalid list size of %d bytes", len(list))
	}
	if n > min(len(list)/max(width, 4), maxListValues) {
		return dst, corrupt("a list of %d values cannot fit in %d bytes", n, len(list))
	}
	lengths := list
	if width == 0 {
		list = list[4*n:]
	}
	for i := range n {
		size := width
		if width == 0 {
			size = int(word(lengths, 4*i))
		}
		if size > len(list) {
			return dst, corrupt("an element extends beyond the end of its multi-value entry")
		}
		dst, list = append(dst, list[:size]), list[size:]
	}
	return dst, nil
}
