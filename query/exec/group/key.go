package group

import (
	"math/bits"

	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/exec/domain"
	"github.com/alluviumdb/alluvium/query/exec/scan"
	"github.com/alluviumdb/alluvium/segment"
)

// keyKind is the method of encoding a group key as an integer.
type keyKind uint8

const (
	// keyShared uses a read-only global dictionary built before the scan.
	keyShared keyKind = iota
	// keyLazy assigns codes as values are first seen, in a dictionary that is private to one group
	// table. It is used for variable-length or wide values.
	keyLazy
	// keyNumber encodes x in a known range as x - min + 1, and NULL as 0.
	keyNumber
	// keyWord uses the 64-bit value itself, with a separate NULL bit.
	keyWord
)

// Key is a GROUP BY expression.
type Key struct {
	Expr int
	Type schema.Type
	kind keyKind
	// For keyShared, dict assigns each value a code that is the same in all segments, and tables
	// maps each segment's dictionary IDs to these codes. The last entry of a table is the code of
	// NULL.
	dict   *domain.Dict
	tables map[*scan.Segment]*domain.Codes
	// side is the 1-based number of a join if rows are grouped by the index of their matching build
	// row, and 0 if the key is an expression. sideRows is the row count of that build side.
	side, sideRows int
	// classes maps each build row to its key code if several build rows belong to the same group.
	// It is nil if each build row is a group of its own.
	classes []uint32
	// numbers holds the value range and decimal scale of a key that is encoded as an offset from
	// its minimum (keyNumber).
	numbers numberRange
	// nullable is set if a keyWord key can be NULL. Its value takes all 64 bits, so NULL needs a
	// separate bit in the packed key.
	nullable bool
}

// mergedValues is a limit on the total number of values in a key's segment dictionaries. Up to it,
// each query merges the dictionaries itself instead of using a cached cross-segment dictionary.
const mergedValues = 1 << 12

// identityCodesRatio is the maximum ratio of dictionary size to input rows at which the IDs of a
// single sorted dictionary are used directly as group key codes. The ratio can be high because this
// encoding reads no values and costs only eight bytes per dictionary entry.
const identityCodesRatio = 32

// plan chooses how the key's values are encoded as integers (see keyKind).
func (k *Key) plan(inp *input) {
	if k.side > 0 {
		k.planSide()
		return
	}
	total, rows := 0, 0.0
	shared := true
	var last *segment.Values
	for _, flt := range inp.segs {
		rows += flt.Rows()
		if flt.None {
			continue
		}
		v := flt.KeyValues(k.Expr)
		if v == nil {
			shared = false
			break
		}
		// All segments share the values of a build-side column, so count them only once.
		if v != last {
			total, last = total+v.N, v
		}
	}
	switch {
	case shared && inp.force && k.shareDomain(inp, true):
	case shared && total <= mergedValues:
		k.share(inp, total)
	case shared && k.shareDomain(inp, float64(total) <= 4*rows || float64(total) <= identityCodesRatio*rows && inp.ordered(k.Expr)):
	case shared && float64(total) <= rows && (total <= 16*mergedValues || k.computed(inp)) && k.share(inp, 16*mergedValues):
	case k.planNumber(inp):
	case k.Type.Kind() == schema.KindInt64 || k.Type.Kind() == schema.KindFloat64:
		k.kind, k.nullable = keyWord, !inp.neverNull(k.Expr)
	default:
		k.kind = keyLazy
	}
}

// bits returns the number of bits that the key's integer code occupies in a packed key.
func (k *Key) bits() int {
	switch k.kind {
	case keyShared:
		return max(bits.Len(uint(k.dict.Size()-1)), 1)
	case keyLazy:
		return 32
	case keyNumber:
		return k.numbers.bits()
	}
	return 64
}
