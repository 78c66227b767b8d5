package controller

import (
	"errors"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

// A commit under an outdated table name is a conflict, unless it repeats a commit that has succeeded.
func TestRepeatedCommitIgnoresTableNames(t *testing.T) {
	testutil.VirtualTime(t, func(t *testing.T) {
		n := startSingleNode(t, nil)
		register(t, n, serverInstance("s1", 1))
		tab := writableTable(t, n, "")
		commit := func(number uint64, name string) error {
			block := &pb.WriteBlock{Id: "b", Rows: 1, SchemaVersion: tab.SchemaVersion, Data: []byte("rows")}
			c := &pb.CommitWrites{Writer: "w", Number: number, Tables: []*pb.TableWrites{{TableId: tab.Id, Blocks: []*pb.WriteBlock{block}}}}
			_, err := n.Propose(t.Context(), &pb.Command{ExpectedTables: map[string]uint32{name: tab.Id}, Body: &pb.Command_CommitWrites{CommitWrites: c}})
			return err
		}
		if err := errors.Join(commit(1, tab.Name), commit(1, "former")); err != nil {
			t.Error(err)
		}
		if err := commit(2, "former"); !errors.Is(err, api.ErrConflict) {
			t.Errorf("got %v, want a conflict", err)
		}
	})
}
