package state

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// writable returns a test state machine with a table that accepts SQL writes and has replicas on
// servers "a" and "b".
func writable(t *testing.T) (*machine, uint32) {
	m, tab := offline(t)
	m.must(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: &pb.ProposePartitions{
		Request: &pb.ProposePartitionsRequest{TableId: tab, Partitions: []*pb.Partition{{
			Id:          clusterstate.WritePartition,
			StartOffset: clusterstate.WriteOffset(0),
		}}},
		Placements: []*pb.Placement{{Partition: clusterstate.WritePartition, Replicas: []string{"a", "b"}}},
	}}})
	return m, tab
}

func (m *machine) writes(table uint32, w *pb.TableWrites) *pb.Command {
	w.TableId = table
	for _, b := range w.Blocks {
		b.SchemaVersion = m.st.Table(table).SchemaVersion
	}
	return &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{w}}}}
}

// Rows that are stored inline in their commit stay in the cluster state until the leader has uploaded
// them.
func TestInlineWrites(t *testing.T) {
	m, tab := writable(t)
	write := func(id string, rows uint64, data string) {
		t.Helper()
		m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: id, Rows: rows, Data: []byte(data)}}}))
	}
	move := func(object string, firstRows ...uint64) {
		t.Helper()
		c := &pb.MoveInlineBlocks{Object: object}
		for _, seq := range firstRows {
			c.Blocks = append(c.Blocks, &pb.WriteBlock{TableId: tab, FirstSeq: seq, Location: &pb.BlockLocation{Bytes: 1}})
		}
		m.must(&pb.Command{Body: &pb.Command_MoveInlineBlocks{MoveInlineBlocks: c}})
	}
	check := func(want string) {
		t.Helper()
		got, inline := "", ""
		for b := range m.st.TableBlocks(tab) {
			object, _ := clusterstate.ParseBlockObject(b.Location.GetObject())
			got += string(b.Data) + object.Name + " "
		}
		for b := range m.st.InlineBlocks(m.st.Table(tab)) {
			inline += string(b.Data)
		}
		if n := m.st.InlineBytes(m.st.Table(tab)); got != want || n != uint64(len(inline)) || len(inline) != strings.Count(want, "x") {
			t.Errorf("got %q with %d inline bytes in %q, want %q", got, n, inline, want)
		}
	}
	expired := m.newObject("E")
	write("1", 2, "xx")
	write("2", 3, "xxx")
	m.must(m.uploadedWrite(tab, m.newObject("U")))
	m.must(&pb.Command{Body: &pb.Command_ExpireUploads{ExpireUploads: &pb.ExpireUploads{Before: m.st.Index}}})
	move(expired, 0, 2)
	check("xx xxx U ")
	move(m.newObject("A"), 0)
	write("4", 1, "x")
	check("A xxx U x ")
	move(m.newObject("B"), 0, 2, 5, 99)
	check("A B U x ")
	again := snapshotOf(t, m.st)
	m.must(m.writes(tab, &pb.TableWrites{Truncate: true}))
	if seg := m.st.writeSegment(tab, 0); seg == nil || again == nil {
		t.Fatal("the table has no write segment")
	}
	m.must(deleteForGood("t"))
	if m.st.blocks.Len() != 0 || m.st.Partition(tab, clusterstate.WritePartition) != nil {
		t.Error("blocks or the write partition remain after the drop")
	}
}

// The rows of a block survive until each segment that has some of them is durable.
func TestSegmentEndsInsideBlock(t *testing.T) {
	m, tab := writable(t)
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "1", Rows: 2, Data: []byte("x")}, {Id: "2", Rows: 10, Data: []byte("x")}}}))
	endAt := func(row uint64) string {
		seg := m.st.writeSegment(tab, 0)
		m.must(end(seg.Name, string(clusterstate.WriteOffset(row)), row-seg.FirstSeq, func(r *pb.EndSegmentRequest) { r.InstanceId = "a" }))
		m.must(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{Segment: seg.Name, InstanceId: "a", Crc: 1}}})
		return seg.Name
	}
	check := func(want string) {
		t.Helper()
		var blocks []string
		for b := range m.st.TableBlocks(tab) {
			blocks = append(blocks, fmt.Sprintf("%d=%s[%d:%d]", b.FirstSeq, b.Id, b.SkippedRows, b.SkippedRows+b.Rows))
		}
		if got, inline := strings.Join(blocks, " "), m.st.InlineBytes(m.st.Table(tab)); got != want || inline != uint64(len(blocks)) {
			t.Errorf("got %s with %d inline bytes, want %s", got, inline, want)
		}
	}
	first, second := endAt(5), endAt(9)
	check("0=1[0:2] 2=2[0:3] 5=2[3:7] 9=2[7:10]")
	m.must(durable(second, "second"))
	check("0=1[0:2] 2=2[0:3] 9=2[7:10]")
	m.must(durable(first, "first"))
	check("9=2[7:10]")

	last := m.st.writeSegment(tab, 0).Name
	m.must(m.writes(tab, &pb.TableWrites{Truncate: true}))
	if seg := m.st.Segment(last); seg.Rows != 3 || seg.Records != 0 {
		t.Errorf("the last segment has %d rows and %d records, want 3 and 0", seg.Rows, seg.Records)
	}
}

// A commit fails if another transaction has deleted a row in its read set.
func TestReadSetConflicts(t *testing.T) {
	m, tab := writable(t)
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "1", Rows: 9, Data: []byte("x")}}}))
	seg := m.st.writeSegment(tab, 0).Name
	held := func(rows ...uint32) *pb.Command {
		return m.writes(tab, &pb.TableWrites{ReadRows: []*pb.SegmentRows{{Segment: seg, Rows: rowsOf(rows...)}}})
	}
	m.must(held(1, 2))
	m.must(deleteRows(tab, seg, 0, 2))
	m.rejected(api.ErrConflict, "concurrent", held(1, 2))
	own := &pb.Batch{Commands: []*pb.Command{deleteRows(tab, seg, 0, 1), held(1)}}
	m.must(&pb.Command{Body: &pb.Command_Batch{Batch: own}})
	m.rejected(api.ErrConflict, "concurrent", held(1))
}

// A server that loses a write partition and later gets it back receives the blocks that it missed.
func TestWritePartitionComesBack(t *testing.T) {
	m, tab := writable(t)
	a, known := Interest{Server: "a"}, map[string]bool{}
	follow := func(cmd *pb.Command) {
		t.Helper()
		res := m.must(cmd)
		for i, c := range res.Changes {
			for _, c := range a.Filter(m.st, c, res.Before[i]) {
				if b := c.GetWriteBlock(); b != nil {
					known[b.Id] = !c.Deleted
				}
			}
		}
	}
	write := func(id string) {
		t.Helper()
		follow(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: id, Rows: 2, Data: []byte("x")}}}))
	}
	move := func(from, to []string) {
		t.Helper()
		follow(&pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{
			Assignments: []*pb.Assignment{{Segment: m.st.writeSegment(tab, 0).Name, Expected: from, Replicas: to}}}}})
	}
	write("1")
	first := m.st.writeSegment(tab, 0).Name
	follow(end(first, string(clusterstate.WriteOffset(2)), 2, func(r *pb.EndSegmentRequest) { r.InstanceId = "a" }))
	// The transaction read row 3 from a replica that did not yet know that the segment was sealed.
	m.rejected(api.ErrConflict, "is now in the next segment", deleteRows(tab, first, 0, 3))
	follow(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{Segment: first, InstanceId: "a", Crc: 1}}})
	follow(durable(first, "there"))
	write("2")
	move([]string{"a", "b"}, []string{"b"})
	write("3")
	move([]string{"b"}, []string{"a", "b"})
	if known["1"] || !known["2"] || !known["3"] {
		t.Errorf("the server knows of the blocks %v", known)
	}
}

// A backup that has sealed a segment waits for its parts, and lists them with their deletes.
func TestSplitSegment(t *testing.T) {
	m, tab := writable(t)
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "1", Rows: 10, Data: []byte("x")}}}))
	whole := m.st.writeSegment(tab, 0).Name
	m.must(deleteRows(tab, whole, m.st.Index, 1, 7, 8))
	m.must(&pb.Command{Body: &pb.Command_SealTable{SealTable: &pb.SealTable{TableId: tab}}})
	seal := m.st.sealPoint(m.st.Table(tab))
	seal.Awaited = []string{whole}
	split := func(name string, rows uint64) *pb.Command {
		return end(name, "", rows, func(r *pb.EndSegmentRequest) { r.InstanceId, r.Split = "a", true })
	}
	m.rejected(api.ErrInvalid, "cannot split", split(whole, 10))
	m.must(split(whole, 4))
	m.rejected(api.ErrNotFound, "does not exist", split(whole, 5))
	m.rejected(api.ErrConflict, "was replaced", deleteRows(tab, whole, m.st.Index, 2))
	for part := m.st.Awaited(seal); part != nil; part = m.st.Awaited(seal) {
		m.must(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{Segment: part.Name, InstanceId: "a", Crc: 1}}})
		m.must(split(part.Name, 1)) // too late
		m.must(durable(part.Name, part.Name))
	}
	manifest, err := m.st.Manifest(seal)
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, seg := range manifest.Segments {
		got += fmt.Sprintln(seg.Status, seg.Sequence, seg.FirstSeq, seg.Rows, seg.Records, unionOf(seg.DeleteBitmaps))
	}
	if want := "SEGMENT_DURABLE 0 0 4 1 {1}\nSEGMENT_DURABLE 4 4 6 0 {3,4}\nSEGMENT_CONSUMING 10 10 0 0 {}\n"; got != want || m.st.blocks.Len() > 0 {
		t.Errorf("got %d blocks and the segments\n%swant\n%s", m.st.blocks.Len(), got, want)
	}
}

// The segment that a backup's seal has opened is split while the backup waits. Its rows are newer than the backup.
func TestManifestOmitsPartsOfLaterSegment(t *testing.T) {
	m, tab := writable(t)
	writeAndSeal := func(id string) string {
		m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: id, Rows: 10, Data: []byte("x")}}}))
		name := m.st.writeSegment(tab, 0).Name
		m.must(&pb.Command{Body: &pb.Command_SealTable{SealTable: &pb.SealTable{TableId: tab}}})
		return name
	}
	first := writeAndSeal("1")
	seal := m.st.sealPoint(m.st.Table(tab))
	seal.Awaited = []string{first}
	m.must(end(writeAndSeal("2"), "", 4, func(r *pb.EndSegmentRequest) { r.InstanceId, r.Split = "a", true }))
	m.must(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{Segment: first, InstanceId: "a", Crc: 1}}})
	m.must(durable(first, first))
	if seg := m.st.Awaited(seal); seg != nil {
		t.Errorf("the backup waits for the later segment %s", seg.Name)
	}
	manifest, err := m.st.Manifest(seal)
	if err != nil {
		t.Fatal(err)
	}
	got := ""
	for _, seg := range manifest.Segments {
		got += fmt.Sprintln(seg.Status, seg.FirstSeq, seg.Rows)
	}
	if want := "SEGMENT_DURABLE 0 10\nSEGMENT_CONSUMING 10 0\n"; got != want {
		t.Errorf("got the segments\n%swant\n%s", got, want)
	}
}

// ALTER TABLE replaces a column while a backup waits for its segments. The sealed rows have no values for the new column.
func TestManifestRejectsLaterSchema(t *testing.T) {
	m, tab := writable(t)
	m.must(setColumns(m.st.Table(tab), "a"))
	seal := m.st.sealPoint(m.st.Table(tab))
	if _, err := m.st.Manifest(seal); err != nil {
		t.Fatal(err)
	}
	m.must(setColumns(m.st.Table(tab), "converted"))
	if _, err := m.st.Manifest(seal); !errors.Is(err, api.ErrConflict) {
		t.Errorf("got %v, want a conflict", err)
	}
}

func TestRowLockOutlastsSplit(t *testing.T) {
	m, tab := writable(t)
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "1", Rows: 10, Data: []byte("x")}}}))
	setLocks := func(session uint64, wanted ...*pb.Lock) *pb.Command {
		c := &pb.UpdateLocks{Lease: "a", Create: true, Sequence: m.st.Index, Session: &pb.SessionLocks{Session: session, Requested: wanted}}
		return &pb.Command{Body: &pb.Command_UpdateLocks{UpdateLocks: c}}
	}
	whole := m.st.writeSegment(tab, 0).Name
	m.must(setLocks(1, &pb.Lock{TableId: tab, Segment: whole, Rows: rowsOf(1)}))
	m.must(&pb.Command{Body: &pb.Command_SealTable{SealTable: &pb.SealTable{TableId: tab}}})
	m.must(end(whole, "", 4, func(r *pb.EndSegmentRequest) { r.InstanceId, r.Split = "a", true }))
	head := slices.Collect(m.st.PendingSegments(tab))[0].Name
	m.rejected(api.ErrConflict, "locked", setLocks(2, &pb.Lock{TableId: tab, Segment: head, Rows: rowsOf(1)}))
	m.rejected(api.ErrConflict, "locked", deleteRows(tab, head, m.st.Index, 1))
	m.must(setLocks(1))
	m.must(deleteRows(tab, head, m.st.Index, 1))
}
