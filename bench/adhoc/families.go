package adhoc

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/bench"
	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/proc"
	"github.com/alluviumdb/alluvium/bench/report"
)

// queryRuns holds one engine's measurements of a query template. An instance of a template is the
// query with one choice of constants.
type queryRuns struct {
	// First is the time of the query with its first set of constants, and Fresh is the median time
	// with later, previously unseen constants. Fresh equals First if the query has no constants to
	// vary. Repeated is the time of the third execution with the last set of constants.
	First, Fresh, Repeated bench.Timing
	// Error is set if the query failed, and Difference if its result differs from DuckDB's.
	Error, Difference string
	rows              answer.Rows
}

// queryResult holds each engine's measurements of a query template. SQL is the last query generated
// from the template.
type queryResult struct {
	Name, SQL string
	Engines   []queryRuns
}

type familyResult struct {
	Name string
	*bench.Testbed
	// Memory is each engine's memory use after the queries. The peak excludes the load.
	Memory  []proc.MemoryUsage
	Queries []queryResult
}

// Families measures the hand-written queries of the selected families, which can include "tpcds",
// and writes a Markdown report. It then returns an error if a query failed in Alluvium or DuckDB, or
// if their results differed.
func Families(ctx context.Context, w io.Writer, o Options) error {
	var results []*familyResult
	var failed error
	for _, name := range o.familyNames() {
		r, err := measureFamily(ctx, name, &o)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := report.WriteAll(w, r.markdown(&o)); err != nil {
			return err
		}
		results = append(results, r)
		if slices.ContainsFunc(r.Queries, queryResult.failed) {
			failed = errFailed
		}
	}
	if err := o.writeJSON(results); err != nil {
		return err
	}
	return failed
}

func openTemplates(ctx context.Context, name string, o *Options) (*bench.Testbed, []template, error) {
	if name != "tpcds" {
		t, family, err := o.openFamily(ctx, name)
		if err != nil {
			return nil, nil, err
		}
		return t, family.Templates(), nil
	}
	t, queries, err := bench.OpenTPCDS(ctx, o.Maker, o.Options)
	var templates []template
	for _, name := range slices.Sorted(maps.Keys(queries)) {
		templates = append(templates, template{Name: name, SQL: queries[name]})
	}
	return t, templates, err
}

func measureFamily(ctx context.Context, name string, o *Options) (*familyResult, error) {
	t, templates, err := openTemplates(ctx, name, o)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	if err := prepare(ctx, t); err != nil {
		return nil, err
	}
	for _, e := range t.Engines {
		proc.StartMeter(e.PID()).Stop() // resets the peak RSS, so that it excludes the load
	}
	r := &familyResult{Name: name, Testbed: t}
	for _, template := range templates {
		if o.Match.MatchString(template.Name) {
			r.Queries = append(r.Queries, measureTemplate(ctx, t, template, o))
		}
	}
	for _, e := range t.Engines {
		r.Memory = append(r.Memory, proc.Memory(e.PID()))
	}
	return r, ctx.Err()
}

func measureTemplate(ctx context.Context, t *bench.Testbed, template template, o *Options) queryResult {
	instances := template.Instances(o.Seed, 1+max(o.Runs, 0))
	q := queryResult{Name: template.Name, SQL: instances[len(instances)-1]}
	for _, e := range t.Engines {
		runs, err := runInstances(ctx, e, instances)
		if err != nil {
			runs.Error, _, _ = strings.Cut(err.Error(), "\n")
		}
		q.Engines = append(q.Engines, runs)
	}
	for i := range q.Engines {
		got, want, same := &q.Engines[i], &q.Engines[reference], answer.SameRounded
		if i == self {
			same = answer.Same
		}
		if err := same(got.rows, want.rows); err != nil && got.Error == "" && want.Error == "" {
			got.Difference = "differs from DuckDB: " + err.Error()
		}
	}
	return q
}

func runInstances(ctx context.Context, e bench.LoadedEngine, instances []string) (r queryRuns, err error) {
	timings := make([]bench.Timing, len(instances))
	for i, sql := range instances {
		if timings[i], err = e.Time(ctx, sql); err != nil {
			return r, err
		}
	}
	last := len(instances) - 1
	r.First, r.Fresh = timings[0], median(timings[min(1, last):])
	if r.rows, err = fetch(ctx, e, instances[last]); err != nil {
		return r, err
	}
	r.Repeated, err = e.Time(ctx, instances[last])
	return r, err
}

func (q queryResult) failed() bool {
	return q.Engines[self].Error != "" || q.Engines[self].Difference != "" || q.Engines[reference].Error != ""
}

// metrics lists the figures by which the report compares the engines.
var metrics = []struct {
	name   string
	millis func(queryRuns) float64
}{
	{"First", func(r queryRuns) float64 { return r.First.Wall }},
	{"New constants", func(r queryRuns) float64 { return r.Fresh.Wall }},
	{"Repeated", func(r queryRuns) float64 { return r.Repeated.Wall }},
	{"CPU, new constants", func(r queryRuns) float64 { return r.Fresh.CPU }},
}

// compare compares Alluvium with the fastest competing engine that can run the query.
func (q queryResult) compare(millis func(queryRuns) float64) comparison {
	c := comparison{Own: millis(q.Engines[self]), Peer: math.Inf(1)}
	for _, peer := range q.Engines[reference:] {
		if peer.Error == "" {
			c.Peer = min(c.Peer, millis(peer))
		}
	}
	return c
}

func (r *familyResult) markdown(o *Options) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "## %s\n\n%s rows, scale %g, seed %d. %s.\n\n", r.Name, report.WithCommas(float64(r.Rows)), o.Scale, o.Seed, report.Machine())
	b.WriteString("| Engine | Load, s | Load CPU, s | Size, MiB | Resident, MiB | Peak resident, MiB |\n|---|--:|--:|--:|--:|--:|\n")
	for i, e := range r.Engines {
		fmt.Fprintf(&b, "| %s | %.1f | %.1f | %d | %d | %d |\n",
			e.Name, e.LoadSeconds, e.LoadCPUSeconds, e.StoredBytes>>20, r.Memory[i].Now>>20, r.Memory[i].Peak>>20)
	}
	b.WriteString("\nTimes are in milliseconds: Alluvium / the fastest other engine. " +
		"For a query with fixed constants, only the first run counts as new.\n\n| Query |")
	for _, m := range metrics {
		fmt.Fprintf(&b, " %s |", m.name)
	}
	b.WriteString("\n|---|" + strings.Repeat("--:|", len(metrics)))
	columns := make([][]comparison, len(metrics))
	for _, q := range slices.DeleteFunc(slices.Clone(r.Queries), queryResult.failed) {
		fmt.Fprintf(&b, "\n| %s |", q.Name)
		for i, m := range metrics {
			c := q.compare(m.millis)
			columns[i] = append(columns[i], c)
			fmt.Fprintf(&b, " %.1f / %.1f = %.2f× |", c.Own, c.Peer, c.ratio())
		}
	}
	b.WriteString("\n\n")
	for i, m := range metrics {
		fmt.Fprintf(&b, "- %s: %s.\n", m.name, summarize(columns[i]))
	}
	for _, q := range r.Queries {
		for i, runs := range q.Engines {
			if problem := runs.Error + runs.Difference; problem != "" {
				fmt.Fprintf(&b, "- %s in %s: %s\n", q.Name, r.Engines[i].Name, problem)
			}
		}
	}
	for _, note := range r.Notes {
		fmt.Fprintf(&b, "- %s\n", note)
	}
	return append(b.Bytes(), '\n')
}
