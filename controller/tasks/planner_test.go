package tasks

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// day returns the start of day n of a fixed month, in Unix microseconds.
func day(n int) int64 { return time.Date(2026, 3, n, 0, 0, 0, 0, time.UTC).UnixMicro() }

// offline returns a state with an OFFLINE table that has the given task config, and one segment of
// 100 rows for each time range.
func offline(t *testing.T, tasks string, times ...[2]int64) *state.State {
	t.Helper()
	st := state.New()
	apply := func(cmd *pb.Command, out proto.Message) {
		t.Helper()
		cmd.TimeMicros = day(1)
		next, res := st.Apply(st.Index+1, cmd)
		if err := res.Err(); err != nil {
			t.Fatal(err)
		}
		st = next
		if out != nil {
			if err := proto.Unmarshal(res.Response, out); err != nil {
				t.Fatal(err)
			}
		}
	}
	sch := []byte(`{"schemaName":"t","dateTimeFieldSpecs":[{"name":"at","dataType":"TIMESTAMP","format":"TIMESTAMP","granularity":"1:MILLISECONDS"}]}`)
	cfg := fmt.Appendf(nil,
		`{"tableName":"t","tableType":"OFFLINE","segmentsConfig":{"timeColumnName":"at","replication":"1"},"task":{"taskTypeConfigsMap":%s}}`, tasks)
	apply(&pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{Name: "t", Type: "OFFLINE", Schema: clusterstate.MustParseSchema(sch), ConfigJson: cfg}}}}, nil)
	l := &pb.Load{}
	apply(&pb.Command{Body: &pb.Command_BeginLoad{BeginLoad: &pb.BeginLoad{TableId: 1, Key: "k", Mode: pb.LoadMode_LOAD_APPEND}}}, l)
	for i, at := range times {
		apply(&pb.Command{Body: &pb.Command_StageSegment{StageSegment: &pb.StageSegment{Load: l.Id, Segment: &pb.Segment{
			Name: fmt.Sprint("s", i), Uri: "u", Rows: 100, HasTime: true, MinTime: at[0], MaxTime: at[1]}}}}, nil)
	}
	apply(&pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: l.Id, Segments: uint64(len(times))}}}, nil)
	return st
}

// planned formats the subtasks of the jobs that are due.
func planned(t *testing.T, p *Planner, st *state.State, now time.Time) string {
	t.Helper()
	var out []string
	for _, job := range p.Due(st, now) {
		if job.TableId == 0 {
			continue
		}
		plan, err := PlanOf(job)
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range plan.Subtasks {
			out = append(out, strings.Join(s.Replaces, "+"))
		}
	}
	return strings.Join(out, " ")
}

func TestMergeLevels(t *testing.T) {
	hour := time.Hour.Microseconds()
	f := func(tasks, want string, times ...[2]int64) {
		t.Helper()
		st := offline(t, tasks, times...)
		if got := planned(t, NewPlanner(), st, time.UnixMicro(day(10))); got != want {
			t.Errorf("%s: %q, want %q", tasks, got, want)
		}
	}
	at := func(d int, h int64) [2]int64 { return [2]int64{day(d) + h*hour, day(d) + (h+1)*hour - 1} }
	two := [][2]int64{at(3, 1), at(4, 1), at(3, 5), at(4, 9)}
	f(`{}`, "", two...) // too few for an automatic merge
	f(`{"MergeRollupTask":{"1day.bucketTimePeriod":"1d"}}`, "s0+s2 s1+s3", two...)
	f(`{"MergeRollupTask":{"1day.bucketTimePeriod":"1d","enabled":"false"}}`, "", two...)
	f(`{"MergeRollupTask":{"1day.bucketTimePeriod":"1d","tableMaxNumTasks":"1"}}`, "s0+s2", two...)
	f(`{"MergeRollupTask":{"1day.bucketTimePeriod":"1d","1day.maxNumRecordsPerSegment":"150"}}`, "", two...)
	f(`{"MergeRollupTask":{"1day.bucketTimePeriod":"1d","1day.bufferTimePeriod":"6d"}}`, "s0+s2", two...)
	f(`{"MergeRollupTask":{"1day.bucketTimePeriod":"1d"}}`, "", at(3, 1), [2]int64{day(3), day(4)}) // the second segment spans two days
	f(`{"MergeRollupTask":{"1day.bucketTimePeriod":"1d","1day.mergeType":"rollup"}}`, "s0", at(3, 1))
	// The daily level is planned first and takes all segments.
	f(`{"MergeRollupTask":{"1week.bucketTimePeriod":"7d","1day.bucketTimePeriod":"1d"}}`, "s0+s2 s1+s3", two...)
}

// A rollup rounds times and sums metrics, so it could give two rows the same key.
func TestKeyedTableIsNotRolledUp(t *testing.T) {
	def := &schema.Table{Schema: &schema.Schema{PrimaryKey: []string{"at"}}, Config: &schema.TableConfig{UniqueKey: true}}
	_, err := planMerge(&Scope{Def: def, Settings: map[string]string{"1day.bucketTimePeriod": "1d", "1day.mergeType": "rollup"}})
	if err == nil || !strings.Contains(err.Error(), "cannot be rolled up") {
		t.Errorf("got %v, want a refusal", err)
	}
}

func TestSchedule(t *testing.T) {
	hour := time.Hour.Microseconds()
	st := offline(t, `{"MergeRollupTask":{"1day.bucketTimePeriod":"1d","schedule":"0 30 3 * * ?"}}`,
		[2]int64{day(3), day(3) + hour}, [2]int64{day(3), day(3) + 2*hour})
	p := NewPlanner()
	at := time.UnixMicro(day(10))
	for _, step := range []struct {
		after time.Duration
		want  string
	}{{0, ""}, {3 * time.Hour, ""}, {3*time.Hour + 31*time.Minute, "s0+s1"}, {4 * time.Hour, ""}, {27*time.Hour + 31*time.Minute, "s0+s1"}} {
		if got := planned(t, p, st, at.Add(step.after)); got != step.want {
			t.Errorf("after %v: %q, want %q", step.after, got, step.want)
		}
	}
}

// TestTaskTypesRoundRobin checks that a busy task type does not starve the others.
func TestTaskTypesRoundRobin(t *testing.T) {
	st := offline(t, `{"MergeRollupTask":{"1day.bucketTimePeriod":"1d"},"RefreshSegmentTask":{}}`, [2]int64{day(3), day(3) + 1}, [2]int64{day(3), day(3) + 1})
	p := NewPlanner()
	var got []string
	for i := range 3 {
		for _, job := range p.Due(st, time.UnixMicro(day(10+i))) {
			if job.TableId != 0 {
				got = append(got, job.Kind)
			}
		}
	}
	if want := "MergeRollupTask RefreshSegmentTask MergeRollupTask"; strings.Join(got, " ") != want {
		t.Errorf("%q, want %q", got, want)
	}
}

// A change of a large table is checked late, but is not forgotten.
func TestLargeTableIsCheckedLessOften(t *testing.T) {
	st, p, start := offline(t, `{}`, make([][2]int64, 1001)...), NewPlanner(), time.UnixMicro(day(10))
	p.Due(st, start)
	st, res := st.Apply(st.Index+1, &pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: 1, Segments: []string{"s0"}}}})
	if err := res.Err(); err != nil || st.Stored(1).Segments != 1000 {
		t.Fatalf("the table has %+v, %v", st.Stored(1), err)
	}
	wait := state.ScanInterval(1000)
	for _, step := range []struct{ at, checked time.Duration }{{time.Second, 0}, {wait, wait}, {3 * wait, wait}} {
		p.Due(st, start.Add(step.at))
		if got := p.LastCheck(schema.TaskMerge, 1).At.Sub(start); got != step.checked {
			t.Errorf("after %v, the last check was at %v, want %v", step.at, got, step.checked)
		}
	}
}

// A busy cluster drops a finished job from the history long before the next one is due.
func TestPeriodicTaskOutlivesJobHistory(t *testing.T) {
	st, p, start := state.New(), NewPlanner(), time.UnixMicro(day(10))
	begin := &pb.Command{TimeMicros: day(10), Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: p.Due(st, start)[0]}}}
	withJob, res := st.Apply(st.Index+1, begin)
	if err := res.Err(); err != nil {
		t.Fatal(err)
	}
	p.Due(withJob, start)
	if jobs := p.Due(st, start.Add(time.Hour)); len(jobs) != 0 {
		t.Errorf("%s is due again after an hour", jobs[0].Kind)
	}
	if jobs := p.Due(st, start.Add(24*time.Hour)); len(jobs) != 1 {
		t.Errorf("%d jobs are due after a day", len(jobs))
	}
}
