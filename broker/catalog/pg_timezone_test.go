package catalog

import (
	"strings"
	"testing"
)

func TestTimeZoneViews(t *testing.T) {
	c := New(newFakeSource())
	for query, want := range map[string]string{
		"SELECT count(*) > 500 FROM pg_timezone_names":                                 "t",
		"SELECT abbrev, utc_offset FROM pg_timezone_names WHERE name = 'Asia/Kolkata'": "IST|05:30:00",
		"SELECT utc_offset, is_dst FROM pg_timezone_abbrevs WHERE abbrev = 'EDT'":      "-04:00:00|t",
	} {
		if got := strings.Join(mustQuery(t, c, query), " "); got != want {
			t.Errorf("%s: got %q, want %q", query, got, want)
		}
	}
}
