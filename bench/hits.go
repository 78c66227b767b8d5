package bench

import (
	"context"
	"io"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/hits"
)

// Hits measures 43 queries modeled on ClickBench, over a generated table of page views.
func Hits(ctx context.Context, w io.Writer, o Options) error {
	return runSuite(ctx, w, hitsSuite(o.Rows), &o)
}

func hitsSuite(rows int) *suite {
	s := &suite{Name: "hits", Title: "Web analytics", Tables: []data.Table{hits.Table()}}
	for _, q := range hits.Queries(rows) {
		s.Queries = append(s.Queries, query{Name: q.Name, SQL: q.SQL, Check: q.Check, ClickHouse: q.ClickHouse})
	}
	return s
}
