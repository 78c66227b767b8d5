package balance

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/plural"
)

// The kinds of jobs that move segments.
const (
	KindRebalance = "rebalance" // applies a table's placement rules and balances it
	KindDrain     = "drain"     // moves all segments off an instance
	KindTenant    = "tenant-rebalance"
)

// Params are the parameters of a rebalance or drain job. A limit of zero means that the
// cluster-wide limit applies.
type Params struct {
	Reason string `json:"reason,omitempty"`
	// KeepConsuming excludes consuming segments from the move.
	KeepConsuming bool  `json:"keepConsuming,omitempty"`
	Moves         int   `json:"movesPerServer,omitempty"`
	Bytes         int64 `json:"bytesAtOnce,omitempty"`
	TimeoutMillis int64 `json:"timeoutMillis,omitempty"`
}

// Progress is the stored progress of a rebalance or drain job.
type Progress struct {
	Moving []string `json:"moving"` // names of the first few moving segments
	Bytes  int64    `json:"bytesMoved"`
	Left   int64    `json:"bytesLeft"`
	Failed []string `json:"failed,omitempty"` // segments whose new replicas timed out
}

// Rebalance returns the job that rebalances a table.
func Rebalance(tab *pb.Table, p *Params, owner string) *pb.Job {
	return &pb.Job{Kind: KindRebalance, TableId: tab.Id, Subject: tab.Name + "_" + tab.Type, Owner: owner, Parameters: encode(p),
		Locks: []string{"place/" + tab.Name}}
}

// Drain returns the job that moves everything off an instance.
func Drain(instance, owner string) *pb.Job {
	return &pb.Job{Kind: KindDrain, Subject: instance, Owner: owner, Parameters: encode(&Params{}), Locks: []string{"drain/" + instance}}
}

func encode(v any) []byte {
	b, _ := json.Marshal(v) // cannot fail for these types
	return b
}

// maxRounds limits re-planning, so that a job ends even if the cluster changes faster than segments
// move.
const maxRounds = 30

// mover is the in-memory state of a running job. A new leader rebuilds it from the cluster state.
type mover struct {
	params Params
	plan   []assign.Move
	moving map[string]activeMove // moves in progress, by segment name
	tries  map[string]int        // number of timed-out moves, by segment name
	failed []string
	done   uint64
	bytes  int64
	rounds int
	// idle is when the job began waiting for segments that cannot move until their files are built.
	idle time.Time
}

// activeMove is a segment move in progress.
type activeMove struct {
	bytes int64
	// added lists the servers that receive a new replica. It is nil if a previous leader began the
	// move.
	added []string
	// to lists all servers that will hold a replica after the move. It is nil if a previous leader
	// began the move.
	to []string
	// timedOut is true if the move was aborted because its new replicas did not serve in time.
	timedOut bool
}

// markTimedOut flags the moves of the listed segments as timed out, so that the jobs that started
// the moves count them as failed attempts.
func (bal *Balancer) markTimedOut(segs []*pb.Segment) {
	for _, m := range bal.movers {
		for _, seg := range segs {
			if t, moving := m.moving[seg.Name]; moving {
				t.timedOut = true
				m.moving[seg.Name] = t
			}
		}
	}
}

// maxTries is the number of timeouts after which a segment's move fails.
const maxTries = 2

// Step advances a job. It returns the commands for the next moves and a progress update, which is
// nil if nothing changed.
func (bal *Balancer) Step(st *state.State, h assign.Health, l Limits, now time.Time, job *pb.Job) ([]*pb.Command, *pb.AdvanceJob) {
	bal.limits = l
	m := bal.movers[job.Id]
	if m == nil {
		m = resume(job)
		bal.movers[job.Id] = m
	}
	c := assign.Survey(st, h)
	m.refresh(st, job)
	var end *pb.AdvanceJob
	if len(m.plan) == 0 && len(m.moving) == 0 {
		end = bal.replan(st, c, now, job, m)
	}
	if end != nil {
		delete(bal.movers, job.Id)
		return nil, end
	}
	started := append(bal.abortTimedOut(st, c, m, now), bal.start(st, c, m, now)...)
	next := m.report(job)
	if next.Done == job.Done && next.Total == job.Total && next.Error == job.Error && string(next.Progress) == string(job.Progress) {
		next = nil
	}
	return assignments("rebalance", started), next
}

// resume rebuilds a mover from the job's stored progress.
func resume(job *pb.Job) *mover {
	m := &mover{moving: map[string]activeMove{}, tries: map[string]int{}, done: job.Done}
	json.Unmarshal(job.Parameters, &m.params) // cannot fail: this package encoded the parameters
	var p Progress
	if json.Unmarshal(job.Progress, &p) == nil {
		m.bytes, m.failed = p.Bytes, p.Failed
	}
	return m
}

// belongsToJob reports whether a moving segment is part of job.
func belongsToJob(job *pb.Job, seg *pb.Segment) bool {
	if job.Kind == KindDrain {
		return slices.Contains(seg.Leaving, job.Subject)
	}
	return seg.TableId == job.TableId
}

// refresh accounts for finished moves and adopts the moves that a previous leader began.
func (m *mover) refresh(st *state.State, job *pb.Job) {
	for name, t := range m.moving {
		seg := st.Segment(name)
		if seg != nil && len(seg.Leaving) > 0 {
			continue
		}
		delete(m.moving, name)
		if seg != nil && slices.ContainsFunc(t.added, func(id string) bool { return !slices.Contains(seg.Replicas, id) }) {
			if t.timedOut {
				m.tries[name]++
			}
			if m.tries[name] >= maxTries {
				m.failed = append(m.failed, name)
			}
			// The move did not complete, because it timed out or another job reassigned the
			// segment. The job plans the move again, unless it has timed out maxTries times.
			continue
		}
		m.done++
		m.bytes += t.bytes
	}
	for seg := range st.Moving() {
		if _, known := m.moving[seg.Name]; !known && belongsToJob(job, seg) {
			m.moving[seg.Name] = activeMove{bytes: int64(seg.Bytes)}
		}
	}
}

// replan plans the remaining moves. It returns the final update if the job is done or has failed,
// otherwise nil.
func (bal *Balancer) replan(st *state.State, c *assign.Cluster, now time.Time, job *pb.Job, m *mover) *pb.AdvanceJob {
	p, err := bal.planOf(st, c, now, job, &m.params)
	if err != nil {
		return m.end(job, pb.JobStatus_JOB_FAILED, err.Error())
	}
	for i := range p.Moves {
		if mv := &p.Moves[i]; !slices.Contains(m.failed, mv.Segment.Name) {
			m.plan = append(m.plan, *mv)
		}
	}
	if m.rounds++; len(m.plan) > 0 && m.rounds <= maxRounds {
		m.idle = time.Time{}
		return nil
	}
	if m.idle.IsZero() {
		m.idle = now
	}
	wait := p.Later > 0 && now.Sub(m.idle) < bal.timeout(m)
	switch {
	case len(m.plan) == 0 && wait:
		m.rounds--
		return nil
	case len(m.plan) > 0:
		return m.end(job, pb.JobStatus_JOB_FAILED, "the cluster is changing faster than segments can be moved")
	case len(m.failed) > 0:
		return m.end(job, pb.JobStatus_JOB_FAILED,
			fmt.Sprintf("timed out waiting for new replicas of %s: %s", plural.Count(len(m.failed), "segment"), first(m.failed)))
	case job.Kind == KindDrain && st.Held(0, job.Subject) != (state.Held{}):
		held := st.Held(0, job.Subject)
		return m.end(job, pb.JobStatus_JOB_FAILED, fmt.Sprintf("%s cannot be moved: add a server with the same tags and enough free disk space",
			plural.Count(held.Consuming+held.Sealed, "segment")))
	case p.Stuck > 0:
		return m.end(job, pb.JobStatus_JOB_FAILED,
			fmt.Sprintf("%s could not be moved because too few servers have the table's tags", plural.Count(p.Stuck, "segment")))
	}
	return m.end(job, pb.JobStatus_JOB_DONE, "")
}

func first(names []string) string {
	const show = 5
	if len(names) > show {
		return strings.Join(names[:show], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

// planOf plans the remaining moves of a job.
func (bal *Balancer) planOf(st *state.State, c *assign.Cluster, now time.Time, job *pb.Job, params *Params) (*assign.Plan, error) {
	if job.Kind == KindDrain {
		return bal.planDrain(st, c, now, job.Subject), nil
	}
	tab := st.Table(job.TableId)
	if tab == nil {
		return nil, fmt.Errorf("the table no longer exists")
	}
	w := bal.tableStateOf(tab)
	if w == nil {
		return nil, fmt.Errorf("could not read the table config")
	}
	bal.assumeOtherMoves(st, c, tab.Id)
	return c.PlanTable(w.rules, assign.Scope{Balance: true, Consuming: !params.KeepConsuming}, now.UnixMicro()), nil
}

// assumeOtherMoves counts the active and planned moves of other tables' rebalance jobs as done.
// Otherwise concurrent jobs would all fill the same server, and then all empty it again.
func (bal *Balancer) assumeOtherMoves(st *state.State, c *assign.Cluster, table uint32) {
	for id, m := range bal.movers {
		if job := st.Job(id); job.GetStatus() != pb.JobStatus_JOB_RUNNING || job.Kind != KindRebalance || job.TableId == table {
			continue
		}
		for name, mv := range m.moving {
			if seg := st.Segment(name); seg != nil && mv.to != nil {
				c.Assume(seg, mv.to)
			}
		}
		for _, mv := range m.plan {
			if lead := st.Segment(mv.Segment.Name); lead != nil {
				for _, seg := range c.Unit(bal.rulesOf(st, lead), lead).Segments() {
					c.Assume(seg, mv.To)
				}
			}
		}
	}
}

func (bal *Balancer) planDrain(st *state.State, c *assign.Cluster, now time.Time, instance string) *assign.Plan {
	all := &assign.Plan{Before: map[string]int{}, After: map[string]int{}}
	for tab := range st.Tables() {
		if st.Held(tab.Id, instance) == (state.Held{}) {
			continue
		}
		if w := bal.tableStateOf(tab); w != nil {
			all.Join(c.PlanTable(w.rules, assign.Scope{From: instance, Consuming: true}, now.UnixMicro()))
		}
	}
	return all
}

func (bal *Balancer) timeout(m *mover) time.Duration {
	if m.params.TimeoutMillis > 0 {
		return time.Duration(m.params.TimeoutMillis) * time.Millisecond
	}
	return bal.limits.Timeout
}

// abortTimedOut rolls back the moves that exceed the job's own timeout.
func (bal *Balancer) abortTimedOut(st *state.State, c *assign.Cluster, m *mover, now time.Time) []*pb.Assignment {
	if m.params.TimeoutMillis <= 0 {
		return nil
	}
	var out []*pb.Assignment
	seen := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(m.moving)) {
		seg := st.Segment(name)
		if seg == nil {
			continue
		}
		rules := bal.rulesOf(st, seg)
		key := assign.UnitKey(rules, seg)
		if since, known := bal.waiting[moveKey(rules, seg)]; known && !seen[key] && now.Sub(since) > bal.timeout(m) {
			u := c.Unit(rules, seg)
			if a := u.AbortMove(); a != nil {
				bal.markTimedOut(u.Segments())
				out = append(out, a...)
			}
		}
		seen[key] = true
	}
	return out
}

// incoming returns the number of replicas that each server is loading, and their total size. It leaves out those that
// have exceeded the timeout, because replicas that never serve would otherwise block all moves to their server.
func (bal *Balancer) incoming(st *state.State, c *assign.Cluster, now time.Time) (count map[string]int, bytes int64) {
	count = map[string]int{}
	loading := map[replica]time.Time{}
	for seg := range st.Unsettled() {
		for _, id := range c.Waiting(seg) {
			since, known := bal.loading[replica{seg.Name, id}]
			if !known {
				since = now
			}
			loading[replica{seg.Name, id}] = since
			// A move that times out is aborted instead, and its retry must count again.
			if len(seg.Leaving) > 0 || bal.limits.Timeout == 0 || now.Sub(since) <= bal.limits.Timeout {
				count[id]++
				bytes += int64(seg.Bytes)
			}
		}
	}
	bal.loading = loading
	return count, bytes
}

// start begins as many moves as the limits allow, counting the moves of all jobs.
func (bal *Balancer) start(st *state.State, c *assign.Cluster, m *mover, now time.Time) []*pb.Assignment {
	// Look this far ahead in the list of planned moves, so that one busy server does not block all
	// later moves.
	const ahead = 2000
	busy, bytes := bal.incoming(st, c, now)
	perServer, atOnce := bal.limits.Moves, bal.limits.Bytes
	if m.params.Moves > 0 {
		perServer = m.params.Moves
	}
	if m.params.Bytes > 0 {
		atOnce = m.params.Bytes
	}
	var out []*pb.Assignment
	rest := m.plan[:0]
	for i, mv := range m.plan {
		size := mv.Bytes * int64(len(mv.Added))
		full := i >= ahead || len(out) >= assignmentsPerCommand || atOnce > 0 && bytes > 0 && bytes+size > atOnce ||
			perServer > 0 && slices.ContainsFunc(mv.Added, func(id string) bool { return busy[id] >= perServer })
		if full {
			rest = append(rest, mv)
			continue
		}
		seg := st.Segment(mv.Segment.Name)
		if seg == nil || !slices.Equal(seg.Replicas, mv.Segment.Replicas) || !slices.Equal(seg.Leaving, mv.Segment.Leaving) {
			// The segment was deleted or reassigned after the move was planned. The job's next plan
			// includes the move again if it is still needed.
			continue
		}
		mv.Segment = seg
		rules := bal.rulesOf(st, seg)
		out = append(out, c.Begin(rules, &mv)...)
		for _, s := range c.Unit(rules, seg).Segments() {
			m.moving[s.Name] = activeMove{bytes: int64(s.Bytes) * int64(len(mv.Added)), added: mv.Added, to: mv.To}
		}
		bytes += size
		for _, id := range mv.Added {
			busy[id]++
		}
	}
	clear(m.plan[len(rest):])
	m.plan = rest
	return out
}

// report returns the job's progress update.
func (m *mover) report(job *pb.Job) *pb.AdvanceJob {
	const show = 10
	p := Progress{Moving: []string{}, Bytes: m.bytes, Failed: m.failed}
	for name, t := range m.moving {
		p.Moving = append(p.Moving, name)
		p.Left += t.bytes
	}
	slices.Sort(p.Moving)
	p.Moving = p.Moving[:min(show, len(p.Moving))]
	for i := range m.plan {
		p.Left += m.plan[i].Bytes * int64(len(m.plan[i].Added))
	}
	return &pb.AdvanceJob{Id: job.Id, ExpectedVersion: job.Version, Progress: encode(&p), Done: m.done,
		Total: m.done + uint64(len(m.moving)+len(m.plan))}
}

func (m *mover) end(job *pb.Job, status pb.JobStatus, why string) *pb.AdvanceJob {
	m.plan = nil
	next := m.report(job)
	next.Status, next.Error = status, why
	return next
}
