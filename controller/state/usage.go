package state

import (
	"iter"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

// usageSpans is the number of lengths of time that usage is kept by.
const usageSpans = 3

// usageBounds say how long, and how many, rows of each span are kept. Beyond that the oldest hours
// become part of their days and the oldest days of their months, so that sums stay as they are.
// Months go for their number alone: a wrong clock deletes nothing. Changing these changes what
// applying record_usage does.
var usageBounds = [usageSpans]struct {
	age  time.Duration // 0: for ever
	rows int
}{
	pb.UsageSpan_USAGE_HOUR:  {35 * 24 * time.Hour, 40_000},
	pb.UsageSpan_USAGE_DAY:   {400 * 24 * time.Hour, 30_000},
	pb.UsageSpan_USAGE_MONTH: {0, 30_000},
}

// usageMarkAge is how long it is known what a source has reported: longer than it tries.
const usageMarkAge = 48 * time.Hour

// Further users of a period that has maxUsageRows are summed up as OtherUsers: tokens may bring any number of them,
// and must not push the past out.
const (
	maxUsageRows = 2000
	OtherUsers   = "(others)"
)

func usageKey(r *pb.UsageRow) string {
	return indexKey(uint64(r.GetStart())) + r.GetTable() + "\x00" + r.GetTenant() + "\x00" + r.GetUser()
}

// Usage iterates over what tables have used: months, days and hours, the oldest first in each.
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

// recordUsage adds a report, unless it was added before. No watcher hears of it.
func (t *tx) recordUsage(c *pb.RecordUsage) error {
	if c.Source == "" {
		return invalid("the usage report does not name its source")
	}
	if c.Number <= t.UsageReported(c.Source) {
		return nil
	}
	now := time.UnixMicro(t.cmd.TimeMicros)
	for source, mark := range t.usageMarks.all("") { // of the state before
		if now.Sub(time.UnixMicro(mark.TimeMicros)).Abs() > usageMarkAge { // also what a wrong clock left
			t.usageMarks.delete(source)
		}
	}
	t.usageMarks.set(c.Source, &pb.UsageMark{Source: c.Source, Number: c.Number, TimeMicros: t.cmd.TimeMicros})
	for _, r := range c.Rows {
		t.addUsage(pb.UsageSpan_USAGE_HOUR, max(min(r.Start, now.Unix()), 0), r) // the clock of a server may be ahead
	}
	for span := range pb.UsageSpan(usageSpans) {
		t.boundUsage(span, now)
	}
	return nil
}

// addUsage adds the counts of a row to those of its account in the span around a time.
func (t *tx) addUsage(span pb.UsageSpan, at int64, r *pb.UsageRow) {
	sum := &pb.UsageRow{Span: span, Start: api.UsageStart(span, at), Table: r.Table, Tenant: r.Tenant, User: r.User, Counts: &pb.UsageCounts{}}
	key, roles := usageKey(sum), r.Roles
	old, known := t.usage[span].get(key)
	if !known && r.User != "" && t.usageCrowded(span, sum.Start) {
		sum.User, roles = OtherUsers, nil
		key = usageKey(sum)
		old, _ = t.usage[span].get(key)
	}
	sum.Roles = api.JoinRoles(old.GetRoles(), roles)
	api.AddUsage(sum.Counts, old.GetCounts())
	api.AddUsage(sum.Counts, r.Counts)
	t.usage[span].set(key, sum)
}

// usageCrowded tells whether a period has maxUsageRows.
func (t *tx) usageCrowded(span pb.UsageSpan, start int64) bool {
	n := 0
	for range t.usage[span].all(indexKey(uint64(start))) {
		if n++; n >= maxUsageRows {
			return true
		}
	}
	return false
}

// spareUsers leaves out of a report what voters of an older release do not know, so that it need not wait for them.
func spareUsers(report *pb.RecordUsage) {
	for _, r := range report.GetRows() {
		r.User, r.Roles = "", nil
		if r.Counts != nil {
			r.Counts.AnswerBytes, r.Counts.MemoryByteSeconds = 0, 0
		}
	}
}

// boundUsage hands the oldest periods of a span on to the next one, each of them whole, until the
// rest is within its bounds.
func (t *tx) boundUsage(span pb.UsageSpan, now time.Time) {
	bound, leaving := usageBounds[span], int64(-1)
	for key, r := range t.usage[span].all("") { // of the state before
		old := bound.age > 0 && now.Sub(api.UsageEnd(r)) > bound.age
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
