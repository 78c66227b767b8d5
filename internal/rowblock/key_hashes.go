package rowblock

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/crc32c"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// KeyColumns returns the key columns of rows of a temporal or upsert table, without copying them.
func KeyColumns(t *schema.Table, rows *column.Batch) *column.Batch {
	keys := &column.Batch{N: rows.N}
	for _, name := range t.VersionKey() {
		keys.Cols = append(keys.Cols, rows.Cols[t.Schema.Index(name)])
	}
	return keys
}

// KeyHashes returns the distinct hashes of keys in ascending order, or nil if there are more than
// limit rows. Equal keys have equal hashes. Nodes of different releases compare these hashes, so the
// function must not change.
func KeyHashes(keys *column.Batch, limit int) []uint32 {
	if keys.N > limit {
		return nil
	}
	hashes := hashKeys(keys)
	slices.Sort(hashes)
	return slices.Compact(hashes)
}

// hashKeys is like KeyHashes, but returns one hash for each row.
func hashKeys(keys *column.Batch) []uint32 {
	hashes := make([]uint32, keys.N)
	var key []byte
	for i := range hashes {
		key = key[:0]
		for _, v := range keys.Cols {
			key = appendHashInput(key, v.Value(i))
		}
		hashes[i] = crc32c.Sum(key)
	}
	return hashes
}

// appendHashInput appends the bytes to hash for v. It omits anything that can differ between equal
// values, such as trailing zeros of a decimal. Omitting too much only causes extra hash collisions.
func appendHashInput(dst []byte, v column.Value) []byte {
	switch v.Type.Kind() {
	case schema.KindBool, schema.KindInt32, schema.KindInt64:
		return appendIntInput(dst, v.I)
	case schema.KindBytes:
		return appendBytesInput(dst, v.B)
	case schema.KindDecimal:
		if v.D.IsWide() { // it may equal a stored key, which is never wide
			v = column.NumericValue(v.Type, v.Numeric().Trimmed())
		}
		digits := v.D.String()
		if strings.Contains(digits, ".") {
			digits = strings.TrimSuffix(strings.TrimRight(digits, "0"), ".")
		}
		return append(append(dst, digits...), 0)
	case schema.KindInterval:
		// Intervals compare with a month as 30 days. Overflow is harmless, because equal intervals
		// wrap around to the same value.
		days := int64(v.Iv.Months)*30 + int64(v.Iv.Days)
		return binary.LittleEndian.AppendUint64(dst, uint64(days*(24*time.Hour).Microseconds()+v.Iv.Micros))
	case schema.KindFloat32, schema.KindFloat64:
		if v.F != 0 && !math.IsNaN(v.F) {
			return binary.LittleEndian.AppendUint64(dst, math.Float64bits(v.F))
		}
	}
	return dst
}

func appendIntInput(dst []byte, v int64) []byte {
	return binary.LittleEndian.AppendUint64(dst, uint64(v))
}

func appendBytesInput(dst, v []byte) []byte {
	return append(append(dst, bytes.TrimRight(v, " ")...), 0)
}
