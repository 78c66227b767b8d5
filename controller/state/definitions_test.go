package state

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// TestHashFormat1 pins the hash of the commits that earlier releases wrote.
func TestHashFormat1(t *testing.T) {
	c := &pb.Commit{Number: 1, TimeMicros: 2, Index: 3, Author: "a", Message: "m", Token: "t", Streamed: true, Tables: []*pb.TableCommit{{
		TableId: 4, FirstSeq: 5, EndSeq: 6, SchemaVersion: 7, Rollback: 8, Blocks: []*pb.CommitBlock{{Rows: 1, Digest: []byte("d")}},
		Removal: &pb.Removal{Erased: true, Rows: 9, Rest: []byte("r"), End: 6},
	}}}
	if got := hex.EncodeToString(clusterstate.CommitHash([]byte("p"), c)); got != "c19fb805bb21013c9d1c9a68e2e6a02c7aa6db69700bde31171e20e6ba745577" {
		t.Errorf("got %s", got)
	}
}

// TestDefinitionsAfterUpgrade checks that the first change to a view after an upgrade records both
// its old and its new definition in the commit hash chain, and that the recorded definitions
// survive archiving and a snapshot.
func TestDefinitionsAfterUpgrade(t *testing.T) {
	h := newHistory(t)
	put := func(body string, chained bool) *pb.Commit {
		old := h.st.objects.Named("view", "v")
		h.must(&pb.Command{ChainDefinitions: chained, Body: &pb.Command_PutObject{PutObject: &pb.PutObject{
			ExpectedVersion: old.GetVersion(), Object: &pb.SQLObject{Id: old.GetId(), Kind: "view", Name: "v", Definition: []byte(body), Uses: []uint32{h.a}},
		}}})
		return h.st.commits.Commit(h.st.commits.Head())
	}
	h.commit(1, nil, h.writes(h.a, 1, "x"))
	if c := put("old", false); c.Number != 1 || c.HashFormat != 0 {
		t.Fatalf("before the upgrade: %v", c)
	}
	if c := put("new", true); c.Message != "ALTER VIEW v" || len(c.Definitions) != 4 || string(c.Definitions[2].Body) != "old" {
		t.Fatalf("after the upgrade: %v", c)
	}
	put("newer", true)
	h.must(h.archive(2, ""))
	for _, body := range []string{"after archiving", "after a snapshot"} {
		if c := put(body, true); len(c.Definitions) != 1 {
			t.Errorf("%s: %v", body, c)
		}
		var snapshot bytes.Buffer
		_, err := h.st.WriteTo(&snapshot)
		if err == nil {
			h.st, err = Read(&snapshot)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}
