package state

import (
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// withKeys returns a schema with a unique key on its column "id", and a foreign key from that column
// to each table in refersTo.
func withKeys(refersTo ...string) *pb.Schema {
	s := schemaOf(nil, "id")
	s.Constraints = []*pb.Constraint{{Kind: pb.Constraint_UNIQUE, Columns: []uint32{1}}}
	for _, to := range refersTo {
		s.Constraints = append(s.Constraints, &pb.Constraint{
			Kind: pb.Constraint_FOREIGN_KEY, Name: "f", Columns: []uint32{1}, ReferencedTable: to, ReferencedColumns: []string{"id"},
		})
	}
	return s
}

// keyed returns the command that creates a table with the schema withKeys(refersTo...).
func keyed(name string, refersTo ...string) *pb.Command {
	cmd := createTable(name)
	cmd.GetCreateTable().Table.Schema = withKeys(refersTo...)
	return cmd
}

func together(cmds ...*pb.Command) *pb.Command {
	return &pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}}
}

// All writes wait for the state machine, so it must not decode a referenced table for each foreign key.
func TestForeignKeyCheckDoesNotGrowWithReferences(t *testing.T) {
	m := newMachine(t)
	m.must(keyed("p"))
	allocations := func() float64 {
		return testing.AllocsPerRun(3, func() {
			tx := newTx(m.st, m.st.Index+1, &pb.Command{})
			tx.refers = []string{"p"}
			if err := tx.checkForeignKeys(); err != nil {
				t.Fatal(err)
			}
		})
	}
	m.must(keyed("few", "p"))
	few := allocations()
	m.must(keyed("many", slices.Repeat([]string{"p"}, 200)...))
	if many := allocations(); many > few+100 {
		t.Errorf("%v allocations with one foreign key, and %v with 200 more", few, many)
	}
}

// DDL from a stale broker cannot leave a dangling foreign key.
func TestForeignKeyDefinitions(t *testing.T) {
	m := newMachine(t)
	missing := &api.Error{Code: 404}
	code := func(code int) error { return &api.Error{Code: code} }
	m.rejected(missing, `relation "p" does not exist`, keyed("c", "p"))
	m.must(keyed("p"))
	m.must(keyed("c", "p", "c"))
	m.rejected(code(clusterstate.CodeKeyReferenced), "cannot drop table p because other objects depend on it: constraint f on table c", deleteTable("p"))

	change := func(name string, s *pb.Schema, rename string) *pb.Command {
		tab := m.st.TablesNamed(name)[0]
		c := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, ConfigJson: []byte("{ }"), Schema: s, Name: rename}
		return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: c}}
	}
	m.rejected(code(clusterstate.CodeKeyReferenced), "cannot drop a key of table p", change("p", schemaOf(nil, "id"), ""))
	unique := withKeys()
	m.rejected(code(clusterstate.CodeKeyReferenced), "", change("p", unique, "q"))
	m.must(together(change("p", unique, "q"), change("c", withKeys("q", "c"), "")))
	m.must(change("c", unique, ""))
	m.must(change("q", schemaOf(nil, "id"), ""))
	m.rejected(code(clusterstate.CodeNoUniqueKey), "no unique constraint matching", change("c", withKeys("q"), ""))

	// The order of DDL within a transaction does not matter, and the foreign keys of uncommitted
	// tables are not checked.
	m.must(together(keyed("b", "a"), keyed("a", "b")))
	pending := keyed("x", "a")
	pending.GetCreateTable().Table.Pending = &pb.PendingTable{Broker: "b"}
	m.must(pending)
	m.must(together(deleteTable("a"), deleteTable("b")))
	m.rejected(missing, `"a" does not exist`, change("x", withKeys("a"), "y"))

	// A table that declares no keys cannot be referenced.
	m.must(putSchema("plain", "id"))
	m.must(createTable("plain", "id"))
	m.rejected(code(clusterstate.CodeNoUniqueKey), "no unique constraint matching", keyed("child", "plain"))
}
