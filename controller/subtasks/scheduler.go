// Package subtasks executes the background tasks that package tasks plans. It leases their subtasks
// to minions (worker nodes), retries failed attempts, and swaps in the resulting segments. The
// protocol calls a subtask a unit, and the cluster state records each attempt as a pb.Load.
package subtasks

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/gc"
	"github.com/alluviumdb/alluvium/controller/jobs"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Config holds the dependencies of Scheduler. Options are documented in controller.Config.
type Config struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker
	Jobs     *jobs.Runner
	Loads    *loads.Manager
	GC       *gc.Collector

	Log              *slog.Logger
	Attempts         *prometheus.CounterVec // counts subtask attempts, by task type and result
	ReplacedSegments *prometheus.CounterVec // counts segments that tasks replaced, by task type
	Lease            time.Duration
	TasksPeriod      time.Duration
	Now              func() time.Time
}

// Scheduler starts background tasks and leases their subtasks to minions.
// It is safe for concurrent use.
type Scheduler struct {
	Config
	// Leases and Planner exist only in the leader's memory and are not replicated.
	Leases  tasks.Leases
	Planner *tasks.Planner
}

// New returns a Scheduler for cfg. It starts no goroutines.
func New(cfg Config) *Scheduler {
	return &Scheduler{Config: cfg, Planner: tasks.NewPlanner()}
}

// LeaseSubtasks leases subtasks to a minion. A follower forwards the call.
func (s *Scheduler) LeaseSubtasks(ctx context.Context, r *pb.LeaseSubtasksRequest) (*pb.LeaseSubtasksResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if !s.Cluster.IsLeader() {
		leader, err := s.Cluster.LeaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.LeaseSubtasks(proposer.Forwarded(ctx), r)
		return res, api.FromStatus(err)
	}
	out := &pb.LeaseSubtasksResponse{}
	if !s.Cluster.Synced() || s.Liveness.Leases.SinceHeartbeat(r.InstanceId) > s.Lease {
		return out, nil
	}
	for _, begin := range s.Leases.Next(s.Cluster.State(), r, s.Now()) {
		if len(out.Attempts) >= int(r.Free) {
			break
		}
		unit, err := s.grantSubtask(ctx, begin)
		if err != nil && len(out.Attempts) > 0 {
			// Return the subtasks leased so far instead of the error. Otherwise the worker would
			// never receive them, but they would still count toward their delivery limit
			// (tasks.MaxGrants).
			break
		}
		if err != nil {
			return nil, err
		}
		if unit != nil {
			out.Attempts = append(out.Attempts, unit)
		}
	}
	return out, nil
}

// grantSubtask begins or resumes an attempt at a subtask and starts its lease. It returns nil
// without an error if the subtask is not available.
func (s *Scheduler) grantSubtask(ctx context.Context, begin *pb.BeginSwap) (*pb.SubtaskAttempt, error) {
	l, err := s.Cluster.ProposeLoad(ctx, &pb.Command{Body: &pb.Command_BeginSwap{BeginSwap: begin}})
	if isRejection(err) {
		// Another worker has the subtask, or its segments or table were deleted.
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	unit, err := s.attemptOf(s.Cluster.State(), l)
	if errors.Is(err, api.ErrConflict) {
		return nil, nil // skip the subtask; the attempt just begun is aborted when its lease expires
	}
	if err != nil {
		return nil, err
	}
	if !s.Leases.Grant(l.Id, s.Now()) {
		reason := fmt.Sprintf("worker %s started the subtask %d times without reporting a result", l.Worker, tasks.MaxGrants)
		return nil, s.failAttempt(ctx, l, reason)
	}
	return unit, nil
}

// isRejection reports whether the state machine rejected a command. Unlike a timeout or a change of
// leader, a rejection is not cured by proposing the command again.
func isRejection(err error) bool {
	var rejected *api.Error
	return errors.As(err, &rejected) && rejected.Code < http.StatusInternalServerError
}

// failAttempt aborts an attempt at a subtask. The subtask is retried after a backoff, until it has
// had tasks.MaxAttempts attempts.
func (s *Scheduler) failAttempt(ctx context.Context, l *pb.Load, reason string) error {
	st := s.Cluster.State()
	s.Attempts.WithLabelValues(st.JobByNumber(l.Job).GetKind(), "failed").Inc()
	s.Log.Warn("subtask attempt failed", "task", st.JobByNumber(l.Job).GetId(), "subtask", l.Subtask, "worker", l.Worker, "err", reason)
	_, err := s.Loads.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: reason})
	return err
}

// attemptOf builds the description of a subtask attempt that is sent to the worker.
func (s *Scheduler) attemptOf(st *state.State, l *pb.Load) (*pb.SubtaskAttempt, error) {
	job := st.JobByNumber(l.Job)
	plan, err := tasks.PlanOf(job)
	if err != nil {
		return nil, err
	}
	if int(l.Subtask) >= len(plan.Subtasks) {
		return nil, fmt.Errorf("task %s has no subtask %d", job.GetId(), l.Subtask)
	}
	of := &plan.Subtasks[l.Subtask]
	a := &pb.SubtaskAttempt{
		Load: l.Id, Job: job.Id, Kind: job.Kind, Number: l.Subtask, Settings: of.Settings, LeaseMillis: tasks.Lease.Milliseconds(),
	}
	if tab := st.Table(l.TableId); tab != nil {
		a.Table, a.Prefix = clusterstate.WithoutSecrets(tab), loads.KeyPrefix(tab.Name, l.Id)
	}
	if tab := st.Table(of.Source); tab != nil {
		a.Source = clusterstate.WithoutSecrets(tab)
	}
	a.Replaces, a.Reads = segmentsNamed(st, l.Replaces), segmentsNamed(st, l.Reads)
	if len(a.Replaces) < len(l.Replaces) || len(a.Reads) < len(l.Reads) {
		return nil, apierr.Conflict("cannot run subtask %d of task %s: an input segment no longer exists", l.Subtask, job.Id)
	}
	return a, nil
}

// segmentsNamed returns the named segments that exist.
func segmentsNamed(st *state.State, names []string) (out []*pb.Segment) {
	for _, name := range names {
		if seg := st.Segment(name); seg != nil {
			out = append(out, seg)
		}
	}
	return out
}

// ReportSubtask records a subtask's progress or result and renews its lease. A follower forwards
// the call.
func (s *Scheduler) ReportSubtask(ctx context.Context, r *pb.ReportSubtaskRequest) (*pb.ReportSubtaskResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if !s.Cluster.IsLeader() {
		leader, err := s.Cluster.LeaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.ReportSubtask(proposer.Forwarded(ctx), r)
		return res, api.FromStatus(err)
	}
	l := s.Cluster.State().Load(r.Load)
	// The attempt may be too recent to be in the local state.
	if l == nil {
		if err := s.Cluster.CatchUp(ctx); err != nil {
			return nil, err
		}
		l = s.Cluster.State().Load(r.Load)
	}
	if l.GetStatus() != pb.LoadStatus_LOAD_OPEN || l.Worker != r.InstanceId || !state.JobOpen(s.Cluster.State().JobByNumber(l.Job)) {
		return &pb.ReportSubtaskResponse{Lost: true}, nil
	}
	s.Leases.Renew(l.Id, tasks.Report{At: s.Now(), Note: r.Note, Done: r.Done, Total: r.Total})
	s.Leases.RecordTurn(s.Cluster.State().Owner(l.TableId), s.Now())
	return s.handleReport(ctx, l, r)
}

func (s *Scheduler) handleReport(ctx context.Context, l *pb.Load, r *pb.ReportSubtaskRequest) (*pb.ReportSubtaskResponse, error) {
	var err error
	switch r.Status {
	case pb.SubtaskStatus_SUBTASK_RUNNING:
		if !l.Built && s.Leases.MustYield(s.Cluster.State(), l, s.Now()) {
			reason := fmt.Sprintf("the subtask exceeded %v while another table owner was waiting; use smaller segments, cheaper indexes or more minions", tasks.MaxTurn)
			return &pb.ReportSubtaskResponse{Lost: true}, s.failAttempt(ctx, l, reason)
		}
	case pb.SubtaskStatus_SUBTASK_BUILT:
		if len(r.Segments) > 0 && tasks.EncryptionChanged(s.Cluster.State(), l) {
			_, err = s.Loads.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: "the table's encryption key changed while the subtask was running"})
			return &pb.ReportSubtaskResponse{Lost: true}, err
		}
		_, err = s.Cluster.ProposeLoad(ctx, &pb.Command{Body: &pb.Command_StageSwap{StageSwap: &pb.StageSwap{
			Load: l.Id, Segments: r.Segments, Unchanged: r.Unchanged, Result: r.Result}}})
		if isRejection(err) {
			return &pb.ReportSubtaskResponse{Lost: true}, s.failAttempt(ctx, l, err.Error())
		}
	case pb.SubtaskStatus_SUBTASK_FAILED:
		err = s.failAttempt(ctx, l, r.Note)
	}
	if err != nil {
		return nil, err
	}
	return &pb.ReportSubtaskResponse{Orphans: s.GC.Orphans(s.Cluster.State(), r.Objects)}, nil
}

// Step is the jobs.StepFunc for background tasks. It fails the subtask attempts whose lease has
// expired, and commits the attempts whose output segments the servers have loaded.
func (s *Scheduler) Step(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	plan, err := tasks.PlanOf(job)
	if err != nil {
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: err.Error()}, nil
	}
	for _, l := range s.Leases.Expired(st, job, s.Now()) {
		reason := fmt.Sprintf("worker %s has sent no heartbeat for %v", l.Worker, tasks.Lease)
		if err := s.failAttempt(ctx, l, reason); err != nil {
			return nil, err
		}
	}
	if job.Kind == schema.TaskRewrite {
		return s.stepRewrite(ctx, st, job, plan)
	}
	for l := range st.JobLoads(job.Number) {
		if l.Status == pb.LoadStatus_LOAD_OPEN && l.Built {
			if err := s.swap(ctx, st, job, l); err != nil {
				return nil, err
			}
		}
	}
	return tasks.Step(s.Cluster.State(), job, plan), nil
}

// swap commits a subtask attempt once servers have loaded its output, or aborts it after a
// conflicting change.
//
// Once the output is built, the attempt no longer has a lease that could expire. swap must
// therefore abort every attempt that cannot succeed, whether because servers keep failing to load
// the output or because the commit is rejected.
func (s *Scheduler) swap(ctx context.Context, st *state.State, job *pb.Job, l *pb.Load) error {
	if len(s.Loads.Unloaded(ctx, st, l)) > 0 {
		failure := s.Loads.Failure(ctx, st, l)
		if s.Leases.ObserveLoading(l.Id, failure != "", s.Now()) {
			return s.failAttempt(ctx, l, failure)
		}
		return nil
	}
	done, err := s.Cluster.ProposeLoad(ctx, &pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: l.Id, Segments: l.Segments}}})
	if errors.Is(err, api.ErrConflict) {
		if s.Cluster.State().JobByNumber(job.Number).GetStatus() != pb.JobStatus_JOB_RUNNING {
			// The task is paused, or it has ended and AbortAbandoned will abort the attempt.
			return nil
		}
		_, err = s.Loads.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: err.Error()})
		return err
	}
	if isRejection(err) {
		return s.failAttempt(ctx, l, err.Error())
	}
	if err == nil {
		s.Attempts.WithLabelValues(job.Kind, "done").Inc()
		s.ReplacedSegments.WithLabelValues(job.Kind).Add(float64(done.Replaced))
		s.Log.Info("task replaced segments", "task", job.Id, "subtask", l.Subtask, "replaced", done.Replaced, "segments", done.Segments, "rows", done.Rows)
	}
	return err
}

// AbortAbandoned aborts the open attempts of cancelled or finished tasks.
func (s *Scheduler) AbortAbandoned(ctx context.Context) error {
	st := s.Cluster.State()
	for l := range st.Loads() {
		if l.Mode != pb.LoadMode_LOAD_SWAP || l.Status != pb.LoadStatus_LOAD_OPEN || state.JobOpen(st.JobByNumber(l.Job)) {
			continue
		}
		if _, err := s.Loads.Abort(ctx, &pb.AbortLoad{Load: l.Id, Reason: "its task has finished"}); err != nil {
			return err
		}
	}
	return nil
}

// Run starts tasks as they become due, until ctx is done. It runs on the leader.
func (s *Scheduler) Run(ctx context.Context) {
	for s.Cluster.Sleep(ctx, s.TasksPeriod) {
		st := s.Cluster.State()
		if !s.hasMinion(ctx, st) {
			// Without a minion, new jobs would lock their tables but make no progress.
			continue
		}
		if err := s.GC.SealExpiredHistory(ctx, st); err != nil && ctx.Err() == nil {
			s.Log.Warn("could not seal segments with expired history", "err", err)
		}
		for _, job := range s.Planner.Due(st, s.Now()) {
			if _, err := s.Jobs.Begin(ctx, job); err != nil && !errors.Is(err, api.ErrConflict) && ctx.Err() == nil {
				s.Log.Warn("could not start task", "task", job.Kind, "subject", job.Subject, "err", err)
			}
		}
		s.Planner.Prune(st)
	}
}

// hasMinion reports whether any minion is alive.
func (s *Scheduler) hasMinion(ctx context.Context, st *state.State) bool {
	observed := s.Liveness.Observe(ctx)
	for in := range st.Instances() {
		if in.Role == pb.Role_ROLE_MINION && observed[in.Id].Alive {
			return true
		}
	}
	return false
}
