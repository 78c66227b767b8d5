package state

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
)

func undrop(id uint32) *pb.Command {
	return &pb.Command{Body: &pb.Command_UndropTable{UndropTable: &pb.UndropTable{TableId: id}}}
}

func purgeDropped(id uint32) *pb.Command {
	return &pb.Command{Body: &pb.Command_PurgeDroppedTables{PurgeDroppedTables: &pb.PurgeDroppedTables{TableIds: []uint32{id}}}}
}

// randomUndrop undrops or purges a random dropped table.
func randomUndrop(rng *rand.Rand, st *State) *pb.Command {
	var id uint32
	if list := slices.Collect(st.DroppedTables()); len(list) > 0 {
		id = list[rng.IntN(len(list))].Table.Id
	}
	if rng.IntN(3) == 0 {
		return purgeDropped(id)
	}
	return undrop(id)
}

// expectDropped checks the names of the dropped tables, in the order of their creation.
func (m *machine) expectDropped(want string) {
	m.t.Helper()
	var names []string
	for d := range m.st.DroppedTables() {
		names = append(names, d.Table.Name)
	}
	if got := strings.Join(names, " "); got != want {
		m.t.Errorf("dropped tables: got %q, want %q", got, want)
	}
}

// The blocks of a dropped table are uploaded and retained like any others, but no watcher sees them.
func TestBlocksOfDroppedTable(t *testing.T) {
	m, tab := writable(t)
	m.must(m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "1", Rows: 2, Data: []byte("xx")}}, Keys: keysOf(0, 7)}))
	stale := m.writes(tab, &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: "2", Rows: 1, Data: []byte("x")}}, Keys: keysOf(0, 7)})
	m.must(deleteTable("t"))

	object := m.newObject("A")
	move := &pb.MoveInlineBlocks{Object: object, Blocks: []*pb.WriteBlock{{TableId: tab, Location: &pb.BlockLocation{}}}}
	if res := m.must(&pb.Command{Body: &pb.Command_MoveInlineBlocks{MoveInlineBlocks: move}}); len(res.Changes) > 0 || m.st.BlockObjects()[object] == nil {
		t.Errorf("the upload has the changes %v and leaves the objects %v", res.Changes, m.st.BlockObjects())
	}
	Interest{}.Entities(m.st, func(c *pb.Change) bool {
		if c.GetWriteBlock() != nil || c.GetPartition() != nil || c.GetSegment() != nil || c.GetTable() != nil {
			t.Errorf("a watcher receives %v", c)
		}
		return true
	})

	m.must(undrop(tab))
	if m.st.NextSeq(tab, 0) != 2 || m.st.InlineBytes(m.st.Table(tab)) != 0 || len(m.st.writeSegment(tab, 0).Replicas) > 0 {
		t.Errorf("the table has %v and %v", m.st.Partition(tab, clusterstate.WritePartition), m.st.writeSegment(tab, 0))
	}
	m.rejected(api.ErrConflict, "may have the same key", stale)
	m.rejected(api.ErrNotFound, "undropped concurrently", undrop(tab))

	m.must(deleteTable("t"))
	m.must(purgeDropped(tab))
	if m.st.blocks.Len()+m.st.partitions.Len()+m.st.droppedSegments.Len() > 0 || m.st.CheckUpload(tab, object) == nil {
		t.Error("the purged table has left something behind")
	}
}

// After an erasure, a restore takes a hybrid table's REALTIME part from the latest state. It cannot undo the
// task that moves rows to the OFFLINE part, so that task's progress must count as a change.
func TestMoveChangesErasedTable(t *testing.T) {
	m := newMachine(t)
	create := bareTable("t")
	create.GetCreateTable().Table.ConfigJson = []byte(`{"tableName": "t", "tableType": "OFFLINE"}`)
	m.must(create)
	tab := m.st.TableByName("t")
	moved := clone(tab)
	moved.TaskWatermarks = map[string]string{schema.TaskRealtimeToOffline: `{"watermarkMs":1}`}
	if !sameDefinition(tab, tab) || sameDefinition(tab, moved) {
		t.Error("the watermark of the move does not count as a change")
	}
}

func TestUploadThatFinishesAfterDrop(t *testing.T) {
	m := newMachine(t)
	tab := m.table()
	name := m.last(tab, 0).Name
	m.must(end(name, "010", 1))
	m.must(publish(name, 0))
	m.must(deleteTable("t"))
	m.must(durable(name, "file:///x"))
	m.must(undrop(tab))
	if seg := m.st.Segment(name); seg.Status != pb.SegmentStatus_SEGMENT_DURABLE || m.st.FileShared(seg.Uri) {
		t.Errorf("the segment is %v", seg)
	}
}

func TestUncommittedTablesAreNotKept(t *testing.T) {
	m := newMachine(t)
	pending := bareTable("pending")
	pending.GetCreateTable().Table.Pending = &pb.PendingTable{Broker: "b"}
	m.must(pending)
	m.must(deleteTable("pending"))
	m.must(together(bareTable("brief"), deleteTable("brief")))
	m.must(bareTable("t"))
	m.must(&pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: clusterstate.SettingRestoreWindow, Value: "0s"}}})
	m.must(deleteTable("t"))
	m.expectDropped("")
}

// Pushed segments have the names that their client chose, so a newer table may use the same ones.
func TestUndropRenamesSegmentWhoseNameIsTaken(t *testing.T) {
	m := newMachine(t)
	var ids []uint32
	for _, name := range []string{"t", "u"} {
		m.must(bareTable(name))
		ids = append(ids, m.st.TableByName(name).Id)
		l := m.load(begin(ids[len(ids)-1], "k", pb.LoadMode_LOAD_APPEND))
		m.must(&pb.Command{Body: &pb.Command_StageSegment{StageSegment: &pb.StageSegment{Load: l.Id, Segment: &pb.Segment{Name: "s", Uri: name, Rows: 1}}}})
		m.must(commitOf(l.Id, 1))
		m.must(deleteTable(name))
	}
	m.must(together(undrop(ids[1]), undrop(ids[0])))
	if segs := slices.Collect(m.st.Segments()); len(segs) != 2 || segs[0].FileOf != "s" || segs[0].Uri != "t" || segs[1].Name != "s" {
		t.Errorf("segments: %v", segs)
	}
}

func TestErasureDeletesDroppedCopies(t *testing.T) {
	m := newMachine(t)
	begin := func(kind string, table uint32) *pb.Job {
		return m.job(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: kind, TableId: table}}}})
	}
	m.must(together(bareTable("t"), bareTable("other")))
	m.must(together(deleteTable("t"), deleteTable("other"), bareTable("t")))
	tab := m.st.TableByName("t")
	for _, name := range []string{"before", "during", "after"} {
		m.must(adoption(name, m.manifestOf(tab)))
	}
	m.must(deleteTable("before"))
	m.expectDropped("t other before")
	purge := begin(clusterstate.JobPurge, tab.Id)
	m.must(deleteTable("during"))
	m.expectDropped("other")
	m.must(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: &pb.AdvanceJob{Id: purge.Id, ExpectedVersion: purge.Version, Status: pb.JobStatus_JOB_DONE}}})
	m.must(together(deleteTable("after"), deleteTable("t")))
	begin(clusterstate.JobWipe, 0)
	m.expectDropped("other t")

	m.must(undrop(tab.Id))
	begin(clusterstate.JobPurge, tab.Id)
	m.must(deleteTable("t"))
	m.expectDropped("other")
}

// A dropped table that has had the purged table's name is deleted only if the owners are the same.
func TestErasureDeletesOnlyOwnPredecessors(t *testing.T) {
	m := newMachine(t)
	for _, name := range []string{"ann", "bob"} {
		m.must(&pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: name}}}})
	}
	create := func(owner string) *pb.Table {
		cmd := bareTable("t")
		cmd.Owner, cmd.GetCreateTable().Table.Schema.Name = owner, "t"
		m.must(cmd)
		return m.st.TableByName("t")
	}
	for _, owner := range []string{"ann", "bob"} {
		create(owner)
		m.must(deleteTable("t"))
		// dbt renames a table before it drops it.
		m.must(changeTable(create(owner), renamed(owner+"_backup")))
		id := m.st.TableByName(owner + "_backup").Id
		m.must(deleteTable(owner + "_backup"))
		// The former name survives UNDROP TABLE.
		m.must(&pb.Command{Body: &pb.Command_UndropTable{UndropTable: &pb.UndropTable{TableId: id}}})
		m.must(deleteTable(owner + "_backup"))
		m.must(changeTable(create(owner), renamed(owner+"_late")))
	}
	tab := create("ann")
	m.must(adoption("clone", m.manifestOf(tab)))
	m.must(deleteTable("clone"))
	Interest{}.Entities(m.st, func(c *pb.Change) bool {
		if v := c.GetTableVersion(); v != nil && m.st.Table(v.TableId) == nil {
			t.Errorf("a watcher receives %v", c)
		}
		return true
	})
	var err error
	if m.st, err = Read(bytes.NewReader(snapshotOf(t, m.st))); err != nil {
		t.Fatal(err)
	}

	m.beginJob(clusterstate.JobPurge, tab.Id)
	m.expectDropped("t bob_backup")
	m.must(together(deleteTable("ann_late"), deleteTable("bob_late")))
	m.beginJob(clusterstate.JobWipe, 0)
	m.expectDropped("t bob_backup bob_late")

	for d := range m.st.DroppedTables() {
		m.must(purgeDropped(d.Table.Id))
	}
	if n := m.st.versions.Len(); n != int(m.st.Table(tab.Id).Version) {
		t.Errorf("the state has %d table versions, want only those of the live table", n)
	}
}

// Each table of a hybrid table keeps the policies, also if the tables are dropped one by one.
func TestUndropHybridTable(t *testing.T) {
	for _, types := range [][]string{{""}, {"OFFLINE", "REALTIME"}, {"REALTIME", "OFFLINE"}} {
		m, offline, realtime := hybrid(t)
		m.must(putObject(&pb.SQLObject{
			Kind: access.KindPolicy, Name: access.PolicyName(offline, "p"), Uses: []uint32{offline}, Definition: []byte(`{"mask":{"kind":"null"}}`),
		}, 0))
		for _, typ := range types {
			m.must(deleteHalf("t", typ))
		}
		for _, id := range []uint32{offline, realtime} {
			m.must(undrop(id))
			if got := m.st.TablesNamed("t"); len(got) != 3-len(types) || !m.st.hasSecurityPolicies(m.st.Table(id)) {
				t.Errorf("dropped as %q: undropped %v with %v", types, got, slices.Collect(m.st.Objects()))
			}
			if kept := m.st.Table(offline).GetBoundary() != nil; kept != (len(types) == 1) {
				t.Errorf("dropped as %q: the time boundary is kept: %t", types, kept)
			}
			m.must(deleteTable("t"))
		}
	}
}

func TestSecretsOfDroppedTable(t *testing.T) {
	m := newMachine(t)
	create := bareTable("t")
	create.GetCreateTable().Table.Secrets = map[string]string{"password": "hunter2"}
	m.must(create)
	m.must(deleteTable("t"))
	var exported bytes.Buffer
	if err := m.st.Export(&exported, false); err != nil {
		t.Fatal(err)
	}
	sealed := snapshotOf(t, m.st.WithSecrets(func(string) string { return "sealed" }))
	if secret := []byte("hunter2"); !bytes.Contains(snapshotOf(t, m.st), secret) || bytes.Contains(sealed, secret) || bytes.Contains(exported.Bytes(), secret) {
		t.Error("the secret is missing from the state, or is in its sealed copy or its export")
	}
}

// A restore to an earlier time must not bring back a dropped table that has since been purged or erased.
func TestRestoreOmitsErasedDroppedTables(t *testing.T) {
	m := newMachine(t)
	ids := map[string]uint32{}
	for _, name := range []string{"kept", "purged", "erased"} {
		m.must(bareTable(name))
		ids[name] = m.st.TableByName(name).Id
		m.must(deleteTable(name))
	}
	past, at := m.st, time.Unix(int64(m.index), 0)
	m.must(purgeDropped(ids["purged"]))
	m.beginJob(clusterstate.JobWipe, 0)
	restored, err := past.WithErasures(m.st, at)
	if earliest, _ := m.st.EarliestRestore(at, at); err != nil || earliest.After(at) {
		t.Fatalf("the earliest restore is to %v, want %v (error: %v)", earliest, at, err)
	}

	m.must(undrop(ids["erased"]))
	m.beginJob(clusterstate.JobPurge, ids["erased"])
	for name, id := range ids {
		if got := m.st.Erasing()(id); got != (name != "kept") {
			t.Errorf("the wipe covers table %s: %t", name, got)
		}
	}
	if earliest, reason := m.st.EarliestRestore(at, at); !earliest.After(at) || !strings.Contains(reason, `"erased"`) {
		t.Errorf("the earliest restore is to %v: %s", earliest, reason)
	}
	m.st = restored
	m.expectDropped("kept erased")
}

// If a restored clone references a file, the file must no longer be scheduled for deletion.
func TestRestoreKeepsFileOfClone(t *testing.T) {
	m := newMachine(t)
	m.must(bareTable("t"))
	tab := m.st.TableByName("t")
	m.loadFile(tab)
	m.must(adoption("twin", m.manifestOf(tab)))
	past, at := m.st, time.Unix(int64(m.index), 0)
	m.beginJob(clusterstate.JobPurge, tab.Id)
	m.deleteAllSegments(m.st.TableByName("twin").Id)
	m.deleteAllSegments(tab.Id)
	if len(slices.Collect(m.st.ReleasedFiles())) == 0 {
		t.Fatal("the file was not released")
	}
	restored, err := past.WithErasures(m.st, at)
	if err != nil {
		t.Fatal(err)
	}
	for file := range restored.ReleasedFiles() {
		t.Errorf("the restored cluster would delete %s", file.Uri)
	}
}

func (m *machine) beginJob(kind string, tableID uint32) {
	m.must(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: &pb.Job{Kind: kind, TableId: tableID}}}})
}

func (m *machine) deleteAllSegments(tableID uint32) {
	for seg := range m.st.TableSegments(tableID) {
		m.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: tableID, Segments: []string{seg.Name}}}})
	}
}

func (m *machine) canRestore(at time.Time) bool {
	earliest, _ := m.st.EarliestRestore(at, at)
	return !earliest.After(at)
}

// An erasure deletes files that a clone or backup may have referenced at the restored time. Such a restore must fail.
func TestRestoreNeedsNoFileOfErasedCopy(t *testing.T) {
	for name, c := range map[string]struct {
		steps func(m *machine, tab, twin uint32)
		want  bool
	}{
		"the clone keeps its files": {func(m *machine, tab, twin uint32) { m.beginJob(clusterstate.JobPurge, tab) }, true},
		"both are purged": {func(m *machine, tab, twin uint32) {
			m.beginJob(clusterstate.JobPurge, twin)
			m.beginJob(clusterstate.JobPurge, tab)
		}, true},
		"the clone is emptied": {func(m *machine, tab, twin uint32) {
			m.deleteAllSegments(twin)
			m.beginJob(clusterstate.JobPurge, tab)
		}, false},
		"the backup is deleted": {func(m *machine, tab, twin uint32) {
			m.must(&pb.Command{Body: &pb.Command_DeleteBackup{DeleteBackup: &pb.DeleteBackup{Name: "b", Uri: "b"}}})
			m.beginJob(clusterstate.JobPurge, tab)
		}, false},
		"a dropped clone is left with the files": {func(m *machine, tab, twin uint32) {
			m.deleteAllSegments(tab)
			m.must(purgeDropped(twin))
			m.beginJob(clusterstate.JobWipe, 0)
		}, false},
	} {
		m := newMachine(t)
		m.must(bareTable("t"))
		tab := m.st.TableByName("t")
		m.loadFile(tab)
		manifest := m.manifestOf(tab)
		m.must(adoption("twin", manifest))
		twin := m.st.TableByName("twin").Id
		backup := &pb.Backup{Name: "b", Uri: "b", Lineage: clusterstate.Lineage(tab)}
		m.must(&pb.Command{Body: &pb.Command_PutBackup{PutBackup: &pb.PutBackup{Backup: backup, Files: manifest.Segments}}})
		if strings.Contains(name, "dropped") {
			m.must(deleteTable("twin"))
		}
		at := time.Unix(int64(m.index), 0)
		if c.steps(m, tab.Id, twin); m.canRestore(at) != c.want {
			t.Errorf("%s: a restore is possible: %t", name, !c.want)
		}
	}
}

func TestOtherTablesDoNotLimitRestore(t *testing.T) {
	m := newMachine(t)
	create := bareTable("uncommitted")
	create.GetCreateTable().Table.Pending = &pb.PendingTable{Broker: "b"}
	m.must(create)
	past, at := m.st, time.Unix(int64(m.index), 0)
	m.must(deleteTable("uncommitted"))
	m.must(bareTable("later"))
	later := m.st.TableByName("later")
	m.loadFile(later)
	m.beginJob(clusterstate.JobPurge, later.Id)
	m.beginJob(clusterstate.JobWipe, 0)
	if !m.canRestore(at) || m.canRestore(time.UnixMicro(later.CreatedMicros)) {
		t.Error("a restore must be possible before the erased table was created, and only then")
	}
	past.window.redacted = true
	if restored, err := past.WithErasures(m.st, at); err != nil || restored.TableByName("uncommitted") != nil {
		t.Errorf("the uncommitted table was restored (error: %v)", err)
	}
}

func TestRepeatedUndropDoesNotGrowSequence(t *testing.T) {
	m := newMachine(t)
	m.must(bareTable("t"))
	table := m.st.TableByName("t").Id
	m.must(putObject(&pb.SQLObject{Kind: "sequence", Name: "s", Uses: []uint32{table}}, 0))
	var drops []int64
	for range 40 {
		m.must(deleteTable("t"))
		drops = append(drops, m.st.DroppedParts(table)[0].TimeMicros)
		m.must(undrop(table))
	}
	seq := m.st.Sequence("s")
	if n := len(seq.NameGapsMicros); n > 16 {
		t.Errorf("the sequence has %d gap bounds", n)
	}
	for i, at := range drops {
		if clusterstate.HadName(seq, at) {
			t.Errorf("the sequence had its name during drop %d", i)
		}
	}
	if !clusterstate.HadName(seq, drops[0]-1) || !clusterstate.HadName(seq, drops[len(drops)-1]-1) {
		t.Error("the sequence did not have its name before the first or the last drop")
	}
}
