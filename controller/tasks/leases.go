package tasks

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Lease is how long a worker may go without reporting before its subtask is reassigned.
const Lease = 30 * time.Second

// LoadRetryTimeout is how long servers may keep failing to load the output of an attempt before the
// attempt is aborted. Servers retry several times within it, so a transient error aborts nothing.
const LoadRetryTimeout = 30 * time.Second

// MaxGrants bounds how often one attempt is handed to its worker. A worker gets its attempt again
// after a lost response or a restart. Without a bound, a subtask that crashes its worker, or whose
// result cannot be reported, would run forever as a single attempt.
const MaxGrants = 4

// Report is a worker's progress report on an attempt.
type Report struct {
	At          time.Time
	Note        string
	Done, Total uint64
}

// Leases tracks worker reports on the leader. It is soft state: a new leader grants every attempt a
// full lease. It is safe for concurrent use.
type Leases struct {
	mu       sync.Mutex // guards the fields below
	since    time.Time
	attempts map[uint64]*attemptState // state of each subtask attempt, by the ID of its pb.Load
	turns    map[string]time.Time     // when a worker last worked for each table owner
}

// attemptState is what the leader tracks in memory about one attempt at a subtask.
type attemptState struct {
	report Report
	grants int
	// failingSince is when servers began failing to load the attempt's output segments. It is zero
	// if no server is failing.
	failingSince time.Time
}

// Begin resets all leases when a controller becomes the leader.
func (l *Leases) Begin(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.since, l.attempts, l.turns = now, nil, nil
}

// attempt returns the state of an attempt, creating it if necessary. l.mu must be held.
func (l *Leases) attempt(load uint64) *attemptState {
	if l.attempts == nil {
		l.attempts = map[uint64]*attemptState{}
	}
	if l.attempts[load] == nil {
		l.attempts[load] = &attemptState{}
	}
	return l.attempts[load]
}

// Grant starts the lease of an attempt that is handed to its worker. It returns false if the
// attempt has been granted MaxGrants times already; the caller must then abort the attempt.
func (l *Leases) Grant(load uint64, now time.Time) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.attempt(load)
	if a.grants == MaxGrants {
		return false
	}
	a.grants++
	a.report = Report{At: now}
	return true
}

// Renew records a report, which extends the attempt's lease.
func (l *Leases) Renew(load uint64, r Report) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempt(load).report = r
}

// Last returns the last report about an attempt.
func (l *Leases) Last(load uint64) Report {
	l.mu.Lock()
	defer l.mu.Unlock()
	if a := l.attempts[load]; a != nil {
		return a.report
	}
	return Report{}
}

// ObserveLoading records whether a server currently fails to load the output of a built attempt.
// It reports whether loading has failed without interruption for longer than LoadRetryTimeout.
func (l *Leases) ObserveLoading(load uint64, failing bool, now time.Time) (timedOut bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	a := l.attempt(load)
	switch {
	case !failing:
		a.failingSince = time.Time{}
	case a.failingSince.IsZero():
		a.failingSince = now
	}
	return failing && now.Sub(a.failingSince) > LoadRetryTimeout
}

// Expired returns the job's attempts whose lease has expired. It also drops the state of the finished
// attempts of all jobs, because it is not called again for a job that has ended.
func (l *Leases) Expired(st *state.State, job *pb.Job, now time.Time) (out []*pb.Load) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.attempts, func(id uint64, a *attemptState) bool {
		// An attempt with a recent report may be newer than st.
		return st.Load(id).GetStatus() != pb.LoadStatus_LOAD_OPEN && now.Sub(a.report.At) > Lease
	})
	for load := range st.JobLoads(job.Number) {
		if load.Status != pb.LoadStatus_LOAD_OPEN {
			continue
		}
		last := time.UnixMicro(load.CreatedMicros)
		for _, t := range []time.Time{l.since, l.attempt(load.Id).report.At} {
			if t.After(last) {
				last = t
			}
		}
		if !load.Built && now.Sub(last) > Lease {
			out = append(out, load)
		}
	}
	return out
}

// Next returns candidate commands that assign subtasks to a worker, in priority order. They include
// attempts that the worker owns but is not running, for example after a lost response.
// Table owners take turns: the one for whom no worker has worked for longest comes first.
func (l *Leases) Next(st *state.State, r *pb.LeaseSubtasksRequest, now time.Time) (begin []*pb.BeginSwap) {
	var urgent, others []*pb.BeginSwap
	for job := range st.Jobs() {
		t := ByName(job.Kind)
		if t == nil || job.Status != pb.JobStatus_JOB_RUNNING || !slices.Contains(r.Kinds, job.Kind) {
			continue
		}
		plan, err := PlanOf(job)
		if err != nil {
			continue // the error is reported when the leader next updates the job's progress
		}
		for i, s := range SubtaskStates(st, job, plan) {
			forgotten := s.Status == Running && s.Worker == r.InstanceId && !slices.Contains(r.Running, s.Load)
			if !forgotten && !s.ready(now) || !inputsValid(st, &plan.Subtasks[i]) {
				// Skip subtasks that are not due or whose inputs have changed. An open attempt with
				// changed inputs ends when its lease expires.
				continue
			}
			cmd := plan.Subtasks[i].begin(job, i, r.InstanceId)
			if forgotten || t.Urgent && !rewriteTakesTurns(st, job, now) {
				urgent = append(urgent, cmd)
			} else {
				others = append(others, cmd)
			}
		}
	}
	turns := map[uint32]time.Time{}
	for _, b := range others {
		if _, ok := turns[b.TableId]; !ok {
			turns[b.TableId] = l.lastTurn(st.Owner(b.TableId))
		}
	}
	slices.SortStableFunc(others, func(a, b *pb.BeginSwap) int { return turns[a.TableId].Compare(turns[b.TableId]) })
	return append(urgent, others...)
}

// rewriteTakesTurns reports whether job is a rewrite that gets no priority. Any owner can start rewrites, so they run
// first only while writers wait for them, or on the tables of administrators.
func rewriteTakesTurns(st *state.State, job *pb.Job, now time.Time) bool {
	return job.Kind == schema.TaskRewrite && st.Owner(job.TableId) != "" && st.Table(job.TableId).GetRewrite().GetBlockedUntilMicros() < now.UnixMicro()
}

// MaxTurn limits an attempt while another table owner waits. Servers give a reindex as much time.
const MaxTurn = 30 * time.Minute

// RecordTurn notes that a worker is working for a table owner.
func (l *Leases) RecordTurn(owner string, now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.turns == nil {
		l.turns = map[string]time.Time{}
	}
	maps.DeleteFunc(l.turns, func(_ string, at time.Time) bool { return now.Sub(at) > 24*time.Hour })
	l.turns[owner] = now
}

func (l *Leases) lastTurn(owner string) time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.turns[owner]
}

// MustYield reports whether a running attempt has exceeded MaxTurn while another owner waits for a worker. That owner
// then counts as served for a minute, so that only one attempt yields to it. The tables of administrators are exempt,
// and so are purges and erasures, which need a privilege, and the rewrites that an administrator has started.
func (l *Leases) MustYield(st *state.State, load *pb.Load, now time.Time) bool {
	job, owner := st.JobByNumber(load.Job), st.Owner(load.TableId)
	kind := job.GetKind()
	exempt := kind == schema.TaskPurge || kind == schema.TaskErase || kind == schema.TaskRewrite && st.User(job.Owner).GetAdmin()
	if exempt || owner == "" || now.Sub(time.UnixMicro(load.CreatedMicros)) < MaxTurn {
		return false
	}
	since := now.Add(-time.Minute) // an idle worker would have taken a subtask that was ready then
	return slices.ContainsFunc(l.Next(st, &pb.LeaseSubtasksRequest{Kinds: Names()}, since), func(b *pb.BeginSwap) bool {
		other := st.Owner(b.TableId)
		waits := b.TableId != 0 && other != owner && l.lastTurn(other).Before(since) && st.JobByNumber(b.Job).CreatedMicros < since.UnixMicro()
		if waits {
			l.RecordTurn(other, now.Add(-time.Second)) // still ahead of the owner who yields
		}
		return waits
	})
}

func (s *Subtask) begin(job *pb.Job, number int, worker string) *pb.BeginSwap {
	b := &pb.BeginSwap{Job: job.Number, Subtask: uint32(number), Worker: worker, TableId: s.Table, Replaces: s.Replaces, Reads: s.Reads}
	for _, m := range s.Watermarks {
		b.Watermarks = append(b.Watermarks, &pb.TaskWatermark{TableId: m.Table, Type: m.Type, Value: m.Value})
	}
	return b
}
