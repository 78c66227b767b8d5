package bench

import (
	"errors"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/bench/answer"
)

func TestPinotReportShowsLossesAndDifferences(t *testing.T) {
	result := func(millis float64, value string) []queryResult {
		return []queryResult{{Measurement{Millis: []float64{millis}}, answer.Rows{{&value}}}}
	}
	ours := &contender{queries: []query{{Name: "q1"}}, results: [2][]queryResult{result(1, "12000000"), result(3, "7")}}
	pinot := &contender{results: [2][]queryResult{result(4, "1.2E7"), result(2, "8")}}
	for c, v := range map[*contender]float64{ours: 1000, pinot: 2000} {
		c.addCost("MB", v)
		c.addRate("rows/s", v)
	}
	var out strings.Builder
	if err := writePinotReport(&out, ours, pinot); !errors.Is(err, errFailed) {
		t.Errorf("got error %v, want %v", err, errFailed)
	}
	for _, want := range []string{
		"| MB | 1,000 | 2,000 | 0.50 |", "| rows/s | 1,000 | 2,000 | **2.00** |", "| q1 | 1.00 | 4.00 | 0.25 | 3.00 | 2.00 | **1.50** |",
		"0 of 1 queries without star-trees, and 1 with", "1 of 2 results", "- q1 with star-trees: `row 7 does not match row 8`",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the report lacks %q:\n%s", want, &out)
		}
	}
}
