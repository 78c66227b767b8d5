package gc

import (
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Retention must not delete a segment that only looks old because its timestamps were read in the
// wrong unit, unless a setting allows it. Backfilled rows that really are old do expire.
func TestImplausibleTimestamps(t *testing.T) {
	now := time.Date(2026, 1, 10, 0, 0, 0, 0, time.UTC)
	year := 365 * 24 * time.Hour
	def := &schema.Table{ID: 1, Schema: &schema.Schema{Fields: []schema.Field{{Name: "ts", Type: schema.Timestamp}}},
		Config: &schema.TableConfig{TimeColumn: "ts", Retention: year}}
	f := func(name string, oldest, newest time.Time, arrived time.Duration, want map[string]bool) {
		t.Helper()
		seg := &pb.Segment{HasTime: true, MinTime: oldest.UnixMicro(), MaxTime: newest.UnixMicro(), EndedMicros: now.Add(-arrived).UnixMicro()}
		for _, setting := range []string{settings.ImplausibleKeep, settings.ImplausibleArrival, settings.ImplausibleDelete} {
			expires, implausible := checkExpiry(def, seg, now.Add(-year).UnixMicro(), setting)
			if expires != want[setting] || expires && implausible != "" {
				t.Errorf("%s, %s: expires %v, doubt %q", name, setting, expires, implausible)
			}
			if setting == settings.ImplausibleKeep && !expires && implausible == "" && name != "fresh rows" {
				t.Errorf("%s: retained without a reported reason", name)
			}
		}
	}
	all := map[string]bool{settings.ImplausibleKeep: true, settings.ImplausibleArrival: true, settings.ImplausibleDelete: true}
	seconds := time.UnixMicro(now.Unix() * 1000)
	hours := time.UnixMicro(now.Unix() / 86400 * 3600e6) // epoch days misread as epoch hours, which gives 1972
	f("fresh rows", now, now, 0, nil)
	f("a backfill of 3 years ago", now.Add(-3*year), now.Add(-3*year), 0, all)
	f("seconds for ms", seconds, seconds, 0, map[string]bool{settings.ImplausibleDelete: true})
	f("days for hours", hours, hours, 0, map[string]bool{settings.ImplausibleDelete: true})
	f("seconds for ms, long ago", seconds, seconds, 2*year, map[string]bool{settings.ImplausibleArrival: true, settings.ImplausibleDelete: true})
	f("the far future", now.Add(100*year), now.Add(100*year), 2*year, map[string]bool{settings.ImplausibleArrival: true})
	f("a zero among old rows", time.UnixMicro(0), now.Add(-3*year), 0, map[string]bool{settings.ImplausibleDelete: true})
	f("a zero among old rows, long ago", time.UnixMicro(0), now.Add(-3*year), 2*year, all)
}
