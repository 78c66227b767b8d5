package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestTimeAdvancesDespiteClock(t *testing.T) {
	l, e := &CommitLog{}, logEntry{Index: 1, Command: &pb.Command{}, Emit: func(*pb.Change) {}}
	for _, now := range []int64{100, 50, 200} {
		e.Command.TimeMicros = now
		l.Append(e, &pb.Commit{Tables: []*pb.TableCommit{{TableId: 7}}})
	}
	if l.CommitMicros(2) != 101 || l.CommitAt(199) != 2 || l.Head() != 3 || l.LastChange(7) != 3 {
		t.Errorf("commits: %v", slices.Collect(l.All()))
	}
}

func TestEraseAndDropRemoveKeyHashes(t *testing.T) {
	l, e := &CommitLog{}, logEntry{Index: 1, Command: &pb.Command{}, Emit: func(*pb.Change) {}}
	for _, table := range []uint32{7, 8, 9} {
		l.Append(e, &pb.Commit{Tables: []*pb.TableCommit{{TableId: table, EndSeq: 1}}})
		l.AddKeys(&pb.CommitKeys{TableId: table, Commit: l.Head(), Hashes: []uint32{1}})
	}
	l.Append(e, &pb.Commit{Tables: []*pb.TableCommit{{TableId: 7, Removal: &pb.Removal{Erased: true}}}})
	l.DropTable(8)
	var tables []uint32
	l.Snapshot(func(r *pb.SnapshotRecord) bool {
		tables = append(tables, r.GetCommitKeys().GetTableId())
		return true
	})
	if !slices.Equal(tables, []uint32{9}) {
		t.Errorf("the snapshot has key hashes of tables %v, want [9]", tables)
	}
}

func TestDDLDoesNotSerializeOtherTables(t *testing.T) {
	const versions = 2000
	st := New()
	st.tables.Set(key32(99), &pb.Table{Id: 99, Temporal: true, Schema: &pb.Schema{}, SchemaHistory: slices.Repeat([]*pb.Schema{{}}, versions)})
	allocations := testing.AllocsPerRun(3, func() { // the first call is not counted
		put := &pb.PutObject{Object: &pb.SQLObject{Kind: clusterstate.KindFunction, Name: fmt.Sprint("f", st.Index)}}
		st, _ = st.Apply(st.Index+1, &pb.Command{Body: &pb.Command_PutObject{PutObject: put}})
	})
	if st.commits.Head() != 4 || allocations >= versions {
		t.Errorf("%d commits took %v allocations each", st.commits.Head(), allocations)
	}
}

func TestBatchWithoutUserHasAnAuthor(t *testing.T) {
	st := New()
	st.tables.Set(key32(99), &pb.Table{Id: 99, Temporal: true, Schema: &pb.Schema{}})
	put := &pb.PutObject{Object: &pb.SQLObject{Kind: clusterstate.KindFunction, Name: "f"}}
	transaction := &pb.Batch{Commands: []*pb.Command{{User: "analyst", Body: &pb.Command_PutObject{PutObject: put}}}}
	st, _ = st.Apply(1, &pb.Command{Body: &pb.Command_Batch{Batch: transaction}})
	if c := st.commits.Commit(1); c.GetAuthor() != "analyst" {
		t.Errorf("got the commit %v", c)
	}
}
