package controller

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// TestTableIDs changes one table alternately through Pinot's API, which matches by name, and through
// DDL commands, which carry IDs.
func TestTableIDs(t *testing.T) { testutil.VirtualTime(t, testTableIDs) }

func testTableIDs(t *testing.T) {
	n := startSingleNode(t, nil)
	register(t, n, serverInstance("Server_a_1", 1))
	call := func(method, path, body string) string {
		t.Helper()
		status, answer := n.call(t, method, path, body)
		if status != http.StatusOK {
			t.Fatalf("%s %s: %d %s", method, path, status, answer)
		}
		return answer
	}
	document := func(columns ...string) string {
		specs := `{"name":"` + strings.Join(columns, `","dataType":"INT"},{"name":"`) + `","dataType":"INT"}`
		return `{"schemaName":"t","tags":["kept"],"primaryKeyColumns":["k"],"dimensionFieldSpecs":[` + specs + `]}`
	}
	change := func(edit func(*schema.Schema)) error {
		tab := n.State().TableByName("t")
		s, err := clusterstate.DecodeSchema(tab.Schema)
		if err != nil {
			t.Fatal(err)
		}
		edit(s)
		c := &pb.ChangeTable{TableId: tab.Id, ExpectedVersion: tab.Version, Schema: clusterstate.EncodeSchema(s)}
		_, err = n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Commands: []*pb.Command{{Body: &pb.Command_ChangeTable{ChangeTable: c}}}})
		return err
	}
	expect := func(table, want string) {
		t.Helper()
		tab := n.State().TableByName(table)
		got := fmt.Sprint("v", tab.SchemaVersion)
		for _, c := range tab.Schema.Columns {
			got += fmt.Sprintf(" %s=%d", c.Name, c.Id)
		}
		for _, k := range tab.Schema.Constraints {
			got += fmt.Sprintf(" %s=%d", k.Name, k.Id)
		}
		if got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}

	call("POST", "/schemas", document("k", "a"))
	call("POST", "/tables", `{"tableName":"t","tableType":"OFFLINE"}`)
	expect("t", "v1 k=1 a=2 t_pkey=1")
	call("PUT", "/schemas/t?force=true", document("b", "k"))
	call("PUT", "/schemas/t", document("a", "b", "k"))
	expect("t", "v3 a=4 b=3 k=1 t_pkey=1")

	// A key that Alluvium ignores is returned, but changing it does not start a schema version.
	submitted := strings.Replace(document("a", "b", "k"), "kept", "changed", 1)
	call("PUT", "/schemas/t", submitted)
	if got := call("GET", "/schemas/t", ""); strings.TrimSpace(got) != submitted {
		t.Errorf("got %s, want %s", got, submitted)
	}
	expect("t", "v3 a=4 b=3 k=1 t_pkey=1")

	// The IDs alone say that a and b swap their names, and then that a is dropped and added again.
	err := errors.Join(
		change(func(s *schema.Schema) { s.Fields[0].Name, s.Fields[1].Name, s.PrimaryKeyName = "b", "a", "declared" }),
		change(func(s *schema.Schema) { s.Fields[1].ID = 0 }))
	if err != nil {
		t.Fatal(err)
	}
	expect("t", "v5 b=4 a=5 k=1 declared=1")
	if err := change(func(s *schema.Schema) { s.Fields[1].ID = 2 }); !errors.Is(err, api.ErrInvalid) {
		t.Errorf("reusing the ID of a dropped column: %v", err)
	}

	// The translation can be submitted again, and a document without the key's name keeps that name.
	call("PUT", "/schemas/t", call("GET", "/schemas/t", ""))
	call("PUT", "/schemas/t", document("b", "a", "k"))
	expect("t", "v5 b=4 a=5 k=1 declared=1")

	// A rollback restores old IDs, but does not issue the later ones again.
	call("POST", "/v1/tables/t/rollback?version=1", "")
	call("PUT", "/schemas/t", document("k", "a", "c"))
	expect("t", "v7 k=1 a=2 c=6 t_pkey=1")

	rename := takesName(n.State().TableByName("t"), "u")
	if _, err := n.ApplyDDL(t.Context(), &pb.ApplyDDLRequest{Commands: []*pb.Command{rename}}); err != nil {
		t.Fatal(err)
	}
	expect("u", "v7 k=1 a=2 c=6 t_pkey=1")
}
