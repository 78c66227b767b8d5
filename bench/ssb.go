package bench

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/report"
	"github.com/alluviumdb/alluvium/bench/ssb"
)

// SSB measures the 13 queries of the flat star schema benchmark.
func SSB(ctx context.Context, w io.Writer, o Options) error {
	return runSuite(ctx, w, flat("ssb", "Star schema benchmark, flat table", ssb.Queries), &o)
}

// Dash measures 12 typical dashboard queries on the flat SSB table.
func Dash(ctx context.Context, w io.Writer, o Options) error {
	return runSuite(ctx, w, flat("dash", "Dashboards over the flat table", ssb.Dashboard), &o)
}

// Flat measures the queries of SSB and Dash on one table that is loaded once.
func Flat(ctx context.Context, w io.Writer, o Options) error {
	return runSuite(ctx, w, flatSuite(), &o)
}

func flatSuite() *suite {
	return flat("flat", "SSB flat and dashboards", slices.Concat(ssb.Queries, ssb.Dashboard))
}

func flat(name, title string, queries []ssb.Query) *suite {
	s := &suite{Name: name, Title: title, Tables: []data.Table{ssb.Table()}}
	for _, q := range queries {
		s.Queries = append(s.Queries, query{Name: q.Name, SQL: q.SQL, ClickHouse: ssb.ClickHouse[q.Name]})
	}
	s.Variants = []variant{
		{Name: "Alluvium with star-tree", Settings: [][2]string{{"star_tree", "on"}}, Config: ssb.StarTreeConfig(),
			Queries: func(name string) bool { return strings.HasPrefix(name, "q") }},
		{Name: "Alluvium with result cache", Settings: [][2]string{{"result_cache", "on"}}},
	}
	return s
}

// Joined compares the SSB queries on the star schema with the same queries on the flat table.
func Joined(ctx context.Context, w io.Writer, o Options) error {
	s := joinedSuite(o.Rows)
	s.Tables, s.Remark = append(s.Tables, ssb.Table()), joinedRatio
	for i, q := range ssb.Joined {
		s.Queries = append(s.Queries, query{Name: q.Name + flatSuffix, SQL: ssb.Queries[i].SQL})
	}
	return runSuite(ctx, w, s, &o)
}

func joinedSuite(rows int) *suite {
	s := &suite{Name: "ssb-joined", Title: "SSB joined", Tables: ssb.Tables(rows)}
	for _, q := range ssb.Joined {
		s.Queries = append(s.Queries, query{Name: q.Name, SQL: q.SQL})
	}
	return s
}

// flatSuffix marks the queries of Joined that read the flat table.
const flatSuffix = " flat"

// joinedRatio formats each engine's ratio of joined to flat query time.
func joinedRatio(r *Result) string {
	var out []string
	for i := range r.Engines {
		e := &r.Engines[i]
		var ratio report.Geomean
		for _, q := range ssb.Joined {
			joined, ok1 := medianMillis(e, q.Name)
			flat, ok2 := medianMillis(e, q.Name+flatSuffix)
			if ok1 && ok2 {
				ratio.Add(joined / flat)
			}
		}
		if ratio.N > 0 {
			out = append(out, fmt.Sprintf("%s %.2f", e.Name, ratio.Value()))
		}
	}
	return "Query time on the five joined tables relative to the flat table, geometric mean: " + strings.Join(out, ", ") + "."
}
