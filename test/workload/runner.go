// Package workload runs concurrent workloads against a cluster, schedules faults, and checks every
// read against the guarantees in docs/concepts. It sees the cluster only through the Cluster
// interface, so the simulation (test/simulation) and the test of real processes
// (test/clustertest) share the same checkers.
//
// A statement may fail during a fault, and a failed write may or may not have been committed. A
// result must never be wrong. With a single faulty node, reads must not fail either, and writes
// must resume within ten seconds. A violation is an error that proves that one of these guarantees
// was broken.
//
// A round is a group of overlapping faults. After each round, the Runner waits until the cluster
// has converged, that is, fully recovered.
package workload

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/alluviumdb/alluvium/internal/retry"
)

// Cluster is the system under test. It must be safe for concurrent use.
type Cluster interface {
	// Connect opens a session on a broker, numbered from 0.
	Connect(ctx context.Context, broker int) (Conn, error)
	// Call sends a request to the HTTP API of a controller and decodes the response into out, unless
	// out is nil.
	Call(ctx context.Context, method, path string, body []byte, out any) error
	// CreateTopic creates the stream for a table and returns the table options that select it.
	CreateTopic(table string, partitions int) (options string)
	// Produce appends JSON records to the stream of a table, exactly once and in order.
	Produce(table string, partition int, records []string) error
	// Ready returns an error unless every node reports that it is ready.
	Ready(ctx context.Context) error
}

// Config configures a Runner.
type Config struct {
	// Seed determines the faults and the statements, but not how they interleave.
	Seed uint64
	// Brokers is the number of brokers, and also the number of partitions of each stream.
	Brokers int
	// Interval is the mean pause between two operations of a client.
	Interval time.Duration
	// SegmentRows is the number of rows at which a stream segment is sealed.
	SegmentRows int
	// MaxBuckets, if above 1, gives each table that accepts SQL writes between 1 and MaxBuckets
	// hash buckets.
	MaxBuckets int
	// Workloads holds some of Names. Nil selects those with short transactions, and without partial upserts, erasure and expiry.
	Workloads []string
	// Replication is the replication factor of the tables, or 0 for the cluster's default of two. With
	// one replica, no statement has to succeed during a fault.
	Replication int
	// LargeRows is the number of rows in a large write. It is at least minLargeRows.
	LargeRows int64
	// Settings are the cluster settings to apply.
	Settings map[string]string
	// MaxFaultDuration bounds how long a fault lasts.
	MaxFaultDuration time.Duration
	// FindInDeepStore, if not nil, returns the keys of the objects that contain text.
	FindInDeepStore func(text string) []string
	// Logf records the fault history. Errorf reports a violated guarantee.
	Logf, Errorf func(format string, args ...any)
}

// minLargeRows is enough for a broker to upload the rows to the deep store. Smaller writes travel
// through the Raft log.
const minLargeRows = 100

func (cfg Config) largeRows() int64 { return max(cfg.LargeRows, minLargeRows) }

// withReplication adds the replication factor, if there is one, to table options.
func (cfg Config) withReplication(options string) string {
	if cfg.Replication == 0 {
		return options
	}
	return fmt.Sprint(options, ", replication = ", cfg.Replication)
}

// Names returns the names of all workloads.
func Names() []string {
	return []string{
		"events", "devices", "quotes", "meters", "ledger", "bank", "counters", "queue", "prices", "migrations", "stock", "tickets", "people", "rollups",
	}
}

// selects reports whether the workload with the given name runs.
func (cfg Config) selects(name string) bool {
	if cfg.Workloads != nil {
		return slices.Contains(cfg.Workloads, name)
	}
	return !slices.Contains([]string{"meters", "stock", "tickets", "people", "rollups"}, name) && (name != "quotes" || cfg.MaxBuckets > 1)
}

// workload is a set of tables with an invariant. Every broker has one client that calls write in a
// loop and one that calls check. Both return a violation for a wrong result, and any other error
// for a statement that failed.
type workload interface {
	name() string
	// setup returns the statements that create the tables. options holds the table options for
	// tables that do not consume a stream.
	setup(options string) []string
	write(ctx context.Context, c *client) error
	check(ctx context.Context, c *client) error
}

// violation is an error that proves that the cluster broke a guarantee.
type violation string

func (v violation) Error() string { return string(v) }

func violationf(format string, args ...any) error { return violation(fmt.Sprintf(format, args...)) }

func isViolation(err error) bool { return errors.As(err, new(violation)) }

// Runner drives the workloads. Its methods must be called from one goroutine.
type Runner struct {
	cluster Cluster
	cfg     Config
	rng     *rand.Rand
	// streams are the workloads that write through a topic, and tables are the workloads that write
	// with SQL.
	streams, tables []workload
	// tableNames holds the tables that each workload in tables has created, by the workload's name.
	tableNames map[string][]string

	// lost is the period whose acknowledged writes a restore was allowed to lose. It changes only while
	// the clients are stopped.
	lost period

	loops []*loop
	stop  func()
	phase atomic.Pointer[phase]
	// healedRounds counts the rounds whose faults have ended.
	healedRounds atomic.Int64

	reads, writes, failures, violations atomic.Int64
}

// loop records the latest success and error of one client goroutine.
type loop struct {
	name     string
	workload string

	mu          sync.Mutex
	lastSuccess time.Time // when the latest successful operation started
	lastErr     error
}

// convergenceTimeout is how long the cluster may take to recover once all faults have ended.
const convergenceTimeout = 3 * time.Minute

// maxReportedViolations keeps a persistent violation from flooding the output.
const maxReportedViolations = 5

// New creates the topics and tables of all workloads and waits until they are replicated.
func New(ctx context.Context, cluster Cluster, cfg Config) (*Runner, error) {
	r := newRunner(cluster, cfg)
	if cfg.selects("events") {
		r.streams = append(r.streams, newEvents(cluster, cfg))
	}
	if cfg.selects("devices") {
		r.streams = append(r.streams, newDevices(cluster, cfg))
	}
	if cfg.selects("quotes") {
		r.streams = append(r.streams, newQuotes(cluster, cfg))
	}
	if cfg.selects("meters") {
		r.streams = append(r.streams, newMeters(cluster, cfg))
	}
	r.tables = slices.DeleteFunc([]workload{
		&ledger{}, bank{}, &counters{}, &queue{}, &prices{}, &migrations{}, newStock(cfg), &tickets{}, &people{}, &ledger{expiring: true},
	}, func(w workload) bool { return !cfg.selects(w.name()) })
	if err := poll(ctx, func() error { return cluster.Ready(ctx) }); err != nil {
		return nil, err
	}
	// Lower the minimum age for merging segments. With the default, no merge would happen during a
	// short run.
	settings := map[string]string{"alluvium.merge.age": "10s"}
	maps.Copy(settings, cfg.Settings)
	body, err := json.Marshal(settings)
	if err != nil {
		return nil, err
	}
	if err := cluster.Call(ctx, "POST", "/cluster/configs", body, nil); err != nil {
		return nil, err
	}
	c := r.newClient(0)
	defer c.close()
	for _, w := range r.workloads() {
		options := cfg.withReplication(fmt.Sprint("buckets = ", 1+c.rng.IntN(max(cfg.MaxBuckets, 1))))
		for _, sql := range w.setup(options) {
			if table, ok := strings.CutPrefix(sql, "CREATE TABLE "); ok && !strings.Contains(sql, "stream.") {
				r.tableNames[w.name()] = append(r.tableNames[w.name()], strings.Fields(table)[0])
			}
			if _, err := c.exec(ctx, "%s", sql); err != nil {
				return nil, err
			}
		}
	}
	return r, r.AwaitConvergence(ctx)
}

func newRunner(cluster Cluster, cfg Config) *Runner {
	r := &Runner{cluster: cluster, cfg: cfg, rng: rand.New(rand.NewPCG(cfg.Seed, 0)), stop: func() {}, tableNames: map[string][]string{}}
	r.ExpectOutage()
	return r
}

func (r *Runner) workloads() []workload { return slices.Concat(r.streams, r.tables) }

func (r *Runner) newClient(broker int) *client {
	return &client{runner: r, broker: broker, rng: rand.New(rand.NewPCG(r.rng.Uint64(), 0)),
		conns: map[connKey]Conn{}, positions: map[int]int64{}}
}

// Start starts the clients of all workloads. They run until Stop is called.
func (r *Runner) Start(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	start := func(w workload, role string, broker int, count *atomic.Int64, operation func(context.Context, *client) error) {
		c, l := r.newClient(broker), &loop{name: fmt.Sprintf("%s %s on broker %d", w.name(), role, broker), workload: w.name()}
		r.loops = append(r.loops, l)
		wg.Go(func() { r.runLoop(ctx, l, c, count, operation) })
	}
	for _, w := range r.workloads() {
		for broker := range r.cfg.Brokers {
			start(w, "writer", broker, &r.writes, w.write)
			start(w, "reader", broker, &r.reads, w.check)
		}
	}
	rng := rand.New(rand.NewPCG(r.rng.Uint64(), 0))
	wg.Go(func() { r.runSealLoop(ctx, rng) })
	r.stop = func() {
		cancel()
		wg.Wait()
		r.loops = nil
	}
}

// Stop stops the clients and waits for them.
func (r *Runner) Stop() { r.stop() }

func (r *Runner) runLoop(ctx context.Context, l *loop, c *client, count *atomic.Int64, operation func(context.Context, *client) error) {
	defer c.close()
	for sleep(ctx, randomDuration(c.rng, 2*r.interval(l.workload))) {
		started := time.Now()
		err := operation(ctx, c)
		if err != nil && ctx.Err() == nil && r.phase.Load().strict && !isViolation(err) && !isAborted(err) {
			err = violationf("a statement failed without a fault: %v", err)
		}
		l.mu.Lock()
		if l.lastErr = err; err == nil {
			l.lastSuccess = started
		}
		l.mu.Unlock()
		switch {
		case err == nil:
			count.Add(1)
		case !isViolation(err):
			r.failures.Add(1)
		case r.violations.Add(1) <= maxReportedViolations:
			r.cfg.Errorf("%s: %v", l.name, err)
		}
	}
}

// busySpeedup is the factor by which one workload per round increases its operation rate. Provoking
// races takes a high rate, which would be too expensive for all workloads at once.
const busySpeedup = 8

func (r *Runner) interval(workload string) time.Duration {
	if r.phase.Load().busy == workload {
		return r.cfg.Interval / busySpeedup
	}
	return r.cfg.Interval
}

// runSealLoop seals the tables that are written with SQL, which would otherwise take hours to get a
// sealed segment.
func (r *Runner) runSealLoop(ctx context.Context, rng *rand.Rand) {
	all := slices.Sorted(slices.Values(slices.Concat(slices.Collect(maps.Values(r.tableNames))...)))
	for len(all) > 0 {
		tables, pause := all, 6*time.Second
		if busy := r.tableNames[r.phase.Load().busy]; len(busy) > 0 {
			tables, pause = busy, 2*time.Second/time.Duration(len(busy))
		}
		if !sleep(ctx, randomDuration(rng, pause)) {
			return
		}
		callCtx, cancel := context.WithTimeout(ctx, statementTimeout)
		if r.cluster.Call(callCtx, "POST", "/tables/"+tables[rng.IntN(len(tables))]+"/forceCommit", nil, nil) != nil {
			r.failures.Add(1)
		}
		// Retention runs only once a minute by itself, which would rarely coincide with a fault.
		if r.cfg.selects("rollups") && r.cluster.Call(callCtx, "POST", "/periodictask/run?taskname=RetentionManager", nil, nil) != nil {
			r.failures.Add(1)
		}
		cancel()
	}
}

// Failed reports whether a client has found a violation.
func (r *Runner) Failed() bool { return r.violations.Load() > 0 }

// Summary returns the number of operations so far.
func (r *Runner) Summary() string {
	return fmt.Sprintf("%d checked reads, %d acknowledged writes, %d failed operations", r.reads.Load(), r.writes.Load(), r.failures.Load())
}

// AwaitConvergence waits until every node is ready and has finished starting, every segment has all its
// replicas, and every running client has completed a new operation. From then on, reads must not fail.
func (r *Runner) AwaitConvergence(ctx context.Context) error {
	since, c := time.Now(), r.newClient(0)
	defer c.close()
	err := poll(ctx, func() error {
		if r.Failed() {
			return violationf("a client has found a violation")
		}
		for _, l := range r.loops {
			if err := l.progressSince(since); err != nil {
				return err
			}
		}
		if err := r.cluster.Ready(ctx); err != nil {
			return err
		}
		expectNone := func(problem, sql string) error {
			res, err := c.execOn(ctx, connKey{broker: c.broker, linearizable: true}, sql)
			if err == nil && len(res.Rows) > 0 {
				err = fmt.Errorf("%d %s: %q", len(res.Rows), problem, res.Text)
			}
			return err
		}
		if err := expectNone("servers are still starting", "SELECT server FROM system.routes WHERE state = 'STARTING' ORDER BY 1"); err != nil {
			return err
		}
		return expectNone("segments have too few replicas",
			fmt.Sprintf(`SELECT concat(segment_name, ': ', state, ', ', online_replicas, ' online of ', servers::text)
			FROM system.segments WHERE online_replicas < %d AND table_name !~ '^(migration|model)' ORDER BY 1`, cmp.Or(r.cfg.Replication, 2)))
	})
	if err != nil {
		return fmt.Errorf("the cluster did not converge: %w", err)
	}
	r.phase.Store(&phase{available: r.cfg.Replication != 1, since: time.Now()})
	return nil
}

// AwaitUploads waits until every sealed segment is in the deep store. The clients must be stopped.
func (r *Runner) AwaitUploads(ctx context.Context) error {
	c := r.newClient(0)
	defer c.close()
	return poll(ctx, func() error {
		rows, err := c.readLinearizable(ctx, "SELECT count(*) FROM system.segments WHERE state = 'COMMITTED'")
		if err == nil && rows[0][0] > 0 {
			err = fmt.Errorf("%d sealed segments have not been uploaded", rows[0][0])
		}
		return err
	})
}

func (l *loop) progressSince(since time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !l.lastSuccess.Before(since):
		return nil
	case l.lastErr != nil:
		return fmt.Errorf("%s makes no progress: %w", l.name, l.lastErr)
	}
	return fmt.Errorf("%s makes no progress", l.name)
}

// Verify checks through every broker that the tables hold all acknowledged writes and all records
// of their streams. The clients must be stopped.
func (r *Runner) Verify(ctx context.Context) error {
	return r.verify(ctx, r.workloads())
}

// VerifyRestoredStreams is like Verify, but checks only the stream tables, after a restore from the
// deep store.
func (r *Runner) VerifyRestoredStreams(ctx context.Context) error {
	return r.verify(ctx, r.streams)
}

// VerifyRestoredTables is like Verify, but checks only the tables that are written with SQL, after
// a restore from the deep store. Writes that were acknowledged after recoveryPoint may be missing.
// The clients can then be started again.
func (r *Runner) VerifyRestoredTables(ctx context.Context, recoveryPoint time.Time) error {
	r.lost = period{recoveryPoint, time.Now()}
	return r.verify(ctx, r.tables)
}

func (r *Runner) verify(ctx context.Context, workloads []workload) error {
	r.ExpectOutage()
	for _, w := range workloads {
		for broker := range r.cfg.Brokers {
			c := r.newClient(broker)
			c.final = true
			err := poll(ctx, func() error { return w.check(ctx, c) })
			c.close()
			if err != nil {
				return fmt.Errorf("final check of %s on broker %d: %w", w.name(), broker, err)
			}
		}
	}
	return nil
}

// poll calls check until it succeeds, returns a violation, or convergenceTimeout has passed.
func poll(ctx context.Context, check func() error) error {
	deadline := time.Now().Add(convergenceTimeout)
	for {
		err := check()
		if err == nil || isViolation(err) || time.Now().After(deadline) || !sleep(ctx, 500*time.Millisecond) {
			return err
		}
	}
}

// sleep waits for d. It returns false if ctx ends first.
func sleep(ctx context.Context, d time.Duration) bool {
	return retry.Sleep(ctx, d) && ctx.Err() == nil
}

func randomDuration(rng *rand.Rand, limit time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(limit)))
}
