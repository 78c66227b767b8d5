// Package adhoc measures queries that the engines have not seen before, on tables with default
// settings. The queries come from the workload families (generated datasets with query templates,
// see family.go), from TPC-DS and from a performance fuzzer.
//
// Disabling the result cache leaves the caches of plans, predicate matches and document bitmaps
// enabled, so repeating a query says little about a new one. This package therefore picks new
// constants for each run, and reports repeated runs separately.
package adhoc

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/bench"
	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/report"
)

// Options configures Families and Fuzz.
type Options struct {
	bench.Options
	// Families selects workload families (a dataset with its queries) by name. Empty means all
	// workload families.
	Families []string
	// Match selects queries by name.
	Match *regexp.Regexp
	// Seed determines the constants and the fuzzer's queries. The data does not depend on it.
	Seed uint64
	// Maker is the Python interpreter that generates the TPC-DS data.
	Maker string
	// Queries is the number of random queries, and Top the number of them that Fuzz prints.
	Queries, Top int
	// JSON is an optional output file for all measurements.
	JSON string
}

// The indexes of Alluvium and DuckDB in bench.Testbed.Engines.
const (
	self      = 0
	reference = 1
)

// noiseMillis is the smallest difference between two engines' times for which a query can count as
// an outlier. Smaller differences are treated as noise.
const noiseMillis = 10

var errFailed = errors.New("queries failed or results differ")

func (o *Options) familyNames() []string {
	names := o.Families
	if len(names) == 0 {
		for _, f := range families(o.Scale) {
			names = append(names, f.Name)
		}
	}
	return names
}

func findFamily(name string, scale float64) (family, error) {
	all := families(scale)
	i := slices.IndexFunc(all, func(f family) bool { return f.Name == name })
	if i < 0 {
		return family{}, fmt.Errorf("unknown family %q", name)
	}
	return all[i], nil
}

func (o *Options) openFamily(ctx context.Context, name string) (*bench.Testbed, family, error) {
	f, err := findFamily(name, o.Scale)
	if err != nil {
		return nil, f, err
	}
	t, err := bench.OpenTestbed(ctx, f.Tables(), o.Options)
	return t, f, err
}

// Family returns the tables of a family, and the name and SQL of one instance of each query. If
// o.Queries is positive, that many queries of the fuzzer replace the family's own. factor multiplies o.Scale.
func (o *Options) Family(name string, factor float64) (tables []data.Table, queries [][2]string, err error) {
	f, err := findFamily(name, o.Scale*factor)
	if err != nil {
		return nil, nil, err
	}
	templates := f.Templates()
	if o.Queries > 0 {
		templates = make([]template, o.Queries)
		for i := range templates {
			templates[i] = f.RandomTemplate(o.Seed, i)
			templates[i].Name += fmt.Sprintf(" (seed %d)", o.Seed)
		}
	}
	for _, t := range templates {
		queries = append(queries, [2]string{t.Name, t.Instances(o.Seed, 1)[0]})
	}
	return f.Tables(), queries, nil
}

func (o *Options) writeJSON(results any) error {
	if o.JSON == "" {
		return nil
	}
	doc, err := json.MarshalIndent(results, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(o.JSON, doc, 0o644)
}

// prepare checks that DuckDB is among the engines, and warms each engine by reading a sample of
// every column. The warm-up query shares no predicate or plan with a measured query, so it does not
// fill their caches.
func prepare(ctx context.Context, t *bench.Testbed) error {
	if len(t.Engines) <= reference || t.Engines[reference].Name != "DuckDB" {
		return errors.New("this benchmark needs DuckDB; see --python and --peer")
	}
	for _, e := range t.Engines {
		for _, table := range t.Tables {
			if _, err := e.Time(ctx, "SELECT * FROM "+table+" WHERE random() < 0.0005"); err != nil {
				return fmt.Errorf("could not warm up table %s in %s: %w", table, e.Name, err)
			}
		}
	}
	return nil
}

var fractionalTimestamp = regexp.MustCompile(`^\d{4}-\d\d-\d\d \d\d:\d\d:\d\d\.\d+$`)

// fetch returns a query's rows, without the trailing zeros that Python prints in timestamps.
func fetch(ctx context.Context, e bench.LoadedEngine, sql string) (answer.Rows, error) {
	rows, err := e.Query(ctx, sql)
	for _, row := range rows {
		for _, v := range row {
			if v != nil && fractionalTimestamp.MatchString(*v) {
				*v = strings.TrimRight(*v, "0")
			}
		}
	}
	return rows, err
}

func median(runs []bench.Timing) bench.Timing {
	var wall, cpu []float64
	for _, t := range runs {
		wall, cpu = append(wall, t.Wall), append(cpu, t.CPU)
	}
	return bench.Timing{Wall: report.Median(wall), CPU: report.Median(cpu)}
}

// comparison holds the times of Alluvium and of a competing engine for one query, in milliseconds.
type comparison struct{ Own, Peer float64 }

func (c comparison) ratio() float64 {
	const resolution = 0.05
	return max(c.Own, resolution) / max(c.Peer, resolution)
}

// exceeds reports whether Alluvium is more than factor times slower, by more than noise.
func (c comparison) exceeds(factor float64) bool {
	return c.ratio() > factor && c.Own-c.Peer >= noiseMillis
}

// summarize formats the geometric mean of Alluvium's times relative to the peer's, and the number
// of outliers.
func summarize(all []comparison) string {
	var mean report.Geomean
	var above2, above5 int
	for _, c := range all {
		mean.Add(c.ratio())
		if c.exceeds(2) {
			above2++
		}
		if c.exceeds(5) {
			above5++
		}
	}
	return fmt.Sprintf("geometric mean %.2f×; of %d queries, %d above 2× and %d above 5×", mean.Value(), len(all), above2, above5)
}
