package loads

import (
	"testing"

	"github.com/alluviumdb/alluvium/internal/schema"
)

func TestLoadRange(t *testing.T) {
	f := func(field schema.Field, text string, want int64) {
		t.Helper()
		if got, err := ParseColumnTime(&field, text); err != nil || got != want {
			t.Errorf("%q: %d, %v; want %d", text, got, err, want)
		}
	}
	stamp := schema.Field{Type: schema.Timestamp}
	f(stamp, "1970-01-02", 86400e6)
	f(stamp, "1970-01-01 00:00:01.5", 1500000)
	f(stamp, "1970-01-01T01:00:00+01:00", 0)
	epoch := func(u schema.TimeUnit, size int64) schema.Field {
		return schema.Field{Type: schema.Int64, Format: schema.TimeFormat{Kind: schema.FormatEpoch, Unit: u, Size: size}}
	}
	f(epoch(schema.UnitDays, 1), "1970-01-11", 10)
	f(epoch(schema.UnitDays, 1), "1970-01-11T00:00:01Z", 11)
	f(epoch(schema.UnitDays, 1), "19700", 19700)
	f(epoch(schema.UnitMillis, 0), "1970-01-01T00:00:01", 1000)
	f(epoch(schema.UnitNanos, 1), "1970-01-01T00:00:01", 1e9)
	if _, err := ParseColumnTime(&stamp, "17"); err == nil {
		t.Error("a number was accepted as a timestamp")
	}
}
