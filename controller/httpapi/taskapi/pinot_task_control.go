package taskapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) stopTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err != nil {
		return nil, err
	}
	kind := r.PathValue("taskType")
	if _, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_PutSetting{
		PutSetting: &pb.PutSetting{Key: settings.TaskSwitch(kind), Value: "off"},
	}}); err != nil {
		return nil, err
	}
	if err := h.Jobs.SetStatusAll(r.Context(), jobs, pb.JobStatus_JOB_PAUSED, "the task type was stopped"); err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully stopped tasks for task type: "+kind, nil), nil
}

func (h *Handlers) resumeTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err != nil {
		return nil, err
	}
	kind := r.PathValue("taskType")
	if _, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_PutSetting{
		PutSetting: &pb.PutSetting{Key: settings.TaskSwitch(kind), Deleted: true},
	}}); err != nil {
		return nil, err
	}
	if err := h.Jobs.SetStatusAll(r.Context(), jobs, pb.JobStatus_JOB_RUNNING, ""); err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully resumed tasks for task type: "+kind, nil), nil
}

// deleteJobs removes finished tasks from the history.
func (h *Handlers) deleteJobs(ctx context.Context, jobs []*pb.Job) error {
	f := &pb.DeleteJobs{}
	for _, job := range jobs {
		if now := h.Cluster.State().JobByNumber(job.Number); now != nil && !state.JobOpen(now) {
			f.Jobs = append(f.Jobs, job.Number)
		}
	}
	_, err := h.Cluster.Propose(ctx, &pb.Command{Body: &pb.Command_DeleteJobs{DeleteJobs: f}})
	return err
}

func (h *Handlers) cleanUpTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err == nil {
		err = h.deleteJobs(r.Context(), jobs)
	}
	if err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully cleaned up tasks for task type: "+r.PathValue("taskType"), nil), nil
}

// dropTasks cancels tasks and removes them from the history.
func (h *Handlers) dropTasks(ctx context.Context, jobs []*pb.Job) error {
	if err := h.Jobs.SetStatusAll(ctx, jobs, pb.JobStatus_JOB_CANCELLED, "deleted"); err != nil {
		return err
	}
	return h.deleteJobs(ctx, jobs)
}

func (h *Handlers) deleteTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err == nil {
		err = h.dropTasks(r.Context(), jobs)
	}
	if err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully deleted tasks for task type: "+r.PathValue("taskType"), nil), nil
}

func (h *Handlers) deleteTask(r *http.Request) (any, error) {
	job, err := h.taskNamed(r)
	if err == nil {
		err = h.dropTasks(r.Context(), []*pb.Job{job})
	}
	if err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully deleted task: "+r.PathValue("taskName"), nil), nil
}

// releaseTaskLock releases a table's task lock by cancelling the tasks that hold it. A job keeps
// its locks until it ends.
func (h *Handlers) releaseTaskLock(r *http.Request) (any, error) {
	kind := r.URL.Query().Get("taskType")
	if tasks.ByName(kind) == nil {
		return nil, apierr.NotFound("unknown task type %q", kind)
	}
	r.SetPathValue("table", r.URL.Query().Get("tableNameWithType"))
	tab, err := h.Resolve.Table(r)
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
		return nil, apierr.NotFound("no task of type %s holds a lock on table %q", kind, lookup.TypedName(tab))
	}
	if err := h.Jobs.SetStatusAll(r.Context(), held, pb.JobStatus_JOB_CANCELLED, "its lock was forcibly released"); err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully released the lock on table "+lookup.TypedName(tab)+" for task type: "+kind, nil), nil
}

// putWatermark sets the time up to which RealtimeToOfflineSegmentsTask considers rows to be in the
// OFFLINE table already. After a migration, this lets the task continue where the old cluster
// stopped.
func (h *Handlers) putWatermark(r *http.Request) (any, error) {
	if kind := r.PathValue("taskType"); kind != schema.TaskRealtimeToOffline {
		return nil, apierr.Invalid("a watermark can be set only for %s, not for %s", schema.TaskRealtimeToOffline, kind)
	}
	offline, _, err := h.Resolve.HybridTable(r)
	if err != nil {
		return nil, err
	}
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var mark state.MoveWatermark
	if json.Unmarshal(body, &mark) != nil || mark.Watermark <= 0 || mark.Watermark > h.Now().UnixMilli() {
		return nil, apierr.Invalid("watermarkMs must be a time in the past, in milliseconds since 1970")
	}
	tab := h.Cluster.State().Counterpart(offline)
	if until, moved := state.MovedUntil(tab); moved && until != mark.Watermark*1000 {
		return nil, apierr.Conflict("cannot change the watermark: "+
			"rows of %s up to time %d have already been moved to the OFFLINE table, so a change would duplicate or lose rows",
			lookup.TypedName(tab), until/1000)
	}
	set := &pb.TaskWatermark{TableId: tab.GetId(), Type: schema.TaskRealtimeToOffline, Value: fmt.Sprintf(`{"watermarkMs":%d}`, mark.Watermark)}
	if _, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_SetTaskWatermark{SetTaskWatermark: set}}); err != nil {
		return nil, err
	}
	return httpapi.Changed(fmt.Sprintf("Watermark of %s set to %d", set.Type, mark.Watermark), nil), h.Boundaries.ReconcileTable(r.Context(), offline.Id)
}
