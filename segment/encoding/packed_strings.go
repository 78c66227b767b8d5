package encoding

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/segment"
)

// stringBlockEntry describes a block of front-coded strings.
type stringBlockEntry struct {
	Offset uint32 // byte offset among the compressed blocks
	Raw    uint32 // bytes before compression
	Codec  uint8
	Width  uint8 // size of a length field in bytes: 1, 2 or 4
	_      [2]byte
}

const (
	stringBlockEntryBytes = int(unsafe.Sizeof(stringBlockEntry{}))
	stringsHead           = 64
	maxStringBlockShift   = 16
)

// PackedStrings reads sorted, distinct strings that are front-coded and compressed in blocks of
// 2^shift. The layout, with each header section padded to 64 bytes, is
//
//	total string bytes (uint64), shift (1 byte)
//	a 12-byte entry per block
//	offsets (uint32) and bytes of the first string of each block
//	compressed blocks: shared prefix lengths, suffix lengths, suffixes
//
// A lookup binary-searches the first strings and decompresses one block. Decompressed blocks are
// cached in stringCache. PackedStrings is safe for concurrent use.
type PackedStrings struct {
	typ     schema.Type
	n       int
	shift   uint8
	size    int64
	entries []stringBlockEntry
	firsts  column.Vector
	head    int // bytes that precede the body
	body    []byte
	cached  []atomic.Pointer[stringBlock]
}

var _ segment.Parts = (*PackedStrings)(nil)

// NewPackedStrings returns a reader of n strings.
func NewPackedStrings(buf []byte, n int, t schema.Type) (*PackedStrings, error) {
	s, err := openStringsHead(buf, n, t)
	if err != nil {
		return nil, err
	}
	return s.withBody(buf[s.head:])
}

// NewPackedRange returns a reader of the strings [from, to) of n. head and body are the contents of
// the ranges that Spans returned. The reader supports neither Check nor UnpackedBytes.
func NewPackedRange(head, body []byte, n, from, to int, t schema.Type) (*PackedStrings, error) {
	s, err := openStringsHead(head, n, t)
	if err != nil {
		return nil, err
	}
	lo, hi := from>>s.shift, (to-1)>>s.shift+1
	if lo<<s.shift != from || min(hi<<s.shift, n) != to {
		return nil, segment.Corruptf("the strings %d to %d do not fill blocks of 2^%d", from, to, s.shift)
	}
	s.n, s.entries, s.firsts = to-from, slices.Clone(s.entries[lo:hi]), *s.firsts.Slice(lo, hi)
	for i := len(s.entries) - 1; i >= 0; i-- {
		s.entries[i].Offset -= s.entries[0].Offset
	}
	return s.withBody(body)
}

// openStringsHead decodes the sections that precede the compressed blocks.
func openStringsHead(buf []byte, n int, t schema.Type) (*PackedStrings, error) {
	if len(buf) < stringsHead || n < 1 {
		return nil, segment.Corruptf("the buffer for %d packed strings is truncated to %d bytes", n, len(buf))
	}
	s := &PackedStrings{typ: t, n: n, size: int64(binary.LittleEndian.Uint64(buf)), shift: buf[8]}
	if s.size < 0 || s.size > math.MaxUint32 || s.shift > maxStringBlockShift {
		return nil, segment.Corruptf("invalid packed string header: total size %d bytes, block size 2^%d", s.size, s.shift)
	}
	count := (n-1)>>s.shift + 1
	table, heads := align64(count*stringBlockEntryBytes), 4*(count+1)
	if len(buf)-stringsHead < table+heads {
		return nil, segment.Corruptf("the buffer for %d string blocks is truncated to %d bytes", count, len(buf))
	}
	s.entries = View[stringBlockEntry](buf[stringsHead:])[:count]
	rest := buf[stringsHead+table:]
	s.firsts = column.Vector{Type: t, N: count, Offsets: View[uint32](rest[:heads])}
	end := align64(heads + int(s.firsts.Offsets[count]))
	if !ascendFrom0(s.firsts.Offsets) || end > len(rest) {
		return nil, segment.Corruptf("the index of string blocks extends beyond its buffer")
	}
	s.firsts.Data, s.head = rest[heads:end], stringsHead+table+end
	return s, nil
}

func (s *PackedStrings) withBody(body []byte) (*PackedStrings, error) {
	s.body = body
	for i := range s.entries {
		if !s.checkEntry(i) {
			return nil, segment.Corruptf("string block %d extends beyond its buffer", i)
		}
	}
	s.cached = make([]atomic.Pointer[stringBlock], len(s.entries))
	return s, nil
}

func ascendFrom0(offsets []uint32) bool {
	prev := uint32(0)
	for _, o := range offsets {
		if o < prev {
			return false
		}
		prev = o
	}
	return offsets[0] == 0
}

func (s *PackedStrings) checkEntry(i int) bool {
	e := &s.entries[i]
	return uint64(e.Offset) <= uint64(s.end(i)) && s.end(i) <= len(s.body) && (i > 0 || e.Offset == 0) &&
		(e.Width == 1 || e.Width == 2 || e.Width == 4) && e.Codec <= uint8(CodecZSTD) &&
		e.Raw <= maxChunkBytes && 2*int(e.Width)*(s.count(i)-1) <= int(e.Raw)
}

// end returns where block i ends in the body.
func (s *PackedStrings) end(i int) int {
	if i+1 < len(s.entries) {
		return int(s.entries[i+1].Offset)
	}
	return len(s.body)
}

// count returns the number of strings in block i.
func (s *PackedStrings) count(i int) int { return min(1<<s.shift, s.n-i<<s.shift) }

// Len returns the number of strings.
func (s *PackedStrings) Len() int { return s.n }

// Shift returns log2 of the number of strings per block.
func (s *PackedStrings) Shift() uint8 { return s.shift }

// Span is the byte range [From, To) of a buffer.
type Span struct{ From, To int }

// Spans returns the ranges of the buffer that are needed to read the strings [from, to), which must
// be whole blocks.
func (s *PackedStrings) Spans(from, to int) (body, head Span) {
	return Span{s.head + int(s.entries[from>>s.shift].Offset), s.head + s.end((to-1)>>s.shift)}, Span{0, s.head}
}

// UnpackedBytes implements segment.Parts.
func (s *PackedStrings) UnpackedBytes() int64 { return s.size + 4*int64(s.n+1) }

// Part implements segment.Parts.
func (s *PackedStrings) Part(id uint32) (*column.Vector, uint32) {
	sb, err := s.part(int(id >> s.shift))
	if err != nil {
		panic(&segment.CorruptionPanic{At: uintptr(unsafe.Pointer(unsafe.SliceData(s.body))), Err: err})
	}
	return &sb.values, id >> s.shift << s.shift
}

// LowerBound returns the smallest id whose string is >= b, or Len if there is none.
func (s *PackedStrings) LowerBound(b []byte) uint32 {
	block := sort.Search(len(s.entries), func(i int) bool { return bytes.Compare(s.firsts.Bytes(i), b) >= 0 })
	if block == 0 {
		return 0
	}
	if block < len(s.entries) && bytes.Equal(s.firsts.Bytes(block), b) {
		return uint32(block) << s.shift
	}
	v, first := s.Part(uint32(block-1) << s.shift)
	return first + uint32(sort.Search(v.N, func(i int) bool { return bytes.Compare(v.Bytes(i), b) >= 0 }))
}

// Append appends the strings with the given ids to dst.
func (s *PackedStrings) Append(dst *column.Vector, ids []uint32) error {
	var sb *stringBlock
	at := uint32(math.MaxUint32)
	for _, id := range ids {
		if block := id >> s.shift; block != at {
			var err error
			if sb, err = s.part(int(block)); err != nil {
				return err
			}
			at = block
		}
		b := sb.values.Bytes(int(id - at<<s.shift))
		if uint64(len(dst.Data))+uint64(len(b)) > math.MaxUint32 {
			return segment.Unsupportedf("more than 4 GiB of text in one block of rows")
		}
		dst.AppendBytes(b)
	}
	return nil
}

// Check decompresses all blocks and verifies the sort order.
func (s *PackedStrings) Check() error {
	var last []byte
	size := int64(0)
	for i := range s.entries {
		v := column.Vector{Type: s.typ}
		if err := s.unpack(i, &v); err != nil {
			return err
		}
		for j := range v.N {
			b := v.Bytes(j)
			if (i > 0 || j > 0) && bytes.Compare(last, b) >= 0 {
				return segment.Corruptf("dictionary values are not in ascending order")
			}
			last = b
		}
		size += int64(len(v.Data))
	}
	if size != s.size {
		return segment.Corruptf("string data has %d bytes, expected %d", size, s.size)
	}
	return nil
}

var rawBlockPool = sync.Pool{New: func() any { return new([]byte) }}

// unpack decompresses block i into v.
func (s *PackedStrings) unpack(i int, v *column.Vector) error {
	e := &s.entries[i]
	buf := rawBlockPool.Get().(*[]byte)
	defer rawBlockPool.Put(buf)
	raw, err := Codec(e.Codec).decompress((*buf)[:0], s.body[e.Offset:s.end(i)], int(e.Raw))
	if err != nil {
		return err
	}
	if *buf = raw; cap(raw) > cacheMaxChunk {
		*buf = nil
	}
	n := s.count(i)
	v.N, v.Offsets = n, make([]uint32, n+1)
	lengths := 2 * int(e.Width) * (n - 1)
	if !decodeOffsets(v.Offsets, s.firsts.Bytes(i), raw[:lengths], int(e.Width), len(raw)-lengths) || int64(v.Offsets[n]) > s.size {
		return segment.Corruptf("invalid lengths in string block %d", i)
	}
	v.Data = resource.Make[byte](int(v.Offsets[n]))
	decodeFrontCoded(v, s.firsts.Bytes(i), raw[:lengths/2], int(e.Width), raw[lengths:])
	return nil
}

// decodeOffsets computes offsets from the prefix and suffix lengths of a block. It reports whether
// they are valid and the suffixes total size bytes.
func decodeOffsets(offsets []uint32, first, lengths []byte, width, size int) bool {
	n := len(offsets) - 1
	length, pos, used := uint64(len(first)), uint64(len(first)), uint64(0)
	offsets[1] = uint32(pos)
	for i := range n - 1 {
		same, more := uint64(lengthAt(lengths, i, width)), uint64(lengthAt(lengths, n-1+i, width))
		if same > length {
			return false
		}
		length, used = same+more, used+more
		pos += length
		if pos > math.MaxUint32 {
			return false
		}
		offsets[i+2] = uint32(pos)
	}
	return used == uint64(size)
}

func lengthAt(b []byte, i, width int) uint32 {
	if width == 1 {
		return uint32(b[i])
	}
	return readLength(b, i, uint8(width))
}

// decodeFrontCoded fills v.Data, building each string from a prefix of its predecessor and its own
// suffix.
func decodeFrontCoded(v *column.Vector, first, same []byte, width int, rest []byte) {
	data := v.Data
	copy(data, first)
	for i := 1; i < v.N; i++ {
		from, to := v.Offsets[i], v.Offsets[i+1]
		shared := lengthAt(same, i-1, width)
		copy(data[from:from+shared], data[v.Offsets[i-1]:])
		rest = rest[copy(data[from+shared:to], rest):]
	}
}
