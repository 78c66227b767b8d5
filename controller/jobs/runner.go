package jobs

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
)

// JobsService starts, steps and cancels jobs.
// Set its exported fields before use; options are documented in controller.Config.
type JobsService struct {
	Cluster *proposer.ClusterService

	Log *slog.Logger

	jobs jobSteps
}

// jobStep advances a running job and returns the progress or outcome to record, or nil if nothing
// changed. The leader calls it every JobPeriod.
//
// A step must not block for long, and must derive the job's position from the state alone, because
// the previous leader may have died during a step. An error is logged and the step retried; a job
// that cannot succeed returns the status FAILED.
type jobStep func(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error)

// jobSteps holds the steps by job kind. Jobs without a step are advanced by their workers.
type jobSteps struct {
	mu    sync.Mutex // guards steps
	steps map[string]jobStep
}

func (s *jobSteps) put(kind string, step jobStep) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.steps == nil {
		s.steps = map[string]jobStep{}
	}
	s.steps[kind] = step
}

func (s *jobSteps) get(kind string) jobStep {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.steps[kind]
}

// RunJobs runs one step of every running job.
func (r *JobsService) RunJobs(ctx context.Context) error {
	st := r.Cluster.State()
	var errs []error
	for job := range st.Jobs() {
		step := r.jobs.get(job.Kind)
		if job.Status != pb.JobStatus_JOB_RUNNING || step == nil {
			continue
		}
		if err := r.RunJob(ctx, st, job, step); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (r *JobsService) RunJob(ctx context.Context, st *state.State, job *pb.Job, step jobStep) error {
	next, err := step(ctx, st, job)
	if err != nil || next == nil {
		return err
	}
	_, err = r.advanceJob(ctx, job, next)
	if errors.Is(err, api.ErrConflict) {
		return nil // it was paused or cancelled meanwhile
	}
	if err == nil && next.Status != pb.JobStatus_JOB_STATUS_UNSPECIFIED && next.Status != pb.JobStatus_JOB_RUNNING {
		r.Log.Info("job ended", "job", job.Id, "subject", job.Subject, "status", state.JobStatusName(next.Status), "err", next.Error)
	}
	return err
}

// BeginJob starts a job. It returns api.ErrConflict if another job holds one of its locks.
func (r *JobsService) BeginJob(ctx context.Context, job *pb.Job) (*pb.Job, error) {
	out, err := r.jobCommand(ctx, &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: job}}})
	if err == nil {
		r.Log.Info("job started", "job", out.Id, "subject", out.Subject, "owner", out.Owner)
	}
	return out, err
}

// advanceJob records progress, provided that the job's version is unchanged.
func (r *JobsService) advanceJob(ctx context.Context, job *pb.Job, next *pb.AdvanceJob) (*pb.Job, error) {
	next.Id, next.ExpectedVersion = job.Id, job.Version
	return r.jobCommand(ctx, &pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: next}})
}

// SteerJob pauses, resumes or cancels a job.
func (r *JobsService) SteerJob(ctx context.Context, id string, to pb.JobStatus, reason string) (*pb.Job, error) {
	return r.jobCommand(ctx, &pb.Command{Body: &pb.Command_SteerJob{SteerJob: &pb.SteerJob{Id: id, Status: to, Reason: reason}}})
}

func (r *JobsService) jobCommand(ctx context.Context, cmd *pb.Command) (*pb.Job, error) {
	cmd.Key = proposer.NewKey()
	res, err := r.Cluster.Propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	job := &pb.Job{}
	return job, proto.Unmarshal(res.Result, job)
}

// JobPeriod is the interval between two steps of a job.
const JobPeriod = time.Second

// RegisterStep sets the step that advances jobs of a kind.
func (r *JobsService) RegisterStep(kind string, step jobStep) { r.jobs.put(kind, step) }

// SteerTasks pauses, resumes or cancels the open jobs in a list.
func (r *JobsService) SteerTasks(ctx context.Context, jobs []*pb.Job, to pb.JobStatus, reason string) error {
	for _, job := range jobs {
		if !state.JobOpen(job) || job.Status == to {
			continue
		}
		if _, err := r.SteerJob(ctx, job.Id, to, reason); err != nil && !errors.Is(err, api.ErrConflict) { // it ended meanwhile
			return err
		}
	}
	return nil
}
