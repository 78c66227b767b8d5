package state

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
)

// The cluster state records long-running work as jobs and loads. A job is a background operation
// that can be paused or canceled. A load stages segments and adds them to a table atomically. Each
// attempt at a job's subtask is also recorded as a load, called a swap. The segments of a load are
// stored in the segment index.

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

// jobTracker holds the jobs and loads.
type jobTracker struct {
	jobs       sortedMap[*pb.Job]  // open and recently finished jobs, by job number
	loads      sortedMap[*pb.Load] // batch loads and subtask attempts, by load ID
	tableLoads sortedMap[*pb.Load] // the same loads, by table ID and load ID
	loadKeys   sortedMap[uint64]   // ID of the latest load, by loadKey
}

// Jobs iterates over the jobs, oldest first.
func (tr *jobTracker) Jobs() iter.Seq[*pb.Job] { return valuesWithPrefix(tr.jobs, "") }

// Job returns the job with that id, nil if there is none.
func (tr *jobTracker) Job(id string) *pb.Job {
	number, err := strconv.ParseUint(id[strings.LastIndexByte(id, '-')+1:], 10, 64)
	if err != nil {
		return nil
	}
	if j, ok := tr.jobs.Get(key64(number)); ok && j.Id == id {
		return j
	}
	return nil
}

// JobByNumber returns the job with that number, nil if there is none.
func (tr *jobTracker) JobByNumber(number uint64) *pb.Job {
	j, _ := tr.jobs.Get(key64(number))
	return j
}

// RestoreJob loads a job from a snapshot.
func (tr *jobTracker) RestoreJob(j *pb.Job) { tr.jobs.Set(key64(j.GetNumber()), j) }

// jobChange wraps a job as a change for watchers and snapshots.
func jobChange(j *pb.Job) *pb.Change { return &pb.Change{Entity: &pb.Change_Job{Job: j}} }

func (tr *jobTracker) setJob(e logEntry, j *pb.Job) {
	j.Version, j.ChangedMicros = e.Index, e.Command.TimeMicros
	tr.jobs.Set(key64(j.Number), j)
	e.Emit(jobChange(j))
}

// BeginJob starts a job. It fails if a running or paused job holds any of the locks that the new
// job needs.
func (tr *jobTracker) BeginJob(e logEntry, in *pb.Job) (*pb.Job, error) {
	for other := range tr.Jobs() {
		if !JobOpen(other) {
			continue
		}
		for _, lock := range in.Locks {
			if slices.Contains(other.Locks, lock) {
				return nil, apierr.Conflict("conflicting job %s (%s of %s) is %s: wait for it or cancel it",
					other.Id, other.Kind, other.Subject, strings.ToLower(JobStatusName(other.Status)))
			}
		}
	}
	j := &pb.Job{
		Id: fmt.Sprintf("%s-%d", in.Kind, e.Index), Number: e.Index, Kind: in.Kind, TableId: in.TableId, Subject: in.Subject,
		Status: pb.JobStatus_JOB_RUNNING, Owner: in.Owner, Parameters: in.Parameters, Progress: in.Progress, Total: in.Total,
		Locks: in.Locks, Parent: in.Parent, CreatedMicros: e.Command.TimeMicros,
	}
	tr.setJob(e, j)
	return j, nil
}

// openJob returns a mutable copy of a job. It fails if the job does not exist or has finished.
func (tr *jobTracker) openJob(id string) (*pb.Job, error) {
	j := tr.Job(id)
	if j == nil {
		return nil, apierr.NotFound("job %q does not exist", id)
	}
	if !JobOpen(j) {
		return nil, apierr.Conflict("job %s has already finished with status %s", id, JobStatusName(j.Status))
	}
	return proto.CloneOf(j), nil
}

// AdvanceJob records a job's progress or completion.
func (tr *jobTracker) AdvanceJob(e logEntry, c *pb.AdvanceJob) (proto.Message, error) {
	j, err := tr.openJob(c.Id)
	if err != nil {
		return nil, err
	}
	if c.ExpectedVersion != j.Version {
		return nil, apierr.Conflict("job %s was modified concurrently", j.Id)
	}
	j.Progress, j.Done, j.Total, j.Error = c.Progress, c.Done, c.Total, c.Error
	if len(c.Parameters) > 0 {
		j.Parameters = c.Parameters
	}
	switch c.Status {
	case pb.JobStatus_JOB_STATUS_UNSPECIFIED, pb.JobStatus_JOB_RUNNING:
		tr.setJob(e, j)
	case pb.JobStatus_JOB_DONE, pb.JobStatus_JOB_FAILED:
		tr.finishJob(e, j, c.Status, c.Error)
	default:
		return nil, apierr.Invalid("a progress update cannot set the job status to %s", JobStatusName(c.Status))
	}
	return j, nil
}

// SetJobStatus pauses, resumes or cancels a job and its open child jobs.
func (tr *jobTracker) SetJobStatus(e logEntry, c *pb.SetJobStatus) (proto.Message, error) {
	j, err := tr.openJob(c.Id)
	if err != nil {
		return nil, err
	}
	for _, part := range slices.Collect(tr.Jobs()) {
		if part.Parent == j.Number && JobOpen(part) {
			if err := tr.setStatus(e, proto.CloneOf(part), c); err != nil {
				return nil, err
			}
		}
	}
	return j, tr.setStatus(e, j, c)
}

func (tr *jobTracker) setStatus(e logEntry, j *pb.Job, c *pb.SetJobStatus) error {
	switch c.Status {
	case pb.JobStatus_JOB_RUNNING, pb.JobStatus_JOB_PAUSED:
		j.Status, j.Error = c.Status, c.Reason
		tr.setJob(e, j)
	case pb.JobStatus_JOB_CANCELLED:
		tr.finishJob(e, j, c.Status, c.Reason)
	default:
		return apierr.Invalid("cannot set the job status to %s", JobStatusName(c.Status))
	}
	return nil
}

// finishJob ends a job and trims the job history.
func (tr *jobTracker) finishJob(e logEntry, j *pb.Job, status pb.JobStatus, why string) {
	j.Status, j.Error, j.FinishedMicros = status, why, e.Command.TimeMicros
	tr.setJob(e, j)
	tr.dropSwaps(j)
	var finished []*pb.Job
	for other := range tr.Jobs() {
		if !JobOpen(other) && !tr.belongsToOpenPurge(other) {
			finished = append(finished, other)
		}
	}
	// The history keeps the jobs that ended last. If it kept those that began last, a long job would
	// disappear as it ends, before the client that waits for it has seen the outcome.
	slices.SortStableFunc(finished, func(a, b *pb.Job) int { return cmp.Compare(a.Version, b.Version) })
	kept, keptOfKind := 0, 0
	for _, other := range slices.Backward(finished) {
		sameKind := other.Kind == j.Kind && other.TableId == j.TableId
		if kept == maxFinishedJobs || sameKind && keptOfKind == maxFinishedJobsPerKind {
			tr.dropJob(e, other)
		} else if kept++; sameKind {
			keptOfKind++
		}
	}
}

// belongsToOpenPurge reports whether j is a child of a purge that has not ended. The purge reads from its
// children which segments are clean and how many rows it has removed.
func (tr *jobTracker) belongsToOpenPurge(j *pb.Job) bool {
	if j.Parent == 0 {
		return false
	}
	parent := tr.JobByNumber(j.Parent)
	return JobOpen(parent) && parent.Kind == clusterstate.JobPurge
}

func (tr *jobTracker) dropJob(e logEntry, j *pb.Job) {
	tr.jobs.Delete(key64(j.Number))
	c := jobChange(j)
	c.Deleted = true
	e.Emit(c)
}

// DeleteJobs deletes finished jobs.
func (tr *jobTracker) DeleteJobs(e logEntry, c *pb.DeleteJobs) error {
	for _, number := range c.Jobs {
		switch j := tr.JobByNumber(number); {
		case j == nil:
		case JobOpen(j):
			return apierr.Conflict("cannot delete job %s because it has not finished", j.Id)
		default:
			tr.dropJob(e, j)
		}
	}
	return nil
}

// CancelJobsOf cancels the open jobs of a dropped table.
func (tr *jobTracker) CancelJobsOf(e logEntry, tab *pb.Table) {
	for j := range tr.Jobs() { // the map is copy-on-write, so the loop may modify it
		if j.TableId == tab.Id && JobOpen(j) {
			tr.finishJob(e, proto.CloneOf(j), pb.JobStatus_JOB_CANCELLED, "the table was deleted")
		}
	}
}
