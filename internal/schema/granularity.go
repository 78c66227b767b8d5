package schema

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Granularity is a unit to which points in time are truncated, in UTC. The
// numbers are part of the segment format.
type Granularity uint8

// The granularities, from fine to coarse.
const (
	GranularityMillisecond Granularity = 1 + iota
	GranularitySecond
	GranularityMinute
	GranularityHour
	GranularityDay
	GranularityWeek // weeks start on Monday
	GranularityMonth
	GranularityQuarter
	GranularityYear
)

// GranularityNames holds Pinot's name for each Granularity, indexed by value. It is read-only.
var GranularityNames = []string{"", "MILLISECOND", "SECOND", "MINUTE", "HOUR", "DAY", "WEEK", "MONTH", "QUARTER", "YEAR"}

// String returns Pinot's name of the granularity.
func (g Granularity) String() string {
	if int(g) < len(GranularityNames) && g > 0 {
		return GranularityNames[g]
	}
	return fmt.Sprintf("granularity(%d)", uint8(g))
}

// ParseGranularity returns the granularity of that name, in any case.
func ParseGranularity(name string) (Granularity, bool) {
	i := slices.IndexFunc(GranularityNames, func(n string) bool { return strings.EqualFold(n, name) })
	return Granularity(max(i, 0)), i > 0
}

// Nests reports whether every period of g is contained in one period of unit. For example, days
// nest in months, but weeks do not.
func (g Granularity) Nests(unit Granularity) bool {
	return g <= unit && (g != GranularityWeek || unit == GranularityWeek)
}

// granularityMicros holds the length of each period, or 0 if it varies. Truncate reads it for every row.
var granularityMicros = [GranularityYear + 1]int64{
	GranularityMillisecond: 1000, GranularitySecond: 1_000_000, GranularityMinute: 60_000_000,
	GranularityHour: 3_600_000_000, GranularityDay: 86_400_000_000, GranularityWeek: 7 * 86_400_000_000,
}

// monday is Monday, 1969-12-29, in Unix microseconds. Weeks are counted from it.
const monday = -3 * 86_400_000_000

// Truncate rounds a time in Unix µs down to g, in UTC. Infinities are unchanged.
func (g Granularity) Truncate(us int64) int64 {
	if us == math.MaxInt64 || us == math.MinInt64 {
		return us
	}
	if size := granularityMicros[g]; size > 0 {
		origin := int64(0)
		if g == GranularityWeek {
			origin = monday
		}
		return us - floorMod(us-origin, size)
	}
	y, m, _ := time.UnixMicro(us).UTC().Date()
	switch g {
	case GranularityQuarter:
		m -= (m - 1) % 3
	case GranularityYear:
		m = time.January
	}
	return time.Date(y, m, 1, 0, 0, 0, 0, time.UTC).UnixMicro()
}

func floorMod(a, b int64) int64 {
	if m := a % b; m >= 0 {
		return m
	} else {
		return m + b
	}
}

// ParseTruncated reads the name of the hidden column that holds a column's times truncated to
// a granularity, such as $ts$DAY.
func ParseTruncated(name string) (column string, g Granularity, ok bool) {
	end := strings.LastIndexByte(name, '$')
	if end < 2 || name[0] != '$' {
		return "", 0, false
	}
	g, ok = ParseGranularity(name[end+1:])
	return name[1:end], g, ok
}

// baseColumn returns the schema column that a star-tree dimension derives from.
func baseColumn(dimension string) string {
	if column, _, ok := ParseTruncated(dimension); ok {
		return column
	}
	return dimension
}

// CheckTimestampIndex returns an error if t does not support a timestamp index.
func CheckTimestampIndex(t Type) error {
	if t.List || t.ID != TypeTimestamp && t.ID != TypeTimestampTZ {
		return fmt.Errorf("a timestamp index needs a TIMESTAMP column, not %s", DataTypeName(t))
	}
	return nil
}
