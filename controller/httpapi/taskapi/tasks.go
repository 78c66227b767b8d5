package taskapi

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *Handlers) taskRoutes() []httpapi.Route {
	return append([]httpapi.Route{
		{
			Method:  "POST",
			Path:    "/v1/tasks",
			Summary: "Start a background task, or preview it with dryRun",
			In:      taskRequest{},
			Out:     taskPlan{},
			Handle:  h.postTask,
		},
		{
			Method:  "POST",
			Path:    "/v1/tables/{table}/purge",
			Summary: "Permanently delete the rows that match a predicate, removing them from all files",
			In:      purgeRequest{},
			Out:     rest.PurgeResponse{},
			Handle:  h.postPurge,
		},
		{
			Method: "POST",
			Path:   "/v1/wipe",
			Summary: "Remove leftover copies of purged rows from files shared by several tables. " +
				"These are the block files that hold SQL writes, the controller log, and the log's archive",
			Out:    rest.JobInfo{},
			Handle: h.postWipe,
		},
		{
			Method:  "GET",
			Path:    "/v1/jobs/{job}/subtasks",
			Summary: "List the subtasks of a background task and their workers",
			Out:     taskPlan{},
			Handle:  h.listSubtasks,
		},
	}, h.pinotTaskRoutes()...)
}

type taskRequest struct {
	Type  string `json:"type"`
	Table string `json:"table,omitempty"` // the table to run the task on; empty for cluster-wide tasks
	// Settings overrides the table's task config.
	Settings map[string]string `json:"settings,omitempty"`
	DryRun   bool              `json:"dryRun,omitempty"`
}

// taskPlan lists a task's subtasks. Job is nil for a dry run or if there is no work.
type taskPlan struct {
	Job      *rest.JobInfo `json:"job"`
	Subtasks []subtaskInfo `json:"subtasks"`
}

// subtaskInfo describes a subtask.
type subtaskInfo struct {
	Replaces []string            `json:"replaces"` // names of the segments that the subtask replaces
	Reads    []string            `json:"reads"`
	Rows     uint64              `json:"rows"`
	Bytes    uint64              `json:"bytes"`
	Settings json.RawMessage     `json:"settings,omitempty"`
	State    *tasks.SubtaskState `json:"state,omitempty"`
	Note     string              `json:"note,omitempty"` // the worker's last progress message
}

func describeSubtasks(subtasks []tasks.Subtask) []subtaskInfo {
	out := make([]subtaskInfo, 0, len(subtasks))
	for _, s := range subtasks {
		out = append(out, subtaskInfo{
			Replaces: append([]string{}, s.Replaces...),
			Reads:    append([]string{}, s.Reads...),
			Rows:     s.Rows,
			Bytes:    s.Bytes,
			Settings: s.Settings,
		})
	}
	return out
}

func (h *Handlers) postTask(r *http.Request) (any, error) {
	raw, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var req taskRequest
	if err := json.Unmarshal(raw, &req); err != nil {
		return nil, apierr.Invalid("invalid task in request body: %s", jsontext.Explain(err))
	}
	t, scope, err := h.taskScope(r, req.Type, req.Table, req.Settings)
	if err != nil {
		return nil, err
	}
	job, err := tasks.PlanJob(t, scope, httpapi.Requester(r))
	if err != nil {
		return nil, api.Errorf(http.StatusUnprocessableEntity, "%v", err)
	}
	if job == nil {
		return taskPlan{Subtasks: []subtaskInfo{}}, nil
	}
	plan, err := tasks.PlanOf(job)
	if err != nil {
		return nil, err
	}
	out := taskPlan{Subtasks: describeSubtasks(plan.Subtasks)}
	if req.DryRun {
		return out, nil
	}
	if job, err = h.Jobs.Begin(r.Context(), job); err != nil {
		return nil, err
	}
	info := httpapi.JobInfoOf(job)
	out.Job = &info
	return out, nil
}

// taskScope resolves the type, table and settings of a manually started task.
func (h *Handlers) taskScope(r *http.Request, kind, table string, settings map[string]string) (*tasks.Type, *tasks.Scope, error) {
	t := tasks.ByName(kind)
	if t == nil || t.Plan == nil {
		return nil, nil, apierr.NotFound("unknown task type %q; valid types: %s", kind, strings.Join(h.taskTypes(), ", "))
	}
	s := &tasks.Scope{State: h.Cluster.State(), Now: h.Now(), Settings: schema.TaskConfig{}, Sealed: h.Boundaries.SealedBefore}
	if t.Cluster != (table == "") {
		if t.Cluster {
			return nil, nil, apierr.Invalid("%s applies to the whole cluster and does not accept a table", kind)
		}
		return nil, nil, apierr.Invalid("%s requires a table", kind)
	}
	if !t.Cluster {
		r.SetPathValue("table", table)
		var err error
		if s.Table, err = h.Resolve.Table(r); err != nil {
			return nil, nil, err
		}
		if s.Def, err = clusterstate.DecodeTable(s.Table); err != nil {
			return nil, nil, err
		}
		for k, v := range s.Def.Config.Tasks[kind] {
			s.Settings[k] = v
		}
	}
	if err := pinotconf.CheckTask(kind, settings); err != nil {
		return nil, nil, apierr.Invalid("%v", err)
	}
	for k, v := range settings {
		s.Settings[k] = v
	}
	return t, s, nil
}

// taskTypes returns the task types that can be started manually.
func (h *Handlers) taskTypes() (out []string) {
	for _, name := range tasks.Names() {
		if tasks.ByName(name).Plan != nil {
			out = append(out, name)
		}
	}
	return out
}

func (h *Handlers) listSubtasks(r *http.Request) (any, error) {
	id := r.PathValue("job")
	job := h.Cluster.State().Job(id)
	if job == nil || tasks.ByName(job.Kind) == nil {
		return nil, apierr.NotFound("task %q does not exist", id)
	}
	info := h.redactedJob(r, job)
	subtasks, err := h.currentSubtasks(job)
	if !h.seesJobValues(r, job) {
		for i := range subtasks {
			progress := *subtasks[i].State
			progress.Error = ""
			subtasks[i].Settings, subtasks[i].State = nil, &progress
		}
	}
	return taskPlan{Job: &info, Subtasks: subtasks}, err
}

func (h *Handlers) currentSubtasks(job *pb.Job) ([]subtaskInfo, error) {
	subtasks, plan, err := tasks.SubtasksOf(h.Cluster.State(), job)
	if err != nil {
		return nil, err
	}
	out := describeSubtasks(plan.Subtasks)
	for i := range out {
		out[i].State, out[i].Note = &subtasks[i], h.Subtasks.Leases.Last(subtasks[i].Load).Note
	}
	return out, nil
}
