package bench

import (
	"context"
	"math"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
)

// query is a benchmark query that runs on several engines.
type query struct {
	Name, SQL string
	// Check is a variant of SQL with a deterministic row order, for comparing results. It is empty
	// if SQL is already deterministic.
	Check string
	// ClickHouse, if set, replaces both SQL and Check for ClickHouse.
	ClickHouse string
}

func (q *query) check() string {
	if q.Check != "" {
		return q.Check
	}
	return q.SQL
}

// dataset is a generated table in files.
type dataset struct {
	data.Table
	Rows  int
	Files []string
	Bytes int64 // of the files
}

// loadStats is the cost of loading a dataset into an engine.
type loadStats struct {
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

// add accumulates the statistics of another table.
func (f *loadStats) add(o loadStats) {
	f.Version, f.PID = o.Version, o.PID
	f.Seconds += o.Seconds
	f.MergeSeconds += o.MergeSeconds
	f.CPUSeconds += o.CPUSeconds
	f.MergeCPUSeconds += o.MergeCPUSeconds
	f.Bytes += o.Bytes
	f.PeakBytes = max(f.PeakBytes, o.PeakBytes)
}

// measurement holds the timings and memory use of one query on one engine.
type measurement struct {
	Millis []float64 `json:"ms"`
	// CPUMillis is the processor time of one run in the engine's process.
	CPUMillis float64 `json:"cpu_ms"`
	// PeakBytes and AnonBytes are the peak RSS and the peak anonymous memory during the warm-up
	// run.
	PeakBytes int64 `json:"peak_bytes"`
	AnonBytes int64 `json:"anon_bytes"`
}

// add merges another measurement of the same query.
func (b *measurement) add(o measurement) {
	n, m := float64(len(b.Millis)), float64(len(o.Millis))
	if n+m > 0 {
		b.CPUMillis = (b.CPUMillis*n + o.CPUMillis*m) / (n + m)
	}
	b.Millis = append(b.Millis, o.Millis...)
	b.PeakBytes, b.AnonBytes = max(b.PeakBytes, o.PeakBytes), max(b.AnonBytes, o.AnonBytes)
}

// engine is a database under test. It is not safe for concurrent use.
type engine interface {
	name() string
	pid() int
	load(ctx context.Context, d *dataset) (loadStats, error)
	// run executes q runs times and returns each duration in milliseconds.
	run(ctx context.Context, q *query, runs int) ([]float64, error)
	// rows returns the result of q.check(), with nil for NULL.
	rows(ctx context.Context, q *query) ([][]*string, error)
	close()
}

// runsWithin returns how many runs of firstMillis each fill budget, between 1 and runs. A budget
// of 0 means no limit.
func runsWithin(budget time.Duration, firstMillis float64, runs int) int {
	if budget <= 0 {
		return runs
	}
	return int(min(math.Ceil(report.Millis(budget)/firstMillis), float64(runs)))
}

// measure runs a query once to warm up and to measure its memory, and then times up to runs more
// runs, as many as budget allows.
func measure(ctx context.Context, e engine, q *query, runs int, budget time.Duration) (b measurement, err error) {
	meter := proc.StartMeter(e.pid())
	first, err := e.run(ctx, q, 1)
	b.PeakBytes, b.AnonBytes = meter.Stop()
	if err != nil {
		return b, err
	}
	runs = runsWithin(budget, first[0], runs)
	before := proc.CPUTime(e.pid())
	if b.Millis, err = e.run(ctx, q, runs); err != nil {
		return b, err
	}
	b.CPUMillis = report.Millis(proc.CPUTime(e.pid())-before) / float64(runs)
	return b, nil
}
