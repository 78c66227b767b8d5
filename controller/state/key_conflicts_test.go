package state

import (
	"bytes"
	"encoding/binary"
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func keysOf(written uint64, hashes ...uint64) *pb.KeyWrites {
	out := &pb.KeyWrites{Written: written, Any: len(hashes) == 0}
	for _, h := range hashes {
		out.Hashes = binary.LittleEndian.AppendUint64(out.Hashes, h)
	}
	return out
}

// A commit conflicts if another transaction may have written one of its unique keys since its
// snapshot.
func TestKeys(t *testing.T) {
	m := newMachine(t)
	tx := newTx(m.st, 9, &pb.Command{})
	tab, p := &pb.Table{Id: 7, Name: "t"}, &pb.Partition{TableId: 7, Id: clusterstate.WritePartition}
	write := func(rows uint64, w *pb.KeyWrites, want error) {
		t.Helper()
		tx.setPartition(clone(p))
		if err := tx.keys.Check(tab, tx.Partition(tab.Id, clusterstate.WritePartition), w, p.Written, tx.own[tab.Id]); !errors.Is(err, want) {
			t.Errorf("%v after %d rows: %v, want %v", w, p.Written, err, want)
		} else if err == nil {
			tx.keys.Record(tab, p, w, p.Written)
			p.Written += rows
		}
	}
	write(2, keysOf(0, 3, 8), nil)
	write(1, keysOf(2, 8), nil) // no conflict: the snapshot includes the earlier write of key 8
	write(1, keysOf(0, 1, 8), api.ErrConflict)
	write(1, keysOf(0, 1, 9), nil)
	write(5, keysOf(3), api.ErrConflict)
	write(5, keysOf(4), nil)
	write(1, keysOf(4, 77), api.ErrConflict)
	write(1, &pb.KeyWrites{Written: 9, Hashes: make([]byte, 7)}, api.ErrInvalid)
	write(0, &pb.KeyWrites{Written: 8, RequireNoInserts: true}, api.ErrConflict)
	write(0, &pb.KeyWrites{Written: 9, RequireNoInserts: true}, nil)
	tx.own = map[uint32]uint64{7: 5} // a transaction does not conflict with itself
	write(0, &pb.KeyWrites{Written: 4, RequireNoInserts: true}, nil)
	write(0, keysOf(4, 77), nil)
	tx.own = nil
	refers := keysOf(9, 5)
	refers.Referenced = keysOf(0, 6).Hashes
	write(1, refers, nil)
	write(0, &pb.KeyWrites{Written: 9, Freed: keysOf(0, 5).Hashes}, nil)
	write(0, &pb.KeyWrites{Written: 9, Freed: keysOf(0, 6).Hashes}, api.ErrConflict)
	tx.setPartition(p)

	var buf bytes.Buffer
	if _, err := tx.State.WriteTo(&buf); err != nil {
		t.Fatal(err)
	}
	back, err := Read(&buf)
	if err != nil || countRecords(back.keys.Snapshot) != 6 {
		t.Fatalf("a snapshot keeps %d entries, %v", countRecords(back.keys.Snapshot), err)
	}

	many := make([]uint64, maxRecentKeys)
	for i := range many {
		many[i] = uint64(100 + i)
	}
	write(maxRecentKeys, keysOf(9, many...), nil)
	write(1, keysOf(4, 1), api.ErrConflict) // a conflict is assumed: the key hashes since that snapshot were evicted
	tx.keys.DropTable(7)
	if countRecords(tx.keys.Snapshot) != 0 {
		t.Errorf("%d entries remain for a dropped table", countRecords(tx.keys.Snapshot))
	}
}

// A transaction may delete rows only if its catalog is recent enough to include every foreign key
// that references the table.
func TestDeleteRequiresCurrentForeignKeys(t *testing.T) {
	m, tab := writable(t)
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "1", Rows: 9, Data: []byte("x")}}}))
	seg := m.st.writeSegment(tab, 0).Name
	remove := func(row uint32, known uint64) *pb.Command {
		cmd := deleteRows(tab, seg, 0, row)
		cmd.GetCommitWrites().Tables[0].CatalogIndex = known
		return cmd
	}
	m.must(remove(0, 0))
	m.must(&pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{
		TableId: tab, ExpectedVersion: m.st.Table(tab).Version, ConfigJson: []byte("{ }"), Keys: keyed("").GetCreateTable().Table.Keys,
	}}})
	child := keyed("child", "t", "child")
	before := m.index
	m.must(&pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{child, remove(1, before)}}}})
	m.rejected(api.ErrConflict, "that references it", remove(2, before))
	m.rejected(api.ErrConflict, "that references it", m.writes(tab, &pb.TableWrites{Truncate: true, CatalogIndex: before}))
	m.must(remove(2, m.index))
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "2", Rows: 1, Data: []byte("x")}}}))
	for _, name := range []string{"t", "child"} {
		if got := m.st.TablesNamed(name)[0].ReferencedIndex; got != before+1 {
			t.Errorf("table %s is referred to since %d, want %d", name, got, before+1)
		}
	}
}
