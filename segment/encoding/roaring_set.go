package encoding

import (
	"encoding/binary"
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/segment"
)

// SetBitmap ORs a serialized bitmap into dst without allocating. buf must have been validated with
// a limit no larger than the bit length of dst.
func SetBitmap(buf []byte, dst column.Bitmap) error {
	h, err := readRoaringHeader(buf)
	if err != nil {
		return err
	}
	rest := buf[h.size:]
	for i := range h.containers {
		key := int(binary.LittleEndian.Uint16(h.keys[4*i:]))
		count := int(binary.LittleEndian.Uint16(h.keys[4*i+2:])) + 1
		if key<<10 >= len(dst) {
			return segment.Corruptf("invalid bitmap container %d", i)
		}
		rest = setContainer(rest, count, h.isRun(i), dst[key<<10:])
	}
	return nil
}

// setContainer sets the bits of the container at the head of b and returns what
// follows it.
func setContainer(b []byte, count int, run bool, dst column.Bitmap) []byte {
	switch {
	case run:
		n := int(binary.LittleEndian.Uint16(b))
		for i := range n {
			start := int(binary.LittleEndian.Uint16(b[2+4*i:]))
			setRange(dst, start, start+int(binary.LittleEndian.Uint16(b[4+4*i:]))+1, true)
		}
		return b[2+4*n:]
	case count > roaringArrayMax:
		setWords(b[:roaringBitsBytes], dst)
		return b[roaringBitsBytes:]
	}
	setListed(b[:2*count], dst)
	return b[2*count:]
}

// setWords ORs words into dst, up to the length of dst.
func setWords(words []byte, dst column.Bitmap) {
	for len(words) >= 32 && len(dst) >= 4 {
		src, four := (*[32]byte)(words), (*[4]uint64)(dst)
		four[0] |= binary.LittleEndian.Uint64(src[0:])
		four[1] |= binary.LittleEndian.Uint64(src[8:])
		four[2] |= binary.LittleEndian.Uint64(src[16:])
		four[3] |= binary.LittleEndian.Uint64(src[24:])
		words, dst = words[32:], dst[4:]
	}
	for i := range min(len(dst), len(words)/8) {
		dst[i] |= binary.LittleEndian.Uint64(words[8*i:])
	}
}

// setListed sets one bit for each value of an array container.
func setListed(list []byte, dst column.Bitmap) {
	for ; len(list) >= 2; list = list[2:] {
		x := binary.LittleEndian.Uint16(list)
		dst[x>>6] |= 1 << (x & 63)
	}
}

// AppendValues appends the values of a serialized bitmap in ascending order. The bitmap must have
// been validated, as for SetBitmap.
func AppendValues(buf []byte, dst []uint32) ([]uint32, error) {
	h, err := readRoaringHeader(buf)
	if err != nil {
		return dst, err
	}
	rest := buf[h.size:]
	for i := range h.containers {
		base := uint32(binary.LittleEndian.Uint16(h.keys[4*i:])) << 16
		count := int(binary.LittleEndian.Uint16(h.keys[4*i+2:])) + 1
		rest, dst = appendContainer(rest, count, h.isRun(i), base, dst)
	}
	return dst, nil
}

// appendContainer appends the values of the container at the head of b and
// returns what follows it.
func appendContainer(b []byte, count int, run bool, base uint32, dst []uint32) (rest []byte, docs []uint32) {
	switch {
	case run:
		n := int(binary.LittleEndian.Uint16(b))
		for i := range n {
			start, more := base+uint32(binary.LittleEndian.Uint16(b[2+4*i:])), uint32(binary.LittleEndian.Uint16(b[4+4*i:]))
			for x := start; x <= start+more; x++ {
				dst = append(dst, x)
			}
		}
		return b[2+4*n:], dst
	case count > roaringArrayMax:
		for i := range roaringBitsBytes / 8 {
			for w := binary.LittleEndian.Uint64(b[8*i:]); w != 0; w &= w - 1 {
				dst = append(dst, base+uint32(i<<6+bits.TrailingZeros64(w)))
			}
		}
		return b[roaringBitsBytes:], dst
	}
	for i := range count {
		dst = append(dst, base+uint32(binary.LittleEndian.Uint16(b[2*i:])))
	}
	return b[2*count:], dst
}
