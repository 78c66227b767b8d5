package pgtime_test

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

func TestCalendarMatchesTimePackage(t *testing.T) {
	for day := int64(pgtime.MinDay); day < 200_000; day += 97 {
		want := time.Unix(day*86400, 0).UTC()
		y, m, d := pgtime.CivilDate(day)
		if int(y) != want.Year() || m != int(want.Month()) || d != want.Day() || pgtime.DayNumber(y, m, d) != day {
			t.Fatalf("day %d: got %d-%d-%d, want %v", day, y, m, d, want)
		}
		wantYear, wantWeek := want.ISOWeek()
		if year, week := pgtime.ISOWeek(day); int(year) != wantYear || week != wantWeek {
			t.Fatalf("%v: got week %d of %d", want, week, year)
		}
	}
}

func TestAddDayAcrossDaylightSaving(t *testing.T) {
	loc, err := pgtime.LoadZone("europe/paris")
	if err != nil {
		t.Fatal(err)
	}
	start := time.Date(2024, 3, 30, 12, 0, 0, 0, loc).UnixMicro()
	if end, err := pgtime.AddInterval(loc, start, column.Interval{Days: 1}, 1); err != nil || end-start != 23*pgtime.MicrosPerHour {
		t.Errorf("got %d µs, %v, want 23 hours", end-start, err)
	}
}
