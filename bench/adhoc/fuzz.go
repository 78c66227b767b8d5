package adhoc

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/alluviumdb/alluvium/bench"
	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/report"
)

// finding is the outcome of one random query template. SQL is the concrete query that was timed or
// that failed.
type finding struct {
	Name, SQL string
	CPU       comparison
	Error     string `json:",omitempty"`
}

func worstFirst(a, b finding) int { return cmp.Compare(b.CPU.ratio(), a.CPU.ratio()) }

// Fuzz runs random queries on Alluvium and DuckDB, and writes a Markdown report that ranks them by
// the ratio of CPU time. It then returns an error if a query failed or the results differed.
func Fuzz(ctx context.Context, w io.Writer, o Options) error {
	o.Only = []string{"duckdb"}
	var findings []finding
	names := o.familyNames()
	for i, name := range names {
		found, err := fuzzFamily(ctx, name, (o.Queries+i)/len(names), &o)
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		findings = append(findings, found...)
	}
	slices.SortStableFunc(findings, worstFirst)
	if err := cmp.Or(report.WriteAll(w, formatFindings(findings, &o)), o.writeJSON(findings)); err != nil {
		return err
	}
	if slices.ContainsFunc(findings, func(f finding) bool { return f.Error != "" }) {
		return errFailed
	}
	return nil
}

func fuzzFamily(ctx context.Context, name string, queries int, o *Options) (out []finding, err error) {
	t, family, err := o.openFamily(ctx, name)
	if err != nil {
		return nil, err
	}
	defer t.Close()
	if err := prepare(ctx, t); err != nil {
		return nil, err
	}
	for i := range queries {
		if template := family.RandomTemplate(o.Seed, i); o.Match.MatchString(template.Name) {
			out = append(out, fuzzTemplate(ctx, t, template, o.Seed))
		}
	}
	return out, ctx.Err()
}

// fuzzTemplate runs a query template once to compare the engines' results, and again with different
// constants to time it. A single timing is noisy, so if the query looks like a borderline outlier,
// fuzzTemplate times two more sets of constants and returns the median.
func fuzzTemplate(ctx context.Context, t *bench.Testbed, template template, seed uint64) finding {
	instances := template.Instances(seed, 4)
	var timed []finding
	check := func(sql string) error {
		got, ownErr := fetch(ctx, t.Engines[self], sql)
		want, peerErr := fetch(ctx, t.Engines[reference], sql)
		return cmp.Or(ownErr, peerErr, answer.Same(got, want))
	}
	if err := check(instances[0]); err != nil {
		return finding{Name: template.Name, SQL: instances[0], Error: err.Error()}
	}
	for _, sql := range instances[1:] {
		own, ownErr := t.Engines[self].Time(ctx, sql)
		peer, peerErr := t.Engines[reference].Time(ctx, sql)
		if err := cmp.Or(ownErr, peerErr); err != nil {
			return finding{Name: template.Name, SQL: sql, Error: err.Error()}
		}
		timed = append(timed, finding{Name: template.Name, SQL: sql, CPU: comparison{own.CPU, peer.CPU}})
		const certainMillis = 500
		if first := timed[0].CPU; !first.exceeds(2) || first.Own > certainMillis {
			break
		}
	}
	slices.SortFunc(timed, worstFirst)
	return report.Quantile(timed, 0.5)
}

func formatFindings(findings []finding, o *Options) []byte {
	var details bytes.Buffer
	var all []comparison
	listed := 0
	for _, f := range findings {
		if f.Error != "" {
			fmt.Fprintf(&details, "- **%s failed**: %q\n  `%s`\n", f.Name, f.Error, f.SQL)
			continue
		}
		all = append(all, f.CPU)
		if listed < o.Top && f.CPU.exceeds(1) {
			listed++
			fmt.Fprintf(&details, "- %.1f× %s: %.0f ms, DuckDB %.0f ms\n  `%s`\n", f.CPU.ratio(), f.Name, f.CPU.Own, f.CPU.Peer, f.SQL)
		}
	}
	return fmt.Appendf(nil,
		"## Performance fuzzer\n\nScale %g, seed %d. %s.\n\nCPU time relative to DuckDB: %s. Failed queries or mismatched results: %d.\n\n%s",
		o.Scale, o.Seed, report.Machine(), summarize(all), len(findings)-len(all), &details)
}
