package exec

import (
	"os"
	"slices"
	"sync"
	"testing"

	"github.com/alluviumdb/alluvium/bench/hits"
	"github.com/alluviumdb/alluvium/bench/ssb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// hitsTable returns the definition of the benchmark table "hits".
func hitsTable() *schema.Table {
	cfg := &schema.TableConfig{}
	cfg.Indexing.SortedColumn = "EventDate"
	cfg.Indexing.Inverted = []string{"CounterID", "AdvEngineID"}
	return &schema.Table{ID: 2, Name: "hits", Type: schema.Offline, Schema: hitsSchema(), Config: cfg}
}

// hitsSchema uses the column IDs of existing segment files, which may differ from the generator's.
var hitsSchema = sync.OnceValue(func() *schema.Schema {
	s := *hits.Schema()
	s.Fields = slices.Clone(s.Fields)
	first, err := immutable.Open(vfs.OS, benchPath(os.Getenv("ALLUVIUM_BENCH_DIR"), "hits", 0), immutable.Options{})
	if err != nil {
		return &s
	}
	defer first.Release()
	for i := range first.Metadata().Columns {
		c := &first.Metadata().Columns[i]
		for k := range s.Fields {
			if s.Fields[k].Name == c.Name {
				s.Fields[k].ID = c.ID
			}
		}
	}
	return &s
})

var hitsSegs = sync.OnceValues(func() ([]segment.Segment, error) {
	return benchSegs("hits", hitsTable(), hits.New(ssbRows))
})

// BenchmarkHits runs the leaves of the ClickBench-shaped queries.
func BenchmarkHits(b *testing.B) {
	segs, err := hitsSegs()
	if err != nil {
		b.Fatal(err)
	}
	var queries []ssb.Query
	for _, q := range hits.Queries(ssbRows) {
		queries = append(queries, ssb.Query{Name: q.Name, SQL: q.SQL})
	}
	benchmarkQueries(b, New(Config{NoResults: true}), segs, queries, 0)
}
