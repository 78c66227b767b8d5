package mutable

import (
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// Rows holds consecutive rows of a segment, for Segment.AppendRows. Repeated strings stay dictionary-encoded and
// documents stay compressed, because one block of either can take gigabytes otherwise.
type Rows struct {
	N    int
	Cols []column.Encoded // in schema order; a column that is in documents has no values here

	documents []*documents    // by column, or nil
	encodings []blockEncoding // of the block that the rows came from, by column; nil if unknown
}

// blockEncoding says how a block of a column stores its rows. The values are part of the journal's format.
type blockEncoding uint8

const (
	dictionaryBlock blockEncoding = iota
	rawBlock
	compressedBlock // raw strings in compressed pages
)

// documentsOf returns the rows of column i if they are compressed, or else nil.
func (b *Rows) documentsOf(i int) *documents {
	if b.documents == nil {
		return nil
	}
	return b.documents[i]
}

// take appends the rows [from, from+n) of column i to w; see columnWriter.take.
func (b *Rows) take(w *columnWriter, i, from, n, at int, scratch []uint32) {
	if d := b.documentsOf(i); d != nil {
		w.takeDocuments(d, from, n, at, scratch)
	} else {
		w.take(&b.Cols[i], from, n, at, scratch)
	}
}

// ReadRows reads the rows from from to the end of their block, but at most n, into buf. They may share memory
// with the view.
func (v *View) ReadRows(from uint32, n int, buf *Rows) error {
	for len(buf.Cols) < len(v.st.cols) {
		buf.Cols = append(buf.Cols, column.Encoded{Values: new(column.Vector)})
	}
	block, at := int(from/segment.BlockRows), int(from%segment.BlockRows)
	buf.N, buf.Cols = min(n, segment.BlockRows-at), buf.Cols[:len(v.st.cols)]
	buf.documents, buf.encodings = buf.documents[:0], buf.encodings[:0]
	for i := range v.st.cols {
		c, dst := v.st.column(i), &buf.Cols[i]
		*dst = column.Encoded{N: buf.N, Values: dst.Values}
		p := c.st.open
		if block < len(c.st.closed) {
			p = c.st.closed[block]
		}
		how, docs := rawBlock, (*documents)(nil)
		if p.ids != nil {
			how = dictionaryBlock
		} else if c.st.pages {
			how, docs = compressedBlock, p.documents(at, buf.N)
		}
		buf.encodings, buf.documents = append(buf.encodings, how), append(buf.documents, docs)
		if docs != nil || c.readRepeatedStrings(from, dst) {
			continue
		}
		if err := c.Read(from, buf.N, dst.Values); err != nil {
			return err
		}
	}
	return nil
}

// readRepeatedStrings reads dst.N rows of one block with a dictionary of their distinct values. It returns
// false if the rows are not strings, or if the dictionary would save little.
func (c *Column) readRepeatedStrings(from uint32, dst *column.Encoded) bool {
	const shortString = 8 // the average length up to which IDs save little
	if c.st.typ.Kind() != schema.KindBytes || dst.N == 0 {
		return false
	}
	s := c.next(from, 0, dst.N)
	if s.part.ids == nil || c.st.dict.values.N == 0 {
		return false
	}
	all := column.Encoded{N: dst.N, Values: c.st.dict.values, IDs: make([]uint32, dst.N)}
	s.part.ids.Read(uint32(s.from), all.IDs)
	if all.Bytes() <= shortString*dst.N {
		return false
	}
	dst.Values.Reset(c.st.typ)
	dst.IDs, dst.Nulls = all.IDs, column.NewBitmap(dst.N)
	newIDs := map[uint32]uint32{}
	var oldIDs []uint32 // by new ID
	bytes := 0
	for i, id := range all.IDs {
		if s.part.isNull(s.from + i) {
			dst.IDs[i] = 0
			dst.Nulls.Set(i)
			continue
		}
		newID, ok := newIDs[id]
		if !ok {
			newID = uint32(len(oldIDs))
			newIDs[id], oldIDs = newID, append(oldIDs, id)
			bytes += len(all.Values.Bytes(int(id)))
		}
		dst.IDs[i] = newID
	}
	// Growing step by step would leave several times their size as garbage, which no account covers.
	dst.Values.Grow(len(oldIDs), bytes)
	for _, id := range oldIDs {
		dst.Values.AppendBytes(all.Values.Bytes(int(id)))
	}
	if dst.Values.N == 0 || dst.Values.N == dst.N { // a frame could not tell these dictionaries from other vectors
		dst.IDs, dst.Nulls = nil, nil
	}
	return dst.Values.N > 0
}

// PutRows adds the open-block rows starting at from to a frame. It uses buf as storage, which must
// not change until the frame is written.
func (v *View) PutRows(w *frame.Writer, from uint32, buf *Rows) error {
	if err := v.ReadRows(from, int(v.st.rows-from), buf); err != nil {
		return err
	}
	w.Uint(uint64(buf.N))
	for i, c := range buf.Cols {
		switch {
		case buf.documents[i] != nil:
			buf.documents[i].put(w)
		case c.IDs != nil:
			putVector(w, c.Values)
			w.Array(encoding.Bytes(c.IDs))
			w.Array(encoding.Bytes([]uint64(c.Nulls)))
		default:
			putVector(w, c.Values)
		}
	}
	clear(buf.documents) // a pooled buffer must not keep the segment's pages
	for _, how := range buf.encodings {
		w.Uint(uint64(how))
	}
	return nil
}

// ReadRows reads what PutRows wrote. The result points into the frame.
func ReadRows(r *frame.Reader, s *schema.Schema) (*Rows, error) {
	rows := &Rows{N: int(min(r.Uint(), maxRows)), documents: make([]*documents, len(s.Fields))}
	for i, f := range s.Fields {
		v, err := readVector(r, f.Type)
		c := column.Encoded{N: rows.N, Values: v}
		switch {
		case err != nil || v.N >= rows.N || f.Type.Kind() != schema.KindBytes:
		case v.N == 0:
			rows.documents[i], err = readDocuments(r, rows.N)
		default:
			c.IDs, c.Nulls = encoding.View[uint32](r.Array()), encoding.View[uint64](r.Array())
			if len(c.IDs) != rows.N || int(slices.Max(c.IDs)) >= v.N {
				err = segment.Corruptf("the journaled rows of column %q have invalid dictionary IDs", f.Name)
			}
		}
		if err != nil {
			return nil, err
		}
		rows.Cols = append(rows.Cols, c)
	}
	if r.More() {
		for range s.Fields {
			rows.encodings = append(rows.encodings, blockEncoding(r.Uint()))
		}
	}
	return rows, r.Err()
}
