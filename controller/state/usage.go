package state

import (
	"iter"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// usageSpans is the number of granularities: hour, day and month.
const usageSpans = 3

// usageBounds limits the age and number of rows per granularity. Excess hours roll up into days,
// and days into months. Months expire only by count, so that a wrong clock deletes nothing.
// Changing these values changes the semantics of record_usage.
var usageBounds = [usageSpans]struct {
	age  time.Duration // 0: for ever
	rows int
}{
	pb.UsageSpan_USAGE_HOUR:  {35 * 24 * time.Hour, 40_000},
	pb.UsageSpan_USAGE_DAY:   {400 * 24 * time.Hour, 30_000},
	pb.UsageSpan_USAGE_MONTH: {0, 30_000},
}

// usageMarkAge is how long reports are deduplicated. It must exceed a source's retry period.
const usageMarkAge = 48 * time.Hour

// Once a period has maxUsageRows rows, further users are aggregated as OtherUsers. Token
// authentication allows any number of users, which must not evict history.
const (
	maxUsageRows = 2000
	OtherUsers   = "(others)"
)

func usageKey(r *pb.UsageRow) string {
	return indexKey(uint64(r.GetStart())) + r.GetTable() + "\x00" + r.GetTenant() + "\x00" + r.GetUser()
}

// Usage iterates over the monthly, daily and hourly usage rows, each oldest first.
func (s *State) Usage() iter.Seq[*pb.UsageRow] {
	return func(yield func(*pb.UsageRow) bool) {
		for span := usageSpans - 1; span >= 0; span-- {
			for r := range s.usage[span].values("") {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// UsageReported returns the number of the latest report of a source, 0 for none.
func (s *State) UsageReported(source string) uint64 {
	mark, _ := s.usageMarks.get(source)
	return mark.GetNumber()
}

// recordUsage adds a report. It is idempotent and not visible to watchers.
func (t *tx) recordUsage(c *pb.RecordUsage) error {
	if c.Source == "" {
		return invalid("the usage report does not name its source")
	}
	if c.Number <= t.UsageReported(c.Source) {
		return nil
	}
	now := time.UnixMicro(t.cmd.TimeMicros)
	for source, mark := range t.usageMarks.all("") { // safe to modify: the map is persistent
		if now.Sub(time.UnixMicro(mark.TimeMicros)).Abs() > usageMarkAge { // Abs also expires marks in the future
			t.usageMarks.delete(source)
		}
	}
	t.usageMarks.set(c.Source, &pb.UsageMark{Source: c.Source, Number: c.Number, TimeMicros: t.cmd.TimeMicros})
	for _, r := range c.Rows {
		t.addUsage(pb.UsageSpan_USAGE_HOUR, max(min(r.Start, now.Unix()), 0), r) // the clock of a server may be ahead
	}
	for span := range pb.UsageSpan(usageSpans) {
		t.rollUpUsage(span, now)
	}
	return nil
}

// addUsage adds r to its table, tenant and user in the period that contains at (Unix seconds).
func (t *tx) addUsage(span pb.UsageSpan, at int64, r *pb.UsageRow) {
	sum := &pb.UsageRow{Span: span, Start: clusterstate.UsageStart(span, at), Table: r.Table, Tenant: r.Tenant, User: r.User, Counts: &pb.UsageCounts{}}
	key, roles := usageKey(sum), r.Roles
	old, known := t.usage[span].get(key)
	if !known && r.User != "" && t.usageCrowded(span, sum.Start) {
		sum.User, roles = OtherUsers, nil
		key = usageKey(sum)
		old, _ = t.usage[span].get(key)
	}
	sum.Roles = clusterstate.JoinRoles(old.GetRoles(), roles)
	clusterstate.AddUsage(sum.Counts, old.GetCounts())
	clusterstate.AddUsage(sum.Counts, r.Counts)
	t.usage[span].set(key, sum)
}

// usageCrowded reports whether a period has maxUsageRows.
func (t *tx) usageCrowded(span pb.UsageSpan, start int64) bool {
	n := 0
	for range t.usage[span].all(indexKey(uint64(start))) {
		if n++; n >= maxUsageRows {
			return true
		}
	}
	return false
}

// stripUserUsage removes fields unknown to older voters, so that reports are accepted during an
// upgrade.
func stripUserUsage(report *pb.RecordUsage) {
	for _, r := range report.GetRows() {
		r.User, r.Roles = "", nil
		if r.Counts != nil {
			r.Counts.AnswerBytes, r.Counts.MemoryByteSeconds = 0, 0
		}
	}
}

// rollUpUsage merges the oldest whole periods into the next granularity until the rest fits
// usageBounds.
func (t *tx) rollUpUsage(span pb.UsageSpan, now time.Time) {
	bound, leaving := usageBounds[span], int64(-1)
	for key, r := range t.usage[span].all("") { // safe to modify: the map is persistent
		old := bound.age > 0 && now.Sub(clusterstate.UsageEnd(r)) > bound.age
		if r.Start != leaving && !old && t.usage[span].len() <= bound.rows {
			return
		}
		leaving = r.Start
		t.usage[span].delete(key)
		if span+1 < usageSpans {
			t.addUsage(span+1, r.Start, r)
		}
	}
}

func (s *State) restoreUsage(r *pb.UsageRow) error {
	if r.GetSpan() < 0 || r.GetSpan() >= usageSpans {
		return ErrSnapshot
	}
	s.usage[r.GetSpan()].set(usageKey(r), r)
	return nil
}
