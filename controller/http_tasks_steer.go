package controller

import (
	"context"
	"errors"
	"net/http"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
)

// steerTasks pauses, resumes or cancels the open jobs in a list.
func (r *jobsService) steerTasks(ctx context.Context, jobs []*pb.Job, to pb.JobStatus, reason string) error {
	for _, job := range jobs {
		if !state.JobOpen(job) || job.Status == to {
			continue
		}
		if _, err := r.steerJob(ctx, job.Id, to, reason); err != nil && !errors.Is(err, api.ErrConflict) { // it ended meanwhile
			return err
		}
	}
	return nil
}

func (h *taskapiService) stopTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err != nil {
		return nil, err
	}
	kind := r.PathValue("taskType")
	if _, err := h.Cluster.propose(r.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: stoppedTasks(kind), Value: "off"}}}); err != nil {
		return nil, err
	}
	if err := h.Jobs.steerTasks(r.Context(), jobs, pb.JobStatus_JOB_PAUSED, "the task type was stopped"); err != nil {
		return nil, err
	}
	return changed("Successfully stopped tasks for task type: "+kind, nil), nil
}

func (h *taskapiService) resumeTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err != nil {
		return nil, err
	}
	kind := r.PathValue("taskType")
	if _, err := h.Cluster.propose(r.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: stoppedTasks(kind), Deleted: true}}}); err != nil {
		return nil, err
	}
	if err := h.Jobs.steerTasks(r.Context(), jobs, pb.JobStatus_JOB_RUNNING, ""); err != nil {
		return nil, err
	}
	return changed("Successfully resumed tasks for task type: "+kind, nil), nil
}

// forgetTasks removes finished tasks from the history.
func (h *taskapiService) forgetTasks(ctx context.Context, jobs []*pb.Job) error {
	f := &pb.ForgetJobs{}
	for _, job := range jobs {
		if now := h.Cluster.State().JobNumbered(job.Number); now != nil && !state.JobOpen(now) {
			f.Jobs = append(f.Jobs, job.Number)
		}
	}
	_, err := h.Cluster.propose(ctx, &pb.Command{Body: &pb.Command_ForgetJobs{ForgetJobs: f}})
	return err
}

func (h *taskapiService) cleanUpTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err == nil {
		err = h.forgetTasks(r.Context(), jobs)
	}
	if err != nil {
		return nil, err
	}
	return changed("Successfully cleaned up tasks for task type: "+r.PathValue("taskType"), nil), nil
}

// dropTasks cancels tasks and removes them from the history.
func (h *taskapiService) dropTasks(ctx context.Context, jobs []*pb.Job) error {
	if err := h.Jobs.steerTasks(ctx, jobs, pb.JobStatus_JOB_CANCELLED, "deleted"); err != nil {
		return err
	}
	return h.forgetTasks(ctx, jobs)
}

func (h *taskapiService) deleteTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err == nil {
		err = h.dropTasks(r.Context(), jobs)
	}
	if err != nil {
		return nil, err
	}
	return changed("Successfully deleted tasks for task type: "+r.PathValue("taskType"), nil), nil
}

func (h *taskapiService) deleteTask(r *http.Request) (any, error) {
	job, err := h.taskNamed(r)
	if err == nil {
		err = h.dropTasks(r.Context(), []*pb.Job{job})
	}
	if err != nil {
		return nil, err
	}
	return changed("Successfully deleted task: "+r.PathValue("taskName"), nil), nil
}

// releaseTaskLock cancels the tasks that lock a table, because a lock cannot be released without
// its job.
func (h *taskapiService) releaseTaskLock(r *http.Request) (any, error) {
	kind := r.URL.Query().Get("taskType")
	if tasks.ByName(kind) == nil {
		return nil, notFound("unknown task type %q", kind)
	}
	r.SetPathValue("table", r.URL.Query().Get("tableNameWithType"))
	tab, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	var held []*pb.Job
	for job := range h.Cluster.State().Jobs() {
		if state.JobOpen(job) && job.Kind == kind && job.TableId == tab.Id {
			held = append(held, job)
		}
	}
	if len(held) == 0 {
		return nil, notFound("no task of type %s holds a lock on table %q", kind, typedName(tab))
	}
	if err := h.Jobs.steerTasks(r.Context(), held, pb.JobStatus_JOB_CANCELLED, "its lock was forcibly released"); err != nil {
		return nil, err
	}
	return changed("Successfully released the lock on table "+typedName(tab)+" for task type: "+kind, nil), nil
}
