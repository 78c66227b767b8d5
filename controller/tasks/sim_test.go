package tasks

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/ledger"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

var (
	runs = flag.Int("runs", 300, "simulated clusters")
	seed = flag.Uint64("seed", 0, "run this one alone, with its story")
)

// TestSimulation runs merges in virtual time with worker crashes, expired leases, leader changes,
// job operations and retention. Every live row must always be visible exactly once. In the end, all
// tasks must finish and leave few segments.
func TestSimulation(t *testing.T) {
	if *seed != 0 {
		simulate(t, *seed, true)
		return
	}
	for s := range uint64(testutil.Scale(min(*runs, 25), *runs)) {
		simulate(t, s+1, false)
		if t.Failed() {
			t.Fatalf("replay with: go test ./controller/tasks -run TestSimulation -seed %d -v", s+1)
		}
	}
}

const (
	tick       = 10 * time.Second
	partitions = 2
	rowsOfOne  = 100
)

// simWork is a subtask running on a worker.
type simWork struct {
	worker string
	load   *pb.Load
	ends   time.Time
	silent bool // keeps working but stops reporting
}

type sim struct {
	t       *testing.T
	rnd     *rand.Rand
	now     time.Time
	st      *state.State
	planner *Planner
	leases  *Leases
	work    []*simWork
	rows    map[uint32]int // sealed rows of each partition
	expired map[uint32]int // sealed rows of each partition that retention has deleted
	table   uint32
	calm    bool
	log     []string
	verbose bool
}

func simulate(t *testing.T, seed uint64, verbose bool) {
	s := &sim{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), now: time.UnixMilli(1_700_000_000_000), st: state.New(), rows: map[uint32]int{},
		expired: map[uint32]int{}, verbose: verbose}
	s.lead()
	s.create()
	for range 400 {
		if s.rnd.IntN(15) == 0 {
			s.event()
		}
		s.step()
	}
	s.calm = true
	for range 200 {
		s.step()
	}
	s.checkFinalState()
	if t.Failed() && !verbose {
		t.Logf("seed %d:\n%s", seed, strings.Join(s.log[max(0, len(s.log)-40):], "\n"))
	}
}

func (s *sim) say(format string, args ...any) {
	line := fmt.Sprintf("%s %s", s.now.Format(time.TimeOnly), fmt.Sprintf(format, args...))
	s.log = append(s.log, line)
	if s.verbose {
		s.t.Log(line)
	}
}

func (s *sim) fail(format string, args ...any) {
	s.say("WRONG: "+format, args...)
	s.t.Errorf(format, args...)
}

// apply applies a command and decodes its response into out.
func (s *sim) apply(cmd *pb.Command, out proto.Message) error {
	cmd.TimeMicros = s.now.UnixMicro()
	next, res := s.st.Apply(s.st.Index+1, cmd)
	s.st = next
	if err := res.Err(); err != nil || out == nil {
		return err
	}
	return proto.Unmarshal(res.Response, out)
}

func (s *sim) must(cmd *pb.Command) {
	if err := s.apply(cmd, nil); err != nil {
		s.fail("%s: %v", cmdversion.Kind(cmd), err)
	}
}

// lead simulates a new leader, with empty soft state.
func (s *sim) lead() {
	s.planner, s.leases = NewPlanner(), &Leases{}
	s.leases.Begin(s.now)
}

func (s *sim) create() {
	sch := []byte(`{"schemaName":"t","dimensionFieldSpecs":[{"name":"a","dataType":"INT"}]}`)
	s.must(&pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{
		Table: &pb.Table{
			Name:   "t",
			Type:   "REALTIME",
			Schema: clusterstate.MustParseSchema(sch),
			ConfigJson: []byte(`{"tableName":"t","tableType":"REALTIME","segmentsConfig":{"replication":"1"},
"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"x","stream.kafka.broker.list":"b:1"}}}`),
		}}}})
	s.table = s.st.TableByName("t").Id
	p := &pb.ProposePartitions{Request: &pb.ProposePartitionsRequest{TableId: s.table}}
	for i := range uint32(partitions) {
		p.Request.Partitions = append(p.Request.Partitions, &pb.Partition{Id: i, StartOffset: at(0)})
		p.Placements = append(p.Placements, &pb.Placement{Partition: i, Replicas: []string{"s"}})
	}
	s.must(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: p}})
}

func at(n int) []byte { return fmt.Appendf(nil, "%09d", n) }

// consuming returns the last segment of a partition.
func (s *sim) consuming(partition uint32) (last *pb.Segment) {
	for seg := range s.st.PartitionSegments(s.table, partition) {
		if seg.Status == pb.SegmentStatus_SEGMENT_CONSUMING {
			last = seg
		}
	}
	return last
}

// seal ends a partition's consuming segment and immediately marks it as durable.
func (s *sim) seal(partition uint32) {
	seg := s.consuming(partition)
	n := s.rnd.IntN(rowsOfOne)
	s.rows[partition] += n
	s.must(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: &pb.EndSegmentRequest{InstanceId: "s", Segment: seg.Name,
		EndOffset: at(s.rows[partition]), Rows: uint64(n), Records: uint64(n)}}}})
	s.must(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{
		InstanceId: "s",
		Segment:    seg.Name,
		Bytes:      uint64(n),
		RowSum:     uint64(n) * 7,
	}}})
	s.must(&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{Segment: seg.Name, Uri: "file:///" + seg.Name}}})
}

// step advances the simulation by one tick.
func (s *sim) step() {
	s.now = s.now.Add(tick)
	if !s.calm && s.rnd.IntN(3) == 0 {
		s.seal(uint32(s.rnd.IntN(partitions)))
	}
	s.leader()
	for _, w := range []string{"w1", "w2", "w3"} {
		s.lease(w)
	}
	s.build()
	s.check()
}

// leader simulates one pass of the leader's loops.
func (s *sim) leader() {
	for _, job := range s.planner.Due(s.st, s.now) {
		if err := s.apply(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: job}}}, nil); err != nil && !errors.Is(err, api.ErrConflict) {
			s.fail("beginning a task: %v", err)
		}
	}
	for job := range s.st.Jobs() {
		if job.Status == pb.JobStatus_JOB_RUNNING {
			s.advance(job)
		}
	}
	for l := range s.st.Loads() {
		switch over := !state.JobOpen(s.st.JobByNumber(l.Job)); {
		case l.Status == pb.LoadStatus_LOAD_OPEN && over:
			s.must(&pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: &pb.AbortLoad{Load: l.Id, Reason: "its task is over"}}})
		case l.Status != pb.LoadStatus_LOAD_OPEN && !l.Cleaned:
			s.must(&pb.Command{Body: &pb.Command_MarkLoadsCleaned{MarkLoadsCleaned: &pb.MarkLoadsCleaned{Loads: []uint64{l.Id}}}})
		}
	}
	var retired []string
	for seg := range s.st.RetiredSegments() {
		if s.now.Sub(time.UnixMicro(seg.RetiredMicros)) > time.Minute {
			retired = append(retired, seg.Name)
		}
	}
	if len(retired) > 0 {
		s.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: s.table, Segments: retired}}})
	}
}

// advance runs the leader's step for one task.
func (s *sim) advance(job *pb.Job) {
	plan, err := PlanOf(job)
	if err != nil {
		s.fail("%v", err)
	}
	for _, l := range s.leases.Expired(s.st, job, s.now) {
		s.say("load %d of %s expires", l.Id, l.Worker)
		s.must(&pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: &pb.AbortLoad{Load: l.Id, Reason: "silent"}}})
	}
	for l := range s.st.JobLoads(job.Number) {
		if l.Status != pb.LoadStatus_LOAD_OPEN || !l.Built || s.rnd.IntN(3) == 0 { // simulate a delay before servers load the output
			continue
		}
		err := s.apply(&pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: l.Id, Segments: l.Segments}}}, nil)
		if err != nil {
			s.say("load %d is overtaken: %v", l.Id, err)
			s.must(&pb.Command{Body: &pb.Command_AbortLoad{AbortLoad: &pb.AbortLoad{Load: l.Id, Reason: err.Error()}}})
		}
	}
	if next := Step(s.st, job, plan); next != nil {
		next.Id, next.ExpectedVersion = job.Id, job.Version
		s.must(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: next}})
	}
}

// lease requests a subtask for an idle worker.
func (s *sim) lease(worker string) {
	r := &pb.LeaseSubtasksRequest{InstanceId: worker, Kinds: Names(), Free: 1}
	for _, w := range s.work {
		if w.worker == worker {
			return
		}
	}
	for _, begin := range s.leases.Next(s.st, r, s.now) {
		l := &pb.Load{}
		if err := s.apply(&pb.Command{Body: &pb.Command_BeginSwap{BeginSwap: begin}}, l); err != nil {
			continue
		}
		s.leases.Renew(l.Id, Report{At: s.now})
		if s.rnd.IntN(20) == 0 && !s.calm {
			s.say("the answer to %s is lost", worker)
			return
		}
		s.work = append(s.work, &simWork{worker: worker, load: l, ends: s.now.Add(time.Duration(s.rnd.IntN(60)) * time.Second)})
		return
	}
}

// build renews leases and stages finished work.
func (s *sim) build() {
	s.work = slices.DeleteFunc(s.work, func(w *simWork) bool {
		if s.now.Before(w.ends) {
			if !w.silent {
				s.leases.Renew(w.load.Id, Report{At: s.now})
			}
			return false
		}
		cmd := &pb.StageSwap{Load: w.load.Id}
		if len(w.load.Replaces) > 0 {
			made := s.merged(w.load)
			if made == nil {
				return true // an input segment was deleted, so drop the work
			}
			cmd.Segments = []*pb.Segment{made}
		}
		if err := s.apply(&pb.Command{Body: &pb.Command_StageSwap{StageSwap: cmd}}, nil); err != nil {
			s.say("%s comes too late with load %d: %v", w.worker, w.load.Id, err)
			if errors.Is(err, api.ErrInvalid) {
				s.fail("a right merge was refused: %v", err)
			}
		}
		return true
	})
}

func (s *sim) merged(l *pb.Load) *pb.Segment {
	out := &pb.Segment{Name: fmt.Sprint("m", l.Id), Uri: fmt.Sprint("file:///m", l.Id), Replicas: []string{"s"}}
	for i, name := range l.Replaces {
		seg := s.st.Segment(name)
		if seg == nil {
			return nil
		}
		if i == 0 {
			out.Partition, out.Sequence, out.FirstSeq, out.StartOffset, out.SchemaVersion = seg.Partition,
				seg.Sequence, seg.FirstSeq, seg.StartOffset, seg.SchemaVersion
			out.CreatedMicros = seg.CreatedMicros
		}
		out.LastSequence, out.EndOffset, out.EndedMicros = clusterstate.LastSequence(seg), seg.EndOffset, seg.EndedMicros
		out.Rows, out.Records, out.RowSum, out.Bytes = out.Rows+seg.Rows, out.Records+seg.Records, out.RowSum+seg.RowSum, out.Bytes+seg.Bytes
	}
	return out
}

// event injects one random event.
func (s *sim) event() {
	switch s.rnd.IntN(6) {
	case 0:
		s.say("another leader")
		s.lead()
	case 1:
		if len(s.work) > 0 {
			i := s.rnd.IntN(len(s.work))
			s.say("%s dies", s.work[i].worker)
			s.work = slices.Delete(s.work, i, i+1)
		}
	case 2:
		if len(s.work) > 0 {
			w := s.work[s.rnd.IntN(len(s.work))]
			s.say("%s falls silent", w.worker)
			w.silent, w.ends = true, s.now.Add(5*time.Minute)
		}
	case 3:
		s.expire()
	default:
		to := []pb.JobStatus{pb.JobStatus_JOB_PAUSED, pb.JobStatus_JOB_RUNNING, pb.JobStatus_JOB_CANCELLED}[s.rnd.IntN(3)]
		s.steer(to)
	}
}

func (s *sim) steer(to pb.JobStatus) {
	for job := range s.st.Jobs() {
		if state.JobOpen(job) {
			s.say("%s becomes %v", job.Id, to)
			s.must(&pb.Command{Body: &pb.Command_SetJobStatus{SetJobStatus: &pb.SetJobStatus{Id: job.Id, Status: to}}})
			return
		}
	}
}

// expire deletes the oldest segment of a partition, as retention does.
func (s *sim) expire() {
	partition := uint32(s.rnd.IntN(partitions))
	for seg := range s.st.PartitionSegments(s.table, partition) {
		if !clusterstate.Visible(seg) || seg.Status != pb.SegmentStatus_SEGMENT_DURABLE {
			continue
		}
		s.say("%s expires", seg.Name)
		s.must(&pb.Command{Body: &pb.Command_DeleteSegments{DeleteSegments: &pb.DeleteSegments{TableId: s.table, Segments: []string{seg.Name}}}})
		s.expired[partition] += int(seg.Rows)
		return
	}
}

// check compares what queries see with what was sealed.
func (s *sim) check() {
	var segs []*pb.Segment
	rows := map[uint32]int{}
	for seg := range s.st.TableSegments(s.table) {
		if clusterstate.Visible(seg) {
			segs = append(segs, seg)
			rows[seg.Partition] += int(seg.Rows)
		}
	}
	for p := range uint32(partitions) {
		if want := s.rows[p] - s.expired[p]; rows[p] != want {
			s.fail("partition %d has %d rows, not %d", p, rows[p], want)
		}
	}
	for _, p := range ledger.Check(segs, nil) {
		if len(p.Problems) > 0 {
			s.fail("partition %d: %q", p.Partition, p.Problems)
		}
	}
}

// checkFinalState checks the state after the simulation has settled. No job may still be running.
func (s *sim) checkFinalState() {
	for job := range s.st.Jobs() {
		if job.Status == pb.JobStatus_JOB_RUNNING {
			s.fail("%s never ends: %s", job.Id, job.Progress)
		}
	}
	if slices.ContainsFunc(slices.Collect(s.st.Jobs()), state.JobOpen) {
		return // a paused task keeps its staged output
	}
	for seg := range s.st.TableSegments(s.table) {
		if !clusterstate.Visible(seg) {
			s.fail("%s is left over", seg.Name)
		}
	}
	if n := s.st.NumSegments(); n > partitions*(4*minMergeInputs) {
		s.fail("%d segments are left", n)
	}
}
