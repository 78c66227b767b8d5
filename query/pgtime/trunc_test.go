package pgtime

import (
	"testing"
	"time"
)

// TestTruncCursor compares cached with uncached truncation.
func TestTruncCursor(t *testing.T) {
	for _, zone := range []string{"UTC", "America/New_York", "Europe/Paris", "Asia/Kolkata", "America/Sao_Paulo", "Australia/Lord_Howe"} {
		loc, err := LoadZone(zone)
		if err != nil {
			t.Fatal(err)
		}
		for f := FieldMicro; f <= FieldMillennium; f++ {
			c := TruncCursor{Unit: f, Zone: ZoneCursor{Loc: loc}}
			for ts := int64(-2e15); ts < 2e15; ts += 3_333_333_333_333 {
				for _, x := range []int64{ts, ts + MicrosPerHour, ts - 5*MicrosPerDay} {
					if got, want := c.Trunc(x), TruncZoned(f, x, loc); got != want {
						t.Fatalf("%s, field %d of %s: %s, want %s", zone, f, time.UnixMicro(x).UTC(), time.UnixMicro(got).UTC(), time.UnixMicro(want).UTC())
					}
				}
			}
			if c.Trunc(TimestampInfinity) != TimestampInfinity {
				t.Error("infinity was truncated")
			}
		}
	}
}
