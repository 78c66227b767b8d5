package tasks

import (
	"fmt"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// TestTemporalMergesIgnoreTimeSpan checks that mergeSpan does not apply to temporal tables.
func TestTemporalMergesIgnoreTimeSpan(t *testing.T) {
	var run []*pb.Segment
	for week := range 60 {
		run = append(run, &pb.Segment{Name: fmt.Sprint("s", week), Rows: 1000, EndedMicros: day(1 + 7*week)})
	}
	f := func(temporal bool, want int) {
		t.Helper()
		def := &schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{}}
		m := &merger{s: &Scope{Table: &pb.Table{Id: 1, Temporal: temporal}, Def: def}, maxSubtasks: maxSubtasks}
		m.planAutomaticMerges(run, mergeSettings{})
		got := 0
		for _, s := range m.subtasks {
			got += len(s.Replaces)
		}
		if m.err != nil || got != want {
			t.Errorf("temporal %v: %d segments are merged, want %d, %v", temporal, got, want, m.err)
		}
	}
	f(true, len(run))
	f(false, 0)
}

// TestSlowTablesMerge checks that segments which end every six hours are merged into one per day.
func TestSlowTablesMerge(t *testing.T) {
	var run []*pb.Segment
	for i := range 12 {
		run = append(run, &pb.Segment{Name: fmt.Sprint("s", i), Rows: 1000, EndedMicros: day(1) + int64(i)*6*3600*1e6})
	}
	m := &merger{s: &Scope{Table: &pb.Table{Id: 1}, Def: &schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{}}}, maxSubtasks: maxSubtasks}
	m.planAutomaticMerges(run, mergeSettings{})
	if len(m.subtasks) != 2 || len(m.subtasks[0].Replaces) != 5 || len(m.subtasks[1].Replaces) != 5 {
		t.Errorf("want two merges of five segments, which span a day; the rest waits: %+v, %v", m.subtasks, m.err)
	}
}

func TestWorthReclaiming(t *testing.T) {
	quietSince := time.UnixMicro(day(2))
	f := func(want bool, rows uint64, deletes ...*pb.DeleteBitmap) {
		t.Helper()
		if got := worthReclaiming(&pb.Segment{Rows: rows, DeleteBitmaps: deletes}, quietSince); got != want {
			t.Errorf("%d rows with the deletes %v: %v, want %v", rows, deletes, got, want)
		}
	}
	old := &pb.DeleteBitmap{Count: 20, TimeMicros: day(1)}
	f(false, 0)
	f(false, 100, old)
	f(true, 100, old, old)
	f(true, 20, old)
	f(false, 100, old, old, &pb.DeleteBitmap{Count: 1, TimeMicros: day(3)})
}

// A table that has only been loaded from files has no write partition, but DELETE can still empty its
// segments.
func TestLoadedSegmentsAreReclaimed(t *testing.T) {
	st := offline(t, `{}`, [2]int64{day(3), day(3)}, [2]int64{day(3), day(3)})
	half := roaring.New()
	half.AddRange(0, 50)
	rows, err := half.ToBytes()
	if err != nil {
		t.Fatal(err)
	}
	st, res := st.Apply(st.Index+1, &pb.Command{TimeMicros: day(4), Body: &pb.Command_CommitWrites{CommitWrites: &pb.CommitWrites{
		Tables: []*pb.TableWrites{{TableId: 1, Deletes: []*pb.SegmentRows{{Segment: "s1", Version: st.Index, Rows: rows}}}},
	}}})
	if err := res.Err(); err != nil {
		t.Fatal(err)
	}
	if got := planned(t, NewPlanner(), st, time.UnixMicro(day(10))); got != "s1" {
		t.Errorf("planned %q, want s1", got)
	}
}

// TestFullSegmentsAreNotMerged checks that a merge is not repeated for outputs that did not fit in
// memory together.
func TestFullSegmentsAreNotMerged(t *testing.T) {
	var run []*pb.Segment
	for i := range 2 * minMergeInputs {
		run = append(run, &pb.Segment{Name: fmt.Sprint("s", i), Rows: 1000, EndedMicros: day(1), Full: i < minMergeInputs})
	}
	def := &schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{}}
	m := &merger{s: &Scope{Table: &pb.Table{Id: 1}, Def: def}, maxSubtasks: maxSubtasks}
	m.planAutomaticMerges(run, mergeSettings{})
	if len(m.subtasks) != 1 || len(m.subtasks[0].Replaces) != minMergeInputs || m.subtasks[0].Replaces[0] != run[minMergeInputs].Name {
		t.Errorf("subtasks are %v, want one for the segments that are not full", m.subtasks)
	}
}

func TestSmallLoadsAreMerged(t *testing.T) {
	// Each of 16 loads has one segment. They alternate between two days.
	f := func(mode pb.LoadMode, files bool, name string, rows uint64, want string) {
		t.Helper()
		st := offline(t, `{}`)
		apply := func(cmd *pb.Command) {
			t.Helper()
			cmd.TimeMicros = day(5)
			next, res := st.Apply(st.Index+1, cmd)
			if st = next; res.Err() != nil {
				t.Fatal(res.Err())
			}
		}
		for i := range 2 * minMergeInputs {
			id, at := st.Index+1, day(3+i%2)+int64(i)
			begin := &pb.BeginLoad{TableId: 1, Key: fmt.Sprint(i), Mode: mode}
			if mode == pb.LoadMode_LOAD_REPLACE_RANGE {
				begin.FromTime, begin.ToTime = at, at+1
			}
			if files {
				begin.Files = []uint64{id, id}
			}
			seg := &pb.Segment{Name: fmt.Sprintf(name, id), Uri: "u", Rows: rows, HasTime: true, MinTime: at, MaxTime: at}
			apply(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: begin}})
			apply(&pb.Command{Body: &pb.Command_StageSegment{StageSegment: &pb.StageSegment{Load: id, Segment: seg}}})
			apply(&pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: id, Segments: 1}}})
		}
		def, err := clusterstate.DecodeTable(st.Table(1))
		if err != nil {
			t.Fatal(err)
		}
		subtasks, err := planMerge(&Scope{State: st, Now: time.UnixMicro(day(6)), Table: st.Table(1), Def: def})
		var inputs []int
		for _, s := range subtasks {
			inputs = append(inputs, len(s.Replaces))
		}
		if got := fmt.Sprint(inputs); got != want || err != nil {
			t.Errorf("%v, files %v, %s, %d rows: merges of %s segments, want %s, %v", mode, files, name, rows, got, want, err)
		}
	}
	f(pb.LoadMode_LOAD_APPEND, true, "t_load_%d_0", 100, "[8 8]")
	f(pb.LoadMode_LOAD_APPEND, false, "t_load_%d_0", 100, "[8 8]")
	f(pb.LoadMode_LOAD_APPEND, false, "uploaded%d", 100, "[]")
	f(pb.LoadMode_LOAD_APPEND, true, "t__0__%d__restored", 100, "[]")
	f(pb.LoadMode_LOAD_APPEND, true, "t_load_%d_0", smallLoadRows, "[]")
	f(pb.LoadMode_LOAD_REPLACE_RANGE, true, "t_load_%d_0", 100, "[]")
}
