package file

import (
	"encoding/binary"
	"slices"
)

// appendHybrid decodes n values of Parquet's RLE/bit-packing hybrid encoding, and also returns
// their maximum.
func appendHybrid(dst []uint32, b []byte, width, n int) ([]uint32, uint32, error) {
	if width > 32 {
		return dst, 0, corruptf("invalid bit width %d", width)
	}
	var top uint32
	for n > 0 {
		head, size := binary.Uvarint(b)
		if size <= 0 {
			return dst, 0, corruptf("run-length data is missing %d values", n)
		}
		b = b[size:]
		if head&1 == 0 {
			run := min(uint64(n), head>>1)
			bytes := (width + 7) / 8
			if run == 0 || len(b) < bytes {
				return dst, 0, corruptf("invalid run in run-length data")
			}
			v := uint32(bitsAt(b, 0, 8*bytes))
			b = b[bytes:]
			top = max(top, v)
			dst = appendRun(dst, v, int(run))
			n -= int(run)
			continue
		}
		groups := head >> 1
		if groups == 0 || width > 0 && groups > uint64(len(b)/width) {
			return dst, 0, corruptf("bit-packed values are truncated")
		}
		count := int(min(uint64(n), groups*8))
		var m uint32
		dst, m = appendPacked(dst, b[:int(groups)*width], width, count)
		top = max(top, m)
		b = b[int(groups)*width:]
		n -= count
	}
	return dst, top, nil
}

func appendRun(dst []uint32, v uint32, n int) []uint32 {
	at := len(dst)
	dst = extend(dst, n)
	run := dst[at:]
	for i := range run {
		run[i] = v
	}
	return dst
}

// extend grows s by n elements without clearing them.
func extend[T any](s []T, n int) []T { return slices.Grow(s, n)[:len(s)+n] }

// appendPacked unpacks n values of width bits, least significant bit first, and returns their
// maximum. b must contain all of them.
func appendPacked(dst []uint32, b []byte, width, n int) ([]uint32, uint32) {
	at := len(dst)
	dst = extend(dst, n)
	out := dst[at:]
	mask := uint64(1)<<width - 1
	var top uint64
	bit, i := 0, 0
	if w := uint(width) & 63; w <= 14 { // one 64-bit load covers four values at any bit offset
		for ; i+4 <= len(out) && bit>>3+8 <= len(b); i, bit = i+4, bit+4*width {
			x, four := binary.LittleEndian.Uint64(b[bit>>3:])>>(bit&7), out[i:i+4:i+4]
			v0, v1, v2, v3 := x&mask, x>>w&mask, x>>w>>w&mask, x>>w>>w>>w&mask
			four[0], four[1], four[2], four[3] = uint32(v0), uint32(v1), uint32(v2), uint32(v3)
			top = max(top, max(v0, v1), max(v2, v3))
		}
	}
	for ; i < len(out) && bit>>3+8 <= len(b); i++ {
		v := binary.LittleEndian.Uint64(b[bit>>3:]) >> (bit & 7) & mask
		out[i] = uint32(v)
		top = max(top, v)
		bit += width
	}
	for ; i < len(out); i++ {
		v := bitsAt(b, bit, width)
		out[i] = uint32(v)
		top = max(top, v)
		bit += width
	}
	return dst, uint32(top)
}
