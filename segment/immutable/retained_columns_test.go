package immutable

import (
	"math/rand/v2"
	"runtime"
	"sync/atomic"
	"testing"
	"weak"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/startree/treetest"
)

// singleColumnFile returns a segment whose column 1 holds v.
func singleColumnFile(t *testing.T, v *column.Vector, indexing schema.IndexingConfig) *Segment {
	t.Helper()
	fs, fields := vfs.NewMem(), []schema.Field{{ID: 1, Name: "x", Type: v.Type}}
	table := &schema.Table{Schema: &schema.Schema{Name: "t", Fields: fields}, Config: &schema.TableConfig{Indexing: indexing}}
	if _, err := build.FromBatches(ctx, fs, "seg", []*column.Batch{{N: v.N, Cols: []*column.Vector{v}}}, build.Config{Table: table, StarTrees: treetest.Compiler{}}); err != nil {
		t.Fatal(err)
	}
	s, err := Open(fs, "seg", Options{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Release)
	return s
}

// sortedFile returns a segment whose column has a skip index of between 1 and 2 kB.
func sortedFile(t *testing.T) *Segment {
	t.Helper()
	v := column.New(schema.Int64, 0)
	for i := range 6000 {
		v.Append(column.IntValue(schema.Int64, int64(i/100)))
	}
	return singleColumnFile(t, v, schema.IndexingConfig{SortedColumn: "x"})
}

func firstColumn(t *testing.T, s *Segment) *Column {
	t.Helper()
	c, err := s.column(0)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// keepsColumn reports whether the first column of s outlasts its use.
func keepsColumn(t *testing.T, s *Segment) bool {
	t.Helper()
	c := weak.Make(firstColumn(t, s))
	runtime.GC()
	return c.Value() != nil
}

// The caches of dictionary matches and of global dictionaries have the identity as their key.
func TestReopenedDictionaryKeepsItsIdentity(t *testing.T) {
	s := sortedFile(t)
	first := firstColumn(t, s).Dictionary().Identity()
	if keepsColumn(t, s) {
		t.Fatal("the column is not large")
	}
	if firstColumn(t, s).Dictionary().Identity() != first {
		t.Error("the identity has changed")
	}
}

// Readers of JSON open their sub-columns for each batch, and most sub-columns have NULLs.
func TestNullsDoNotMakeAnOrdinaryColumnLarge(t *testing.T) {
	const rows = 20 << 16
	v, rng := &column.Vector{Type: schema.Int32, N: rows, Nulls: column.NewBitmap(rows)}, rand.New(rand.NewPCG(1, 1))
	for range rows {
		v.Int32s = append(v.Int32s, rng.Int32())
	}
	v.Nulls.Set(7)
	if !keepsColumn(t, singleColumnFile(t, v, schema.IndexingConfig{})) {
		t.Error("the column's checksums are verified again after each collection")
	}
}

// On a server with very many segments, the footers alone reach the limit.
func TestSortedColumnIsRetainedWithoutRoom(t *testing.T) {
	s := sortedFile(t)
	var counter atomic.Int64
	s.RetainColumns(&counter, 0)
	if !keepsColumn(t, s) || counter.Load() == 0 || firstColumn(t, s).UncountedBytes() != 0 {
		t.Errorf("the column is not both kept and counted; the counter is %d", counter.Load())
	}
}

// A star-tree shares the dictionaries of its dimensions, so it must not keep those that the memory budget does not cover.
func TestStarTreeIsKeptOnlyWithItsDictionaries(t *testing.T) {
	const rows = 5000
	v := &column.Vector{Type: schema.Type{ID: schema.TypeNumeric}, N: rows}
	for row := range int64(rows) {
		v.Decimals = append(v.Decimals, column.DecimalFromInt64(row*7919%rows, 0))
	}
	tree := schema.StarTreeConfig{Dimensions: []string{"x"}, Metrics: []schema.StarTreeMetric{{Function: "COUNT", Column: "*"}}}
	s := singleColumnFile(t, v, schema.IndexingConfig{StarTrees: []schema.StarTreeConfig{tree}})
	var counter atomic.Int64
	for _, limit := range []int64{0, 1 << 20} {
		s.RetainColumns(&counter, limit)
		recs, err := s.StarTrees()[0].Records()
		if err != nil {
			t.Fatal(err)
		}
		opened := weak.Make(recs.(*treeRecords))
		runtime.GC()
		if kept := opened.Value() != nil; kept != (limit > 0) || kept != (counter.Load() > 0) {
			t.Errorf("with a limit of %d bytes, the tree is kept: %v, and %d bytes are counted", limit, kept, counter.Load())
		}
	}
}
