package bench

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/report"
)

// writePinotReport writes the figures and the query times of both systems. It then returns
// errFailed if their query results differ.
func writePinotReport(w io.Writer, ours, pinot *contender) error {
	var b, table bytes.Buffer
	writeHeader(&b, "Measurement", "Alluvium", "Pinot", "Ratio")
	for i, f := range ours.figures {
		theirs := pinot.figures[i].value
		ratio := f.value / theirs
		if f.rate {
			ratio = 1 / ratio
		}
		writeRow(&b, f.label, formatFigure(f.value), formatFigure(theirs), formatRatio(ratio, f.value > 0 && theirs > 0))
	}
	writeHeader(&table, "Query", "Alluvium ms", "Pinot ms", "Ratio", "With star-trees: Alluvium ms", "Pinot ms", "Ratio")
	var differences []string
	var lost [2]int
	for i, q := range ours.queries {
		row := []string{q.Name}
		for mode, name := range starTreeModes {
			got, want := ours.results[mode][i], pinot.results[mode][i]
			if err := answer.Same(got.rows, want.rows); err != nil {
				differences = append(differences, fmt.Sprintf("- %s %s: `%s`\n", q.Name, name, abbreviate(err.Error())))
			}
			c := comparison{ours: report.Median(got.Millis), theirs: report.Median(want.Millis)}
			if c.ratio() > 1 {
				lost[mode]++
			}
			row = append(row, report.Number(c.ours, true), report.Number(c.theirs, true), formatRatio(c.ratio(), true))
		}
		writeRow(&table, row...)
	}
	compared := len(starTreeModes) * len(ours.queries)
	fmt.Fprintf(&b, "\nPinot wins %d of %d queries without star-trees, and %d with them. On the imported table, %d of %d results equal Pinot's.\n",
		lost[0], len(ours.queries), lost[1], compared-len(differences), compared)
	if len(differences) > 0 {
		fmt.Fprint(&b, "\n", strings.Join(differences, ""))
	}
	fmt.Fprintf(&b, "\n<details markdown=\"1\">\n<summary>Each query</summary>\n\n%s\n</details>\n", table.Bytes())
	if err := report.WriteAll(w, b.Bytes()); err != nil || len(differences) == 0 {
		return err
	}
	return fmt.Errorf("pinot: %w (%d)", errFailed, len(differences))
}

func formatFigure(v float64) string {
	if v >= 100 {
		return report.WithCommas(v)
	}
	return report.Number(v, v > 0)
}
