package bench

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
)

// TemporalOptions configures Temporal.
type TemporalOptions struct {
	// Instruments is the number of financial instruments with a price history. Periods is the
	// number of valid-time periods per instrument; each period is written in one commit. Ten
	// commits of retroactive corrections then add another 10% of rows, followed by one small
	// commit.
	Instruments, Periods int
	Runs                 int // timed executions per query
	// Commits is the number of commits up to which measureCommitGrowth grows a table's history; 0
	// skips that measurement.
	Commits int
	// Python and Peers locate the interpreter and the scripts that run the competing engines, as in
	// Options.
	Python, Peers string
	// Only names the competing engines to measure; empty means all.
	Only []string
	// Scratch is the temporary directory; empty means the system default.
	Scratch string
}

// temporalEngine is a database that stores the price history.
type temporalEngine interface {
	name() string
	pid() int
	// begin creates the tables. write loads a file as one commit. settle finishes deferred work,
	// loads the probe rows, and returns the size of the history in bytes.
	begin(ctx context.Context) error
	write(ctx context.Context, file string) error
	settle(ctx context.Context, rows int, probes string) (int64, error)
	// runQuery runs q once.
	runQuery(ctx context.Context, q *temporalQuery, m *temporalParams) error
	close()
}

// temporalQueryBudget bounds the total time of one query's runs. Slow engines get fewer runs.
const temporalQueryBudget = 20 * time.Second

// Temporal measures writes, retroactive corrections and as-of queries on a bitemporal table. The
// competing engines store a plain table of change events, and work out the valid version of a row
// at query time.
func Temporal(ctx context.Context, w io.Writer, o TemporalOptions) error {
	dir, err := os.MkdirTemp(o.Scratch, "temporal-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	h := &history{o: &o, r: 1}
	files, probes, err := h.write(dir)
	if err != nil {
		return err
	}
	t := temporalRun{o: &o, files: files, probes: probes, rows: int(h.seq)}
	for _, start := range temporalEngines {
		s, err := start(ctx, &o, dir)
		if errors.Is(err, errNotInstalled) {
			fmt.Fprintf(os.Stderr, "skipping an engine: %v\n", err)
			continue
		}
		if err == nil && s != nil {
			err = t.measure(ctx, s)
			s.close()
		}
		if err != nil {
			return err
		}
	}
	if err := report.WriteAll(w, t.report()); err != nil || o.Commits <= fewCommits {
		return err
	}
	return measureCommitGrowth(ctx, w, &o)
}

// temporalRun holds the state of one run of Temporal across all engines.
type temporalRun struct {
	o      *TemporalOptions
	files  []string
	probes string
	rows   int
	stores []temporalStats
}

// temporalStats holds an engine's write rates, and the wall and CPU milliseconds of each query.
type temporalStats struct {
	name string
	// periods and corrected are the write rates of the initial load and of the corrections, each in
	// rows per wall second and per CPU second.
	periods, corrected [2]float64
	bytes              int64
	took, cpu          []float64
}

func (t *temporalRun) measure(ctx context.Context, s temporalEngine) (err error) {
	f := temporalStats{name: s.name()}
	if err := s.begin(ctx); err != nil {
		return fmt.Errorf("%s: %w", s.name(), err)
	}
	n := t.o.Periods
	if f.periods, err = t.writeAll(ctx, s, t.files[:n], t.o.Instruments*n); err != nil {
		return err
	}
	corrections := t.rows - t.o.Instruments*n - temporalLast
	if f.corrected, err = t.writeAll(ctx, s, t.files[n:len(t.files)-1], corrections); err != nil {
		return err
	}
	if err := s.write(ctx, t.files[len(t.files)-1]); err != nil {
		return err
	}
	if f.bytes, err = s.settle(ctx, t.rows, t.probes); err != nil {
		return fmt.Errorf("%s: %w", s.name(), err)
	}
	for i := range temporalQueries {
		took, cpu, err := t.timeQuery(ctx, s, &temporalQueries[i])
		if err != nil {
			return fmt.Errorf("%s, %s: %w", s.name(), temporalQueries[i].Name, err)
		}
		f.took, f.cpu = append(f.took, took), append(f.cpu, cpu)
	}
	t.stores = append(t.stores, f)
	return nil
}

// writeAll commits files, and returns the rows per wall second and per CPU second.
func (t *temporalRun) writeAll(ctx context.Context, s temporalEngine, files []string, rows int) (rate [2]float64, err error) {
	start, before := time.Now(), proc.CPUTime(s.pid())
	for _, file := range files {
		if err := s.write(ctx, file); err != nil {
			return rate, fmt.Errorf("%s: %w", s.name(), err)
		}
	}
	// A query forces engines that apply writes lazily to do so within the measurement.
	if err := s.runQuery(ctx, &temporalQueries[0], t.randomParams(new(data.Rand))); err != nil {
		return rate, fmt.Errorf("%s: %w", s.name(), err)
	}
	took, cpu := time.Since(start), proc.CPUTime(s.pid())-before
	return [2]float64{float64(rows) / took.Seconds(), float64(rows) / cpu.Seconds()}, nil
}

// temporalParams are the parameters of a query. They are random, to defeat result caches.
type temporalParams struct {
	Instrument   int
	Day          string
	Commit       int
	Before, Last int // numbers of the second-to-last and the last commit
}

func (t *temporalRun) randomParams(r *data.Rand) *temporalParams {
	return &temporalParams{
		Instrument: r.Below(t.o.Instruments), Day: time.Unix(int64(r.Below(t.o.Periods*temporalDays))*86_400, 0).UTC().Format(time.DateOnly),
		Commit: t.o.Periods + 1 + r.Below(temporalCorrections), Before: len(t.files) - 1, Last: len(t.files),
	}
}

// timeQuery returns the median wall time and the mean CPU time of q, in milliseconds.
func (t *temporalRun) timeQuery(ctx context.Context, s temporalEngine, q *temporalQuery) (took, cpu float64, err error) {
	r, times := data.Rand(7), []float64(nil)
	begun, before, runs := time.Now(), time.Duration(0), 0
	for i := range t.o.Runs + t.o.Runs/4 + 1 {
		if i == t.o.Runs/4+1 || runs == 0 && i > 0 && time.Since(begun) > temporalQueryBudget/4 {
			times, runs, before = times[:0], 0, proc.CPUTime(s.pid())
		}
		start := time.Now()
		if err := s.runQuery(ctx, q, t.randomParams(&r)); err != nil {
			return 0, 0, err
		}
		times = append(times, report.Millis(time.Since(start)))
		if i > 0 {
			runs++
		}
		if time.Since(begun) > temporalQueryBudget {
			break
		}
	}
	return report.Median(times), report.Millis(proc.CPUTime(s.pid())-before) / float64(len(times)), nil
}

// report formats the measurements as Markdown.
func (t *temporalRun) report() []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s. %d instruments with %d periods each: %d rows.\n\n", report.Machine(), t.o.Instruments, t.o.Periods, t.rows)
	b.WriteString("| |")
	for _, s := range t.stores {
		fmt.Fprintf(&b, " %s |", s.name)
	}
	b.WriteString(" ratio to the best peer | target |\n|---" + strings.Repeat("|---", len(t.stores)+2) + "|\n")
	line := func(what, wanted string, more bool, value func(f *temporalStats) float64, format string) {
		fmt.Fprintf(&b, "| %s |", what)
		best := math.NaN()
		for i := range t.stores {
			x := value(&t.stores[i])
			fmt.Fprintf(&b, " "+format+" |", x)
			if i > 0 && (math.IsNaN(best) || (x > best) == more) {
				best = x
			}
		}
		if math.IsNaN(best) {
			fmt.Fprintf(&b, " – | %s |\n", wanted)
			return
		}
		fmt.Fprintf(&b, " %.2f × | %s |\n", value(&t.stores[0])/best, wanted)
	}
	line("rows/s, periods", "1,500,000", true, func(f *temporalStats) float64 { return f.periods[0] }, "%.0f")
	line("rows per CPU-second", "", true, func(f *temporalStats) float64 { return f.periods[1] }, "%.0f")
	line("rows/s, corrections", "0.9 × the rate for periods", true, func(f *temporalStats) float64 { return f.corrected[0] }, "%.0f")
	line("rows per CPU-second", "", true, func(f *temporalStats) float64 { return f.corrected[1] }, "%.0f")
	line("MB on disk", "1.1 × DuckDB's", false, func(f *temporalStats) float64 { return float64(f.bytes) / 1e6 }, "%.1f")
	for i, q := range temporalQueries {
		line(q.Name+", ms", q.Wanted, false, func(f *temporalStats) float64 { return f.took[i] }, "%.2f")
		line("– CPU ms", "", false, func(f *temporalStats) float64 { return f.cpu[i] }, "%.2f")
	}
	return b.Bytes()
}

// includes reports whether the options select a competing engine.
func (o *TemporalOptions) includes(name string) bool {
	return len(o.Only) == 0 || slices.Contains(o.Only, name)
}
