package state

import (
	"fmt"
	"slices"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/ledger"
)

func pauseTable(id uint32, paused bool) *pb.Command {
	return &pb.Command{User: "ann", Body: &pb.Command_PauseTable{PauseTable: &pb.PauseTable{TableId: id, Paused: paused, Reason: "repairs"}}}
}

func moveOffsets(id uint32, moves ...*pb.OffsetMove) *pb.Command {
	return &pb.Command{Body: &pb.Command_MoveOffsets{MoveOffsets: &pb.MoveOffsets{TableId: id, Moves: moves}}}
}

func commitSegments(id uint32, partitions ...uint32) *pb.Command {
	return &pb.Command{Body: &pb.Command_CommitSegments{CommitSegments: &pb.CommitSegments{TableId: id, Partitions: partitions}}}
}

func commitLoad(id, segments uint64) *pb.Command {
	return &pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: id, Segments: segments}}}
}

func TestCloneKeepsPauseThatGuardsKeys(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	cloneAs := func(name string) *pb.Table {
		cmd := adoption(name, m.manifestOf(m.st.Table(id)))
		cmd.GetBatch().Commands[0].GetCreateTable().Table.Type = "REALTIME"
		m.must(cmd)
		return m.st.TableByName(name)
	}
	pause := pauseTable(id, true)
	pause.GetPauseTable().Code = clusterstate.TableDuplicateKeys
	m.must(pause)
	if p := cloneAs("paused").Pause; !NeedsDecision(p) {
		t.Errorf("the clone's pause is %v", p)
	}
	m.must(pauseTable(id, false))
	if tab := cloneAs("resumed"); tab.Pause != nil || !tab.DuplicateKeysAccepted {
		t.Errorf("after the operator has accepted the duplicates, the clone is %v", tab)
	}
}

func TestPauseForMissingValuesIsKept(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	for _, code := range []string{clusterstate.TableValuesMissing, PauseByHand} {
		pause := pauseTable(id, true)
		pause.GetPauseTable().Code = code
		m.must(pause)
		clone := adoption(code, m.manifestOf(m.st.Table(id)))
		clone.GetBatch().Commands[0].GetCreateTable().Table.Type = "REALTIME"
		m.must(clone)
		for _, tab := range []*pb.Table{m.st.Table(id), m.st.TableByName(code)} {
			if tab.Pause.GetCode() != clusterstate.TableValuesMissing {
				t.Errorf("after a pause with the code %s, table %s has the pause %v", code, tab.Name, tab.Pause)
			}
		}
	}
}

func TestPause(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	m.rejected(api.ErrNotFound, "table with id 99 does not exist", pauseTable(99, true))
	m.must(pauseTable(id, true))
	if p := m.st.Table(id).Pause; p.GetUser() != "ann" || p.Reason != "repairs" || p.TimeMicros == 0 {
		t.Errorf("pause %v", p)
	}
	version := m.st.Table(id).Version
	if res := m.must(pauseTable(id, true)); len(res.Changes) != 0 {
		t.Errorf("a second pause changes %v", res.Changes)
	}
	quota := func(paused bool) {
		t.Helper()
		cmd := pauseTable(id, paused)
		cmd.GetPauseTable().Code = PauseByQuota
		m.must(cmd)
	}
	quota(false)
	if m.st.Table(id).Pause == nil {
		t.Error("an automatic resume lifted a manual pause")
	}
	m.must(pauseTable(id, false))
	quota(true)
	quota(false)
	if tab := m.st.Table(id); tab.Pause != nil || tab.Version != version {
		t.Errorf("after the pause: %v", tab)
	}
}

// The leader can propose a pause for duplicate keys from a state that is older than an operator's request.
func TestDuplicateKeysPauseYieldsToOperator(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	found, byHand, resume := pauseTable(id, true), pauseTable(id, true), pauseTable(id, false)
	found.GetPauseTable().Code, byHand.GetPauseTable().Code = clusterstate.TableDuplicateKeys, PauseByHand
	for i, step := range []struct {
		cmd  *pb.Command
		want string
	}{
		{byHand, PauseByHand}, {found, PauseByHand}, {resume, ""},
		{found, clusterstate.TableDuplicateKeys}, {resume, ""}, {found, ""},
	} {
		m.must(step.cmd)
		if got := m.st.Table(id).Pause.GetCode(); got != step.want {
			t.Fatalf("step %d: the pause code is %q, want %q", i, got, step.want)
		}
	}
}

func TestCommitJobs(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	m.must(propose(id, partition(1)))
	m.rejected(api.ErrConflict, "no consuming segment", commitSegments(id, 7))
	one := m.must(commitSegments(id, 1)).Index
	all := m.must(commitSegments(id)).Index
	count := func(job uint64, want int) {
		t.Helper()
		if got := len(m.st.CommitJob(id, job)); got != want {
			t.Errorf("job %d has %d segments, want %d", job, got, want)
		}
	}
	count(one, 1)
	count(all, 2)
	m.must(end(m.last(id, 1).Name, "010", 10))
	count(one, 1) // the next segment does not inherit the seal request
	count(all, 2)
	for range 2 * maxCommitJobs {
		m.must(commitSegments(id, 0))
	}
	if n := len(m.last(id, 0).CommitJobs); n != maxCommitJobs {
		t.Errorf("%d jobs are remembered", n)
	}
}

// A pending request to skip to a stream offset carries over to the next segment, unless that
// segment already starts at or after the offset.
func TestSkip(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	first := m.last(id, 0)
	m.must(moveOffsets(id, &pb.OffsetMove{Segment: first.Name, Offset: []byte("050"), OffsetText: "50"}))
	expectResume := func(want string) {
		t.Helper()
		if got := m.st.Partition(id, 0).GetResume().GetSegment(); got != want {
			t.Errorf("the resume request is for segment %q, want %q", got, want)
		}
	}
	expectResume(first.Name)
	m.must(end(first.Name, "010", 10))
	second := m.last(id, 0)
	expectResume(second.Name)
	m.rejected(api.ErrConflict, "retry the request", moveOffsets(id, &pb.OffsetMove{Segment: first.Name, Offset: []byte("060")}))
	m.must(end(second.Name, "020", 10, func(r *pb.EndSegmentRequest) {
		r.Gap = &pb.Gap{ToOffset: []byte("050"), ToText: "50"}
	}))
	expectResume("")
}

// Rewinding a stream replaces segments atomically, and ledger.Check finds no inconsistency before
// or after.
func TestReread(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	for i := range 3 {
		seg := m.last(id, 0)
		m.must(end(seg.Name, fmt.Sprintf("%03d", 10*(i+1)), 8, func(r *pb.EndSegmentRequest) { r.Records, r.Rejected = 10, 2 }))
		m.must(publish(seg.Name, 1))
	}
	audit := func(rows uint64) {
		t.Helper()
		visible := slices.DeleteFunc(slices.Collect(m.st.TableSegments(id)), func(s *pb.Segment) bool { return !clusterstate.Visible(s) })
		p := ledger.Check(visible, slices.Collect(m.st.Gaps()))
		if len(p) != 1 || len(p[0].Problems) > 0 || p[0].Rows != rows {
			t.Errorf("account %+v, want %d rows", p, rows)
		}
	}
	audit(24)
	open := m.last(id, 0)
	move := &pb.OffsetMove{Segment: open.Name, Offset: []byte("010"), OffsetText: "10", Reread: true, FromSequence: 1}
	load := m.must(moveOffsets(id, move)).Index
	m.rejected(api.ErrConflict, "already", moveOffsets(id, move))
	m.rejected(api.ErrConflict, "segments, expected 3", commitLoad(load, 3)) // nothing is staged yet
	m.must(end(open.Name, "035", 5))
	audit(29)
	l := m.st.Load(load)
	if l.Segments != 3 || m.st.WaitsForEnd(l) {
		t.Fatalf("load %v", l)
	}
	m.rejected(api.ErrConflict, "not been re-ingested yet", commitLoad(load, 3))
	for _, twin := range slices.Collect(m.st.LoadSegments(l)) {
		cmd := publish(twin.Name, 7)
		r := cmd.GetPublishSegment()
		r.Records = uint64(twin.EndOffset[1]-twin.StartOffset[1])*10 + uint64(twin.EndOffset[2]-twin.StartOffset[2])
		r.Rows = r.Records
		m.must(cmd)
	}
	audit(29)
	m.must(commitLoad(load, 3))
	audit(8 + 10 + 10 + 5)
	retired := 0
	for s := range m.st.TableSegments(id) {
		if s.RetiredMicros != 0 {
			retired++
			m.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: id, Segments: []string{s.Name}}}})
		}
	}
	if retired != 3 {
		t.Errorf("%d segments were replaced", retired)
	}
	m.must(end(m.last(id, 0).Name, "040", 5))
	audit(38)
}

// Re-ingesting a segment also fills a small gap after it.
func TestRereadOfAGap(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	first := m.last(id, 0)
	m.must(end(first.Name, "010", 10, func(r *pb.EndSegmentRequest) { r.Gap = &pb.Gap{ToOffset: []byte("030"), ToText: "30", Missing: 20} }))
	m.must(publish(first.Name, 1))
	open := m.last(id, 0)
	load := m.must(moveOffsets(id, &pb.OffsetMove{Segment: open.Name, Reread: true})).Index
	m.must(end(open.Name, "035", 5))
	m.must(publish(open.Name, 1))
	for _, twin := range slices.Collect(m.st.LoadSegments(m.st.Load(load))) {
		cmd := publish(twin.Name, 2)
		cmd.GetPublishSegment().Rows = map[uint64]uint64{0: 30, 1: 5}[twin.Sequence]
		m.must(cmd)
	}
	m.must(commitLoad(load, 2))
	visible := slices.DeleteFunc(slices.Collect(m.st.TableSegments(id)), func(s *pb.Segment) bool { return !clusterstate.Visible(s) })
	gaps := slices.Collect(m.st.Gaps())
	if p := ledger.Check(visible, gaps); len(gaps) != 0 || len(p[0].Problems) > 0 || p[0].Rows != 35 {
		t.Errorf("gaps %v, account %+v", gaps, p)
	}
}

// Re-ingesting a range of the stream fails if one of the segments to be replaced was removed
// concurrently.
func TestRereadOfRemovedSegment(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	first := m.last(id, 0)
	m.must(end(first.Name, "010", 10))
	m.must(publish(first.Name, 1))
	open := m.last(id, 0)
	load := m.must(moveOffsets(id, &pb.OffsetMove{Segment: open.Name, Reread: true})).Index
	m.must(end(open.Name, "010", 0))
	for _, twin := range slices.Collect(m.st.LoadSegments(m.st.Load(load))) {
		m.must(publish(twin.Name, 2))
	}
	m.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: id, Segments: []string{first.Name}}}})
	m.rejected(api.ErrConflict, "was deleted or replaced", commitLoad(load, 2))
}

// With array unnesting, one stream record yields several rows. Re-ingestion must reserve enough
// sequence numbers to keep them unique.
func TestRereadOfUnnestedRecords(t *testing.T) {
	for _, rows := range []uint64{30, 31} {
		m := newMachine(t)
		id := m.table()
		open := m.last(id, 0)
		load := m.must(moveOffsets(id, &pb.OffsetMove{Segment: open.Name, Reread: true})).Index
		m.must(end(open.Name, "010", 30, func(r *pb.EndSegmentRequest) { r.Records = 10 }))
		m.must(publish(open.Name, 1))
		replacement := slices.Collect(m.st.LoadSegments(m.st.Load(load)))[0]
		if reserved := m.last(id, 0).FirstSeq - replacement.FirstSeq; reserved != 30 {
			t.Errorf("%d sequence numbers are reserved for 30 rows", reserved)
		}
		cmd := publish(replacement.Name, 2)
		cmd.GetPublishSegment().Rows = rows
		m.must(cmd)
		if rows == 30 {
			m.must(commitLoad(load, 1))
		} else {
			m.rejected(api.ErrConflict, "only 30", commitLoad(load, 1))
		}
	}
}
