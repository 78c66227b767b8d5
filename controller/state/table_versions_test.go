package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func changeTable(tab *pb.Table, change func(*pb.ChangeTable)) *pb.Command {
	c := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, Change: "test"}
	change(c)
	return &pb.Command{User: "ann", Body: &pb.Command_ChangeTable{ChangeTable: c}}
}

// setColumns returns the command that gives a table the named columns.
func setColumns(tab *pb.Table, columns ...string) *pb.Command {
	return changeTable(tab, func(c *pb.ChangeTable) { c.Schema = schemaOf(tab.Schema, columns...) })
}

func TestChangeTable(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	m.must(setColumns(m.st.Table(id), "a"))
	m.must(setColumns(m.st.Table(id), "a", "b"))
	m.must(changeTable(m.st.Table(id), func(c *pb.ChangeTable) { c.ConfigJson = []byte(`{"x":1}`) }))
	m.must(changeTable(m.st.Table(id), func(c *pb.ChangeTable) { c.Schema, c.KeepSchemaVersion = m.st.Table(id).Schema, true }))

	tab := m.st.Table(id)
	var got []string
	for v := range m.st.TableVersions(id) {
		got = append(got, fmt.Sprintf("%d.%d %s %s %s", v.Version, v.SchemaVersion, v.User, columnIDs(v.Schema), v.ConfigJson))
	}
	want := []string{"1.1  a=1 b=2 {}", "2.2 ann a=1 {}", "3.3 ann a=1 b=3 {}", `4.3 ann a=1 b=3 {"x":1}`, `5.3 ann a=1 b=3 {"x":1}`}
	if !slices.Equal(got, want) {
		t.Errorf("versions %q\nwant %q", got, want)
	}
	if columnIDs(m.st.Schema("t")) != "a=1 b=3" || len(tab.SchemaHistory) != 2 || columnIDs(clusterstate.SchemaAt(tab, 1)) != "a=1 b=2" {
		t.Errorf("schema %v, table %v", m.st.Schema("t"), tab)
	}
	m.rejected(api.ErrConflict, "modified concurrently", setColumns(&pb.Table{Id: id, Version: 2}, "a"))
	m.rejected(api.ErrInvalid, "has no columns", setColumns(tab))
	for range maxVersions + 5 {
		m.must(changeTable(m.st.Table(id), func(c *pb.ChangeTable) { c.ConfigJson = []byte("{}") }))
	}
	if n := len(slices.Collect(m.st.TableVersions(id))); n != maxVersions {
		t.Errorf("%d versions are kept", n)
	}
	m.must(deleteTable("t"))
	m.must(purgeDropped(id))
	if n := m.st.versions.Len(); n != 0 {
		t.Errorf("%d versions of a deleted table", n)
	}
}

// A batch is atomic.
func TestBatch(t *testing.T) {
	m := newMachine(t)
	batch := func(cmds ...*pb.Command) *pb.Command {
		return &pb.Command{User: "ann", Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}}
	}
	m.rejected(api.ErrNotFound, `schema "u" does not exist`, batch(putSchema("t", "a"), createTable("t", "a"), deleteTable("t"), fromStoredSchema("u", 1)))
	m.must(batch(putSchema("t", "a"), createTable("t", "a")))
	for v := range m.st.TableVersions(m.st.TableByName("t").GetId()) {
		if v.User != "ann" || v.TimeMicros == 0 {
			t.Errorf("version %v", v)
		}
	}
	m.rejected(api.ErrInvalid, "batches cannot be nested", batch(batch()))
}

// An open transaction repeats all its changes for each statement.
func TestChangeTableSharesOldSchemas(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	allocations := func() float64 {
		cmd := setColumns(m.st.Table(id), "a", "b", "c")
		return testing.AllocsPerRun(10, func() { m.st.ApplyPart(m.st.Index+1, cmd) })
	}
	before := allocations()
	for range 200 {
		m.must(setColumns(m.st.Table(id), "a", "b"))
	}
	if after := allocations(); after > before+200 {
		t.Errorf("a change takes %.0f allocations after 200 others, and %.0f before", after, before)
	}
}
