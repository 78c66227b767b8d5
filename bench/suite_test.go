package bench

import (
	"errors"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/bench/answer"
)

func TestOnlyInexactPeersMayDiffer(t *testing.T) {
	one, two := "1", "2"
	for engine, want := range map[string]error{"Hyper": nil, "ClickHouse": errFailed, engineAlluvium: errFailed} {
		r := runner{suite: &suite{Inexact: []string{"Hyper"}}, result: &Result{}, recorded: map[string]answer.Rows{}}
		r.compare(&query{Name: "q1"}, map[string]answer.Rows{"DuckDB": {{&one}}, engine: {{&two}}})
		if err := r.result.Err(); !errors.Is(err, want) || len(r.result.Failures) != 1 {
			t.Errorf("%s differs: got %v and %d failures, want %v and 1", engine, err, len(r.result.Failures), want)
		}
	}
}

func TestRunsWithin(t *testing.T) {
	for _, c := range []struct {
		budget time.Duration
		first  float64
		want   int
	}{{0, 5000, 9}, {time.Second, 0, 9}, {time.Second, 1, 9}, {time.Second, 300, 4}, {time.Second, 5000, 1}} {
		if got := runsWithin(c.budget, c.first, 9); got != c.want {
			t.Errorf("runsWithin(%v, %v, 9) = %d, want %d", c.budget, c.first, got, c.want)
		}
	}
}
