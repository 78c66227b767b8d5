// Package jobs runs long-lived jobs, such as rebalances and purges. A job is stored in the cluster
// state and advanced by a registered step function, so it survives leader changes.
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
	"github.com/alluviumdb/alluvium/internal/safego"
)

// Runner starts, steps and cancels jobs.
// Set its exported fields before use; options are documented in controller.Config.
type Runner struct {
	Cluster *proposer.Proposer

	Log *slog.Logger

	steps registry
}

// StepFunc advances a running job and returns the progress or outcome to record, or nil if nothing
// changed. The leader calls it every Period.
//
// A step must not block for long. It must derive the job's progress from the cluster state alone,
// because the previous leader may have died during a step. If a step returns an error, the error is
// logged and the step is retried; a job that cannot succeed returns the status FAILED instead.
type StepFunc func(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error)

// registry maps job kinds to their step functions. Jobs of other kinds are advanced by the workers
// that run them.
type registry struct {
	mu    sync.Mutex // guards steps
	steps map[string]StepFunc
}

func (r *registry) put(kind string, step StepFunc) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.steps == nil {
		r.steps = map[string]StepFunc{}
	}
	r.steps[kind] = step
}

func (r *registry) get(kind string) StepFunc {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.steps[kind]
}

// StepAll runs one step of every running job. Each step gets the current state, because the previous one
// may have changed it, or waited seconds for the deep store.
func (r *Runner) StepAll(ctx context.Context) error {
	var errs []error
	for listed := range r.Cluster.State().Jobs() {
		step := r.steps.get(listed.Kind)
		if listed.Status != pb.JobStatus_JOB_RUNNING || step == nil {
			continue
		}
		st := r.Cluster.State()
		job := st.Job(listed.Id)
		if job.GetStatus() != pb.JobStatus_JOB_RUNNING {
			continue
		}
		if err := r.Step(ctx, st, job, step); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// Step runs one step of a job and records the result, unless the job has changed meanwhile.
func (r *Runner) Step(ctx context.Context, st *state.State, job *pb.Job, step StepFunc) error {
	var next *pb.AdvanceJob
	err := safego.Call(func() (err error) { // each new leader would meet the same panic
		next, err = step(ctx, st, job)
		return err
	})
	if err != nil || next == nil {
		return err
	}
	_, err = r.advance(ctx, job, next)
	if errors.Is(err, api.ErrConflict) {
		return nil // the job was paused or cancelled during the step
	}
	if err == nil && next.Status != pb.JobStatus_JOB_STATUS_UNSPECIFIED && next.Status != pb.JobStatus_JOB_RUNNING {
		r.Log.Info("job ended", "job", job.Id, "subject", job.Subject, "status", state.JobStatusName(next.Status), "err", next.Error)
	}
	return err
}

// Begin starts a job. It returns api.ErrConflict if another job holds one of its locks.
func (r *Runner) Begin(ctx context.Context, job *pb.Job) (*pb.Job, error) {
	out, err := r.jobCommand(ctx, &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: job}}})
	if err == nil {
		r.Log.Info("job started", "job", out.Id, "subject", out.Subject, "owner", out.Owner)
	}
	return out, err
}

// advance records progress, provided that the job's version is unchanged.
func (r *Runner) advance(ctx context.Context, job *pb.Job, next *pb.AdvanceJob) (*pb.Job, error) {
	next.Id, next.ExpectedVersion = job.Id, job.Version
	return r.jobCommand(ctx, &pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: next}})
}

// SetStatus pauses, resumes or cancels a job.
func (r *Runner) SetStatus(ctx context.Context, id string, to pb.JobStatus, reason string) (*pb.Job, error) {
	return r.jobCommand(ctx, &pb.Command{Body: &pb.Command_SetJobStatus{SetJobStatus: &pb.SetJobStatus{Id: id, Status: to, Reason: reason}}})
}

func (r *Runner) jobCommand(ctx context.Context, cmd *pb.Command) (*pb.Job, error) {
	cmd.Key = proposer.NewKey()
	res, err := r.Cluster.Propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	job := &pb.Job{}
	return job, proto.Unmarshal(res.Result, job)
}

// Period is the interval between two steps of a job.
const Period = time.Second

// Register sets the step that advances jobs of a kind.
func (r *Runner) Register(kind string, step StepFunc) { r.steps.put(kind, step) }

// SetStatusAll pauses, resumes or cancels each of the given jobs that has not ended.
func (r *Runner) SetStatusAll(ctx context.Context, jobs []*pb.Job, to pb.JobStatus, reason string) error {
	for _, job := range jobs {
		if !state.JobOpen(job) || job.Status == to {
			continue
		}
		if _, err := r.SetStatus(ctx, job.Id, to, reason); err != nil && !errors.Is(err, api.ErrConflict) { // a conflict means that the job has just ended
			return err
		}
	}
	return nil
}
