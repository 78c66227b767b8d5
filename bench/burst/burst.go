// Package burst measures how a temporal table ingests a burst of nested records: on one process, on
// several CPU-limited servers, and while the autoscaling schedule adds and removes servers.
package burst

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/internal/retry"
	"github.com/alluviumdb/alluvium/node/demo"
)

// Env starts the processes that a benchmark needs.
type Env struct {
	// Kafka is the broker's address, and KafkaName describes the broker in reports.
	Kafka, KafkaName string
	CreateTopic      func(ctx context.Context, broker, topic string, partitions int) error
	// Start starts a cluster whose servers are limited to cores, or a standalone process if cores is 0.
	Start func(ctx context.Context, servers int, cores float64) (*Cluster, error)
}

// Cluster is a running cluster without tables.
type Cluster struct {
	Connect func(context.Context) (*pgx.Conn, error)
	// Call sends a request to the controller, and decodes the response into out unless out is nil.
	Call func(ctx context.Context, method, path string, body []byte, out any) error
	// Servers returns the server processes, oldest first.
	Servers func() []*exec.Cmd
	// AddServer starts another server. It is nil for a standalone process.
	AddServer func(context.Context) error
	Close     func()
}

// Options configures the benchmarks.
type Options struct {
	Records int
	// Indices is the number of bond market indices in the generated data. Each index has one stream
	// record per day, which yields a row for each of its ten bonds.
	Indices    int
	Servers    []int
	Partitions int
	Buckets    int
	Cores      float64 // CPU limit per server; 0 runs a standalone process
	Stream     string  // "kafka" or "kinesis"
	Rate       int     // records per second, for Autoscale
}

func (o Options) check() error {
	switch {
	case min(o.Records, o.Indices, o.Partitions, len(o.Servers)) < 1:
		return errors.New("--records, --indices, --partitions and --servers must each be at least 1")
	case o.Cores == 0 && slices.Max(o.Servers) > 1:
		return errors.New("running several servers requires a CPU limit, such as --cores 0.35")
	}
	return nil
}

// runs is the number of times that each query is executed. Every execution uses a different
// constant, so that no cache has its result.
const runs = 7

// queries holds the timed queries, one per column of the report. Before each execution, RUN is
// replaced with the execution's number and DAY with the corresponding date.
var queries = [...]string{
	// Aggregate every row as of the latest commit. The servers cache which rows are visible.
	`SELECT weight, count(*), sum(weight * (rate + RUN)) FROM constituents FOR SYSTEM_TIME AS OF 'infinity' GROUP BY weight`,
	// Aggregate the rows that are valid on one day. If the data covers enough days, each execution
	// reads a different day, so the servers cannot reuse their cache of which row versions are
	// valid.
	`SELECT weight, count(*), sum(weight * (rate + RUN)) FROM constituents FOR VALID_TIME AS OF 'DAY' GROUP BY weight`,
	// Compute the weighted average rate of each bond market index, on the same days as the previous
	// query. The bonds of an index are spread over many hash buckets, so every server produces
	// partial results for most groups.
	`SELECT index_id, (sum(weight * (rate + RUN)) / sum(weight))::numeric(8,4) AS level FROM constituents
		FOR VALID_TIME AS OF 'DAY' GROUP BY index_id ORDER BY level DESC, index_id LIMIT 10`,
}

// result holds the measurements of one cluster.
type result struct {
	servers, rows             int
	seconds                   float64               // from CREATE TABLE until a query had counted the last row
	cpu                       []float64             // CPU seconds that each server used during ingestion
	peakBytes, anonymousBytes int64                 // sums of the servers' peak resident memory, with and without mapped files
	queries                   [len(queries)]float64 // median latency of each query, in ms
	freshness                 float64               // median time until a new record is queryable, in ms
}

// Run measures, for each cluster size, how long a backlog takes to become queryable. It then times
// the queries and the freshness of single records.
func Run(ctx context.Context, w io.Writer, env Env, o Options) error {
	if err := o.check(); err != nil {
		return err
	}
	machine := report.Machine()
	s, err := openStream(ctx, env, o.Stream, o.Partitions)
	if err != nil {
		return err
	}
	defer s.close()
	if err := s.produce(o.Records, o.Indices); err != nil {
		return err
	}
	header := fmt.Appendf(nil, "%s. %d rows with %d keys in %d buckets, from %d partitions of %s.\n"+
		"Ratios in parentheses compare with linear scaling from the first row. Skew is the busiest server's CPU time over the mean.\n\n"+
		"| Servers | Queryable after s | Rows/s | CPU µs per row | Skew | All rows ms | One day ms | One day by index ms | Freshness ms | Peak MiB (anonymous) |\n"+
		"|--:|--:|--:|--:|--:|--:|--:|--:|--:|--:|\n", machine, s.rows, min(o.Indices, o.Records)*demo.Constituents, o.Buckets, o.Partitions, s.name)
	if err := report.WriteAll(w, header); err != nil {
		return err
	}
	var first *result
	for _, servers := range o.Servers {
		r, err := measure(ctx, env, s, servers, o)
		if err != nil {
			return fmt.Errorf("%d servers: %w", servers, err)
		}
		first = cmp.Or(first, r)
		if err := report.WriteAll(w, r.row(first)); err != nil {
			return err
		}
	}
	return nil
}

func (r *result) row(first *result) []byte {
	cpu, share := 0.0, float64(first.servers)/float64(r.servers)
	for _, seconds := range r.cpu {
		cpu += seconds
	}
	out := fmt.Appendf(nil, "| %d | %.1f | %s (%.2f) | %.2f | %.2f |", r.servers, r.seconds, report.WithCommas(float64(r.rows)/r.seconds),
		share*first.seconds/r.seconds, cpu*1e6/float64(r.rows), slices.Max(r.cpu)*float64(r.servers)/cpu)
	for i, millis := range r.queries {
		out = fmt.Appendf(out, " %.0f (%.2f) |", millis, share*first.queries[i]/millis)
	}
	return fmt.Appendf(out, " %.0f | %d (%d) |\n", r.freshness, r.peakBytes>>20, r.anonymousBytes>>20)
}

func measure(ctx context.Context, env Env, s *stream, servers int, o Options) (*result, error) {
	c, err := env.Start(ctx, servers, o.Cores)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	conn, err := c.Connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(ctx)
	r := &result{servers: servers, rows: s.rows}
	for _, server := range c.Servers() {
		meter := proc.StartMeter(server.Process.Pid)
		defer func() {
			peak, anonymous := meter.Stop()
			r.peakBytes += peak
			r.anonymousBytes += anonymous
		}()
		r.cpu = append(r.cpu, -proc.CPUTime(server.Process.Pid).Seconds())
	}
	start := time.Now()
	if err := s.createTable(ctx, conn, o.Buckets); err != nil {
		return nil, err
	}
	if err := s.awaitIngested(ctx, conn); err != nil {
		return nil, err
	}
	r.seconds = time.Since(start).Seconds()
	for i, server := range c.Servers() {
		r.cpu[i] += proc.CPUTime(server.Process.Pid).Seconds()
	}
	awaitIdle(ctx, c.Servers())
	return r, r.timeQueries(ctx, conn, s, max(o.Records/o.Indices, 1))
}

// awaitIdle waits, for at most a minute, until the servers have finished their background work.
// That work would slow down the queries of small clusters most, which would make scaling look
// better than it is.
func awaitIdle(ctx context.Context, servers []*exec.Cmd) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	for _, server := range servers {
		for busy := true; busy; {
			before := proc.CPUTime(server.Process.Pid)
			busy = retry.Sleep(ctx, 500*time.Millisecond) && proc.CPUTime(server.Process.Pid)-before > 40*time.Millisecond
		}
	}
}

func (r *result) timeQueries(ctx context.Context, conn *pgx.Conn, s *stream, days int) (err error) {
	for i, query := range queries {
		r.queries[i], err = medianMillis(func(run int) error {
			_, err := conn.Exec(ctx, strings.NewReplacer("RUN", strconv.Itoa(run), "DAY", dayOf(days-1-run%days)).Replace(query))
			return err
		})
		if err != nil {
			return err
		}
	}
	r.freshness, err = medianMillis(func(int) error { return s.probe(ctx, conn) })
	return err
}

func medianMillis(f func(run int) error) (float64, error) {
	millis := make([]float64, runs)
	for run := range millis {
		start := time.Now()
		if err := f(run); err != nil {
			return 0, err
		}
		millis[run] = report.Millis(time.Since(start))
	}
	return report.Median(millis), nil
}

// probe produces one row with a new key, and waits until a query returns it.
func (s *stream) probe(ctx context.Context, conn *pgx.Conn) error {
	s.rows++
	name := fmt.Sprint("probe-", s.rows)
	record := fmt.Appendf(nil, `{"index":%q,"constituents":[{"bond":"XS","weight":1,"rate":1,"from":"2024-01-01"}]}`, name)
	err := errors.Join(s.put(s.rows, record), s.flush())
	for n := 0; n == 0 && err == nil; time.Sleep(5 * time.Millisecond) {
		err = conn.QueryRow(ctx, "SELECT count(*) FROM constituents WHERE index_id = $1 AND bond = 'XS'", name).Scan(&n)
	}
	return err
}
