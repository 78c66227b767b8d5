package bench

import (
	"errors"
	"fmt"

	"github.com/alluviumdb/alluvium/bench/report"
)

// A peer is a competing engine, such as DuckDB, that runs the same queries.

// The names of the engines in benchmark results.
const (
	engineAlluvium   = "Alluvium"
	engineDuckDB     = "DuckDB"
	engineClickHouse = "ClickHouse"
	engineHyper      = "Hyper"
)

// LoadStats is the cost of loading a dataset into an engine.
type LoadStats struct {
	Version string  `json:"version"`
	Seconds float64 `json:"seconds"`
	// MergeSeconds is the time to merge or sort the table after the load, or 0 if the engine
	// does neither.
	MergeSeconds float64 `json:"merge_seconds"`
	// CPUSeconds is the CPU time of all processes during the load, and MergeCPUSeconds during the
	// merge.
	CPUSeconds      float64 `json:"cpu_seconds"`
	MergeCPUSeconds float64 `json:"merge_cpu_seconds"`
	Bytes           int64   `json:"bytes"`
	// PeakBytes is the largest resident size while loading.
	PeakBytes int64 `json:"peak_bytes"`
	// PID identifies the engine's separate worker process, or is 0.
	PID int `json:"pid,omitempty"`
}

// Add accumulates the statistics of another table.
func (ls *LoadStats) Add(o LoadStats) {
	ls.Version, ls.PID = o.Version, o.PID
	ls.Seconds += o.Seconds
	ls.MergeSeconds += o.MergeSeconds
	ls.CPUSeconds += o.CPUSeconds
	ls.MergeCPUSeconds += o.MergeCPUSeconds
	ls.Bytes += o.Bytes
	ls.PeakBytes = max(ls.PeakBytes, o.PeakBytes)
}

// Measurement holds the timings and memory use of one query on one engine.
type Measurement struct {
	Millis []float64 `json:"ms"`
	// CPUMillis is the processor time of one run in the engine's process.
	CPUMillis float64 `json:"cpu_ms"`
	// PeakBytes and AnonBytes are the peak RSS and the peak anonymous memory during the warm-up
	// run.
	PeakBytes int64 `json:"peak_bytes"`
	AnonBytes int64 `json:"anon_bytes"`
}

// Add merges another measurement of the same query.
func (meas *Measurement) Add(o Measurement) {
	n, m := float64(len(meas.Millis)), float64(len(o.Millis))
	if n+m > 0 {
		meas.CPUMillis = (meas.CPUMillis*n + o.CPUMillis*m) / (n + m)
	}
	meas.Millis = append(meas.Millis, o.Millis...)
	meas.PeakBytes, meas.AnonBytes = max(meas.PeakBytes, o.PeakBytes), max(meas.AnonBytes, o.AnonBytes)
}

// medianMillis returns an engine's median time for a query.
func medianMillis(e *EngineResult, query string) (float64, bool) {
	if e == nil {
		return 0, false
	}
	meas, ok := e.Blocks[query]
	if !ok || len(meas.Millis) == 0 {
		return 0, false
	}
	return report.Median(meas.Millis), true
}

// EngineResult holds the measurements of one engine.
type EngineResult struct {
	Name   string                 `json:"name"`
	Load   LoadStats              `json:"load"`
	Blocks map[string]Measurement `json:"blocks"`
}

// Failure is a query that failed, or whose result differs from DuckDB's.
type Failure struct {
	Engine string `json:"engine"`
	Query  string `json:"query"`
	Text   string `json:"text"`
	// Expected is true if the result differs but the engine is known to be inexact in this suite.
	// Such a failure does not fail the run.
	Expected bool `json:"expected,omitempty"`
}

// Result holds the measurements of one benchmark suite.
type Result struct {
	Name     string         `json:"name"`
	Title    string         `json:"title"`
	Queries  []string       `json:"queries"`
	Rows     int            `json:"rows"`
	Machine  string         `json:"machine"`
	Source   int64          `json:"source_bytes"`
	Engines  []EngineResult `json:"engines"`
	Variants []EngineResult `json:"variants"`
	Failures []Failure      `json:"failures"`
	Notes    []string       `json:"notes"`
	// Checked is the number of results that were compared.
	Checked int `json:"checked"`
}

// Note adds a remark to the report.
func (r *Result) Note(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// Engine returns the measurements of an engine, or nil.
func (r *Result) Engine(name string) *EngineResult {
	for i := range r.Engines {
		if r.Engines[i].Name == name {
			return &r.Engines[i]
		}
	}
	return nil
}

// Peers returns the results of all engines except Alluvium.
func (r *Result) Peers() (out []*EngineResult) {
	for i := range r.Engines {
		if r.Engines[i].Name != engineAlluvium {
			out = append(out, &r.Engines[i])
		}
	}
	return out
}

// errFailed reports a suite that finished with failed queries or differing results.
var errFailed = errors.New("queries failed or results differ")

// Err returns errFailed if a query failed or unexpectedly returned a different result than DuckDB.
func (r *Result) Err() error {
	n := 0
	for _, f := range r.Failures {
		if !f.Expected {
			n++
		}
	}
	if n > 0 {
		return fmt.Errorf("%s: %w (%d)", r.Name, errFailed, n)
	}
	return nil
}
