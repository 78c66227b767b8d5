package bench

import (
	"bytes"
	"encoding/xml"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func timedEngine(name string, loadSeconds float64, millis map[string]float64) EngineResult {
	e := EngineResult{Name: name, Load: LoadStats{Version: "1.0", Seconds: loadSeconds}, Blocks: map[string]Measurement{}}
	for query, t := range millis {
		e.Blocks[query] = Measurement{Millis: []float64{t}}
	}
	return e
}

// sampleResults has one finished query suite, in which Hyper failed q2, Alluvium failed q3, and
// ClickHouse did not run.
func sampleResults() *runResults {
	return &runResults{
		Environment: Environment{Date: "2026-01-02", Processor: "A & B", Commit: "abc123", Binary: "1"},
		Tables:      map[string]string{"ingest": "the ingestion table"},
		Queries: map[string]*Result{"tpch": {
			Title: "TPC-H", Rows: 1000, Queries: []string{"q1", "q2", "q3"},
			Engines: []EngineResult{
				timedEngine(engineAlluvium, 6, map[string]float64{"q1": 1, "q2": 16}),
				timedEngine("DuckDB", 3, map[string]float64{"q1": 64, "q2": 4, "q3": 1}),
				timedEngine("Hyper", 12, map[string]float64{"q1": 2, "q3": 1}),
			},
			Failures: []Failure{
				{Engine: "Hyper", Query: "q2", Text: "fails: `x`\nis unknown"},
				{Engine: engineAlluvium, Query: "q3", Text: "fails: timeout"},
			},
		}},
	}
}

func TestPublish(t *testing.T) {
	doc, err := os.ReadFile("../docs/benchmarks.md")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	page := filepath.Join(dir, "page.md")
	if err := os.WriteFile(page, doc, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := sampleResults().Publish(page); err != nil {
		t.Fatal(err)
	}
	if doc, err = os.ReadFile(page); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"commit `abc123`",
		"did not finish: `freshness`, `qps`, `flat`",
		"| TPC-H | 1,000 | 0.25 | – | 0.50 | **1.41** | 1 of 2 |",
		"- TPC-H q2, Hyper: `fails: 'x' is unknown`",
		"| TPC-H | q2 | 16.00 | DuckDB | 4.00 | **4.00** |\n| TPC-H | q1 | 1.00 | Hyper | 2.00 | 0.50 |",
		"| TPC-H | 6.0 | 3.0 | – | 12.0 | **2.00** |",
		"| q3 | – | 1.00 | 1.00 | – |",
		"the ingestion table",
		"<!-- bench:qps -->\n\nNot measured.",
	} {
		if !bytes.Contains(doc, []byte(want)) {
			t.Errorf("the page lacks %q:\n%s", want, doc)
		}
	}

	raw, err := os.ReadFile(filepath.Join(dir, "page.svg"))
	if err != nil {
		t.Fatal(err)
	}
	var svg struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal(raw, &svg); err != nil {
		t.Fatal(err)
	}
	labels := slices.DeleteFunc(svg.Texts, func(text string) bool { return !strings.Contains(text, "×") })
	want := []string{"4.0× faster", "2.0× faster", "1.4× slower", "2.0× slower", "2.0× faster", "2.0× slower"}
	if !slices.Equal(labels, want) {
		t.Errorf("the chart has the labels %q, want %q", labels, want)
	}
}

func TestResumeRequiresSameBinary(t *testing.T) {
	last, path := sampleResults(), filepath.Join(t.TempDir(), "all.json")
	if err := last.Save(path); err != nil {
		t.Fatal(err)
	}
	for binary, want := range map[string]int{last.Environment.Binary: 1, "another": 0} {
		next := runResults{Environment: last.Environment}
		next.Environment.Binary, next.Environment.Date = binary, "2026-01-03"
		if err := next.Resume(path); err != nil {
			t.Fatal(err)
		}
		if got := len(next.suites()); got != want {
			t.Errorf("binary %q: kept %d suites, want %d", binary, got, want)
		}
	}
}
