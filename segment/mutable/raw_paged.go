package mutable

import (
	"math"
	"slices"
	"sync"

	"github.com/pierrec/lz4/v4"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/encoding"
	"github.com/alluviumdb/alluvium/segment/frame"
)

// pageBytes is the page size of string data. A block of JSON documents can reach tens of megabytes.
// A single doubling array would need up to three times that, and all partitions would stall at once
// to copy it.
const pageBytes = 32 << 10

// pagedValues is like bytesValues with paged data. A value can span pages.
type pagedValues struct {
	offsets []uint32
	full    [][]byte // LZ4-compressed if shorter than pageBytes
	last    []byte   // partial last page, never compressed
}

// pageBuffer caches one decompressed page.
type pageBuffer struct {
	page  uint32 // index of the cached page plus 1; 0 if none
	bytes [pageBytes]byte
}

var pageBuffers = sync.Pool{New: func() any { return new(pageBuffer) }}

func newPageBuffer() *pageBuffer {
	b := pageBuffers.Get().(*pageBuffer)
	b.page = 0
	return b
}

// unpack decompresses a page and reports whether it is valid.
func (b *pageBuffer) unpack(page []byte) bool {
	n, err := lz4.UncompressBlock(page, b.bytes[:])
	return err == nil && n == pageBytes
}

// page returns page k, which may alias b.
func (p *pagedValues) page(k uint32, b *pageBuffer) []byte {
	switch {
	case int(k) == len(p.full):
		return p.last
	case len(p.full[k]) == pageBytes:
		return p.full[k]
	case b.page != k+1:
		if b.page = k + 1; !b.unpack(p.full[k]) {
			panic("mutable: could not decompress a previously validated page")
		}
	}
	return b.bytes[:]
}

// appendData appends the bytes [from, to) of the data.
func (p *pagedValues) appendData(dst []byte, from, to uint32, b *pageBuffer) []byte {
	dst = slices.Grow(dst, int(to-from))
	for from < to {
		at := from % pageBytes
		n := min(to-from, pageBytes-at)
		dst, from = append(dst, p.page(from/pageBytes, b)[at:at+n]...), from+n
	}
	return dst
}

func (p *pagedValues) read(from, n int, dst *column.Vector) {
	b := newPageBuffer()
	defer pageBuffers.Put(b)
	dst.Grow(n, int(p.offsets[from+n]-p.offsets[from]))
	appendOffsets(dst, p.offsets[from:from+n+1])
	dst.Data = p.appendData(dst.Data, p.offsets[from], p.offsets[from+n], b)
}

func (p *pagedValues) gather(docs []uint32, base uint32, dst *column.Vector) {
	b := newPageBuffer()
	defer pageBuffers.Put(b)
	for _, doc := range docs {
		dst.Grow(1, int(p.offsets[doc-base+1]-p.offsets[doc-base]))
		dst.Data = p.appendData(dst.Data, p.offsets[doc-base], p.offsets[doc-base+1], b)
		dst.Offsets = append(dst.Offsets, uint32(len(dst.Data)))
	}
	dst.N += len(docs)
}

func (p *pagedValues) match(uint32, int, segment.ValueRange, column.Bitmap) bool { return false }

// put implements closedValues. It uses putVector's format if no page is compressed. Otherwise it
// writes an empty vector as a marker, followed by the pages.
func (p *pagedValues) put(w *frame.Writer) {
	if !slices.ContainsFunc(p.full, func(page []byte) bool { return len(page) < pageBytes }) {
		w.Uint(uint64(len(p.offsets) - 1))
		// putVector's format has a null bitmap here. Leave it empty, because part.put writes the
		// block's NULLs.
		w.Array(nil)
		w.Array(encoding.Bytes(p.offsets))
		w.Array(append(slices.Clip(p.full), p.last)...)
		return
	}
	p.putPages(w)
}

func (p *pagedValues) putPages(w *frame.Writer) {
	(&bytesValues{offsets: []uint32{0}}).put(w)
	w.Array(encoding.Bytes(p.offsets))
	w.Uint(uint64(len(p.full)))
	for _, page := range p.full {
		w.Array(page)
	}
	w.Array(p.last)
}

// readPages decodes paged values. Unless fresh is true, it validates each page by decompressing it.
func readPages(r *frame.Reader, rows int, fresh bool) (*pagedValues, error) {
	b := newPageBuffer()
	defer pageBuffers.Put(b)
	p := &pagedValues{offsets: encoding.View[uint32](r.Array())}
	p.full = make([][]byte, r.Count())
	for k := range p.full {
		if p.full[k] = r.Array(); len(p.full[k]) != pageBytes && !fresh && !b.unpack(p.full[k]) {
			return nil, segment.Corruptf("page %d of a block cannot be decompressed", k)
		}
	}
	p.last = r.Array()
	v := &column.Vector{Offsets: p.offsets}
	if checkOffsets(v, len(p.full)*pageBytes+len(p.last)) != rows || p.offsets[0] != 0 || len(p.last) >= pageBytes {
		return nil, segment.Corruptf("the value offsets of a block do not match its data (%d offsets, %d pages)", len(p.offsets), len(p.full))
	}
	return p, r.Err()
}

// documents are n consecutive strings in compressed pages, starting with row first of those pages.
type documents struct {
	pages    *pagedValues
	first, n int
	nulls    column.Bitmap // bit 0 is row first
	file     any           // keeps the pages mapped; see part.file
}

// documents returns the rows [from, from+n) of a raw block without copying them. It returns nil if they take less
// than a page, or if the block has no pages.
func (p *part) documents(from, n int) *documents {
	pages, ok := p.vals.(*pagedValues)
	d := &documents{pages: pages, first: from, n: n, file: p.file}
	if !ok || d.size() < pageBytes {
		return nil
	}
	nulls := column.Vector{N: n}
	p.setNulls(from, n, &nulls, 0)
	padNulls(&nulls)
	d.nulls = nulls.Nulls
	return d
}

// size returns the uncompressed length of all strings.
func (d *documents) size() int { return int(d.pages.offsets[d.first+d.n] - d.pages.offsets[d.first]) }

// put adds the documents to a frame. They get pages of their own, because they can start within a page.
func (d *documents) put(w *frame.Writer) {
	pages := newBytesWriter(true)
	pages.appendPaged(d.pages, d.first, d.n)
	pages.last = pages.last[:pages.size()%pageBytes]
	pages.putPages(w)
	w.Array(encoding.Bytes([]uint64(d.nulls)))
}

// readDocuments reads what documents.put wrote. The caller has already read the empty vector that marks pages.
func readDocuments(r *frame.Reader, rows int) (*documents, error) {
	pages, err := readPages(r, rows, false)
	if err != nil {
		return nil, err
	}
	return &documents{pages: pages, n: rows, nulls: encoding.View[uint64](r.Array())}, r.Err()
}

// bytesWriter buffers the open block of raw strings. The last page's length is its capacity, and
// the offsets determine how much is used.
type bytesWriter struct {
	pagedValues
	compresses bool
	fullBytes  int64
	reader     *pagedValues
	shared     bool // a reader may have seen the last page
}

func newBytesWriter(compresses bool) *bytesWriter {
	w := &bytesWriter{compresses: compresses}
	w.offsets = append(make([]uint32, 0, initialRows+1), 0)
	return w
}

// size returns the bytes of all values.
func (w *bytesWriter) size() int { return int(w.offsets[len(w.offsets)-1]) }

// fits reports whether n more bytes fit within 32-bit offsets.
func (w *bytesWriter) fits(n int) bool { return uint64(w.size())+uint64(n) <= math.MaxUint32 }

func (w *bytesWriter) append(v *column.Vector, from, n int) {
	w.write(w.extend(v.Offsets[from:from+n+1]), v.Data[v.Offsets[from]:v.Offsets[from+n]])
}

// appendPaged appends the rows [from, from+n) of p. It decompresses one page at a time.
func (w *bytesWriter) appendPaged(p *pagedValues, from, n int) {
	b := newPageBuffer()
	defer pageBuffers.Put(b)
	at := w.extend(p.offsets[from : from+n+1])
	for next, end := p.offsets[from], p.offsets[from+n]; next < end; {
		start := next % pageBytes
		length := min(end-next, pageBytes-start)
		at, next = w.write(at, p.page(next/pageBytes, b)[start:start+length]), next+length
	}
}

// extend adds the rows that offsets delimit, and returns the position in the last page at which their data begins.
func (w *bytesWriter) extend(offsets []uint32) (at int) {
	if n := len(offsets) - 1; cap(w.offsets)-len(w.offsets) < n {
		w.offsets, w.reader = grow(w.offsets, n, segment.BlockRows+1), nil
	}
	at = w.size() % pageBytes
	shift := uint32(w.size()) - offsets[0]
	for _, end := range offsets[1:] {
		w.offsets = append(w.offsets, end+shift)
	}
	return at
}

// write copies data to position at of the last page and beyond, and returns the position after it.
func (w *bytesWriter) write(at int, data []byte) int {
	for len(data) > 0 {
		w.reserve(min(at+len(data), pageBytes))
		done := copy(w.last[at:], data)
		if data, at = data[done:], (at+done)%pageBytes; at == 0 {
			w.closePage()
		}
	}
	return at
}

// reserve grows the last page to at least size bytes. Only the first page grows gradually, to keep
// small tables small.
func (w *bytesWriter) reserve(size int) {
	if size <= len(w.last) {
		return
	}
	if len(w.full) > 0 {
		size = pageBytes
	}
	w.last, w.reader = grow(w.last, size-len(w.last), pageBytes), nil
	w.last = w.last[:cap(w.last)]
}

// closePage moves the last page to full, compressed if that halves its size. Existing readers keep
// the uncompressed page. If there are none, the next page reuses its memory.
func (w *bytesWriter) closePage() {
	page, next := w.last, []byte(nil)
	if w.compresses {
		b := newPageBuffer()
		defer pageBuffers.Put(b)
		if n, err := lz4.CompressBlock(page, b.bytes[:pageBytes/2], nil); n > 0 && err == nil {
			if page = slices.Clone(b.bytes[:n]); !w.shared {
				next = w.last
			}
		}
	}
	w.full, w.last, w.reader, w.shared = append(w.full, page), next, nil, false
	w.fullBytes += int64(cap(page))
}

func (w *bytesWriter) values() values {
	if w.reader == nil {
		w.reader = &pagedValues{offsets: w.offsets[:cap(w.offsets)], full: w.full, last: w.last}
		w.shared = true
	}
	return w.reader
}

// close trims the last page and passes the arrays to the closed block.
func (w *bytesWriter) close() (values, int64) {
	w.last = slices.Clone(w.last[:w.size()%pageBytes])
	closed, held := w.pagedValues, w.heldBytes()
	*w = bytesWriter{compresses: w.compresses}
	w.offsets = append(make([]uint32, 0, segment.BlockRows+1), 0)
	return &closed, held
}

func (w *bytesWriter) zone() *zone { return nil }

func (w *bytesWriter) heldBytes() int64 {
	const sliceBytes = 24
	return int64(4*cap(w.offsets)+sliceBytes*cap(w.full)+cap(w.last)) + w.fullBytes
}

// packedBytes returns the uncompressed size, because a segment build holds the whole column
// uncompressed.
func (w *bytesWriter) packedBytes() int64 { return int64(len(w.offsets))*4 + int64(w.size()) }
