package state

import (
	"bytes"
	"cmp"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"
	"testing"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state/recordio"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/testutil/frozen"
)

// A log must replay to the same state in every later release. The frozen logs are recordings of this
// package's tests.
func TestFrozenLogs(t *testing.T) {
	t.Parallel() // wait for the recordings
	frozen.Write(t, "commands", writeFrozenLogs)
	covered := fieldSet{}
	frozen.Read(t, "commands", func(t *testing.T, f frozen.Fixture) {
		logs, err := os.ReadDir(f.Dir)
		frozen.Must(t, err)
		for _, log := range logs {
			replayed := replayLog(t, f.ReadFile(t, log.Name()+"/journal"), covered)
			restored, err := Read(bytes.NewReader(f.ReadFile(t, log.Name()+"/snapshot")))
			frozen.Must(t, err)
			if got, want := exportLines(t, replayed), exportLines(t, restored); !slices.Equal(got, want) {
				t.Errorf("the log of %s replays to the records\n%s\ninstead of\n%s",
					f.ReadFile(t, log.Name()+"/test"), linesNotIn(want, got), linesNotIn(got, want))
			}
		}
	})
	for _, m := range []proto.Message{&pb.Command{}, &pb.SnapshotRecord{}} {
		kinds := m.ProtoReflect().Descriptor().Oneofs().ByName("body").Fields()
		for i := range kinds.Len() {
			// Every journal has entries and a trailer, but they are not part of a state.
			if kind := kinds.Get(i); !covered[kind.FullName()] && kind.Name() != "entry" && kind.Name() != "trailer" {
				t.Errorf("no fixture has %s: see test/formats/README.md", kind.FullName())
			}
		}
	}
}

// exportLines omits cached results, whose error messages may change.
func exportLines(t *testing.T, s *State) (lines []string) {
	var b bytes.Buffer
	frozen.Must(t, s.Export(&b, true))
	for line := range bytes.Lines(b.Bytes()) {
		lines = append(lines, string(line))
	}
	return lines
}

func linesNotIn(other, lines []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return slices.Contains(other, line) })
}

// fieldSet is a set of protobuf fields.
type fieldSet map[protoreflect.FullName]bool

// add adds the populated fields of m, down to the given depth.
func (s fieldSet) add(m protoreflect.Message, depth int) {
	m.Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		s[f.FullName()] = true
		if child, ok := v.Interface().(protoreflect.Message); ok && depth > 1 {
			s.add(child, depth-1)
		}
		return true
	})
}

// replayLog returns the state after a journal. It adds the fields of that state and of the last command to
// covered. Earlier commands do not count, because a later one may have hidden their effect.
func replayLog(t *testing.T, journal []byte, covered fieldSet) *State {
	var last *pb.Command
	s, err := New().Replay(bytes.NewReader(journal), func(cmd *pb.Command) bool {
		last = cmd
		return true
	})
	frozen.Must(t, err)
	covered.addStep(last, s)
	return s
}

func (s fieldSet) addStep(cmd *pb.Command, after *State) {
	s.add(cmd.ProtoReflect(), 2)
	for _, part := range cmd.GetBatch().GetCommands() {
		s.add(part.ProtoReflect(), 2)
	}
	after.records(func(r *pb.SnapshotRecord) bool {
		s.add(r.ProtoReflect(), 2)
		return true
	})
}

// recordings holds the first commands of each machine while fixtures are being written.
var recordings = struct {
	sync.Mutex
	logs map[*machine][]*pb.Command
}{logs: map[*machine][]*pb.Command{}}

func (m *machine) recordForFixture(cmd *pb.Command) {
	const maxCommands, maxCommandBytes = 100, 16 << 10
	if !frozen.Writing() {
		return
	}
	recordings.Lock()
	defer recordings.Unlock()
	if len(recordings.logs[m]) < maxCommands && proto.Size(cmd) <= maxCommandBytes {
		recordings.logs[m] = append(recordings.logs[m], clone(cmd))
	}
}

// recordRemainingCommands records the commands that no other test applies through a machine.
func recordRemainingCommands(t *testing.T) {
	m, table := writable(t)
	apply := func(format string, args ...any) (index uint64) {
		cmd := &pb.Command{}
		frozen.Must(t, prototext.Unmarshal(fmt.Appendf(nil, format, args...), cmd))
		return m.must(cmd).Index
	}
	apply(`serve_segments {instance_id: "s" on: %q}`, m.consuming(table))
	apply(`set_instance_partitions {table_id: %d partitions {class: "OFFLINE" partitions: 1 replica_groups: 1 groups {}}}`, table)
	apply(`record_refresh {table_id: %d error: "failed"}`, table)
	apply(`validate_reads {tables {table_id: %d index: %d}}`, table, m.index)
	apply(`log_rejected {table_id: %d records {}}`, table)
	apply(`record_usage {source: "s" number: 1 rows {table: "t" counts {}}}`)
	apply(`commit_writes {writer: "b" number: 1 request {key: "k" digest: "d"}}`)

	const config = `{"tableName": "t", "tableType": "OFFLINE"}`
	m.must(changeTable(m.st.Table(table), func(c *pb.ChangeTable) { c.ConfigJson = []byte(config) }))
	job := apply(`begin_job {job {kind: %q table_id: %d}}`, schema.TaskRewrite, table)
	apply(`begin_rewrite_round {job: %d round: 1 layout {buckets: 1}}`, job)
	swap := m.load(beginSwap(job, 0, "m", table))
	apply(`stage_swap {load: %d result: '{"buckets": [{}]}'}`, swap.Id)
	apply(`switch_layout {job: %d expected_version: %d config_json: %q}`, job, m.st.Table(table).Version, config)
	apply(`delete_jobs {jobs: %d}`, job)

	m, table = offline(t)
	m.loadFile(m.st.Table(table))
	m.must(adoption("copy", m.manifestOf(m.st.Table(table))))
	apply(`reserve_upload {load: %d upload {}}`, m.load(begin(table, "signed", pb.LoadMode_LOAD_APPEND)).Id)

	m, table = offline(t)
	m.loadFile(m.st.Table(table))
	m.deleteAllSegments(table)
	for r := range m.st.records {
		if file := r.GetReleasedFile(); file != nil {
			apply(`forget_files {files {uri: %q index: %d}}`, file.Uri, file.Index)
		}
	}
}

// writeFrozenLogs stores each prefix of a recording whose last command succeeds and covers a new field.
func writeFrozenLogs(t *testing.T, f frozen.Fixture) {
	recordRemainingCommands(t)
	recordings.Lock()
	defer recordings.Unlock()
	covered := fieldSet{}
	for _, m := range slices.SortedFunc(maps.Keys(recordings.logs), func(a, b *machine) int { return cmp.Compare(a.t.Name(), b.t.Name()) }) {
		s, log := New(), recordings.logs[m]
		for i, cmd := range log {
			var res *Result
			known := len(covered)
			if s, res = s.Apply(uint64(i+1), clone(cmd)); res.Err() == nil {
				covered.addStep(cmd, s)
			}
			if len(covered) > known {
				dir := fmt.Sprint(known)
				frozen.Must(t, os.Mkdir(f.Path(dir), 0o700))
				f.WriteFile(t, dir+"/test", []byte(m.t.Name()))
				f.WriteFile(t, dir+"/journal", encodeLog(t, log[:i+1]))
				f.WriteFile(t, dir+"/snapshot", snapshotOf(t, s))
			}
		}
	}
}

func encodeLog(t *testing.T, log []*pb.Command) []byte {
	var b bytes.Buffer
	w := recordio.NewWriter(&b)
	w.Put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Header{Header: &pb.SnapshotHeader{Index: uint64(len(log))}}})
	for i, cmd := range log {
		raw, err := proto.Marshal(cmd)
		frozen.Must(t, err)
		w.Put(&pb.SnapshotRecord{Body: &pb.SnapshotRecord_Entry{Entry: &pb.JournalEntry{Index: uint64(i + 1), Command: raw}}})
	}
	_, err := w.Finish()
	frozen.Must(t, err)
	return b.Bytes()
}
