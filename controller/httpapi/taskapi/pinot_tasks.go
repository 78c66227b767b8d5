package taskapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// pinotTaskRoutes returns the routes of Pinot's task API. In that API, a job is named
// Task_<type>_<number> and its subtasks are named Task_<type>_<number>_<index>.

func (h *Handlers) pinotTaskRoutes() []httpapi.Route {
	const kind, byTable, task, sub = "/tasks/{taskType}", "/tasks/{taskType}/{table}", "/tasks/task/{taskName}", "/tasks/subtask/{taskName}"
	verbosity := [][2]string{{"verbosity", "if above 0, include all subtasks, not only running and failed ones"}}
	names := [][2]string{{"subtaskNames", "comma-separated subtask names"}}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    "/tasks/tasktypes",
			Summary: "List background task types",
			Out:     []string{},
			Handle:  func(*http.Request) (any, error) { return h.taskTypes(), nil },
		},
		{
			Method:  "GET",
			Path:    "/tasks/summary",
			Summary: "Count running and waiting subtasks by tenant and type",
			Params:  [][2]string{{"tenant", "filter by tenant"}},
			Out:     taskSummary{},
			Handle:  h.taskSummary,
		},
		{Method: "GET", Path: kind + "/state", Summary: "Get the queue state of a task type: IN_PROGRESS or STOPPED", Out: "", Handle: h.taskTypeState},
		{Method: "GET", Path: kind + "/tasks", Summary: "List the tasks of the given type", Out: []string{}, Handle: h.tasksOfType},
		{Method: "GET", Path: kind + "/tasks/count", Summary: "Count the tasks of the given type", Out: 0, Handle: h.countTasks},
		{Method: "GET", Path: kind + "/taskstates", Summary: "Get the state of each task of the given type", Out: map[string]string{}, Handle: h.taskStates},
		{
			Method:  "GET",
			Path:    kind + "/taskcounts",
			Summary: "For each task of the given type, count its subtasks by state",
			Out:     map[string]taskCount{},
			Handle:  h.taskCounts,
		},
		{
			Method:  "GET",
			Path:    kind + "/debug",
			Summary: "List the tasks of the given type with their subtasks",
			Params:  verbosity,
			Out:     map[string]taskDebug{},
			Handle:  h.tasksDebug,
		},
		{
			Method:  "GET",
			Path:    byTable + "/state",
			Summary: "Get the states of a table's tasks of the given type",
			Out:     map[string]string{},
			Handle:  h.taskStates,
		},
		{
			Method:  "GET",
			Path:    byTable + "/debug",
			Summary: "List a table's tasks of the given type, with their subtasks",
			Params:  verbosity,
			Out:     map[string]taskDebug{},
			Handle:  h.tasksDebug,
		},
		{
			Method:  "GET",
			Path:    byTable + "/metadata",
			Summary: "Get a table's watermark (progress marker) for the given task type",
			Out:     taskNode{},
			Handle:  h.taskMetadata,
		},
		{
			Method: "PUT",
			Path:   byTable + "/metadata",
			Summary: "Set the time (watermark) from which RealtimeToOfflineSegmentsTask starts moving rows. " +
				"The task assumes that rows older than the watermark are already in the OFFLINE table",
			In:     state.MoveWatermark{},
			Out:    rest.Change{},
			Handle: h.putWatermark,
		},
		{
			Method:  "DELETE",
			Path:    byTable + "/metadata",
			Summary: "Reset a table's watermark (progress marker) for the given task type",
			Out:     rest.Change{},
			Handle:  h.deleteTaskMetadata,
		},
		{
			Method:  "GET",
			Path:    "/tasks/generator/{table}/{taskType}/debug",
			Summary: "Get the results of recent task generation runs",
			Out:     []taskGenerator{},
			Handle:  h.taskGeneration,
		},
		{Method: "GET", Path: task + "/debug", Summary: "Get a task with its subtasks", Params: verbosity, Out: taskDebug{}, Handle: h.taskDebug},
		{Method: "GET", Path: task + "/state", Summary: "Get the state of a task", Out: "", Handle: h.taskState},
		{Method: "GET", Path: task + "/config", Summary: "Get the configs of a task's subtasks", Out: []pinotTaskConfig{}, Handle: h.taskConfigs},
		{
			Method:  "GET",
			Path:    task + "/runtime/config",
			Summary: "Get the settings that a task was created with",
			Out:     map[string]string{},
			Handle:  h.taskRuntime,
		},
		{Method: "GET", Path: sub + "/state", Summary: "Get the state of each subtask", Out: map[string]string{}, Handle: h.subtaskStates},
		{
			Method:  "GET",
			Path:    sub + "/config",
			Summary: "Get the configs of selected subtasks",
			Params:  names,
			Out:     map[string]pinotTaskConfig{},
			Handle:  h.subtaskConfigs,
		},
		{
			Method:  "GET",
			Path:    sub + "/progress",
			Summary: "Get the last reported progress of selected subtasks",
			Params:  names,
			Out:     map[string]string{},
			Handle:  h.subtaskProgress,
		},
		{
			Method:  "GET",
			Path:    "/tasks/subtask/workers/progress",
			Summary: "Get the last reported subtask progress of each worker",
			Params: [][2]string{
				{"minionWorkerIds", "comma-separated list to filter by"},
				{"subTaskState", "only IN_PROGRESS is supported"},
			},
			Out:    map[string]map[string]string{},
			Handle: h.workerProgress,
		},
		{Method: "GET", Path: "/tasks/scheduler/information", Summary: "List task schedules", Out: schedulerInfo{}, Handle: h.schedulerInfo},
		{
			Method:  "GET",
			Path:    "/tasks/scheduler/jobKeys",
			Summary: "List the tables and task types that have a schedule",
			Out:     []jobKey{},
			Handle:  h.schedulerKeys,
		},
		{
			Method:  "GET",
			Path:    "/tasks/scheduler/jobDetails",
			Summary: "Get the schedule of a task type for a table",
			Params: [][2]string{
				{"tableName", "table name with the _OFFLINE or _REALTIME suffix"},
				{"taskType", "task type, such as MergeRollupTask"},
			},
			Out:    scheduledJob{},
			Handle: h.schedulerDetails,
		},
		{
			Method:  "POST",
			Path:    "/tasks/schedule",
			Summary: "Generate and start tasks now",
			Params:  [][2]string{{"taskType", "filter by task type"}, {"tableName", "filter by table"}},
			Out:     map[string]string{},
			Handle:  h.scheduleTasks,
		},
		{
			Method:  "POST",
			Path:    "/tasks/execute",
			Summary: "Start a task with custom settings",
			In:      adhocTask{},
			Out:     map[string]string{},
			Handle:  h.executeTask,
		},
		{Method: "PUT", Path: kind + "/cleanup", Summary: "Delete the finished tasks of the given type", Out: rest.Change{}, Handle: h.cleanUpTasks},
		{
			Method:  "PUT",
			Path:    kind + "/stop",
			Summary: "Pause all tasks of the given type and stop scheduling new ones",
			Out:     rest.Change{},
			Handle:  h.stopTasks,
		},
		{Method: "PUT", Path: kind + "/resume", Summary: "Resume the tasks of the given type", Out: rest.Change{}, Handle: h.resumeTasks},
		{Method: "DELETE", Path: kind, Summary: "Cancel and delete all tasks of the given type", Out: rest.Change{}, Handle: h.deleteTasks},
		{Method: "DELETE", Path: task, Summary: "Cancel and delete a task", Out: rest.Change{}, Handle: h.deleteTask},
		{
			Method:  "DELETE",
			Path:    "/tasks/lock/forceRelease",
			Summary: "Release the lock that a task of the given type holds on a table. This cancels the task",
			Params:  [][2]string{{"tableNameWithType", "table name"}, {"taskType", "task type, such as MergeRollupTask"}},
			Out:     rest.Change{},
			Handle:  h.releaseTaskLock,
		},
		{
			Method:  "GET",
			Path:    "/minions/status",
			Summary: "List minions and their load",
			Params:  [][2]string{{"status", "ONLINE, OFFLINE or DRAINED"}, {"limit", "maximum number of results"}},
			Out:     minionsStatus{},
			Handle:  h.minionsStatus,
		},
	}
}

// PinotTaskName returns a job's name in Pinot's task API.
func PinotTaskName(job *pb.Job) string { return fmt.Sprintf("Task_%s_%d", job.Kind, job.Number) }

func subtaskName(job *pb.Job, subtask int) string {
	return fmt.Sprintf("%s_%d", PinotTaskName(job), subtask)
}

// pinotStates maps job statuses to the task state names that Pinot's API uses.
var pinotStates = map[pb.JobStatus]string{
	pb.JobStatus_JOB_RUNNING: "IN_PROGRESS", pb.JobStatus_JOB_PAUSED: "STOPPED", pb.JobStatus_JOB_DONE: "COMPLETED",
	pb.JobStatus_JOB_FAILED: "FAILED", pb.JobStatus_JOB_CANCELLED: "ABORTED",
}

// subtaskState returns the name that Pinot's API uses for a subtask's status.
func subtaskState(job *pb.Job, s *tasks.SubtaskState) string {
	switch {
	case s.Status == tasks.Done || s.Status == tasks.Overtaken:
		return "COMPLETED"
	case s.Status == tasks.Failed:
		return "TASK_ERROR"
	case job.Status == pb.JobStatus_JOB_CANCELLED:
		return "TASK_ABORTED"
	case job.Status == pb.JobStatus_JOB_PAUSED:
		return "STOPPED"
	case s.Status == tasks.Waiting:
		return "INIT"
	}
	return "RUNNING"
}

// taskType returns the task type in the request path, or a 404 error if the type is unknown.
func taskType(r *http.Request) (string, error) {
	kind := r.PathValue("taskType")
	if tasks.ByName(kind) == nil {
		return "", apierr.NotFound("unknown task type %q; valid types: %s", kind, strings.Join(tasks.Names(), ", "))
	}
	return kind, nil
}

// tasksFor returns the jobs of the requested task type, restricted to a table if the request names
// one.
func (h *Handlers) tasksFor(r *http.Request) ([]*pb.Job, error) {
	kind, err := taskType(r)
	if err != nil {
		return nil, err
	}
	var table uint32
	if r.PathValue("table") != "" {
		tab, err := h.Resolve.Table(r)
		if err != nil {
			return nil, err
		}
		table = tab.Id
	}
	out := []*pb.Job{}
	for job := range h.Cluster.State().Jobs() {
		if job.Kind == kind && (table == 0 || job.TableId == table) {
			out = append(out, job)
		}
	}
	return out, nil
}

// taskNamed returns the job that a request names.
func (h *Handlers) taskNamed(r *http.Request) (*pb.Job, error) {
	name := r.PathValue("taskName")
	number, err := strconv.ParseUint(name[strings.LastIndexByte(name, '_')+1:], 10, 64)
	if job := h.Cluster.State().JobByNumber(number); err == nil && job != nil && PinotTaskName(job) == name {
		return job, nil
	}
	return nil, apierr.NotFound("task %q does not exist", name)
}

func (h *Handlers) taskTypeState(r *http.Request) (any, error) {
	kind, err := taskType(r)
	if err != nil {
		return nil, err
	}
	if tasks.Stopped(h.Cluster.State(), kind) {
		return "STOPPED", nil
	}
	return "IN_PROGRESS", nil
}

func (h *Handlers) tasksOfType(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	names := []string{}
	for _, job := range jobs {
		names = append(names, PinotTaskName(job))
	}
	return names, err
}

func (h *Handlers) countTasks(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	return len(jobs), err
}

func (h *Handlers) taskStates(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	out := map[string]string{}
	for _, job := range jobs {
		out[PinotTaskName(job)] = pinotStates[job.Status]
	}
	return out, err
}

// taskCount counts subtasks by state.
type taskCount struct {
	Total     int `json:"total"`
	Completed int `json:"completed"`
	Running   int `json:"running"`
	Waiting   int `json:"waiting"`
	Error     int `json:"error"`
	Unknown   int `json:"unknown"`
	Dropped   int `json:"dropped"`
	TimedOut  int `json:"timedOut"`
	Aborted   int `json:"aborted"`
}

func (n *taskCount) add(state string) {
	n.Total++
	switch state {
	case "COMPLETED":
		n.Completed++
	case "RUNNING":
		n.Running++
	case "INIT", "STOPPED":
		n.Waiting++
	case "TASK_ERROR":
		n.Error++
	case "TASK_ABORTED":
		n.Aborted++
	default:
		n.Unknown++
	}
}

func countSubtasks(job *pb.Job, subtasks []tasks.SubtaskState) (n taskCount) {
	for i := range subtasks {
		n.add(subtaskState(job, &subtasks[i]))
	}
	return n
}

func (h *Handlers) taskCounts(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	out := map[string]taskCount{}
	for _, job := range jobs {
		subtasks, _, err := tasks.SubtasksOf(h.Cluster.State(), job)
		if err != nil {
			return nil, err
		}
		out[PinotTaskName(job)] = countSubtasks(job, subtasks)
	}
	return out, err
}

// taskDebug describes a task and its subtasks. Timestamps use Pinot's format.
type taskDebug struct {
	State     string         `json:"taskState"`
	Counts    taskCount      `json:"subtaskCount"`
	Started   string         `json:"startTime,omitempty"`
	Executing string         `json:"executionStartTime,omitempty"` // start time of the first subtask
	Finished  string         `json:"finishTime,omitempty"`
	Triggered string         `json:"triggeredBy,omitempty"`
	Subtasks  []subtaskDebug `json:"subtaskInfos,omitempty"`
}

type subtaskDebug struct {
	ID       string          `json:"taskId"`
	State    string          `json:"state"`
	Started  string          `json:"startTime,omitempty"`
	Finished string          `json:"finishTime,omitempty"`
	Worker   string          `json:"participant,omitempty"`
	Info     string          `json:"info,omitempty"`
	Config   pinotTaskConfig `json:"taskConfig"`
}

// pinotTaskConfig is a subtask's configuration in Pinot's format.
type pinotTaskConfig struct {
	Type    string            `json:"taskType"`
	Configs map[string]string `json:"configs"`
}

func pinotTime(millis int64) string {
	if millis == 0 {
		return ""
	}
	return time.UnixMilli(millis).UTC().Format("2006-01-02T15:04:05Z")
}

func (h *Handlers) debugOf(r *http.Request, job *pb.Job) (taskDebug, error) {
	all := false
	if v := r.URL.Query().Get("verbosity"); v != "" {
		n, err := strconv.Atoi(v)
		if err != nil {
			return taskDebug{}, apierr.Invalid("parameter verbosity must be a number, not %q", v)
		}
		all = n > 0
	}
	subtasks, plan, err := tasks.SubtasksOf(h.Cluster.State(), job)
	if err != nil {
		return taskDebug{}, err
	}
	out := taskDebug{
		State: pinotStates[job.Status], Counts: countSubtasks(job, subtasks), Started: pinotTime(job.CreatedMicros / 1000),
		Finished: pinotTime(job.FinishedMicros / 1000), Triggered: cmp.Or(job.Owner, "CRON_TRIGGER"),
	}
	var first int64
	for i := range subtasks {
		s := &subtasks[i]
		if s.Started > 0 && (first == 0 || s.Started < first) {
			first = s.Started
		}
		if state := subtaskState(job, s); all || state == "RUNNING" || state == "TASK_ERROR" {
			info := s.Error
			if !h.seesJobValues(r, job) {
				info = ""
			}
			out.Subtasks = append(out.Subtasks, subtaskDebug{
				ID:       subtaskName(job, i),
				State:    state,
				Started:  pinotTime(s.Started),
				Finished: pinotTime(s.Finished),
				Worker:   s.Worker,
				Info:     info,
				Config:   h.configOf(r, job, &plan.Subtasks[i]),
			})
		}
	}
	out.Executing = pinotTime(first)
	return out, nil
}

func (h *Handlers) configOf(r *http.Request, job *pb.Job, s *tasks.Subtask) pinotTaskConfig {
	configs := map[string]string{
		"tableName": job.Subject, "segmentName": strings.Join(append(slices.Clone(s.Replaces), s.Reads...), ","), "settings": string(s.Settings),
	}
	if !h.seesJobValues(r, job) {
		delete(configs, "settings")
	}
	return pinotTaskConfig{Type: job.Kind, Configs: configs}
}

func (h *Handlers) tasksDebug(r *http.Request) (any, error) {
	jobs, err := h.tasksFor(r)
	if err != nil {
		return nil, err
	}
	out := map[string]taskDebug{}
	for _, job := range jobs {
		if out[PinotTaskName(job)], err = h.debugOf(r, job); err != nil {
			return nil, err
		}
	}
	return out, nil
}

func (h *Handlers) taskDebug(r *http.Request) (any, error) {
	job, err := h.taskNamed(r)
	if err != nil {
		return nil, err
	}
	return h.debugOf(r, job)
}

func (h *Handlers) taskState(r *http.Request) (any, error) {
	job, err := h.taskNamed(r)
	if err != nil {
		return nil, err
	}
	return pinotStates[job.Status], nil
}

func (h *Handlers) taskConfigs(r *http.Request) (any, error) {
	job, err := h.taskNamed(r)
	if err != nil {
		return nil, err
	}
	plan, err := tasks.PlanOf(job)
	out := []pinotTaskConfig{}
	for i := range plan.Subtasks {
		out = append(out, h.configOf(r, job, &plan.Subtasks[i]))
	}
	return out, err
}

func (h *Handlers) taskRuntime(r *http.Request) (any, error) {
	job, err := h.taskNamed(r)
	if err != nil {
		return nil, err
	}
	plan, err := tasks.PlanOf(job)
	out := map[string]string{}
	maps.Copy(out, plan.Settings)
	return out, err
}

// eachSubtask calls f for the subtasks that a request names, or for all if it names none.
func (h *Handlers) eachSubtask(r *http.Request, f func(name string, job *pb.Job, s *tasks.SubtaskState, of *tasks.Subtask)) error {
	job, err := h.taskNamed(r)
	if err != nil {
		return err
	}
	subtasks, plan, err := tasks.SubtasksOf(h.Cluster.State(), job)
	if err != nil {
		return err
	}
	var wanted []string
	if v := r.URL.Query().Get("subtaskNames"); v != "" {
		wanted = strings.Split(v, ",")
	}
	for i := range subtasks {
		if name := subtaskName(job, i); wanted == nil || slices.Contains(wanted, name) {
			f(name, job, &subtasks[i], &plan.Subtasks[i])
		}
	}
	return nil
}

func (h *Handlers) subtaskStates(r *http.Request) (any, error) {
	out := map[string]string{}
	return out, h.eachSubtask(r, func(name string, job *pb.Job, s *tasks.SubtaskState, _ *tasks.Subtask) {
		out[name] = subtaskState(job, s)
	})
}

func (h *Handlers) subtaskConfigs(r *http.Request) (any, error) {
	out := map[string]pinotTaskConfig{}
	return out, h.eachSubtask(r, func(name string, job *pb.Job, _ *tasks.SubtaskState, of *tasks.Subtask) {
		out[name] = h.configOf(r, job, of)
	})
}

// progressText returns the last progress that this controller received for a subtask.
func (h *Handlers) progressText(s *tasks.SubtaskState) string {
	last := h.Subtasks.Leases.Last(s.Load)
	switch {
	case last.Total > 0:
		return fmt.Sprintf("%s (%d of %d)", last.Note, last.Done, last.Total)
	case last.Note != "":
		return last.Note
	}
	return string(s.Status)
}

func (h *Handlers) subtaskProgress(r *http.Request) (any, error) {
	out := map[string]string{}
	return out, h.eachSubtask(r, func(name string, _ *pb.Job, s *tasks.SubtaskState, _ *tasks.Subtask) { out[name] = h.progressText(s) })
}

// eachOpenSubtask calls f for every subtask of every unfinished task.
func (h *Handlers) eachOpenSubtask(f func(job *pb.Job, subtask int, s *tasks.SubtaskState)) error {
	st := h.Cluster.State()
	for job := range st.Jobs() {
		if tasks.ByName(job.Kind) == nil || !state.JobOpen(job) {
			continue
		}
		subtasks, _, err := tasks.SubtasksOf(st, job)
		if err != nil {
			return err
		}
		for i := range subtasks {
			f(job, i, &subtasks[i])
		}
	}
	return nil
}

func (h *Handlers) workerProgress(r *http.Request) (any, error) {
	var wanted []string
	if v := r.URL.Query().Get("minionWorkerIds"); v != "" {
		wanted = strings.Split(v, ",")
	}
	if s := r.URL.Query().Get("subTaskState"); s != "" && !strings.EqualFold(s, "IN_PROGRESS") {
		return nil, apierr.Invalid("parameter subTaskState must be IN_PROGRESS, not %q", s)
	}
	out := map[string]map[string]string{}
	return out, h.eachOpenSubtask(func(job *pb.Job, i int, s *tasks.SubtaskState) {
		if s.Status != tasks.Running || wanted != nil && !slices.Contains(wanted, s.Worker) {
			return
		}
		if out[s.Worker] == nil {
			out[s.Worker] = map[string]string{}
		}
		out[s.Worker][subtaskName(job, i)] = h.progressText(s)
	})
}

// taskSummary counts running and waiting subtasks, in total and by tenant.
type taskSummary struct {
	Running int           `json:"totalRunningTasks"`
	Waiting int           `json:"totalWaitingTasks"`
	Tenants []tenantTasks `json:"taskBreakdown"`
}

type tenantTasks struct {
	Tenant  string          `json:"tenant"`
	Running int             `json:"runningTasks"`
	Waiting int             `json:"waitingTasks"`
	Types   []tenantTypeRun `json:"taskTypeBreakdown"`
}

type tenantTypeRun struct {
	Type    string `json:"taskType"`
	Running int    `json:"runningCount"`
	Waiting int    `json:"waitingCount"`
}

func (h *Handlers) taskSummary(r *http.Request) (any, error) {
	counts := map[[2]string]*tenantTypeRun{}
	err := h.eachOpenSubtask(func(job *pb.Job, _ int, s *tasks.SubtaskState) {
		tenant := schema.DefaultTenant
		if tab := h.Cluster.State().Table(job.TableId); tab != nil {
			if def, err := clusterstate.DecodeTable(tab); err == nil && def.Config.ServerTenant != "" {
				tenant = def.Config.ServerTenant
			}
		}
		if want := r.URL.Query().Get("tenant"); s.Status.IsTerminal() || want != "" && want != tenant {
			return
		}
		key := [2]string{tenant, job.Kind}
		if counts[key] == nil {
			counts[key] = &tenantTypeRun{Type: job.Kind}
		}
		if s.Status == tasks.Waiting {
			counts[key].Waiting++
		} else {
			counts[key].Running++
		}
	})
	out := taskSummary{Tenants: []tenantTasks{}}
	for _, key := range slices.SortedFunc(maps.Keys(counts), func(a, b [2]string) int { return slices.Compare(a[:], b[:]) }) {
		if n := len(out.Tenants); n == 0 || out.Tenants[n-1].Tenant != key[0] {
			out.Tenants = append(out.Tenants, tenantTasks{Tenant: key[0]})
		}
		t, n := &out.Tenants[len(out.Tenants)-1], counts[key]
		t.Types = append(t.Types, *n)
		t.Running, t.Waiting = t.Running+n.Running, t.Waiting+n.Waiting
		out.Running, out.Waiting = out.Running+n.Running, out.Waiting+n.Waiting
	}
	return out, err
}

func (h *Handlers) taskMetadata(r *http.Request) (any, error) {
	kind, err := taskType(r)
	if err != nil {
		return nil, err
	}
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	out := taskNode{}
	if mark := tab.TaskWatermarks[kind]; mark != "" {
		var fields map[string]json.RawMessage
		if json.Unmarshal([]byte(mark), &fields) != nil {
			fields = map[string]json.RawMessage{"mark": json.RawMessage(mark)}
		}
		out = taskNode{lookup.TypedName(tab), map[string]string{}}
		for key, value := range fields {
			out.Fields[key] = string(value)
		}
	}
	return out, nil
}

// taskNode holds a table's watermark (progress marker) for a task type, in Pinot's format.
type taskNode struct {
	Table  string            `json:"id,omitempty"`
	Fields map[string]string `json:"simpleFields,omitempty"`
}

func (h *Handlers) deleteTaskMetadata(r *http.Request) (any, error) {
	kind, err := taskType(r)
	if err != nil {
		return nil, err
	}
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	if _, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_SetTaskWatermark{
		SetTaskWatermark: &pb.TaskWatermark{TableId: tab.Id, Type: kind},
	}}); err != nil {
		return nil, err
	}
	return httpapi.Changed(fmt.Sprintf("Successfully deleted metadata for task type: %s from table: %s", kind, lookup.TypedName(tab)), nil), nil
}

// taskGenerator describes the latest task generation run.
type taskGenerator struct {
	Table  string            `json:"tableNameWithType"`
	Type   string            `json:"taskType"`
	Runs   []string          `json:"mostRecentSuccessRunTS"`
	Errors map[string]string `json:"mostRecentErrorRunMessages"` // error messages, keyed by the time of the failed run
}

func (h *Handlers) taskGeneration(r *http.Request) (any, error) {
	kind, err := taskType(r)
	if err != nil {
		return nil, err
	}
	tab, err := h.Resolve.Table(r)
	if err != nil {
		return nil, err
	}
	g := taskGenerator{Table: lookup.TypedName(tab), Type: kind, Runs: []string{}, Errors: map[string]string{}}
	last := h.Subtasks.Planner.LastCheck(kind, tab.Id)
	switch {
	case last.At.IsZero(): // this controller has not yet looked for work of this type in the table
	case last.Error != "":
		g.Errors[pinotTime(last.At.UnixMilli())] = last.Error
	default:
		g.Runs = append(g.Runs, pinotTime(last.At.UnixMilli()))
	}
	return []taskGenerator{g}, nil
}

// minionsStatus is the response to GET /minions/status.
type minionsStatus struct {
	Count   int            `json:"currentMinionCount"`
	Minions []minionStatus `json:"minionStatus"`
}

type minionStatus struct {
	ID      string `json:"instanceId"`
	Host    string `json:"host"`
	Port    uint32 `json:"port"`
	Running int    `json:"runningTaskCount"`
	Status  string `json:"status"`
}

func (h *Handlers) minionsStatus(r *http.Request) (any, error) {
	want, limit := strings.ToUpper(r.URL.Query().Get("status")), 0
	if !slices.Contains([]string{"", "ONLINE", "OFFLINE", "DRAINED"}, want) {
		return nil, apierr.Invalid("parameter status must be ONLINE, OFFLINE or DRAINED, not %q", want)
	}
	if v := r.URL.Query().Get("limit"); v != "" {
		var err error
		if limit, err = strconv.Atoi(v); err != nil || limit < 0 {
			return nil, apierr.Invalid("parameter limit must be an integer, not %q", v)
		}
	}
	working := map[string]int{}
	if err := h.eachOpenSubtask(func(_ *pb.Job, _ int, s *tasks.SubtaskState) {
		if s.Status == tasks.Running {
			working[s.Worker]++
		}
	}); err != nil {
		return nil, err
	}
	observed := h.Liveness.Observe(r.Context())
	out := minionsStatus{Minions: []minionStatus{}}
	for in := range h.Cluster.State().Instances() {
		if in.Role != pb.Role_ROLE_MINION {
			continue
		}
		status := "OFFLINE"
		switch {
		case in.Draining || observed[in.Id].Heartbeat.GetDraining():
			status = "DRAINED"
		case observed[in.Id].Alive:
			status = "ONLINE"
		}
		if (want == "" || want == status) && (limit == 0 || len(out.Minions) < limit) {
			out.Minions = append(out.Minions, minionStatus{in.Id, in.Host, in.Port, working[in.Id], status})
		}
	}
	out.Count = len(out.Minions)
	return out, nil
}
