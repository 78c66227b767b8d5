package dashboard

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"time"
)

// Selection is what the viewer of a dashboard has chosen.
type Selection struct {
	// Filters holds filter values by name. A filter that is not listed has its default value.
	Filters map[string]string `json:"filters"`
	// TimeRange replaces the dashboard's default time range. It has the same syntax.
	TimeRange string `json:"timeRange,omitempty"`
}

// timeParameters are the parameters that a dashboard with a time range provides to its queries.
var timeParameters = []string{"from", "to", "interval"}

const (
	day = 24 * time.Hour
	// maxTimeRange keeps the length of a range well within a time.Duration.
	maxTimeRange = 36500 * day
	// maxBuckets bounds the number of buckets into which {interval} divides a range.
	maxBuckets = 300
)

// bucketWidths are the candidates for {interval}, in ascending order.
var bucketWidths = []time.Duration{
	time.Second, 5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute,
	time.Hour, 3 * time.Hour, 12 * time.Hour, day, 7 * day, 28 * day, 364 * day,
}

var (
	relativeRange = regexp.MustCompile(`^([1-9][0-9]{0,4})([mhd])$`)
	absoluteRange = regexp.MustCompile(`^([^/]+)/([^/]+)$`)
	rangeUnits    = map[string]time.Duration{"m": time.Minute, "h": time.Hour, "d": day}
)

// parseTimeRange parses a range that ends now, such as "15m", or two RFC 3339 timestamps
// separated by a slash.
func parseTimeRange(text string, now time.Time) (from, to time.Time, err error) {
	tooLong := fmt.Errorf("time range %q is longer than 100 years", text)
	if m := relativeRange.FindStringSubmatch(text); m != nil {
		n, _ := strconv.Atoi(m[1]) // cannot fail: the pattern allows at most five digits
		unit := rangeUnits[m[2]]
		if time.Duration(n) > maxTimeRange/unit {
			return from, to, tooLong
		}
		return now.Add(-time.Duration(n) * unit), now, nil
	}
	malformed := fmt.Errorf("invalid time range %q: use a duration such as 15m, 6h or 7d, or two RFC 3339 timestamps separated by a slash", text)
	m := absoluteRange.FindStringSubmatch(text)
	if m == nil {
		return from, to, malformed
	}
	from, fromErr := time.Parse(time.RFC3339, m[1])
	to, toErr := time.Parse(time.RFC3339, m[2])
	switch {
	case fromErr != nil || toErr != nil:
		return from, to, malformed
	case !from.Before(to):
		return from, to, fmt.Errorf("time range %q must start before it ends", text)
	case to.Sub(from) > maxTimeRange:
		return from, to, tooLong
	}
	return from, to, nil
}

// timeValues returns the values of timeParameters by name, or nil if the dashboard has no time
// range. Timestamps are in UTC, so they also compare correctly with timestamp columns that hold
// UTC without a time zone.
func (d *Dashboard) timeValues(chosen string, now time.Time) (map[string]string, error) {
	if d.TimeRange == "" {
		if chosen != "" {
			return nil, errors.New("the dashboard has no time range")
		}
		return nil, nil
	}
	from, to, err := parseTimeRange(cmp.Or(chosen, d.TimeRange), now)
	if err != nil {
		return nil, err
	}
	var width time.Duration
	for _, width = range bucketWidths {
		if (to.Sub(from)-1)/width < maxBuckets {
			break
		}
	}
	const layout = "2006-01-02 15:04:05.999999-07"
	return map[string]string{
		"from":     from.UTC().Format(layout),
		"to":       to.UTC().Format(layout),
		"interval": fmt.Sprintf("%d seconds", width/time.Second),
	}, nil
}
