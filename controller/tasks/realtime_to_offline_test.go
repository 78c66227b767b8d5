package tasks

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// hybridFixture holds a hybrid table and its segments. The time column counts hours since 1970.
type hybridFixture struct {
	t                 *testing.T
	realtime, offline *pb.Table
	segments          []*pb.Segment
	bucket            string // the task's bucketTimePeriod; "" means 10h
}

func newHybridFixture(t *testing.T) *hybridFixture {
	doc := []byte(`{"schemaName":"t","dateTimeFieldSpecs":[{"name":"at","dataType":"LONG","format":"1:HOURS:EPOCH","granularity":"1:HOURS"}]}`)
	config := `{"tableName":"t","tableType":"%s","segmentsConfig":{"timeColumnName":"at","replication":"1"}%s}`
	table := func(id uint32, typ, more string) *pb.Table {
		return &pb.Table{Id: id, Version: 1, Name: "t", Type: typ, Schema: clusterstate.MustParseSchema(doc), SchemaVersion: 1,
			ConfigJson: fmt.Appendf(nil, config, typ, more)}
	}
	return &hybridFixture{t: t, offline: table(1, "OFFLINE", ""), realtime: table(2, "REALTIME",
		`,"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"t","stream.kafka.broker.list":"localhost:9092"}}`)}
}

// add adds a durable segment that covers the hours [from, to].
func (h *hybridFixture) add(tab *pb.Table, name string, from, to int64) *pb.Segment {
	seg := &pb.Segment{Name: name, TableId: tab.Id, Sequence: uint64(len(h.segments)), Status: pb.SegmentStatus_SEGMENT_DURABLE, Uri: "file:///" + name,
		Rows: 1, HasTime: true, MinTime: from, MaxTime: to, SchemaVersion: 1}
	h.segments = append(h.segments, seg)
	return seg
}

// state returns a state with the fixture's tables and segments.
func (h *hybridFixture) state() *state.State {
	h.t.Helper()
	st, err := state.Assemble(func(yield func(*pb.Change) bool) {
		for _, tab := range []*pb.Table{h.offline, h.realtime} {
			if tab != nil && !yield(&pb.Change{Entity: &pb.Change_Table{Table: tab}}) {
				return
			}
		}
		for _, seg := range h.segments {
			if !yield(&pb.Change{Entity: &pb.Change_Segment{Segment: seg}}) {
				return
			}
		}
	})
	if err != nil {
		h.t.Fatal(err)
	}
	return st
}

// subtasks plans the subtasks at the given time, in hours since 1970.
func (h *hybridFixture) subtasks(now int64, sealed func(*state.State, *pb.Table, int64, int64) bool) ([]Subtask, error) {
	h.t.Helper()
	def, err := clusterstate.DecodeTable(h.realtime)
	if err != nil {
		h.t.Fatal(err)
	}
	return planOffline(&Scope{State: h.state(), Now: time.Unix(now*3600, 0), Table: h.realtime, Def: def, Sealed: sealed,
		Settings: schema.TaskConfig{"bucketTimePeriod": cmp.Or(h.bucket, "10h"), "bufferTimePeriod": "5h"}})
}

// plan formats the planned work: the input segments, the range of hours and the new watermark.
func (h *hybridFixture) plan(now int64, sealed func(*state.State, *pb.Table, int64, int64) bool) string {
	h.t.Helper()
	subtasks, err := h.subtasks(now, sealed)
	if err != nil || len(subtasks) == 0 {
		return fmt.Sprint("nothing ", err)
	}
	var how MoveSettings
	if err := json.Unmarshal(subtasks[0].Settings, &how); err != nil {
		h.t.Fatal(err)
	}
	slices.Sort(subtasks[0].Reads)
	return fmt.Sprintf("%s of %s to %s, then %s", strings.Join(subtasks[0].Reads, " "), how.From, how.To, subtasks[0].Watermarks[0].Value)
}

func TestMovesBucketAfterBucket(t *testing.T) {
	h := newHybridFixture(t)
	all := func(*state.State, *pb.Table, int64, int64) bool { return true }
	f := func(what string, now int64, sealed func(*state.State, *pb.Table, int64, int64) bool, want string) {
		t.Helper()
		if got := h.plan(now, sealed); got != want {
			t.Errorf("%s: %s\nwant %s", what, got, want)
		}
	}
	f("an empty stream", 1000, all, "nothing <nil>")
	h.add(h.realtime, "a", 103, 109)
	h.add(h.realtime, "b", 108, 121)
	c := h.add(h.realtime, "c", 121, 127)
	f("the first bucket", 1000, all, `a b of 100 to 110, then {"watermarkMs":396000000}`)
	f("rows may still come", 114, all, "nothing <nil>")
	f("the buffer is over", 115, all, `a b of 100 to 110, then {"watermarkMs":396000000}`)
	f("rows are not sealed", 1000, func(_ *state.State, _ *pb.Table, before, _ int64) bool { return before <= 109*3600*1e6 }, "nothing <nil>")

	h.realtime.TaskWatermarks = map[string]string{schema.TaskRealtimeToOffline: `{"watermarkMs":396000000}`}
	f("the next", 1000, all, `b of 110 to 120, then {"watermarkMs":432000000}`)
	h.realtime.TaskWatermarks = map[string]string{schema.TaskRealtimeToOffline: `{"watermarkMs":432000000}`}
	c.Status = pb.SegmentStatus_SEGMENT_COMMITTED
	f("a segment is being uploaded", 1000, all, "nothing <nil>")
	c.Status = pb.SegmentStatus_SEGMENT_DURABLE
	f("and the next", 1000, all, `b c of 120 to 130, then {"watermarkMs":468000000}`)
	h.realtime.TaskWatermarks = map[string]string{schema.TaskRealtimeToOffline: `{"watermarkMs":468000000}`}
	f("nothing is left", 1000, all, "nothing <nil>")
	h.add(h.realtime, "d", 555, 556)
	f("empty buckets are passed over", 1000, all, `d of 550 to 560, then {"watermarkMs":2016000000}`)

	h.realtime.TaskWatermarks = nil
	h.add(h.offline, "files", 90, 105)
	h.add(h.offline, "wrong", 90, 1_000_000)
	f("files are there", 1000, all, `a b of 106 to 110, then {"watermarkMs":396000000}`)

	open := h.add(h.realtime, "e", 0, 0)
	open.Status, open.HasTime, open.CreatedMicros = pb.SegmentStatus_SEGMENT_CONSUMING, false, 114*3600*1e6
	f("nobody tells what consumes", 1000, nil, "nothing <nil>")
	open.CreatedMicros = 115 * 3600 * 1e6
	f("what consumes began late enough", 1000, nil, `a b of 106 to 110, then {"watermarkMs":396000000}`)
	h.offline = nil
	f("no other half", 1000, all, "nothing "+errNoOffline.Error())
}

// The OFFLINE table would have the rows of the bucket twice.
func TestMoveStopsAtLoadedRows(t *testing.T) {
	h := newHybridFixture(t)
	h.add(h.realtime, "a", 103, 127)
	h.add(h.offline, "moved", 103, 109)
	h.add(h.offline, "files", 120, 125)
	h.realtime.TaskWatermarks = map[string]string{schema.TaskRealtimeToOffline: `{"watermarkMs":396000000}`}
	if got, want := h.plan(1000, nil), `a of 110 to 120, then {"watermarkMs":432000000}`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	h.realtime.TaskWatermarks = map[string]string{schema.TaskRealtimeToOffline: `{"watermarkMs":432000000}`}
	if got := h.plan(1000, nil); !strings.Contains(got, "segment files of the OFFLINE table") {
		t.Errorf("%s, want an error that names the loaded segment", got)
	}
}

// TestMovesStrayRowsAtOnce checks that a row at time 0 costs only one run, even if the segment also
// has a future row.
func TestMovesStrayRowsAtOnce(t *testing.T) {
	h := newHybridFixture(t)
	h.add(h.realtime, "a", 0, 1_000_000).EndedMicros = 5003 * 3600 * 1e6
	h.add(h.realtime, "b", 5003, 5020)
	if got, want := h.plan(9000, nil), `a of 0 to 5000, then {"watermarkMs":18000000000}`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
	h.realtime.TaskWatermarks = map[string]string{schema.TaskRealtimeToOffline: `{"watermarkMs":18000000000}`}
	if got, want := h.plan(9000, nil), `a b of 5000 to 5010, then {"watermarkMs":18036000000}`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestMovesOnce checks that a plan with a stale watermark is not executed.
func TestMovesOnce(t *testing.T) {
	h := newHybridFixture(t)
	h.add(h.realtime, "a", 103, 109)
	subtasks, err := h.subtasks(1000, nil)
	if err != nil || len(subtasks) != 1 {
		t.Fatal(subtasks, err)
	}
	f := func(want Status) {
		t.Helper()
		if got := SubtaskStates(h.state(), &pb.Job{Number: 9}, Plan{Subtasks: subtasks})[0].Status; got != want {
			t.Errorf("the subtask is %s, want %s", got, want)
		}
	}
	f(Waiting)
	h.realtime.TaskWatermarks = map[string]string{schema.TaskRealtimeToOffline: subtasks[0].Watermarks[0].Value}
	f(Overtaken)
	h.realtime.TaskWatermarks = nil
	f(Waiting)
	// Drop the OFFLINE table. The subtask must not wait forever.
	h.offline = nil
	f(Overtaken)
}

func TestBucketsHoldWholeTicks(t *testing.T) {
	h := newHybridFixture(t)
	h.bucket = "90m"
	h.add(h.realtime, "a", 100, 100)
	if got, want := h.plan(1000, nil), `a of 100 to 102, then {"watermarkMs":367200000}`; got != want {
		t.Errorf("%s, want %s", got, want)
	}
}

// TestLevelsMergeNeighbours checks that the 1-day merge level does not merge segments "a" and "c"
// while skipping "b", which lies between them and was already merged at the 2-day level.
func TestLevelsMergeNeighbours(t *testing.T) {
	h := newHybridFixture(t)
	for i, name := range []string{"a", "b", "c"} {
		h.add(h.realtime, name, 100, 101).FirstSeq = uint64(i)
	}
	h.segments[1].MergeLevel = "2day"
	def, err := clusterstate.DecodeTable(h.realtime)
	if err != nil {
		t.Fatal(err)
	}
	subtasks, err := planMerge(&Scope{State: h.state(), Now: time.Unix(1000*3600, 0), Table: h.realtime, Def: def,
		Settings: schema.TaskConfig{"1day.bucketTimePeriod": "1d", "2day.bucketTimePeriod": "2d"}})
	if err != nil || len(subtasks) != 1 || !slices.Equal(subtasks[0].Replaces, []string{"a", "b", "c"}) {
		t.Errorf("%+v, %v", subtasks, err)
	}
}

func TestMovesWaitForLoads(t *testing.T) {
	h := newHybridFixture(t)
	h.add(h.realtime, "a", 100, 105)
	def, err := clusterstate.DecodeTable(h.realtime)
	if err != nil {
		t.Fatal(err)
	}
	st, res := h.state().Apply(100, &pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{
		TableId: h.realtime.Id, Key: "k", Mode: pb.LoadMode_LOAD_APPEND, Backfill: true}}})
	if res.Err() != nil {
		t.Fatal(res.Err())
	}
	plan := func(st *state.State, hour int64) ([]Subtask, error) {
		return planOffline(&Scope{State: st, Now: time.Unix(hour*3600, 0), Table: h.realtime, Def: def})
	}
	if subtasks, err := plan(h.state(), 1000); len(subtasks) != 1 || err != nil {
		t.Errorf("without a load: %v, %v", subtasks, err)
	}
	if subtasks, err := plan(st, 106); len(subtasks) != 0 || err != nil {
		t.Errorf("before the move is due: %v, %v", subtasks, err)
	}
	// Overlapping loads can postpone the move indefinitely, so the operator must learn why.
	if subtasks, err := plan(st, 1000); len(subtasks) != 0 || err == nil || !strings.Contains(err.Error(), "load 100") {
		t.Errorf("got %v, %v, want an error that names the load", subtasks, err)
	}
}

func TestRoundingStaysBehindTheBoundary(t *testing.T) {
	h := newHybridFixture(t)
	h.add(h.offline, "before", 0, 23)
	h.add(h.offline, "across", 24, 47)
	h.offline.Boundary = &pb.TimeBoundary{Time: 42}
	plan := func(tab *pb.Table) ([]Subtask, error) {
		def, err := clusterstate.DecodeTable(tab)
		if err != nil {
			t.Fatal(err)
		}
		return planMerge(&Scope{State: h.state(), Now: time.Unix(1000*3600, 0), Table: tab, Def: def,
			Settings: schema.TaskConfig{"day.mergeType": "rollup", "day.roundBucketTimePeriod": "1d"}})
	}
	if got, err := plan(h.offline); err != nil || len(got) != 1 || got[0].Replaces[0] != "before" {
		t.Errorf("the OFFLINE table has the subtasks %+v (%v)", got, err)
	}
	if _, err := plan(h.realtime); err == nil {
		t.Error("the REALTIME table may round its times")
	}
}
