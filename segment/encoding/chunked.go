package encoding

import (
	"cmp"
	"encoding/binary"
	"math"
	"sort"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/segment"
)

// chunkEntry describes a chunk that starts at document First and at byte Offset of the body. Raw
// and Bytes are its uncompressed and compressed sizes. LenWidth is the size of a value length: 1, 2
// or 4 bytes.
type chunkEntry struct {
	Offset   uint64
	First    uint32
	Raw      uint32
	Bytes    uint32
	Codec    uint8
	LenWidth uint8
	_        [2]byte
}

const (
	chunkEntryBytes = int(unsafe.Sizeof(chunkEntry{}))
	// chunkTarget is the target chunk size in bytes. A point read decompresses a whole chunk.
	chunkTarget = 32 << 10
	// chunkMaxRows limits the rows in a chunk.
	chunkMaxRows = 4096
	// chunkHead is the size of the buffer's head: the number of chunks.
	chunkHead = 64
)

// Chunked reads variable-length values in compressed chunks. Its buffer is
//
//	number of chunks (uint32), zeros to 64 bytes
//	per chunk a 24-byte entry, zeros to a multiple of 64 bytes
//	the chunks: lengths of the values, then their bytes, compressed together
//
// It is safe for concurrent use.
type Chunked struct {
	entries []chunkEntry
	body    []byte
	docs    int
	id      uint64 // distinguishes columns in the chunk cache
}

// NewChunked returns a reader of n values.
func NewChunked(buf []byte, n int) (*Chunked, error) {
	if len(buf) < chunkHead {
		return nil, segment.Corruptf("the chunk table is truncated to %d bytes", len(buf))
	}
	count := int(binary.LittleEndian.Uint32(buf))
	body := chunkHead + align64(count*chunkEntryBytes)
	if len(buf) < body || count == 0 && n > 0 {
		return nil, segment.Corruptf("the buffer for %d chunks is truncated to %d bytes", count, len(buf))
	}
	c := &Chunked{
		entries: View[chunkEntry](buf[chunkHead:])[:count],
		body:    buf[body:],
		docs:    n,
		id:      nextColumn.Add(1),
	}
	for i := range c.entries {
		if !c.checkEntry(i) {
			return nil, segment.Corruptf("chunk %d extends beyond its buffer", i)
		}
	}
	return c, nil
}

func (c *Chunked) checkEntry(i int) bool {
	e := &c.entries[i]
	rows := c.end(i) - int(e.First)
	size := uint64(len(c.body))
	return (i > 0 || e.First == 0) && rows > 0 &&
		(e.LenWidth == 1 || e.LenWidth == 2 || e.LenWidth == 4) &&
		uint64(rows)*uint64(e.LenWidth) <= uint64(e.Raw) && e.Raw <= maxChunkBytes &&
		e.Offset <= size && uint64(e.Bytes) <= size-e.Offset && e.Codec <= uint8(CodecZSTD)
}

// UncompressedBytes returns the size of all values and their lengths, without decompressing them.
func (c *Chunked) UncompressedBytes() (size int64) {
	for i := range c.entries {
		size += int64(c.entries[i].Raw)
	}
	return size
}

// end returns one past the last document id in chunk i.
func (c *Chunked) end(i int) int {
	if i+1 < len(c.entries) {
		return int(c.entries[i+1].First)
	}
	return c.docs
}

// find returns the chunk of a document.
func (c *Chunked) find(doc uint32) int {
	return sort.Search(len(c.entries)-1, func(i int) bool { return c.entries[i+1].First > doc })
}

// chunk is a decoded chunk: value i is data[offsets[i]:offsets[i+1]].
type chunk struct {
	column  uint64
	number  int
	offsets []uint32
	data    []byte
}

func (ch *chunk) value(i int) []byte { return ch.data[ch.offsets[i]:ch.offsets[i+1]] }

// decode decompresses chunk i into ch and reuses its memory.
func (c *Chunked) decode(i int, ch *chunk) error {
	e := &c.entries[i]
	src := c.body[e.Offset : e.Offset+uint64(e.Bytes)]
	raw, err := Codec(e.Codec).decompress(ch.data[:0], src, int(e.Raw))
	if err != nil {
		return err
	}
	rows := c.end(i) - int(e.First)
	ch.column, ch.number, ch.data = c.id, i, raw
	ch.offsets = append(ch.offsets[:0], make([]uint32, rows+1)...)
	pos := uint64(rows * int(e.LenWidth))
	ch.offsets[0] = uint32(pos)
	for j := range rows {
		pos += uint64(readLength(raw, j, e.LenWidth))
		ch.offsets[j+1] = uint32(min(pos, math.MaxUint32))
	}
	if pos != uint64(len(raw)) {
		return segment.Corruptf("value lengths in chunk %d do not match its size", i)
	}
	return nil
}

func readLength(raw []byte, i int, width uint8) uint32 {
	switch width {
	case 1:
		return uint32(raw[i])
	case 2:
		return uint32(binary.LittleEndian.Uint16(raw[2*i:]))
	}
	return binary.LittleEndian.Uint32(raw[4*i:])
}

var chunkPool = sync.Pool{New: func() any { return new(chunk) }}

// Read appends the values of documents [from, from+n) to dst.
func (c *Chunked) Read(from uint32, n int, dst *column.Vector) error {
	if n == 0 {
		return nil
	}
	ch := chunkPool.Get().(*chunk)
	defer chunkPool.Put(ch)
	pos, end := int(from), int(from)+n
	for i := c.find(from); pos < end; i++ {
		if err := c.decode(i, ch); err != nil {
			return err
		}
		first := int(c.entries[i].First)
		stop := min(end, c.end(i))
		if err := appendValues(dst, ch, pos-first, stop-first); err != nil {
			return err
		}
		pos = stop
	}
	return nil
}

// appendValues appends values [lo, hi) of a chunk.
func appendValues(dst *column.Vector, ch *chunk, lo, hi int) error {
	start, stop := ch.offsets[lo], ch.offsets[hi]
	base := uint64(len(dst.Data))
	if base+uint64(stop-start) > math.MaxUint32 {
		return segment.Unsupportedf("more than 4 GiB of text in one block of rows")
	}
	dst.Grow(hi-lo, int(stop-start))
	dst.Data = append(dst.Data, ch.data[start:stop]...)
	shift := uint32(base) - start
	for _, o := range ch.offsets[lo+1 : hi+1] {
		dst.Offsets = append(dst.Offsets, o+shift)
	}
	dst.N += hi - lo
	return nil
}

// Gather appends the values of docs, which ascend, to dst. Decoded chunks are
// shared through a small cache.
func (c *Chunked) Gather(docs []uint32, dst *column.Vector) error {
	scratch := chunkPool.Get().(*chunk)
	defer chunkPool.Put(scratch)
	for len(docs) > 0 {
		i, n := c.find(docs[0]), 1
		for end := c.end(i); n < len(docs) && int(docs[n]) < end; {
			n++
		}
		var err error
		if c.bypassesCache(i) {
			err = c.gatherUncached(i, docs[:n], scratch, dst)
		} else {
			err = c.gatherCached(i, docs[:n], dst)
		}
		if err != nil {
			return err
		}
		docs = docs[n:]
	}
	return nil
}

// bypassesCache reports whether chunk i should be decoded without the shared chunk cache. That
// applies to a small chunk if the column has many chunks or the chunk's values are mostly empty.
// Such chunks would flood the cache, and allocating an entry costs more than decoding them.
func (c *Chunked) bypassesCache(i int) bool {
	e := &c.entries[i]
	return e.Raw < chunkTarget/4 && (len(c.entries) > cacheSlots/8 || c.end(i)-int(e.First) == chunkMaxRows)
}

func (c *Chunked) gatherCached(i int, docs []uint32, dst *column.Vector) error {
	ch, err := c.cached(i)
	for j := 0; j < len(docs) && err == nil; j++ {
		err = appendValue(dst, ch.value(int(docs[j]-c.entries[i].First)))
	}
	return err
}

// gatherUncached decompresses chunk i into scratch and appends the values of docs to dst. Unlike
// decode, it builds no offset table for the whole chunk, which would be wasteful for a column whose
// rows are mostly empty.
func (c *Chunked) gatherUncached(i int, docs []uint32, scratch *chunk, dst *column.Vector) error {
	e := &c.entries[i]
	raw, err := Codec(e.Codec).decompress(scratch.data[:0], c.body[e.Offset:e.Offset+uint64(e.Bytes)], int(e.Raw))
	if err != nil {
		return err
	}
	scratch.data = raw
	rows, at := c.end(i)-int(e.First), 0
	pos := uint64(rows * int(e.LenWidth))
	for _, doc := range docs {
		row := int(doc - e.First)
		pos, at = pos+sumLengths(raw, at, row, e.LenWidth), row
		end := pos + uint64(readLength(raw, row, e.LenWidth))
		if end > uint64(len(raw)) {
			break // the value lengths are corrupt; the size check after the loop returns the error
		}
		if err := appendValue(dst, raw[pos:end]); err != nil {
			return err
		}
	}
	if pos+sumLengths(raw, at, rows, e.LenWidth) != uint64(len(raw)) {
		return segment.Corruptf("value lengths in chunk %d do not match its size", i)
	}
	return nil
}

// sumLengths returns the total length of values [from, to) of a decompressed chunk.
func sumLengths(raw []byte, from, to int, width uint8) (sum uint64) {
	const evenBytes, lanes = 0x00ff00ff00ff00ff, 0x0001000100010001
	for ; width == 1 && from < to && from+8 <= len(raw); from += 8 {
		w := binary.LittleEndian.Uint64(raw[from:])
		if to-from < 8 {
			w &= 1<<(8*uint(to-from)) - 1
		}
		// Add the eight bytes pairwise into four 16-bit lanes. The multiplication then sums the
		// lanes into the top 16 bits.
		sum += (w&evenBytes + w>>8&evenBytes) * lanes >> 48
	}
	for ; from < to; from++ {
		sum += uint64(readLength(raw, from, width))
	}
	return sum
}

func appendValue(dst *column.Vector, v []byte) error {
	if uint64(len(dst.Data))+uint64(len(v)) > math.MaxUint32 {
		return segment.Unsupportedf("more than 4 GiB of text in one block of rows")
	}
	dst.AppendBytes(v)
	return nil
}

// The chunk cache is shared by all columns: a direct-mapped table of immutable
// decoded chunks without locks. Entries are copies, so they may outlive their
// segment; a colliding chunk replaces what was there. It holds at most
// cacheSlots chunks of at most cacheMaxChunk bytes (about 40 MB of ordinary
// chunks).
const (
	cacheSlots    = 1024
	cacheMaxChunk = 4 * chunkTarget
	// ChunkCacheBytes is the full capacity of the chunk cache.
	ChunkCacheBytes = cacheSlots * cacheMaxChunk
)

var (
	chunkCache [cacheSlots]atomic.Pointer[chunk]
	// unusedSlots is the number of slots at the end of chunkCache that must stay empty.
	unusedSlots atomic.Uint64
	nextColumn  atomic.Uint64
)

// SetChunkCacheLimit limits the process-wide cache of decoded chunks to at most ChunkCacheBytes, and at least one chunk.
func SetChunkCacheLimit(bytes int64) {
	slots := min(max(bytes/cacheMaxChunk, 1), cacheSlots)
	unusedSlots.Store(uint64(cacheSlots - slots))
	for i := slots; i < cacheSlots; i++ {
		chunkCache[i].Store(nil)
	}
}

// cached returns chunk i from the cache, decoding it if necessary.
func (c *Chunked) cached(i int) (*chunk, error) {
	slot := &chunkCache[(c.id*31+uint64(i))%(cacheSlots-unusedSlots.Load())]
	if ch := slot.Load(); ch != nil && ch.column == c.id && ch.number == i {
		return ch, nil
	}
	ch := new(chunk)
	if err := c.decode(i, ch); err != nil {
		return nil, err
	}
	if len(ch.data) <= cacheMaxChunk {
		slot.Store(ch)
	}
	return ch, nil
}

// AppendChunked appends values as compressed chunks, and calls yield after every 64 chunks. NULL rows
// are written as empty values. target is the uncompressed size of a chunk in bytes, or 0 for the
// default.
func AppendChunked(dst []byte, v *column.Vector, codec Codec, target int, yield func()) ([]byte, error) {
	var entries []chunkEntry
	var raw, body []byte
	for from := 0; from < v.N; {
		to, maxLen, err := chunkEnd(v, from, cmp.Or(target, chunkTarget))
		if err != nil {
			return nil, err
		}
		e := chunkEntry{Offset: uint64(len(body)), First: uint32(from), LenWidth: lenWidth(maxLen)}
		raw = appendChunk(raw[:0], v, from, to, e.LenWidth)
		body = reserveBody(body, len(raw), inputBytes(v, from), inputBytes(v, v.N))
		var used Codec
		if body, used, err = codec.compress(body, raw); err != nil {
			return nil, err
		}
		e.Raw, e.Bytes, e.Codec = uint32(len(raw)), uint32(uint64(len(body))-e.Offset), uint8(used)
		if entries = append(entries, e); len(entries)%64 == 0 {
			yield()
		}
		from = to
	}
	head := make([]byte, chunkHead)
	binary.LittleEndian.PutUint32(head, uint32(len(entries)))
	dst = append(dst, head...)
	table := Bytes(entries)
	dst = append(dst, table...)
	dst = append(dst, make([]byte, align64(len(table))-len(table))...)
	resource.CheckUncharged(uint64(len(dst) + len(body)))
	return append(dst, body...), nil
}

// inputBytes returns the size of the first n strings of v, with their offsets.
func inputBytes(v *column.Vector, n int) int { return int(v.Offsets[n]-v.Offsets[0]) + 4*n }

// chunkEnd returns the end row of the chunk that starts at the given row, and the length of its
// longest value.
func chunkEnd(v *column.Vector, from, target int) (to, maxLen int, err error) {
	size := 0
	for to = from; to < v.N && to-from < chunkMaxRows; to++ {
		n := len(v.Bytes(to))
		if n > maxChunkBytes-8 {
			return 0, 0, segment.Unsupportedf("a value of %d bytes exceeds the maximum chunk size", n)
		}
		if to > from && size+n > target {
			break
		}
		size += n
		maxLen = max(maxLen, n)
	}
	return to, maxLen, nil
}

func lenWidth(maxLen int) uint8 {
	switch {
	case maxLen <= math.MaxUint8:
		return 1
	case maxLen <= math.MaxUint16:
		return 2
	}
	return 4
}

func appendChunk(dst []byte, v *column.Vector, from, to int, width uint8) []byte {
	for i := from; i < to; i++ {
		dst = appendLength(dst, uint32(len(v.Bytes(i))), width)
	}
	start, end := v.Offsets[from], v.Offsets[to]
	return append(dst, v.Data[start:end]...)
}

// appendLength appends n as a little-endian integer of width bytes.
func appendLength(dst []byte, n uint32, width uint8) []byte {
	switch width {
	case 1:
		return append(dst, byte(n))
	case 2:
		return binary.LittleEndian.AppendUint16(dst, uint16(n))
	}
	return binary.LittleEndian.AppendUint32(dst, n)
}
