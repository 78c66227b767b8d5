package controller

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
)

// LeaseUnits leases subtasks to a minion. A follower forwards the call.
func (s *subtasksService) LeaseUnits(ctx context.Context, r *pb.LeaseUnitsRequest) (*pb.LeaseUnitsResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if !s.Cluster.leads() {
		leader, err := s.Cluster.leaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.LeaseUnits(forwarded(ctx), r)
		return res, api.FromStatus(err)
	}
	out := &pb.LeaseUnitsResponse{}
	if !s.Cluster.synced() || s.Liveness.leases.silent(r.InstanceId) > s.Lease {
		return out, nil
	}
	for _, begin := range tasks.Next(s.Cluster.State(), r, s.Now()) {
		if len(out.Units) >= int(r.Free) {
			break
		}
		unit, err := s.grantSubtask(ctx, begin)
		if err != nil && len(out.Units) > 0 {
			break // the grants so far count against their attempts, so the worker must receive them
		}
		if err != nil {
			return nil, err
		}
		if unit != nil {
			out.Units = append(out.Units, unit)
		}
	}
	return out, nil
}

// grantSubtask begins or resumes an attempt at a subtask and starts its lease. It returns nil
// without an error if the subtask is not available.
func (s *subtasksService) grantSubtask(ctx context.Context, begin *pb.BeginSwap) (*pb.TaskUnit, error) {
	l, err := s.Cluster.proposeLoad(ctx, &pb.Command{Body: &pb.Command_BeginSwap{BeginSwap: begin}})
	if isRejection(err) {
		return nil, nil // another worker has it, or its segments or table were deleted
	}
	if err != nil {
		return nil, err
	}
	unit, err := s.unitOf(s.Cluster.State(), l)
	if errors.Is(err, api.ErrConflict) {
		return nil, nil // the attempt is aborted when its lease expires
	}
	if err != nil {
		return nil, err
	}
	if !s.units.Grant(l.Id, s.Now()) {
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

// failAttempt aborts an attempt at a subtask. The subtask is retried after a backoff, at most
// tasks.MaxAttempts times.
func (s *subtasksService) failAttempt(ctx context.Context, l *pb.Load, reason string) error {
	st := s.Cluster.State()
	s.Attempts.WithLabelValues(st.JobNumbered(l.Job).GetKind(), "failed").Inc()
	s.Log.Warn("subtask attempt failed", "task", st.JobNumbered(l.Job).GetId(), "subtask", l.Unit, "worker", l.Worker, "err", reason)
	_, err := s.Loads.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: reason})
	return err
}

// unitOf describes an attempt to its worker.
func (s *subtasksService) unitOf(st *state.State, l *pb.Load) (*pb.TaskUnit, error) {
	job := st.JobNumbered(l.Job)
	plan, err := tasks.PlanOf(job)
	if err != nil {
		return nil, err
	}
	if int(l.Unit) >= len(plan.Units) {
		return nil, fmt.Errorf("task %s has no subtask %d", job.GetId(), l.Unit)
	}
	of := &plan.Units[l.Unit]
	u := &pb.TaskUnit{
		Load: l.Id, Job: job.Id, Kind: job.Kind, Number: l.Unit, Settings: of.Settings, LeaseMillis: tasks.Lease.Milliseconds(),
	}
	if tab := st.Table(l.TableId); tab != nil {
		u.Table, u.Prefix = api.WithoutSecrets(tab), loadPrefix(tab.Name, l.Id)
	}
	if tab := st.Table(of.Source); tab != nil {
		u.Source = api.WithoutSecrets(tab)
	}
	u.Replaces, u.Reads = segmentsNamed(st, l.Replaces), segmentsNamed(st, l.Reads)
	if len(u.Replaces) < len(l.Replaces) || len(u.Reads) < len(l.Reads) {
		return nil, conflict("a segment of subtask %d of %s no longer exists", l.Unit, job.Id)
	}
	return u, nil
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

// ReportUnit records a subtask's progress or result and renews its lease. A follower forwards the
// call.
func (s *subtasksService) ReportUnit(ctx context.Context, r *pb.ReportUnitRequest) (*pb.ReportUnitResponse, error) {
	if err := api.CheckVersion(r.GetProtocolVersion()); err != nil {
		return nil, err
	}
	if !s.Cluster.leads() {
		leader, err := s.Cluster.leaderClient()
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		res, err := leader.ReportUnit(forwarded(ctx), r)
		return res, api.FromStatus(err)
	}
	l := s.Cluster.State().Load(r.Load)
	if l == nil { // it may have begun a moment ago
		if err := s.Cluster.catchUp(ctx); err != nil {
			return nil, err
		}
		l = s.Cluster.State().Load(r.Load)
	}
	if l.GetStatus() != pb.LoadStatus_LOAD_OPEN || l.Worker != r.InstanceId || !state.JobOpen(s.Cluster.State().JobNumbered(l.Job)) {
		return &pb.ReportUnitResponse{Lost: true}, nil
	}
	s.units.Heard(l.Id, tasks.Report{At: s.Now(), Note: r.Note, Done: r.Done, Total: r.Total})
	return s.reported(ctx, l, r)
}

func (s *subtasksService) reported(ctx context.Context, l *pb.Load, r *pb.ReportUnitRequest) (*pb.ReportUnitResponse, error) {
	var err error
	switch r.Status {
	case pb.UnitStatus_UNIT_BUILT:
		if len(r.Segments) > 0 && tasks.EncryptionChanged(s.Cluster.State(), l) {
			_, err = s.Loads.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: "the table's encryption key changed while the subtask was running"})
			return &pb.ReportUnitResponse{Lost: true}, err
		}
		_, err = s.Cluster.proposeLoad(ctx, &pb.Command{Body: &pb.Command_StageSwap{StageSwap: &pb.StageSwap{
			Load: l.Id, Segments: r.Segments, Unchanged: r.Unchanged, Result: r.Result}}})
		if isRejection(err) {
			return &pb.ReportUnitResponse{Lost: true}, s.failAttempt(ctx, l, err.Error())
		}
	case pb.UnitStatus_UNIT_FAILED:
		err = s.failAttempt(ctx, l, r.Note)
	}
	if err != nil {
		return nil, err
	}
	return &pb.ReportUnitResponse{Orphans: s.GC.orphans(s.Cluster.State(), r.Objects)}, nil
}

// placeSwapped chooses the servers of the segments that a task made.
func (mgr *placementService) placeSwapped(st *state.State, s *pb.StageSwap) {
	l := st.Load(s.GetLoad())
	tab := st.Table(l.GetTableId())
	if tab == nil || len(s.Segments) == 0 || len(s.Segments[0].Replicas) > 0 {
		return
	}
	var staged []*pb.Segment
	for _, seg := range s.Segments {
		staged = append(staged, asStaged(seg))
	}
	for i, replicas := range mgr.serversFor(st, tab, staged) {
		s.Segments[i].Replicas = replicas
	}
}

// taskStep is the job step of tasks. It fails attempts whose lease has expired, and commits
// attempts whose output servers have loaded.
func (s *subtasksService) taskStep(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	plan, err := tasks.PlanOf(job)
	if err != nil {
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: err.Error()}, nil
	}
	for _, l := range s.units.Expired(st, job, s.Now()) {
		reason := fmt.Sprintf("worker %s has sent no heartbeat for %v", l.Worker, tasks.Lease)
		if err := s.failAttempt(ctx, l, reason); err != nil {
			return nil, err
		}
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

// swap commits an attempt once servers have loaded its output, or aborts it after a conflicting
// change.
//
// A built attempt has no lease, so swap must end every attempt that cannot succeed: one whose
// output the servers keep failing to load, and one whose commit is rejected.
func (s *subtasksService) swap(ctx context.Context, st *state.State, job *pb.Job, l *pb.Load) error {
	observed := s.Liveness.observed(ctx)
	if len(unloaded(st, l, observed)) > 0 {
		failure := loadFailure(st, l, observed)
		if s.units.ObserveLoading(l.Id, failure != "", s.Now()) {
			return s.failAttempt(ctx, l, failure)
		}
		return nil
	}
	done, err := s.Cluster.proposeLoad(ctx, &pb.Command{Body: &pb.Command_CommitLoad{CommitLoad: &pb.CommitLoad{Load: l.Id, Segments: l.Segments}}})
	if errors.Is(err, api.ErrConflict) {
		if s.Cluster.State().JobNumbered(job.Number).GetStatus() != pb.JobStatus_JOB_RUNNING {
			return nil // paused, or endSwaps will abort it
		}
		_, err = s.Loads.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: err.Error()})
		return err
	}
	if isRejection(err) {
		return s.failAttempt(ctx, l, err.Error())
	}
	if err == nil {
		s.Attempts.WithLabelValues(job.Kind, "done").Inc()
		s.ReplacedSegments.WithLabelValues(job.Kind).Add(float64(done.Replaced))
		s.Log.Info("task replaced segments", "task", job.Id, "subtask", l.Unit, "replaced", done.Replaced, "segments", done.Segments, "rows", done.Rows)
	}
	return err
}

// loadFailure describes an error that a live replica reports for a staged segment of a load. It
// returns "" if there is none.
func loadFailure(st *state.State, l *pb.Load, observed map[string]observation) string {
	reports := stagedReports(st, l, observed)
	for seg := range st.LoadSegments(l) {
		for _, id := range seg.Replicas {
			if r := reports[id][seg.Name]; r.GetState() != "ONLINE" && r.GetError() != "" {
				return fmt.Sprintf("%s cannot load segment %s: %s", id, seg.Name, r.Error)
			}
		}
	}
	return ""
}

// endSwaps aborts the open attempts of cancelled or finished tasks.
func (s *subtasksService) endSwaps(ctx context.Context) error {
	st := s.Cluster.State()
	for l := range st.Loads() {
		if l.Mode != pb.LoadMode_LOAD_SWAP || l.Status != pb.LoadStatus_LOAD_OPEN || state.JobOpen(st.JobNumbered(l.Job)) {
			continue
		}
		if _, err := s.Loads.abortLoad(ctx, &pb.AbortLoad{Load: l.Id, Reason: "its task has finished"}); err != nil {
			return err
		}
	}
	return nil
}

// LeaseUnits implements pb.ControllerServer.
func (g *grpcService) LeaseUnits(ctx context.Context, r *pb.LeaseUnitsRequest) (*pb.LeaseUnitsResponse, error) {
	if wasForwarded(ctx) && !g.c.cluster.leads() {
		return nil, api.ToStatus(errNotLeader())
	}
	res, err := g.c.LeaseUnits(ctx, r)
	return res, api.ToStatus(err)
}

// ReportUnit implements pb.ControllerServer.
func (g *grpcService) ReportUnit(ctx context.Context, r *pb.ReportUnitRequest) (*pb.ReportUnitResponse, error) {
	if wasForwarded(ctx) && !g.c.cluster.leads() {
		return nil, api.ToStatus(errNotLeader())
	}
	res, err := g.c.ReportUnit(ctx, r)
	return res, api.ToStatus(err)
}

// tasksPeriod is the default of Config.TasksPeriod.
const tasksPeriod = 20 * time.Second

// keepTasks starts tasks as they become due, until ctx is done. It runs on the leader.
func (s *subtasksService) keepTasks(ctx context.Context) {
	for s.Cluster.sleep(ctx, s.TasksPeriod) {
		st := s.Cluster.State()
		if !s.hasMinion(ctx, st) {
			continue // jobs would lock tables without making progress
		}
		if err := s.GC.endForgotten(ctx, st); err != nil && ctx.Err() == nil {
			s.Log.Warn("could not seal segments with expired history", "err", err)
		}
		for _, job := range s.planner.Due(st, s.Now()) {
			if _, err := s.Jobs.beginJob(ctx, job); err != nil && !errors.Is(err, api.ErrConflict) && ctx.Err() == nil {
				s.Log.Warn("could not start task", "task", job.Kind, "subject", job.Subject, "err", err)
			}
		}
		s.planner.Forget(st)
	}
}

// hasMinion reports whether any minion is alive.
func (s *subtasksService) hasMinion(ctx context.Context, st *state.State) bool {
	observed := s.Liveness.observed(ctx)
	for in := range st.Instances() {
		if in.Role == pb.Role_ROLE_MINION && observed[in.Id].alive {
			return true
		}
	}
	return false
}
