package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"time"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/internal/objstore"
)

// RemoteOptions configures Remote.
type RemoteOptions struct {
	// Endpoint is the S3 server that holds Bucket. Credentials come from the environment.
	Endpoint, Bucket string
	// Bytes is the total segment size. CacheBytes is the block cache size, split evenly between
	// memory and disk.
	Bytes, CacheBytes int64
	Latency           time.Duration
	// Length is how long each engine repeats each query, cold and then warm.
	Length time.Duration
	// Python and Peers locate the interpreter and the scripts that run the competing engines, as in
	// Options.
	Python, Peers string
}

const week = 7

// remoteQuery is a query over the given number of days, or over the whole table if days is 0. Its
// SQL has a %s for the date predicate.
type remoteQuery struct {
	name string
	days int
	sql  string
}

var remoteQueries = []remoteQuery{
	{"point lookup, one day", 1, "SELECT seq, tenant, country, status, customer, cents, payload FROM events WHERE %s AND seq = 777777"},
	{"GROUP BY, one day", 1, "SELECT country, count(*), sum(cents) FROM events WHERE %s GROUP BY country ORDER BY country"},
	{"one tenant, one week", week, "SELECT status, count(*), sum(cents) FROM events WHERE %s AND tenant = 17 GROUP BY status ORDER BY status"},
	{"top 5, one week", week, "SELECT customer, payload FROM events WHERE %s ORDER BY customer DESC LIMIT 5"},
	{"GROUP BY, all days", 0, "SELECT country, count(*), sum(cents) FROM events WHERE %s GROUP BY country ORDER BY country"},
}

// from returns the query for the range that starts at day.
func (q *remoteQuery) from(day, days int) *query {
	const stamp = "TIMESTAMP '" + time.DateOnly + "'"
	return &query{SQL: fmt.Sprintf(q.sql, fmt.Sprintf("day BETWEEN %s AND %s", dayOf(day).Format(stamp), dayOf(day+days-1).Format(stamp)))}
}

// remoteEngine is an engine that reads S3.
type remoteEngine struct {
	engine
	// dropCaches clears all data that the engine has cached, except the footers of the files.
	dropCaches func() error
}

// remoteStats holds the latencies and total S3 traffic of one query on one engine.
type remoteStats struct {
	ms              []float64
	requests, bytes int64
}

// remoteRun holds the state of the Remote benchmark.
type remoteRun struct {
	o     RemoteOptions
	proxy *latencyProxy
	data  *remoteData
}

// Remote measures queries on a table in S3 that is much larger than the block cache, and compares
// them with DuckDB on Parquet files.
func Remote(ctx context.Context, w io.Writer, o RemoteOptions) error {
	proxy, err := startLatencyProxy(o.Endpoint)
	if err != nil {
		return err
	}
	defer proxy.close()
	prefix := fmt.Sprintf("s3://%s/bench-%d", o.Bucket, time.Now().UnixNano())
	lake, err := objstore.Open(ctx, prefix, objstore.Options{S3Endpoint: o.Endpoint})
	if err != nil {
		return err
	}
	defer emptyStore(context.WithoutCancel(ctx), lake)
	half := fmt.Sprint(o.CacheBytes / 2)
	a, err := startAlluvium(ctx, "--deep-store", prefix+"/store", "--s3-endpoint", "http://"+proxy.addr,
		"--block-cache-memory-bytes", half, "--block-cache-disk-bytes", half)
	if err != nil {
		return err
	}
	defer a.close()
	duck, err := startPeer(ctx, peerKind{"DuckDB", "duckdb", "duckdb_s3_peer.py"}, &Options{Python: o.Python, Peers: o.Peers})
	files := lake
	if errors.Is(err, errNotInstalled) {
		fmt.Fprintf(w, "DuckDB was not measured: %v\n\n", err)
		files = nil
	} else if err != nil {
		return err
	}
	r := &remoteRun{o: o, proxy: proxy}
	engines, version := []remoteEngine{{a, func() error { return r.restartCold(ctx, a) }}}, ""
	if duck != nil {
		defer duck.close()
		engines = append(engines, remoteEngine{duck, func() error {
			var ls LoadStats
			err := duck.call(ctx, map[string]any{"op": "load", "table": "events", "files": r.data.files, "endpoint": proxy.addr, "threads": duckThreads()}, &ls)
			version = ls.Version
			return err
		}})
	}
	if r.data, err = loadRemote(ctx, a, files, o.Bytes); err != nil {
		return err
	}
	table, err := r.measure(ctx, engines)
	if err != nil {
		return err
	}
	return report.WriteAll(w, append(r.preamble(version), table...))
}

func duckThreads() int { return max(32, 4*runtime.NumCPU()) }

// emptyStore deletes the objects that the benchmark has written, on a best-effort basis.
func emptyStore(ctx context.Context, s objstore.Store) {
	_ = s.List(ctx, "", func(o objstore.Info) error { return s.Delete(ctx, o.Key) })
	s.Close()
}

// restartCold restarts Alluvium with an empty block cache, and waits until it has all segments.
func (r *remoteRun) restartCold(ctx context.Context, a *alluvium) (err error) {
	a.conn.Close(ctx)
	a.cmd.Process.Kill()
	a.cmd.Wait()
	if err := os.RemoveAll(filepath.Join(a.dir, "data", "server", "block-cache")); err != nil {
		return err
	}
	if err := a.launch(ctx, a.cmd.Path); err != nil {
		return err
	}
	if a.conn, err = a.connect(ctx); err != nil {
		return err
	}
	if err := awaitRecovery(ctx, a.conn,
		fmt.Sprintf("SELECT least(coalesce(sum(segments), 0), %d)::int FROM system.remote_reads", r.data.days),
		r.data.days); err != nil {
		return err
	}
	r.proxy.latency.Store(int64(r.o.Latency))
	return a.set(ctx, "result_cache", "off")
}

// measure returns the measurements as a Markdown table. It fails if the engines' results differ.
func (r *remoteRun) measure(ctx context.Context, engines []remoteEngine) ([]byte, error) {
	var b bytes.Buffer
	b.WriteString("| Query | Engine | Cold p50 / p99, ms | Runs | Requests | MB | Warm p50 / p99, ms | Runs | Requests | MB |\n" +
		"|---|---|--:|--:|--:|--:|--:|--:|--:|--:|\n")
	for _, q := range remoteQueries {
		var first answer.Rows
		for i, e := range engines {
			cold, warm, rows, err := r.repeat(ctx, e, q)
			if err == nil && i > 0 {
				err = answer.Same(first, rows)
			}
			if err != nil {
				return nil, fmt.Errorf("%s, %s: %w", q.name, e.name(), err)
			}
			first = rows
			fmt.Fprintf(&b, "| %s | %s | %s | %s |\n", q.name, e.name(), cold, warm)
		}
	}
	return b.Bytes(), nil
}

// Bounds on the number of cold runs, and of warm runs, of a query.
const minRuns, maxRuns = 3, 100

// repeat times a query on uncached date ranges (cold), and then repeatedly on the last range
// (warm).
func (r *remoteRun) repeat(ctx context.Context, e remoteEngine, q remoteQuery) (cold, warm *remoteStats, rows answer.Rows, err error) {
	days := q.days
	if days == 0 {
		days = r.data.days
	}
	var last *query
	day := r.data.days
	cold, err = r.runs(ctx, e, func() (*query, error) {
		if day += days; day+days > r.data.days {
			if err := e.dropCaches(); err != nil {
				return nil, err
			}
			day = 0
		}
		last = q.from(day, days)
		return last, nil
	})
	if err == nil {
		rows, err = e.rows(ctx, last)
	}
	if err == nil {
		warm, err = r.runs(ctx, e, func() (*query, error) { return last, nil })
	}
	return cold, warm, rows, err
}

func (r *remoteRun) runs(ctx context.Context, e engine, next func() (*query, error)) (*remoteStats, error) {
	s := &remoteStats{}
	for start := time.Now(); len(s.ms) < minRuns || len(s.ms) < maxRuns && time.Since(start) < r.o.Length; {
		q, err := next()
		if err != nil {
			return nil, err
		}
		requests, bytes := r.proxy.requests.Load(), r.proxy.bytes.Load()
		took, err := e.run(ctx, q, 1)
		if err != nil {
			return nil, err
		}
		s.ms, s.requests, s.bytes = append(s.ms, took...), s.requests+r.proxy.requests.Load()-requests, s.bytes+r.proxy.bytes.Load()-bytes
	}
	return s, nil
}

// String formats table cells, with requests and bytes averaged per run.
func (s *remoteStats) String() string {
	n := float64(len(s.ms))
	return fmt.Sprintf("%s / %s | %d | %.0f | %.1f", report.Number(report.Median(s.ms), true),
		report.Number(report.P99(s.ms), true), len(s.ms), float64(s.requests)/n, float64(s.bytes)/n/(1<<20))
}

func (r *remoteRun) preamble(duckDB string) []byte {
	d := r.data
	b := fmt.Appendf(nil, "%s. %d days of %d rows: %d MB of segments and a block cache of %d MB, half of it in memory; %v of latency added to each request.",
		report.Machine(), d.days, dayRows, int64(d.days)*d.segmentBytes>>20, r.o.CacheBytes>>20, r.o.Latency)
	if duckDB != "" {
		b = fmt.Appendf(b, " DuckDB %s reads %d MB of Parquet with %d threads, and its cache has no such limit.",
			duckDB, int64(d.days)*d.parquetBytes>>20, duckThreads())
	}
	return append(b, "\n\n"...)
}
