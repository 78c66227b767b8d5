package upsert

import (
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
	"github.com/alluviumdb/alluvium/internal/vfs"
	"github.com/alluviumdb/alluvium/segment"
	"github.com/alluviumdb/alluvium/segment/build"
	"github.com/alluviumdb/alluvium/segment/immutable"
	"github.com/alluviumdb/alluvium/segment/mutable"
)

func TestLongKeysAreReadInSmallBatches(t *testing.T) {
	const rows, keyBytes = 500, 300_000
	live, err := mutable.New(mutable.Config{Name: "s", Table: &schema.Table{
		Schema: &schema.Schema{Fields: []schema.Field{{ID: 1, Name: "k", Type: schema.Text}}}, Config: &schema.TableConfig{},
	}})
	if err != nil {
		t.Fatal(err)
	}
	keys := column.Encoded{N: rows, Values: column.New(schema.Text, 1), IDs: make([]uint32, rows)}
	keys.Values.AppendBytes(make([]byte, keyBytes))
	if err := errors.Join(live.AppendRuns(rows, []column.Encoded{keys}), live.Commit(mutable.Commit{})); err != nil {
		t.Fatal(err)
	}
	r, err := newReader(live.Snapshot(), &Rule{Key: []uint32{1}})
	if err != nil {
		t.Fatal(err)
	}
	var b batch
	for next := uint64(0); next < rows; next = b.end {
		if err := r.read(next, &b); err != nil || b.seqs[0] != next || len(b.vec.Data) > 2*maxBatchBytes {
			t.Fatalf("from row %d: read %d bytes (error: %v)", next, len(b.vec.Data), err)
		}
	}
	x := New(Rule{Key: []uint32{1}}, 0, nil, nil)
	defer x.Close()
	if err := x.IndexRows(live.Snapshot(), time.Now()); err != nil || x.rows.vec.MemoryBytes() > maxIdleBatchBytes {
		t.Errorf("the idle index keeps a buffer of %d bytes (error: %v)", x.rows.vec.MemoryBytes(), err)
	}
}

// Each batch reads comparison values from earlier segments. On a minion, those do not keep a dictionary of decimals.
func TestComparisonDoesNotDecodeEarlierKeys(t *testing.T) {
	const rows, batches = 20_000, 20
	const dictionaryBytes = 24 * rows
	def := &schema.Table{Name: "t", Schema: &schema.Schema{PrimaryKey: []string{"k"}, Fields: []schema.Field{
		{ID: 1, Name: "k", Type: schema.Type{ID: schema.TypeNumeric}, NotNull: true}, {ID: 2, Name: "at", Type: schema.Int64},
	}}, Config: &schema.TableConfig{Upsert: &schema.UpsertConfig{Compare: "at"}}}
	def.Config.Indexing.Inverted = []string{"k"}
	keys, times := &column.Vector{Type: def.Schema.Fields[0].Type, N: rows}, &column.Vector{Type: schema.Int64, N: rows}
	for row := range int64(rows) {
		keys.Decimals, times.Int64s = append(keys.Decimals, column.DecimalFromInt64(row*7919%rows, 0)), append(times.Int64s, row)
	}
	fs := vfs.NewMem()
	if _, err := build.FromBatches(t.Context(), fs, "s", []*column.Batch{{N: rows, Cols: []*column.Vector{keys, times}}}, build.Config{Table: def}); err != nil {
		t.Fatal(err)
	}
	file, err := immutable.Open(fs, "s", immutable.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer file.Release()
	x, err := indexOf(*RuleOf(def), []segment.Segment{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	b, before := batch{prevValues: make([]int64, 1)}, testutil.AllocatedBytes()
	for row := range uint64(batches) {
		runtime.GC()
		if err := x.fetchValues(&b, []valueRead{{row: row}}); err != nil || b.prevValues[0] != int64(row) {
			t.Fatalf("row %d has the value %d (error: %v)", row, b.prevValues[0], err)
		}
	}
	if bytes := testutil.AllocatedBytes() - before; bytes > 2*dictionaryBytes {
		t.Errorf("allocated %d bytes", bytes)
	}
}
