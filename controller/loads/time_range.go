package loads

import (
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/internal/schema"
)

var errTimeText = errors.New("must be a date or timestamp, such as 2024-01-31 or 2024-01-31T12:00:00Z, or a number in the time column's unit")

// ParseRange parses the time range [from, to) into the unit of the table's time column.
func ParseRange(tab *pb.Table, from, to string) (lo, hi int64, err error) {
	def, err := clusterstate.DecodeTable(tab)
	if err != nil {
		return 0, 0, err
	}
	i := def.Schema.Index(def.Config.TimeColumn)
	if i < 0 {
		return 0, 0, apierr.Invalid("cannot replace a time range: table %q has no time column", tab.Name)
	}
	f := &def.Schema.Fields[i]
	if !f.Type.IsTime() && f.Format.Kind != schema.FormatEpoch {
		return 0, 0, apierr.Invalid("cannot replace a time range: time column %q of table %q is a string column", f.Name, tab.Name)
	}
	if lo, err = ParseColumnTime(f, from); err != nil {
		return 0, 0, apierr.Invalid("from: %v", err)
	}
	if hi, err = ParseColumnTime(f, to); err != nil {
		return 0, 0, apierr.Invalid("to: %v", err)
	}
	if lo >= hi {
		return 0, 0, apierr.Invalid("the time range to replace is empty: from %s to %s", from, to)
	}
	return lo, hi, nil
}

// ParseColumnTime parses a time into microseconds for timestamp and date columns, or into the column's unit
// for epoch columns. It rounds up, so that [from, to) selects the same rows.
func ParseColumnTime(f *schema.Field, text string) (int64, error) {
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && !f.Type.IsTime() {
		return n, nil
	}
	t, err := parseTime(text)
	if err != nil {
		return 0, err
	}
	if f.Type.IsTime() {
		return t.UnixMicro(), nil
	}
	size := max(f.Format.Size, 1)
	if f.Format.Unit == schema.UnitNanos {
		return ceilDiv(t.UnixNano(), size), nil
	}
	return ceilDiv(t.UnixMicro(), int64(f.Format.Unit.Duration()/time.Microsecond)*size), nil
}

func ceilDiv(n, d int64) int64 {
	q := n / d
	if n%d > 0 {
		q++
	}
	return q
}

// timeLayouts lists the accepted formats. The default zone is UTC.
var timeLayouts = []string{
	time.RFC3339Nano, "2006-01-02T15:04:05.999999999", "2006-01-02 15:04:05.999999999", "2006-01-02T15:04",
	"2006-01-02 15:04", time.DateOnly,
}

func parseTime(text string) (time.Time, error) {
	for _, form := range timeLayouts {
		if t, err := time.Parse(form, text); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q %w", text, errTimeText)
}
