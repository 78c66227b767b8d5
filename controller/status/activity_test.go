package status

import (
	"fmt"
	"math"
	"strings"
	"testing"
)

func TestQueryRates(t *testing.T) {
	text := func(fast, slow, failed int) string {
		return fmt.Sprintf("# HELP x y\nalluvium_broker_queries_total{result=\"ok\"} 9\nalluvium_broker_queries_total{result=\"42\"} %d\n"+
			"alluvium_broker_query_phase_seconds_bucket{phase=\"plan\",le=\"0.1\"} 77\n"+
			"alluvium_broker_query_phase_seconds_bucket{phase=\"total\",le=\"0.1\"} %d\n"+
			"alluvium_broker_query_phase_seconds_bucket{phase=\"total\",le=\"0.2\"} %d\n"+
			"alluvium_broker_query_phase_seconds_bucket{phase=\"total\",le=\"+Inf\"} %[3]d\n", failed, fast, fast+slow)
	}
	totals := func(fast, slow, failed int) map[string]queryTotals {
		of, err := readTotals(strings.NewReader(text(fast, slow, failed)))
		if err != nil {
			t.Fatal(err)
		}
		return map[string]queryTotals{"b": of}
	}
	f := func(name string, before, now map[string]queryTotals, queries, failed, p50, p99 float64) {
		t.Helper()
		s := ActivitySample{Queries: -1, Failed: -1, P50: -1, P99: -1}
		s.setQueryRates(before, now, 10)
		for i, got := range []float64{s.Queries, s.Failed, s.P50, s.P99} {
			if want := []float64{queries, failed, p50, p99}[i]; math.Abs(got-want) > 1e-9 {
				t.Errorf("%s: %+v, want %v", name, s, []float64{queries, failed, p50, p99})
				return
			}
		}
	}
	f("a broker that is new", nil, totals(100, 0, 5), -1, -1, -1, -1)
	f("half of them slow", totals(100, 0, 5), totals(150, 50, 7), 10, 0.2, 100, 198)
	f("none", totals(1, 0, 0), totals(1, 0, 0), 0, 0, -1, -1)
	f("it began anew", totals(500, 0, 0), totals(10, 0, 0), 1, 0, 50, 99)
}

func TestLatencyOfOneSlowQuery(t *testing.T) {
	scrape := func(queries int) map[string]queryTotals {
		totals, err := readTotals(strings.NewReader(fmt.Sprintf(`alluvium_broker_query_phase_seconds_bucket{phase="total",le="6.5"} 0
alluvium_broker_query_phase_seconds_bucket{phase="total",le="13"} %d
alluvium_broker_query_phase_seconds_bucket{phase="total",le="+Inf"} %[1]d
alluvium_broker_query_phase_seconds_sum{phase="total"} %d`, queries, 8*queries)))
		if err != nil {
			t.Fatal(err)
		}
		return map[string]queryTotals{"broker": totals}
	}
	var s ActivitySample
	s.setQueryRates(scrape(1), scrape(2), 10)
	if s.P50 != 8000 || s.P99 != 8000 {
		t.Errorf("got p50 %v and p99 %v, want 8000 ms", s.P50, s.P99)
	}
}
