package cmdversion

import (
	"os"
	"slices"
	"strings"
	"sync"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/security/audit"
)

// TestEveryCommandHasAVersion fails if a command type has no entry in the commands map.
func TestEveryCommandHasAVersion(t *testing.T) {
	body := (&pb.Command{}).ProtoReflect().Descriptor().Oneofs().ByName("body").Fields()
	for i := range body.Len() {
		if name := body.Get(i).Name(); len(commands[name]) == 0 {
			t.Errorf("command %s has no version: add it to the table commands with the number after the last release's", name)
		}
	}
	for name, versions := range commands {
		if body.ByName(name) == nil {
			t.Errorf("the commands map lists unknown command %s", name)
		}
		if versions[0] < 1 || !slices.IsSorted(versions) {
			t.Errorf("versions of %s: %v", name, versions)
		}
	}
}

// TestEveryFieldHasAVersion checks that every field added to an already released message is listed
// in the fields map. testdata/fields.txt lists the fields of the last release. Fields of new
// messages need no version, because the command that contains them has one.
func TestEveryFieldHasAVersion(t *testing.T) {
	raw, err := os.ReadFile("testdata/fields.txt")
	if err != nil {
		t.Fatal(err)
	}
	released := map[string]bool{}
	for _, name := range strings.Fields(string(raw)) {
		released[name] = true
		released[name[:strings.LastIndexByte(name, '.')]] = true
	}
	known := map[protoreflect.FullName]bool{}
	for _, m := range []proto.Message{&pb.Command{}, &pb.SnapshotRecord{}} {
		collectFields(m.ProtoReflect().Descriptor(), known)
	}
	for name := range known {
		_, listed := fields[name]
		if !listed && !released[string(name)] && released[string(name.Parent())] && !isCommand(name) {
			t.Errorf("field %s is new: add it to the fields map, with 0 if older controllers can store it without interpreting it", name)
		}
	}
	for name := range fields {
		if !known[name] {
			t.Errorf("the fields map lists %s, which no command contains", name)
		}
	}
}

func isCommand(field protoreflect.FullName) bool {
	return field.Parent() == "alluvium.v1.Command" && len(commands[field.Name()]) > 0
}

// collectFields adds the fields of m and of its nested messages to known.
func collectFields(m protoreflect.MessageDescriptor, known map[protoreflect.FullName]bool) {
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		if known[f.FullName()] {
			continue
		}
		known[f.FullName()] = true
		if f.Message() != nil {
			collectFields(f.Message(), known)
		}
	}
}

func TestSetVersion(t *testing.T) {
	oldCommands, oldField := commands["put_setting"], fields["alluvium.v1.Placement.partition"]
	defer func() {
		commands["put_setting"] = oldCommands
		delete(fields, "alluvium.v1.Placement.partition")
		if oldField != 0 {
			fields["alluvium.v1.Placement.partition"] = oldField
		}
		versioned = sync.OnceValue(findVersioned)
	}()
	commands["put_setting"] = []uint32{2, 4}
	fields["alluvium.v1.Placement.partition"] = 3
	versioned = sync.OnceValue(findVersioned)
	f := func(cmd *pb.Command, level, want uint32, ok bool) {
		t.Helper()
		if got := Set(cmd, level); got != ok || cmd.Version != want {
			t.Errorf("%v at level %d: version %d, %v; want %d, %v", cmd, level, cmd.Version, got, want, ok)
		}
	}
	setting := &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: "a"}}}
	f(setting, 1, 2, false)
	f(setting, 2, 2, true)
	f(setting, 3, 2, true)
	f(setting, 9, 4, true)
	f(&pb.Command{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{}}}, 9, 1, true)
	partitions := &pb.ProposePartitions{Placements: []*pb.Placement{{}, {Partition: 0}}}
	f(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: partitions}}, 2, 1, true)
	partitions.Placements[1].Partition = 7
	f(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: partitions}}, 2, 3, false)
}

// TestUnknownCommand checks that Check rejects a command type that only a newer release knows.
func TestUnknownCommand(t *testing.T) {
	raw, err := proto.Marshal(&pb.Command{Version: 1})
	if err != nil {
		t.Fatal(err)
	}
	cmd := &pb.Command{}
	if err := proto.Unmarshal(append(raw, 0x82, 0x7d, 0), cmd); err != nil { // field 2000, empty message
		t.Fatal(err)
	}
	if err := Check(1, cmd); err == nil {
		t.Error("a command of an unknown kind is applied")
	}
	for _, part := range []*pb.Command{cmd, {Version: Newest + 1}} {
		batch := &pb.Batch{Commands: []*pb.Command{{Version: 1}, part}}
		if err := Check(1, &pb.Command{Version: 1, Body: &pb.Command_Batch{Batch: batch}}); err == nil {
			t.Errorf("a batch with the part %v is applied", part)
		}
	}
	if err := Check(1, &pb.Command{Version: 1}); err != nil {
		t.Errorf("a command without a body: %v", err)
	}
}

// Field values that old voters would misinterpret require a newer version.
func TestValuesNeedVersions(t *testing.T) {
	f := func(want uint32, cmd *pb.Command) {
		t.Helper()
		if Set(cmd, WithReplicas) != (want <= WithReplicas) || cmd.Version != want {
			t.Errorf("%s has version %d, not %d", Kind(cmd), cmd.Version, want)
		}
	}
	resume := func(partitions ...uint32) *pb.Command {
		return &pb.Command{Body: &pb.Command_ResumePartitions{ResumePartitions: &pb.ResumePartitions{Partitions: partitions}}}
	}
	write := func(w *pb.TableWrites) *pb.Command {
		return &pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{w}}}}
	}
	f(WithStreams, resume(0, 1))
	f(WithHorizons, resume(clusterstate.WritePartition))
	f(WithHorizons, &pb.Command{Body: &pb.Command_ArchiveCommits{ArchiveCommits: &pb.ArchiveCommits{}}})
	f(WithReplicas, write(&pb.TableWrites{Truncate: true}))
	f(WithReplicas, write(&pb.TableWrites{Rollback: 1}))
	f(WithHorizons, write(&pb.TableWrites{Rollback: clusterstate.RollbackToEmpty, Truncate: true}))
}

func TestOldVotersAndAudit(t *testing.T) {
	if Set(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: audit.SettingEvents, Value: "all"}}}, WithAudit-1) {
		t.Error("auditing can be enabled before all voters support it")
	}
}
