package schema

import (
	"testing"
	"time"
)

func timeField(t *testing.T, typ Type, format string) *Field {
	t.Helper()
	f := &Field{Name: "at", Type: typ, Role: DateTime}
	if format != "" {
		var err error
		if f.Format, err = ParseTimeFormat(format); err != nil {
			t.Fatal(err)
		}
	}
	return f
}

func TestIsTimeOrdered(t *testing.T) {
	f := func(want bool, typ Type, format string) {
		t.Helper()
		if got := timeField(t, typ, format).IsTimeOrdered(); got != want {
			t.Errorf("%v %s: %v", typ, format, got)
		}
	}
	f(true, Timestamp, "TIMESTAMP")
	f(true, Date, "SIMPLE_DATE_FORMAT|dd.MM.yyyy") // stored as a date, regardless of the input format
	f(true, Int32, "EPOCH|DAYS|1")
	f(true, Int64, "1:MILLISECONDS:EPOCH")
	f(true, Int64, "SIMPLE_DATE_FORMAT|yyyyMMddHH")
	f(false, Int64, "SIMPLE_DATE_FORMAT|ddMMyyyy")
	f(false, Int64, "SIMPLE_DATE_FORMAT|yyyyMdd")
	f(false, Int64, "SIMPLE_DATE_FORMAT|yyyydd")
	f(false, Text, "SIMPLE_DATE_FORMAT|yyyy-MM-dd")
	f(false, Int64.AsList(), "EPOCH|DAYS|1")
}

func TestEarlier(t *testing.T) {
	const day = 24 * time.Hour
	f := func(typ Type, format string, at int64, d time.Duration, want int64) {
		t.Helper()
		if got := timeField(t, typ, format).Earlier(at, d); got != want {
			t.Errorf("%s: %v before %d is %d, want %d", format, d, at, got, want)
		}
	}
	f(Timestamp, "TIMESTAMP", 90_000_000_000, day, 3_600_000_000)
	f(Date, "", 86_400_000_000, day, 0)
	f(Int32, "EPOCH|DAYS|1", 100, day, 99)
	f(Int32, "EPOCH|DAYS|1", 100, time.Hour, 99)
	f(Int64, "EPOCH|HOURS|1", 100, day, 76)
	f(Int64, "EPOCH|MINUTES|5", 1000, time.Hour, 988)
	f(Int64, "EPOCH|MILLISECONDS|1", 86_400_005, day, 5)
	f(Int64, "EPOCH|NANOSECONDS|1", 7, day, 7-86_400_000_000_000)
	f(Int64, "TIMESTAMP", 86_400_005, day, 5)
	f(Int64, "SIMPLE_DATE_FORMAT|yyyyMMdd", 20260301, day, 20260228)
	f(Int64, "SIMPLE_DATE_FORMAT|yyyyMMddHH", 2026010100, time.Hour, 2025123123)
	f(Int64, "SIMPLE_DATE_FORMAT|yyyyMM", 202601, day, 202512)
	f(Int64, "SIMPLE_DATE_FORMAT|yyyyMM", 202612, day, 202611)
	f(Int64, "SIMPLE_DATE_FORMAT|yyyyMMdd", 99, day, 98)
}
