package bench

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/bench/report"
)

// slowestPerSuite is the number of each suite's worst queries that the page lists.
const slowestPerSuite = 3

// fastestPeer is a pseudo engine name that stands for whichever competing engine is fastest on each
// query.
const fastestPeer = "Fastest peer"

// Publish writes the results into the page and draws the chart next to it.
func (rr *runResults) Publish(page string) error {
	doc, err := rr.UpdatedPage(page)
	if err != nil {
		return err
	}
	if err := os.WriteFile(page, doc, 0o644); err != nil {
		return err
	}
	return os.WriteFile(strings.TrimSuffix(page, filepath.Ext(page))+".svg", rr.chart().SVG(), 0o644)
}

// UpdatedPage returns the page with every generated section replaced. Sections without results
// are cleared, so that the page never mixes the results of different binaries.
func (rr *runResults) UpdatedPage(path string) ([]byte, error) {
	doc, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	sections := map[string]string{
		"environment": rr.describe(),
		"ingest":      rr.Tables["ingest"],
		"freshness":   rr.Tables["freshness"],
		"qps":         rr.Tables["qps"],
		"pinot":       rr.Tables["pinot"],
		"distributed": rr.Tables["distributed"],
	}
	suites := rr.suites()
	for name, write := range map[string]func(io.Writer, []*Result){
		"summary": writeSummary, "slowest": writeSlowest, "loads": writeLoadTimes, "queries": writeQueryTimes,
	} {
		var text strings.Builder
		if len(suites) > 0 {
			write(&text, suites)
		}
		sections[name] = text.String()
	}
	for name, text := range sections {
		if doc, err = replaceSection(doc, name, []byte(cmp.Or(text, "Not measured."))); err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}
	}
	return doc, nil
}

// replaceSection puts body between <!-- bench:NAME --> and <!-- /bench:NAME -->.
func replaceSection(doc []byte, name string, body []byte) ([]byte, error) {
	begin, end := fmt.Sprintf("<!-- bench:%s -->\n", name), fmt.Sprintf("<!-- /bench:%s -->", name)
	before, rest, ok1 := bytes.Cut(doc, []byte(begin))
	_, after, ok2 := bytes.Cut(rest, []byte(end))
	if !ok1 || !ok2 {
		return nil, fmt.Errorf("could not find the section markers %q and %q", strings.TrimSpace(begin), end)
	}
	return slices.Concat(before, []byte(begin+"\n"), bytes.TrimSpace(body), []byte("\n\n"+end), after), nil
}

// suites returns the finished query suites in the order of suiteNames.
func (rr *runResults) suites() (out []*Result) {
	for _, name := range suiteNames {
		if r, ok := rr.Queries[name]; ok {
			out = append(out, r)
		}
	}
	return out
}

// describe lists the date, the machine, the versions and the suites that did not finish.
func (rr *runResults) describe() string {
	env := rr.Environment
	var b strings.Builder
	fmt.Fprintf(&b, "- Date: %s\n- Machine: %s, %d cores, SIMD level %s, %d GiB of memory\n- Alluvium: version `%s`, commit `%s`\n",
		env.Date, env.Processor, env.Cores, env.SIMD, env.MemoryGiB, env.Version, env.Commit)
	var peers, missing []string
	for _, r := range rr.suites() {
		for _, p := range r.Peers() {
			if name := p.Name + " " + p.Load.Version; !slices.Contains(peers, name) {
				peers = append(peers, name)
			}
		}
	}
	if len(peers) > 0 {
		fmt.Fprintf(&b, "- Peers: %s\n", strings.Join(peers, ", "))
	}
	for _, name := range suiteNames {
		if rr.Queries[name] == nil && rr.Tables[name] == "" {
			missing = append(missing, "`"+name+"`")
		}
	}
	if len(missing) > 0 {
		fmt.Fprintf(&b, "- Suites that did not finish: %s\n", strings.Join(missing, ", "))
	}
	return b.String()
}

// peerNames returns the names of all competing engines, whether or not they ran.
func peerNames() []string { return []string{engineDuckDB, engineClickHouse, engineHyper} }

// comparison holds the median times of one query in Alluvium and in a competing engine (the peer),
// in milliseconds.
type comparison struct {
	query, peer  string
	ours, theirs float64
}

func (c comparison) ratio() float64 { return c.ours / c.theirs }

// compareQuery compares Alluvium with the named peer or with fastestPeer. It returns false if
// either side has no time for the query.
func (r *Result) compareQuery(query, peer string) (comparison, bool) {
	ours, ok := medianMillis(r.Engine(engineAlluvium), query)
	c := comparison{query: query, ours: ours}
	for _, p := range r.Peers() {
		theirs, ran := medianMillis(p, query)
		if ran && (peer == p.Name || peer == fastestPeer) && (c.peer == "" || theirs < c.theirs) {
			c.peer, c.theirs = p.Name, theirs
		}
	}
	return c, ok && c.peer != ""
}

// comparisons returns the comparisons of the queries that both Alluvium and the peer completed.
func (r *Result) comparisons(peer string) (out []comparison) {
	for _, query := range r.Queries {
		if c, ok := r.compareQuery(query, peer); ok {
			out = append(out, c)
		}
	}
	return out
}

// queryRatio returns the geometric mean of Alluvium's query times divided by the peer's.
func (r *Result) queryRatio(peer string) (float64, bool) {
	var mean report.Geomean
	for _, c := range r.comparisons(peer) {
		mean.Add(c.ratio())
	}
	return mean.Value(), mean.N > 0
}

// loadRatio returns Alluvium's load time divided by a competing engine's. The time that the other
// engine spends on merging its data after the load is not counted.
func (r *Result) loadRatio(peer string) (ratio float64, ok bool) {
	for _, p := range r.Peers() {
		if peer == p.Name || peer == fastestPeer {
			ratio, ok = max(ratio, r.Engine(engineAlluvium).Load.Seconds/p.Load.Seconds), true
		}
	}
	return ratio, ok
}

func writeRow(w io.Writer, cells ...string) {
	fmt.Fprintf(w, "| %s |\n", strings.Join(cells, " | "))
}

// writeHeader starts a table whose columns after the first are right-aligned.
func writeHeader(w io.Writer, titles ...string) {
	writeRow(w, titles...)
	fmt.Fprintf(w, "|---|%s\n", strings.Repeat("--:|", len(titles)-1))
}

// formatRatio prints a ratio, in bold if Alluvium is slower.
func formatRatio(ratio float64, ok bool) string {
	if ok && ratio > 1 {
		return "**" + report.Number(ratio, ok) + "**"
	}
	return report.Number(ratio, ok)
}

func writeSummary(w io.Writer, suites []*Result) {
	peers := append(peerNames(), fastestPeer)
	writeHeader(w, slices.Concat([]string{"Workload", "Rows"}, peers, []string{"Queries that a peer wins"})...)
	checked, failures := 0, 0
	for _, r := range suites {
		row := []string{r.Title, report.WithCommas(float64(r.Rows))}
		for _, peer := range peers {
			row = append(row, formatRatio(r.queryRatio(peer)))
		}
		compared, lost := r.comparisons(fastestPeer), 0
		for _, c := range compared {
			if c.ratio() > 1 {
				lost++
			}
		}
		writeRow(w, append(row, fmt.Sprintf("%d of %d", lost, len(compared)))...)
		checked, failures = checked+r.Checked, failures+len(r.Failures)
	}
	fmt.Fprintf(w, "\n%d query results were compared with DuckDB's.", checked)
	if failures > 0 {
		fmt.Fprint(w, " These queries failed or returned a different result:")
	}
	fmt.Fprint(w, "\n\n")
	for _, r := range suites {
		for _, f := range r.Failures {
			fmt.Fprintf(w, "- %s %s, %s: `%s`\n", r.Title, f.Query, f.Engine, abbreviate(f.Text))
		}
	}
	for _, r := range suites {
		for _, note := range r.Notes {
			fmt.Fprintf(w, "\n%s: %s\n", r.Title, note)
		}
	}
}

// abbreviate shortens an engine's message so that it fits into one Markdown code span.
func abbreviate(message string) string {
	const limit = 100
	runes := []rune(strings.Join(strings.Fields(strings.ReplaceAll(message, "`", "'")), " "))
	if len(runes) > limit {
		return string(runes[:limit]) + "…"
	}
	return string(runes)
}

func writeSlowest(w io.Writer, suites []*Result) {
	writeHeader(w, "Workload", "Query", "Alluvium ms", fastestPeer, "Peer ms", "Ratio")
	for _, r := range suites {
		all := r.comparisons(fastestPeer)
		slices.SortStableFunc(all, func(a, b comparison) int { return cmp.Compare(b.ratio(), a.ratio()) })
		for _, c := range all[:min(len(all), slowestPerSuite)] {
			writeRow(w, r.Title, c.query, report.Number(c.ours, true), c.peer, report.Number(c.theirs, true), formatRatio(c.ratio(), true))
		}
	}
}

func writeLoadTimes(w io.Writer, suites []*Result) {
	engines := append([]string{engineAlluvium}, peerNames()...)
	writeHeader(w, slices.Concat([]string{"Workload"}, engines, []string{"Ratio to the fastest peer"})...)
	for _, r := range suites {
		row := []string{r.Title}
		for _, name := range engines {
			row = append(row, formatLoad(r.Engine(name)))
		}
		writeRow(w, append(row, formatRatio(r.loadRatio(fastestPeer)))...)
	}
}

func formatLoad(e *EngineResult) string {
	if e == nil {
		return "–"
	}
	if e.Load.MergeSeconds > 0 {
		return fmt.Sprintf("%.1f + %.1f", e.Load.Seconds, e.Load.MergeSeconds)
	}
	return fmt.Sprintf("%.1f", e.Load.Seconds)
}

func writeQueryTimes(w io.Writer, suites []*Result) {
	for _, r := range suites {
		fmt.Fprintf(w, "<details markdown=\"1\">\n<summary>%s</summary>\n\n", r.Title)
		titles := []string{"Query"}
		for _, e := range r.Engines {
			titles = append(titles, e.Name)
		}
		writeHeader(w, append(titles, "Ratio to the fastest peer")...)
		for _, query := range r.Queries {
			row := []string{query}
			for i := range r.Engines {
				row = append(row, report.Number(medianMillis(&r.Engines[i], query)))
			}
			c, ok := r.compareQuery(query, fastestPeer)
			writeRow(w, append(row, formatRatio(c.ratio(), ok))...)
		}
		fmt.Fprint(w, "\n</details>\n\n")
	}
}

// chart returns the ratios of the summary table, and the geometric mean of the load time ratios.
func (rr *runResults) chart() *report.Chart {
	env, suites := rr.Environment, rr.suites()
	c := &report.Chart{
		Title:    "How much faster or slower Alluvium is than other engines",
		Subtitle: fmt.Sprintf("Geometric mean of time ratios, log scale. %s, %d cores, %s.", env.Processor, env.Cores, env.Date),
		Series:   append(peerNames(), fastestPeer),
	}
	loads := make([]report.Geomean, len(c.Series))
	for _, r := range suites {
		group := report.ChartGroup{Label: r.Title, Ratios: map[string]float64{}}
		for i, peer := range c.Series {
			if ratio, ok := r.queryRatio(peer); ok {
				group.Ratios[peer] = ratio
			}
			if ratio, ok := r.loadRatio(peer); ok {
				loads[i].Add(ratio)
			}
		}
		c.Groups = append(c.Groups, group)
	}
	group := report.ChartGroup{Label: "Loading Parquet files", Ratios: map[string]float64{}}
	for i, peer := range c.Series {
		if loads[i].N > 0 {
			group.Ratios[peer] = loads[i].Value()
		}
	}
	c.Groups = append(c.Groups, group)
	return c
}
