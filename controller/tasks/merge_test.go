package tasks

import (
	"fmt"
	"testing"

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
		p := &merger{s: &Scope{Table: &pb.Table{Id: 1, Temporal: temporal}, Def: def}, maxUnits: maxSubtasks}
		p.planAutomaticMerges(run)
		got := 0
		for _, u := range p.units {
			got += len(u.Replaces)
		}
		if p.err != nil || got != want {
			t.Errorf("temporal %v: %d segments are merged, want %d, %v", temporal, got, want, p.err)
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
	p := &merger{s: &Scope{Table: &pb.Table{Id: 1}, Def: &schema.Table{Schema: &schema.Schema{}, Config: &schema.TableConfig{}}}, maxUnits: maxSubtasks}
	p.planAutomaticMerges(run)
	if len(p.units) != 2 || len(p.units[0].Replaces) != 5 || len(p.units[1].Replaces) != 5 {
		t.Errorf("want two merges of five segments, which span a day; the rest waits: %+v, %v", p.units, p.err)
	}
}
