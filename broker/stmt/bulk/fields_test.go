package bulk

import (
	"testing"
	"time"
)

// TestPlainDates checks that the fast path agrees with package time, and declines all other input.
func TestPlainDates(t *testing.T) {
	for day := int32(-719_162); day < 2_932_897; day += 13 { // from year 1 to 9999
		at := time.Unix(int64(day)*86_400, 0).UTC()
		got, ok := plainDate(at.AppendFormat(nil, time.DateOnly))
		if leap := at.Month() == time.February && at.Day() == 29; ok == leap || ok && got != day {
			t.Fatalf("%s is day %d (%v), want %d", at, got, ok, day)
		}
	}
	for _, text := range []string{"", "2024-1-01", "2024-13-01", "2024-00-01", "2024-02-30", "0000-01-01", "2024-01-0x", "20240101xx", "infinity  ", "2024-01-011"} {
		if got, ok := plainDate([]byte(text)); ok {
			t.Errorf("%q is day %d", text, got)
		}
	}
}
