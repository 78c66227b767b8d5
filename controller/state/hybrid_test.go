package state

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func createHalf(name, typ string, columns ...string) *pb.Command {
	cmd := createTable(name, columns...)
	cmd.GetCreateTable().Table.Type = typ
	return cmd
}

func deleteHalf(name, typ string) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteTable{DeleteTable: &pb.DeleteTable{Name: name, Type: typ}}}
}

func moveBoundary(m *machine, offline uint32, to int64) *pb.Command {
	return &pb.Command{Body: &pb.Command_MoveBoundary{MoveBoundary: &pb.MoveBoundary{
		TableId: offline, Boundary: &pb.TimeBoundary{Time: to}, Expected: m.st.Table(offline).Boundary}}}
}

// hybrid returns a test state machine with the hybrid table "t". Its OFFLINE table is created first
// and has the segments "old" (times 0 to 9) and "new" (10 to 19).
func hybrid(t *testing.T) (m *machine, offlineID, realtimeID uint32) {
	m, offlineID = offline(t)
	l := m.load(begin(offlineID, "k", pb.LoadMode_LOAD_APPEND))
	m.must(stage(l.Id, "old", 1, 0, 9))
	m.must(stage(l.Id, "new", 1, 10, 19))
	m.must(commitOf(l.Id, 2))
	m.must(createHalf("t", "REALTIME", "a"))
	return m, offlineID, m.st.TableOfType("T", "REALTIME").Id
}

func (m *machine) boundary(offline uint32, want any) {
	m.t.Helper()
	got := any(nil)
	if b := m.st.Table(offline).Boundary; b != nil {
		got = int(b.Time)
	}
	if got != want {
		m.t.Errorf("the boundary is at %v, want %v", got, want)
	}
}

func TestHybridTablesShareNameAndColumns(t *testing.T) {
	m, off, real := hybrid(t)
	m.rejected(api.ErrConflict, "already exists", createHalf("t", "REALTIME", "a"))
	m.rejected(api.ErrConflict, "differs only by case", createHalf("T", "REALTIME", "a"))
	if m.st.TableByName("t").Id != real || len(m.st.TablesNamed("t")) != 2 || m.st.Counterpart(m.st.Table(real)).Id != off {
		t.Fatalf("tables named t: %v", m.st.TablesNamed("t"))
	}
	m.must(setColumns(m.st.Table(real), "b", "a"))
	next := schemaOf(m.st.Table(off).Schema, "a", "d")
	change := &pb.ChangeTable{TableId: real, ExpectedVersion: m.st.Table(real).Version, Schema: next,
		Counterpart: &pb.CounterpartConfig{ExpectedVersion: m.st.Table(off).Version, ConfigJson: []byte(`{"x":1}`)}}
	cmd := func() *pb.Command { return &pb.Command{Body: &pb.Command_ChangeTable{ChangeTable: change}} }
	m.must(cmd())
	change.ExpectedVersion++
	m.rejected(api.ErrConflict, "t_OFFLINE was modified concurrently", cmd())
	a, b := m.st.Table(off), m.st.Table(real)
	if columnIDs(a.Schema) != columnIDs(b.Schema) || a.SchemaVersion != b.SchemaVersion || string(a.ConfigJson) != `{"x":1}` {
		t.Errorf("the tables of the hybrid pair differ: %v and %v", a, b)
	}
	if len(a.SchemaHistory) != len(b.SchemaHistory) || columnIDs(a.Schema) != "a=1 d=3" {
		t.Errorf("columns %s", columnIDs(a.Schema))
	}
	for _, typ := range tableTypes {
		// Re-creating one table of the hybrid pair requires the column IDs of the remaining table.
		m.must(deleteHalf("t", typ))
		m.rejected(api.ErrConflict, "is used", &pb.Command{Body: &pb.Command_DeleteSchema{DeleteSchema: &pb.DeleteSchema{Name: "t"}}})
		create := createHalf("t", typ, "a", "d")
		m.rejected(api.ErrConflict, "is also used", create)
		create.GetCreateTable().Table.Schema = next
		m.must(create)
		if a, b := m.st.TablesNamed("t")[0], m.st.TablesNamed("t")[1]; columnIDs(a.Schema) != columnIDs(b.Schema) || a.SchemaVersion != b.SchemaVersion {
			t.Errorf("after re-creating %s: %v and %v", typ, a, b)
		}
	}
	again, err := Read(bytes.NewReader(snapshotOf(t, m.st)))
	if err != nil || len(again.TablesNamed("t")) != 2 {
		t.Errorf("after a snapshot restore: %v, %v", again.TablesNamed("t"), err)
	}
	m.must(deleteTable("t"))
	if m.st.NumTables() != 0 {
		t.Error("one table of the hybrid pair remains")
	}
}

func TestBoundaryNeverLeavesAHole(t *testing.T) {
	m, off, _ := hybrid(t)
	m.boundary(off, 19) // existing OFFLINE rows stay visible
	m.must(moveBoundary(m, off, 5))
	m.rejected(api.ErrConflict, "ends before the requested time boundary", moveBoundary(m, off, 20))
	stale := moveBoundary(m, off, 7)
	m.must(moveBoundary(m, off, 19))
	m.rejected(api.ErrConflict, "moved concurrently", stale)

	l := m.load(begin(off, "later", pb.LoadMode_LOAD_APPEND))
	m.must(stage(l.Id, "newest", 1, 20, 29))
	m.must(commitOf(l.Id, 1))
	m.boundary(off, 19)
	m.must(moveBoundary(m, off, 29))

	l = m.load(begin(off, "all", pb.LoadMode_LOAD_REPLACE_ALL))
	m.must(stage(l.Id, "anew", 1, 0, 24))
	m.must(stage(l.Id, "anew2", 1, 3, 12))
	m.must(commitOf(l.Id, 2))
	m.boundary(off, 24) // the boundary moved back when the newer rows were replaced
	m.must(deleteOf(off, "anew"))
	m.boundary(off, 12)
	m.must(deleteOf(off, "anew2"))
	m.boundary(off, nil)
	m.rejected(api.ErrConflict, "ends before the requested time boundary", moveBoundary(m, off, 0))
}

func TestDroppingRealtimeTableClearsBoundary(t *testing.T) {
	m, off, _ := hybrid(t)
	m.must(deleteHalf("t", "REALTIME"))
	m.boundary(off, nil)
	m.rejected(api.ErrConflict, "not a hybrid table", moveBoundary(m, off, 5))
	m.rejected(api.ErrNotFound, "t_REALTIME", deleteHalf("t", "REALTIME"))
}

// TestDroppingOfflineTableResetsWatermarks checks that dropping the OFFLINE table resets the task watermarks.
func TestDroppingOfflineTableResetsWatermarks(t *testing.T) {
	m, _, real := hybrid(t)
	m.must(&pb.Command{Body: &pb.Command_SetTaskWatermark{SetTaskWatermark: &pb.TaskWatermark{TableId: real, Type: "T", Value: "5"}}})
	m.must(deleteHalf("t", "OFFLINE"))
	if marks := m.st.Table(real).TaskWatermarks; len(marks) > 0 {
		t.Errorf("task watermarks remain: %v", marks)
	}
}

func deleteOf(table uint32, names ...string) *pb.Command {
	return &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: table, Segments: names}}}
}

func TestBoundaryChangesNoVersion(t *testing.T) {
	m, off, _ := hybrid(t)
	before := m.st.Table(off).Version
	m.must(moveBoundary(m, off, 3))
	if got := m.st.Table(off); got.Version != before || got.Boundary.MovedMicros == 0 {
		t.Errorf("table %v", got)
	}
	if proto.Equal(m.st.Table(off).Boundary, &pb.TimeBoundary{Time: 3}) {
		t.Error(fmt.Sprint("no time of the move: ", slices.Collect(m.st.Tables())))
	}
}

// A broker rejects the name of an existing table, but an operator can create that table after the check.
func TestUserCannotAddHalfToTable(t *testing.T) {
	m := newMachine(t)
	m.must(&pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: "eve"}}}})
	m.must(createHalf("t", "REALTIME", "a"))
	create := createHalf("t", "OFFLINE", "a")
	create.Owner = "eve"
	m.rejected(api.ErrConflict, "already exists", create)
}

// The planner has not seen the loaded rows, so the move would add them a second time.
func TestMoveConflictsWithConcurrentLoad(t *testing.T) {
	m := newMachine(t)
	doc := []byte(`{"schemaName":"t","dateTimeFieldSpecs":[{"name":"at","dataType":"LONG","format":"1:MILLISECONDS:EPOCH","granularity":"1:MILLISECONDS"}]}`)
	for typ, more := range map[string]string{
		"OFFLINE":  "",
		"REALTIME": `,"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"t","stream.kafka.broker.list":"localhost:9092"}}`,
	} {
		m.must(&pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: &pb.Table{
			Name: "t", Type: typ, Schema: clusterstate.MustParseSchema(doc),
			ConfigJson: []byte(`{"tableName":"t","tableType":"` + typ + `","segmentsConfig":{"timeColumnName":"at"}` + more + `}`),
		}}}})
	}
	offline, realtime := m.st.TableOfType("t", "OFFLINE").Id, m.st.TableOfType("t", "REALTIME").Id
	moveDuringLoad := func(watermark, name string, at int64) (commit *pb.Command) {
		move := beginSwap(m.job(beginJob(realtime)).Number, 0, "w", offline)
		move.GetBeginSwap().Watermarks = []*pb.TaskWatermark{{TableId: realtime, Type: schema.TaskRealtimeToOffline, Value: watermark}}
		swap := m.load(move)
		m.must(stageSwap(swap.Id))
		l := m.load(begin(offline, name, pb.LoadMode_LOAD_APPEND))
		m.must(stage(l.Id, name, 1, at, at))
		m.must(commitOf(l.Id, 1))
		return commitOf(swap.Id, 0)
	}
	m.rejected(api.ErrConflict, "loaded concurrently", moveDuringLoad(`{"watermarkMs":10}`, "first", 5))
	m.must(moveDuringLoad(`{"watermarkMs":10}`, "later", 50))
	m.must(moveDuringLoad(`{"watermarkMs":20}`, "earlier", 9))
	m.rejected(api.ErrConflict, "loaded concurrently", moveDuringLoad(`{"watermarkMs":30}`, "same", 20))
}
