package txn

import (
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func TestKeyHashesOfManyTemporalTablesAreLimited(t *testing.T) {
	f := func(tables, keys, wantListed int) {
		t.Helper()
		var s WriteSet
		for id := range uint32(tables) {
			s.changes = append(s.changes, Change{Table: id + 1, Block: &pb.WriteBlock{KeyHashes: make([]uint32, keys)}})
		}
		listed := 0
		for _, w := range s.commands()[0].GetCommitWrites().Tables {
			if len(w.Blocks[0].KeyHashes) > 0 {
				listed++
			}
		}
		if listed != wantListed {
			t.Errorf("%d of %d tables list their %d keys, want %d", listed, tables, keys, wantListed)
		}
	}
	f(2, clusterstate.MaxCommitKeys, 2)
	f(200, clusterstate.MaxCommitKeys, 3)
	f(100, 10, 100)
	f(1000, 16, 256)
}
