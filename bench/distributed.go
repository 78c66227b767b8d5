package bench

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
)

// DistributedOptions configures Distributed.
type DistributedOptions struct {
	// Workloads names query suites of All, families or "bitemporal", as NAME[:FACTOR[:LIMIT]]. FACTOR multiplies the
	// size of the tables, and LIMIT is the memory_limit of the queries.
	Workloads []string
	// Family returns the tables of a workload family, and the name and SQL of each query.
	Family func(name string, factor float64) ([]data.Table, [][2]string, error)
	// Servers lists the cluster sizes. Speedups are relative to the first.
	Servers []int
	// Match selects queries by name; nil means all.
	Match *regexp.Regexp
	// Keep leaves the loaded clusters in Options.Cache, where later runs find them.
	Keep bool
}

const (
	// A table of at least minSplitRows rows is loaded as splitSegments segments, whatever the size of
	// the cluster, so that all clusters do the same work on the same segments.
	minSplitRows  = 100_000
	splitSegments = 8

	// Fixed costs hardly affect a query that needs longQueryMillis of CPU time on the smallest cluster. A
	// query counts as slower if it takes slowerMillis more than there. The scaling targets of bitemporal
	// tables already apply from longTemporalQueryMillis.
	longQueryMillis         = 200
	longTemporalQueryMillis = 50
	slowerMillis            = 10
)

// queryCost is the mean cost of one execution. Times are CPU milliseconds.
type queryCost struct {
	broker, busiest, total float64
	bytes                  float64 // written by the broker and the servers
}

// critical estimates the query's latency with a machine for each process.
func (c queryCost) critical() float64 { return c.broker + c.busiest }

// Distributed runs workloads on a standalone process and on clusters of separate processes, and
// reports their CPU time. It fails if a cluster's result differs from the standalone process's.
func Distributed(ctx context.Context, w io.Writer, o AllOptions) error {
	fmt.Fprintf(w, "%s.\n\n", report.Machine())
	return measureDistributed(ctx, w, &o)
}

func measureDistributed(ctx context.Context, w io.Writer, o *AllOptions) error {
	if len(o.Distributed.Servers) == 0 || slices.Min(o.Distributed.Servers) < 1 || o.Runs < 1 {
		return errors.New("--servers and --runs must be positive")
	}
	for _, workload := range o.Distributed.Workloads {
		name, size, _ := strings.Cut(workload, ":")
		size, memoryLimit, _ := strings.Cut(size, ":")
		factor, err := strconv.Atoi(cmp.Or(size, "1"))
		if err != nil || factor < 1 {
			return fmt.Errorf("the size factor of workload %q must be a positive integer", workload)
		}
		s, rows, err := distributedSuite(ctx, *o, name, factor)
		if err != nil {
			return err
		}
		if memoryLimit != "" {
			s.Title += ", memory limit " + memoryLimit
		}
		sets := slices.Clone(s.Made)
		for _, t := range s.Tables {
			d, err := openDataset(o.Cache, t, cmp.Or(t.Rows, rows))
			if err != nil {
				return err
			}
			sets = append(sets, d)
		}
		costs, err := measureClusters(ctx, s, sets, memoryLimit, o)
		if err != nil {
			return fmt.Errorf("%s: %w", workload, err)
		}
		if err := report.WriteAll(w, distributedTables(s, o.Distributed.Servers, costs)); err != nil {
			return err
		}
	}
	return nil
}

// distributedSuite returns the selected queries of a workload, and the default size of its tables.
func distributedSuite(ctx context.Context, o AllOptions, name string, factor int) (*suite, int, error) {
	o.TPCHScale, o.TPCDSScale = o.TPCHScale*float64(factor), o.TPCDSScale*float64(factor)
	o.SSBRows, o.HitsRows = o.SSBRows*factor, o.HitsRows*factor
	s, opts, err := o.querySuite(ctx, name)
	if err != nil {
		return nil, 0, err
	}
	if name == temporalWorkload {
		s = bitemporalSuite(factor)
	}
	if s == nil {
		tables, queries, err := o.Distributed.Family(name, float64(factor))
		if err != nil {
			return nil, 0, err
		}
		s = &suite{Name: name, Title: fmt.Sprintf("Family %s × %d", name, factor), Tables: tables}
		for _, q := range queries {
			s.Queries = append(s.Queries, query{Name: q[0], SQL: q[1]})
		}
	}
	if match := o.Distributed.Match; match != nil {
		s.Queries = slices.DeleteFunc(s.Queries, func(q query) bool { return !match.MatchString(q.Name) })
	}
	return s, opts.Rows, nil
}

// measureClusters returns the cost of each query on a standalone process, and then on each cluster. Only
// the standalone process loads the datasets, and the clusters copy its segments.
func measureClusters(ctx context.Context, s *suite, sets []*dataset, memoryLimit string, o *AllOptions) (costs [][]queryCost, err error) {
	var root string
	if o.Distributed.Keep {
		root, err = filepath.Abs(filepath.Join(o.Cache, "clusters"))
	} else {
		root, err = os.MkdirTemp("", "alluvium-bench-")
		defer os.RemoveAll(root)
	}
	if err != nil {
		return nil, err
	}
	rows := 0
	if s.Written != nil {
		rows = s.Written.rows
	}
	for _, d := range sets {
		rows += d.Rows
	}
	dir := func(servers int) string {
		return filepath.Join(root, fmt.Sprintf("%s-%d-rows-v%d-%d", s.Name, rows, datasetVersion, servers))
	}
	answers := map[string]answer.Rows{}
	for _, servers := range slices.Concat([]int{0}, o.Distributed.Servers) {
		f, err := startLoadedFleet(ctx, dir(servers), servers, func(f *fleet) error {
			switch {
			case s.Written != nil:
				return f.writeTables(ctx, s.Written)
			case servers == 0:
				return f.loadDatasets(ctx, sets)
			}
			return f.copyDatasets(ctx, dir(0), sets)
		})
		if err != nil {
			return nil, fmt.Errorf("loading %d servers: %w", servers, err)
		}
		f.keep = o.Distributed.Keep || servers == 0
		c, err := f.measureSuite(ctx, s, sets, memoryLimit, answers, o)
		if err := errors.Join(err, f.close()); err != nil {
			return nil, fmt.Errorf("on %d servers: %w", servers, err)
		}
		costs = append(costs, c)
	}
	return costs, nil
}

// measureSuite returns the cost of each query. It compares the results with answers, and adds the results
// that answers lacks.
func (f *fleet) measureSuite(
	ctx context.Context, s *suite, sets []*dataset, memoryLimit string, answers map[string]answer.Rows, o *AllOptions,
) ([]queryCost, error) {
	conn, err := f.connect(ctx)
	if err != nil {
		return nil, err
	}
	defer conn.Close(context.Background())
	for _, d := range sets {
		if err := awaitRecovery(ctx, conn, "SELECT count(*) FROM "+d.Schema.Name, d.Rows); err != nil {
			return nil, err
		}
	}
	if t := s.Written; t != nil {
		if err := awaitRecovery(ctx, conn, "SELECT count(*) FROM "+t.largest, t.current); err != nil {
			return nil, err
		}
	}
	a := &alluvium{&f.store, conn}
	if _, notes := a.disableShortcuts(ctx); len(notes) > 0 {
		return nil, errors.New(notes[0])
	}
	if memoryLimit != "" {
		if err := a.set(ctx, "memory_limit", "'"+memoryLimit+"'"); err != nil {
			return nil, err
		}
	}
	// The first pass also lets the heaps of the new processes grow, which takes many page faults.
	for _, q := range s.Queries {
		got, err := a.rows(ctx, &q)
		if want, ok := answers[q.Name]; !ok {
			answers[q.Name] = got
		} else if err == nil {
			err = answer.Same(got, want)
		}
		if err != nil {
			return nil, fmt.Errorf("%s: %w\n%s", q.Name, err, q.SQL)
		}
	}
	costs := make([]queryCost, len(s.Queries))
	for i, q := range s.Queries {
		if costs[i], err = f.measureCost(ctx, a, &q, &o.Options); err != nil {
			return nil, fmt.Errorf("%s: %w", q.Name, err)
		}
	}
	return costs, nil
}

// startLoadedFleet starts a fleet in dir, and calls load unless an earlier run has loaded that fleet.
func startLoadedFleet(ctx context.Context, dir string, servers int, load func(*fleet) error) (*fleet, error) {
	const marker = "loaded"
	if _, err := os.Stat(filepath.Join(dir, marker)); !errors.Is(err, fs.ErrNotExist) {
		return startFleetIn(ctx, dir, servers, 0)
	}
	if err := os.RemoveAll(dir); err != nil { // an interrupted load
		return nil, err
	}
	f, err := startFleetIn(ctx, dir, servers, 0)
	if err != nil {
		return nil, err
	}
	if err := load(f); err != nil {
		return nil, errors.Join(err, f.close())
	}
	if err := os.WriteFile(filepath.Join(f.dir, marker), nil, 0o644); err != nil {
		return nil, errors.Join(err, f.close())
	}
	return f, nil
}

// loadDatasets loads the datasets, and checks that the segments of the large ones divide evenly among servers.
func (f *fleet) loadDatasets(ctx context.Context, sets []*dataset) error {
	for _, d := range sets {
		if d.Rows >= minSplitRows {
			d.Segments = splitSegments
		}
		if _, err := f.loadDataset(ctx, d, d.Config); err != nil {
			return err
		}
		n, _, err := f.countSegments(ctx, d.Schema.Name)
		if err != nil {
			return err
		}
		if d.Rows >= minSplitRows && n != splitSegments {
			return fmt.Errorf("table %s has %d segments instead of %d", d.Schema.Name, n, splitSegments)
		}
	}
	return nil
}

// copyDatasets restarts the standalone process in dir, and copies its tables.
func (f *fleet) copyDatasets(ctx context.Context, dir string, sets []*dataset) (err error) {
	source, err := startFleetIn(ctx, dir, 0, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, source.close()) }()
	for _, d := range sets {
		if err := f.copyTable(ctx, &source.store, d.Schema.Name); err != nil {
			return err
		}
	}
	return nil
}

// measureCost runs q once to warm up, and then up to o.Runs times. If the first run exceeds the budget, it
// is the measurement, because so long a query gains nothing from warm CPU caches.
func (f *fleet) measureCost(ctx context.Context, a *alluvium, q *query, o *Options) (queryCost, error) {
	start := time.Now()
	c, err := f.meanCost(ctx, a, q, 1)
	took := time.Since(start)
	if err != nil || o.Budget > 0 && took > o.Budget {
		return c, err
	}
	return f.meanCost(ctx, a, q, runsWithin(o.Budget, report.Millis(took), o.Runs))
}

// meanCost finds the busiest server of each run. Servers take turns at work that only one of them does, so
// their sums over several runs would make that work look divided.
func (f *fleet) meanCost(ctx context.Context, a *alluvium, q *query, runs int) (c queryCost, err error) {
	processes := append(slices.Clone(f.servers), f.cmd)
	cpu, written := make([]time.Duration, len(processes)), make([]int64, len(processes))
	for i, p := range processes {
		cpu[i], written[i] = proc.CPUTime(p.Process.Pid), proc.BytesWritten(p.Process.Pid)
	}
	for range runs {
		if _, err := a.run(ctx, q, 1); err != nil {
			return c, err
		}
		busiest := 0.0
		for i, p := range processes {
			before := cpu[i]
			cpu[i] = proc.CPUTime(p.Process.Pid)
			millis := report.Millis(cpu[i]-before) / float64(runs)
			if c.total += millis; p == f.cmd {
				c.broker += millis
			} else {
				busiest = max(busiest, millis)
			}
		}
		c.busiest += busiest
	}
	for i, p := range processes {
		c.bytes += float64(proc.BytesWritten(p.Process.Pid)-written[i]) / float64(runs)
	}
	return c, nil
}

// distributedTables formats a summary and a row per query. costs[0] holds the costs on a standalone
// process, and costs[i+1] the costs on servers[i] servers.
func distributedTables(s *suite, servers []int, costs [][]queryCost) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "| %s: servers | Speedup | Of long queries | Slower queries | Total CPU against standalone | Total CPU ms | Broker's share | MB sent |\n|%s\n",
		s.Title, strings.Repeat("--:|", 8))
	for i, n := range servers {
		var speedup, long, overhead report.Geomean
		var sum queryCost
		slower := 0
		for k, c := range costs[i+1] {
			base := costs[1][k]
			speedup.Add(base.critical() / c.critical())
			if base.total >= longQueryMillis || s.Name == temporalWorkload && base.total >= longTemporalQueryMillis {
				long.Add(base.critical() / c.critical())
			}
			if c.critical() > base.critical()+slowerMillis {
				slower++
			}
			overhead.Add(c.total / costs[0][k].total)
			sum.broker, sum.total, sum.bytes = sum.broker+c.broker, sum.total+c.total, sum.bytes+c.bytes
		}
		ofLong := "none"
		if long.N > 0 {
			ofLong = fmt.Sprintf("%.2f (%d)", long.Value(), long.N)
		}
		fmt.Fprintf(&b, "| %d | %.2f | %s | %d | %.2f | %.0f | %.0f%% | %.1f |\n",
			n, speedup.Value(), ofLong, slower, overhead.Value(), sum.total, 100*sum.broker/sum.total, sum.bytes/1e6)
	}
	fmt.Fprintf(&b, "\n<details markdown=\"1\">\n<summary>%s, each query</summary>\n\n| Query | Standalone ms |", s.Title)
	for _, n := range servers {
		fmt.Fprintf(&b, " %d: ms | CPU | Broker | MB |", n)
	}
	fmt.Fprintf(&b, "\n|---|%s\n", strings.Repeat("--:|", 1+4*len(servers)))
	for k, q := range s.Queries {
		fmt.Fprintf(&b, "| %s | %.1f |", q.Name, costs[0][k].total)
		for _, cluster := range costs[1:] {
			c := cluster[k]
			fmt.Fprintf(&b, " %.1f | %.2f | %.0f%% | %.2f |", c.critical(), c.total/costs[0][k].total, 100*c.broker/c.total, c.bytes/1e6)
		}
		b.WriteString("\n")
	}
	return append(b.Bytes(), "\n</details>\n\n"...)
}
