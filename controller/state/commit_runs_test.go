package state

import (
	"bytes"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// archive returns the command that archives the oldest n commits.
func (h *history) archive(n int, object string) *pb.Command {
	h.t.Helper()
	list := h.st.commits.OldCommits(n, 1)
	r, _, err := clusterstate.PackCommits(list)
	if err != nil {
		h.t.Fatal(err)
	}
	r.Object = object
	return &pb.Command{Body: &pb.Command_ArchiveCommits{ArchiveCommits: &pb.ArchiveCommits{Run: r}}}
}

// TestOldCommits checks that idempotency tokens, IF HEAD conditions and rollbacks still work for
// commits that have been archived.
func TestOldCommits(t *testing.T) {
	h := newHistory(t)
	for i := range 10 {
		h.commit(int64(1000*i), &pb.CommitInfo{Token: fmt.Sprint("file-", i)}, h.writes(h.a, 2, fmt.Sprint("x", i)))
	}
	var whole []*pb.Commit
	for c := range h.st.commits.All() {
		whole = append(whole, c)
	}
	h.rejected(api.ErrInvalid, "must name the object", h.archive(4, ""))
	first := h.archive(4, "commits/c/0")
	h.must(first)
	h.must(first) // a retry is idempotent
	h.must(h.archive(3, "commits/c/1"))
	gap := h.archive(2, "x")
	gap.GetArchiveCommits().Run.First++
	h.rejected(api.ErrConflict, "do not match the oldest", gap)
	if list := h.st.commits.OldCommits(2, 2); list != nil {
		t.Errorf("%d of 3 commits would be archived", len(list))
	}
	last := h.archive(2, "x").GetArchiveCommits()
	last.Run.Last, last.Run.Hash = 10, h.st.commits.Commit(10).Hash
	h.rejected(api.ErrConflict, "the latest", &pb.Command{Body: &pb.Command_ArchiveCommits{ArchiveCommits: last}})

	st, err := Read(bytes.NewReader(snapshotOf(t, h.st)))
	if err != nil {
		t.Fatal(err)
	}
	h.st = st
	if r := h.st.commits.RunAt(1); r.GetLast() != 4 || !bytes.Equal(r.Hash, whole[3].Hash) {
		t.Errorf("the first run is %v", r)
	}
	if r := h.st.commits.RunAt(5); r.GetObject() != "commits/c/1" {
		t.Errorf("the second run is %v", r)
	}
	if r := h.st.commits.RunAt(2); r != nil {
		t.Error("a run begins with its second commit")
	}
	h.must(h.command(1, &pb.CommitInfo{Token: "file-2"}, h.writes(h.a, 2, "x2")))
	if n := h.st.commits.Head(); n != 10 {
		t.Errorf("a repeated token created commit %d", n)
	}
	for code, cmd := range map[int]*pb.Command{
		clusterstate.CodeTokenReused: h.command(1, &pb.CommitInfo{Token: "file-2"}, h.writes(h.a, 2, "other")),
		clusterstate.CodeHeadMoved:   h.command(1, &pb.CommitInfo{HasHead: true, IfHead: 9}, h.writes(h.a, 2, "y")),
	} {
		var e *api.Error
		if err := h.apply(cmd).Err(); !errors.As(err, &e) || e.Code != code {
			t.Errorf("%v, want the code %d", err, code)
		}
	}
	if c := h.commit(99, nil, &pb.TableWrites{TableId: h.a, Rollback: 2}); c.Number != 11 || !bytes.Equal(c.Hash, clusterstate.CommitHash(c)) {
		t.Errorf("the commit after the archived runs is %v", c)
	}
	h.rejected(api.ErrNotFound, "commit 12 does not exist", h.command(1, nil, &pb.TableWrites{TableId: h.a, Rollback: 12}))
}

// BenchmarkStreamedCommits measures the daily growth of the state at four commits per second.
func BenchmarkStreamedCommits(b *testing.B) {
	const commits, perDay = 4096, 4 * 86400
	h := newHistory(b)
	for i := range commits + 1 {
		w := h.writes(h.a, 1000, fmt.Sprintf("%032d", i))
		from, to := &pb.StreamPosition{Offset: []byte{byte(i >> 8), byte(i)}}, &pb.StreamPosition{Offset: []byte{byte((i + 1) >> 8), byte(i + 1)}}
		if w.OffsetRanges = []*pb.OffsetRange{{From: from, To: to}}; i == 0 {
			w.OffsetRanges[0].From = nil
		}
		h.must(h.command(int64(i*250_000+i%777), &pb.CommitInfo{Author: "kafka:rates", Token: fmt.Sprintf("0:%d-%d", 100*i, 100*i+100)}, w))
	}
	size := func(list ...proto.Message) (n float64) {
		for _, m := range list {
			n += float64(proto.Size(m))
		}
		return n * perDay / commits / 1e6
	}
	whole := 0.0
	for c := range h.st.commits.All() {
		whole += size(c)
	}
	for b.Loop() {
		list := h.st.commits.OldCommits(commits, 1)
		r, records, err := clusterstate.PackCommits(list)
		if err != nil {
			b.Fatal(err)
		}
		b.ReportMetric(whole, "whole-MB/day")
		b.ReportMetric(size(r), "state-MB/day")
		b.ReportMetric(float64(len(records))*perDay/commits/1e6, "records-MB/day")
	}
}
