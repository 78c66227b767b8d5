package state

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func changeTable(tab *pb.Table, change func(*pb.ChangeTable)) *pb.Command {
	c := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, Change: "test"}
	change(c)
	return &pb.Command{User: "ann", Body: &pb.Command_ChangeTable{ChangeTable: c}}
}

func withColumns(columns ...string) func(*pb.ChangeTable) {
	return func(c *pb.ChangeTable) { c.SchemaJson, c.Columns = []byte(strings.Join(columns, ",")), columns }
}

// A renamed column keeps its ID, and a dropped column regains its ID when an older schema is
// restored.
func TestChangeTable(t *testing.T) {
	m := newMachine(t)
	id := m.table() // column IDs: a=1 b=2
	f := func(want string, change func(*pb.ChangeTable), more ...func(*pb.ChangeTable)) {
		t.Helper()
		m.must(changeTable(m.st.Table(id), func(c *pb.ChangeTable) {
			change(c)
			for _, g := range more {
				g(c)
			}
		}))
		if got := columnIDs(m.st.Table(id)); got != want {
			t.Errorf("columns %s, want %s", got, want)
		}
	}
	f("x=1 b=2", withColumns("x", "b"), func(c *pb.ChangeTable) { c.Renamed = map[string]string{"x": "a"} })
	f("x=1", withColumns("x"))
	f("x=1 b=3", withColumns("x", "b"))
	f("a=1 b=2", withColumns("a", "b"), func(c *pb.ChangeTable) { c.RestoreSchemaVersion = 1 })
	f("a=1 b=2", func(c *pb.ChangeTable) { c.ConfigJson = []byte(`{"x":1}`) })

	tab := m.st.Table(id)
	var got []string
	for v := range m.st.TableVersions(id) {
		got = append(got, fmt.Sprintf("%d.%d %s %s %s", v.Version, v.SchemaVersion, v.User, v.SchemaJson, v.ConfigJson))
	}
	want := []string{"1.1  a,b {}", "2.2 ann x,b {}", "3.3 ann x {}", "4.4 ann x,b {}", "5.5 ann a,b {}", `6.5 ann a,b {"x":1}`}
	if !slices.Equal(got, want) {
		t.Errorf("versions %q\nwant %q", got, want)
	}
	if string(m.st.Schema("t").Json) != "a,b" || tab.Version != 6 {
		t.Errorf("schema %s, table version %d", m.st.Schema("t").Json, tab.Version)
	}
	m.rejected(api.ErrConflict, "modified concurrently", changeTable(&pb.Table{Id: id, Version: 2}, withColumns("a")))
	m.rejected(api.ErrNotFound, `no column "z"`, changeTable(tab, func(c *pb.ChangeTable) {
		withColumns("y")(c)
		c.Renamed = map[string]string{"y": "z"}
	}))
	for range 20 { // the error must not depend on map iteration order
		m.rejected(api.ErrNotFound, `no column "p"`, changeTable(tab, func(c *pb.ChangeTable) {
			withColumns("x", "y")(c)
			c.Renamed = map[string]string{"x": "p", "y": "q"}
		}))
	}
	for range maxVersions + 5 {
		m.must(changeTable(m.st.Table(id), func(c *pb.ChangeTable) { c.ConfigJson = []byte("{}") }))
	}
	if n := len(slices.Collect(m.st.TableVersions(id))); n != maxVersions {
		t.Errorf("%d versions are kept", n)
	}
	m.must(deleteTable("t"))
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
	m.rejected(api.ErrNotFound, `schema "u" does not exist`, batch(putSchema("t", "a"), createTable("t", "a"), deleteTable("t"), createTable("u", "a")))
	m.must(batch(putSchema("t", "a"), createTable("t", "a")))
	for v := range m.st.TableVersions(m.st.TableByName("t").GetId()) {
		if v.User != "ann" || v.TimeMicros == 0 {
			t.Errorf("version %v", v)
		}
	}
	m.rejected(api.ErrInvalid, "batches cannot be nested", batch(batch()))
}
