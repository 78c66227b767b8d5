package upsert

import (
	"bytes"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// TestIndexOfLastBucket uses the table bucket with the highest sequence numbers. They exceed the 48
// bits of a key map slot, so the index must store them relative to the bucket's first row.
func TestIndexOfLastBucket(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	def := &schema.Table{Name: "t", Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{}},
		Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{{ID: 1, Name: "k", Type: schema.Int64}}}}
	add := func(x *Index, keys ...int64) {
		fs, v := vfs.NewMem(), column.New(schema.Int64, len(keys))
		for _, k := range keys {
			v.Append(column.IntValue(schema.Int64, k))
		}
		meta := &segment.Metadata{Name: "s", Streamed: true, FirstSeq: x.Next()}
		_, err := build.FromBatches(t.Context(), fs, "/s", []*column.Batch{{N: v.N, Cols: []*column.Vector{v}}}, build.Config{Table: def, Meta: meta})
		must(err)
		seg, err := immutable.Open(fs, "/s", immutable.Options{})
		must(err)
		defer seg.Release()
		must(x.IndexRows(seg, time.Now()))
	}
	first := schema.Bucket(schema.MaxBuckets - 1).FirstSeq()
	x := New(*RuleOf(def), first, nil, nil)
	defer x.Close()
	add(x, 1, 2, 3)
	add(x, 2, 4)
	var checkpoint bytes.Buffer
	must(x.Save(&checkpoint, first+3))
	restored, err := Restore(&checkpoint, *RuleOf(def), nil, nil)
	must(err)
	defer restored.Close()
	add(restored, 2, 4)
	for _, index := range []*Index{x, restored} {
		must(index.keys.deleteFunc(func(row uint64) bool { return row == first }))
		add(index, 1, 3)
		if got := index.dead.word(first); got != 0b110 {
			t.Errorf("the superseded rows are %b, want 110", got)
		}
	}
}
