package bench

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
	"time"

	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/internal/retry"
)

// SegmentsOptions configures Segments. The flags of `alluvium-bench segments` describe the fields.
type SegmentsOptions struct {
	Segments                      []int
	Local, PerServer, Controllers int
	Idle                          time.Duration
	Runs, Tables                  int
	MaxGrowth                     float64
	Beside                        string
}

var clusterRoles = []string{"controller", "server", "broker", "minion"}

// segmentsBench compares clusters that differ only in their number of segments. All run at once and
// take turns at each operation, so that other load on the machine affects them alike.
type segmentsBench struct {
	SegmentsOptions
	template *segmentTemplate
	clusters []*segmentCluster
	figures  []*segmentsFigure
}

// segmentsFigure is a row of the report.
type segmentsFigure struct {
	name    string
	samples map[*segmentCluster][]float64
	// constant is true if the figure should not depend on the number of segments.
	constant bool
}

// value returns the lower quartile of a cluster's samples. Background work and other load on the machine
// only add to a sample, whereas work that grows with the segments adds to all of them.
func (f *segmentsFigure) value(c *segmentCluster) float64 {
	return report.Quantile(slices.Sorted(slices.Values(f.samples[c])), 0.25)
}

func (b *segmentsBench) record(c *segmentCluster, name string, value float64) *segmentsFigure {
	i := slices.IndexFunc(b.figures, func(f *segmentsFigure) bool { return f.name == name })
	if i < 0 {
		i, b.figures = len(b.figures), append(b.figures, &segmentsFigure{name: name, samples: map[*segmentCluster][]float64{}})
	}
	b.figures[i].samples[c] = append(b.figures[i].samples[c], value)
	return b.figures[i]
}

// Segments measures how the costs of a cluster of real processes grow with its number of segments.
func Segments(ctx context.Context, w io.Writer, o SegmentsOptions) (err error) {
	for name, value := range map[string]string{"AWS_ACCESS_KEY_ID": "bench", "AWS_SECRET_ACCESS_KEY": "bench", "AWS_REGION": "us-east-1"} {
		if err := os.Setenv(name, value); err != nil {
			return err
		}
	}
	b := &segmentsBench{SegmentsOptions: o}
	if b.template, err = newSegmentTemplate(ctx); err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, b.print(w)) // also after a failure, because a run takes long
		for _, c := range b.clusters {
			err = errors.Join(err, c.close())
		}
	}()
	for _, step := range []func(context.Context) error{
		b.start, b.measureOperations, b.measureIdle, b.measureMemory, b.measureUnits, b.runBeside, b.measureFailover,
	} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (b *segmentsBench) start(ctx context.Context) (err error) {
	for _, n := range b.Segments {
		c := &segmentCluster{segments: n, local: min(n, b.Local)}
		b.clusters = append(b.clusters, c)
		if err := c.populate(b.template, b.SegmentsOptions); err != nil {
			return err
		}
		debug.FreeOSMemory()
		b.record(c, "Segments on local disks", float64(c.local))
		b.record(c, "Servers", float64(len(c.processes["server"])))
		for _, role := range clusterRoles {
			start, reads := time.Now(), c.bucket.reads.Load()
			if err := c.start(ctx, role); err != nil {
				return err
			}
			b.record(c, "Start until ready, "+role+"s (s)", time.Since(start).Seconds())
			b.record(c, "Start until ready, "+role+"s (CPU s)", c.cpu(role).Seconds())
			if role == "server" {
				b.record(c, "Start until ready, servers (S3 reads)", float64(c.bucket.reads.Load()-reads))
			}
		}
		if c.conn, err = c.connect(ctx); err != nil {
			return err
		}
		if err := c.exec(ctx, "CREATE TABLE stock (item int PRIMARY KEY, n int) WITH (replication = 1, buckets = 1)",
			"INSERT INTO stock SELECT i, 0 FROM generate_series(1, 50) i"); err != nil {
			return err
		}
		start := time.Now()
		if err := c.await(ctx, func() error { return c.readOneRow(ctx, b.template.newest, 0) }); err != nil {
			return err
		}
		b.record(c, "First query (s)", time.Since(start).Seconds())
		if c.local < c.segments {
			if err := c.readOneRow(ctx, b.template.oldest, 0); err != nil {
				return err
			}
		}
		c.awaitQuiet(ctx, b.clusters[0])
	}
	return nil
}

// awaitQuiet waits for the end of the work that follows a start. It compares c with the baseline, because on
// an overloaded machine even a busy process uses little CPU time. If c never gets quiet, its figures show that.
func (c *segmentCluster) awaitQuiet(ctx context.Context, baseline *segmentCluster) {
	_ = c.await(ctx, func() error {
		own, other := c.cpu(clusterRoles...), baseline.cpu(clusterRoles...)
		time.Sleep(2 * time.Second)
		if c.cpu(clusterRoles...)-own > 2*(baseline.cpu(clusterRoles...)-other) {
			return errors.New("the cluster is busy")
		}
		return nil
	})
}

func (c *segmentCluster) exec(ctx context.Context, statements ...string) error {
	for _, sql := range statements {
		if _, err := c.conn.Exec(ctx, sql); err != nil {
			return fmt.Errorf("%s: %w", sql, err)
		}
	}
	return nil
}

// expectOne runs a statement that must return or change exactly one row.
func (c *segmentCluster) expectOne(ctx context.Context, format string, args ...any) error {
	sql := fmt.Sprintf(format, args...)
	tag, err := c.conn.Exec(ctx, sql)
	if err == nil && tag.RowsAffected() != 1 {
		err = fmt.Errorf("got %d rows, want 1", tag.RowsAffected())
	}
	if err != nil {
		return fmt.Errorf("%s: %w", sql, err)
	}
	return nil
}

// readOneRow runs a query that is pruned to one segment. Each run has its own text, so no cache has the result.
func (c *segmentCluster) readOneRow(ctx context.Context, at time.Time, run int) error {
	return c.expectOne(ctx, "SELECT a + %d, c FROM history WHERE ts = '%s'", run, at.Format(time.DateTime))
}

// seal adds a segment to the large table, and waits until it is in the deep store.
func (c *segmentCluster) seal(ctx context.Context) error {
	puts := c.bucket.segmentPuts.Load()
	if err := c.expectOne(ctx, "INSERT INTO history (ts) VALUES ('%s')", time.Now().UTC().Add(time.Hour).Format(time.DateTime)); err != nil {
		return err
	}
	if err := c.post(ctx, "/tables/history/forceCommit", nil); err != nil {
		return err
	}
	return c.await(ctx, func() error {
		if c.bucket.segmentPuts.Load() == puts {
			return errors.New("the sealed segment was not uploaded")
		}
		return nil
	})
}

const (
	// runSpacing spreads the runs over a time of which a burst of background work, such as a garbage
	// collection or a snapshot, covers only a part.
	runSpacing = 500 * time.Millisecond
	// minPause lets the threads go to sleep. The kernel adds a running thread's CPU time only at the next tick.
	minPause = 5 * time.Millisecond
)

// measureOperations records the CPU time that all processes use for an operation and during a pause
// after it, in which they apply the change.
func (b *segmentsBench) measureOperations(ctx context.Context) error {
	for run := range b.Runs {
		for _, c := range b.clusters {
			time.Sleep(runSpacing)
			for _, op := range []struct {
				name  string
				pause time.Duration
				run   func() error
			}{
				{"Seal", 100 * time.Millisecond, func() error { return c.seal(ctx) }},
				{"Pruned query just after a seal", 0, func() error { return c.readOneRow(ctx, b.template.newest, 2*run+1) }},
				{"Pruned query", 0, func() error { return c.readOneRow(ctx, b.template.newest, 2*run+2) }},
				{"UPDATE of a small table", 20 * time.Millisecond, func() error { return c.expectOne(ctx, "UPDATE stock SET n = %d WHERE item = 1", run) }},
				{"system.segments of a small table", 0, func() error {
					return c.expectOne(ctx, "SELECT segment_name FROM system.segments WHERE table_name = 'stock_OFFLINE' LIMIT 1")
				}},
				{"pg_class row and size of the large table", 0, func() error {
					return c.expectOne(ctx, "SELECT reltuples, pg_total_relation_size(oid) FROM pg_class WHERE relname = 'history'")
				}},
			} {
				before := c.cpu(clusterRoles...)
				if err := op.run(); err != nil {
					return err
				}
				time.Sleep(max(op.pause, minPause))
				b.record(c, op.name+" (CPU ms)", report.Millis(c.cpu(clusterRoles...)-before)).constant = true
			}
		}
	}
	return nil
}

func (b *segmentsBench) measureMemory(ctx context.Context) error {
	var baseline map[string]float64
	for i, c := range b.clusters {
		heap, err := c.liveHeap(ctx)
		if err != nil {
			return err
		}
		if i == 0 {
			baseline = heap
			continue
		}
		for _, role := range clusterRoles {
			// Each server has the fixed costs of the baseline's only one.
			fixed := baseline[role]
			if role == "server" {
				fixed *= float64(len(c.processes[role])) / float64(len(b.clusters[0].processes[role]))
			}
			b.record(c, "Live heap per segment, "+role+" (bytes)", (heap[role]-fixed)/float64(c.segments-b.clusters[0].segments))
		}
	}
	return nil
}

// measureIdle records the CPU time of each second without work, and the peak memory up to its end. A
// quiet second shows the work of every tick, and the mean also includes periodic passes and garbage
// collections.
func (b *segmentsBench) measureIdle(ctx context.Context) error {
	type counters struct {
		cpu                  map[string]time.Duration
		lists, reads, writes int64
	}
	read := func() (all []counters) {
		for _, c := range b.clusters {
			cpu := map[string]time.Duration{}
			for _, role := range clusterRoles {
				cpu[role] = c.cpu(role)
			}
			all = append(all, counters{cpu, c.bucket.lists.Load(), c.bucket.reads.Load(), c.bucket.writes.Load()})
		}
		return all
	}
	start, first := time.Now(), read()
	last := first
	for time.Since(start) < b.Idle {
		began, before := time.Now(), last
		if err := retry.Wait(ctx, time.Second); err != nil {
			return err
		}
		last = read()
		for i, c := range b.clusters {
			for _, role := range clusterRoles {
				b.record(c, "Idle "+role+"s, quiet second (CPU ms/s)", report.Millis(last[i].cpu[role]-before[i].cpu[role])/time.Since(began).Seconds()).constant = true
			}
		}
	}
	elapsed := time.Since(start)
	for i, c := range b.clusters {
		var peak int64
		for _, role := range clusterRoles {
			b.record(c, "Idle "+role+"s, mean (CPU ms/s)", report.Millis(last[i].cpu[role]-first[i].cpu[role])/elapsed.Seconds())
			for _, p := range c.processes[role] {
				peak += proc.Memory(p.cmd.Process.Pid).Peak
			}
		}
		b.record(c, "Idle S3 LIST requests", float64(last[i].lists-first[i].lists))
		b.record(c, "Idle S3 GET and HEAD requests", float64(last[i].reads-first[i].reads))
		b.record(c, "Idle S3 PUT and DELETE requests", float64(last[i].writes-first[i].writes))
		b.record(c, "Sum of the peak resident memory of all processes (MB)", float64(peak)/1e6)
	}
	return nil
}

// measureUnits records what a table and a partition cost, by adding many to the first cluster.
func (b *segmentsBench) measureUnits(ctx context.Context) error {
	if b.Tables == 0 {
		return nil
	}
	const buckets = 128
	c := b.clusters[0]
	var tables []string
	for i := range b.Tables {
		tables = append(tables, fmt.Sprintf("CREATE TABLE table_%d (ts timestamp, a bigint, b bigint, c text, d text) WITH (replication = 1)", i))
	}
	before, err := c.liveHeap(ctx)
	if err != nil {
		return err
	}
	for _, unit := range []struct {
		name       string
		count      int
		statements []string
	}{
		{"empty table", b.Tables, tables},
		{"partition with a few unsealed rows", buckets, []string{
			fmt.Sprintf("CREATE TABLE spread (k bigint PRIMARY KEY, n bigint) WITH (buckets = %d, replication = 1)", buckets),
			fmt.Sprintf("INSERT INTO spread SELECT i, i FROM generate_series(1, %d) i", 10*buckets),
			"SELECT sum(n) FROM spread",
		}},
	} {
		if err := c.exec(ctx, unit.statements...); err != nil {
			return err
		}
		after, err := c.liveHeap(ctx)
		if err != nil {
			return err
		}
		for _, role := range clusterRoles {
			b.record(c, "Live heap per "+unit.name+", "+role+" (kB)", (after[role]-before[role])/1000/float64(unit.count))
		}
		before = after
	}
	return nil
}

func (b *segmentsBench) runBeside(ctx context.Context) error {
	if b.Beside == "" {
		return nil
	}
	cmd := exec.CommandContext(ctx, "sh", "-c", b.Beside)
	cmd.Env = append(os.Environ(), "UI_URL=http://"+b.clusters[0].http, "UI_PASSWORD="+loadPassword)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	return cmd.Run()
}

// measureFailover kills the first controller, which has been the leader from the start.
func (b *segmentsBench) measureFailover(ctx context.Context) error {
	if b.Controllers < 3 {
		return nil
	}
	for _, c := range b.clusters {
		start := time.Now()
		if err := c.processes["controller"][0].cmd.Process.Kill(); err != nil {
			return err
		}
		if err := c.await(ctx, func() error { return c.expectOne(ctx, "UPDATE stock SET n = 0 WHERE item = 1") }); err != nil {
			return err
		}
		b.record(c, "From the leader's crash to the next UPDATE (s)", time.Since(start).Seconds())
	}
	return nil
}

// print writes the figures as Markdown. It returns an error for each one that exceeds MaxGrowth.
func (b *segmentsBench) print(w io.Writer) (err error) {
	fmt.Fprintf(w, "%s, idle for %v\n\n| Segments |", report.Machine(), b.Idle)
	rule := "|---|"
	for _, c := range b.clusters {
		fmt.Fprintf(w, " %s |", report.WithCommas(float64(c.segments)))
		rule += "--:|"
	}
	fmt.Fprintf(w, "\n%s\n", rule)
	for _, f := range b.figures {
		fmt.Fprintf(w, "| %s |", f.name)
		for i, c := range b.clusters {
			if f.samples[c] == nil {
				fmt.Fprint(w, " – |")
				continue
			}
			value := f.value(c)
			if value >= 100 {
				fmt.Fprintf(w, " %s", report.WithCommas(value))
			} else {
				fmt.Fprintf(w, " %.3g", value)
			}
			if f.constant && i > 0 {
				growth := value / f.value(b.clusters[0])
				if fmt.Fprintf(w, " (%.1f×)", growth); b.MaxGrowth > 0 && growth > b.MaxGrowth {
					err = errors.Join(err, fmt.Errorf("%s is %.1f times as high with %d segments", f.name, growth, c.segments))
				}
			}
			fmt.Fprint(w, " |")
		}
		fmt.Fprintln(w)
	}
	return err
}
