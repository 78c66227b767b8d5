package exec

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/ssb"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// ssbRows and ssbSegments give the size of the Star Schema Benchmark table. ALLUVIUM_BENCH_ROWS
// overrides the row count. ALLUVIUM_BENCH_DIR names a directory that retains the segments between
// runs.
var ssbRows = envInt("ALLUVIUM_BENCH_ROWS", 400_000)

const ssbSegments = 4

var ssbQueries = append(ssb.Queries[:len(ssb.Queries):len(ssb.Queries)], ssb.Dashboard...)

func envInt(name string, otherwise int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil {
		return n
	}
	return otherwise
}

// ssbTable returns the benchmark table. It has the same inverted indexes as the systems that
// Alluvium is compared with, and is sorted by date like the ClickHouse table.
func ssbTable() *schema.Table {
	cfg := &schema.TableConfig{}
	cfg.Indexing.SortedColumn = "lo_orderdate"
	cfg.Indexing.Inverted = []string{"lo_orderyear", "lo_orderyearmonth", "lo_orderweek", "lo_discount", "lo_quantity", "lo_custkey",
		"c_region", "c_nation", "c_city", "s_region", "s_nation", "s_city", "p_mfgr", "p_category", "p_brand", "c_mktsegment"}
	return &schema.Table{ID: 1, Name: "lineorder_flat", Type: schema.Offline, Schema: ssb.Schema(), Config: cfg}
}

// ssbSegs builds, or opens, the benchmark's segments once.
var ssbSegs = sync.OnceValues(func() ([]segment.Segment, error) {
	return benchSegs("ssb", ssbTable(), ssb.New(ssbRows))
})

// benchSegs builds, or opens, the segments of a generated table.
func benchSegs(name string, table *schema.Table, g data.Source) ([]segment.Segment, error) {
	dir := os.Getenv("ALLUVIUM_BENCH_DIR")
	if dir == "" {
		d, err := os.MkdirTemp("", "exec-bench")
		if err != nil {
			return nil, err
		}
		defer os.RemoveAll(d) // mapped files stay readable after removal
		dir = d
	}
	var out []segment.Segment
	for i := range ssbSegments {
		path := benchPath(dir, name, i)
		if _, err := os.Stat(path); err != nil {
			if err := buildBench(g, table, path, ssbRows/ssbSegments); err != nil {
				return nil, err
			}
		}
		s, err := immutable.Open(vfs.OS, path, immutable.Options{})
		if err != nil {
			return nil, err
		}
		out = append(out, s)
	}
	return out, nil
}

// benchPath is the file of a table's segment.
func benchPath(dir, name string, i int) string {
	return filepath.Join(dir, fmt.Sprintf("%s-%d-%d", name, ssbRows, i))
}

func buildBench(g data.Source, table *schema.Table, path string, rows int) error {
	b, err := build.NewBuilder(build.Config{Table: table, Meta: &segment.Metadata{Name: filepath.Base(path), Table: table.Name}})
	if err != nil {
		return err
	}
	var batch column.Batch
	for b.Rows() < rows && g.Next(min(10_000, rows-b.Rows()), &batch) {
		if err := b.Add(&batch); err != nil {
			return err
		}
	}
	_, err = b.Write(context.Background(), vfs.OS, path)
	return err
}

type ssbCatalog struct{}

func (ssbCatalog) Functions(string, string) []*plan.Function { return nil }

func (ssbCatalog) Relation(_ context.Context, _, name string, _ bool) (*plan.Relation, error) {
	if name == "hits" {
		return &plan.Relation{Table: hitsTable(), OID: 20001}, nil
	}
	return &plan.Relation{Table: ssbTable(), OID: 20000}, nil
}

func (ssbCatalog) RelationNames() []string { return nil }

// leafOf plans a query and returns its leaf and pushed-down HAVING and top-N.
func leafOf(text string) (*plan.Leaf, *plan.GroupPushdown, error) {
	stmts, err := sql.Parse(text, false)
	if err != nil {
		return nil, nil, err
	}
	ctx := testContext()
	q, err := compiler.Prepare(ctx, &stmts[0], plan.Options{Catalog: ssbCatalog{}})
	if err != nil {
		return nil, nil, err
	}
	node, err := q.Bind(ctx, nil)
	if err != nil {
		return nil, nil, err
	}
	var pushdown *plan.GroupPushdown
	for {
		switch n := node.(type) {
		case *plan.Leaf:
			return n, pushdown, nil
		case *plan.MergeAgg:
			pushdown = &n.Pushdown
		}
		if len(node.Inputs()) != 1 {
			return nil, nil, fmt.Errorf("no leaf below %T", node)
		}
		node = node.Inputs()[0]
	}
}

// runQuery executes a leaf, including final aggregation, and returns the number of result rows.
func runQuery(e *Engine, ctx *fn.Context, leaf *plan.Leaf, pushdown *plan.GroupPushdown, segs []segment.Segment) (int, error) {
	rows := 0
	_, err := e.RunLeaf(ctx, leaf, segs, Options{Pushdown: pushdown}, func(b *column.Batch) error {
		rows += b.N
		return nil
	})
	return rows, err
}

func BenchmarkSSB(b *testing.B) {
	segs, err := ssbSegs()
	if err != nil {
		b.Fatal(err)
	}
	benchmarkQueries(b, New(Config{NoResults: true}), segs, ssbQueries, 0)
}

// BenchmarkRepeated repeats the same queries with the result cache enabled.
func BenchmarkRepeated(b *testing.B) {
	segs, err := ssbSegs()
	if err != nil {
		b.Fatal(err)
	}
	benchmarkQueries(b, New(Config{}), segs, ssbQueries, 3)
}

// BenchmarkRepeatedWithTail is BenchmarkRepeated with an additional small mutable segment.
func BenchmarkRepeatedWithTail(b *testing.B) {
	segs, err := ssbSegs()
	if err != nil {
		b.Fatal(err)
	}
	path := filepath.Join(b.TempDir(), "tail")
	if err := buildBench(ssb.New(ssbRows), ssbTable(), path, 2000); err != nil {
		b.Fatal(err)
	}
	tail, err := immutable.Open(vfs.OS, path, immutable.Options{})
	if err != nil {
		b.Fatal(err)
	}
	defer tail.Release()
	// The wrapper hides the Identity method, so the result cache treats the segment as mutable.
	changing := struct{ segment.Segment }{tail}
	benchmarkQueries(b, New(Config{}), append(segs[:len(segs):len(segs)], changing), ssbQueries, 3)
}

// benchmarkQueries benchmarks each query. warm is the number of unmeasured warm-up runs.
func benchmarkQueries(b *testing.B, e *Engine, segs []segment.Segment, queries []ssb.Query, warm int) {
	ctx := testContext()
	for _, q := range queries {
		b.Run(q.Name, func(b *testing.B) {
			leaf, pushdown, err := leafOf(q.SQL)
			if err != nil {
				b.Fatal(err)
			}
			for range warm {
				if _, err := runQuery(e, ctx, leaf, pushdown, segs); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportAllocs()
			groups, cpu := 0, testutil.CPUTime()
			for b.Loop() {
				if groups, err = runQuery(e, ctx, leaf, pushdown, segs); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric(float64((testutil.CPUTime()-cpu).Microseconds())/1e3/float64(b.N), "cpu-ms/op")
			b.ReportMetric(float64(groups), "rows")
			b.ReportMetric(float64(b.Elapsed().Nanoseconds())/float64(b.N)/float64(ssbRows), "ns/tablerow")
		})
	}
}
