package file

import (
	"cmp"
	"encoding/binary"
	"math/bits"

	"github.com/apache/arrow/go/v17/parquet"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// readDeltas reads n > 0 DELTA_BINARY_PACKED numbers. Their headers have the varints of Thrift.
func readDeltas(r *thriftReader, n int) []int64 {
	block, minis, count := r.takeVarint(), r.takeVarint(), r.takeVarint()
	if block == 0 || block > 1<<20 || minis == 0 || block%minis != 0 || block/minis%8 != 0 || count != uint64(n) {
		r.fail("invalid delta encoding header for %d values", n)
		return nil
	}
	values, perMini := append(make([]int64, 0, n), r.takeZigzag()), int(block/minis)
	for len(values) < n && r.err == nil {
		low := r.takeZigzag()
		for _, w := range r.take(minis) {
			if len(values) == n {
				break // unused miniblocks are not stored
			}
			packed := r.take(uint64(perMini / 8 * int(w)))
			if w > 64 || r.err != nil {
				r.fail("invalid bit width %d", w)
				return nil
			}
			values = appendDeltas(values, packed, int(w), min(perMini, n-len(values)), low)
		}
	}
	return values
}

// appendDeltas decodes n bit-packed deltas. Each value is the previous value plus low plus its
// delta.
func appendDeltas(values []int64, b []byte, width, n int, low int64) []int64 {
	last := values[len(values)-1]
	for i := range n {
		last += low + int64(bitsAt(b, i*width, width))
		values = append(values, last)
	}
	return values
}

// bitsAt reads width bits (≤ 64) at a bit position, least significant first.
func bitsAt(b []byte, bit, width int) uint64 {
	if width == 0 {
		return 0
	}
	var word [9]byte
	copy(word[:], b[bit>>3:])
	shift := bit & 7
	v := binary.LittleEndian.Uint64(word[:]) >> shift
	if shift > 0 {
		v |= uint64(word[8]) << (64 - shift)
	}
	if width < 64 {
		v &= 1<<width - 1
	}
	return v
}

// appendDeltaInts appends n DELTA_BINARY_PACKED integers.
func appendDeltaInts(v *column.Vector, b []byte, n int) error {
	r := newThriftReader(b)
	values := readDeltas(r, n)
	switch v.Kind() {
	case schema.KindInt64:
		v.Int64s = append(v.Int64s, values...)
	case schema.KindInt32:
		for _, x := range values {
			v.Int32s = append(v.Int32s, int32(x))
		}
	default:
		return corruptf("delta encoding is invalid for %v", v.Kind())
	}
	v.N += len(values)
	return r.err
}

// appendDeltaStrings appends n DELTA_BYTE_ARRAY or DELTA_LENGTH_BYTE_ARRAY values. The former stores each as
// the length of the prefix that it shares with the previous value, plus a suffix. The latter has no prefixes.
// The expanded prefixes can be far larger than the page, so reserve is called with each prefix length.
func appendDeltaStrings(v *column.Vector, b []byte, n int, enc parquet.Encoding, reserve func(int) error) error {
	r, prefixes := newThriftReader(b), make([]int64, n)
	if enc == parquet.Encodings.DeltaByteArray {
		prefixes = readDeltas(r, n)
	}
	var last []byte
	for i, length := range readDeltas(r, n) {
		p := prefixes[i]
		if p < 0 || p > int64(len(last)) {
			return corruptf("prefix length %d exceeds the previous value's length %d", p, len(last))
		}
		if err := cmp.Or(r.err, reserve(int(p))); err != nil {
			return err
		}
		last = append(last[:p], r.take(uint64(length))...)
		v.AppendBytes(last)
	}
	return r.err
}

// appendSplit appends n BYTE_STREAM_SPLIT values. That encoding stores the first byte of every
// value, then the second byte of every value, and so on.
func appendSplit(v *column.Vector, b []byte, n int, t parquet.Type, length int) error {
	width := fixedWidth(t, length)
	if width <= 0 || bits.Len(uint(n)) > 31 || len(b) != n*width {
		return corruptf("wrong data size for %d BYTE_STREAM_SPLIT values of %d bytes each: got %d bytes", n, width, len(b))
	}
	joined := make([]byte, len(b))
	for k := range width {
		for i, c := range b[k*n : (k+1)*n] {
			joined[i*width+k] = c
		}
	}
	return appendPlain(v, joined, n, t, length)
}
