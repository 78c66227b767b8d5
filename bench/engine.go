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

// dataset is a generated table that is stored in Parquet files.
type dataset struct {
	data.Table
	Rows  int
	Files []string
	Bytes int64 // total size of Files
	// Segments is the number of segments to load. Zero means one per file if the table has a config,
	// and otherwise the default of `alluvium ingest`.
	Segments int
}

// queryTimer times queries that the process pid executes.
type queryTimer interface {
	pid() int
	// run executes q runs times and returns each duration in milliseconds.
	run(ctx context.Context, q *query, runs int) ([]float64, error)
}

// engine is a database under test. It is not safe for concurrent use.
type engine interface {
	queryTimer
	name() string
	load(ctx context.Context, d *dataset) (LoadStats, error)
	// rows returns the result of q.check(), with nil for NULL.
	rows(ctx context.Context, q *query) ([][]*string, error)
	close()
}

// runsWithin returns how many executions fit into budget if each takes firstMillis. The result is
// between 1 and runs. A budget of 0 means no limit.
func runsWithin(budget time.Duration, firstMillis float64, runs int) int {
	if budget <= 0 {
		return runs
	}
	return int(min(math.Ceil(report.Millis(budget)/firstMillis), float64(runs)))
}

// measure executes a query once to warm up and to measure its memory use. It then times as many
// further executions as budget allows, but no more than runs.
func measure(ctx context.Context, e queryTimer, q *query, runs int, budget time.Duration) (meas Measurement, err error) {
	meter := proc.StartMeter(e.pid())
	first, err := e.run(ctx, q, 1)
	meas.PeakBytes, meas.AnonBytes = meter.Stop()
	if err != nil {
		return meas, err
	}
	runs = runsWithin(budget, first[0], runs)
	before := proc.CPUTime(e.pid())
	if meas.Millis, err = e.run(ctx, q, runs); err != nil {
		return meas, err
	}
	meas.CPUMillis = report.Millis(proc.CPUTime(e.pid())-before) / float64(runs)
	return meas, nil
}
