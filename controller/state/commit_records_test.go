package state

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// history is a test fixture with two writable temporal tables.
type history struct {
	*machine
	a, b uint32
}

func newHistory(t testing.TB) history {
	h := history{machine: newMachine(t)}
	h.must(putServer("s1"))
	for _, x := range []struct {
		name string
		id   *uint32
	}{{"a", &h.a}, {"b", &h.b}} {
		cmd := createTable(x.name, "k", "v")
		cmd.GetCreateTable().Table.Temporal, cmd.GetCreateTable().Table.Type = true, "OFFLINE"
		h.must(cmd)
		*x.id = h.st.TableByName(x.name).Id
		h.must(propose(*x.id, &pb.Partition{Id: clusterstate.WritePartition, Name: "writes", StartOffset: clusterstate.WriteOffset(0)}))
	}
	return h
}

func (h *history) writes(id uint32, rows uint64, digest string) *pb.TableWrites {
	return &pb.TableWrites{TableId: id, Blocks: []*pb.WriteBlock{{
		Id: digest, Rows: rows, SchemaVersion: h.st.Table(id).SchemaVersion, Digest: []byte(digest), Data: []byte("rows"),
	}}}
}

func (h *history) command(micros int64, info *pb.CommitInfo, tables ...*pb.TableWrites) *pb.Command {
	return &pb.Command{TimeMicros: micros, Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: tables, Info: info}}}
}

// commit applies and returns a commit.
func (h *history) commit(micros int64, info *pb.CommitInfo, tables ...*pb.TableWrites) *pb.Commit {
	h.t.Helper()
	c := &pb.Commit{}
	if err := proto.Unmarshal(h.must(h.command(micros, info, tables...)).Response, c); err != nil {
		h.t.Fatal(err)
	}
	return c
}

// TestCommits checks that commits to temporal tables get consecutive numbers and increasing
// timestamps, and have valid hashes.
func TestCommits(t *testing.T) {
	h := newHistory(t)
	first := h.commit(1000, &pb.CommitInfo{Author: "ann", Message: "feed"}, h.writes(h.a, 3, "x"), h.writes(h.b, 2, "y"))
	if first.Number != 1 || first.Author != "ann" || len(first.Tables) != 2 || first.Tables[1].EndSeq != 2 {
		t.Fatalf("the first commit is %v", first)
	}
	second := h.commit(10, nil, h.writes(h.a, 4, "z"))
	if second.Number != 2 || second.TimeMicros != 1001 || second.Tables[0].FirstSeq != 3 || second.Tables[0].EndSeq != 7 {
		t.Errorf("the second commit, after the clock moved backward, is %v", second)
	}
	back := h.commit(5000, nil, &pb.TableWrites{TableId: h.a, Rollback: 1})
	if back.Number != 3 || back.Tables[0].Rollback != 1 || back.Tables[0].FirstSeq != 7 {
		t.Errorf("a rollback is %v", back)
	}
	h.rejected(api.ErrNotFound, "commit 9 does not exist", h.command(1, nil, &pb.TableWrites{TableId: h.a, Rollback: 9}))
	h.rejected(api.ErrConflict, "cannot be physically deleted", h.command(1, nil, &pb.TableWrites{TableId: h.a, Truncate: true}))
	h.rejected(api.ErrConflict, "is temporal", &pb.Command{Body: &pb.Command_BeginLoad{
		BeginLoad: &pb.BeginLoad{TableId: h.a, Key: "l", Mode: pb.LoadMode_LOAD_APPEND},
	}})

	st, err := Read(bytes.NewReader(snapshotOf(t, h.st)))
	if err != nil {
		t.Fatal(err)
	}
	for c := range st.commits.All() {
		if !bytes.Equal(c.Hash, clusterstate.CommitHash(c)) {
			t.Errorf("commit %d has the wrong hash", c.Number)
		}
	}
	h.st = st // continue from the restored state
	if next := h.commit(1, nil, h.writes(h.b, 1, "q")); next.Number != 4 || next.TimeMicros != 5001 {
		t.Errorf("the first commit after a snapshot restore is %v", next)
	}
}

// TestCommitConditions covers the preconditions of a commit: idempotency tokens, IF HEAD (the table
// is unchanged since a given commit) and read conflicts.
func TestCommitConditions(t *testing.T) {
	h := newHistory(t)
	code := func(want int, cmd *pb.Command) {
		t.Helper()
		var e *api.Error
		if err := h.apply(cmd).Err(); !errors.As(err, &e) || e.Code != want {
			t.Errorf("%v, want the code %d", err, want)
		}
	}
	token := &pb.CommitInfo{Token: "file-1"}
	h.commit(1, token, h.writes(h.a, 3, "x"))
	h.must(h.command(2, token, h.writes(h.a, 3, "x")))
	if h.st.commits.Head() != 1 || h.st.written(h.a) != 3 {
		t.Errorf("the same token made commit %d of %d rows", h.st.commits.Head(), h.st.written(h.a))
	}
	code(clusterstate.CodeTokenReused, h.command(3, token, h.writes(h.a, 3, "o")))
	code(clusterstate.CodeTokenReused, h.command(3, token, h.writes(h.b, 3, "x")))

	h.commit(4, nil, h.writes(h.b, 1, "y"))
	h.commit(5, &pb.CommitInfo{HasHead: true, IfHead: 1}, h.writes(h.a, 1, "z")) // the later commit changed only the other table
	code(clusterstate.CodeHeadMoved, h.command(6, &pb.CommitInfo{HasHead: true, IfHead: 2}, h.writes(h.a, 1, "w")))

	h.rejected(api.ErrConflict, "concurrent", h.command(7, &pb.CommitInfo{Base: 2, Reads: []uint32{h.a}}, h.writes(h.b, 1, "v")))
	h.commit(8, &pb.CommitInfo{Base: 2, Reads: []uint32{h.b}}, h.writes(h.a, 1, "v"))
	if numbers := slices.Collect(h.st.commits.All()); len(numbers) != 4 || numbers[3].Number != 4 {
		t.Errorf("%d commits after the rejections, want 4", len(numbers))
	}
}

// TestCommitOfDefinition checks that a schema change of a temporal table creates a commit.
func TestCommitOfDefinition(t *testing.T) {
	h := newHistory(t)
	h.commit(1, nil, h.writes(h.a, 3, "x"))
	tab := h.st.Table(h.a)
	h.must(&pb.Command{User: "ann", Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{
		TableId: h.a, ExpectedVersion: tab.Version, Schema: schemaOf(tab.Schema, "k", "v", "w"),
	}}})
	c := h.st.commits.Commit(2)
	if c == nil || c.Author != "ann" || c.Tables[0].SchemaVersion != 2 || c.Tables[0].FirstSeq != 3 || c.Tables[0].EndSeq != 3 {
		t.Errorf("the commit of a new column is %v", c)
	}
}

// TestTokenOfMixedCommit covers a transaction that writes both temporal and other tables. When its
// idempotency token is reused, only the changes to temporal tables are compared.
func TestTokenOfMixedCommit(t *testing.T) {
	h := newHistory(t)
	cmd := createTable("plain", "k")
	cmd.GetCreateTable().Table.Type = "OFFLINE"
	h.must(cmd)
	plain := h.st.TableByName("plain").Id
	h.must(propose(plain, &pb.Partition{Id: clusterstate.WritePartition, Name: "writes", StartOffset: clusterstate.WriteOffset(0)}))
	both := func() *pb.Command {
		return h.command(1, &pb.CommitInfo{Token: "x"}, h.writes(h.a, 3, "x"), &pb.TableWrites{
			TableId: plain,
			Blocks:  []*pb.WriteBlock{{Id: "p", Rows: 2, SchemaVersion: 1, Data: []byte("rows")}},
		})
	}
	h.must(both())
	h.must(both())
	if h.st.commits.Head() != 1 || h.st.written(plain) != 2 {
		t.Errorf("sent twice, there are %d commits and %d rows", h.st.commits.Head(), h.st.written(plain))
	}
	back := &pb.CommitInfo{Token: "back"}
	h.commit(2, back, &pb.TableWrites{TableId: h.a, Rollback: 1})
	h.must(h.command(3, back, &pb.TableWrites{TableId: h.a, Rollback: 1}))
	for _, other := range []*pb.TableWrites{{TableId: h.b, Rollback: 1}, {TableId: h.a, Rollback: 2}} {
		if err := h.apply(h.command(3, back, other)).Err(); err == nil {
			t.Errorf("%v was deduplicated against a different rollback", other)
		}
	}
}

// TestTemporalSegmentsCannotBeDeleted checks that only retired or lost segments of a temporal table can be deleted.
func TestTemporalSegmentsCannotBeDeleted(t *testing.T) {
	h := newHistory(t)
	sealed := &pb.Segment{Name: "old", TableId: h.a, Partition: clusterstate.WritePartition, Status: pb.SegmentStatus_SEGMENT_DURABLE, Rows: 5, Records: 5}
	merged := &pb.Segment{
		Name:          "merged",
		TableId:       h.a,
		Partition:     clusterstate.WritePartition,
		Status:        pb.SegmentStatus_SEGMENT_DURABLE,
		Sequence:      1,
		RetiredMicros: 1,
	}
	s := newTx(h.st, 99, &pb.Command{})
	s.setSegment(sealed)
	s.setSegment(merged)
	h.st = &s.State
	h.rejected(api.ErrConflict, "DROP TABLE to remove all history", deleteSegments(h.a, "merged", "old"))
	h.must(deleteSegments(h.a, "merged"))
	lost := deleteSegments(h.a, "old")
	lost.GetDeleteSegments().Lost = true
	h.must(lost)
	if h.st.Segment("old") != nil || h.st.Segment("merged") != nil {
		t.Error("deletable segments were not deleted")
	}
	if err := checkRowsPreserved(h.st.Table(h.a), false, []*pb.Segment{sealed}, []*pb.Segment{{Rows: 4, Purged: 1}}); err == nil {
		t.Error("a task was allowed to remove rows from a temporal table")
	}
}

// A feeder must have seen the latest change marks, and an operator's move of an offset clears them.
func TestChangeMarks(t *testing.T) {
	h := newHistory(t)
	commit := func(r *pb.OffsetRange, marks *pb.ChangeMarks) error {
		return h.apply(h.command(1, nil, &pb.TableWrites{TableId: h.a, OffsetRanges: []*pb.OffsetRange{r}, ChangeMarks: marks})).Err()
	}
	stored := func() *pb.ChangeMarks { return h.st.Partition(h.a, clusterstate.WritePartition).ChangeMarks }
	at, marks := &pb.StreamPosition{}, &pb.ChangeMarks{Version: 1, Sources: []*pb.SourceMarks{{Source: 1}}}
	if err := commit(&pb.OffsetRange{To: at}, marks); err != nil || !proto.Equal(stored(), marks) {
		t.Fatalf("the first commit stored %v: %v", stored(), err)
	}
	if err := commit(&pb.OffsetRange{To: &pb.StreamPosition{Partition: 1}}, marks); !errors.Is(err, api.ErrConflict) {
		t.Errorf("a commit of another partition with outdated marks: %v", err)
	}
	err := commit(&pb.OffsetRange{From: at, To: &pb.StreamPosition{Moves: 1}}, nil)
	if err != nil || !proto.Equal(stored(), &pb.ChangeMarks{Version: 2}) {
		t.Errorf("a move left %v: %v", stored(), err)
	}
}

// TestCommitKeys checks that key hashes can prove a read conflict-free only if hashes exist for
// every commit since the read.
func TestCommitKeys(t *testing.T) {
	h := newHistory(t)
	apply := func(info *pb.CommitInfo, w *pb.TableWrites) error {
		return h.apply(h.command(1, info, w)).Err()
	}
	write := func(table uint32, rollback uint64, hashes ...uint32) {
		t.Helper()
		w := h.writes(table, 1, "x")
		w.Rollback, w.Blocks[0].KeyHashes = rollback, hashes
		if err := apply(nil, w); err != nil {
			t.Fatal(err)
		}
	}
	check := func(w *pb.TableWrites, base uint64, want int, hashes []uint32) {
		t.Helper()
		info := &pb.CommitInfo{Base: base, Reads: []uint32{h.a}, ReadKeys: []*pb.CommitKeys{{TableId: h.a, Commit: base, Hashes: hashes}}}
		got := &api.Error{}
		if err := apply(info, w); err != nil && !errors.As(err, &got) || got.Code != want {
			t.Errorf("read of %v at commit %d: %v, want code %d", hashes, base, err, want)
		}
	}
	read := func(base uint64, want int, hashes ...uint32) {
		t.Helper()
		check(&pb.TableWrites{TableId: h.a}, base, want, hashes)
	}
	const unsure = clusterstate.CodeKeysMayConflict
	write(h.a, 0, 1, 5)
	write(h.b, 0)
	write(h.a, 0, 7)
	var err error
	if h.st, err = Read(bytes.NewReader(snapshotOf(t, h.st))); err != nil {
		t.Fatal(err)
	}
	read(0, 0, 2, 6)
	read(0, unsure, 2, 5)
	read(1, 0, 2, 5)
	read(1, unsure)
	read(3, 0)
	write(h.a, 0) // a commit without key hashes, as if it had too many keys
	read(3, unsure, 2)
	write(h.a, 1, 7)
	read(4, unsure, 2)
	for range 300 {
		write(h.a, 0, 7)
	}
	read(5, unsure, 2)
	read(100, 0, 2)

	// Commits of stream records conflict with SQL writes and truncations, but not with other
	// commits of stream records.
	partition := uint32(0)
	feed := func(base, rollback uint64, want int, hashes ...uint32) {
		t.Helper()
		partition++
		w := h.writes(h.a, 1, "x")
		w.Rollback, w.OffsetRanges = rollback, []*pb.OffsetRange{{To: &pb.StreamPosition{Partition: partition}}}
		check(w, base, want, hashes)
	}
	head := h.st.CommitLog().Head()
	feed(head, 0, 0, 2)
	feed(head, 0, 0, 2)
	feed(head, 0, 0)
	read(head, unsure, 2)
	feed(head-1, 0, unsure, 7)
	feed(head-1, 0, unsure)
	feed(head, clusterstate.RollbackToEmpty, 0)
	feed(head, 0, unsure, 2)
}

// The load of a temporal table records files, and is committed by the commit that names it.
func TestCommitRecordsFiles(t *testing.T) {
	h := newHistory(t)
	open := func(key string, files ...uint64) *pb.Load {
		cmd := begin(h.a, key, pb.LoadMode_LOAD_APPEND)
		cmd.GetBeginLoad().Files, cmd.GetBeginLoad().Backfill = files, true
		return h.load(cmd)
	}
	expect := func(when string, want FileState) {
		t.Helper()
		if got := h.st.LoadedFiles(h.a, []uint64{1, 10})[0].State; got != want {
			t.Errorf("%s, the state of the file is %d", when, got)
		}
	}
	first := open("first", 1, 10)
	overlapping := open("overlapping", 1, 10, 2, 20)
	h.rejected(api.ErrConflict, "is temporal", stage(first.Id, "s", 1))
	h.commit(1, nil, h.writes(h.a, 1, "w"))
	expect("after another commit", FileNew)
	before := &pb.Seal{Head: h.st.commits.Head()}
	h.commit(2, &pb.CommitInfo{Token: "first", Load: first.Id}, h.writes(h.a, 3, "x"))
	expect("after its commit", FileLoaded)
	h.rejected(api.ErrConflict, "loaded concurrently", h.command(3, &pb.CommitInfo{Token: "overlapping", Load: overlapping.Id}, h.writes(h.a, 3, "y")))
	for seal, want := range map[*pb.Seal]int{before: 0, {Head: h.st.commits.Head()}: 2} {
		if got := h.st.sourceFiles(h.st.Table(h.a), nil, seal); len(got) != want {
			t.Errorf("the manifest of commit %d has the files %v", seal.Head, got)
		}
	}
	h.must(tidy(first.Id))
	for i := range maxFinishedLoads + 5 {
		l := open(fmt.Sprint("more", i), uint64(100+i), 1)
		h.commit(4, &pb.CommitInfo{Token: l.Key, Load: l.Id}, h.writes(h.a, 1, l.Key))
		h.must(tidy(l.Id))
	}
	expect("after many loads", FileLoaded)
}

// A run that is killed leaves its load open, and the next run may use the same key for other rows.
func TestReusedKeyRecordsOnlyCommittedFiles(t *testing.T) {
	h := newHistory(t)
	open := func(key string, file uint64) uint64 {
		cmd := begin(h.a, key, pb.LoadMode_LOAD_APPEND)
		cmd.GetBeginLoad().Files, cmd.GetBeginLoad().Backfill = []uint64{file, 1}, true
		return h.load(cmd).Id
	}
	killed, rerun := open("files", 1), open("files", 2)
	if open("files", 2) != rerun {
		t.Error("a retry has opened another load")
	}
	h.rejected(api.ErrConflict, "no longer open", h.command(1, &pb.CommitInfo{Token: "files", Load: killed}, h.writes(h.a, 1, "late")))
	h.rejected(api.ErrConflict, "not for the table", h.command(1, &pb.CommitInfo{Token: "files", Load: rerun}, h.writes(h.b, 1, "other")))
	h.commit(1, &pb.CommitInfo{Token: "files", Load: rerun}, h.writes(h.a, 1, "x"))
	open("no files", 3)
	h.commit(2, &pb.CommitInfo{Token: "no files"}, h.writes(h.a, 1, "y"))
	if got, want := h.st.LoadedFiles(h.a, []uint64{1, 1, 2, 1, 3, 1}), []LoadedFile{{}, {FileLoaded, rerun}, {}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
