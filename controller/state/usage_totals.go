package state

import (
	"iter"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/state/recordio"
)

// StorageUsageSource identifies the leader's reports of storage usage. Their sequence number is the
// Unix time up to which storage is charged, so a new leader resumes there.
const StorageUsageSource = "storage"

// usageSpans is the number of granularities: hour, day and month.
const usageSpans = 3

// usageBounds limits the age and number of rows per granularity. Excess hours roll up into days,
// and days into months. Months expire only by count, so that a wrong clock deletes nothing.
// Changing these values changes the semantics of record_usage.
var usageBounds = [usageSpans]struct {
	age  time.Duration // 0 means no age limit
	rows int
}{
	pb.UsageSpan_USAGE_HOUR:  {35 * 24 * time.Hour, 40_000},
	pb.UsageSpan_USAGE_DAY:   {400 * 24 * time.Hour, 30_000},
	pb.UsageSpan_USAGE_MONTH: {0, 30_000},
}

// usageMarkAge is how long reports are deduplicated. It must exceed a source's retry period.
const usageMarkAge = 48 * time.Hour

// Once a period has maxUsageRows rows, further users are aggregated as otherUsers. Token
// authentication allows an unbounded number of users, whose rows would otherwise push older usage
// out of the state.
const (
	maxUsageRows = 2000
	otherUsers   = "(others)"
)

func usageKey(r *pb.UsageRow) string {
	return key64(uint64(r.GetStart())) + r.GetTable() + "\x00" + r.GetTenant() + "\x00" + r.GetUser()
}

// usageTotals totals resource consumption by period, table, tenant and user.
type usageTotals struct {
	// rows holds the hourly, daily and monthly totals, by period start, table, tenant and user.
	rows  [usageSpans]sortedMap[*pb.UsageRow]
	marks sortedMap[*pb.UsageMark] // latest report of each source process, for deduplication
}

// Rows iterates over the monthly, daily and hourly usage rows, each oldest first.
func (u *usageTotals) Rows() iter.Seq[*pb.UsageRow] {
	return func(yield func(*pb.UsageRow) bool) {
		for span := usageSpans - 1; span >= 0; span-- {
			for r := range valuesWithPrefix(u.rows[span], "") {
				if !yield(r) {
					return
				}
			}
		}
	}
}

// Reported returns the number of the latest report of a source, 0 for none.
func (u *usageTotals) Reported(source string) uint64 {
	mark, _ := u.marks.Get(source)
	return mark.GetNumber()
}

// Record adds a usage report to the totals. It ignores a report that was already applied, and emits
// no change to watchers.
func (u *usageTotals) Record(e logEntry, c *pb.RecordUsage) error {
	if c.Source == "" {
		return apierr.Invalid("invalid usage report: the source field is empty")
	}
	if c.Number <= u.Reported(c.Source) {
		return nil
	}
	now := time.UnixMicro(e.Command.TimeMicros)
	for source, mark := range entriesWithPrefix(u.marks, "") { // the map is copy-on-write, so the loop may modify it
		// Abs also expires records that a wrong clock dated in the future.
		if now.Sub(time.UnixMicro(mark.TimeMicros)).Abs() > usageMarkAge {
			u.marks.Delete(source)
		}
	}
	u.marks.Set(c.Source, &pb.UsageMark{Source: c.Source, Number: c.Number, TimeMicros: e.Command.TimeMicros})
	for _, r := range c.Rows {
		u.add(pb.UsageSpan_USAGE_HOUR, max(min(r.Start, now.Unix()), 0), r) // the clock of a server may be ahead
	}
	for span := range pb.UsageSpan(usageSpans) {
		u.rollUp(span, now)
	}
	return nil
}

// add adds r to the totals for its table, tenant and user. The time at, in Unix seconds, selects
// the period.
func (u *usageTotals) add(span pb.UsageSpan, at int64, r *pb.UsageRow) {
	sum := &pb.UsageRow{Span: span, Start: clusterstate.UsageStart(span, at), Table: r.Table, Tenant: r.Tenant, User: r.User, Counts: &pb.UsageCounts{}}
	key, roles := usageKey(sum), r.Roles
	old, known := u.rows[span].Get(key)
	if !known && r.User != "" && u.isFull(span, sum.Start) {
		sum.User, roles = otherUsers, nil
		key = usageKey(sum)
		old, _ = u.rows[span].Get(key)
	}
	sum.Roles = clusterstate.JoinRoles(old.GetRoles(), roles)
	clusterstate.AddUsage(sum.Counts, old.GetCounts())
	clusterstate.AddUsage(sum.Counts, r.Counts)
	u.rows[span].Set(key, sum)
}

// isFull reports whether the period that begins at start already has maxUsageRows rows.
func (u *usageTotals) isFull(span pb.UsageSpan, start int64) bool {
	n := 0
	for range entriesWithPrefix(u.rows[span], key64(uint64(start))) {
		if n++; n >= maxUsageRows {
			return true
		}
	}
	return false
}

// rollUp merges the oldest whole periods into the next granularity until the rest fits
// usageBounds.
func (u *usageTotals) rollUp(span pb.UsageSpan, now time.Time) {
	bound, leaving := usageBounds[span], int64(-1)
	for key, r := range entriesWithPrefix(u.rows[span], "") { // the map is copy-on-write, so the loop may modify it
		old := bound.age > 0 && now.Sub(clusterstate.UsageEnd(r)) > bound.age
		if r.Start != leaving && !old && u.rows[span].Len() <= bound.rows {
			return
		}
		leaving = r.Start
		u.rows[span].Delete(key)
		if span+1 < usageSpans {
			u.add(span+1, r.Start, r)
		}
	}
}

// Snapshot emits the snapshot records in a deterministic order.
func (u *usageTotals) Snapshot(put func(*pb.SnapshotRecord) bool) {
	for r := range u.Rows() {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Usage{Usage: r}})
	}
	for m := range valuesWithPrefix(u.marks, "") {
		put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_UsageMark{UsageMark: m}})
	}
}

// Restore loads a record that Snapshot emitted.
func (u *usageTotals) Restore(rec *pb.SnapshotRecord) error {
	switch b := rec.Body.(type) {
	case *pb.SnapshotRecord_Usage:
		span := b.Usage.GetSpan()
		if span < 0 || span >= usageSpans {
			return recordio.ErrSnapshot
		}
		u.rows[span].Set(usageKey(b.Usage), b.Usage)
	case *pb.SnapshotRecord_UsageMark:
		u.marks.Set(b.UsageMark.GetSource(), b.UsageMark)
	}
	return nil
}
