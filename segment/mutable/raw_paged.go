package mutable

import (
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// pageBytes is the size of the pieces that the bytes of a block are kept in. A block of documents has tens of megabytes: as
// one array that doubles it would take up to three times that, and all partitions would stop at once to copy it.
const pageBytes = 128 << 10

// pagedValues are bytesValues whose data lies in pages. All but the last have pageBytes; a value may lie in several.
type pagedValues struct {
	offsets []uint32
	pages   [][]byte
}

// appendData appends the bytes [from, to) of the data.
func (p *pagedValues) appendData(dst []byte, from, to uint32) []byte {
	dst = slices.Grow(dst, int(to-from))
	for from < to {
		at := from % pageBytes
		n := min(to-from, pageBytes-at)
		dst, from = append(dst, p.pages[from/pageBytes][at:at+n]...), from+n
	}
	return dst
}

func (p *pagedValues) read(from, n int, dst *column.Vector) {
	appendOffsets(dst, p.offsets[from:from+n+1])
	dst.Data = p.appendData(dst.Data, p.offsets[from], p.offsets[from+n])
}

func (p *pagedValues) gather(docs []uint32, base uint32, dst *column.Vector) {
	for _, doc := range docs {
		dst.Data = p.appendData(dst.Data, p.offsets[doc-base], p.offsets[doc-base+1])
		dst.Offsets = append(dst.Offsets, uint32(len(dst.Data)))
	}
	dst.N += len(docs)
}

func (p *pagedValues) match(uint32, int, segment.ValueRange, column.Bitmap) bool { return false }

// put implements closedValues, with the bytes of putVector.
func (p *pagedValues) put(w *frame.Writer) {
	w.Uint(uint64(len(p.offsets) - 1))
	w.Array(nil) // the NULLs are the part's
	w.Array(encoding.Bytes(p.offsets))
	w.Array(p.pages...)
}

// bytesWriter keeps the open block of raw text or bytes. Its pages have their whole length, whatever is filled.
type bytesWriter struct {
	pagedValues
	reader *pagedValues
}

func newBytesWriter() *bytesWriter {
	w := &bytesWriter{}
	w.offsets = append(make([]uint32, 0, initialRows+1), 0)
	return w
}

// size returns the bytes that are filled.
func (w *bytesWriter) size() int { return int(w.offsets[len(w.offsets)-1]) }

// room returns the bytes of all pages.
func (w *bytesWriter) room() int {
	if len(w.pages) == 0 {
		return 0
	}
	return (len(w.pages)-1)*pageBytes + len(w.pages[len(w.pages)-1])
}

// fits tells that n more bytes can be addressed by the block's offsets.
func (w *bytesWriter) fits(n int) bool { return uint64(w.size())+uint64(n) <= math.MaxUint32 }

func (w *bytesWriter) append(v *column.Vector, from, n int) {
	first, at := v.Offsets[from], w.size()
	data := v.Data[first:v.Offsets[from+n]]
	w.reserve(n, at+len(data))
	shift := uint32(at) - first
	for _, end := range v.Offsets[from+1 : from+n+1] {
		w.offsets = append(w.offsets, end+shift)
	}
	for len(data) > 0 {
		done := copy(w.pages[at/pageBytes][at%pageBytes:], data)
		data, at = data[done:], at+done
	}
}

// reserve makes room for n more values, with which the data has size bytes. The first page grows, so that small tables stay small.
func (w *bytesWriter) reserve(n, size int) {
	if cap(w.offsets)-len(w.offsets) < n {
		w.offsets, w.reader = grow(w.offsets, n, segment.BlockRows+1), nil
	}
	if room := w.room(); room < min(size, pageBytes) {
		var first []byte
		if room > 0 {
			first = w.pages[0]
		}
		first = grow(first, min(size, pageBytes)-room, pageBytes)
		w.pages, w.reader = [][]byte{first[:cap(first)]}, nil // readers keep the old list
	}
	for w.room() < size {
		w.pages, w.reader = append(w.pages, make([]byte, pageBytes)), nil
	}
}

func (w *bytesWriter) values() values {
	if w.reader == nil {
		w.reader = &pagedValues{offsets: w.offsets[:cap(w.offsets)], pages: w.pages}
	}
	return w.reader
}

// close keeps the arrays as they are, but for the part of the last page that is not filled.
func (w *bytesWriter) close() (values, int64) {
	full, size := &pagedValues{offsets: w.offsets, pages: slices.Clone(w.pages)}, w.size()
	if last := len(full.pages) - 1; size < w.room() {
		full.pages[last] = slices.Clone(full.pages[last][:size-last*pageBytes])
	}
	w.offsets, w.pages, w.reader = append(make([]uint32, 0, segment.BlockRows+1), 0), nil, nil
	return full, int64(cap(full.offsets))*4 + int64(size)
}

func (w *bytesWriter) zone() *zone { return nil }

func (w *bytesWriter) heldBytes() int64 { return int64(cap(w.offsets))*4 + int64(w.room()) }

func (w *bytesWriter) packedBytes() int64 { return int64(len(w.offsets))*4 + int64(w.size()) }
