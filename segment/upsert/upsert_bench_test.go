package upsert

import (
	"bytes"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
)

// BenchmarkStart rebuilds an index from sealed segments with distinct keys.
func BenchmarkStart(b *testing.B) {
	const rows, segments = 1 << 20, 4
	for _, typ := range []schema.Type{schema.Int64, schema.Text} {
		b.Run(typ.String(), func(b *testing.B) {
			def := &schema.Table{Name: "t", Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{}},
				Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{{ID: 1, Name: "k", Type: typ}}}}
			fs, rng := vfs.NewMem(), rand.New(rand.NewPCG(1, 1))
			var files []*immutable.Segment
			for s := range segments {
				v := column.New(typ, rows)
				for range rows {
					if typ.Kind() == schema.KindBytes {
						v.AppendString(fmt.Sprintf("%016x", rng.Uint64()))
					} else {
						v.Append(column.IntValue(typ, int64(rng.Uint64()>>20)))
					}
				}
				name := fmt.Sprint("/s", s)
				meta := &segment.Metadata{Name: name, Streamed: true, FirstSeq: uint64(s) * rows}
				if _, err := build.FromBatches(b.Context(), fs, name, []*column.Batch{{N: rows, Cols: []*column.Vector{v}}},
					build.Config{Table: def, Meta: meta}); err != nil {
					b.Fatal(err)
				}
				f, err := immutable.Open(fs, name, immutable.Options{})
				if err != nil {
					b.Fatal(err)
				}
				defer f.Release()
				files = append(files, f)
			}
			before := testutil.CPUTime()
			for b.Loop() {
				x := New(*RuleOf(def), 0, nil, nil)
				for _, f := range files {
					if err := x.IndexRows(f, time.Time{}); err != nil {
						b.Fatal(err)
					}
				}
				b.ReportMetric(float64(x.Stats().KeyBytes)/float64(x.Stats().Keys), "B/key")
				x.Close()
			}
			b.ReportMetric(float64((testutil.CPUTime()-before).Nanoseconds())/float64(b.N)/rows/segments, "cpu-ns/row")
		})
	}
}

var restoredKeys = flag.Uint64("restored-keys", 4<<20, "keys that BenchmarkRestored reads")

// BenchmarkRestored loads a checkpoint.
func BenchmarkRestored(b *testing.B) {
	keys := *restoredKeys
	x := New(Rule{Key: []uint32{1}}, 0, nil, nil)
	defer x.Close()
	for row := range keys {
		h := hash{a: mix(row)}
		if err := x.keys.put(x.keys.find(h), h, row); err != nil {
			b.Fatal(err)
		}
	}
	x.next = keys
	var w bytes.Buffer
	before := testutil.CPUTime()
	if err := x.Save(&w, keys); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(float64((testutil.CPUTime()-before).Nanoseconds())/float64(keys), "save-cpu-ns/key")
	b.ReportMetric(float64(w.Len())/float64(keys), "file-B/key")
	before = testutil.CPUTime()
	for b.Loop() {
		y, err := Restore(bytes.NewReader(w.Bytes()), x.rule, nil, nil)
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(float64(y.Stats().KeyBytes)/float64(keys), "B/key")
		y.Close()
	}
	b.ReportMetric(float64((testutil.CPUTime()-before).Nanoseconds())/float64(b.N)/float64(keys), "cpu-ns/key")
}
