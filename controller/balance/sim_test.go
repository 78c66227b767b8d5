package balance

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/state/cmdversion"
	"github.com/alluviumdb/alluvium/internal/testutil"
)

var (
	runs = flag.Int("runs", 500, "simulated clusters")
	seed = flag.Uint64("seed", 0, "run this one alone, with its story")
)

// TestSimulation runs random server failures, joins, drains, tag changes, job operations and leader
// changes in virtual time. It checks invariants at each step, and that the cluster converges after
// the events stop.
func TestSimulation(t *testing.T) {
	if *seed != 0 {
		simulate(t, *seed, true)
		return
	}
	for s := range uint64(testutil.Scale(min(*runs, 50), *runs)) {
		simulate(t, s+1, false)
		if t.Failed() {
			t.Fatalf("replay with: go test ./controller/balance -run TestSimulation -seed %d -v", s+1)
		}
	}
}

// In this seed, a server is lost shortly before a move would time out.
func TestNewTargetRestartsMoveTimeout(t *testing.T) { simulate(t, 3167, false) }

// simServer is a server of the simulation.
type simServer struct {
	up     bool
	since  time.Time            // when the server last went up or down
	copies map[string]time.Time // by segment: when this server's copy becomes ready
	breaks bool                 // new replicas never become ready
}

// sim is a cluster in virtual time.
type sim struct {
	t           *testing.T
	rnd         *rand.Rand
	now         time.Time
	st          *state.State
	bal         *Balancer
	leaderSince time.Time // when the current leader was elected
	servers     map[string]*simServer
	log         []string
	verbose     bool
	joined      int
	offset      int
	calm        bool // random events have stopped
	moves       int
	rules       map[[2]uint32]*assign.Rules // cached placement rules, by table ID and table version
}

const tick = 5 * time.Second

// simLease is how long a simulated server may miss heartbeats before it is considered lost.
const simLease = 40 * time.Second

var simLimits = Limits{Auto: true, Delay: 10 * time.Second, Moves: 3, Timeout: 5 * time.Minute}

func simulate(t *testing.T, seed uint64, verbose bool) {
	s := &sim{t: t, rnd: rand.New(rand.NewPCG(seed, 1)), now: time.UnixMilli(1_700_000_000_000), st: state.New(), bal: NewBalancer(),
		servers: map[string]*simServer{}, rules: map[[2]uint32]*assign.Rules{}, verbose: verbose}
	s.leaderSince = s.now.Add(-time.Hour)
	for range 3 + s.rnd.IntN(4) {
		s.join()
	}
	for i := range 2 {
		s.createTable(fmt.Sprintf("t%d", i), 1+s.rnd.IntN(2), 2+s.rnd.IntN(4))
	}
	for range 100 {
		if s.rnd.IntN(4) == 0 {
			s.event()
		}
		s.step()
	}
	s.converge()
	if t.Failed() && !verbose {
		t.Logf("seed %d:\n%s", seed, strings.Join(s.log[max(0, len(s.log)-40):], "\n"))
	}
}

func (s *sim) logf(format string, args ...any) {
	line := fmt.Sprintf("%s %s", s.now.Format(time.TimeOnly), fmt.Sprintf(format, args...))
	s.log = append(s.log, line)
	if s.verbose {
		s.t.Log(line)
	}
}

func (s *sim) fail(format string, args ...any) {
	s.logf("WRONG: "+format, args...)
	s.t.Errorf(format, args...)
}

// apply applies a command, which may be rejected.
func (s *sim) apply(cmd *pb.Command) *state.Result {
	cmd.TimeMicros = s.now.UnixMicro()
	next, res := s.st.Apply(s.st.Index+1, cmd)
	s.st = next
	return res
}

func (s *sim) join() {
	s.joined++
	id := fmt.Sprintf("s%d", s.joined)
	in := &pb.Instance{Id: id, Role: pb.Role_ROLE_SERVER, Pool: []string{"x", "y"}[s.joined%2]}
	s.apply(&pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: in}}})
	s.servers[id] = &simServer{up: true, since: s.now, copies: map[string]time.Time{}, breaks: s.rnd.IntN(20) == 0}
	s.logf("%s joins in pool %s", id, in.Pool)
}

// simConfig returns a table config. Table t1 uses upserts, so all segments of one of its partitions
// must stay on the same servers.
func simConfig(name string, replication int, tenant string) []byte {
	mode := map[bool]string{true: "FULL", false: "NONE"}[name == "t1"]
	return fmt.Appendf(nil, `{"tableName":%q,"tableType":"REALTIME","segmentsConfig":{"replication":%d},"tenants":{"server":%q},"upsertConfig":{"mode":%q},
"tableIndexConfig":{"streamConfigs":{"streamType":"kafka","stream.kafka.topic.name":"x","stream.kafka.broker.list":"b:1"}}}`, name, replication, tenant, mode)
}

func (s *sim) createTable(name string, replication, partitions int) {
	sch := fmt.Appendf(nil, `{"schemaName":%q,"dimensionFieldSpecs":[{"name":"a","dataType":"INT"}],"primaryKeyColumns":["a"]}`, name)
	var list []*pb.Partition
	for i := range partitions {
		list = append(list, &pb.Partition{Id: uint32(i)})
	}
	s.create(&pb.Table{Name: name, Type: "REALTIME", Schema: clusterstate.MustParseSchema(sch),
		ConfigJson: simConfig(name, replication, "DefaultTenant")}, list)
	s.logf("table %s with %d partitions, replication %d", name, partitions, replication)
}

func (s *sim) create(tab *pb.Table, partitions []*pb.Partition) *pb.Table {
	s.apply(&pb.Command{Body: &pb.Command_CreateTable{CreateTable: &pb.CreateTable{Table: tab}}})
	tab = s.st.TableByName(tab.Name)
	r := &pb.ProposePartitionsRequest{TableId: tab.Id, Partitions: partitions}
	var segs []*pb.Segment
	for _, p := range partitions {
		segs = append(segs, &pb.Segment{Partition: p.Id, Status: pb.SegmentStatus_SEGMENT_CONSUMING})
	}
	p := &pb.ProposePartitions{Request: r}
	for i, on := range assign.Survey(s.st, s.health()).PlaceNew(s.rulesOf(tab), segs, s.now.UnixMicro()) {
		p.Placements = append(p.Placements, &pb.Placement{Partition: partitions[i].Id, Replicas: on})
	}
	s.apply(&pb.Command{Body: &pb.Command_ProposePartitions{ProposePartitions: p}})
	return tab
}

// health returns the servers' liveness as the leader sees it. A new leader waits a full lease
// before it considers a server lost.
func (s *sim) health() assign.Health {
	silent := func(id string) time.Duration {
		srv := s.servers[id]
		if srv == nil || srv.up {
			return 0
		}
		return min(s.now.Sub(srv.since), s.now.Sub(s.leaderSince))
	}
	return assign.Health{
		Alive: func(id string) bool { return silent(id) < 10*time.Second },
		Gone:  func(id string) bool { return silent(id) > simLease },
	}
}

// pick returns a random server that f accepts, "" for none.
func (s *sim) pick(f func(*simServer) bool) string {
	var ids []string
	for in := range s.st.Instances() {
		if f(s.servers[in.Id]) {
			ids = append(ids, in.Id)
		}
	}
	if len(ids) == 0 {
		return ""
	}
	return ids[s.rnd.IntN(len(ids))]
}

func tuned(t *pb.InstanceUpdate) *pb.Command {
	return &pb.Command{Body: &pb.Command_UpdateInstances{UpdateInstances: &pb.UpdateInstances{Instances: []*pb.InstanceUpdate{t}}}}
}

func isUp(srv *simServer) bool { return srv.up }

// event injects one random event.
func (s *sim) event() {
	up := 0
	for in := range s.st.Instances() {
		if s.servers[in.Id].up {
			up++
		}
	}
	tab := s.st.TableByName(fmt.Sprintf("t%d", s.rnd.IntN(2)))
	switch s.rnd.IntN(12) {
	case 0:
		if up > 2 {
			id := s.pick(isUp)
			s.servers[id].up, s.servers[id].since = false, s.now
			s.logf("%s dies", id)
		}
	case 1, 2:
		if id := s.pick(func(srv *simServer) bool { return !srv.up }); id != "" {
			s.servers[id].up, s.servers[id].since = true, s.now
			s.logf("%s is back", id)
		}
	case 3:
		if len(s.servers) < 9 {
			s.join()
		}
	case 4:
		if id := s.pick(isUp); up > 3 && id != "" {
			s.drain(id)
		}
	case 5:
		s.bal, s.leaderSince = NewBalancer(), s.now
		s.logf("another controller leads")
	case 6:
		s.logf("rebalance of %s: %s", tab.Name, s.apply(&pb.Command{Body: &pb.Command_BeginJob{
			BeginJob: &pb.BeginJob{Job: Rebalance(tab, &Params{}, "admin")},
		}}).Error)
	case 7:
		for j := range s.st.Jobs() {
			if state.JobOpen(j) {
				to := []pb.JobStatus{pb.JobStatus_JOB_PAUSED, pb.JobStatus_JOB_RUNNING, pb.JobStatus_JOB_CANCELLED}[s.rnd.IntN(3)]
				s.apply(&pb.Command{Body: &pb.Command_SetJobStatus{SetJobStatus: &pb.SetJobStatus{Id: j.Id, Status: to}}})
				s.logf("%s is %s", j.Id, state.JobStatusName(to))
				return
			}
		}
	case 8:
		if id := s.pick(isUp); id != "" {
			tag := []string{"DefaultTenant", "other"}[s.rnd.IntN(2)]
			s.apply(tuned(&pb.InstanceUpdate{Id: id, Tags: &pb.TagList{Tags: []string{tag}}}))
			s.logf("%s is tagged %s", id, tag)
		}
	case 9:
		tenant, r := []string{"DefaultTenant", "other"}[s.rnd.IntN(2)], 1+s.rnd.IntN(2)
		s.apply(&pb.Command{Body: &pb.Command_UpdateTable{UpdateTable: &pb.UpdateTable{
			TableId:         tab.Id,
			ExpectedVersion: tab.Version,
			ConfigJson:      simConfig(tab.Name, r, tenant),
		}}})
		s.logf("%s belongs to %s, replication %d", tab.Name, tenant, r)
	default:
		s.seal(tab)
	}
}

func (s *sim) drain(id string) {
	yes := true
	s.apply(tuned(&pb.InstanceUpdate{Id: id, Draining: &yes}))
	s.apply(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: Drain(id, "admin")}}})
	s.logf("%s is drained", id)
}

// seal ends each consuming segment of a table that has a ready replica on a running server.
func (s *sim) seal(tab *pb.Table) {
	s.offset++
	for _, seg := range slices.Collect(s.st.TableSegments(tab.Id)) {
		if seg.Status != pb.SegmentStatus_SEGMENT_CONSUMING {
			continue
		}
		if on := s.holder(seg); on != "" {
			s.apply(&pb.Command{Body: &pb.Command_EndSegment{EndSegment: &pb.EndSegment{Request: &pb.EndSegmentRequest{
				InstanceId: on, Segment: seg.Name, EndOffset: fmt.Appendf(nil, "%09d", s.offset), Rows: 1, Records: 1}}}})
			// A server whose replica of the ended segment was ready can serve the partition's next
			// consuming segment immediately.
			for in, srv := range s.servers {
				if next := s.following(seg); next != nil && s.ready(in, seg) {
					srv.copies[next.Name] = s.now
				}
			}
		}
	}
}

func (s *sim) following(seg *pb.Segment) *pb.Segment {
	for next := range s.st.PartitionSegments(seg.TableId, seg.Partition) {
		if next.Sequence == seg.Sequence+1 {
			return next
		}
	}
	return nil
}

// ready reports whether a server that is up has a copy of a segment.
func (s *sim) ready(id string, seg *pb.Segment) bool {
	srv := s.servers[id]
	at, has := srv.copies[seg.Name]
	return srv.up && has && !at.After(s.now)
}

// holder returns a server that is up and has a copy of a segment.
func (s *sim) holder(seg *pb.Segment) string {
	for _, id := range seg.Replicas {
		if s.ready(id, seg) {
			return id
		}
	}
	return ""
}

// step advances the simulated servers and runs one pass of the leader.
func (s *sim) step() {
	s.now = s.now.Add(tick)
	for _, seg := range slices.Collect(s.st.Segments()) {
		s.serverWork(seg)
	}
	for _, cmd := range s.bal.Reconcile(s.st, s.health(), simLimits, s.now) {
		s.decide(cmd)
	}
	for _, job := range slices.Collect(s.st.Jobs()) {
		if job.Status != pb.JobStatus_JOB_RUNNING {
			continue
		}
		cmds, next := s.bal.Step(s.st, s.health(), simLimits, s.now, job)
		for _, cmd := range cmds {
			s.decide(cmd)
		}
		if next != nil {
			s.apply(&pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: next}})
			if next.Status > pb.JobStatus_JOB_RUNNING {
				s.logf("%s: %s %s", job.Id, state.JobStatusName(next.Status), next.Error)
			}
		}
	}
}

// serverWork simulates the servers of a segment: they build their replicas, publish the file and
// report that they serve it.
func (s *sim) serverWork(seg *pb.Segment) {
	for _, id := range seg.Replicas {
		srv := s.servers[id]
		if _, has := srv.copies[seg.Name]; !has && srv.up {
			srv.copies[seg.Name] = s.now.Add(time.Duration(s.rnd.IntN(6)) * tick)
			if srv.breaks && len(seg.Leaving) > 0 {
				srv.copies[seg.Name] = s.now.Add(24 * 365 * time.Hour)
			}
		}
		if !s.ready(id, seg) {
			// A partition's first segment lists its servers in Serving as soon as it is created.
			// Remove this server from that list until its replica is ready.
			if srv.up && slices.Contains(seg.Serving, id) {
				s.apply(&pb.Command{Body: &pb.Command_ServeSegments{ServeSegments: &pb.ServeSegments{InstanceId: id, Off: []string{seg.Name}}}})
			}
			continue
		}
		switch seg.Status {
		case pb.SegmentStatus_SEGMENT_ENDED:
			s.apply(&pb.Command{Body: &pb.Command_PublishSegment{PublishSegment: &pb.PublishSegmentRequest{InstanceId: id, Segment: seg.Name, Bytes: 1 << 20}}})
		case pb.SegmentStatus_SEGMENT_COMMITTED:
			if s.calm || s.rnd.IntN(3) == 0 {
				s.apply(&pb.Command{Body: &pb.Command_DurableSegment{DurableSegment: &pb.DurableSegmentRequest{InstanceId: id, Segment: seg.Name, Uri: "u"}}})
			}
		}
		if !slices.Contains(seg.Serving, id) {
			s.apply(&pb.Command{Body: &pb.Command_ServeSegments{ServeSegments: &pb.ServeSegments{InstanceId: id, On: []string{seg.Name}}}})
		}
	}
}

// serving counts the replicas that the leader believes to be serving.
func (s *sim) serving(seg *pb.Segment) int {
	n, alive := 0, s.health().Alive
	for _, id := range seg.Serving {
		if alive(id) && slices.Contains(seg.Replicas, id) {
			n++
		}
	}
	return n
}

// decide applies a leader's command and checks that it drops no needed replica.
func (s *sim) decide(cmd *pb.Command) {
	before := s.st
	if res := s.apply(cmd); res.Code != 0 {
		s.fail("%s is refused: %s", cmdversion.Kind(cmd), res.Error)
	}
	for _, a := range cmd.GetAssignSegments().GetAssignments() {
		old, now := before.Segment(a.Segment), s.st.Segment(a.Segment)
		if slices.Equal(old.Replicas, now.Replicas) && slices.Equal(old.Leaving, now.Leaving) {
			continue
		}
		s.moves++
		s.logf("%s (%s): %v leaving %v, serving %v", a.Segment, cmd.GetAssignSegments().Reason, now.Replicas, now.Leaving, now.Serving)
		if was, is := s.serving(old), s.serving(now); is < was && is < s.replication(now) {
			s.fail("%s was served by %d servers, now by %d: %v -> %v", a.Segment, was, is, old.Serving, now.Serving)
		}
		if len(now.Replicas) == 0 {
			s.fail("%s has no replica", a.Segment)
		}
		s.checkLastReplicaRetained(old, now)
	}
	for tab := range s.st.Tables() {
		if s.rulesOf(tab).Together && cmd.GetAssignSegments() != nil {
			s.checkWhole(before, tab)
		}
	}
}

// checkWhole checks that partitions stay queryable on a single server. It fails the test if one
// live server served all segments of a partition in the earlier state, before, and no server does
// now.
func (s *sim) checkWhole(before *state.State, tab *pb.Table) {
	whole := func(st *state.State, partition uint32) bool {
		var on []string
		first := true
		for seg := range st.PartitionSegments(tab.Id, partition) {
			if first {
				on, first = slices.DeleteFunc(slices.Clone(seg.Serving), func(id string) bool { return !s.health().Alive(id) }), false
			}
			on = slices.DeleteFunc(on, func(id string) bool { return !slices.Contains(seg.Serving, id) })
		}
		return len(on) > 0
	}
	for p := range s.st.TablePartitions(tab.Id) {
		if whole(before, p.Id) && !whole(s.st, p.Id) {
			s.fail("no server has all of partition %d of %s any more", p.Id, tab.Name)
		}
	}
}

// checkTogether fails if the segments of a partition are on different servers.
func (s *sim) checkTogether(tab *pb.Table) {
	at := map[uint32]string{}
	for seg := range s.st.TableSegments(tab.Id) {
		on := fmt.Sprint(slices.Sorted(slices.Values(seg.Replicas)))
		if at[seg.Partition] != "" && at[seg.Partition] != on {
			s.fail("partition %d of %s lies on %s and on %s", seg.Partition, tab.Name, at[seg.Partition], on)
		}
		at[seg.Partition] = on
	}
}

// checkLastReplicaRetained fails the test if the last replica of a segment was dropped before the segment was
// uploaded to the deep store.
func (s *sim) checkLastReplicaRetained(old, now *pb.Segment) {
	if now.Status != pb.SegmentStatus_SEGMENT_COMMITTED {
		return
	}
	has := func(seg *pb.Segment) bool {
		return slices.ContainsFunc(seg.Replicas, func(id string) bool {
			at, has := s.servers[id].copies[seg.Name]
			return has && !at.After(s.now)
		})
	}
	if has(old) && !has(now) {
		s.fail("the last copy of %s is given up", now.Name)
	}
}

func (s *sim) replication(seg *pb.Segment) int {
	return assign.Survey(s.st, assign.Health{}).Replication(s.rulesOf(s.st.Table(seg.TableId)))
}

func (s *sim) rulesOf(tab *pb.Table) *assign.Rules {
	key := [2]uint32{tab.Id, tab.Version}
	if s.rules[key] == nil {
		r, err := assign.RulesOf(tab)
		if err != nil {
			s.t.Fatal(err)
		}
		s.rules[key] = r
	}
	return s.rules[key]
}

// converge heals all faults and checks that every segment ends up correctly placed.
func (s *sim) converge() {
	s.logf("peace")
	s.calm = true
	for _, srv := range s.servers {
		if !srv.up {
			srv.up, srv.since = true, s.now
		}
		if srv.breaks {
			srv.breaks = false
			for name, at := range srv.copies {
				if at.After(s.now) {
					srv.copies[name] = s.now.Add(tick)
				}
			}
		}
	}
	for _, j := range slices.Collect(s.st.Jobs()) {
		if j.Status == pb.JobStatus_JOB_PAUSED {
			s.apply(&pb.Command{Body: &pb.Command_SetJobStatus{SetJobStatus: &pb.SetJobStatus{Id: j.Id, Status: pb.JobStatus_JOB_RUNNING}}})
		}
	}
	s.quiesce(400)
	// Start a rebalance for every table, because canceled jobs do not restart automatically.
	for tab := range s.st.Tables() {
		s.apply(&pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: Rebalance(tab, &Params{}, "admin")}}})
	}
	s.quiesce(400)
	for j := range s.st.Jobs() {
		if state.JobOpen(j) {
			s.fail("%s has not ended", j.Id)
		}
	}
	c := assign.Survey(s.st, s.health())
	for tab := range s.st.Tables() {
		r := s.rulesOf(tab)
		able := min(c.CountTagged(r.Classes[0].Tag), c.Replication(r))
		for seg := range s.st.TableSegments(tab.Id) {
			s.checkPlaced(c, r, seg, able)
		}
		if r.Together {
			s.checkTogether(tab)
		}
	}
	// Each new leader rechecks every table. The moves must eventually stop.
	for i := 0; ; i++ {
		before := s.moves
		s.bal, s.leaderSince = NewBalancer(), s.now
		s.quiesce(100)
		if s.moves == before {
			return
		}
		if i == 5 {
			s.fail("%d moves in a cluster at rest", s.moves-before)
			return
		}
	}
}

// quiesce runs steps until the state stops changing.
func (s *sim) quiesce(most int) {
	quiet := 0
	for i := 0; i < most && quiet < 20; i++ {
		before := s.st.Index
		s.step()
		if quiet++; s.st.Index != before {
			quiet = 0
		}
	}
}

func (s *sim) checkPlaced(c *assign.Cluster, r *assign.Rules, seg *pb.Segment, able int) {
	right, pools := 0, map[string]bool{}
	for _, id := range seg.Replicas {
		in := s.st.Instance(id)
		if !in.Draining && assign.HasTag(in, r.Classes[0].Tag) {
			right++
		}
		pools[in.Pool] = true
	}
	switch {
	case len(seg.Leaving) > 0 || s.serving(seg) != len(seg.Replicas):
		s.fail("%s does not come to rest: %v leaving %v serving %v", seg.Name, seg.Replicas, seg.Leaving, seg.Serving)
	case right < able:
		s.fail("%s lies on %v, of which %d carry %s; %d could", seg.Name, seg.Replicas, right, r.Classes[0].Tag, able)
	case able == 2 && len(pools) < min(2, c.Pools(r.Classes[0].Tag)):
		s.fail("the copies of %s share a pool: %v", seg.Name, seg.Replicas)
	}
}
