package report

import (
	"bytes"
	"fmt"
	"html"
	"math"
)

// Chart is a horizontal bar chart of time ratios on a logarithmic scale. Bars start at a ratio of
// 1 and point right where Alluvium is faster.
type Chart struct {
	Title, Subtitle string
	// Series names the bars of each group, from top to bottom.
	Series []string
	Groups []ChartGroup
}

// ChartGroup holds the bars of one workload.
type ChartGroup struct {
	Label string
	// Ratios holds, for each competing engine in Chart.Series, Alluvium's time divided by that
	// engine's time. A missing entry has no bar.
	Ratios map[string]float64
}

// The layout of a chart, in pixels. Bars lie between barsLeft and barsRight, and their value
// labels extend beyond that.
const (
	chartWidth, chartTop = 760, 66
	seriesRight          = 270
	barsLeft, barsRight  = 360, 665
	barPitch, groupGap   = 15, 12
)

// chartStyle paints its own background, so the chart stays readable when the theme of the
// surrounding page differs from the color scheme of the system.
const chartStyle = `<style>
rect.page { fill: #ffffff } text { fill: #1f2328 } line { stroke: #d1d9e0 }
.faster { fill: #2f81f7 } .slower { fill: #e16f24 }
@media (prefers-color-scheme: dark) {
  rect.page { fill: #0d1117 } text { fill: #e6edf3 } line { stroke: #3d444d }
}
</style>
`

// scale returns a function from a ratio to its x coordinate. The scale includes at least a factor
// of 2 in each direction.
func (c *Chart) scale() func(ratio float64) float64 {
	lowest, highest := 0.5, 2.0
	for _, g := range c.Groups {
		for _, ratio := range g.Ratios {
			lowest, highest = min(lowest, ratio), max(highest, ratio)
		}
	}
	return func(ratio float64) float64 {
		return barsLeft + (barsRight-barsLeft)*math.Log(highest/ratio)/math.Log(highest/lowest)
	}
}

// SVG renders the chart.
func (c *Chart) SVG() []byte {
	var body bytes.Buffer
	x, y := c.scale(), chartTop
	for _, g := range c.Groups {
		if len(g.Ratios) == 0 {
			continue
		}
		fmt.Fprintf(&body, `<line x1="16" x2="%d" y1="%d" y2="%[2]d"/>`+"\n", chartWidth-16, y-groupGap/2)
		fmt.Fprintf(&body, `<text x="16" y="%d" font-weight="bold">%s</text>`+"\n", y+11, html.EscapeString(g.Label))
		for _, name := range c.Series {
			if ratio, ok := g.Ratios[name]; ok {
				drawBar(&body, name, ratio, x, y)
				y += barPitch
			}
		}
		y += groupGap
	}

	var b bytes.Buffer
	fmt.Fprintf(&b,
		`<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" viewBox="0 0 %[1]d %[2]d" font-family="Helvetica, Arial, sans-serif" font-size="12">`+
			"\n", chartWidth, y)
	b.WriteString(chartStyle)
	b.WriteString(`<rect class="page" width="100%" height="100%" rx="6"/>` + "\n")
	fmt.Fprintf(&b, `<text x="16" y="26" font-size="16" font-weight="bold">%s</text>`+"\n", html.EscapeString(c.Title))
	fmt.Fprintf(&b, `<text x="16" y="46">%s</text>`+"\n", html.EscapeString(c.Subtitle))
	fmt.Fprintf(&b, `<line x1="%.1f" x2="%.1[1]f" y1="%[2]d" y2="%[3]d"/>`+"\n", x(1), chartTop-groupGap/2, y-groupGap/2)
	b.Write(body.Bytes())
	b.WriteString("</svg>\n")
	return b.Bytes()
}

// drawBar draws one bar with its top at y, the name of the series and the value.
func drawBar(b *bytes.Buffer, series string, ratio float64, x func(float64) float64, y int) {
	class, factor, anchor, labelX := "faster", 1/ratio, "start", x(ratio)+5
	if ratio > 1 {
		class, factor, anchor, labelX = "slower", ratio, "end", x(ratio)-5
	}
	fmt.Fprintf(b, `<text x="%d" y="%d" text-anchor="end">vs. %s</text>`, seriesRight, y+11, html.EscapeString(series))
	fmt.Fprintf(b, `<rect class="%s" x="%.1f" y="%d" width="%.1f" height="%d"/>`,
		class, min(x(1), x(ratio)), y+1, math.Abs(x(ratio)-x(1)), barPitch-3)
	fmt.Fprintf(b, `<text x="%.1f" y="%d" text-anchor="%s">%.1f× %s</text>`+"\n", labelX, y+11, anchor, factor, class)
}
