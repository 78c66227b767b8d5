package upsert

import (
	"errors"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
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
