package scatter

import (
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/query/stats"
)

func TestTraceIsLimited(t *testing.T) {
	r, a := &runner{}, &reply{stats: stats.Leaf{Segments: []stats.Segment{{Name: strings.Repeat("x", maxTraceBytes/4)}}}}
	var lines []string
	for range 10 {
		lines = append(lines, r.limitTrace(traceLines(a))...)
	}
	if len(lines) != 8 || !strings.Contains(lines[7], "omitted") {
		t.Errorf("got %.20q", lines)
	}
}
