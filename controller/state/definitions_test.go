package state

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Commit hashes are persisted and signed, so they must not change.
func TestCommitHashIsStable(t *testing.T) {
	c := &pb.Commit{Number: 1, TimeMicros: 2, Index: 3, Author: "a", Message: "m", Token: "t", Streamed: true, Tables: []*pb.TableCommit{{
		TableId: 4, FirstSeq: 5, EndSeq: 6, SchemaVersion: 7, Rollback: 8, Blocks: []*pb.CommitBlock{{Rows: 1, Digest: []byte("d")}},
		Removal: &pb.Removal{Erased: true, Rows: 9, Rest: []byte("r"), End: 6},
	}}}
	if got := hex.EncodeToString(clusterstate.CommitHash(c)); got != "3b112a01bd1714bbe74e0ea6a888b71bb6575c38bb69a558be28ef7c9c3bfdf4" {
		t.Errorf("got %s", got)
	}
}

// TestRecordedDefinitions checks that each change to a view adds only that view to the commit
// log, and that the recorded definitions survive archiving and a snapshot.
func TestRecordedDefinitions(t *testing.T) {
	h := newHistory(t)
	put := func(body string) *pb.Commit {
		old := h.st.objects.Named("view", "v")
		h.must(&pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{
			ExpectedVersion: old.GetVersion(), Object: &pb.SQLObject{Id: old.GetId(), Kind: "view", Name: "v", Definition: []byte(body), Uses: []uint32{h.a}},
		}}})
		return h.st.commits.Commit(h.st.commits.Head())
	}
	h.commit(1, nil, h.writes(h.a, 1, "x"))
	if c := put("old"); c.Number != 2 || c.Message != "CREATE VIEW v" {
		t.Fatalf("after CREATE VIEW: %v", c)
	}
	if c := put("new"); c.Message != "ALTER VIEW v" || len(c.Definitions) != 1 || string(c.Definitions[0].Body) != "new" {
		t.Fatalf("after ALTER VIEW: %v", c)
	}
	put("newer")
	h.must(h.archive(2, "commits/c/0"))
	for _, body := range []string{"after archiving", "after a snapshot"} {
		if c := put(body); len(c.Definitions) != 1 {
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

// TestTagsAreRecordedOneByOne checks the index of tag names, and that the work for a new tag does not grow
// with the number of tags.
func TestTagsAreRecordedOneByOne(t *testing.T) {
	h := newHistory(t)
	h.commit(1, nil, h.writes(h.a, 1, "x"))
	put := func(old *pb.SQLObject, name string) *pb.Command {
		o := &pb.SQLObject{Id: old.GetId(), Kind: clusterstate.KindTag, Name: name, Definition: []byte(`{"tag":{"commit":1}}`)}
		return &pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{Object: o, ExpectedVersion: old.GetVersion()}}}
	}
	allocations := func() float64 {
		return testing.AllocsPerRun(10, func() { h.st.Apply(h.st.Index+1, put(nil, "new")) })
	}
	few := allocations()
	for i := range 200 {
		h.must(put(nil, fmt.Sprint("t", i)))
	}
	if many := allocations(); many > few+100 {
		t.Errorf("a tag takes %v allocations at first, and %v after 200 tags", few, many)
	}
	tag := h.st.objects.Named(clusterstate.KindTag, "t7")
	h.rejected(api.ErrConflict, "already exists", put(nil, "T7"))
	h.rejected(api.ErrInvalid, "cannot replace", put(tag, "renamed"))
	h.must(&pb.Command{Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: tag.Id}}})
	if c := h.st.commits.Commit(202); c.GetMessage() != "DROP TAG t7" || len(c.Definitions) != 1 {
		t.Errorf("after DROP TAG: %v", c)
	}
	h.must(put(nil, "T7"))
}
