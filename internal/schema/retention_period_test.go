package schema

import (
	"testing"
	"time"
)

func TestPeriodBeforeEndOfMonth(t *testing.T) {
	now := time.Date(2026, 3, 31, 12, 0, 0, 0, time.UTC)
	for p, want := range map[Period]string{
		{Months: 1}: "2026-02-28", {Months: 2}: "2026-01-31", {Months: 25}: "2024-02-29", {Months: 1, Days: 1}: "2026-02-27", {Days: 31}: "2026-02-28",
	} {
		if got := p.Before(now).Format(time.DateOnly); got != want {
			t.Errorf("%+v: got %s, want %s", p, got, want)
		}
	}
}
