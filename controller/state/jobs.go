package state

import (
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
)

// Limits on the history of finished jobs: per kind and table, so that frequent jobs do not evict
// rare ones, and in total.
const (
	maxFinishedJobsPerKind = 50
	maxFinishedJobs        = 2000
)

// JobOpen reports whether a job is running or paused.
func JobOpen(j *pb.Job) bool {
	return j.GetStatus() == pb.JobStatus_JOB_RUNNING || j.GetStatus() == pb.JobStatus_JOB_PAUSED
}

// JobStatusName returns the status without its JOB_ prefix.
func JobStatusName(s pb.JobStatus) string { return strings.TrimPrefix(s.String(), "JOB_") }

// Jobs iterates over the jobs, oldest first.
func (s *State) Jobs() iter.Seq[*pb.Job] { return s.jobs.values("") }

// Job returns the job with that id, nil if there is none.
func (s *State) Job(id string) *pb.Job {
	number, err := strconv.ParseUint(id[strings.LastIndexByte(id, '-')+1:], 10, 64)
	if err != nil {
		return nil
	}
	if j, ok := s.jobs.get(indexKey(number)); ok && j.Id == id {
		return j
	}
	return nil
}

func jobChange(j *pb.Job) *pb.Change { return &pb.Change{Entity: &pb.Change_Job{Job: j}} }

func (t *tx) setJob(j *pb.Job) {
	j.Version, j.ChangedMicros = t.Index, t.cmd.TimeMicros
	t.jobs.set(indexKey(j.Number), j)
	t.changed(jobChange(j))
}

// beginJob opens a job, unless an open one holds one of its locks.
func (t *tx) beginJob(c *pb.BeginJob) (proto.Message, error) {
	in := c.Job
	switch {
	case in.GetKind() == "":
		return nil, invalid("the job has no kind")
	case in.TableId != 0 && t.Table(in.TableId) == nil:
		return nil, notFound("table with id %d does not exist", in.TableId)
	}
	for other := range t.Jobs() {
		if !JobOpen(other) {
			continue
		}
		for _, lock := range in.Locks {
			if slices.Contains(other.Locks, lock) {
				return nil, conflict("conflicting job %s (%s of %s) is %s: wait for it or cancel it",
					other.Id, other.Kind, other.Subject, strings.ToLower(JobStatusName(other.Status)))
			}
		}
	}
	j := &pb.Job{
		Id: fmt.Sprintf("%s-%d", in.Kind, t.Index), Number: t.Index, Kind: in.Kind, TableId: in.TableId, Subject: in.Subject,
		Status: pb.JobStatus_JOB_RUNNING, Owner: in.Owner, Parameters: in.Parameters, Progress: in.Progress, Total: in.Total,
		Locks: in.Locks, Parent: in.Parent, CreatedMicros: t.cmd.TimeMicros,
	}
	t.setJob(j)
	if j.Kind == clusterstate.JobWipe {
		t.fenceBlocks()
	}
	return j, nil
}

// openJob returns a job that can still change.
func (t *tx) openJob(id string) (*pb.Job, error) {
	j := t.Job(id)
	if j == nil {
		return nil, notFound("job %q does not exist", id)
	}
	if !JobOpen(j) {
		return nil, conflict("job %s has already finished with status %s", id, JobStatusName(j.Status))
	}
	return clone(j), nil
}

// advanceJob records a job's progress or completion.
func (t *tx) advanceJob(c *pb.AdvanceJob) (proto.Message, error) {
	j, err := t.openJob(c.Id)
	if err != nil {
		return nil, err
	}
	if c.ExpectedVersion != j.Version {
		return nil, conflict("job %s was modified concurrently", j.Id)
	}
	j.Progress, j.Done, j.Total, j.Error = c.Progress, c.Done, c.Total, c.Error
	switch c.Status {
	case pb.JobStatus_JOB_STATUS_UNSPECIFIED, pb.JobStatus_JOB_RUNNING:
		t.setJob(j)
	case pb.JobStatus_JOB_DONE, pb.JobStatus_JOB_FAILED:
		t.finishJob(j, c.Status, c.Error)
	default:
		return nil, invalid("a progress update cannot set the job status to %s", JobStatusName(c.Status))
	}
	return j, nil
}

// steerJob pauses, resumes or cancels a job and its open child jobs.
func (t *tx) steerJob(c *pb.SteerJob) (proto.Message, error) {
	j, err := t.openJob(c.Id)
	if err != nil {
		return nil, err
	}
	for _, part := range slices.Collect(t.Jobs()) {
		if part.Parent == j.Number && JobOpen(part) {
			if err := t.steer(clone(part), c); err != nil {
				return nil, err
			}
		}
	}
	return j, t.steer(j, c)
}

func (t *tx) steer(j *pb.Job, c *pb.SteerJob) error {
	switch c.Status {
	case pb.JobStatus_JOB_RUNNING, pb.JobStatus_JOB_PAUSED:
		j.Status, j.Error = c.Status, c.Reason
		t.setJob(j)
	case pb.JobStatus_JOB_CANCELLED:
		t.finishJob(j, c.Status, c.Reason)
	default:
		return invalid("cannot set the job status to %s", JobStatusName(c.Status))
	}
	return nil
}

// finishJob ends a job and trims the job history.
func (t *tx) finishJob(j *pb.Job, status pb.JobStatus, why string) {
	j.Status, j.Error, j.FinishedMicros = status, why, t.cmd.TimeMicros
	t.setJob(j)
	t.dropSwaps(j)
	var alike, over []*pb.Job // oldest first
	for other := range t.Jobs() {
		if JobOpen(other) {
			continue
		}
		over = append(over, other)
		if other.Kind == j.Kind && other.TableId == j.TableId {
			alike = append(alike, other)
		}
	}
	switch {
	case len(alike) > maxFinishedJobsPerKind:
		t.dropJob(alike[0])
	case len(over) > maxFinishedJobs:
		t.dropJob(over[0])
	}
}

func (t *tx) dropJob(j *pb.Job) {
	t.jobs.delete(indexKey(j.Number))
	c := jobChange(j)
	c.Deleted = true
	t.changed(c)
}

// forgetJobs deletes finished jobs.
func (t *tx) forgetJobs(c *pb.ForgetJobs) error {
	for _, number := range c.Jobs {
		switch j := t.JobByNumber(number); {
		case j == nil:
		case JobOpen(j):
			return conflict("job %s has not finished", j.Id)
		default:
			t.dropJob(j)
		}
	}
	return nil
}

// endJobsOf cancels the open jobs of a dropped table.
func (t *tx) endJobsOf(tab *pb.Table) {
	for _, j := range slices.Collect(t.Jobs()) {
		if j.TableId == tab.Id && JobOpen(j) {
			t.finishJob(clone(j), pb.JobStatus_JOB_CANCELLED, "the table was deleted")
		}
	}
}
