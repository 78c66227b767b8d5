package timefn

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// The test watches a wall clock in steps of 15 minutes and applies the definition in the comment of Buckets.
func TestBucketsAcrossClockChanges(t *testing.T) {
	const step = 15 * time.Minute
	origin := time.Date(2000, 1, 3, 0, 0, 0, 0, time.UTC)
	for zone, days := range map[string][]string{
		"Europe/Paris":        {"2026-03-29", "2026-10-25", "2096-12-31"},
		"America/Havana":      {"2026-03-08", "2026-11-01"}, // skips and repeats midnight
		"America/Sao_Paulo":   {"2018-02-18"},               // returns from midnight to the previous day
		"Australia/Lord_Howe": {"2026-04-05", "2026-10-04"}, // changes by half an hour
		"Pacific/Apia":        {"2011-12-30"},               // skips a day
	} {
		loc, err := pgtime.LoadZone(zone)
		if err != nil {
			t.Fatal(err)
		}
		wall := func(at time.Time) time.Duration {
			_, offset := at.In(loc).Zone()
			return at.Sub(origin) + time.Duration(offset)*time.Second
		}
		f := func(around time.Time, width time.Duration) {
			var interval column.Value
			interval.Iv.Micros = width.Microseconds()
			b, err := NewBuckets(schema.TimestampTZ, interval, column.Value{B: []byte(zone)}, column.Value{Null: true})
			if err != nil {
				t.Fatal(err)
			}
			var start int64
			var latest, setBack time.Duration
			for at := around.AddDate(0, 0, -8); at.Before(around.AddDate(0, 0, 8)); at = at.Add(step) {
				now, before := wall(at), wall(at.Add(-step))
				latest, setBack = max(latest, before), max(setBack, before+step-now)
				if now/width > latest/width || now%width == 0 && width <= setBack {
					if start != 0 && b.Next(start) != at.UnixMicro() {
						t.Fatalf("%s by %v: the next bucket starts at %v, want %v", zone, width, time.UnixMicro(b.Next(start)), at)
					}
					start = at.UnixMicro()
				}
				for _, x := range []int64{at.UnixMicro(), at.Add(step).UnixMicro() - 1} {
					if start != 0 && b.Start(x) != start {
						t.Fatalf("%s by %v: the bucket of %v starts at %v, want %v", zone, width, at, time.UnixMicro(b.Start(x)), time.UnixMicro(start))
					}
				}
			}
		}
		for _, day := range days {
			around, _ := time.Parse(time.DateOnly, day)
			for _, steps := range []time.Duration{1, 2, 3, 4, 6, 8, 20, 96, 7 * 96} {
				f(around, steps*step)
			}
		}
	}
}
