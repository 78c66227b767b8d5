package bench

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/internal/simd"
)

// AllOptions configures All.
type AllOptions struct {
	// Options applies to every query suite. Its Rows and Scale are ignored.
	Options
	// Page is the Markdown file whose marked sections receive the results. The chart is written
	// next to it, with the extension .svg.
	Page string
	// Commit identifies the source of the binary under test.
	Commit string
	// Suites limits the run to the named suites. Empty means all suites. The saved results of the
	// remaining suites are kept if they were measured with the same binary.
	Suites []string
	// Kafka is the address of a broker; empty starts an in-memory one.
	Kafka string
	// Maker is the Python interpreter that generates the TPC-DS data.
	Maker string

	SSBRows, HitsRows, IngestRows int
	TPCHScale, TPCDSScale         float64
	// Length is the duration of each throughput measurement. Freshness is probed for five times
	// as long.
	Length time.Duration
	// Distributed and Pinot configure the suites of the same names.
	Distributed DistributedOptions
	Pinot       PinotOptions
}

func (all *AllOptions) freshness() FreshnessOptions {
	return FreshnessOptions{Rate: 5000, Seconds: max(int(5*all.Length.Seconds()), 1), Kafka: all.Kafka}
}

// All runs every suite that the benchmark page reports, and logs its progress to log. It rewrites
// the page and the chart after each suite, so a failure or an interruption loses only the current
// suite. It continues after a failure and returns all errors at the end.
func All(ctx context.Context, log io.Writer, o AllOptions) error {
	for _, name := range o.Suites {
		if !slices.Contains(suiteNames, name) {
			return fmt.Errorf("unknown suite %q; the suites are %s", name, strings.Join(suiteNames, ", "))
		}
	}
	env, err := describeEnvironment(ctx, o.Commit)
	if err != nil {
		return err
	}
	saved := filepath.Join(o.Cache, "results", "all.json")
	results := &runResults{Environment: env, Queries: map[string]*Result{}, Tables: map[string]string{}}
	if len(o.Suites) > 0 {
		if err := results.Resume(saved); err != nil {
			return err
		}
	}
	// Fail early if the results page or one of its section markers is missing, instead of after a
	// long benchmark run.
	if _, err := results.UpdatedPage(o.Page); err != nil {
		return err
	}
	var errs []error
	for _, name := range suiteNames {
		if !wanted(o.Suites, name) {
			continue
		}
		if ctx.Err() != nil {
			errs = append(errs, fmt.Errorf("%s was not run: %w", name, ctx.Err()))
			continue
		}
		start, outcome := time.Now(), "ok"
		if err := measureNamedSuite(ctx, log, results, name, &o); err != nil {
			outcome = "FAILED: " + err.Error()
			errs = append(errs, fmt.Errorf("suite %s failed", name))
		}
		fmt.Fprintf(log, "%s (%v): %s\n", name, time.Since(start).Round(time.Second), outcome)
		if err := errors.Join(results.Save(saved), results.Publish(o.Page)); err != nil {
			return err
		}
	}
	return errors.Join(errs...)
}

// measureNamedSuite runs one suite. If the suite finishes, its results are recorded even if some of
// its queries failed.
func measureNamedSuite(ctx context.Context, log io.Writer, rr *runResults, name string, o *AllOptions) error {
	var (
		text strings.Builder
		err  error
	)
	switch name {
	case "ingest":
		err = Ingest(ctx, &text, IngestOptions{Rows: o.IngestRows, Partitions: 2, Kafka: o.Kafka})
	case "freshness":
		err = Freshness(ctx, &text, o.freshness())
	case "qps":
		qps := QPSOptions{Rows: o.SSBRows, Clients: []int{32}, Length: o.Length, Alone: true, Cache: o.Cache}
		err = measureQPS(ctx, &text, qps, []string{protoPrepared, protoHTTP})
	case "distributed":
		err = measureDistributed(ctx, &text, o)
	case "pinot":
		err = measurePinot(ctx, &text, log, o)
	default:
		return measureQuerySuite(ctx, rr, name, o)
	}
	if text.Len() > 0 {
		rr.Tables[name] = text.String()
	}
	return err
}

// querySuite returns the named query suite and its options. The suite is nil if there is none.
func (all *AllOptions) querySuite(ctx context.Context, name string) (s *suite, o Options, err error) {
	o = all.Options
	switch name {
	case "tpch":
		s, err = tpchSuite(all.TPCHScale)
	case "flat":
		o.Rows, s = all.SSBRows, flatSuite()
		s.Variants = nil
	case "ssb-joined":
		o.Rows, s = all.SSBRows, joinedSuite(all.SSBRows)
	case "hits":
		o.Rows, s = all.HitsRows, hitsSuite(all.HitsRows)
	case "tpcds":
		o.Scale = all.TPCDSScale
		s, err = tpcdsSuite(ctx, all.Maker, &o)
	}
	return s, o, err
}

func measureQuerySuite(ctx context.Context, rr *runResults, name string, all *AllOptions) error {
	s, o, err := all.querySuite(ctx, name)
	if err != nil {
		return err
	}
	r, err := measureSuite(ctx, s, &o)
	if err != nil {
		return err
	}
	rr.Queries[name] = r
	return r.Err()
}

func describeEnvironment(ctx context.Context, commit string) (Environment, error) {
	exe, err := ServerBinary()
	if err != nil {
		return Environment{}, err
	}
	binary, err := os.ReadFile(exe)
	if err != nil {
		return Environment{}, err
	}
	version, err := exec.CommandContext(ctx, exe, "version").Output()
	if err != nil {
		return Environment{}, fmt.Errorf("%s version: %w", exe, err)
	}
	meminfo, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return Environment{}, err
	}
	sum := sha256.Sum256(binary)
	return Environment{
		Date:      time.Now().UTC().Format(time.DateOnly),
		Processor: simd.Processor(),
		SIMD:      simd.Highest().String(),
		Cores:     runtime.NumCPU(),
		MemoryGiB: proc.Kilobytes(append([]byte("\n"), meminfo...), "MemTotal:") >> 20,
		Version:   strings.TrimPrefix(strings.TrimSpace(string(version)), "alluvium "),
		Commit:    commit,
		Binary:    hex.EncodeToString(sum[:]),
	}, nil
}
