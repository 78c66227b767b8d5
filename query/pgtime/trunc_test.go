package pgtime_test

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/query/pgtime"
)

// TestTruncCursor compares cached with uncached truncation.
func TestTruncCursor(t *testing.T) {
	for _, zone := range []string{"UTC", "America/New_York", "Europe/Paris", "Asia/Kolkata", "America/Sao_Paulo", "Australia/Lord_Howe"} {
		loc, err := pgtime.LoadZone(zone)
		if err != nil {
			t.Fatal(err)
		}
		for f := pgtime.FieldMicro; f <= pgtime.FieldMillennium; f++ {
			c := pgtime.TruncCursor{Unit: f, Zone: pgtime.ZoneCursor{Loc: loc}}
			for ts := int64(-2e15); ts < 2e15; ts += 3_333_333_333_333 {
				for _, x := range []int64{ts, ts + pgtime.MicrosPerHour, ts - 5*pgtime.MicrosPerDay} {
					if got, want := c.Trunc(x), pgtime.TruncZoned(f, x, loc); got != want {
						t.Fatalf("%s, field %d of %s: %s, want %s", zone, f, time.UnixMicro(x).UTC(), time.UnixMicro(got).UTC(), time.UnixMicro(want).UTC())
					}
				}
			}
			if c.Trunc(pgtime.TimestampInfinity) != pgtime.TimestampInfinity {
				t.Error("infinity was truncated")
			}
		}
	}
}
