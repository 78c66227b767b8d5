package txn_test

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/blockstore"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/broker/settings"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// fakeWriter records the row counts of the blocks that are committed and released.
type fakeWriter struct {
	txn.Writer
	err                 error
	committed, released []uint64
}

func (w *fakeWriter) Stage(_ context.Context, _ *schema.Table, rows *column.Batch, _ blockstore.Rejected, _ int) ([]*pb.WriteBlock, error) {
	return []*pb.WriteBlock{{Rows: uint64(rows.N)}}, nil
}

func (*fakeWriter) AwaitBacklog(context.Context, []*pb.WriteBlock) error { return nil }

func (w *fakeWriter) Publish(_ context.Context, cmds []*pb.Command) error {
	if w.err != nil {
		return w.err
	}
	for _, b := range cmds[0].GetCommitWrites().Tables[0].Blocks {
		w.committed = append(w.committed, b.Rows)
	}
	return nil
}

func (w *fakeWriter) Release(blocks []*pb.WriteBlock) {
	for _, b := range blocks {
		w.released = append(w.released, b.Rows)
	}
}

func TestWriteBufferAndSavepoints(t *testing.T) {
	w, table := &fakeWriter{}, &schema.Table{ID: 1, Config: &schema.TableConfig{}, Schema: &schema.Schema{}}
	tx := txn.New(txn.Config{Writer: w}, settings.New())
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	insert := func(key string) {
		rows := &column.Batch{N: 1, Cols: []*column.Vector{column.New(schema.Text, 1)}}
		rows.Cols[0].AppendString(key)
		must(tx.BufferRows(t.Context(), table, rows, func(f func([]byte)) { f([]byte(key)) }, nil))
	}
	tx.Begin()
	insert("a")
	insert("b")
	if !tx.BufferHasKey(1, "a") || tx.BufferHasKey(1, "c") || tx.BufferHasKey(2, "a") {
		t.Error("the write buffer reports the wrong keys")
	}
	must(tx.FlushWrites(t.Context()))
	savepoint := tx.Savepoint()
	must(tx.Apply(t.Context(), txn.Change{Table: 1, Block: &pb.WriteBlock{Rows: 7}}))
	insert("c")
	tx.RollbackTo(savepoint)
	insert("d")
	must(tx.CommitWrites(t.Context()))
	if !slices.Equal(w.committed, []uint64{2, 1}) || !slices.Equal(w.released, []uint64{7, 2, 1}) {
		t.Errorf("committed %v and released %v, want [2 1] and [7 2 1]", w.committed, w.released)
	}
}

// A block that stayed held after a failed commit would keep its object in the deep store forever.
func TestFailedCommitReleasesBlocks(t *testing.T) {
	for _, code := range []string{sqlerr.SerializationFailure, sqlerr.TransactionUnknown} {
		w := &fakeWriter{err: sqlerr.New(code, "failed")}
		tx := txn.New(txn.Config{Writer: w}, settings.New())
		err := tx.Atomically(t.Context(), func() error { return tx.Apply(t.Context(), txn.Change{Table: 1, Block: &pb.WriteBlock{Rows: 1}}) })
		if sqlerr.Code(err) != code || len(w.released) != 1 || tx.DefersCommit() {
			t.Errorf("%s: error %v, released %v", code, err, w.released)
		}
	}
}

func TestRowSetMapsRowsToOwnBlocks(t *testing.T) {
	var set txn.RowSet
	set.AddRow([]byte(clusterstate.UncommittedSegment("a")), 12)
	dead := set.Encode([]*pb.WriteBlock{{Id: "a", Rows: 10}, {Id: "b", Rows: 10}})
	if len(dead) != 1 || dead[0].Segment != "b" {
		t.Fatalf("got %v; want rows of block b", dead)
	}
	rows := roaring.New()
	if err := rows.UnmarshalBinary(dead[0].Rows); err != nil || !slices.Equal(rows.ToArray(), []uint32{2}) {
		t.Errorf("got %v, %v; want row 2", rows, err)
	}
}

// The retry of a committed request is a duplicate, whatever has made the check of its arrays fail.
func TestCommitOnceAfterFailedArrayCheck(t *testing.T) {
	for _, merged := range []bool{false, true} {
		tx, checked := txn.New(txn.Config{Writer: &fakeWriter{err: txn.ErrDuplicateRequest}}, settings.New()), false
		tx.CheckMerges = func(context.Context, *txn.WriteSet, txn.MergedRows) (txn.MergeCheck, error) {
			checked = true
			return txn.MergeCheck{}, sqlerr.New(sqlerr.ConnectionFailure, "the servers are down")
		}
		err := tx.CommitOnce(t.Context(), 1, []byte("key"), nil, func() error {
			return tx.Apply(t.Context(), txn.Change{Table: 1, Block: &pb.WriteBlock{Rows: 1}, Merged: merged})
		})
		if !errors.Is(err, txn.ErrDuplicateRequest) || checked != merged {
			t.Errorf("merged %t: got %v, and checked is %t", merged, err, checked)
		}
	}
}
