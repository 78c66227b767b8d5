package temporal

import (
	"errors"
	"flag"
	"fmt"
	"strconv"
	"testing"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/temporal/offheap"
)

// manyKeys builds a table of n keys, each with the given number of consecutive periods, in segments
// of about a million rows. Each period lists the keys in a different order. types gives the types
// of the key columns, whose IDs start at 3.
func manyKeys(tb testing.TB, n, periods int, types ...schema.Type) (Columns, []segment.Segment, []Rows) {
	tb.Helper()
	const first, segmentRows = 3 << 40, 1 << 20
	cols := Columns{From: 1, To: 2, Op: schema.OpColumnID, Time: schema.Date}
	s := &schema.Schema{Name: "t", Fields: []schema.Field{{ID: 1, Name: "vf", Type: schema.Date}, {ID: 2, Name: "vt", Type: schema.Date}}}
	cfg := &schema.TableConfig{}
	for i, typ := range types {
		f := schema.Field{ID: uint32(3 + i), Name: fmt.Sprint("k", i), Type: typ}
		s.Fields, cols.Key, cfg.Indexing.NoDictionary = append(s.Fields, f), append(cols.Key, f.ID), append(cfg.Indexing.NoDictionary, f.Name)
	}
	var segs []segment.Segment
	for fs, row := vfs.NewMem(), 0; row < n*periods; {
		b := &column.Batch{N: min(segmentRows, n*periods-row)}
		for _, f := range s.Fields {
			b.Cols = append(b.Cols, column.New(f.Type, b.N))
		}
		meta := &segment.Metadata{Name: fmt.Sprint("s", row), FirstSeq: first + uint64(row), Streamed: true}
		for end := row + b.N; row < end; row++ {
			period := int64(row / n)
			b.Cols[0].Append(column.IntValue(schema.Date, period))
			b.Cols[1].Append(column.IntValue(schema.Date, period+1))
			for i := range types {
				b.Cols[2+i].Append(keyValue(types, i, row%n*[]int{1, 7919, 104729}[period%3]%n))
			}
		}
		res, err := build.FromBatches(tb.Context(), fs, meta.Name, []*column.Batch{b}, build.Config{
			Table: &schema.Table{ID: 1, Name: "t", Schema: s, Config: cfg},
			Meta:  meta,
		})
		segs = append(segs, openBuilt(tb, fs, res, err))
	}
	return cols, segs, []Rows{{first, first + uint64(n*periods)}}
}

// keyValue returns column i of a key of manyKeys, which has one or two columns.
func keyValue(types []schema.Type, i, key int) column.Value {
	if len(types) == 2 {
		key = []int{key / 100, key % 100}[i]
	}
	if types[i] == schema.Text {
		return column.TextValue("US" + strconv.Itoa(1e9+key))
	}
	return column.IntValue(types[i], int64(key))
}

var manyKeyCount = flag.Int("keys", 2_500_000, "distinct keys in BenchmarkManyKeys")

// BenchmarkManyKeys measures a table with three rows per key, on the heap and entirely in files.
func BenchmarkManyKeys(b *testing.B) {
	for _, types := range [][]schema.Type{{schema.Int64}, {schema.Text}, {schema.Int32, schema.Int32}} {
		b.Run(fmt.Sprint(types), func(b *testing.B) {
			cols, segs, seen := manyKeys(b, *manyKeyCount, 3, types...)
			b.Run("heap", func(b *testing.B) { benchmarkManyKeys(b, nil, cols, segs, seen, types) })
			b.Run("files", func(b *testing.B) { benchmarkManyKeys(b, offheap.NewMemory(0, b.TempDir()), cols, segs, seen, types) })
		})
	}
}

func benchmarkManyKeys(b *testing.B, m *offheap.Memory, cols Columns, segs []segment.Segment, seen []Rows, types []schema.Type) {
	t := NewTable(m, "", cols)
	defer func() { t.Release() }()
	run := func(name string, f func() error) {
		b.Run(name, func(b *testing.B) {
			start := cpuMillis()
			for b.Loop() {
				if err := f(); err != nil {
					b.Fatal(err)
				}
			}
			b.ReportMetric((cpuMillis()-start)/float64(b.N), "cpu-ms/op")
			b.ReportMetric(float64(t.Bytes()+t.MappedBytes())/1e6, "MB")
		})
	}
	resolve := func(q Query) error {
		t.results = nil
		q.Seen, q.UnderPressure = seen, alwaysSpill
		_, err := t.Resolve(segs, &q)
		return err
	}
	point := func() error { // uses only the first column of a composite key
		sets := make([][]uint32, len(types))
		sets[0] = one(t.Keys().Code(0, keyValue(types, 0, *manyKeyCount-1000)))
		return resolve(Query{Valid: At(1), Clip: true, Keys: t.Keys().Select(sets, 100)})
	}
	run("index", func() error {
		t.Release()
		t = NewTable(m, "", cols)
		return t.Index(segs, &Query{})
	})
	run("first point", point) // builds the posting lists; use -benchtime 1x
	run("point", point)
	run("as of", func() error { return resolve(Query{Valid: At(1)}) })
	run("as of, clipped", func() error { return resolve(Query{Valid: At(1), Clip: true}) })
	run("all valid time", func() error { return resolve(Query{Valid: Always}) })
}

// eachBatch must deliver all events of a key in exactly one batch, regardless of the batch size.
func TestBatchesPartitionKeys(t *testing.T) {
	const keys, periods = 1000, 3
	cols, segs, seen := manyKeys(t, keys, periods, schema.Int32)
	table := NewTable(nil, "", cols)
	for _, table.batch = range []int{1, 7, 90, 100, keyBatchEvents} {
		r, n := table.newResolver(&Query{Seen: seen, Valid: Always}), 0
		err := errors.Join(r.openAll(segs), r.eachBatch(func(events []event) error {
			for _, e := range events {
				if int(e.key) != n/periods || len(events)%periods != 0 {
					return fmt.Errorf("key %d in a batch of %d events", e.key, len(events))
				}
				n++
			}
			return nil
		}))
		if r.close(); err != nil || n != keys*periods {
			t.Errorf("batch size %d: %d events: %v", table.batch, n, err)
		}
	}
}
