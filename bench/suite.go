package bench

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/report"
)

// Options configures the benchmarks that compare engines.
type Options struct {
	Rows int
	// Rounds is the number of passes over the queries, and Runs the number of timed runs per query
	// and pass.
	Rounds, Runs int
	// Budget, if positive, reduces Runs for slow queries: in each round, a query is repeated only
	// for about this long.
	Budget time.Duration
	// Python is an interpreter that has the packages of the competing engines. Peers is the
	// directory of the scripts that run these engines.
	Python, Peers string
	// Only names the competing engines to measure; empty means all.
	Only []string
	// Scale is the scale factor of benchmarks that have one, instead of Rows.
	Scale float64
	// Cache is the directory for datasets and results. Scratch holds temporary files; empty means
	// the system default.
	Cache, Scratch string
	// ReusePeers reuses the measurements of the competing engines from the last run on the same
	// data.
	ReusePeers bool
	// Answers is an optional output file for DuckDB's results, which tests use as golden data.
	Answers string
}

// suite is a set of queries over generated tables.
type suite struct {
	Name, Title string
	// Tables lists the tables to generate. Their size defaults to Options.Rows.
	Tables []data.Table
	// Made lists datasets whose files already exist.
	Made []*dataset
	// Written optionally describes tables that SQL statements create instead. Only Distributed supports it.
	Written  *sqlTables
	Queries  []query
	Variants []variant
	// Unsupported names the competing engines that cannot run the suite.
	Unsupported []string
	// Inexact names the competing engines whose results may differ from DuckDB's. Such differences
	// are reported but do not fail the run.
	Inexact []string
	// RoundedQuotients names the queries that round a decimal quotient, which DuckDB computes in floating point.
	RoundedQuotients []string
	// Remark optionally returns an extra line for the report.
	Remark func(*Result) string
}

// variant is a second measurement of Alluvium under other settings.
type variant struct {
	Name     string
	Settings [][2]string
	// If Config is set, the variant starts a new process and loads the suite's single table with
	// this table config. Otherwise the variant reuses the main process.
	Config []byte
	// Queries selects queries by name; nil means all.
	Queries func(name string) bool
}

const statementTimeout = "'60s'"

// plainSettings disable the features that return results without scanning rows.
var plainSettings = [][2]string{{"star_tree", "off"}, {"result_cache", "off"}}

// runSuite measures a suite and writes its report. It then returns an error if queries failed or
// results differed.
func runSuite(ctx context.Context, w io.Writer, s *suite, o *Options) error {
	r, err := measureSuite(ctx, s, o)
	if err != nil {
		return err
	}
	if err := writeSuite(w, s, r, o); err != nil {
		return err
	}
	return r.Err()
}

// measureSuite loads a suite's tables into each engine, compares the query results and times the
// queries. Failed queries and differing results are recorded in the result, not returned.
func measureSuite(ctx context.Context, s *suite, o *Options) (*Result, error) {
	r := runner{suite: s, opts: o, result: &Result{Name: s.Name, Title: s.Title, Machine: report.Machine()}}
	defer r.close()
	for _, q := range s.Queries {
		r.result.Queries = append(r.result.Queries, q.Name)
	}
	for _, step := range []func(context.Context) error{r.open, r.reuse, r.startPeers, r.load, r.check, r.measure, r.variants} {
		if err := step(ctx); err != nil {
			return nil, err
		}
	}
	return r.result, r.save()
}

// runner holds the engines, datasets and results while a suite is measured.
type runner struct {
	suite   *suite
	opts    *Options
	result  *Result
	data    []*dataset
	self    *alluvium
	engines []engine
	// reused holds the measurements of the competing engines from an earlier run.
	reused []EngineResult
	// answers holds Alluvium's results by query name.
	answers map[string]answer.Rows
	// recorded holds DuckDB's results, for Options.Answers.
	recorded map[string]answer.Rows
}

func (r *runner) close() {
	for _, e := range r.engines {
		e.close()
	}
}

func (r *runner) open(ctx context.Context) (err error) {
	for _, t := range r.suite.Tables {
		d, err := openDataset(r.opts.Cache, t, cmp.Or(t.Rows, r.opts.Rows))
		if err != nil {
			return err
		}
		r.data = append(r.data, d)
	}
	r.data = append(r.data, r.suite.Made...)
	for _, d := range r.data {
		r.result.Source += d.Bytes
		r.result.Rows += d.Rows
	}
	if r.self, err = startAlluvium(ctx); err != nil {
		return err
	}
	r.engines = append(r.engines, r.self)
	return r.self.set(ctx, "statement_timeout", statementTimeout)
}

func (r *runner) path() string {
	return filepath.Join(r.opts.Cache, "results", fmt.Sprintf("%s-%d.json", r.suite.Name, r.result.Rows))
}

// reuse loads the last measurements of the competing engines if ReusePeers is set.
func (r *runner) reuse(context.Context) error {
	if !r.opts.ReusePeers {
		return nil
	}
	raw, err := os.ReadFile(r.path())
	if err != nil {
		return fmt.Errorf("--reuse-peers: %w", err)
	}
	var last Result
	if err := json.Unmarshal(raw, &last); err != nil {
		return fmt.Errorf("--reuse-peers: %s: %w", r.path(), err)
	}
	for _, e := range last.Engines {
		if e.Name != r.self.name() {
			r.reused = append(r.reused, e)
		}
	}
	r.result.Note("The other engines' times are from an earlier run; results were not compared.")
	return nil
}

// save stores the measurements for --reuse-peers.
func (r *runner) save() error {
	if len(r.result.Engines) < 2 {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(r.path()), 0o755); err != nil {
		return err
	}
	raw, err := json.MarshalIndent(r.result, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(r.path(), raw, 0o644)
}

// startPeers starts the selected competing engines, and skips any that are not installed.
func (r *runner) startPeers(ctx context.Context) error {
	if r.opts.ReusePeers {
		return nil
	}
	for _, kind := range peerKinds {
		if !wanted(r.opts.Only, kind.name) || slices.Contains(r.suite.Unsupported, kind.name) {
			continue
		}
		p, err := startPeer(ctx, kind, r.opts)
		if errors.Is(err, errNotInstalled) {
			r.result.Note("%s was not measured: %v.", kind.name, err)
			continue
		}
		if err != nil {
			return err
		}
		r.engines = append(r.engines, p)
	}
	return nil
}

func wanted(only []string, name string) bool {
	for _, o := range only {
		if strings.EqualFold(o, name) {
			return true
		}
	}
	return len(only) == 0
}

// load loads the tables into one engine after the other.
func (r *runner) load(ctx context.Context) error {
	for _, e := range r.engines {
		var ls LoadStats
		for _, d := range r.data {
			one, err := e.load(ctx, d)
			if err != nil {
				return fmt.Errorf("loading %s into %s: %w", d.Schema.Name, e.name(), err)
			}
			ls.Add(one)
		}
		r.result.Engines = append(r.result.Engines, EngineResult{Name: e.name(), Load: ls, Blocks: map[string]Measurement{}})
	}
	_, notes := r.self.disableShortcuts(ctx)
	r.result.Notes = append(r.result.Notes, notes...)
	return nil
}

// check compares every engine's results with DuckDB's.
func (r *runner) check(ctx context.Context) error {
	r.answers, r.recorded = map[string]answer.Rows{}, map[string]answer.Rows{}
	for i := range r.suite.Queries {
		q := &r.suite.Queries[i]
		answers := map[string]answer.Rows{}
		for _, e := range r.engines {
			rows, err := e.rows(ctx, q)
			if err != nil {
				if ctx.Err() != nil {
					return ctx.Err()
				}
				r.fail(e.name(), q, "fails: %v", err)
				continue
			}
			answers[e.name()] = rows
		}
		if own, ok := answers[r.self.name()]; ok {
			r.answers[q.Name] = own
		}
		r.compare(q, answers)
	}
	if r.opts.Answers != "" {
		return r.record()
	}
	if r.result.Checked == 0 && !r.opts.ReusePeers {
		r.result.Note("Results were not compared, because DuckDB did not run.")
	}
	return nil
}

// record saves DuckDB's query results as golden data (see Options.Answers).
func (r *runner) record() error {
	doc, err := answer.Format(r.recorded)
	if err != nil {
		return err
	}
	return os.WriteFile(r.opts.Answers, doc, 0o644)
}

func (r *runner) compare(q *query, answers map[string]answer.Rows) {
	want, ok := answers[peerKinds[0].name]
	if !ok {
		return
	}
	r.recorded[q.Name] = want
	for name, rows := range answers {
		if name == peerKinds[0].name {
			continue
		}
		r.result.Checked++
		same := answer.SameRounded
		switch {
		case slices.Contains(r.suite.RoundedQuotients, q.Name):
			same = answer.SameExceptTies
		case name == r.self.name():
			same = answer.Same
		}
		if err := same(rows, want); err != nil {
			r.result.Failures = append(r.result.Failures, Failure{
				Engine: name, Query: q.Name, Text: fmt.Sprintf("differs from %s: %v", peerKinds[0].name, err),
				Expected: slices.Contains(r.suite.Inexact, name),
			})
		}
	}
}

func (r *runner) fail(engine string, q *query, format string, args ...any) {
	r.result.Failures = append(r.result.Failures, Failure{Engine: engine, Query: q.Name, Text: fmt.Sprintf(format, args...)})
}

// failed reports whether an engine cannot run a query.
func (r *runner) failed(engine, query string) bool {
	for _, f := range r.result.Failures {
		if f.Engine == engine && f.Query == query && strings.HasPrefix(f.Text, "fails") {
			return true
		}
	}
	return false
}

// measure times all queries. It interleaves the engines so that noise affects them equally.
func (r *runner) measure(ctx context.Context) error {
	for range r.opts.Rounds {
		for i := range r.suite.Queries {
			for k, e := range r.engines {
				if err := r.measureQuery(ctx, e, &r.suite.Queries[i], r.result.Engines[k].Blocks); err != nil {
					return err
				}
			}
		}
	}
	r.result.Engines = append(r.result.Engines, r.reused...)
	return nil
}

func (r *runner) measureQuery(ctx context.Context, e engine, q *query, into map[string]Measurement) error {
	if r.failed(e.name(), q.Name) {
		return nil
	}
	meas, err := measure(ctx, e, q, r.opts.Runs, r.opts.Budget)
	if err != nil {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		r.fail(e.name(), q, "fails: %v", err)
		return nil
	}
	sum := into[q.Name]
	sum.Add(meas)
	into[q.Name] = sum
	return nil
}

// variants measures Alluvium with other settings. A variant that fails is reported as a note.
func (r *runner) variants(ctx context.Context) error {
	for i := range r.suite.Variants {
		v := &r.suite.Variants[i]
		if err := r.variant(ctx, v); err != nil {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			r.result.Note("%s was not measured: %v.", v.Name, err)
		}
	}
	return nil
}

func (r *runner) variant(ctx context.Context, v *variant) error {
	out := EngineResult{Name: v.Name, Blocks: map[string]Measurement{}}
	self := r.self
	if v.Config != nil {
		var err error
		if self, err = startAlluvium(ctx); err != nil {
			return err
		}
		defer self.close()
		if out.Load, err = self.loadDataset(ctx, r.data[0], v.Config); err != nil {
			return err
		}
		self.disableShortcuts(ctx)
	}
	for _, kv := range v.Settings {
		if err := self.set(ctx, kv[0], kv[1]); err != nil {
			return err
		}
	}
	for range r.opts.Rounds {
		for i := range r.suite.Queries {
			q := &r.suite.Queries[i]
			if v.Queries != nil && !v.Queries(q.Name) {
				continue
			}
			if err := r.checkSameResult(ctx, self, q); err != nil {
				return err
			}
			if err := r.measureQuery(ctx, self, q, out.Blocks); err != nil {
				return err
			}
		}
	}
	r.result.Variants = append(r.result.Variants, out)
	return nil
}

// checkSameResult checks that a query returns the same rows under an alternative configuration as in the
// main measurement.
func (r *runner) checkSameResult(ctx context.Context, self *alluvium, q *query) error {
	if r.failed(self.name(), q.Name) {
		return nil
	}
	want, ok := r.answers[q.Name]
	if !ok {
		return nil
	}
	got, err := self.rows(ctx, q)
	if err != nil {
		return err
	}
	r.result.Checked++
	if err := answer.Same(got, want); err != nil {
		r.fail(self.name(), q, "differs from its result with other settings: %v", err)
	}
	return nil
}
