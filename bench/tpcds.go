package bench

import (
	"context"
	_ "embed" // for go:embed
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/ingest/file"
)

// dsParameters holds string replacements for the TPC-DS queries, by query name. Each pair has a
// constant in the query text that DuckDB's extension generates, and a substitute that yields a
// non-empty result at scale factor 0.1.
//
//go:embed tpcds.json
var dsParameters []byte

// TPCDS measures the 99 queries of TPC-DS. maker is the Python interpreter that generates the data
// and queries; bench/scripts/tpcds.sh prints its path.
func TPCDS(ctx context.Context, w io.Writer, maker string, o Options) error {
	s, err := tpcdsSuite(ctx, maker, &o)
	if err != nil {
		return err
	}
	return runSuite(ctx, w, s, &o)
}

// tpcdsSuite generates the data unless it is cached.
func tpcdsSuite(ctx context.Context, maker string, o *Options) (*suite, error) {
	dir, err := filepath.Abs(filepath.Join(o.Cache, fmt.Sprintf("tpcds-%g", o.Scale)))
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(dir); err != nil {
		cmd := exec.CommandContext(ctx, maker, filepath.Join(o.Peers, "tpcds_data.py"), dir, fmt.Sprint(o.Scale))
		if out, err := cmd.CombinedOutput(); err != nil {
			return nil, fmt.Errorf("generating the TPC-DS data: %w\n%s", err, out)
		}
	}
	s := &suite{
		Name: "tpcds", Title: fmt.Sprintf("TPC-DS SF %g", o.Scale),
		// The ClickHouse runner creates no nullable columns, and the TPC-DS data contains NULLs.
		Unsupported: []string{"ClickHouse"},
		// Hyper keeps fewer digits in intermediate decimal quotients.
		Inexact:          []string{"Hyper"},
		RoundedQuotients: []string{"q78"},
	}
	return s, s.addTPCDS(ctx, dir, o.Scale)
}

// addTPCDS adds the tables and queries that tpcds_data.py wrote to dir.
func (s *suite) addTPCDS(ctx context.Context, dir string, scale float64) error {
	raw, err := os.ReadFile(filepath.Join(dir, "tpcds.json"))
	if err != nil {
		return err
	}
	var doc struct {
		Tables  map[string]int
		Queries map[string]string
	}
	if err := json.Unmarshal(raw, &doc); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	for name, rows := range doc.Tables {
		d, err := inferDataset(ctx, name, rows, filepath.Join(dir, name+".parquet"))
		if err != nil {
			return err
		}
		s.Made = append(s.Made, d)
	}
	slices.SortFunc(s.Made, func(a, b *dataset) int { return a.Rows - b.Rows })
	var parameters map[string][][2]string
	if scale < 1 { // The standard parameters are meant for scale factor 1 and above.
		if err := json.Unmarshal(dsParameters, &parameters); err != nil {
			return err
		}
	}
	for nr, sql := range doc.Queries {
		n, err := strconv.Atoi(nr)
		if err != nil {
			return fmt.Errorf("query %q: %w", nr, err)
		}
		name := fmt.Sprintf("q%02d", n)
		for _, p := range parameters[name] {
			sql = strings.ReplaceAll(sql, p[0], p[1])
		}
		s.Queries = append(s.Queries, query{Name: name, SQL: strings.TrimSuffix(strings.TrimSpace(sql), ";")})
	}
	slices.SortFunc(s.Queries, func(a, b query) int { return strings.Compare(a.Name, b.Name) })
	return nil
}

// inferDataset infers the schema of a Parquet file, which the competing engines need to create
// their tables. Alluvium loads the file without a config.
func inferDataset(ctx context.Context, table string, rows int, path string) (*dataset, error) {
	inputs, err := file.Find(ctx, []string{path}, file.Options{})
	if err != nil {
		return nil, err
	}
	inf, err := file.Infer(ctx, inputs, file.InferOptions{Table: table})
	if err != nil {
		return nil, err
	}
	t := data.Table{Schema: inf.Schema}
	return &dataset{Table: t, Rows: rows, Files: []string{path}, Bytes: inputs[0].Bytes}, nil
}
