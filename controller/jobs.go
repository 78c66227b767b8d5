package controller

import (
	"context"
	"errors"
	"net/http"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/auth"
)

// A jobStep does the next piece of a running job and returns what is to be noted
// of it: progress, or that the job is done or failed. nil means that there is
// nothing new. It is called by the leader every jobPeriod, must not wait for
// anything long, and must find out from the state alone where the job stands: the
// leader before may have been lost in the middle of a step. An error is told and
// the step tried again; a job that cannot succeed notes FAILED.
type jobStep func(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error)

// jobSteps are the steps of the jobs that the leader carries out itself, by kind.
// Those of other kinds are advanced by who works on them.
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

// runJobs lets every running job do a step.
func (c *Controller) runJobs(ctx context.Context) error {
	st := c.State()
	var errs []error
	for job := range st.Jobs() {
		step := c.jobs.get(job.Kind)
		if job.Status != pb.JobStatus_JOB_RUNNING || step == nil {
			continue
		}
		if err := c.runJob(ctx, st, job, step); err != nil {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (c *Controller) runJob(ctx context.Context, st *state.State, job *pb.Job, step jobStep) error {
	next, err := step(ctx, st, job)
	if err != nil || next == nil {
		return err
	}
	_, err = c.advanceJob(ctx, job, next)
	if errors.Is(err, api.ErrConflict) {
		return nil // it was paused or cancelled meanwhile
	}
	if err == nil && next.Status != pb.JobStatus_JOB_STATUS_UNSPECIFIED && next.Status != pb.JobStatus_JOB_RUNNING {
		c.log.Info("job ended", "job", job.Id, "subject", job.Subject, "status", state.JobStatusName(next.Status), "err", next.Error)
	}
	return err
}

// beginJob opens a job; ErrConflict when another one holds one of its locks.
func (c *Controller) beginJob(ctx context.Context, job *pb.Job) (*pb.Job, error) {
	out, err := c.jobCommand(ctx, &pb.Command{Body: &pb.Command_BeginJob{BeginJob: &pb.BeginJob{Job: job}}})
	if err == nil {
		c.log.Info("job started", "job", out.Id, "subject", out.Subject, "owner", out.Owner)
	}
	return out, err
}

// advanceJob notes a step of a job as it was read from the state.
func (c *Controller) advanceJob(ctx context.Context, job *pb.Job, next *pb.AdvanceJob) (*pb.Job, error) {
	next.Id, next.ExpectedVersion = job.Id, job.Version
	return c.jobCommand(ctx, &pb.Command{Body: &pb.Command_AdvanceJob{AdvanceJob: next}})
}

// steerJob pauses, resumes or cancels a job.
func (c *Controller) steerJob(ctx context.Context, id string, to pb.JobStatus, reason string) (*pb.Job, error) {
	return c.jobCommand(ctx, &pb.Command{Body: &pb.Command_SteerJob{SteerJob: &pb.SteerJob{Id: id, Status: to, Reason: reason}}})
}

func (c *Controller) jobCommand(ctx context.Context, cmd *pb.Command) (*pb.Job, error) {
	cmd.Key = newKey()
	res, err := c.propose(ctx, cmd)
	if err != nil {
		return nil, err
	}
	job := &pb.Job{}
	return job, proto.Unmarshal(res.Result, job)
}

// requester is the user who made a request, for the owner of a job.
func requester(r *http.Request) string { return auth.User(r.Context()) }
