package pgtime

import (
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// roundingOrigin is 2000-01-01 in microseconds since 1970. PostgreSQL counts timestamps from there
// and rounds ties away from it.
const roundingOrigin = 946_684_800_000_000

// RoundMicros rounds a number of microseconds to a number of fractional digits of a second. Ties
// are rounded away from origin.
func RoundMicros(us int64, digits int32, origin int64) int64 {
	if !Finite(us) {
		return us
	}
	step := int64(1)
	for range schema.MaxTimePrecision - min(max(digits, 0), schema.MaxTimePrecision) {
		step *= 10
	}
	rest := ((us % step) + step) % step
	if 2*rest > step || 2*rest == step && us >= origin {
		return us - rest + step
	}
	return us - rest
}

// RoundingOriginOf returns the origin for RoundMicros of a time or timestamp type.
func RoundingOriginOf(t schema.Type) int64 {
	if t.ID == schema.TypeTimestamp || t.ID == schema.TypeTimestampTZ {
		return roundingOrigin
	}
	return 0
}

// RoundTimes returns a copy of v with its values rounded to a number of fractional digits of a
// second. v holds times or timestamps, with or without a time zone, or arrays of them.
func RoundTimes(v *column.Vector, digits int) *column.Vector {
	out := column.New(v.Type, v.N)
	out.Extend(v.Flatten())
	values := out
	if out.Type.List {
		values = out.Elems
	}
	if values.Type.ID != schema.TypeTimeTZ {
		origin := RoundingOriginOf(values.Type)
		for i, us := range values.Int64s {
			values.Int64s[i] = RoundMicros(us, int32(digits), origin)
		}
		return out
	}
	for i := range values.N {
		if !values.IsNull(i) {
			b := values.Bytes(i)
			local, east := TimeTZ(b)
			copy(b, AppendTimeTZ(nil, RoundMicros(local, int32(digits), 0), east))
		}
	}
	return out
}
