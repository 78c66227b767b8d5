package dashboard

import (
	"strings"
	"testing"
	"time"
)

func TestTimeRangeValues(t *testing.T) {
	d, err := Parse([]byte(`{"timeRange":"5m","panels":[{"sql":"SELECT {from}, {to}, {interval}"}]}`))
	if err != nil {
		t.Fatal(err)
	}
	now := time.Date(2026, 1, 8, 13, 0, 0, 0, time.FixedZone("", 3600))
	for chosen, want := range map[string]string{
		"":   "2026-01-08 11:55:00+00, 2026-01-08 12:00:00+00, 1 seconds",
		"7d": "2026-01-01 12:00:00+00, 2026-01-08 12:00:00+00, 3600 seconds",
		"2025-01-01T09:00:00+09:00/2025-01-01T01:00:00Z": "2025-01-01 00:00:00+00, 2025-01-01 01:00:00+00, 15 seconds",
		"0m":     "",
		"99999d": "",
		"1h; --": "",
		"2025-01-02T00:00:00Z/2025-01-01T00:00:00Z": "",
	} {
		values, err := d.Values(timeParameters, Selection{TimeRange: chosen}, now)
		var got []string
		for _, v := range values {
			got = append(got, *v)
		}
		if strings.Join(got, ", ") != want || (err != nil) != (want == "") {
			t.Errorf("range %q: got %q, %v; want %q", chosen, got, err, want)
		}
	}
}

// The names "from", "to" and "interval" are reserved only in dashboards with a time range, so that
// existing dashboards with a filter named "from" stay valid.
func TestTimeParametersAreReservedOnlyWithTimeRange(t *testing.T) {
	const body = `"filters":[{"name":"from","value":"x"}],"panels":[{"sql":"SELECT {from}"}]}`
	d, err := Parse([]byte(`{` + body))
	if err != nil {
		t.Fatal(err)
	}
	if v, err := d.Values([]string{"from"}, Selection{}, time.Now()); err != nil || *v[0] != "x" {
		t.Errorf("got %v, %v; want the filter's value", v, err)
	}
	if _, err := d.Values(nil, Selection{TimeRange: "1h"}, time.Now()); err == nil {
		t.Error("a time range was accepted by a dashboard without one")
	}
	for _, doc := range []string{
		`{"timeRange":"1h",` + body,
		`{"timeRange":"soon"}`,
		`{"panels":[{"sql":"SELECT {to}"}]}`,
		`{"panels":[{"sql":"SELECT 1","width":13}]}`,
		`{"panels":[{"sql":"SELECT 1","height":5}]}`,
	} {
		if _, err := Parse([]byte(doc)); err == nil {
			t.Errorf("%s was accepted", doc)
		}
	}
}
