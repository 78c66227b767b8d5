package bench

import (
	"bytes"
	"fmt"
	"io"
	"math"
	"slices"

	"github.com/alluviumdb/alluvium/bench/report"
)

// writeSuite prints the full report of one suite as Markdown.
func writeSuite(w io.Writer, s *suite, r *Result, o *Options) error {
	var b bytes.Buffer
	t := table{suite: s, result: r}
	fmt.Fprintf(&b, "%s\n\n", t.preamble(o))
	t.queries(&b)
	t.variants(&b)
	t.loads(&b)
	t.remarks(&b)
	return report.WriteAll(w, b.Bytes())
}

// table formats the tables of a report.
type table struct {
	suite  *suite
	result *Result
}

func (t *table) preamble(o *Options) string {
	text := fmt.Sprintf("%s. %d rows; %d × %d warm runs of each query, interleaved with those of the other engines.",
		t.result.Machine, t.result.Rows, o.Rounds, o.Runs)
	if t.result.Checked > 0 {
		text += fmt.Sprintf(" %d results were compared with DuckDB's, row by row.", t.result.Checked)
	}
	return text
}

// queries writes one line per query with all engines.
func (t *table) queries(w io.Writer) {
	self := t.result.Engine(engineAlluvium)
	fmt.Fprint(w, "| query | Alluvium ms | p99 | CPU ms | anon MB |")
	rule := "|---|---|---|---|---|"
	peers := t.result.Peers()
	for _, p := range peers {
		fmt.Fprintf(w, " %s |", p.Name)
		rule += "---|"
	}
	fmt.Fprintf(w, " best peer | ratio | CPU ratio¹ |\n%s---|---|---|\n", rule)
	means := make([]report.Geomean, len(peers)+4)
	for _, q := range t.suite.Queries {
		ours, ok := medianMillis(self, q.Name)
		fmt.Fprintf(w, "| %s | %s |%s", q.Name, report.Number(ours, ok), details(self, q.Name))
		best := math.Inf(1)
		for i, p := range peers {
			v, ok := medianMillis(p, q.Name)
			fmt.Fprintf(w, " %s |", report.Number(v, ok))
			if ok {
				best = min(best, v)
				means[i].Add(v)
			}
		}
		known := !math.IsInf(best, 1)
		cpu, measured := t.cpuRatio(q.Name)
		fmt.Fprintf(w, " %s | %s | %s |\n", report.Number(best, known), report.Number(ours/best, ok && known), report.Number(cpu, measured))
		if measured {
			means[len(peers)+3].Add(cpu)
		}
		if ok {
			means[len(peers)].Add(ours)
		}
		if known && ok {
			means[len(peers)+1].Add(best)
			means[len(peers)+2].Add(ours / best)
		}
	}
	t.geomeans(w, means)
}

// geomeans writes the last table row, which has the geometric means. means holds one entry per
// competing engine, followed by Alluvium's time, the best competitor's time, the time ratio and the
// CPU time ratio.
func (t *table) geomeans(w io.Writer, means []report.Geomean) {
	n := len(means) - 4
	fmt.Fprintf(w, "| **geometric mean** | **%s** | | | |", report.Number(means[n].Value(), means[n].N > 0))
	for _, m := range means[:n] {
		fmt.Fprintf(w, " %s |", report.Number(m.Value(), m.N > 0))
	}
	fmt.Fprintf(w, " %s | **%s** | %s |\n", report.Number(means[n+1].Value(), means[n+1].N > 0), report.Number(means[n+2].Value(), means[n+2].N > 0),
		report.Number(means[n+3].Value(), means[n+3].N > 0))
}

// cpuRatio returns Alluvium's CPU time for a query relative to the lowest CPU time of any competing
// engine.
func (t *table) cpuRatio(query string) (float64, bool) {
	least := math.Inf(1)
	var ours float64
	for i := range t.result.Engines {
		e := &t.result.Engines[i]
		switch meas := e.Blocks[query]; {
		case e.Name == engineAlluvium:
			ours = meas.CPUMillis
		case meas.CPUMillis > 0:
			least = min(least, meas.CPUMillis)
		}
	}
	return ours / least, ours > 0 && !math.IsInf(least, 1)
}

// details formats the table cells for one query's p99 latency, CPU time and memory use.
func details(e *EngineResult, query string) string {
	meas, ok := e.Blocks[query]
	if !ok {
		return " – | – | – |"
	}
	return fmt.Sprintf(" %.2f | %.2f | %d |", report.P99(meas.Millis), meas.CPUMillis, meas.AnonBytes>>20)
}

// variants writes one table for each alternative Alluvium configuration that was measured.
func (t *table) variants(w io.Writer) {
	for i := range t.result.Variants {
		v := &t.result.Variants[i]
		fmt.Fprintf(w, "\n%s:\n\n| query | ms | p99 | CPU ms | anon MB |\n|---|---|---|---|---|\n", v.Name)
		var mean report.Geomean
		for _, q := range t.suite.Queries {
			if m, ok := medianMillis(v, q.Name); ok {
				fmt.Fprintf(w, "| %s | %s |%s\n", q.Name, report.Number(m, ok), details(v, q.Name))
				mean.Add(m)
			}
		}
		fmt.Fprintf(w, "| **geometric mean** | **%s** | | | |\n", report.Number(mean.Value(), mean.N > 0))
	}
}

// loads writes the table of load statistics.
func (t *table) loads(w io.Writer) {
	fmt.Fprintf(w, "\n| | load s | rows/s | CPU s | rows per CPU-second | merge s | CPU s | on disk MB | peak MB loading | peak MB in a query |\n"+
		"|---|---|---|---|---|---|---|---|---|---|\n")
	for _, e := range append(slices.Clone(t.result.Engines), t.result.Variants...) {
		l := e.Load
		if l.Seconds == 0 {
			continue
		}
		name := e.Name
		if l.Version != "" {
			name += " " + l.Version
		}
		var peak int64
		for _, meas := range e.Blocks {
			peak = max(peak, meas.PeakBytes)
		}
		fmt.Fprintf(w, "| %s | %.1f | %.0f | %.1f | %s | %.1f | %.1f | %d | %d | %d |\n", name, l.Seconds, float64(t.result.Rows)/l.Seconds,
			l.CPUSeconds, perCPUSecond(t.result.Rows, l.CPUSeconds), l.MergeSeconds, l.MergeCPUSeconds, l.Bytes>>20, l.PeakBytes>>20, peak>>20)
	}
	fmt.Fprintf(w, "| Parquet files | | | | | | | %d | | |\n", t.result.Source>>20)
}

// perCPUSecond formats the rows per CPU second, or a dash if CPU time was not measured.
func perCPUSecond(rows int, seconds float64) string {
	if seconds == 0 {
		return "–"
	}
	return fmt.Sprintf("%.0f", float64(rows)/seconds)
}

// remarks writes failures and notes.
func (t *table) remarks(w io.Writer) {
	if len(t.result.Failures) > 0 {
		fmt.Fprintf(w, "\nFailures:\n\n")
	}
	for _, f := range t.result.Failures {
		fmt.Fprintf(w, "- %s, %s %s\n", f.Query, f.Engine, f.Text)
	}
	if len(t.result.Peers()) > 0 {
		fmt.Fprintf(w, "\n¹ CPU time relative to the peer that uses the least. Other load on the machine barely affects it.\n")
	}
	if t.suite.Remark != nil {
		if text := t.suite.Remark(t.result); text != "" {
			fmt.Fprintf(w, "\n%s\n", text)
		}
	}
	for _, n := range t.result.Notes {
		fmt.Fprintf(w, "\n%s\n", n)
	}
}
