package schema

import (
	"fmt"
	"strings"
)

// MaxTimePrecision is the number of fractional digits that times and timestamps are stored with.
const MaxTimePrecision = 6

// SupportsTimePrecision reports whether the type, or its element type, can be declared with a number
// of fractional digits.
func (t Type) SupportsTimePrecision() bool {
	return t.ID == TypeTime || t.ID == TypeTimeTZ || t.ID == TypeTimestamp || t.ID == TypeTimestampTZ
}

// TimeDigits returns the number of fractional digits that the column's values are rounded to.
func (f *Field) TimeDigits() int {
	if f.HasTimePrecision {
		return int(f.TimePrecision)
	}
	return MaxTimePrecision
}

// RoundsTimes reports whether values must be rounded before they are stored in the column.
func (f *Field) RoundsTimes() bool { return f.TimeDigits() < MaxTimePrecision }

// Typmod returns PostgreSQL's type modifier of the column, or -1 if it has none.
func (f *Field) Typmod() int32 {
	if f.HasTimePrecision {
		return int32(f.TimePrecision)
	}
	return f.Type.Typmod()
}

// StringWithTimePrecision returns the SQL name of a type that takes a time precision, for example
// "timestamp(3) without time zone".
func (t Type) StringWithTimePrecision(digits int) string {
	name, zone, _ := strings.Cut(t.String(), " ")
	return fmt.Sprintf("%s(%d) %s", name, digits, zone)
}
