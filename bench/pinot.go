package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/bench/ssb"
)

// PinotOptions configures Pinot.
type PinotOptions struct {
	// Script is the path of scripts/services/pinot.sh, and Port the first of Pinot's ports.
	Script string
	Port   int
	// WarmUp is how long Pinot runs the queries before they are timed, so that the JVM compiles
	// them. The other warm-up phases are proportional to it. Alluvium gets a tenth of each.
	WarmUp time.Duration
}

const (
	pinotClients = 32
	// pinotRounds is the number of timed passes over the queries.
	pinotRounds = 2
)

// Pinot compares a cluster of Apache Pinot with a cluster of Alluvium that imported its table, and
// logs its progress to log. It writes the report, and then returns an error if query results differed.
func Pinot(ctx context.Context, w, log io.Writer, o AllOptions) error {
	fmt.Fprintf(w, "%s.\n\n", report.Machine())
	return measurePinot(ctx, w, log, &o)
}

func measurePinot(ctx context.Context, w, log io.Writer, o *AllOptions) error {
	if o.Kafka == "" {
		return errors.New("the comparison with Pinot requires --kafka; scripts/services/kafka.sh starts a broker")
	}
	if o.Runs < 1 || min(o.SSBRows, o.IngestRows) < 1000 {
		return errors.New("--runs must be positive, and --ssb-rows and --ingest-rows must be at least 1000")
	}
	dir, err := os.MkdirTemp(o.Scratch, "alluvium-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	queries := flatSuite().Queries
	for i := range queries {
		queries[i].SQL = ssb.PinotSQL(queries[i].SQL)
	}
	pinot := &contender{name: "Pinot", opts: o, log: log, queries: queries, warmUp: o.Pinot.WarmUp,
		start: func() (*httpCluster, error) { return startPinot(ctx, o.Pinot, filepath.Join(dir, "pinot")) }}
	ours := &contender{name: engineAlluvium, opts: o, log: log, queries: queries, warmUp: o.Pinot.WarmUp / 10,
		start: func() (*httpCluster, error) { return startHTTPFleet(ctx, filepath.Join(dir, "alluvium")) }}
	var versions map[string]string
	err = pinot.run(ctx, phase{"building segments", func(ctx context.Context) error {
		if err := pinot.buildSegments(ctx, o.SSBRows); err != nil {
			return err
		}
		return errors.Join(pinot.awaitTable(ctx), pinot.api.get(ctx, "/version", &versions))
	}}, phase{"serving the import", func(ctx context.Context) error {
		return ours.run(ctx, phase{"import", func(ctx context.Context) error { return ours.importFrom(ctx, pinot.api.http) }})
	}})
	if err != nil {
		return err
	}
	for _, c := range []*contender{pinot, ours} {
		err := c.run(ctx, phase{"restart", c.measureRestart}, phase{"queries", c.measureQueries}, phase{"throughput", c.measureThroughput},
			phase{"ingestion", c.measureIngestion}, phase{"freshness", c.measureFreshness})
		if err != nil {
			return err
		}
	}
	version, _, _ := strings.Cut(versions["pinot-core"], "-") // a commit hash follows
	fmt.Fprintf(w, "Apache Pinot %s, %s rows, and a backlog of %s records.\n\n",
		version, report.WithCommas(float64(o.SSBRows)), report.WithCommas(float64(o.IngestRows)))
	return writePinotReport(w, ours, pinot)
}

// contender is one of the two compared systems, with its measurements.
type contender struct {
	*httpCluster // valid during run
	name         string
	opts         *AllOptions
	log          io.Writer
	queries      []query
	warmUp       time.Duration
	start        func() (*httpCluster, error)
	started      time.Time

	figures []figure
	// results holds a result for each of starTreeModes and each query.
	results [2][]queryResult
}

var starTreeModes = [2]string{"without star-trees", "with star-trees"}

type queryResult struct {
	Measurement
	rows answer.Rows
}

// figure is a row of the summary. A higher value is better for a rate, and worse otherwise.
type figure struct {
	label string
	value float64
	rate  bool
}

func (c *contender) addCost(label string, v float64) {
	c.figures = append(c.figures, figure{label, v, false})
}

func (c *contender) addRate(label string, v float64) {
	c.figures = append(c.figures, figure{label, v, true})
}

type phase struct {
	name string
	run  func(context.Context) error
}

// run starts the cluster, runs the phases and stops the cluster.
func (c *contender) run(ctx context.Context, phases ...phase) (err error) {
	c.started = time.Now()
	if c.httpCluster, err = c.start(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	last := c.started
	for _, p := range phases {
		if err := p.run(ctx); err != nil {
			return fmt.Errorf("%s, %s: %w", c.name, p.name, err)
		}
		fmt.Fprintf(c.log, "%s, %s (%v)\n", c.name, p.name, time.Since(last).Round(time.Second))
		last = time.Now()
	}
	return nil
}

func (c *contender) awaitTable(ctx context.Context) error {
	return c.awaitRows(ctx, ssb.Schema().Name, c.opts.SSBRows)
}

// importFrom copies the tables and segments of the Pinot cluster that has the given controller.
func (c *contender) importFrom(ctx context.Context, controller string) error {
	exe, err := ServerBinary()
	if err != nil {
		return err
	}
	cmd := exec.CommandContext(ctx, exe, "import", "pinot", "--controller", controller, "--into", c.api.http, "--segments", "--yes")
	cmd.Env = append(os.Environ(), "ALLUVIUM_ADMIN_PASSWORD="+loadPassword)
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w\n%s", err, out)
	}
	return c.awaitTable(ctx)
}

func (c *contender) measureRestart(ctx context.Context) error {
	if err := c.awaitTable(ctx); err != nil {
		return err
	}
	c.addCost("Restart to the first complete result, s", time.Since(c.started).Seconds())
	c.addCost("Memory of all processes after the restart, MB", peakMegabytes(c.pids))
	return nil
}

func (c *contender) measureQueries(ctx context.Context) error {
	for mode := range c.results {
		c.results[mode] = make([]queryResult, len(c.queries))
	}
	err := c.eachQuery(func(conn brokerConn, q *query, r *queryResult) (err error) {
		r.rows, err = conn.rows(ctx, q)
		return err
	})
	// Each query gets about the same time, so that the short ones run often enough to be compiled.
	for end := time.Now().Add(c.warmUp); err == nil && time.Now().Before(end); {
		err = c.eachQuery(func(conn brokerConn, q *query, _ *queryResult) error {
			_, err := measure(ctx, conn, q, 1000, c.warmUp/500)
			return err
		})
	}
	for round := 0; err == nil && round < pinotRounds; round++ {
		err = c.eachQuery(func(conn brokerConn, q *query, r *queryResult) error {
			meas, err := measure(ctx, conn, q, c.opts.Runs, c.opts.Budget)
			r.Add(meas)
			return err
		})
	}
	if err != nil {
		return err
	}
	for mode, results := range c.results {
		var mean report.Geomean
		for _, r := range results {
			mean.Add(report.Median(r.Millis))
		}
		c.addCost("Query time "+starTreeModes[mode]+", geometric mean, ms", mean.Value())
	}
	return nil
}

// eachQuery calls f for each of starTreeModes and each query.
func (c *contender) eachQuery(f func(brokerConn, *query, *queryResult) error) error {
	for mode, results := range c.results {
		conn, err := c.connect(mode == 1)
		if err != nil {
			return err
		}
		defer conn.close()
		for i := range c.queries {
			if err := f(conn, &c.queries[i], &results[i]); err != nil {
				return fmt.Errorf("%s %s: %w", c.queries[i].Name, starTreeModes[mode], err)
			}
		}
	}
	return nil
}

func (c *contender) measureThroughput(ctx context.Context) error {
	for _, l := range workloads(c.opts.SSBRows)[1:] { // the lookup of a fixed key would add little
		job := c.job(true)
		job.SQL, job.Keys, job.Clients, job.Length, job.Warm = ssb.PinotSQL(l.sql), l.keys, pinotClients, 3*c.opts.Length, c.opts.Length
		if l.keys > 0 {
			// A lookup spends its time in code that runs once per query, which the JVM compiles last.
			// A single client leaves processor time for the compiler.
			warm := job
			warm.Clients, warm.Length = 1, c.warmUp
			if _, err := runLoadJobs(ctx, []loadJob{warm}); err != nil {
				return fmt.Errorf("%s: %w", l.name, err)
			}
			job.Warm += c.warmUp / 3
		}
		r, err := runLoadJobs(ctx, []loadJob{job})
		if err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		c.addRate(l.name+", queries/s", r[0].QPS)
		c.addCost(l.name+", p99 ms", report.Millis(r[0].P99))
	}
	c.addCost("Peak memory of the server under query load, MB", peakMegabytes(c.pids[:1]))
	c.addCost("Peak memory of all processes under query load, MB", peakMegabytes(c.pids))
	return nil
}

func (c *contender) measureIngestion(ctx context.Context) error {
	if _, _, err := c.drainBacklog(ctx, "warm_up", c.opts.IngestRows/2); err != nil {
		return err
	}
	wall, cpu, err := c.drainBacklog(ctx, "backlog", c.opts.IngestRows)
	if err != nil {
		return err
	}
	c.addRate("Ingestion, rows/s", float64(c.opts.IngestRows)/wall.Seconds())
	c.addRate("Ingestion, rows per CPU second", float64(c.opts.IngestRows)/cpu)
	return nil
}

// drainBacklog fills a topic and creates a table for it. It returns the time and the CPU seconds
// until all rows are visible.
func (c *contender) drainBacklog(ctx context.Context, table string, rows int) (time.Duration, float64, error) {
	topic, err := createBacklog(ctx, c.opts.Kafka, 2, rows)
	if err != nil {
		return 0, 0, err
	}
	before, err := c.cpuSeconds()
	if err != nil {
		return 0, 0, err
	}
	rename := func(doc []byte) []byte { return bytes.ReplaceAll(doc, []byte("bench_events"), []byte(table)) }
	start := time.Now()
	// Pinot divides the flush threshold among the partitions. Neither of them may reach its share.
	if err := c.api.createTable(ctx, rename([]byte(ingestSchema)), rename(ingestTable(c.opts.Kafka, topic, 1, 2*rows+2))); err != nil {
		return 0, 0, err
	}
	if err := c.awaitRows(ctx, table, rows); err != nil {
		return 0, 0, err
	}
	wall := time.Since(start)
	after, err := c.cpuSeconds()
	return wall, after - before, err
}

func (c *contender) measureFreshness(ctx context.Context) error {
	o := c.opts.freshness()
	stream, err := openProbed(ctx, o)
	if err != nil {
		return err
	}
	defer stream.stop()
	if err := c.api.createTable(ctx, []byte(ingestSchema), stream.table); err != nil {
		return err
	}
	if err := stream.put(ctx, markerRecord("first")); err != nil {
		return err
	}
	if err := c.awaitRows(ctx, "bench_events", 1); err != nil {
		return err
	}
	conn, err := c.connect(false)
	if err != nil {
		return err
	}
	defer conn.close()
	var lags []time.Duration
	for range 2 { // the first pass is the warm-up
		lags, err = stream.probe(ctx, o, func(mark string) (int, error) { return conn.count(ctx, "bench_events WHERE userID = '"+mark+"'") })
		if err != nil {
			return err
		}
	}
	slices.Sort(lags)
	c.addCost("Freshness, p50 ms", report.Millis(report.Quantile(lags, 0.5)))
	c.addCost("Freshness, p99 ms", report.Millis(report.Quantile(lags, 0.99)))
	return nil
}
