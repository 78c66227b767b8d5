package bench

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/alluviumdb/alluvium/bench/answer"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/internal/simd"
)

// LevelOptions configures Levels.
type LevelOptions struct {
	Rows, Rounds, Runs int
	Cache              string
}

// levelRun is a process that is limited to one SIMD level.
type levelRun struct {
	name  string
	store *alluvium
	// ms and cpu are the minimum wall and CPU times per query, because the minimum is least
	// sensitive to noise.
	ms, cpu map[string]float64
}

// note updates the minimum times of a query.
func (r *levelRun) note(query string, meas Measurement) {
	least := func(m map[string]float64, x float64) {
		if old, ok := m[query]; !ok || x < old {
			m[query] = x
		}
	}
	least(r.ms, slices.Min(meas.Millis))
	least(r.cpu, meas.CPUMillis)
}

// levelNames returns the --simd levels that this machine supports, highest first.
func levelNames() []string {
	names := []string{"off"}
	for l := simd.AVX2; l <= simd.Highest(); l++ {
		names = append([]string{l.String()}, names...)
	}
	return names
}

// Levels measures the queries of Flat at each supported SIMD level and without SIMD. It fails if
// the results differ.
func Levels(ctx context.Context, w io.Writer, o LevelOptions) error {
	s := flatSuite()
	d, err := openDataset(o.Cache, s.Tables[0], o.Rows)
	if err != nil {
		return err
	}
	var runs []*levelRun
	defer func() {
		for _, r := range runs {
			r.store.close()
		}
	}()
	for _, name := range levelNames() {
		a, err := startAlluvium(ctx, "--simd", name)
		if err != nil {
			return err
		}
		runs = append(runs, &levelRun{name, a, map[string]float64{}, map[string]float64{}})
		if _, err := a.load(ctx, d); err != nil {
			return err
		}
		a.disableShortcuts(ctx)
	}
	turns := slices.Clone(runs)
	for round := range o.Rounds {
		for i := range s.Queries {
			if err := compareLevels(ctx, turns, &s.Queries[i], round, o.Runs); err != nil {
				return err
			}
		}
		slices.Reverse(turns) // alternate the order, so that no level always benefits from warm CPU caches
	}
	return report.WriteAll(w, levelTable(runs, s.Queries, o))
}

// compareLevels times a query at each SIMD level in turn. In round 0 it also checks that all levels
// return the same result.
func compareLevels(ctx context.Context, runs []*levelRun, q *query, round, times int) error {
	var first [][]*string
	for i, r := range runs {
		if round == 0 {
			rows, err := r.store.rows(ctx, q)
			if err != nil {
				return fmt.Errorf("%s: %s: %w", r.name, q.Name, err)
			}
			if i == 0 {
				first = rows
			} else if err := answer.Same(rows, first); err != nil {
				return fmt.Errorf("the results of query %s differ between SIMD levels %s and %s: %w", q.Name, r.name, runs[0].name, err)
			}
		}
		meas, err := measure(ctx, r.store, q, times, 0)
		if err != nil {
			return fmt.Errorf("%s: %s: %w", r.name, q.Name, err)
		}
		r.note(q.Name, meas)
	}
	return nil
}

// levelTable formats the times of each query, and its CPU time relative to scalar code.
func levelTable(runs []*levelRun, queries []query, o LevelOptions) []byte {
	var b bytes.Buffer
	fmt.Fprintf(&b, "%s. %d rows; fastest of %d × %d interleaved warm runs of each query at each `--simd` level.\n\n| query |",
		report.Machine(), o.Rows, o.Rounds, o.Runs)
	line := "|---|"
	off := runs[len(runs)-1]
	for _, r := range runs {
		fmt.Fprintf(&b, " %s ms | CPU ms |", r.name)
		line += "---|---|"
		if r != off {
			fmt.Fprint(&b, " CPU relative to off |")
			line += "---|"
		}
	}
	fmt.Fprintf(&b, "\n%s\n", line)
	times, ratios := make([]report.Geomean, len(runs)), make([]report.Geomean, len(runs))
	for _, q := range queries {
		fmt.Fprintf(&b, "| %s |", q.Name)
		for i, r := range runs {
			fmt.Fprintf(&b, " %.2f | %.2f |", r.ms[q.Name], r.cpu[q.Name])
			times[i].Add(r.ms[q.Name])
			if r != off {
				ratio := r.cpu[q.Name] / off.cpu[q.Name]
				ratios[i].Add(ratio)
				fmt.Fprintf(&b, " %.2f |", ratio)
			}
		}
		fmt.Fprintln(&b)
	}
	fmt.Fprint(&b, "| **geometric mean** |")
	for i, r := range runs {
		fmt.Fprintf(&b, " **%.2f** | |", times[i].Value())
		if r != off {
			fmt.Fprintf(&b, " **%.2f** |", ratios[i].Value())
		}
	}
	fmt.Fprintln(&b)
	return b.Bytes()
}
