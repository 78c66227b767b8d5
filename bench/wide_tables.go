package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
)

// WideOptions configures Wide.
type WideOptions struct {
	// Columns and ColumnRows size the wide table. Values is the cardinality and row count of the
	// table with a large dictionary.
	Columns, ColumnRows int
	Values              int
	Runs                int
	Cache               string
}

// Wide measures loading, opening and querying a table with thousands of columns, and a table with
// millions of dictionary values.
func Wide(ctx context.Context, w io.Writer, o WideOptions) error {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s.\n", report.Machine())
	for _, t := range []struct {
		title   string
		table   data.Table
		rows    int
		queries []wideQuery
	}{
		{fmt.Sprintf("%d columns, %d rows", o.Columns, o.ColumnRows), manyColumnsTable(o.Columns), o.ColumnRows, columnQueries},
		{fmt.Sprintf("A text column of %d values", o.Values), longNamesTable(), o.Values, nameQueries},
	} {
		fmt.Fprintf(&b, "\n%s:\n\n", t.title)
		d, err := openDataset(o.Cache, t.table, t.rows)
		if err != nil {
			return err
		}
		if err := wideTable(ctx, &b, d, t.queries, o.Runs); err != nil {
			return fmt.Errorf("%s: %w", t.title, err)
		}
	}
	return report.WriteAll(w, b.Bytes())
}

// wideTable loads a table, restarts the process and runs the queries. The first run shows the cost
// of opening columns.
func wideTable(ctx context.Context, w io.Writer, d *dataset, queries []wideQuery, runs int) error {
	a, err := startAlluvium(ctx)
	if err != nil {
		return err
	}
	defer func() { a.close() }()
	ls, err := a.load(ctx, d)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "Loaded and sealed in %.1f s (peak %d MB), %d MB on disk, from %d MB of Parquet files.",
		ls.Seconds, ls.PeakBytes>>20, ls.Bytes>>20, d.Bytes>>20)
	opened, err := a.reopen(ctx, d)
	if err != nil {
		return err
	}
	_, notes := a.disableShortcuts(ctx)
	for _, n := range notes {
		fmt.Fprintf(w, " %s", n)
	}
	idle := proc.Memory(a.pid())
	fmt.Fprintf(w, " After a restart: all rows queryable in %d ms, %d MB resident (%d MB anonymous).\n\n", opened.Milliseconds(), idle.Now>>20, idle.Anon>>20)
	fmt.Fprint(w, "| query | first ms | median ms | CPU ms | anon MB | resident MB |\n|---|---|---|---|---|---|\n")
	for _, q := range queries {
		if err := a.measureWideQuery(ctx, w, q, runs); err != nil {
			return fmt.Errorf("%s: %w", q.Name, err)
		}
	}
	return nil
}

// reopen restarts the process and returns the time until all rows are queryable.
func (a *alluvium) reopen(ctx context.Context, d *dataset) (time.Duration, error) {
	a.conn.Close(ctx)
	start := time.Now()
	if err := a.restart(ctx); err != nil {
		return 0, err
	}
	var err error
	if a.conn, err = a.store.connect(ctx); err != nil {
		return 0, err
	}
	err = awaitRecovery(ctx, a.conn, "SELECT count(*) FROM "+d.Schema.Name, d.Rows)
	return time.Since(start), err
}

func (a *alluvium) measureWideQuery(ctx context.Context, w io.Writer, q wideQuery, runs int) error {
	first, err := a.run(ctx, &query{SQL: q.SQL}, 1)
	if err != nil {
		return err
	}
	meas, err := measure(ctx, a, &query{SQL: q.SQL}, runs, 0)
	if err != nil {
		return err
	}
	fmt.Fprintf(w, "| %s | %.2f | %.2f | %.2f | %d | %d |\n",
		q.Name, first[0], report.Median(meas.Millis), meas.CPUMillis, meas.AnonBytes>>20, proc.Memory(a.pid()).Now>>20)
	return nil
}
