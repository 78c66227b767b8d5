package state

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

func begin(table uint32, key string, mode pb.LoadMode, times ...int64) *pb.Command {
	b := &pb.BeginLoad{TableId: table, Key: key, Mode: mode}
	if len(times) == 2 {
		b.FromTime, b.ToTime = times[0], times[1]
	}
	return &pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: b}}
}

func stage(load uint64, name string, crc uint32, times ...int64) *pb.Command {
	seg := &pb.Segment{Name: name, Crc: crc, Bytes: 10, Rows: 1, Uri: "file:///" + name, Replicas: []string{"s"}}
	if len(times) == 2 {
		seg.HasTime, seg.MinTime, seg.MaxTime = true, times[0], times[1]
	}
	return &pb.Command{Body: &pb.Command_StageSegment{StageSegment: &pb.StageSegment{Load: load, Segment: seg}}}
}

func commitOf(load, segments uint64) *pb.Command {
	return &pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: load, Segments: segments}}}
}

func abortOf(load uint64, touched int64) *pb.Command {
	return &pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: &pb.AbortLoad{Load: load, Reason: "by test", TouchedMicros: touched}}}
}

func tidy(loads ...uint64) *pb.Command {
	return &pb.Command{Body: &pb.Command_MarkLoadsCleaned{MarkLoadsCleaned: &pb.MarkLoadsCleaned{Loads: loads}}}
}

// offline returns a machine with an OFFLINE table t.
func offline(t *testing.T) (*machine, uint32) {
	m := newMachine(t)
	m.must(putSchema("t", "a"))
	cmd := createTable("t", "a")
	cmd.GetCreateTable().Table.Type = "OFFLINE"
	m.must(cmd)
	return m, m.st.TableByName("t").Id
}

// load applies cmd and decodes its response.
func (m *machine) load(cmd *pb.Command) *pb.Load {
	m.t.Helper()
	l := &pb.Load{}
	if err := proto.Unmarshal(m.must(cmd).Response, l); err != nil {
		m.t.Fatal(err)
	}
	return l
}

// visible returns the names of the segments that are visible to queries.
func (m *machine) visible(table uint32) string {
	var names []string
	for seg := range m.st.TableSegments(table) {
		if clusterstate.Visible(seg) {
			names = append(names, seg.Name)
		}
	}
	slices.Sort(names)
	return fmt.Sprint(names)
}

func (m *machine) sees(table uint32, want ...string) {
	m.t.Helper()
	if got := m.visible(table); got != fmt.Sprint(want) {
		m.t.Errorf("visible are %s, want %v", got, want)
	}
}

func TestLoadBecomesVisibleTogether(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "k", pb.LoadMode_LOAD_APPEND))
	m.must(stage(l.Id, "a", 1))
	m.must(stage(l.Id, "b", 1))
	m.must(stage(l.Id, "a", 1)) // a retry is a no-op
	m.sees(tab)
	m.rejected(api.ErrConflict, "different content", stage(l.Id, "a", 2))
	m.rejected(api.ErrConflict, "2 staged segments, expected 1", commitOf(l.Id, 1))
	res := m.must(commitOf(l.Id, 2))
	if len(res.Changes) != 2 {
		t.Errorf("the commit emitted %d changes, want 2", len(res.Changes))
	}
	m.sees(tab, "a", "b")
	if again := m.load(commitOf(l.Id, 2)); again.Status != pb.LoadStatus_LOAD_COMMITTED || again.Rows != 2 || again.Bytes != 20 {
		t.Errorf("second commit: %v", again)
	}
	m.rejected(api.ErrConflict, "committed", stage(l.Id, "c", 1))
	m.rejected(api.ErrConflict, "committed", abortOf(l.Id, 0))
}

func TestBeginLoadIsIdempotent(t *testing.T) {
	m, tab := offline(t)
	all := pb.LoadMode_LOAD_REPLACE_ALL
	first := m.load(begin(tab, "k", all))
	if again := m.load(begin(tab, "k", all)); again.Id != first.Id {
		t.Errorf("an open load was begun again")
	}
	m.rejected(api.ErrConflict, "a different mode or time range", begin(tab, "k", pb.LoadMode_LOAD_APPEND))
	m.must(stage(first.Id, "a", 1))
	m.must(commitOf(first.Id, 1))
	if again := m.load(begin(tab, "k", all)); again.Id != first.Id || again.Status != pb.LoadStatus_LOAD_COMMITTED {
		t.Errorf("a committed load was begun again: %v", again)
	}
	other := m.load(begin(tab, "other", all))
	m.must(stage(other.Id, "b", 1))
	m.must(commitOf(other.Id, 1))
	if again := m.load(begin(tab, "k", all)); again.Id == first.Id {
		t.Errorf("a load that another has replaced counts as done")
	}
	aborted := m.load(begin(tab, "x", all))
	m.must(abortOf(aborted.Id, 0))
	if again := m.load(begin(tab, "x", all)); again.Id == aborted.Id {
		t.Errorf("an aborted load was resumed")
	}
}

func TestReplaceAll(t *testing.T) {
	m, tab := offline(t)
	for i, name := range []string{"a", "b", "c"} {
		l := m.load(begin(tab, name, pb.LoadMode_LOAD_REPLACE_ALL))
		m.must(stage(l.Id, name, 1))
		open := m.load(begin(tab, fmt.Sprint("open", i), pb.LoadMode_LOAD_APPEND))
		m.must(stage(open.Id, fmt.Sprint("staged", i), 1)) // segments staged by another load must not be replaced
		want := uint64(min(i, 1))
		if l = m.load(commitOf(l.Id, 1)); l.Replaced != want {
			t.Errorf("%s replaced %d segments, want %d", name, l.Replaced, want)
		}
		m.sees(tab, name)
	}
	if a := m.st.Segment("a"); a.GetRetiredMicros() == 0 {
		t.Errorf("a replaced segment is not kept: %v", a)
	}
	m.rejected(api.ErrConflict, "open load", deleteSegments(tab, "staged0"))
	m.must(deleteSegments(tab, "a", "b"))
	if m.st.Segment("a") != nil || len(slices.Collect(m.st.Deleted())) != 2 {
		t.Error("replaced segments cannot be deleted")
	}
}

func deleteSegments(table uint32, names ...string) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: table, Segments: names}}}
}

func TestReplaceRange(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "days", pb.LoadMode_LOAD_APPEND))
	m.must(stage(l.Id, "day1", 1, 10, 19))
	m.must(stage(l.Id, "day2", 1, 20, 29))
	m.must(commitOf(l.Id, 2))
	old := m.load(begin(tab, "old", pb.LoadMode_LOAD_APPEND))
	m.must(stage(old.Id, "timeless", 1))
	m.must(commitOf(old.Id, 1))
	mode := pb.LoadMode_LOAD_REPLACE_RANGE
	m.rejected(api.ErrConflict, "before the table had a time column", begin(tab, "r", mode, 20, 30))
	m.must(deleteSegments(tab, "timeless"))
	m.rejected(api.ErrInvalid, "empty", begin(tab, "r", mode, 20, 20))
	r := m.load(begin(tab, "r", mode, 20, 30))
	m.rejected(api.ErrInvalid, "outside the range", stage(r.Id, "new2", 1, 20, 30))
	m.rejected(api.ErrInvalid, "without a time", stage(r.Id, "new2", 1))
	m.must(stage(r.Id, "new2", 1, 20, 29))
	m.must(commitOf(r.Id, 1))
	m.sees(tab, "day1", "new2")
	if !m.st.Load(l.Id).Superseded {
		t.Error("the load of the replaced segment is not marked as superseded")
	}
	m.rejected(api.ErrConflict, "only partly", begin(tab, "part", mode, 15, 40))
	later := m.load(begin(tab, "later", mode, 35, 40))
	between := m.load(begin(tab, "between", pb.LoadMode_LOAD_APPEND))
	m.must(stage(between.Id, "day3", 1, 30, 39))
	m.must(commitOf(between.Id, 1))
	m.rejected(api.ErrConflict, "only partly", commitOf(later.Id, 0))
	m.sees(tab, "day1", "day3", "new2")
}

// The times of unsealed rows are unknown, so a load must not commit if they may belong to its range.
func TestReplaceRangeWithUnsealedRows(t *testing.T) {
	insert := func(id string) *pb.TableWrites {
		return &pb.TableWrites{Blocks: []*pb.WriteBlock{{Id: id, Rows: 1, Bytes: 1, Data: []byte{1}}}}
	}
	start := func() (m *machine, tab uint32, commit *pb.Command) {
		m, tab = writable(t)
		l := m.load(begin(tab, "day", pb.LoadMode_LOAD_APPEND))
		m.must(stage(l.Id, "day", 1, 10, 19))
		m.must(commitOf(l.Id, 1))
		return m, tab, commitOf(m.load(begin(tab, "r", pb.LoadMode_LOAD_REPLACE_RANGE, 10, 20)).Id, 0)
	}

	m, tab, commit := start()
	m.must(m.writes(tab, insert("concurrent")))
	m.must(commit)

	m, tab, commit = start()
	update := insert("moved")
	update.Deletes = []*pb.SegmentRows{{Segment: "day", Rows: rowsOf(0)}}
	m.must(m.writes(tab, update))
	m.rejected(api.ErrConflict, "changed concurrently", commit)
	m.must(&pb.Command{Body: &pb.Command_SealTable{SealTable: &pb.SealTable{TableId: tab}}})
	m.rejected(api.ErrConflict, "not sealed yet", commit)
}

func TestAbortLoad(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "k", pb.LoadMode_LOAD_APPEND))
	m.must(stage(l.Id, "a", 1))
	touched := m.st.Load(l.Id).TouchedMicros
	m.must(abortOf(l.Id, touched-1)) // a no-op, because the load was active after that timestamp
	if m.st.Segment("a") == nil {
		t.Fatal("a load in use was aborted")
	}
	m.must(abortOf(l.Id, touched))
	m.must(abortOf(l.Id, 0))
	if m.st.Segment("a") != nil || len(slices.Collect(m.st.Deleted())) != 1 {
		t.Error("the staged segment remains, or its file is not queued for deletion")
	}
	m.rejected(api.ErrConflict, "aborted: by test", stage(l.Id, "a", 1))
	m.rejected(api.ErrConflict, "aborted: by test", commitOf(l.Id, 0))
	m.rejected(api.ErrNotFound, "load 12345 does not exist", abortOf(12345, 0))
}

func TestLoadErrors(t *testing.T) {
	m, tab := offline(t)
	m.must(putSchema("rt", "a"))
	m.must(createTable("rt", "a"))
	m.rejected(api.ErrConflict, "not OFFLINE", begin(m.st.TableByName("rt").Id, "k", pb.LoadMode_LOAD_APPEND))
	m.rejected(api.ErrNotFound, "table with id 99 does not exist", begin(99, "k", pb.LoadMode_LOAD_APPEND))
	m.rejected(api.ErrInvalid, "no idempotency key", begin(tab, "", pb.LoadMode_LOAD_APPEND))
	m.rejected(api.ErrInvalid, "no mode", begin(tab, "k", 0))
	m.rejected(api.ErrNotFound, "load 77 does not exist", stage(77, "a", 1))
}

func TestDeleteTableForgetsLoads(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "k", pb.LoadMode_LOAD_APPEND))
	m.must(stage(l.Id, "a", 1))
	m.must(deleteTable("t"))
	if len(slices.Collect(m.st.Loads())) != 0 || m.st.NumSegments() != 0 || len(slices.Collect(m.st.Deleted())) != 1 {
		t.Error("the load or its segment remains, or its file is not queued for deletion")
	}
}

func TestFinishedLoadsAreBounded(t *testing.T) {
	m, tab := offline(t)
	open := m.load(begin(tab, "open", pb.LoadMode_LOAD_APPEND))
	for i := range maxFinishedLoads + 20 {
		l := m.load(begin(tab, fmt.Sprint(i), pb.LoadMode_LOAD_APPEND))
		m.must(commitOf(l.Id, 0))
		m.must(tidy(l.Id))
	}
	if n := len(slices.Collect(m.st.Loads())); n > maxFinishedLoads+1 || m.st.Load(open.Id) == nil {
		t.Errorf("%d loads are kept, the open one: %v", n, m.st.Load(open.Id))
	}
}

func TestLoadsInSnapshots(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "k", pb.LoadMode_LOAD_REPLACE_RANGE, 1, 9))
	m.must(stage(l.Id, "a", 1, 2, 3))
	raw := snapshotOf(t, m.st)
	st, err := Read(bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	if !proto.Equal(st.Load(l.Id), m.st.Load(l.Id)) || !bytes.Equal(raw, snapshotOf(t, st)) {
		t.Error("the load differs after a snapshot restore")
	}
	m.st = st
	if again := m.load(begin(tab, "k", pb.LoadMode_LOAD_REPLACE_RANGE, 1, 9)); again.Id != l.Id {
		t.Error("the load key was lost in a snapshot restore")
	}
}

// randomLoad returns a random load command, which may be invalid.
func randomLoad(rng *rand.Rand, st *State, table string) *pb.Command {
	loads := slices.Collect(st.Loads())
	if len(loads) == 0 || rng.IntN(4) == 0 {
		return begin(st.TableByName(table).GetId(), fmt.Sprint("k", rng.IntN(5)), pb.LoadMode(1+rng.IntN(3)), 0, 50)
	}
	l := loads[rng.IntN(len(loads))]
	switch rng.IntN(8) {
	case 0:
		return abortOf(l.Id, 0)
	case 1, 2:
		return commitOf(l.Id, l.Segments)
	case 3:
		return tidy(l.Id)
	}
	low := rng.Int64N(60)
	return stage(l.Id, fmt.Sprintf("load%d_%d", l.Id, rng.IntN(6)), uint32(rng.IntN(2)), low, low+rng.Int64N(10))
}

// TestLoadedFiles checks that a file counts as loaded while any row of its load is visible,
// regardless of later loads, and that two loads cannot both add the file.
func TestLoadedFiles(t *testing.T) {
	m, tab := offline(t)
	loadFiles := func(key string, files ...uint64) uint64 {
		t.Helper()
		cmd := begin(tab, key, pb.LoadMode_LOAD_APPEND)
		cmd.GetBeginLoad().Files = files
		l := m.load(cmd)
		m.must(stage(l.Id, "s_"+key, 1))
		return l.Id
	}
	f := func(want string, files ...uint64) {
		t.Helper()
		if got := fmt.Sprint(m.st.LoadedFiles(tab, files)); got != want {
			t.Errorf("%v: %s, want %s", files, got, want)
		}
	}
	a := loadFiles("a", 1, 10, 2, 20)
	other := loadFiles("other", 2, 20, 3, 30)
	f("[{0 0}]", 1, 10)
	m.must(commitOf(a, 1))
	f(fmt.Sprintf("[{1 %d} {2 %d} {0 0}]", a, a), 1, 10, 2, 21, 3, 30)
	m.rejected(api.ErrConflict, "files were loaded concurrently", commitOf(other, 1))
	m.must(tidy(a))
	for i := range maxFinishedLoads + 5 {
		l := loadFiles(fmt.Sprint("more", i), uint64(100+i), 1)
		m.must(abortOf(l, 0))
		m.must(tidy(l))
	}
	f(fmt.Sprintf("[{1 %d}]", a), 1, 10)
	all := m.load(begin(tab, "all", pb.LoadMode_LOAD_REPLACE_ALL))
	m.must(commitOf(all.Id, 0))
	f("[{0 0}]", 1, 10)
}

// A table that appends the files of a directory remembers them without their rows, in a bounded number
// of records, until they leave the directory.
func TestScheduledAppendRemembersFiles(t *testing.T) {
	m := newMachine(t)
	create := bareTable("t")
	create.GetCreateTable().Table.ConfigJson = []byte(`{"tableName":"t","tableType":"OFFLINE",
		"ingestionConfig":{"batchIngestionConfig":{"batchConfigMaps":[{"inputDirURI":"s3://b/in/","inputFormat":"csv"}]}}}`)
	m.must(create)
	tab, listed := m.st.TableByName("t"), map[uint64]bool{}
	const files = 3 * maxFinishedLoads
	for file := range uint64(files) {
		name := fmt.Sprint("f", file)
		cmd := begin(tab.Id, name, pb.LoadMode_LOAD_APPEND)
		cmd.GetBeginLoad().Files, cmd.GetBeginLoad().ForgetFiles = []uint64{file, 1}, m.st.ForgettableFiles(tab.Id, listed)
		l := m.load(cmd)
		m.must(stage(l.Id, name, 1))
		m.must(commitOf(l.Id, 1))
		removal := m.load(begin(tab.Id, "remove-"+name, pb.LoadMode_LOAD_REPLACE_ALL))
		m.must(commitOf(removal.Id, 0))
		m.must(tidy(l.Id, removal.Id))
		listed[file] = file != 7
	}
	if n := len(slices.Collect(m.st.TableLoads(tab.Id))); n > maxFinishedLoads+2 {
		t.Errorf("the state has %d loads", n)
	}
	m.must(adoption("clone", m.manifestOf(tab)))
	for _, name := range []string{"t", "clone"} {
		for file, want := range listed {
			if got := m.st.LoadedFiles(m.st.TableByName(name).Id, []uint64{file, 1})[0]; (got.State == FileLoaded) != want {
				t.Fatalf("file %d of %s: %+v", file, name, got)
			}
		}
	}
}

func TestErasureAbortsOpenLoads(t *testing.T) {
	m, tab := offline(t)
	l := m.load(begin(tab, "a", pb.LoadMode_LOAD_APPEND))
	m.must(stage(l.Id, "s", 1))
	purge := &pb.Job{Kind: clusterstate.JobPurge, TableId: tab, Parameters: []byte(`{"erasure":true}`)}
	m.must(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: purge}}})
	m.rejected(api.ErrConflict, "an erasure began", commitOf(l.Id, 1))
}

// UPDATE and ALTER TABLE move rows out of a load's segments, which compaction then removes.
func TestFilesOfMovedRowsStayLoaded(t *testing.T) {
	m, tab := offline(t)
	cmd := begin(tab, "a", pb.LoadMode_LOAD_APPEND)
	cmd.GetBeginLoad().Files = []uint64{1, 10}
	l := m.load(cmd)
	m.must(stage(l.Id, "one", 1))
	m.must(commitOf(l.Id, 1))
	m.must(tidy(l.Id))
	m.must(deleteRows(tab, "one", 0, 0))
	removal := deleteSegments(tab, "one")
	removal.GetDeleteSegments().Retain = true
	m.must(removal)
	for i := range maxFinishedLoads + 5 {
		l := m.load(begin(tab, fmt.Sprint("more", i), pb.LoadMode_LOAD_APPEND))
		m.must(abortOf(l.Id, 0))
		m.must(tidy(l.Id))
	}
	f := func(table uint32, want FileState) {
		t.Helper()
		if got := m.st.LoadedFiles(table, []uint64{1, 10})[0].State; got != want {
			t.Errorf("the file has state %d, want %d", got, want)
		}
	}
	f(tab, FileLoaded)
	m.must(adoption("clone", m.manifestOf(m.st.Table(tab))))
	clone := m.st.TableByName("clone").Id
	f(clone, FileLoaded)
	for _, table := range []uint32{tab, clone} {
		m.must(&pb.Command{Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{Tables: []*pb.TableWrites{{TableId: table, Truncate: true}}}}})
		f(table, FileNew)
	}
}
