package bench

import (
	"context"
	"fmt"
	"io"

	"github.com/alluviumdb/alluvium/bench/tpch"
)

// TPCH measures the 22 queries of TPC-H over its eight tables.
func TPCH(ctx context.Context, w io.Writer, o Options) error {
	s, err := tpchSuite(o.Scale)
	if err != nil {
		return err
	}
	return runSuite(ctx, w, s, &o)
}

func tpchSuite(scale float64) (*suite, error) {
	queries, err := tpch.Queries(scale)
	if err != nil {
		return nil, err
	}
	s := &suite{Name: "tpch", Title: fmt.Sprintf("TPC-H SF %g", scale), Tables: tpch.Tables(scale)}
	for _, q := range queries {
		s.Queries = append(s.Queries, query{Name: q.Name, SQL: q.SQL})
	}
	return s, nil
}
