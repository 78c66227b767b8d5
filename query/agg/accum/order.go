package accum

import (
	"math"

	"github.com/alluviumdb/alluvium/query/kernel"
)

// FloatOfOrder is the inverse of OrderFloat.
func FloatOfOrder(w uint64) float64 {
	if w&SignBit != 0 {
		return math.Float64frombits(w &^ SignBit)
	}
	return math.Float64frombits(^w)
}

// SignBit is flipped by OrderInt, so that negative numbers sort first.
const SignBit = 1 << 63

// OrderInt maps a signed integer to a uint64 with the same sort order.
func OrderInt(x int64) uint64 { return uint64(x) ^ SignBit }

// OrderBool maps a boolean to a uint64 such that false sorts before true.
func OrderBool(b bool) uint64 {
	if b {
		return OrderInt(1)
	}
	return OrderInt(0)
}

// OrderFloat maps a float to an integer that sorts in PostgreSQL's order: -0 equals 0, and all NaNs
// are equal and sort last.
func OrderFloat(f float64) uint64 {
	bits := uint64(kernel.FloatKey(f))
	if bits&SignBit != 0 {
		return ^bits
	}
	return bits | SignBit
}
