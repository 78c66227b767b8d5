package formatfn

import (
	"time"

	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/pgtime"
)

// timeFormatter implements to_char of timestamps for one batch and template. Local times in the same
// period, such as one day for 'YYYY-MM-DD', have the same text, so it copies an earlier result if it
// can.
type timeFormatter struct {
	tokens []tplToken
	zone   *time.Location
	unit   int64 // length in microseconds of a period, within which all times have the same text
	// cache is direct-mapped by period. Its length is a power of two.
	cache []formattedPeriod
}

type formattedPeriod struct {
	period int64
	offset int32 // seconds east of UTC
	row    int32 // 1 + the output row with the text; 0 in an unused entry
}

// cachedPeriods is the size of timeFormatter.cache for large batches.
const cachedPeriods = 512

func newTimeFormatter(c *fn.Call, template string, zoned bool) (*timeFormatter, error) {
	tokens, err := parseTemplate(template)
	f := &timeFormatter{tokens: tokens, unit: pgtime.MicrosPerDay, zone: time.UTC}
	if zoned && err == nil {
		f.zone, err = fn.SessionZone(c.Ctx)
	}
	for _, t := range tokens {
		f.unit = min(f.unit, fieldResolution(t.field))
	}
	size := 1
	for c.Args[1].Const && size < min(c.Args[0].N, cachedPeriods) {
		size *= 2
	}
	f.cache = make([]formattedPeriod, size)
	return f, err
}

// fieldResolution returns how often the text of a template field can change, in microseconds,
// assuming a fixed UTC offset. For example, it is one hour for HH24.
func fieldResolution(field string) int64 {
	switch field {
	case "MS", "US", "FF1", "FF2", "FF3", "FF4", "FF5", "FF6":
		return 1
	// TZ belongs here because a time zone can change its abbreviation without changing its offset.
	case "SS", "SSSS", "SSSSS", "TZ":
		return pgtime.MicrosPerSecond
	case "MI":
		return pgtime.MicrosPerMinute
	case "HH", "HH12", "HH24", "AM", "PM", "A.M.", "P.M.":
		return pgtime.MicrosPerHour
	}
	return pgtime.MicrosPerDay
}

// putFormattedTime computes row i of to_char, in the session's time zone if zoned is set.
func putFormattedTime(c *fn.Call, i int, zoned bool) error {
	ts := c.Int64(0, i)
	if !pgtime.Finite(ts) || len(c.Bytes(1, i)) == 0 {
		return c.PutNull()
	}
	f, err := fn.Memoize(c, func() (*timeFormatter, error) { return newTimeFormatter(c, c.Str(1, i), zoned) }, 1)
	if err != nil {
		return err
	}
	offset := pgtime.OffsetAt(f.zone, ts)
	local := ts + offset*pgtime.MicrosPerSecond
	period := pgtime.FloorDiv(local, f.unit)
	cached := &f.cache[period&int64(len(f.cache)-1)]
	if cached.row > 0 && cached.period == period && cached.offset == int32(offset) {
		return c.PutBytes(c.Out.Bytes(int(cached.row - 1)))
	}
	p := timeParts{offset: offset}
	if zoned {
		p.zone, _ = time.Unix(pgtime.FloorDiv(ts, pgtime.MicrosPerSecond), 0).In(f.zone).Zone()
	}
	p.day, p.us = pgtime.DayOf(local)
	p.y, p.m, p.d = pgtime.CivilDate(p.day)
	if err := c.PutStr(p.print(f.tokens)); err != nil {
		return err
	}
	*cached = formattedPeriod{period, int32(offset), int32(c.Out.N)}
	return nil
}
