package bench

import (
	"context"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
)

// Testbed holds running engines with the same tables, for benchmarks that schedule their own
// queries. Alluvium's result cache and star-trees are disabled. It is not safe for concurrent use.
type Testbed struct {
	// Engines starts with Alluvium, followed by DuckDB if it takes part.
	Engines []LoadedEngine
	// Tables holds the table names, and Rows the total number of rows.
	Tables []string
	Rows   int
	// Notes holds remarks for the report, such as peers that are not installed.
	Notes []string
}

// LoadedEngine is an engine of a Testbed, with the cost of loading all tables into it.
type LoadedEngine struct {
	Name                        string
	LoadSeconds, LoadCPUSeconds float64
	StoredBytes                 int64
	engine                      engine
}

// Timing is the cost of one execution, including planning, in milliseconds.
type Timing struct{ Wall, CPU float64 }

// OpenTestbed generates the tables unless they are cached, and loads them into each engine.
// ClickHouse is left out, because its runner does not support NULLs.
func OpenTestbed(ctx context.Context, tables []data.Table, o Options) (*Testbed, error) {
	return openTestbed(ctx, &suite{Tables: tables, Unsupported: []string{"ClickHouse"}}, &o)
}

// OpenTPCDS is like OpenTestbed for the TPC-DS tables, and also returns the queries by name. maker
// is the Python interpreter that generates the data.
func OpenTPCDS(ctx context.Context, maker string, o Options) (*Testbed, map[string]string, error) {
	s, err := tpcdsSuite(ctx, maker, &o)
	if err != nil {
		return nil, nil, err
	}
	queries := map[string]string{}
	for _, q := range s.Queries {
		queries[q.Name] = q.SQL
	}
	t, err := openTestbed(ctx, s, &o)
	return t, queries, err
}

func openTestbed(ctx context.Context, s *suite, o *Options) (*Testbed, error) {
	r := runner{suite: s, opts: o, result: &Result{}}
	for _, step := range []func(context.Context) error{r.open, r.startPeers, r.load} {
		if err := step(ctx); err != nil {
			r.close()
			return nil, err
		}
	}
	t := &Testbed{Rows: r.result.Rows, Notes: r.result.Notes}
	for _, d := range r.data {
		t.Tables = append(t.Tables, d.Schema.Name)
	}
	for i, e := range r.engines {
		load := r.result.Engines[i].Load
		t.Engines = append(t.Engines, LoadedEngine{e.name(), load.Seconds, load.CPUSeconds, load.Bytes, e})
	}
	return t, nil
}

// Close stops the engines and deletes their databases.
func (t *Testbed) Close() {
	for _, e := range t.Engines {
		e.engine.close()
	}
}

// Time executes a query exactly once and discards its rows.
func (e LoadedEngine) Time(ctx context.Context, sql string) (Timing, error) {
	before := proc.CPUTime(e.PID())
	wall, err := e.engine.run(ctx, &query{SQL: sql}, 1)
	if err != nil {
		return Timing{}, err
	}
	return Timing{Wall: wall[0], CPU: report.Millis(proc.CPUTime(e.PID()) - before)}, nil
}

// Query executes a query and returns its rows.
func (e LoadedEngine) Query(ctx context.Context, sql string) (answer.Rows, error) {
	return e.engine.rows(ctx, &query{SQL: sql})
}

// PID identifies the process that executes the queries.
func (e LoadedEngine) PID() int { return e.engine.pid() }
