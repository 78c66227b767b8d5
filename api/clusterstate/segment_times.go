package clusterstate

import (
	"fmt"
	"math"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// SegmentTimes returns a segment's time range in Unix microseconds. ok is false if it has none, for
// example because the time column is a string, or the segment has rows from before the table gained it.
func SegmentTimes(def *schema.Table, seg *pb.Segment) (oldest, newest int64, ok bool) {
	i := def.Schema.Index(def.Config.TimeColumn)
	if i < 0 || !seg.HasTime {
		return 0, 0, false
	}
	f := &def.Schema.Fields[i]
	switch {
	case f.Type.IsTime():
		return seg.MinTime, seg.MaxTime, true
	case f.Format.Kind == schema.FormatEpoch:
		return epochMicros(seg.MinTime, f.Format), epochMicros(seg.MaxTime, f.Format), true
	}
	return 0, 0, false
}

// epochMicros converts an epoch value to microseconds, saturating on overflow.
func epochMicros(n int64, f schema.TimeFormat) int64 {
	tick := f.Unit.Duration()
	size := max(f.Size, 1)
	if f.Unit == schema.UnitNanos {
		return n / 1000 * size
	}
	perTick := int64(tick/time.Microsecond) * size
	switch {
	case n > math.MaxInt64/perTick:
		return math.MaxInt64
	case n < math.MinInt64/perTick:
		return math.MinInt64
	}
	return n * perTick
}

// Row times outside this range are assumed to be in the wrong unit.
var (
	earliestTime = time.Date(1971, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()
	latestTime   = time.Date(2072, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro() - 1
)

// maxBackfillAge is how much older than the retention period newly ingested rows can be before their
// timestamps count as implausible. Slightly older rows are probably a backfill. Much older rows
// indicate a wrong time unit: for example, epoch days interpreted as hours fall in 1972.
const maxBackfillAge = 10 * 365 * 24 * time.Hour

// ArrivalTime approximates when seg's rows were ingested, in Unix microseconds. It returns the time
// at which seg stopped receiving rows or, if none is recorded, its creation time.
func ArrivalTime(seg *pb.Segment) int64 {
	if seg.EndedMicros > 0 {
		return seg.EndedMicros
	}
	return seg.CreatedMicros
}

// PlausibleTime reports whether micros falls in the years 1971 to 2071.
func PlausibleTime(micros int64) bool { return micros >= earliestTime && micros <= latestTime }

// ImplausibleTimes returns why a segment's time range looks wrong, or "". Retention ignores such
// times, which could make it delete fresh rows.
func ImplausibleTimes(def *schema.Table, seg *pb.Segment) string {
	oldest, newest, ok := SegmentTimes(def, seg)
	if !ok {
		return ""
	}
	for _, t := range []int64{newest, oldest} {
		if !PlausibleTime(t) {
			return fmt.Sprintf("rows ingested on %s have implausible timestamps such as %s: check the time unit of column %q",
				day(ArrivalTime(seg)), day(t), def.Config.TimeColumn)
		}
	}
	if newest < ArrivalTime(seg)-(def.Config.Retention+maxBackfillAge).Microseconds() {
		return fmt.Sprintf("rows ingested on %s are all older than %s: check the time unit of column %q",
			day(ArrivalTime(seg)), day(newest), def.Config.TimeColumn)
	}
	return ""
}

// A row's time counts as being in the future if it is more than clockSlack ahead, and as far in the
// future if it is more than farFuture ahead.
const (
	clockSlack = 24 * time.Hour
	farFuture  = 365 * 24 * time.Hour
)

// RetentionObstacle returns a warning if a sealed segment will outlive the table's retention
// period, because it has rows dated in the future. Otherwise it returns "". now is in Unix
// microseconds. Unlike that of ImplausibleTimes, the result never affects whether a segment is deleted.
func RetentionObstacle(def *schema.Table, seg *pb.Segment, now int64) string {
	if def.Config.Retention == 0 || !Visible(seg) || seg.Status != pb.SegmentStatus_SEGMENT_COMMITTED && seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
		return ""
	}
	oldest, newest, ok := SegmentTimes(def, seg)
	overdue := oldest < now-def.Config.Retention.Microseconds()
	if ok && (overdue && newest > now+clockSlack.Microseconds() || newest > now+farFuture.Microseconds()) {
		return fmt.Sprintf("retention cannot expire the segment: its oldest row is dated %s, but its newest row has the future date %s",
			day(oldest), day(newest))
	}
	return ""
}

// day formats a date for messages, or only its year if that has more than four digits.
func day(micros int64) string {
	t := time.UnixMicro(micros).UTC()
	if t.Year() < 0 || t.Year() > 9999 {
		return fmt.Sprintf("the year %d", t.Year())
	}
	return t.Format(time.DateOnly)
}

// BoundaryText formats the time boundary of an OFFLINE table in the format of the table's time
// column.
func BoundaryText(def *schema.Table, b *pb.TimeBoundary) string {
	i := def.Schema.Index(def.Config.TimeColumn)
	if i < 0 {
		return ""
	}
	return def.Schema.Fields[i].TimeText(b.GetTime())
}

// ReasonRetention is the DeleteSegments.Reason for segments that have exceeded the table's retention period.
const ReasonRetention = "retention"

// ReasonRetired is the DeleteSegments.Reason for dropping retired segments. Such a command skips a segment that is
// not retired by the time it is applied, for example because its replacement has been reverted.
const ReasonRetired = "retired"
