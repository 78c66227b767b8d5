package bench

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/bench/loadgen"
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
	// Suites limits the run to the named suites, and keeps the results of the others if the last
	// run measured the same binary. Empty means all suites.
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
}

// suiteNames lists the suites of All in the order in which they run. TPC-DS is the longest, so an
// interrupted run loses the least if it comes last.
var suiteNames = []string{"ingest", "freshness", "qps", "tpch", "flat", "ssb-joined", "hits", "tpcds"}

// environment records what was measured, where and when.
type environment struct {
	Date      string `json:"date"`
	Processor string `json:"processor"`
	SIMD      string `json:"simd"`
	Cores     int    `json:"cores"`
	MemoryGiB int64  `json:"memory_gib"`
	Version   string `json:"version"`
	Commit    string `json:"commit"`
	// Binary is the SHA-256 of the binary under test.
	Binary string `json:"binary"`
}

// runResults holds the results of the suites that have finished, by suite name.
type runResults struct {
	Environment environment `json:"environment"`
	// Queries holds the suites that compare Alluvium with its peers.
	Queries map[string]*result `json:"queries"`
	// Tables holds the Markdown of the suites that measure only Alluvium.
	Tables map[string]string `json:"tables"`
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
	results := &runResults{Environment: env, Queries: map[string]*result{}, Tables: map[string]string{}}
	if len(o.Suites) > 0 {
		if err := results.resume(saved); err != nil {
			return err
		}
	}
	// Report a missing page or marker before any time is spent.
	if _, err := results.updatedPage(o.Page); err != nil {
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
		if err := results.measure(ctx, name, &o); err != nil {
			outcome = "FAILED: " + err.Error()
			errs = append(errs, fmt.Errorf("suite %s failed", name))
		}
		fmt.Fprintf(log, "%s (%v): %s\n", name, time.Since(start).Round(time.Second), outcome)
		if err := errors.Join(results.save(saved), results.publish(o.Page)); err != nil {
			return err
		}
	}
	return errors.Join(errs...)
}

// measure runs one suite. If the suite finishes, its results are recorded even if some of its
// queries failed.
func (rr *runResults) measure(ctx context.Context, name string, o *AllOptions) error {
	var (
		text strings.Builder
		err  error
	)
	switch name {
	case "ingest":
		err = Ingest(ctx, &text, IngestOptions{Rows: o.IngestRows, Partitions: 2, Kafka: o.Kafka})
	case "freshness":
		err = Freshness(ctx, &text, FreshnessOptions{Rate: 5000, Seconds: max(int(5*o.Length.Seconds()), 1), Kafka: o.Kafka})
	case "qps":
		qps := QPSOptions{Rows: o.SSBRows, Clients: []int{32}, Length: o.Length, Alone: true, Cache: o.Cache}
		err = measureQPS(ctx, &text, qps, []string{loadgen.ProtoPrepared, loadgen.ProtoHTTP})
	default:
		return rr.measureQueries(ctx, name, o)
	}
	if text.Len() > 0 {
		rr.Tables[name] = text.String()
	}
	return err
}

func (rr *runResults) measureQueries(ctx context.Context, name string, all *AllOptions) error {
	var (
		o   = all.Options
		s   *suite
		err error
	)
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
	if err != nil {
		return err
	}
	r, err := measureSuite(ctx, s, &o)
	if err != nil {
		return err
	}
	rr.Queries[name] = r
	return r.err()
}

// resume replaces rr with the results saved in path, if they are for the same binary and hardware.
func (rr *runResults) resume(path string) error {
	raw, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	var last runResults
	if err := json.Unmarshal(raw, &last); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	last.Environment.Date, last.Environment.Commit = rr.Environment.Date, rr.Environment.Commit
	if last.Environment == rr.Environment {
		*rr = last
	}
	return nil
}

func (rr *runResults) save(path string) error {
	raw, err := json.MarshalIndent(rr, "", " ")
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	return os.WriteFile(path, raw, 0o644)
}

func describeEnvironment(ctx context.Context, commit string) (environment, error) {
	exe, err := ServerBinary()
	if err != nil {
		return environment{}, err
	}
	binary, err := os.ReadFile(exe)
	if err != nil {
		return environment{}, err
	}
	version, err := exec.CommandContext(ctx, exe, "version").Output()
	if err != nil {
		return environment{}, fmt.Errorf("%s version: %w", exe, err)
	}
	meminfo, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return environment{}, err
	}
	sum := sha256.Sum256(binary)
	return environment{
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
