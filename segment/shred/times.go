package shred

import (
	"bytes"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/timetext"
	"github.com/alluviumdb/alluvium/segment"
)

// parseTimes converts the strings of a path to a sub-column of timestamps. It returns nil if texts is
// nil, or if any of the strings is not a timestamp.
func parseTimes(texts *SubColumn) (_ *SubColumn, zones segment.ZoneSet) {
	if texts == nil {
		return nil, 0
	}
	times := column.New(schema.TimestampTZ, 0)
	for i := range texts.Values.N {
		micros, zone, ok := parseTime(texts.Values.Bytes(i))
		if !ok {
			return nil, 0
		}
		times.Int64s, times.N, zones = append(times.Int64s, micros), times.N+1, zones|zone
	}
	return &SubColumn{Rows: texts.Rows, Values: times}, zones
}

// parseTime reads YYYY-MM-DD[(T| )hh:mm:ss[.fraction][Z|±hh[[:]mm]]]. Queries read its result instead
// of casting the text, so it accepts only forms that a cast reads in the same way under any DateStyle.
func parseTime(text []byte) (micros int64, zone segment.ZoneSet, ok bool) {
	const dateLength, clockEnd = len("2006-01-02"), len("2006-01-02T15:04:05")
	if micros, ok = timetext.ParseTimestamp(text, nil); !ok || len(text) == dateLength {
		return micros, segment.ZoneMissing, ok
	}
	// Leave hour 24 and leap seconds to the cast.
	if len(text) < clockEnd || text[dateLength] == 't' || string(text[11:13]) == "24" || text[16] != ':' || text[17] == '6' {
		return 0, 0, false
	}
	offset := text[clockEnd:]
	if bytes.HasPrefix(offset, []byte(".")) {
		offset = bytes.TrimLeft(offset[1:], "0123456789")
	}
	switch {
	case bytes.HasPrefix(text[11:], []byte("23:59:59.999999")) && micros%1e6 == 0:
		return 0, 0, false // the time is rounded up to the next day, but a cast to date ignores it
	case len(offset) == 0:
		return micros, segment.ZoneMissing, true
	case string(offset) == "Z":
		return micros, 0, true
	case offset[0] != '+' && offset[0] != '-' || string(offset[1:3]) > "15":
		return 0, 0, false
	case len(bytes.Trim(offset, "+-0:")) == 0:
		return micros, 0, true
	}
	return micros, segment.ZoneShifted, true
}
