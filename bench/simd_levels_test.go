package bench

import (
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/simd"
)

func TestLevelNames(t *testing.T) {
	names := levelNames()
	if len(names) != int(simd.Highest())+1 || names[len(names)-1] != "off" {
		t.Errorf("%v on a processor with %s", names, simd.Highest())
	}
	for _, n := range names {
		if _, err := simd.ParseLimit(n); err != nil {
			t.Error(err)
		}
	}
}

func TestLevelTable(t *testing.T) {
	vector := &levelRun{name: "avx2", ms: map[string]float64{}, cpu: map[string]float64{}}
	plain := &levelRun{name: "off", ms: map[string]float64{}, cpu: map[string]float64{}}
	for _, ms := range []float64{4, 1, 2} { // the minimum is reported
		vector.note("a", Measurement{Millis: []float64{ms, ms + 1}, CPUMillis: ms})
		plain.note("a", Measurement{Millis: []float64{3 * ms, 2 * ms}, CPUMillis: 4 * ms})
	}
	got := strings.Split(string(levelTable([]*levelRun{vector, plain}, []query{{Name: "a"}}, LevelOptions{Rows: 10})), "\n")
	want := []string{
		"| query | avx2 ms | CPU ms | CPU relative to off | off ms | CPU ms |",
		"|---|---|---|---|---|---|",
		"| a | 1.00 | 1.00 | 0.25 | 2.00 | 4.00 |",
		"| **geometric mean** | **1.00** | | **0.25** | **2.00** | |",
	}
	if !slices.Equal(got[2:len(got)-1], want) {
		t.Errorf("%q\nwant %q", got[2:], want)
	}
}
