package state

import (
	"bytes"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/controller/state/recordio"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// machine is a test harness that applies a sequence of commands to a State.
type machine struct {
	t     testing.TB
	st    *State
	index uint64
}

func newMachine(t testing.TB) *machine {
	m := &machine{t: t, st: New()}
	m.must(&pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c1"}}})
	return m
}

func (m *machine) apply(cmd *pb.Command) *Result {
	m.index++
	if cmd.TimeMicros == 0 {
		cmd.TimeMicros = int64(m.index) * 1_000_000
	}
	m.recordForFixture(cmd)
	next, res := m.st.Apply(m.index, cmd)
	if next.Index != m.index {
		m.t.Fatalf("index %d after command %d", next.Index, m.index)
	}
	m.st = next
	return res
}

func (m *machine) must(cmd *pb.Command) *Result {
	m.t.Helper()
	res := m.apply(cmd)
	if err := res.Err(); err != nil {
		m.t.Fatalf("%v: %v", cmd, err)
	}
	return res
}

// rejected expects cmd to fail without changing the state.
func (m *machine) rejected(want error, text string, cmd *pb.Command) {
	m.t.Helper()
	before := snapshotOf(m.t, m.st)
	res := m.apply(cmd)
	if err := res.Err(); !errors.Is(err, want) || !strings.Contains(res.Error, text) {
		m.t.Errorf("%v: error %v, want %v with %q", cmd, err, want, text)
	}
	if len(res.Changes) > 0 || !sameExceptIndex(m.t, before, m.st) {
		m.t.Errorf("%v: rejected, but changed the state: %v", cmd, res.Changes)
	}
}

func snapshotOf(t testing.TB, s *State) []byte {
	t.Helper()
	var b bytes.Buffer
	if _, err := s.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// sameExceptIndex reports whether a snapshot and a state are equal apart from their log index.
func sameExceptIndex(t testing.TB, before []byte, after *State) bool {
	t.Helper()
	old, err := Read(bytes.NewReader(before))
	if err != nil {
		t.Fatal(err)
	}
	c := *after
	c.Index, c.version, c.release = old.Index, old.version, old.release
	return bytes.Equal(before, snapshotOf(t, &c))
}

// schemaOf returns a schema with the given columns. Those that old has keep their IDs. old may be nil.
func schemaOf(old *pb.Schema, columns ...string) *pb.Schema {
	s := &schema.Schema{NextColumnID: old.GetNextColumnId()}
	for _, name := range columns {
		f := schema.Field{Name: name, Type: schema.Text}
		if i := slices.IndexFunc(old.GetColumns(), func(c *pb.Column) bool { return c.Name == name }); i >= 0 {
			f.ID = old.Columns[i].Id
		}
		s.Fields = append(s.Fields, f)
	}
	return clusterstate.EncodeSchema(s)
}

func putSchema(name string, columns ...string) *pb.Command {
	s := schemaOf(nil, columns...)
	s.Name = name
	return &pb.Command{Body: &pb.Command_PutSchema{PutSchema: &pb.PutSchema{Schema: s}}}
}

func createTable(name string, columns ...string) *pb.Command {
	return &pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{Name: name, Type: "REALTIME", Schema: schemaOf(nil, columns...), ConfigJson: []byte("{}")},
	}}}
}

// fromStoredSchema returns a command that creates a table from a version of the stored schema.
func fromStoredSchema(name string, version uint32) *pb.Command {
	cmd := createTable(name, "a")
	cmd.GetCreateTable().ExpectedSchemaVersion = version
	return cmd
}

func deleteTable(name string) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name}}}
}

// deleteForGood drops a table without keeping it for UNDROP TABLE.
func deleteForGood(name string) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name, Permanent: true}}}
}

func putServer(id string) *pb.Command {
	return &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: &pb.Instance{Id: id, Role: pb.Role_ROLE_SERVER}}}}
}

// propose returns a command that registers the partitions and places each on server "s".
func propose(table uint32, parts ...*pb.Partition) *pb.Command {
	p := &pb.ProposePartitions{Request: &pb.ProposePartitionsRequest{TableId: table, Partitions: parts}}
	for _, part := range parts {
		p.Placements = append(p.Placements, &pb.Placement{Partition: part.Id, Replicas: []string{"s"}})
	}
	return &pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: p}}
}

func partition(id uint32, parents ...uint32) *pb.Partition {
	return &pb.Partition{Id: id, Name: fmt.Sprint(id), StartOffset: []byte("000"), StartOffsetText: "0", Parents: parents}
}

func end(segment, offset string, rows uint64, change ...func(*pb.EndSegmentRequest)) *pb.Command {
	r := &pb.EndSegmentRequest{InstanceId: "s", Segment: segment, EndOffset: []byte(offset), EndOffsetText: offset, Rows: rows, Records: rows}
	for _, f := range change {
		f(r)
	}
	return &pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: r}}}
}

func publish(segment string, crc uint32) *pb.Command {
	return &pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{InstanceId: "s", Segment: segment, Crc: crc, Bytes: 10}}}
}

func durable(segment, uri string) *pb.Command {
	return &pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{InstanceId: "s", Segment: segment, Uri: uri}}}
}

// table creates the table "t" with columns "a" and "b" and partition 0, and returns its ID.
func (m *machine) table() uint32 {
	m.must(putSchema("t", "a", "b"))
	m.must(createTable("t", "a", "b"))
	m.must(putServer("s"))
	id := m.st.TableByName("t").Id
	m.must(propose(id, partition(0)))
	return id
}

// last returns the newest segment of a partition.
func (m *machine) last(table, part uint32) *pb.Segment {
	var last *pb.Segment
	for s := range m.st.PartitionSegments(table, part) {
		last = s
	}
	return last
}

func columnIDs(s *pb.Schema) string {
	var out []string
	for _, c := range s.Columns {
		out = append(out, fmt.Sprintf("%s=%d", c.Name, c.Id))
	}
	return strings.Join(out, " ")
}

func TestNames(t *testing.T) {
	m := newMachine(t)
	m.table()
	m.must(putSchema("T", "a"))
	m.rejected(api.ErrConflict, "differs only by case", createTable("T", "a"))
	m.rejected(api.ErrConflict, "already exists", createTable("t", "a,b"))
	m.rejected(api.ErrNotFound, `schema "u" does not exist`, fromStoredSchema("u", 1))
	m.rejected(api.ErrConflict, "is used by", &pb.Command{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: "t"}}})
	m.must(&pb.Command{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: "T"}}})
	m.rejected(api.ErrNotFound, `table "u" does not exist`, deleteTable("u"))
	old := m.st.TableByName("t").Id
	m.must(deleteTable("t"))
	m.must(createTable("t", "a", "b"))
	if id := m.st.TableByName("T").Id; id == old {
		t.Error("a table id was used again")
	}
}

func TestSchemaGuards(t *testing.T) {
	m := newMachine(t)
	m.must(putSchema("t", "a"))
	create, stale := putSchema("t", "a", "b"), putSchema("t", "a", "b")
	create.GetPutSchema().Create = true
	m.rejected(api.ErrConflict, "already exists", create)
	stale.GetPutSchema().ExpectedVersion = 7
	m.rejected(api.ErrConflict, "modified concurrently", stale)
	m.rejected(api.ErrInvalid, "at least one column", putSchema("t"))
	m.rejected(api.ErrConflict, "modified concurrently", fromStoredSchema("t", 7))
	m.must(fromStoredSchema("t", 1))
	m.rejected(api.ErrConflict, "a table now uses it", putSchema("t", "b"))
}

func TestIdempotencyKey(t *testing.T) {
	m := newMachine(t)
	m.must(putSchema("t", "a"))
	cmd := createTable("t", "a")
	cmd.Key = "k"
	first := m.must(cmd)
	again := m.apply(cmd)
	if again.Code != 0 || again.Index != first.Index || !bytes.Equal(again.Response, first.Response) || len(again.Changes) > 0 {
		t.Errorf("the same command again: %+v, first %+v", again, first)
	}
	other := createTable("t", "a")
	other.Key = "k2"
	if res := m.apply(other); res.Code != 409 {
		t.Errorf("another command: %+v", res)
	}
	if res := m.apply(other); res.Code != 409 {
		t.Errorf("retry of a rejected command: %+v", res)
	}
	for i := range maxResults {
		m.must(&pb.Command{Key: fmt.Sprint("n", i), Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "x", Value: "1"}}})
	}
	if countRecords(m.st.results.Snapshot) != maxResults {
		t.Errorf("%d answers", countRecords(m.st.results.Snapshot))
	}
}

func TestUnknownCommands(t *testing.T) {
	m := newMachine(t)
	m.rejected(api.ErrUnsupported, "unknown command type", &pb.Command{})
}

func TestBootstrapOnce(t *testing.T) {
	m := newMachine(t)
	m.must(&pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c2", Admin: &pb.User{Name: "x"}}}})
	if m.st.ClusterID != "c1" || m.st.User("x") != nil {
		t.Error("a second bootstrap took effect")
	}
}

func TestInstances(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	if res := m.must(putServer("s")); len(res.Changes) != 0 {
		t.Errorf("registering again changes %v", res.Changes)
	}
	m.rejected(api.ErrInvalid, "a role are required", &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: &pb.Instance{Id: "x"}}}})
	remove := &pb.Command{Body: &pb.Command_RemoveInstance{RemoveInstance: &pb.RemoveInstance{Id: "s"}}}
	m.rejected(api.ErrConflict, m.last(id, 0).Name, remove)
	m.must(deleteTable("t"))
	m.must(remove)
	m.rejected(api.ErrNotFound, "does not exist", remove)
}

func TestEndSegment(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	seg := m.last(id, 0)
	m.rejected(api.ErrInvalid, "before start", end(seg.Name, "", 0))
	m.rejected(api.ErrInvalid, "offset range is empty", end(seg.Name, "000", 1))
	m.rejected(api.ErrFenced, "is not assigned to", end(seg.Name, "001", 1, func(r *pb.EndSegmentRequest) { r.InstanceId = "x" }))
	m.rejected(api.ErrNotFound, `segment "x" does not exist`, end("x", "001", 1))
	m.rejected(api.ErrInvalid, "offset to skip to", end(seg.Name, "005", 5, func(r *pb.EndSegmentRequest) { r.Gap = &pb.Gap{ToOffset: []byte("004")} }))

	m.must(setColumns(m.st.Table(id), "a", "b", "c"))
	m.must(end(seg.Name, "010", 12))
	next := m.last(id, 0)
	if next.Sequence != 1 || next.FirstSeq != 12 || string(next.StartOffset) != "010" || next.SchemaVersion != 2 || next.Replicas[0] != "s" {
		t.Errorf("next segment %v", next)
	}
	// Sealing an empty segment keeps the partition's offsets and row numbers contiguous.
	m.must(end(next.Name, "010", 0))
	m.must(end(m.last(id, 0).Name, "015", 3, func(r *pb.EndSegmentRequest) {
		r.Gap = &pb.Gap{FromOffset: []byte("014"), ToOffset: []byte("020"), ToText: "20", Missing: 5}
	}))
	after := m.last(id, 0)
	if after.FirstSeq != 15 || string(after.StartOffset) != "020" || after.StartOffsetText != "20" {
		t.Errorf("after the gap: %v", after)
	}
	var gaps []*pb.Gap
	for g := range m.st.Gaps() {
		gaps = append(gaps, g)
	}
	if len(gaps) != 1 || string(gaps[0].FromOffset) != "015" || gaps[0].TableId != id || gaps[0].Missing != 5 {
		t.Errorf("gaps %v", gaps)
	}
}

func TestEndSegmentAgain(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	seg := m.last(id, 0)
	first := m.must(end(seg.Name, "010", 12))
	for _, offset := range []string{"010", "005", "999"} {
		again := m.must(end(seg.Name, offset, 1))
		if !bytes.Equal(first.Response, again.Response) || len(again.Changes) > 0 {
			t.Errorf("end at %s: the response differs or the state changed", offset)
		}
	}
	m.must(end(m.last(id, 0).Name, "020", 1))
	res := &pb.EndSegmentResponse{}
	if err := proto.Unmarshal(m.must(end(seg.Name, "010", 12)).Response, res); err != nil || res.Next.Sequence != 1 ||
		res.Next.Status != pb.SegmentStatus_SEGMENT_ENDED {
		t.Errorf("much later: %v, %v", res, err)
	}
}

// A replica can end an empty segment without knowing that another one has served rows from its first record.
func TestFirstRecordOfEmptySegmentIsKept(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	seg := m.last(id, 0)
	for _, r := range []*pb.EndSegmentRequest{
		{Reason: clusterstate.ReasonFirstRecord, EndMark: "winner"},
		{Reason: clusterstate.ReasonFirstRecord, EndMark: "loser"},
		{Reason: "force", EndOffset: seg.StartOffset},
	} {
		r.Segment, r.InstanceId = seg.Name, seg.Replicas[0]
		m.must(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: r}}})
	}
	if next := m.last(id, 0); next.Sequence != 1 || next.StartMark != "winner" {
		t.Errorf("the next segment is %v", next)
	}
}

func TestShards(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	m.must(propose(id, partition(1), partition(2, 0, 1), partition(3, 99)))
	if m.last(id, 2) != nil {
		t.Error("a child is opened before its parents are done")
	}
	if m.last(id, 3) == nil {
		t.Error("the child of an expired parent was not opened")
	}
	done := func(r *pb.EndSegmentRequest) { r.PartitionDone = true }
	m.must(end(m.last(id, 0).Name, "050", 5, done))
	if m.last(id, 2) != nil || len(m.st.Waiting(id)) != 1 {
		t.Error("a child is opened before its second parent is done")
	}
	cmd := end(m.last(id, 1).Name, "050", 5, done)
	cmd.GetEndSegment().Placements = []*pb.Placement{{Partition: 2, Replicas: []string{"other"}}}
	res := m.must(cmd)
	child := m.last(id, 2)
	if child == nil || child.Replicas[0] != "other" || string(child.StartOffset) != "000" || child.FirstSeq != 0 {
		t.Fatalf("child %v", child)
	}
	answer := &pb.EndSegmentResponse{}
	if err := proto.Unmarshal(res.Response, answer); err != nil || answer.Next != nil || answer.Ended == nil {
		t.Errorf("answer %v, %v", answer, err)
	}
	if again := m.must(cmd); !bytes.Equal(again.Response, res.Response) {
		t.Error("a repeated end request got a different response")
	}
	m.must(propose(id, partition(0), partition(1), partition(2, 0, 1)))
	if n := m.last(id, 0); n.Status != pb.SegmentStatus_SEGMENT_ENDED {
		t.Errorf("a finished partition was opened again: %v", n)
	}
}

func TestLostFileIsReplacedOnce(t *testing.T) {
	m := newMachine(t)
	seg := m.last(m.table(), 0).Name
	m.must(end(seg, "010", 1))
	m.must(publish(seg, 1))
	for _, crc := range []uint32{2, 3} {
		rebuilt := publish(seg, crc)
		rebuilt.GetPublishSegment().LostCrc = new(uint32(1))
		m.must(rebuilt)
	}
	if s := m.st.Segment(seg); s.Crc != 2 || len(s.Conflicts) != 1 {
		t.Errorf("after two rebuilds: %v", s)
	}
	stale := durable(seg, "u")
	stale.GetDurableSegment().Crc = new(uint32(1))
	m.rejected(api.ErrNotFound, "replaced during its upload", stale)
}

func TestPublishAndDurable(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	seg := m.last(id, 0).Name
	m.rejected(api.ErrConflict, "still consuming", publish(seg, 1))
	m.rejected(api.ErrConflict, "not committed", durable(seg, "u"))
	m.must(end(seg, "010", 1))
	m.rejected(api.ErrConflict, "not committed", durable(seg, "u"))
	m.must(publish(seg, 1))
	if res := m.must(publish(seg, 1)); len(res.Changes) > 0 {
		t.Error("publishing again changes something")
	}
	withTrees := publish(seg, 2)
	withTrees.GetPublishSegment().OptionalParts = 1
	if res := m.must(withTrees); len(res.Changes) > 0 {
		t.Error("a file that differs by its star-trees is a conflict")
	}
	m.must(publish(seg, 2))
	m.must(publish(seg, 2))
	if s := m.st.Segment(seg); s.Crc != 1 || len(s.Conflicts) != 1 || !strings.Contains(s.Conflicts[0], "crc 00000002") {
		t.Errorf("after another crc: %v", s)
	}
	m.rejected(api.ErrInvalid, "URI is empty", durable(seg, ""))
	m.must(durable(seg, "u"))
	m.must(durable(seg, "v"))
	if s := m.st.Segment(seg); s.Uri != "u" || s.Status != pb.SegmentStatus_SEGMENT_DURABLE {
		t.Errorf("durable segment %v", s)
	}
	m.must(publish(seg, 1))
	if s := m.st.Segment(seg); s.Status != pb.SegmentStatus_SEGMENT_DURABLE {
		t.Errorf("publishing reverted a durable segment: %v", s)
	}
}

func TestAssignAndDelete(t *testing.T) {
	m := newMachine(t)
	id := m.table()
	first := m.last(id, 0).Name
	m.must(end(first, "010", 1))
	m.must(publish(first, 1))
	m.must(durable(first, "file:///x"))
	second := m.last(id, 0).Name
	assign := func(seg string, from, to string) *pb.Command {
		return &pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{Assignments: []*pb.Assignment{
			{Segment: seg, Replicas: []string{to}, Expected: []string{from}}}}}}
	}
	m.must(assign(second, "nobody", "x"))
	m.must(assign("nothing", "s", "x"))
	if m.st.Segment(second).Replicas[0] != "s" {
		t.Error("a segment was moved that is no longer where it was expected")
	}
	m.must(assign(second, "s", "x"))
	m.rejected(api.ErrFenced, "is not assigned to", end(second, "020", 1))
	if got := m.st.HeldBy("x"); len(got) != 1 || got[0] != second {
		t.Errorf("held by x: %v", got)
	}
	drop := func(names ...string) *pb.Command {
		return &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: id, Segments: names}}}
	}
	m.rejected(api.ErrConflict, "not committed yet", drop(first, second))
	m.must(drop(first, "nothing"))
	if m.st.Segment(first) != nil {
		t.Error("the segment is still there")
	}
	var gone []*pb.Segment
	for s := range m.st.Deleted() {
		gone = append(gone, s)
	}
	if len(gone) != 1 || gone[0].Uri != "file:///x" {
		t.Errorf("deleted segments %v", gone)
	}
	res := m.must(deleteForGood("t"))
	last := res.Changes[len(res.Changes)-1]
	if last.GetTable() == nil || !last.Deleted {
		t.Errorf("the table deletion is not the last change: %v", last)
	}
	if m.st.NumSegments() != 0 || m.st.Partition(id, 0) != nil {
		t.Error("segments or partitions remain after the drop")
	}
	m.must(&pb.Command{Body: &pb.Command_PurgeSegments{PurgeSegments: &pb.PurgeSegmentsRequest{Segments: []string{first}}}})
	for s := range m.st.Deleted() {
		t.Errorf("still to be purged: %v", s)
	}
}

// program generates a long random sequence of valid and invalid commands.
func program(seed uint64, n int) []*pb.Command {
	rng := rand.New(rand.NewPCG(seed, 1))
	probe := &machine{t: &testing.T{}, st: New()}
	probe.apply(&pb.Command{Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c"}}})
	cmds := []*pb.Command{{TimeMicros: 1, Body: &pb.Command_Bootstrap{Bootstrap: &pb.Bootstrap{ClusterId: "c"}}}}
	for range n {
		cmd := randomCommand(rng, probe.st)
		if rng.IntN(4) == 0 {
			cmd.Key = fmt.Sprint("key", rng.IntN(n))
		}
		probe.apply(cmd)
		cmds = append(cmds, cmd)
	}
	return cmds
}

func randomCommand(rng *rand.Rand, st *State) *pb.Command {
	name := fmt.Sprintf("t%d", rng.IntN(4))
	var segs []*pb.Segment
	for s := range st.Segments() {
		segs = append(segs, s)
	}
	seg := &pb.Segment{Name: "none"}
	if len(segs) > 0 {
		seg = segs[rng.IntN(len(segs))]
	}
	switch rng.IntN(18) {
	case 17:
		return randomUndrop(rng, st)
	case 16:
		return randomStop(rng, st, name, seg)
	case 12, 13, 14:
		return randomLoad(rng, st, name)
	case 0:
		other := fmt.Sprintf("c%d", rng.IntN(5))
		if tab := st.TableByName(name); tab != nil {
			return setColumns(tab, "a", other)
		}
		return putSchema(name, "a", other)
	case 1:
		if s := st.Schema(name); s != nil {
			cmd := fromStoredSchema(name, s.Version)
			cmd.GetCreateTable().Table.Schema = s
			return cmd
		}
		cmd := createTable(name, "a")
		if rng.IntN(2) == 0 {
			cmd.GetCreateTable().Table.Type = "OFFLINE"
		}
		return cmd
	case 2:
		if rng.IntN(2) == 0 {
			return deleteTable(name)
		}
		return putServer(fmt.Sprintf("s%d", rng.IntN(3)))
	case 3, 4:
		stream := fmt.Sprint("t", rng.IntN(3))
		return propose(st.TableByName(name).GetId(), inStream(partition(uint32(rng.IntN(3))), stream), inStream(partition(7, 0, 1), stream))
	case 5, 6, 7:
		return randomEnd(rng, seg)
	case 8, 9:
		return publish(seg.Name, uint32(rng.IntN(2)))
	case 10:
		return durable(seg.Name, "file:///"+seg.Name)
	}
	return &pb.Command{Body: &pb.Command_AssignSegments{AssignSegments: &pb.AssignSegments{Assignments: []*pb.Assignment{
		{Segment: seg.Name, Expected: seg.Replicas, Replicas: []string{"s"}}}}}}
}

// TestDeterminism applies random command sequences with and without a snapshot restore in the
// middle, and expects identical results and states. Replaying the changes sent to watchers must
// also reproduce the state.
func TestDeterminism(t *testing.T) {
	for seed := range uint64(20) {
		cmds := program(seed, 300)
		a, b := New(), New()
		watched := map[string]string{}
		for i, cmd := range cmds {
			if i == len(cmds)/2 {
				var err error
				if b, err = Read(bytes.NewReader(snapshotOf(t, b))); err != nil {
					t.Fatal(err)
				}
			}
			raw, err := proto.Marshal(cmd)
			if err != nil {
				t.Fatal(err)
			}
			copied := &pb.Command{}
			if err := proto.Unmarshal(raw, copied); err != nil {
				t.Fatal(err)
			}
			var ra, rb *Result
			a, ra = a.Apply(uint64(i+1), cmd)
			b, rb = b.Apply(uint64(i+1), copied)
			if ra.Code != rb.Code || ra.Error != rb.Error || !bytes.Equal(ra.Response, rb.Response) || len(ra.Changes) != len(rb.Changes) {
				t.Fatalf("seed %d, command %d: %+v and %+v", seed, i, ra, rb)
			}
			for _, c := range ra.Changes {
				watch(watched, c)
			}
		}
		if !bytes.Equal(snapshotOf(t, a), snapshotOf(t, b)) {
			t.Fatalf("seed %d: different states", seed)
		}
		whole := map[string]string{}
		Interest{}.Entities(a, func(c *pb.Change) bool {
			watch(whole, c)
			return true
		})
		if fmt.Sprint(whole) != fmt.Sprint(watched) {
			t.Fatalf("seed %d: a watcher has\n%v\nand a snapshot gives\n%v", seed, watched, whole)
		}
		checkChains(t, a)
		checkLedgers(t, a)
	}
}

// watch applies a change to m, which models a watcher's copy of the state.
func watch(m map[string]string, c *pb.Change) {
	var key string
	switch e := c.Entity.(type) {
	case *pb.Change_Table:
		key = fmt.Sprint("table ", e.Table.Id)
	case *pb.Change_Segment:
		key = "segment " + e.Segment.Name
	case *pb.Change_Partition:
		key = fmt.Sprint("partition ", e.Partition.TableId, " ", e.Partition.Id)
	case *pb.Change_TableVersion:
		key = fmt.Sprint("version ", e.TableVersion.TableId, " ", e.TableVersion.Version)
	case *pb.Change_Gap:
		key = fmt.Sprint("gap ", e.Gap.TableId, " ", e.Gap.Partition, " ", e.Gap.Generation, " ", e.Gap.ToOffset)
	case *pb.Change_History:
		key = fmt.Sprint("history ", e.History.TableId)
	case *pb.Change_Instance:
		key = "instance " + e.Instance.Id
	case *pb.Change_User:
		key = "user " + e.User.Name
	case *pb.Change_Schema:
		key = "schema " + e.Schema.Name
	case *pb.Change_Setting:
		key = "setting " + e.Setting.Key
	}
	if c.Deleted {
		delete(m, key)
		return
	}
	raw, _ := proto.MarshalOptions{Deterministic: true}.Marshal(c)
	m[key] = string(raw)
}

// checkChains checks that the segments of every stream partition are contiguous, and that only the
// last one can be consuming.
func checkChains(t *testing.T, s *State) {
	t.Helper()
	var last *pb.Segment
	for seg := range s.Segments() {
		if last != nil && last.TableId == seg.TableId && last.Partition == seg.Partition && s.Table(seg.TableId).Type == "REALTIME" {
			if seg.Sequence != last.Sequence+1 || seg.FirstSeq != last.FirstSeq+last.Rows ||
				last.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
				t.Errorf("%v does not follow %v", seg, last)
			}
		}
		last = seg
	}
}

func TestSnapshotDamage(t *testing.T) {
	m := newMachine(t)
	m.table()
	good := snapshotOf(t, m.st)
	if _, err := Read(bytes.NewReader(good)); err != nil {
		t.Fatal(err)
	}
	for i := range good {
		bad := bytes.Clone(good)
		bad[i] ^= 0x40
		if _, err := Read(bytes.NewReader(bad)); err == nil {
			t.Errorf("byte %d flipped: no error", i)
		}
	}
	for i := range len(good) {
		if _, err := Read(bytes.NewReader(good[:i])); !errors.Is(err, recordio.ErrSnapshot) {
			t.Errorf("cut at %d: %v", i, err)
		}
	}
}

func TestEntryThatPanicsIsRejected(t *testing.T) {
	// No encoding decodes to a nil batch.
	next, res := New().ApplyEntry(7, &pb.Command{Key: "key", Body: &pb.Command_Batch{}})
	if _, applied := next.Applied("key"); applied || next.Index != 7 || res.Code != 500 {
		t.Errorf("got %+v at index %d", res, next.Index)
	}
}

func FuzzApply(f *testing.F) {
	for _, cmd := range program(1, 30) {
		raw, err := proto.Marshal(cmd)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(raw)
	}
	base := New()
	for i, cmd := range program(2, 100) {
		base, _ = base.Apply(uint64(i+1), cmd)
	}
	f.Fuzz(func(t *testing.T, raw []byte) {
		cmd := &pb.Command{}
		if proto.Unmarshal(raw, cmd) != nil || cmdversion.Check(base.Index+1, cmd) != nil {
			return
		}
		next, res := base.Apply(base.Index+1, cmd)
		if res.Code != 0 && len(res.Changes) > 0 {
			t.Fatalf("rejected with changes: %+v", res)
		}
		var b bytes.Buffer
		if _, err := next.WriteTo(&b); err != nil {
			t.Fatal(err)
		}
		if _, err := Read(&b); err != nil {
			t.Fatal(err)
		}
		next.Apply(next.Index+1, cmd)
	})
}

func FuzzReadSnapshot(f *testing.F) {
	st := New()
	for i, cmd := range program(3, 50) {
		st, _ = st.Apply(uint64(i+1), cmd)
	}
	var b bytes.Buffer
	if _, err := st.WriteTo(&b); err != nil {
		f.Fatal(err)
	}
	f.Add(b.Bytes())
	f.Fuzz(func(t *testing.T, raw []byte) {
		if st, err := Read(bytes.NewReader(raw)); err == nil {
			st.Apply(st.Index+1, deleteTable("t0"))
		}
	})
}

func TestNewerSnapshot(t *testing.T) {
	s := New()
	s, _ = s.Apply(7, &pb.Command{Version: cmdversion.Newest + 1, Release: "9.9", Body: &pb.Command_Bootstrap{
		Bootstrap: &pb.Bootstrap{ClusterId: "c"}}})
	s, _ = s.Apply(8, &pb.Command{Version: 1, Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "a", Value: "b"}}})
	_, err := Read(bytes.NewReader(snapshotOf(t, s)))
	var newer *cmdversion.NewerError
	if !errors.As(err, &newer) || newer.Needs != cmdversion.Newest+1 || newer.Release != "9.9" || newer.Index != 8 {
		t.Errorf("reading a newer snapshot: %v", err)
	}
}

func countRecords(records iter.Seq[*pb.SnapshotRecord]) int { return len(slices.Collect(records)) }
