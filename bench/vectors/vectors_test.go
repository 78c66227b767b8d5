//go:build unix

// Package vectors benchmarks vector searches on one segment, including filtering, exact distances
// and sorting.
package vectors

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/query/exec"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/hnsw/hnswtest"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

var (
	rows     = flag.Int("rows", 100_000, "vectors in the segment")
	clusters = flag.Int("clusters", 1000, "clusters that they form")
	keep     = flag.String("keep", "", "folder in which the segment stays for further runs")
)

const (
	dimensions = 128
	spread     = 0.3
	k          = 10
	// queries is large enough that the visited graph nodes do not stay in the CPU caches. checked
	// is the number of leading queries on which recall is measured.
	queries, checked = 1000, 100
)

// filters lists the predicates to benchmark, as {lots, parts}. Every row has a lot number from 0 to
// 99. For example, {5, 1} selects 5 lots (5% of the rows), and {1, 10} selects 1 lot within the
// first tenth of the segment. The lot numbers vary by query, so that the matching rows do not stay
// in the CPU caches.
var filters = []filter{{100, 1}, {50, 1}, {20, 1}, {10, 1}, {5, 1}, {4, 1}, {3, 1}, {2, 1}, {1, 1}, {1, 10}}

type filter struct{ lots, parts int32 }

func (f filter) String() string { return fmt.Sprintf("passing=%v%%", float64(f.lots)/float64(f.parts)) }

// first returns the lowest of the consecutive lot numbers (see filters) that f selects for the
// given query number. The queries on which recall is measured always start at lot 0.
func (f filter) first(query int) int32 {
	if query < checked {
		return 0
	}
	return int32(query*37) % (101 - f.lots)
}

func (f filter) sql(query int) string {
	lots := fmt.Sprintf("lot BETWEEN %d AND %d", f.first(query), f.first(query)+f.lots-1)
	if f.parts == 1 {
		return lots
	}
	return fmt.Sprintf("%s AND id < %d", lots, *rows/int(f.parts))
}

var table = &schema.Table{
	ID: 1, Name: "t",
	Schema: &schema.Schema{Name: "t", Fields: []schema.Field{
		{ID: 1, Name: "id", Type: schema.Int32}, {ID: 2, Name: "lot", Type: schema.Int32}, {ID: 3, Name: "v", Type: schema.Float32.AsList()},
	}},
	Config: &schema.TableConfig{Indexing: schema.IndexingConfig{
		NoDictionary: []string{"v"}, Vector: map[string]schema.VectorIndexConfig{"v": {Distance: schema.DistanceL2}},
	}},
}

func BenchmarkNearest(b *testing.B) {
	dir, source := *keep, hnswtest.NewClusters(*clusters, dimensions, spread)
	if dir == "" {
		dir = b.TempDir()
	}
	path, asked := filepath.Join(dir, fmt.Sprintf("vectors-%d-%d", *rows, *clusters)), source.Draw(queries, 2)
	if _, err := os.Stat(path + ".json"); err != nil {
		write(b, path, source.Draw(*rows, 1), asked)
	}
	var want map[string][][]uint32
	text, err := os.ReadFile(path + ".json")
	must(b, err)
	must(b, json.Unmarshal(text, &want))
	seg, err := immutable.Open(vfs.OS, path, immutable.Options{})
	must(b, err)
	defer seg.Release()
	searchAll(b, seg, asked, want)
}

// BenchmarkConsuming searches a consuming segment with nearly the maximum number of unindexed rows.
func BenchmarkConsuming(b *testing.B) {
	const lacking = 31
	source := hnswtest.NewClusters(*clusters, dimensions, spread)
	vectors, asked := source.Draw(*rows, 1), source.Draw(queries, 2)
	all := batchOf(vectors)
	seg, err := mutable.New(mutable.Config{Name: "t_0", Table: table})
	must(b, err)
	grow := func(from, to int) *mutable.View {
		must(b, seg.Append(all.Slice(from, to)))
		must(b, seg.Commit(mutable.Commit{}))
		return seg.Snapshot()
	}
	for view := grow(0, all.N-lacking); covered(b, view, asked[0]) < view.NumDocs(); {
		time.Sleep(100 * time.Millisecond)
	}
	searchAll(b, grow(all.N-lacking, all.N), asked, answers(vectors, all.Cols[1], asked))
}

// covered returns the number of rows in a consuming segment's vector index. The call also triggers
// indexing of newer rows.
func covered(b *testing.B, seg segment.Segment, q []float32) uint32 {
	c, err := seg.Column(3)
	must(b, err)
	x, err := c.(segment.VectorIndexed).Vectors()
	if must(b, err); x == nil {
		return 0
	}
	m, _ := x.Nearest(&segment.VectorSearch{Vector: q, Distance: schema.DistanceL2, Docs: seg.NumDocs()})
	return m.Covered
}

func batchOf(vectors [][]float32) *column.Batch {
	ids, lots, r := column.New(schema.Int32, 0), column.New(schema.Int32, 0), rand.New(rand.NewPCG(4, 5))
	for i := range vectors {
		ids.Append(column.IntValue(schema.Int32, int64(i)))
		lots.Append(column.IntValue(schema.Int32, r.Int64N(100)))
	}
	return &column.Batch{N: len(vectors), Cols: []*column.Vector{ids, lots, hnswtest.Column(vectors)}}
}

// write builds the segment and its exact search results, unless the segment exists.
func write(b *testing.B, path string, vectors, asked [][]float32) {
	batch := batchOf(vectors)
	if _, err := os.Stat(path); err != nil {
		_, err = build.FromBatches(b.Context(), vfs.OS, path, []*column.Batch{batch}, build.Config{Table: table, Meta: &segment.Metadata{Name: "t_0"}})
		must(b, err)
	}
	text, err := json.Marshal(answers(vectors, batch.Cols[1], asked))
	must(b, err)
	must(b, os.WriteFile(path+".json", text, 0o666))
}

// answers returns, for each filter, the exact nearest neighbors of the queries on which recall is
// measured.
func answers(vectors [][]float32, lots *column.Vector, asked [][]float32) map[string][][]uint32 {
	want := map[string][][]uint32{}
	for _, f := range filters {
		among := column.NewBitmap(len(vectors))
		for i, lot := range lots.Int32s {
			if lot < f.lots && i < len(vectors)/int(f.parts) {
				among.Set(i)
			}
		}
		for _, q := range asked[:checked] {
			want[f.String()] = append(want[f.String()], hnswtest.Nearest(schema.DistanceL2, vectors, q, k, among))
		}
	}
	return want
}

func searchAll(b *testing.B, seg segment.Segment, asked [][]float32, want map[string][][]uint32) {
	for _, f := range filters {
		b.Run(f.String(), func(b *testing.B) { search(b, seg, asked, f, want[f.String()]) })
	}
}

func search(b *testing.B, seg segment.Segment, asked [][]float32, f filter, want [][]uint32) {
	if len(want) == 0 {
		b.Fatal("the cached results lack this filter: remove the .json file")
	}
	ctx, engine := &fn.Context{Context: context.Background()}, exec.New(exec.Config{NoResults: true})
	var leaves []*plan.Leaf
	for i, q := range asked {
		vector := strings.ReplaceAll(strings.Trim(fmt.Sprint(q), "[]"), " ", ",")
		leaf, err := compiler.LeafOf(ctx, table, fmt.Sprintf("SELECT id FROM t WHERE %s ORDER BY l2_distance(v, '{%s}') LIMIT %d", f.sql(i), vector, k))
		must(b, err)
		leaves = append(leaves, leaf)
	}
	var found []uint32
	run := func(i int) {
		found = found[:0]
		_, err := engine.RunLeaf(ctx, leaves[i%queries], []segment.Segment{seg}, exec.Options{}, func(rows *column.Batch) error {
			for _, id := range rows.Cols[0].Int32s[:rows.N] {
				found = append(found, uint32(id))
			}
			return nil
		})
		must(b, err)
	}
	var recall float64
	for i := range want {
		run(i)
		recall += hnswtest.Recall(found, want[i]) / checked
	}
	before := testutil.CPUTime()
	for i := checked; b.Loop(); i++ {
		run(i)
	}
	b.ReportMetric(float64(testutil.CPUTime()-before)/float64(b.N), "cpu-ns/op")
	b.ReportMetric(recall, "recall")
}

func must(b *testing.B, err error) {
	if err != nil {
		b.Fatal(err)
	}
}
