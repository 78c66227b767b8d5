package bench

import (
	"errors"
	"testing"
	"time"
)

func TestLoadSummary(t *testing.T) {
	c := []client{{took: []time.Duration{3, 1}}, {took: []time.Duration{2, 10}, errs: 1, err: errors.New("failed")}}
	r := summarize(c, 2*time.Second)
	if r.Queries != 4 || r.QPS != 2 || r.P50 != 2 || r.P99 != 10 || r.Max != 10 || r.Errors != 1 || r.Error == "" {
		t.Fatalf("%+v", r)
	}
	j := loadJob{SQL: "SELECT $1", Keys: 5, KeyFormat: "k%03d"}
	if got := j.text("k001"); got != "SELECT 'k001'" {
		t.Fatal(got)
	}
}
