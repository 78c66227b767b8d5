package encoding

import (
	"math/bits"
	"unsafe"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// deltaHeader describes one block of a Delta column: the first value, the minimum delta, and the
// offset of the packed residuals in 64-byte units. The residuals are divided by 10^Exponent, which
// saves 10 bits per value for timestamps with a precision of milliseconds, and 20 for seconds.
type deltaHeader struct {
	First    int64
	Min      int64
	Offset   uint32
	Width    uint8
	Exponent uint8
	_        [2]byte
}

const deltaHeaderBytes = int(unsafe.Sizeof(deltaHeader{}))

// unit returns 10^Exponent.
func (h *deltaHeader) unit() uint64 { return uint64(powers[h.Exponent]) }

// Delta reads delta-encoded integers, an encoding that suits mostly ascending values such as row
// sequence numbers. Reading a single value decodes its whole block. The buffer has the same layout
// as for FOR, but with 24-byte headers.
type Delta[T Integer] struct {
	headers []deltaHeader
	words   []uint64
}

var (
	_ Fixed[int32] = (*Delta[int32])(nil)
	_ Fixed[int64] = (*Delta[int64])(nil)
)

// NewDelta returns a reader of n integers.
func NewDelta[T Integer](buf []byte, n int) (*Delta[T], error) {
	body := align64(blocks(n) * deltaHeaderBytes)
	if len(buf) < body {
		return nil, segment.Corruptf("the buffer for %d integers is truncated to %d bytes", n, len(buf))
	}
	d := &Delta[T]{
		headers: View[deltaHeader](buf)[:blocks(n)],
		words:   View[uint64](buf[body:]),
	}
	for i := range d.headers {
		h := &d.headers[i]
		if h.Width > 64 || (uint64(h.Offset)+uint64(h.Width))*8 > uint64(len(d.words)) {
			return nil, segment.Corruptf("block %d of width %d extends beyond its buffer", i, h.Width)
		}
		if h.Exponent > maxExponent {
			return nil, segment.Corruptf("block %d has the invalid exponent %d", i, h.Exponent)
		}
	}
	return d, nil
}

// decode decodes block b into s.u64, as two's complement values.
func (d *Delta[T]) decode(b int, s *scratch) {
	h := &d.headers[b]
	at, w := uint64(h.Offset)*8, uint(h.Width)
	words := d.words[at : at+uint64(w)*8]
	if w > 32 {
		unpack64(&s.u64, words, w)
		prefixSum(&s.u64, &s.u64, uint64(h.First), uint64(h.Min), h.unit())
		return
	}
	unpack32(&s.u32, words, w)
	prefixSum(&s.u64, &s.u32, uint64(h.First), uint64(h.Min), h.unit())
}

// prefixSum sets dst[0] = first and dst[i] = dst[i-1] + least + src[i]·unit.
func prefixSum[T uint32 | uint64](dst *[BlockLen]uint64, src *[BlockLen]T, first, least, unit uint64) {
	dst[0] = first
	for i := 1; i < BlockLen; i++ {
		first += uint64(src[i])*unit + least
		dst[i] = first
	}
}

// Read implements Fixed.
func (d *Delta[T]) Read(from uint32, dst []T) {
	s := getScratch()
	defer putScratch(s)
	for pos := int(from); len(dst) > 0; {
		b, lo := pos/BlockLen, pos%BlockLen
		k := min(BlockLen-lo, len(dst))
		d.decode(b, s)
		for i, x := range s.u64[lo:][:k] {
			dst[i] = T(x)
		}
		dst, pos = dst[k:], pos+k
	}
}

// Gather implements Fixed.
func (d *Delta[T]) Gather(docs []uint32, dst []T) {
	s := getScratch()
	defer putScratch(s)
	current := -1
	for i, doc := range docs {
		if b := int(doc / BlockLen); b != current {
			d.decode(b, s)
			current = b
		}
		dst[i] = T(s.u64[doc%BlockLen])
	}
}

// Match implements Fixed.
func (d *Delta[T]) Match(from uint32, n int, lo, hi T, dst column.Bitmap) {
	s := getScratch()
	defer putScratch(s)
	pos, end := int(from), int(from)+n
	for pos < end {
		b := pos / BlockLen
		first, last := pos-b*BlockLen, min(BlockLen, end-b*BlockLen)
		if lo > hi {
			s.bits = [blockWords]uint64{}
		} else {
			d.decode(b, s)
			matchUints(&s.bits, &s.u64, uint64(int64(lo)), uint64(int64(hi)))
		}
		putBits(dst, pos-int(from), &s.bits, first, last)
		pos = b*BlockLen + last
	}
}

// deltaRange returns the smallest delta of a block, and its distance from the largest.
func deltaRange[T Integer](part []T) (least int64, span uint64) {
	if len(part) < 2 {
		return 0, 0
	}
	least, most := int64(part[1])-int64(part[0]), int64(part[1])-int64(part[0])
	for i := 2; i < len(part); i++ {
		x := int64(part[i]) - int64(part[i-1])
		least, most = min(least, x), max(most, x)
	}
	return least, uint64(most) - uint64(least)
}

// residual returns by how much the delta before value i exceeds least.
func residual[T Integer](part []T, i int, least int64) uint64 {
	return uint64(int64(part[i]) - int64(part[i-1]) - least)
}

// SizeDelta returns the most bytes that AppendDelta would append. It ignores the savings of the
// exponent, so that they do not favor Delta over encodings that are faster to read.
func SizeDelta[T Integer](v []T) int {
	size := align64(blocks(len(v)) * deltaHeaderBytes)
	for b := range blocks(len(v)) {
		_, span := deltaRange(blockOf(v, b))
		size += 64 * bits.Len64(span)
	}
	return size
}

// AppendDelta appends the delta encoding of v to dst.
func AppendDelta[T Integer](dst []byte, v []T) []byte {
	headers, units := make([]deltaHeader, blocks(len(v))), 0
	for b := range headers {
		part := blockOf(v, b)
		least, span := deltaRange(part)
		h := deltaHeader{First: int64(part[0]), Min: least, Offset: uint32(units)}
		if span > 0 {
			h.Exponent = maxExponent
		}
		for i := 1; i < len(part) && h.Exponent > 0; i++ {
			for residual(part, i, least)%h.unit() != 0 {
				h.Exponent--
			}
		}
		h.Width = uint8(bits.Len64(span / h.unit()))
		headers[b] = h
		units += int(h.Width)
	}
	dst = appendHeaders(dst, Bytes(headers), units)
	var p blockPacker
	for b, h := range headers {
		part, unit := blockOf(v, b), h.unit()
		for i := 1; i < len(part); i++ {
			p.values[i] = residual(part, i, h.Min) / unit
		}
		dst = p.append(dst, len(part), uint(h.Width))
	}
	return dst
}
