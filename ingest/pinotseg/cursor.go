package pinotseg

import (
	"bytes"
	"io"
	"strings"

	"github.com/RoaringBitmap/roaring/v2"
)

// Cursor reads the rows of one column in order. It keeps either the column's dictionary or one
// chunk of raw values in memory.
type Cursor struct {
	row    uint32
	nulls  *roaring.Bitmap // the rows that are NULL; nil if there are none
	values [][]byte
	held   int // bytes allocated when the column was opened

	// A dictionary-encoded column uses ids and dict. A raw column uses chunks.
	ids    idReader
	dict   dictionary
	chunks *chunkReader
}

// Cursor opens a column for reading. If it returns ErrUnsupported, the segment's other columns may
// still be readable.
func (s *Segment) Cursor(col Column) (*Cursor, error) {
	if _, known := widths[col.Type]; !known {
		return nil, unsupported("columns of type %s", col.Type)
	}
	c := &Cursor{}
	if s.Rows == 0 { // an empty segment has no indexes
		return c, nil
	}
	nulls, err := s.index(col.Name, nullIndex)
	if nulls != nil && nulls.Size() > 0 {
		c.held = int(nulls.Size())
		if err = s.Reserve(c.held); err == nil {
			c.nulls, err = readBitmap(nulls, 0, nulls.Size())
		}
	}
	if err != nil {
		return nil, err
	}
	forward, err := s.index(col.Name, forwardIndex)
	if err != nil {
		return nil, err
	}
	switch raw := s.propertyIs(col, "hasDictionary", "false") || s.propertyIs(col, "forwardIndexEncoding", "RAW"); {
	case raw && forward == nil:
		err = unsupported("a column that has neither a forward index nor a dictionary")
	case raw:
		c.chunks, err = openChunks(forward, col, s.Rows, s.Reserve)
	default:
		if c.dict, err = s.dictionary(col); err == nil {
			c.ids, err = s.idReader(col, forward, c.dict.n)
		}
	}
	if err != nil {
		return nil, err
	}
	c.held += len(c.dict.data)
	switch ids := c.ids.(type) {
	case *entryDictIDs:
		c.held += 4 * (len(ids.offsets) + len(ids.ids))
	case *invertedIDs:
		c.held += 4 * len(ids.ids)
	case nil:
		c.held += 24 * len(c.chunks.extents)
	}
	return c, nil
}

// Bytes estimates the cursor's current memory. A small archive can expand to gigabytes per column,
// so callers must limit the total over their cursors.
func (c *Cursor) Bytes() int {
	n := c.held + 24*cap(c.values)
	if c.chunks != nil {
		n += c.chunks.held
	}
	return n
}

// propertyIs reports whether a column property equals value, ignoring case.
func (s *Segment) propertyIs(col Column, property, value string) bool {
	return strings.EqualFold(s.meta["column."+col.Name+"."+property], value)
}

func (s *Segment) count(col Column, property string) (int, error) {
	return s.meta.count("column." + col.Name + "." + property)
}

// Next returns the next row's values: exactly one unless the column is multi-valued. They are valid
// until the next call. A NULL row holds the column's default. Call Next at most Segment.Rows times.
func (c *Cursor) Next() (values [][]byte, null bool, err error) {
	c.values = c.values[:0]
	if c.chunks != nil {
		c.values, err = c.chunks.next(c.values)
	} else {
		err = c.lookUp()
	}
	null = c.nulls != nil && c.nulls.Contains(c.row)
	c.row++
	return c.values, null, err
}

func (c *Cursor) lookUp() error {
	ids, err := c.ids.next()
	for _, id := range ids {
		if int(id) >= c.dict.n {
			return corrupt("id %d is out of range for a dictionary of %d values", id, c.dict.n)
		}
		c.values = append(c.values, c.dict.value(int(id)))
	}
	return err
}

// readBitmap reads a Roaring bitmap in its portable form.
func readBitmap(r *io.SectionReader, start, size int64) (*roaring.Bitmap, error) {
	b, err := read(r, start, size)
	if err != nil {
		return nil, err
	}
	m := roaring.New()
	if _, err := m.ReadFrom(bytes.NewReader(b)); err != nil {
		return nil, corrupt("bitmap: %v", err)
	}
	return m, nil
}

// dictionary maps IDs to values. The fixed-width format concatenates the values and pads strings
// with NULs. The variable-length format starts with ".vl;", version 1, the count n, and the
// position of n+1 offsets.
type dictionary struct {
	data    []byte
	n       int
	width   int
	padded  bool
	offsets []byte // boundaries of variable-length values; nil if all values have one width
}

const varLengthMagic = ".vl;\x00\x00\x00\x01"

func (s *Segment) dictionary(col Column) (d dictionary, err error) {
	r, err := s.index(col.Name, dictionaryIndex)
	if err != nil {
		return d, err
	}
	if r == nil {
		return d, corrupt("the column's dictionary is missing")
	}
	if d.data, err = readReserved(r, 0, r.Size(), s.Reserve); err != nil {
		return d, err
	}
	d.width = widths[col.Type]
	if d.width == 0 && len(d.data) >= 20 && bytes.HasPrefix(d.data, []byte(varLengthMagic)) {
		return d, d.readOffsets()
	}
	if d.n, err = s.count(col, "cardinality"); err != nil {
		return d, err
	}
	if d.width == 0 && d.n > 0 {
		d.width, d.padded = len(d.data)/d.n, col.Type == String || col.Type == JSON
	}
	if d.n*d.width != len(d.data) {
		return d, corrupt("a dictionary of %d values cannot fit in %d bytes", d.n, len(d.data))
	}
	return d, nil
}

func (d *dictionary) readOffsets() error {
	n, start, size := word(d.data, 8), word(d.data, 12), int64(len(d.data))
	if start+4*(n+1) > size {
		return corrupt("a dictionary of %d values cannot fit in %d bytes", n, size)
	}
	d.n, d.offsets = int(n), d.data[start:]
	for i := range d.n {
		if end := word(d.offsets, 4*i+4); word(d.offsets, 4*i) > end || end > size {
			return corrupt("dictionary entry %d has invalid offsets", i)
		}
	}
	return nil
}

func (d *dictionary) value(id int) []byte {
	if d.offsets != nil {
		return d.data[word(d.offsets, 4*id):word(d.offsets, 4*id+4)]
	}
	v := d.data[id*d.width:][:d.width]
	if d.padded {
		if end := bytes.IndexByte(v, 0); end >= 0 {
			return v[:end]
		}
	}
	return v
}
