package state

import (
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// keyed returns the command that creates a table with a unique key, and a foreign key to column
// "id" of each table in refersTo.
func keyed(name string, refersTo ...string) *pb.Command {
	cmd := createTable(name, "id")
	tab := cmd.GetCreateTable().Table
	tab.Keys = &pb.TableKeys{Unique: []*pb.KeyColumns{{Columns: []string{"id"}}}}
	for _, to := range refersTo {
		tab.Keys.References = append(tab.Keys.References, &pb.KeyReference{Name: "f", Table: to, Columns: []string{"id"}})
	}
	cmd.GetCreateTable().Schema = &pb.Schema{Name: name, Json: tab.SchemaJson}
	return cmd
}

func together(cmds ...*pb.Command) *pb.Command {
	return &pb.Command{Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}}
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

	change := func(name string, keys *pb.TableKeys, rename string) *pb.Command {
		tab := m.st.TablesNamed(name)[0]
		c := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, ConfigJson: []byte("{ }"), Keys: keys, Name: rename}
		if rename != "" {
			c.SchemaJson = tab.SchemaJson
		}
		return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: c}}
	}
	m.rejected(code(clusterstate.CodeKeyReferenced), "cannot drop a key of table p", change("p", &pb.TableKeys{}, ""))
	unique := keyed("").GetCreateTable().Table.Keys
	m.rejected(code(clusterstate.CodeKeyReferenced), "", change("p", unique, "q"))
	m.must(together(change("p", unique, "q"), change("c", keyed("", "q", "c").GetCreateTable().Table.Keys, "")))
	m.must(change("c", unique, ""))
	m.must(change("q", &pb.TableKeys{}, ""))
	m.rejected(code(clusterstate.CodeNoUniqueKey), "no unique constraint matching", change("c", keyed("", "q").GetCreateTable().Table.Keys, ""))

	// The order of DDL within a transaction does not matter, and the foreign keys of uncommitted
	// tables are not checked.
	m.must(together(keyed("b", "a"), keyed("a", "b")))
	pending := keyed("x", "a")
	pending.GetCreateTable().Table.Pending = &pb.PendingTable{Broker: "b"}
	m.must(pending)
	m.must(together(deleteTable("a"), deleteTable("b")))
	m.rejected(missing, `"a" does not exist`, change("x", keyed("", "a").GetCreateTable().Table.Keys, "y"))

	// A table that declares no keys cannot be referenced.
	m.must(putSchema("plain", "id"))
	m.must(createTable("plain", "id"))
	m.rejected(code(clusterstate.CodeNoUniqueKey), "no unique constraint matching", keyed("child", "plain"))
}
