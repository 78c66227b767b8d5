package demo

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/internal/pages"
)

// TestExamples parses all examples and generates some of their records. scripts/ci/examples.sh runs
// their READMEs.
func TestExamples(t *testing.T) {
	all, err := Examples()
	if err != nil || len(all) < 14 {
		t.Fatalf("%d examples, %v", len(all), err)
	}
	for _, e := range all {
		if _, err := dashboard.Parse(e.Dashboard); err != nil {
			t.Errorf("%s: dashboard: %v", e.Name, err)
		}
		answered := 0
		for _, b := range pages.Blocks(e.Page) {
			if b.HasWant {
				answered++
			}
		}
		if e.About == "" || answered == 0 {
			t.Errorf("%s: about %q, %d answers", e.Name, e.About, answered)
		}
		for _, r := range e.Records {
			r.Count = min(r.Count, 100)
			lines, err := r.Lines()
			if err != nil || len(lines) < r.Count {
				t.Errorf("%s: %d records of %d, %v", e.Name, len(lines), r.Count, err)
			}
			if r.Topic != "" && !json.Valid(lines[0]) {
				t.Errorf("%s: %s", e.Name, lines[0])
			}
		}
	}
}

func TestLines(t *testing.T) {
	f := func(r Records, want string) {
		t.Helper()
		lines, err := r.Lines()
		var got []string
		for _, l := range lines {
			got = append(got, string(l))
		}
		if strings.Join(got, " ") != want || err != nil {
			t.Errorf("%q, %v, want %q", got, err, want)
		}
	}
	f(Records{Record: "a\nb"}, "a b")
	f(Records{Count: 3, Record: `{{add . 1}}/{{fixed 1 (div . 2)}}`}, "1/0.0 2/0.5 3/1.0")
	f(Records{Count: 2, Record: `{{time "15:04:05.0" "2024-01-01T00:00:00Z" (mul . 0.5)}}`}, "00:00:00.0 00:00:00.5")
	late := Records{Count: 1000, Record: "{{.}}", Late: 0.5, By: 100}
	lines, err := late.Lines()
	early := 0
	for i, line := range lines {
		if string(line) == strconv.Itoa(i) {
			early++
		}
	}
	if err != nil || len(lines) != 1000 || early > 500 {
		t.Errorf("%d records, %d at their place, %v", len(lines), early, err)
	}
	if _, err := (&Records{Record: "{{nothing}}"}).Lines(); err == nil {
		t.Error("an unknown function was accepted")
	}
}
