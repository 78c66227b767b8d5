package order

import (
	"encoding/binary"
	"math"
	"math/bits"
	"slices"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/kernel"
)

// code encodes v as order-preserving integers. Entries for NULL rows are undefined.
func (s *radixSorter) code(dst []uint64, v *column.Vector) {
	if !codeDirectly(dst, v) {
		s.rank(dst, v, workersFor(len(dst)))
	}
}

// codeDirectly encodes the values of v as order-preserving integers without building a dictionary.
// It returns false if the values do not fit in 64 bits.
func codeDirectly(dst []uint64, v *column.Vector) bool {
	const sign = 1 << 63
	switch v.Kind() {
	case schema.KindBool:
		for i, x := range v.Bools[:len(dst)] {
			dst[i] = 0
			if x {
				dst[i] = 1
			}
		}
	case schema.KindInt32:
		for i, x := range v.Int32s[:len(dst)] {
			dst[i] = uint64(int64(x)) ^ sign
		}
	case schema.KindInt64:
		for i, x := range v.Int64s[:len(dst)] {
			dst[i] = uint64(x) ^ sign
		}
	case schema.KindFloat32:
		for i, x := range v.Float32s[:len(dst)] {
			dst[i] = floatCode(float64(x))
		}
	case schema.KindFloat64:
		for i, x := range v.Float64s[:len(dst)] {
			dst[i] = floatCode(x)
		}
	case schema.KindDecimal:
		return codeDecimals(dst, v)
	case schema.KindBytes:
		return kernel.SortsBytewise(v.Type) && codeShort(dst, v)
	default:
		return false
	}
	return true
}

// floatCode maps a float to an integer that sorts in PostgreSQL's order: -0 equals 0, and all NaNs
// are equal and sort last.
func floatCode(f float64) uint64 {
	b := uint64(kernel.FloatKey(f))
	if b>>63 != 0 {
		return ^b
	}
	return b | 1<<63
}

// codeDecimals encodes numerics that fit in 64 bits at their largest scale, and reports success.
func codeDecimals(dst []uint64, v *column.Vector) bool {
	lowest, highest := uint8(math.MaxUint8), uint8(0)
	for i := range dst {
		if v.Nulls.Get(i) {
			continue
		}
		d := &v.Decimals[i]
		if d.IsSpecial() || d.IsWide() || !d.Coef.IsInt64() {
			return false
		}
		lowest, highest = min(lowest, d.Scale), max(highest, d.Scale)
		dst[i] = d.Coef.Lo ^ 1<<63
	}
	if lowest >= highest {
		return true
	}
	for i := range dst {
		if v.Decimals[i].Scale == highest || v.Nulls.Get(i) {
			continue
		}
		d, ok := v.Decimals[i].Round(int(highest), column.RoundHalfAway)
		if !ok || !d.Coef.IsInt64() {
			return false
		}
		dst[i] = d.Coef.Lo ^ 1<<63
	}
	return true
}

// shortText is the longest string that fits in a uint64 together with its length.
const shortText = 7

func codeShort(dst []uint64, v *column.Vector) bool {
	for i := range dst {
		if v.Offsets[i+1]-v.Offsets[i] > shortText {
			return false
		}
	}
	for i := range dst {
		from, n := v.Offsets[i], v.Offsets[i+1]-v.Offsets[i]
		dst[i] = bits.ReverseBytes64(loadPrefix(v.Data[from:], n)) | uint64(n)
	}
	return true
}

// loadPrefix returns the first min(n, 8) bytes of data as a little-endian integer.
func loadPrefix(data []byte, n uint32) uint64 {
	if len(data) < 8 {
		var padded [8]byte
		copy(padded[:], data)
		data = padded[:]
	}
	return binary.LittleEndian.Uint64(data) & (1<<(8*n) - 1)
}

// maxCopiedText is the average length up to which intern copies strings, so that the distinct ones are close together
// in memory. Copies of longer strings would far exceed BytesPerRow, which is all that callers charge.
const maxCopiedText = 32

// intern encodes each value as its ID in the returned table, whose keys sort like the values. The caller
// must call release when it no longer needs the table. The table is nil if the statement has no memory for
// the keys; see rankByComparing.
func intern(dst []uint64, v *column.Vector) (table *kernel.KeyTable, release func()) {
	table = kernel.NewKeyTable()
	if kernel.SortsBytewise(v.Type) {
		if n := len(dst); n > 0 && int(v.Offsets[n]-v.Offsets[0]) > n*maxCopiedText {
			table = kernel.NewBorrowingKeyTable(v.Data)
		}
		internStrings(dst, v, table)
		return table, func() {}
	}
	var key []byte
	var reserved, keyBytes int64
	account := v.Scratch()
	release = func() { account.Release(reserved) }
	for i := range dst {
		if yieldAtRow(i); v.Nulls.Get(i) {
			continue
		}
		key = kernel.AppendOrderKey(key[:0], v, i, false, false)
		// The key of a document is several times larger than the document, and the keys exist twice while
		// the table grows.
		if need := (keyBytes+int64(len(key)))*5/2 - int64(len(dst))*maxCopiedText - reserved; need > 0 {
			const step = 256 << 10
			if v.AbortIfCanceled(); !account.TryReserve(need + step) {
				return nil, release
			}
			reserved += need + step
		}
		id, isNew := table.Find(key)
		if dst[i] = uint64(id); isNew {
			keyBytes += int64(len(key))
		}
	}
	return table, release
}

// rankByComparing encodes each value as its dense rank. It is slower than sorting a dictionary, but copies no values.
func rankByComparing(dst []uint64, v *column.Vector) {
	compare := func(a, b uint32) int {
		v.AbortIfCanceled()
		return kernel.CompareRows(v, int(a), v, int(b))
	}
	rows := make([]uint32, len(dst))
	for i := range rows {
		rows[i] = uint32(i)
	}
	slices.SortFunc(rows, compare)
	rank := uint64(0)
	for i, row := range rows {
		if i > 0 && compare(rows[i-1], row) != 0 {
			rank++
		}
		dst[row] = rank
	}
}

// yieldAtRow is called for each row i of a hashing loop. Once the loop has become long, it
// periodically yields the CPU so that short queries can run.
func yieldAtRow(i int) {
	if i%yieldEveryItems == 0 && i >= yieldAfterItems/4 {
		resource.Yield()
	}
}

// maxCacheBits is log2 of the maximum number of entries in the lookup cache of internStrings. It is
// chosen so that the entries fit in the CPU's L2 cache.
const maxCacheBits = 13

// internStrings sets dst[i] to the ID of string i in table, inserting new strings. Strings of up to
// 16 bytes are first looked up in a faster direct-mapped cache.
func internStrings(dst []uint64, v *column.Vector, table *kernel.KeyTable) {
	cacheBits := min(bits.Len(uint(len(dst)/16)), maxCacheBits)
	cache := make([]struct {
		head, tail uint64
		size, id   uint32 // size is the length plus 1, or 0 for an empty entry
	}, 1<<cacheBits)
	for i := range dst {
		yieldAtRow(i)
		data, n := v.Data[v.Offsets[i]:], v.Offsets[i+1]-v.Offsets[i]
		if n > 16 {
			id, _ := table.Find(data[:n])
			dst[i] = uint64(id)
			continue
		}
		head, tail := loadPrefix(data, n), uint64(0)
		if n > 8 {
			tail = binary.LittleEndian.Uint64(data[n-8:])
		}
		e := &cache[kernel.HashWord(head+3*tail)>>(64-cacheBits)]
		if e.head != head || e.tail != tail || e.size != n+1 {
			e.head, e.tail, e.size = head, tail, n+1
			e.id, _ = table.Find(data[:n])
		}
		dst[i] = uint64(e.id)
	}
}
