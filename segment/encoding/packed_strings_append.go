package encoding

import (
	"encoding/binary"

	"github.com/alluviumdb/alluvium/internal/column"
)

const (
	// stringBlockBytes is the target uncompressed block size, which determines the cost of a cache
	// miss.
	stringBlockBytes = 64 << 10
	// stringBlockShift is log2 of the maximum number of strings per block.
	stringBlockShift = 10
)

// AppendPackedStrings encodes sorted strings. It returns dst unchanged and false if a block would
// be too large.
func AppendPackedStrings(dst []byte, v *column.Vector) (_ []byte, ok bool, err error) {
	start := len(dst)
	size := int(v.Offsets[v.N] - v.Offsets[0])
	shift := stringBlockShift
	for shift > 0 && size/v.N<<shift > stringBlockBytes {
		shift--
	}
	var entries []stringBlockEntry
	var raw, body []byte
	heads := []uint32{0}
	var firsts []byte
	for from := 0; from < v.N; from += 1 << shift {
		to := min(from+1<<shift, v.N)
		e := stringBlockEntry{Offset: uint32(len(body))}
		if raw, e.Width = appendFrontCoded(raw[:0], v, from, to); len(raw) > maxChunkBytes {
			return dst[:start], false, nil
		}
		body = reserveBody(body, len(raw), inputBytes(v, from), inputBytes(v, v.N))
		var used Codec
		if body, used, err = CodecLZ4.compress(body, raw); err != nil {
			return dst[:start], false, err
		}
		e.Raw, e.Codec = uint32(len(raw)), uint8(used)
		entries = append(entries, e)
		firsts = append(firsts, v.Bytes(from)...)
		heads = append(heads, uint32(len(firsts)))
	}
	dst = binary.LittleEndian.AppendUint64(dst, uint64(size))
	dst = append(dst, byte(shift))
	dst = append(dst, make([]byte, stringsHead-9)...)
	dst = appendAligned(dst, Bytes(entries))
	dst = appendAligned(dst, append(Bytes(heads), firsts...))
	return append(dst, body...), true, nil
}

// appendAligned appends b, zero-padded to a multiple of 64 bytes.
func appendAligned(dst, b []byte) []byte {
	dst = append(dst, b...)
	return append(dst, make([]byte, align64(len(b))-len(b))...)
}

// appendFrontCoded appends the block of strings [from, to) and returns the byte width of its length
// fields.
func appendFrontCoded(dst []byte, v *column.Vector, from, to int) ([]byte, uint8) {
	same, more, longest := make([]uint32, 0, to-from), make([]uint32, 0, to-from), 0
	for i := from + 1; i < to; i++ {
		n, all := CommonPrefix(v.Bytes(i-1), v.Bytes(i)), len(v.Bytes(i))
		same, more = append(same, uint32(n)), append(more, uint32(all-n))
		longest = max(longest, n, all-n)
	}
	width := lenWidth(longest)
	for _, n := range append(same, more...) {
		dst = appendLength(dst, n, width)
	}
	for i, n := range same {
		dst = append(dst, v.Bytes(from + 1 + i)[n:]...)
	}
	return dst, width
}

// CommonPrefix returns the length of the common prefix of a and b.
func CommonPrefix(a, b []byte) int {
	n := min(len(a), len(b))
	i := 0
	for i+8 <= n && binary.LittleEndian.Uint64(a[i:]) == binary.LittleEndian.Uint64(b[i:]) {
		i += 8
	}
	for i < n && a[i] == b[i] {
		i++
	}
	return i
}
