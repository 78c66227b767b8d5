package state

import (
	"bytes"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func putObject(o *pb.SQLObject, version uint32) *pb.Command {
	return &pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{Object: o, ExpectedVersion: version}}}
}

func dropObject(id uint32) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: id}}}
}

// The state checks the names too, because brokers race and the REST API bypasses them.
func TestIndexAndTableNamesConflict(t *testing.T) {
	m := newMachine(t)
	table := m.table()
	index := func(name string) *pb.Command {
		return putObject(&pb.SQLObject{Kind: "index", Name: name, Uses: []uint32{table}}, 0)
	}
	m.rejected(api.ErrConflict, `table "t" already exists`, index("t"))
	m.must(index("i"))
	m.rejected(api.ErrConflict, `index "i" already exists`, bareTable("i"))
}

func TestObjects(t *testing.T) {
	m := newMachine(t)
	table := m.table()
	m.must(putObject(&pb.SQLObject{Kind: "view", Name: "v", Uses: []uint32{table}, Definition: []byte("1")}, 0))
	v := m.st.objects.Named("view", "V")
	if v.GetId() <= table || v.Version != 1 || v.CreatedMicros == 0 {
		t.Fatalf("the view %v", v)
	}
	m.must(putObject(&pb.SQLObject{Kind: "comment", Name: "c", Uses: []uint32{v.Id}}, 0))
	m.must(putObject(&pb.SQLObject{Kind: "comment", Name: "d", Uses: []uint32{table}}, 0))

	m.rejected(api.ErrConflict, "view v depends on it", deleteTable("t"))
	m.rejected(api.ErrConflict, `view "v" already exists`, putObject(&pb.SQLObject{Kind: "view", Name: "V"}, 0))
	m.rejected(api.ErrConflict, `table "t" already exists`, putObject(&pb.SQLObject{Kind: "view", Name: "t"}, 0))
	m.must(putSchema("v", "a"))
	m.rejected(api.ErrConflict, `view "v" already exists`, createTable("v", "a"))
	m.rejected(api.ErrConflict, "modified concurrently", putObject(&pb.SQLObject{Id: v.Id, Kind: "view", Name: "w"}, 7))
	m.rejected(api.ErrNotFound, "a dependency was dropped", putObject(&pb.SQLObject{Kind: "view", Name: "x", Uses: []uint32{99}}, 0))
	m.rejected(api.ErrNotFound, "object with id 99 does not exist", dropObject(99))

	m.must(putObject(&pb.SQLObject{Id: v.Id, Kind: "view", Name: "w", Uses: []uint32{table}}, 1))
	if read, err := Read(bytes.NewReader(snapshotOf(t, m.st))); err != nil || read.Object(v.Id).GetName() != "w" || read.Object(v.Id).Version != 2 {
		t.Errorf("after a snapshot: %v, %v", read.Object(v.Id), err)
	}
	m.must(dropObject(v.Id))
	m.must(deleteTable("t"))
	if n := len(slices.Collect(m.st.Objects())); n != 0 {
		t.Errorf("%d dependent objects remain after the drop", n)
	}
}

func renamed(name string) func(*pb.ChangeTable) {
	return func(c *pb.ChangeTable) {
		c.Name, c.Schema, c.ConfigJson = name, schemaOf(nil, "a", "b"), []byte("{}")
	}
}

// A new table atomically takes over the name of an old one, which is how dbt replaces tables.
func TestRenameTable(t *testing.T) {
	m := newMachine(t)
	old := m.table()
	m.must(putSchema("t~1", "a", "b"))
	create := createTable("t~1", "a", "b")
	create.GetCreateTable().Table.Pending = &pb.PendingTable{Broker: "b"}
	m.must(create)
	next := m.st.TableByName("t~1")
	if next.GetPending() == nil {
		t.Fatal("an uncommitted table is not marked as pending")
	}
	m.rejected(api.ErrConflict, `table "t" already exists`, changeTable(next, renamed("T")))
	m.rejected(api.ErrInvalid, "requires both", changeTable(next, func(c *pb.ChangeTable) { c.Name = "u" }))
	m.must(&pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: []*pb.Command{
		changeTable(m.st.Table(old), renamed("t_backup")), changeTable(next, renamed("t")),
	}}}})
	if a, b := m.st.TableByName("t"), m.st.TableByName("t_backup"); a.GetId() != next.Id || b.GetId() != old || a.Pending != nil {
		t.Errorf("t is %v, t_backup %v", a, b)
	}
	if m.st.TableByName("t~1") != nil || m.st.Schema("t~1") != nil || m.st.Schema("t_backup") == nil {
		t.Error("the old name is left")
	}
	m.must(changeTable(m.st.TableByName("t"), renamed("T")))
	if tab := m.st.TableByName("t"); tab.GetName() != "T" {
		t.Errorf("another spelling: %v", tab)
	}
}

// Sequence values are never allocated twice.
func TestAllocateSequence(t *testing.T) {
	m := newMachine(t)
	table := m.table()
	m.must(putObject(&pb.SQLObject{Kind: "sequence", Name: "s", Uses: []uint32{table}, Definition: []byte("1")}, 0))
	id := m.st.objects.Named("sequence", "s").Id
	draw := func(n uint64) *pb.Command {
		return &pb.Command{Body: &pb.Command_AllocateSequence{AllocateSequence: &pb.AllocateSequence{ObjectId: id, Count: n}}}
	}
	f := func(cmd *pb.Command, want uint64) {
		t.Helper()
		if m.must(cmd); m.st.Object(id).Allocated != want {
			t.Errorf("%d sequence values allocated, want %d", m.st.Object(id).Allocated, want)
		}
	}
	f(draw(32), 32)
	f(draw(0), 32)
	f(draw(64), 96)
	f(putObject(&pb.SQLObject{Id: id, Kind: "sequence", Name: "renamed", Uses: []uint32{table}, Definition: []byte("1")}, 1), 96)
	m.rejected(api.ErrConflict, "allocated values from it concurrently",
		putObject(&pb.SQLObject{Id: id, Kind: "sequence", Name: "s", Definition: []byte("2"), Allocated: 95}, 2))
	f(putObject(&pb.SQLObject{Id: id, Kind: "sequence", Name: "s", Uses: []uint32{table}, Definition: []byte("2"), Allocated: 96}, 2), 0)
	m.rejected(api.ErrConflict, "already exists", createTable("s", "a"))
	m.must(deleteTable("t")) // also drops the sequence, which table t owns
	m.rejected(api.ErrNotFound, "dropped", draw(1))
}

func TestDependencyCyclesAreRejected(t *testing.T) {
	m := newMachine(t)
	view := func(name string, uses ...string) *pb.Command {
		old := m.st.objects.Named("view", name)
		o := &pb.SQLObject{Id: old.GetId(), Kind: "view", Name: name}
		for _, used := range uses {
			o.Uses = append(o.Uses, m.st.objects.Named("view", used).Id)
		}
		return putObject(o, old.GetVersion())
	}
	m.must(view("a"))
	m.must(view("b", "a"))
	m.must(view("c", "b"))
	m.rejected(api.ErrConflict, `view "a" would depend on itself`, view("a", "c"))
	m.must(view("c", "a", "b")) // two paths to one view are not a cycle
}
