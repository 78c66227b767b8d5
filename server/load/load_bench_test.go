package load

import (
	"context"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/bench/data"
	"github.com/alluviumdb/alluvium/bench/hits"
	"github.com/alluviumdb/alluvium/bench/ssb"
	"github.com/alluviumdb/alluvium/ingest/file"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// ssbTable returns the denormalized Star Schema Benchmark table, sorted by order date and with
// inverted indexes on the filter columns.
func ssbTable() *schema.Table {
	cfg := &schema.TableConfig{TimeColumn: "lo_orderdate", Indexing: schema.IndexingConfig{
		SortedColumn: "lo_orderdate",
		Inverted: []string{
			"lo_orderyear", "lo_orderyearmonth", "lo_orderweek", "lo_discount", "lo_quantity", "c_region", "c_nation",
			"c_city", "s_region", "s_nation", "s_city", "p_mfgr", "p_category", "p_brand",
		},
	}}
	s := *ssb.Schema()
	s.Fields = append([]schema.Field(nil), s.Fields...)
	for i := range s.Fields {
		s.Fields[i].ID = uint32(i + 1)
	}
	return schema.NewTable(1, 1, "lineorder_flat", schema.Offline, &s, cfg)
}

func ssbFile(tb testing.TB, rows int) string {
	path := filepath.Join(tb.TempDir(), "ssb.parquet")
	f, err := os.Create(path)
	if err != nil {
		tb.Fatal(err)
	}
	defer f.Close()
	if err := data.WriteParquet(f, ssb.Schema(), ssb.New(rows), rows); err != nil {
		tb.Fatal(err)
	}
	return path
}

// BenchmarkLoadSSB loads the flat table from Parquet: 500,000 rows, or the
// file that ALLUVIUM_BENCH_PARQUET names.
func BenchmarkLoadSSB(b *testing.B) {
	path := os.Getenv("ALLUVIUM_BENCH_PARQUET")
	if path == "" {
		path = ssbFile(b, 500_000)
	}
	benchmarkLoad(b, ssbTable(), path)
}

// BenchmarkLoadHits loads page views from the file named by ALLUVIUM_BENCH_HITS. Use a file from
// the cache of "alluvium-bench hits".
func BenchmarkLoadHits(b *testing.B) {
	path := os.Getenv("ALLUVIUM_BENCH_HITS")
	if path == "" {
		b.Skip("ALLUVIUM_BENCH_HITS names no file")
	}
	cfg, name, _, _, err := pinotconf.ParsePinotTable(hits.Table().Config)
	if err != nil {
		b.Fatal(err)
	}
	s := *hits.Schema()
	s.Fields = slices.Clone(s.Fields)
	for i := range s.Fields {
		s.Fields[i].ID = uint32(i + 1)
	}
	benchmarkLoad(b, schema.NewTable(1, 1, name, schema.Offline, &s, cfg), path)
}

func benchmarkLoad(b *testing.B, table *schema.Table, path string) {
	ctx := context.Background()
	inputs, err := file.Find(ctx, []string{path}, file.Options{})
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		stop, peak := make(chan struct{}), make(chan uint64)
		go watchHeap(stop, peak)
		start := time.Now()
		var rows, bytes int64
		_, err := Build(ctx, Options{Table: table, Dir: b.TempDir()}, inputs, func(_ context.Context, s Built) error {
			rows, bytes = rows+int64(s.Metadata.NumDocs), bytes+s.Bytes
			return os.Remove(s.Path)
		})
		if err != nil {
			b.Fatal(err)
		}
		close(stop)
		b.ReportMetric(float64(rows)/time.Since(start).Seconds(), "rows/s")
		b.ReportMetric(float64(<-peak)/(1<<20), "peak-MB")
		b.ReportMetric(float64(bytes)/(1<<20), "segment-MB")
	}
}

// watchHeap samples the heap size and sends the peak.
func watchHeap(stop <-chan struct{}, peak chan<- uint64) {
	var top uint64
	for {
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		top = max(top, m.HeapInuse)
		select {
		case <-stop:
			peak <- top
			return
		case <-time.After(20 * time.Millisecond):
		}
	}
}
