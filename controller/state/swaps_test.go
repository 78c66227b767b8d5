package state

import (
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/ledger"
)

func beginJob(table uint32) *pb.Command {
	return &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: "MergeRollupTask", TableId: table}}}}
}

func beginSwap(job uint64, subtask uint32, worker string, table uint32, replaces ...string) *pb.Command {
	return &pb.Command{Body: &pb.Command_BeginSwap{BeginSwap: &pb.BeginSwap{Job: job, Subtask: subtask, Worker: worker, TableId: table, Replaces: replaces}}}
}

func stageSwap(load uint64, segs ...*pb.Segment) *pb.Command {
	return &pb.Command{Body: &pb.Command_StageSwap{StageSwap: &pb.StageSwap{Load: load, Segments: segs}}}
}

// job applies cmd and decodes its response.
func (m *machine) job(cmd *pb.Command) *pb.Job {
	m.t.Helper()
	j := &pb.Job{}
	if err := proto.Unmarshal(m.must(cmd).Response, j); err != nil {
		m.t.Fatal(err)
	}
	return j
}

// streamed returns a machine with a REALTIME table of one partition with n durable
// segments of ten rows, and their names.
func streamed(t *testing.T, n int) (m *machine, tab uint32, names []string) {
	m = newMachine(t)
	m.must(putSchema("t", "a"))
	m.must(createTable("t", "a"))
	tab = m.st.TableByName("t").Id
	m.must(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{
		Request:    &pb.ProposePartitionsRequest{TableId: tab, Partitions: []*pb.Partition{{Id: 0, StartOffset: offset(0)}}},
		Placements: []*pb.Placement{{Partition: 0, Replicas: []string{"s"}}}}}})
	for i := range n {
		var name string
		for seg := range m.st.PartitionSegments(tab, 0) {
			name = seg.Name
		}
		m.must(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: &pb.EndSegmentRequest{
			InstanceId: "s", Segment: name, EndOffset: offset(10 * (i + 1)), Rows: 10, Records: 10}}}})
		m.must(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{InstanceId: "s", Segment: name, RowSum: uint64(i + 1)}}})
		m.must(&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{Segment: name, Uri: "file:///" + name}}})
		names = append(names, name)
	}
	return m, tab, names
}

func offset(n int) []byte { return fmt.Appendf(nil, "%08d", n) }

// merged returns the segment that a merge task would produce from the named consecutive segments.
func merged(m *machine, name string, of ...string) *pb.Segment {
	first, last := m.st.Segment(of[0]), m.st.Segment(of[len(of)-1])
	out := &pb.Segment{Name: name, Uri: "file:///" + name, Partition: first.Partition, Sequence: first.Sequence, LastSequence: clusterstate.LastSequence(last),
		StartOffset: first.StartOffset, EndOffset: last.EndOffset, FirstSeq: first.FirstSeq, SchemaVersion: first.SchemaVersion}
	for _, n := range of {
		s := m.st.Segment(n)
		out.Rows, out.Records, out.RowSum = out.Rows+s.Rows, out.Records+s.Records, out.RowSum+s.RowSum
		out.Purged, out.RolledUp = out.Purged+s.Purged, out.RolledUp+s.RolledUp
	}
	return out
}

func (m *machine) balanced(table uint32) {
	m.t.Helper()
	var segs []*pb.Segment
	for s := range m.st.TableSegments(table) {
		if clusterstate.Visible(s) {
			segs = append(segs, s)
		}
	}
	for _, p := range ledger.Check(segs, nil) {
		if len(p.Problems) > 0 {
			m.t.Errorf("the ledger is inconsistent: %q", p.Problems)
		}
	}
}

func TestSwapMergesSegmentsOfAStream(t *testing.T) {
	m, tab, names := streamed(t, 4)
	job := m.job(beginJob(tab))
	l := m.load(beginSwap(job.Number, 0, "w", tab, names[:3]...))
	if again := m.load(beginSwap(job.Number, 0, "w", tab, names[:3]...)); again.Id != l.Id {
		t.Error("the same worker got another attempt")
	}
	m.rejected(api.ErrConflict, "assigned to w", beginSwap(job.Number, 0, "x", tab, names[:3]...))
	good := merged(m, "m", names[:3]...)
	for what, change := range map[string]func(*pb.Segment){
		"cover 29 rows":                      func(s *pb.Segment) { s.Rows-- },
		"checksum":                           func(s *pb.Segment) { s.RowSum++ },
		"does not cover":                     func(s *pb.Segment) { s.EndOffset = offset(29) },
		"is not aligned":                     func(s *pb.Segment) { s.LastSequence = 7 },
		"a deep store location are required": func(s *pb.Segment) { s.Uri = "" },
	} {
		bad := clone(good)
		change(bad)
		m.rejected(api.ErrInvalid, what, stageSwap(l.Id, bad))
	}
	m.rejected(api.ErrConflict, "still in progress", commitOf(l.Id, 0))
	m.must(stageSwap(l.Id, good))
	m.must(stageSwap(l.Id, good)) // a retry is a no-op
	m.sees(tab, append(names, m.consuming(tab))...)
	if done := m.load(commitOf(l.Id, 1)); done.Replaced != 3 {
		t.Errorf("%v", done)
	}
	m.sees(tab, "m", names[3], m.consuming(tab))
	m.balanced(tab)
	m.rejected(api.ErrConflict, "is already complete", beginSwap(job.Number, 0, "x", tab, names[3]))
}

// consuming returns the name of the consuming segment of partition 0.
func (m *machine) consuming(table uint32) (name string) {
	for s := range m.st.PartitionSegments(table, 0) {
		if s.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			name = s.Name
		}
	}
	return name
}

// If a task's input segments or its job change before it commits, the commit is rejected and the
// visible segments stay unchanged.
func TestSwapConflicts(t *testing.T) {
	steer := func(id string, to pb.JobStatus) *pb.Command {
		return &pb.Command{Body: &pb.Command_SetJobStatus{SetJobStatus: &pb.SetJobStatus{Id: id, Status: to}}}
	}
	f := func(what string, event func(*machine, *pb.Job, uint32, []string)) {
		t.Helper()
		m, tab, names := streamed(t, 3)
		job := m.job(beginJob(tab))
		l := m.load(beginSwap(job.Number, 0, "w", tab, names...))
		m.must(stageSwap(l.Id, merged(m, "m", names...)))
		event(m, job, tab, names)
		before := m.visible(tab)
		m.rejected(api.ErrConflict, what, commitOf(l.Id, 1))
		if m.visible(tab) != before {
			t.Errorf("%s: a rejected commit changed the visible segments", what)
		}
		m.must(abortOf(l.Id, 0))
		if m.st.Segment("m") != nil {
			t.Errorf("%s: the attempt's output remains", what)
		}
		m.balanced(tab)
	}
	f("was deleted or replaced", func(m *machine, _ *pb.Job, tab uint32, names []string) { m.must(deleteSegments(tab, names[0])) })
	f("status PAUSED", func(m *machine, job *pb.Job, _ uint32, _ []string) { m.must(steer(job.Id, pb.JobStatus_JOB_PAUSED)) })
	f("status CANCELLED", func(m *machine, job *pb.Job, _ uint32, _ []string) { m.must(steer(job.Id, pb.JobStatus_JOB_CANCELLED)) })
	f("being re-ingested", func(m *machine, _ *pb.Job, tab uint32, names []string) {
		m.must(&pb.Command{Body: &pb.Command_MoveOffsets{MoveOffsets: &pb.MoveOffsets{TableId: tab, Moves: []*pb.OffsetMove{
			{Segment: m.consuming(tab), Offset: offset(0), Reread: true}}}}})
	})
	f("was deleted or replaced", func(m *machine, _ *pb.Job, tab uint32, names []string) {
		other := m.job(beginJob(tab))
		l := m.load(beginSwap(other.Number, 0, "x", tab, names[0]))
		purged := merged(m, "p", names[0])
		purged.Rows, purged.Purged, purged.RowSum = 4, 6, 17
		m.must(stageSwap(l.Id, purged))
		m.must(commitOf(l.Id, 1))
	})
}

// Repeating a load is still a no-op after its segments have been merged, but not after they have
// been replaced.
func TestMergedLoadsStayIdempotent(t *testing.T) {
	m, tab := offline(t)
	first := m.load(begin(tab, "k", pb.LoadMode_LOAD_APPEND))
	m.must(stage(first.Id, "a", 1))
	m.must(stage(first.Id, "b", 1))
	m.must(commitOf(first.Id, 2))
	job := m.job(beginJob(tab))
	l := m.load(beginSwap(job.Number, 0, "w", tab, "a", "b"))
	m.must(stageSwap(l.Id, &pb.Segment{Name: "ab", Uri: "file:///ab", Rows: 2}))
	m.must(commitOf(l.Id, 1))
	m.must(deleteSegments(tab, "a", "b"))
	m.sees(tab, "ab")
	if again := m.load(begin(tab, "k", pb.LoadMode_LOAD_APPEND)); again.Id != first.Id {
		t.Error("a load is no longer idempotent after its segments were merged")
	}
	all := m.load(begin(tab, "all", pb.LoadMode_LOAD_REPLACE_ALL))
	m.must(stage(all.Id, "c", 1))
	m.must(commitOf(all.Id, 1))
	if again := m.load(begin(tab, "k", pb.LoadMode_LOAD_APPEND)); again.Id == first.Id {
		t.Error("a load still counts as intact after it was merged and replaced")
	}
}

func TestMarksAreSetWithTheSwap(t *testing.T) {
	m, tab, names := streamed(t, 2)
	job := m.job(beginJob(tab))
	cmd := beginSwap(job.Number, 0, "w", tab, names...)
	cmd.GetBeginSwap().Watermarks = []*pb.TaskWatermark{{TableId: tab, Type: "T", Value: "7"}}
	l := m.load(cmd)
	m.must(stageSwap(l.Id, merged(m, "m", names...)))
	if marks := m.st.Table(tab).TaskWatermarks; len(marks) != 0 {
		t.Errorf("the watermark was set too early: %v", marks)
	}
	m.must(commitOf(l.Id, 1))
	if marks := m.st.Table(tab).TaskWatermarks; marks["T"] != "7" {
		t.Errorf("marks %v", marks)
	}
	m.must(&pb.Command{Body: &pb.Command_SetTaskWatermark{SetTaskWatermark: &pb.TaskWatermark{TableId: tab, Type: "T"}}})
	if marks := m.st.Table(tab).TaskWatermarks; len(marks) != 0 {
		t.Errorf("marks %v", marks)
	}
}

// Re-ingestion skips row numbers. The ledger still accepts that after tasks rewrite the segments.
func TestPurgeAfterReread(t *testing.T) {
	m, tab, _ := streamed(t, 2)
	open := m.consuming(tab)
	load := m.must(moveOffsets(tab, &pb.OffsetMove{Segment: open, Offset: offset(10), Reread: true, FromSequence: 1})).Index
	m.must(end(open, string(offset(30)), 10))
	replacements := slices.Collect(m.st.LoadSegments(m.st.Load(load)))
	for _, seg := range replacements {
		m.must(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{
			InstanceId: "s", Segment: seg.Name, Rows: 9, Records: 10, Rejected: 1}}})
		m.must(&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{Segment: seg.Name, Uri: "file:///" + seg.Name}}})
	}
	m.must(commitLoad(load, 2))
	m.balanced(tab)
	for _, seg := range replacements {
		name := seg.Name
		for range 2 {
			l := m.load(beginSwap(m.job(beginJob(tab)).Number, 0, "w", tab, name))
			purged := merged(m, name+"p", name)
			purged.Rows--
			m.rejected(api.ErrInvalid, "cover 8 rows", stageSwap(l.Id, clone(purged)))
			purged.Purged++
			m.must(stageSwap(l.Id, purged))
			m.must(commitOf(l.Id, 1))
			m.balanced(tab)
			name = purged.Name
		}
	}
}

func TestValidatingAlterRestartsMerges(t *testing.T) {
	m, tab, names := streamed(t, 2)
	job := m.job(beginJob(tab))
	m.must(beginSwap(job.Number, 0, "w", tab, names...))
	attempt := m.index
	m.must(&pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: &pb.ChangeTable{TableId: tab, ExpectedVersion: m.st.Table(tab).Version, Validated: true}}})
	if got := m.st.Load(attempt).GetStatus(); got != pb.LoadStatus_LOAD_ABORTED {
		t.Errorf("the attempt is %v", got)
	}
	m.must(beginSwap(job.Number, 0, "w", tab, names...))
}

// The leader commits whatever a task's load has staged, so a client's file would bypass the table's keys and commit log.
func TestTaskLoadRejectsUploads(t *testing.T) {
	m, tab, names := streamed(t, 2)
	l := m.load(beginSwap(m.job(beginJob(tab)).Number, 0, "w", tab, names[0]))
	m.rejected(api.ErrConflict, "belongs to a task", stage(l.Id, "upload", 1))
}
