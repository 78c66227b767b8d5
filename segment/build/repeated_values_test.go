package build

import (
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/index"
)

func TestWideDefaultOfAddedColumn(t *testing.T) {
	const rows, width = 1000, 10_000
	v := column.New(schema.Text, 1)
	v.AppendString(strings.Repeat("x", width))
	field := schema.Field{ID: 1, Name: "added", Type: schema.Text, Missing: column.EncodeMissing(v.Value(0))}
	src := &fakeSegment{meta: segment.Metadata{NumDocs: rows}}
	if d, err := (segmentSource{seg: src}).load(&field); err != nil || d.values != nil || d.dict.DataBytes() != width {
		t.Errorf("the default was not loaded exactly once; error: %v", err)
	}
	f, err := Measure(ctx, MergeInput{Segment: src}, Config{Table: &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{field}}}})
	if got := f.columns[1].plainBytes; err != nil || got < rows*width {
		t.Errorf("measured %d bytes; error: %v", got, err)
	}
}

func TestJSONIndexOfRepeatedDocumentsIsAbandoned(t *testing.T) {
	dict := column.New(schema.JSONB, 1)
	dict.AppendString("[" + strings.Repeat("1,", 1000) + "1]")
	for rows, want := range map[int]error{10: nil, 5000: index.ErrIndexTooLarge} {
		d := &data{typ: schema.JSONB, n: rows, dict: dict, ids: make([]uint32, rows)}
		if err := addDocuments(index.NewJSONBuilder(segment.JSONOptions{}), d); !errors.Is(err, want) {
			t.Errorf("%d rows: got %v, want %v", rows, err, want)
		}
	}
}

func TestRepeatedStringsThatDoNotFitKeepTheirDictionary(t *testing.T) {
	const rows, width = 1000, 10_000
	v := column.New(schema.Text, 1)
	v.AppendString(strings.Repeat("x", width))
	table := &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text, Missing: column.EncodeMissing(v.Value(0))}}},
		Config: &schema.TableConfig{Indexing: schema.IndexingConfig{NoDictionary: []string{"s"}}},
	}
	src := &fakeSegment{meta: segment.Metadata{NumDocs: rows}}
	footprint, err := Measure(ctx, MergeInput{Segment: src}, Config{Table: table})
	if err != nil {
		t.Fatal(err)
	}
	for size, fits := range map[int64]bool{rows * width: false, 100 * rows * width: true} {
		pool := resource.NewPool(size)
		res, err := Segment(ctx, vfs.OS, t.TempDir()+"/s", src, Config{Table: table, Memory: pool})
		if err != nil {
			t.Fatal(err)
		}
		if encoding, err := res.Metadata.Columns[0].Encoding, footprint.Check(pool); (encoding == segment.EncodingDict) == fits || (err == nil) != fits {
			t.Errorf("a pool of %d bytes: got the encoding %v, and Check returns %v", size, encoding, err)
		}
	}
}

func TestBuildFailsIfAColumnExceedsTheHeap(t *testing.T) {
	v := column.New(schema.Text, 1)
	v.AppendString(strings.Repeat("x", 8<<20))
	table := &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "s", Type: schema.Text, Missing: column.EncodeMissing(v.Value(0))}}},
		Config: &schema.TableConfig{},
	}
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(1))
	dir := t.TempDir()
	_, err := Segment(ctx, vfs.OS, dir+"/s", &fakeSegment{meta: segment.Metadata{NumDocs: 2}}, Config{Table: table})
	if files, _ := vfs.OS.List(dir); sqlerr.Code(err) != sqlerr.OutOfMemory || len(files) > 0 {
		t.Errorf("got the error %v and the files %v", err, files)
	}
}

// documents returns n rows in which the given number of distinct 1 kB documents take turns. Only every
// period-th row is not NULL.
func documents(n, distinct, period int) *column.Batch {
	v := column.New(schema.JSONB, n)
	padding := strings.Repeat("x", 1000)
	for i := range n {
		if i%period != 0 {
			v.AppendNull()
		} else {
			v.AppendString(fmt.Sprintf(`{"k": "%s%d"}`, padding, i/period%distinct))
		}
	}
	return &column.Batch{N: n, Cols: []*column.Vector{v}}
}

// Documents that repeat in a segment can be too few to keep their dictionary once rows are deleted, or
// if most rows are NULL. A merge must then predict that it expands them, and must not if they do not fit.
func TestMergeOfRepeatedDocumentsStaysWithinItsPrediction(t *testing.T) {
	testutil.Slow(t)
	const rows = 70_000 // more than repetitiveBytes
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "j", Type: schema.JSONB}}}, Config: &schema.TableConfig{}}
	fs := vfs.NewMem()
	repeated := buildStreamed(t, fs, "repeated", def, 0, documents(rows, 2000, 1))
	distinct := buildStreamed(t, fs, "distinct", def, 0, documents(1500, 1500, 1))
	deleted := roaring.New()
	deleted.AddRange(30_000, rows)
	for name, tc := range map[string]struct {
		inputs   []MergeInput
		pool     int64
		shredded bool
	}{
		"all rows":                   {[]MergeInput{{Segment: repeated}}, 1 << 30, false},
		"deletes":                    {[]MergeInput{{Segment: repeated, Drop: deleted}}, 1 << 30, true},
		"deletes in a small process": {[]MergeInput{{Segment: repeated, Drop: deleted}}, 64 << 20, false},
		"after a shredded input":     {[]MergeInput{{Segment: distinct}, {Segment: repeated, Drop: deleted}}, 64 << 20, false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := Config{Table: def, Meta: &segment.Metadata{}, Memory: resource.NewPool(tc.pool)}
			var total Footprint
			for _, input := range tc.inputs {
				f, err := Measure(ctx, input, cfg)
				if err != nil {
					t.Fatal(err)
				}
				total = total.Plus(f)
			}
			if err := total.Check(cfg.Memory); err != nil {
				t.Fatal(err)
			}
			heap := newHeapMeter()
			cfg.Yield = heap.sample
			res, err := Merge(ctx, vfs.OS, t.TempDir()+"/s", tc.inputs, cfg)
			if err != nil {
				t.Fatal(err)
			}
			if heap.peak > total.Bytes() || total.Bytes() > tc.pool {
				t.Errorf("the heap grew by %d bytes, with a prediction of %d and a pool of %d", heap.peak, total.Bytes(), tc.pool)
			}
			if got := res.Metadata.Columns[0].JSON != nil; got != tc.shredded {
				t.Errorf("the column is shredded: %t", got)
			}
		})
	}
}

// NULLs are no repetitions of a document, so they do not keep a load from expanding the others.
func TestNullsDoNotMakeDocumentsRepetitive(t *testing.T) {
	testutil.Slow(t)
	const present = 70_000
	def := &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "j", Type: schema.JSONB}}}}
	b, err := NewBuilder(Config{Table: def})
	if err == nil {
		err = b.Add(documents(2*present, present/20, 2))
	}
	if err != nil {
		t.Fatal(err)
	}
	if got := b.PeakBytes(); got < 2*present*1000 {
		t.Errorf("predicted %d bytes", got)
	}
}

// A small uploaded file can hold a value that is larger than the heap. Background work measures it first.
func TestMeasureFailsIfAValueExceedsTheHeap(t *testing.T) {
	const size = 8 << 20
	text, list := column.New(schema.Text, 1), column.New(schema.Int64.AsList(), 1)
	text.AppendString(strings.Repeat("x", size))
	list.Elems, list.Offsets, list.N = column.NewConst(column.IntValue(schema.Int64, 1), size/8).Flatten(), []uint32{0, size / 8}, 1
	for _, v := range []*column.Vector{text, list} {
		def := &schema.Table{
			Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "c", Type: v.Type}}},
			Config: &schema.TableConfig{Indexing: schema.IndexingConfig{NoDictionary: []string{"c"}}},
		}
		seg := buildStreamed(t, vfs.NewMem(), "s", def, 0, &column.Batch{N: 1, Cols: []*column.Vector{v}})
		runtime.GC()
		runtime.GC() // empties the pool of chunk buffers
		limit, before := debug.SetMemoryLimit(1), testutil.AllocatedBytes()
		_, err := Measure(ctx, MergeInput{Segment: seg}, Config{Table: def})
		debug.SetMemoryLimit(limit)
		if allocated := testutil.AllocatedBytes() - before; sqlerr.Code(err) != sqlerr.OutOfMemory || allocated >= size {
			t.Errorf("%s: allocated %d bytes; error: %v", v.Type, allocated, err)
		}
	}
}
