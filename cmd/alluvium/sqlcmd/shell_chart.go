package sqlcmd

import (
	"math"
	"strconv"
	"strings"

	"github.com/mattn/go-runewidth"
)

// maxBars is the largest number of rows for which an automatic chart uses bars instead of columns.
const maxBars = 40

// chart draws a numeric column as horizontal bars or vertical columns. It returns false if there is
// nothing to draw.
func (r *rows) chart(b *strings.Builder, kind string, width int) bool {
	value := -1
	for i, n := range r.numeric {
		if n && (i > 0 || len(r.names) == 1) {
			value = i // chart the last numeric column; earlier ones may be GROUP BY keys
		}
	}
	if value < 0 || len(r.cells) == 0 {
		return false
	}
	numbers := make([]float64, len(r.cells))
	for i, row := range r.cells {
		numbers[i], _ = strconv.ParseFloat(cell(row[value]), 64) // NULL fails to parse and is drawn as 0
		if math.IsInf(numbers[i], 0) || math.IsNaN(numbers[i]) {
			numbers[i] = 0
		}
	}
	if kind == "columns" || kind == "auto" && len(r.cells) > maxBars {
		r.columns(b, value, numbers, width)
	} else {
		r.bars(b, value, numbers, width)
	}
	b.WriteByte('\n')
	return true
}

// label joins the cells of row i, except for the charted column.
func (r *rows) label(i, value int) string {
	var parts []string
	for k, c := range r.cells[i] {
		if k != value {
			parts = append(parts, strings.ReplaceAll(cell(c), "\n", " "))
		}
	}
	return strings.Join(parts, " ")
}

// Block characters that are 0/8 to 8/8 filled: from the left for bars, and from the bottom for
// columns.
var (
	eighths = []rune(" ▏▎▍▌▋▊▉█")
	steps   = []rune(" ▁▂▃▄▅▆▇█")
)

func (r *rows) bars(b *strings.Builder, value int, numbers []float64, width int) {
	labels, text, most := 0, 0, 0.0
	for i, x := range numbers {
		labels = max(labels, runewidth.StringWidth(r.label(i, value)))
		text = max(text, len(cell(r.cells[i][value])))
		most = max(most, math.Abs(x))
	}
	labels = min(labels, max(width/3, 8))
	room := max(width-labels-text-3, 8)
	b.WriteString(strings.Repeat(" ", labels+1) + r.names[value] + "\n")
	for i, x := range numbers {
		label := runewidth.Truncate(r.label(i, value), labels, "…")
		b.WriteString(runewidth.FillRight(label, labels) + " ")
		parts := 0
		if most > 0 {
			parts = int(math.Round(math.Abs(x) / most * float64(room*8)))
		}
		b.WriteString(strings.Repeat("█", parts/8))
		if parts%8 > 0 {
			b.WriteRune(eighths[parts%8])
		}
		b.WriteString(" " + cell(r.cells[i][value]) + "\n")
	}
}

// chartHeight is the height of a column chart in lines.
const chartHeight = 12

// columns draws one column per row. If the rows do not fit, each column shows the mean of adjacent
// rows.
func (r *rows) columns(b *strings.Builder, value int, numbers []float64, width int) {
	const scale = 12 // width of the axis labels
	room := max(min(width-scale-1, len(numbers)), 1)
	means, low, high := make([]float64, room), 0.0, 0.0
	for i := range means {
		from, to := i*len(numbers)/room, max((i+1)*len(numbers)/room, i*len(numbers)/room+1)
		for _, x := range numbers[from:to] {
			means[i] += x / float64(to-from)
		}
		low, high = min(low, means[i]), max(high, means[i])
	}
	span := high - low
	if span == 0 {
		span = 1
	}
	b.WriteString(strings.Repeat(" ", scale) + r.names[value] + "\n")
	for line := chartHeight - 1; line >= 0; line-- {
		mark := ""
		if line%4 == 3 || line == 0 {
			at := low + span*float64(line+1)/chartHeight
			if line == 0 {
				at = low
			}
			mark = strconv.FormatFloat(at, 'g', 4, 64)
		}
		b.WriteString(runewidth.FillLeft(mark, scale-1) + " ")
		for _, x := range means {
			parts := int(math.Round((x-low)/span*chartHeight*8)) - line*8
			b.WriteRune(steps[min(max(parts, 0), 8)])
		}
		b.WriteByte('\n')
	}
	first, last := r.label(0, value), r.label(len(numbers)-1, value)
	gap := max(room-runewidth.StringWidth(first)-runewidth.StringWidth(last), 1)
	b.WriteString(strings.Repeat(" ", scale) + first + strings.Repeat(" ", gap) + last + "\n")
}
