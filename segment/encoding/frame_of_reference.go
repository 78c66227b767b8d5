package encoding

import (
	"math/bits"
	"slices"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// Integer is an integer kind.
type Integer interface{ int32 | int64 }

// forHeader describes one block of a FOR column: values are Base plus the
// packed unsigned differences, which begin at Offset·64 bytes of the body.
type forHeader struct {
	Base   int64
	Offset uint32
	Width  uint8
	_      [3]byte
}

const forHeaderBytes = int(unsafe.Sizeof(forHeader{}))

// FOR reads integers in frame-of-reference encoding: each block of 512 values stores its minimum
// and the bit-packed differences from that minimum. The buffer holds a 16-byte header per block,
// zero padding to a multiple of 64 bytes, and then the blocks.
type FOR[T Integer] struct {
	headers []forHeader
	words   []uint64
	wide    bool // some block is wider than 32 bits
}

var (
	_ Fixed[int32] = (*FOR[int32])(nil)
	_ Fixed[int64] = (*FOR[int64])(nil)
)

// NewFOR returns a reader of n integers.
func NewFOR[T Integer](buf []byte, n int) (*FOR[T], error) {
	body := align64(blocks(n) * forHeaderBytes)
	if len(buf) < body {
		return nil, segment.Corruptf("the buffer for %d integers is truncated to %d bytes", n, len(buf))
	}
	f := &FOR[T]{
		headers: View[forHeader](buf)[:blocks(n)],
		words:   View[uint64](buf[body:]),
	}
	for i := range f.headers {
		h := &f.headers[i]
		if h.Width > 64 || (uint64(h.Offset)+uint64(h.Width))*8 > uint64(len(f.words)) {
			return nil, segment.Corruptf("block %d of width %d extends beyond its buffer", i, h.Width)
		}
		f.wide = f.wide || h.Width > 32
	}
	return f, nil
}

func align64(n int) int { return (n + 63) &^ 63 }

func (f *FOR[T]) block(h *forHeader) []uint64 {
	at := uint64(h.Offset) * 8
	return f.words[at : at+uint64(h.Width)*8]
}

// Read implements Fixed.
func (f *FOR[T]) Read(from uint32, dst []T) {
	s := getScratch()
	defer putScratch(s)
	for pos := int(from); len(dst) > 0; {
		b, lo := pos/BlockLen, pos%BlockLen
		k := min(BlockLen-lo, len(dst))
		f.readBlock(&f.headers[b], lo, dst[:k], s)
		dst, pos = dst[k:], pos+k
	}
}

func (f *FOR[T]) readBlock(h *forHeader, lo int, dst []T, s *scratch) {
	w, base := uint(h.Width), T(h.Base)
	if w <= 32 {
		unpack32(&s.u32, f.block(h), w)
		addBase(dst, s.u32[lo:], base)
		return
	}
	unpack64(&s.u64, f.block(h), w)
	src := s.u64[lo:][:len(dst)]
	for i, x := range src {
		dst[i] = base + T(x)
	}
}

// addBase sets dst[i] to base + src[i].
func addBase[T Integer](dst []T, src []uint32, base T) {
	switch d := any(dst).(type) {
	case []int32:
		addBase32(d, src[:len(d)], int32(base))
	case []int64:
		addBase64(d, src[:len(d)], int64(base))
	}
}

func addBasePlain[T Integer](dst []T, src []uint32, base T) {
	src = src[:len(dst)]
	for i, x := range src {
		dst[i] = base + T(x)
	}
}

// Gather implements Fixed.
func (f *FOR[T]) Gather(docs []uint32, dst []T) {
	if len(docs) > 0 && !f.wide && len(f.words) > 0 && isSparse(docs) {
		fetchFOR(dst, docs, f.headers, f.words)
		return
	}
	for len(docs) > 0 {
		b := docs[0] / BlockLen
		h := &f.headers[b]
		n := gatherInts(dst, docs, b, f.block(h), uint(h.Width), T(h.Base))
		docs, dst = docs[n:], dst[n:]
	}
}

// Match implements Fixed. Blocks whose bounds lie inside or outside of the
// range are not unpacked.
func (f *FOR[T]) Match(from uint32, n int, lo, hi T, dst column.Bitmap) {
	s := getScratch()
	defer putScratch(s)
	pos, end := int(from), int(from)+n
	for pos < end {
		b := pos / BlockLen
		first, last := pos-b*BlockLen, min(BlockLen, end-b*BlockLen)
		f.matchBlock(&f.headers[b], int64(lo), int64(hi), s)
		putBits(dst, pos-int(from), &s.bits, first, last)
		pos = b*BlockLen + last
	}
}

func (f *FOR[T]) matchBlock(h *forHeader, lo, hi int64, s *scratch) {
	if hi < h.Base || lo > hi {
		s.bits = [blockWords]uint64{}
		return
	}
	w := uint(h.Width)
	// Make the bounds relative to Base. Subtracting as uint64 cannot overflow, because the bound is
	// at least Base.
	rlo, rhi := uint64(0), uint64(hi)-uint64(h.Base)
	if lo > h.Base {
		rlo = uint64(lo) - uint64(h.Base)
	}
	switch limit := lowMask64(w); {
	case rlo > limit:
		s.bits = [blockWords]uint64{}
	case rlo == 0 && rhi >= limit:
		fillBlock(&s.bits)
	case w <= 32:
		matchRange32(&s.bits, f.block(h), w, uint32(rlo), uint32(min(rhi, limit)))
	default:
		unpack64(&s.u64, f.block(h), w)
		matchUints(&s.bits, &s.u64, rlo, rhi)
	}
}

func matchUintsPlain(dst *[blockWords]uint64, v *[BlockLen]uint64, lo, hi uint64) {
	span := hi - lo
	for i := range dst {
		var word uint64
		for j, x := range v[i*64 : i*64+64] {
			var b uint64
			if x-lo <= span {
				b = 1
			}
			word |= b << (uint(j) & 63)
		}
		dst[i] = word
	}
}

// SizeFOR returns the number of bytes that AppendFOR would append.
func SizeFOR[T Integer](v []T) int {
	size := align64(blocks(len(v)) * forHeaderBytes)
	for b := range blocks(len(v)) {
		lo, hi := bounds(blockOf(v, b))
		size += 64 * bits.Len64(uint64(hi)-uint64(lo))
	}
	return size
}

func bounds[T Integer](v []T) (lo, hi int64) {
	mn, mx := v[0], v[0]
	for _, x := range v {
		mn, mx = min(mn, x), max(mx, x)
	}
	return int64(mn), int64(mx)
}

// AppendFOR appends the frame-of-reference encoding of v to dst.
func AppendFOR[T Integer](dst []byte, v []T) []byte {
	headers, units := make([]forHeader, blocks(len(v))), 0
	for b := range headers {
		lo, hi := bounds(blockOf(v, b))
		w := bits.Len64(uint64(hi) - uint64(lo))
		headers[b] = forHeader{Base: lo, Offset: uint32(units), Width: uint8(w)}
		units += w
	}
	dst = appendHeaders(dst, Bytes(headers), units)
	var p blockPacker
	for b, h := range headers {
		part := blockOf(v, b)
		for i, x := range part {
			p.values[i] = uint64(int64(x)) - uint64(h.Base)
		}
		dst = p.append(dst, len(part), uint(h.Width))
	}
	return dst
}

// blockOf returns the values of block b.
func blockOf[T Integer](v []T, b int) []T { return v[b*BlockLen : min(len(v), (b+1)*BlockLen)] }

// appendHeaders appends the block headers, zero-padded to a multiple of 64 bytes, and makes room for
// a body of units·64 bytes.
func appendHeaders(dst, headers []byte, units int) []byte {
	return appendPadded(slices.Grow(dst, align64(len(headers))+64*units), headers)
}

// blockPacker holds the buffers for bit-packing one block at a time.
type blockPacker struct {
	values, words [BlockLen]uint64
	narrow        [BlockLen]uint32
}

// append appends a block of the first n of p.values, at w bits per value.
func (p *blockPacker) append(dst []byte, n int, w uint) []byte {
	words := p.words[:8*w]
	clear(p.values[n:])
	clear(words)
	packInts(words, &p.values, w, &p.narrow)
	return append(dst, Bytes(words)...)
}
