package bench

import (
	"bytes"
	"fmt"
	"math"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/report"
)

// jsonRun holds the results of one engine and table.
type jsonRun struct {
	Name string
	// Seconds is the load time, MergeSeconds the time of a merge after it, and Bytes the final size.
	Seconds, MergeSeconds float64
	Bytes                 int64
	Segments              string
	Millis                []float64     // time of each query in jsonQueries, followed by wholeDocuments
	Answers               []answer.Rows // result of each query in jsonQueries
}

// compareJSONRuns returns an error if any run's query results differ from the first run's.
func compareJSONRuns(runs []*jsonRun) error {
	for _, r := range runs[1:] {
		for i, q := range jsonQueries {
			if err := answer.Same(runs[0].Answers[i], r.Answers[i]); err != nil {
				return fmt.Errorf("query %q differs between %q and %q: %w", q.Name, runs[0].Name, r.Name, err)
			}
		}
	}
	return nil
}

// geometricMean returns the mean time of jsonQueries in milliseconds.
func (r *jsonRun) geometricMean() float64 {
	sum := 0.0
	for i := range jsonQueries {
		sum += math.Log(r.Millis[i])
	}
	return math.Exp(sum / float64(len(jsonQueries)))
}

// formatJSONRuns returns the results as Markdown. cpu is true if the query times are CPU times.
func formatJSONRuns(runs []*jsonRun, documents int, cpu bool) []byte {
	var out bytes.Buffer
	row := func(title string, cell func(*jsonRun) string) {
		fmt.Fprintf(&out, "| %s |", title)
		for _, r := range runs {
			fmt.Fprintf(&out, " %s |", cell(r))
		}
		out.WriteByte('\n')
	}
	numbers := func(title string, value func(*jsonRun) float64) {
		row(title, func(r *jsonRun) string { return report.Number(value(r), value(r) > 0) })
	}
	unit := "median latencies"
	if cpu {
		unit = "CPU times"
	}
	fmt.Fprintf(&out, "%s. %s documents. Query times are %s in milliseconds.\n\n", report.Machine(), report.WithCommas(float64(documents)), unit)
	row("", func(r *jsonRun) string { return r.Name })
	row("---", func(*jsonRun) string { return "--:" })
	for i, q := range jsonQueries {
		numbers(q.Name, func(r *jsonRun) float64 { return r.Millis[i] })
	}
	numbers("**geometric mean**", (*jsonRun).geometricMean)
	last := runs[len(runs)-1]
	numbers("mean relative to "+last.Name, func(r *jsonRun) float64 { return r.geometricMean() / last.geometricMean() })
	numbers(wholeDocuments.Name, func(r *jsonRun) float64 { return r.Millis[len(jsonQueries)] })
	numbers("load, s", func(r *jsonRun) float64 { return r.Seconds })
	numbers("merge after the load, s", func(r *jsonRun) float64 { return r.MergeSeconds })
	numbers("size, MB", func(r *jsonRun) float64 { return float64(r.Bytes) / 1e6 })
	row("sealed + consuming segments", func(r *jsonRun) string { return r.Segments })
	return out.Bytes()
}
