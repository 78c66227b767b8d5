package build

import (
	"errors"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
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
	f, err := Measure(ctx, src, &schema.Table{Schema: &schema.Schema{Fields: []schema.Field{field}}})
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
	footprint, err := Measure(ctx, src, table)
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
