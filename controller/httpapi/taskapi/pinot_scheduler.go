package taskapi

import (
	"encoding/json"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pinotconf"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/tasks"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// jobKey identifies a task schedule. Name is the table and Group is the task type.
type jobKey struct {
	Name  string `json:"name"`
	Group string `json:"group"`
}

type scheduledJob struct {
	Key      jobKey        `json:"JobKey"`
	Triggers []cronTrigger `json:"Triggers"`
}

type cronTrigger struct {
	Type       string `json:"TriggerType"`
	Expression string `json:"CronExpression"`
	Zone       string `json:"TimeZone"`
	Next       int64  `json:"NextFireTime"` // Unix milliseconds
}

type schedulerInfo struct {
	Name string         `json:"SchedulerName"`
	Jobs []scheduledJob `json:"JobDetails"`
}

func (h *Handlers) schedules() []scheduledJob {
	out := []scheduledJob{}
	for tab := range h.Cluster.State().Tables() {
		def, err := clusterstate.DecodeTable(tab)
		if err != nil {
			continue
		}
		for _, kind := range slices.Sorted(maps.Keys(def.Config.Tasks)) {
			when := def.Config.Tasks[kind][schema.TaskSchedule]
			if s, err := pinotconf.ParseTaskSchedule(when); err == nil {
				out = append(out, scheduledJob{Key: jobKey{lookup.TypedName(tab), kind},
					Triggers: []cronTrigger{{"CronTrigger", when, "UTC", s.Next(h.Now()).UnixMilli()}}})
			}
		}
	}
	return out
}

func (h *Handlers) schedulerInfo(*http.Request) (any, error) {
	return schedulerInfo{"alluvium", h.schedules()}, nil
}

func (h *Handlers) schedulerKeys(*http.Request) (any, error) {
	out := []jobKey{}
	for _, s := range h.schedules() {
		out = append(out, s.Key)
	}
	return out, nil
}

func (h *Handlers) schedulerDetails(r *http.Request) (any, error) {
	want := jobKey{r.URL.Query().Get("tableName"), r.URL.Query().Get("taskType")}
	for _, s := range h.schedules() {
		if s.Key == want {
			return s, nil
		}
	}
	return nil, apierr.NotFound("table %q has no schedule for task %q", want.Name, want.Group)
}

// scheduleTasks starts tasks and returns their names by type, omitting types without work.
func (h *Handlers) scheduleTasks(r *http.Request) (any, error) {
	kind, table := r.URL.Query().Get("taskType"), r.URL.Query().Get("tableName")
	kinds := []string{kind}
	if kind == "" {
		kinds = h.taskTypes()
	}
	out := map[string]string{}
	for _, k := range kinds {
		names, err := h.scheduleType(r, k, table, kind != "")
		if err != nil {
			return nil, err
		}
		if len(names) > 0 {
			out[k] = strings.Join(names, ",")
		}
	}
	return out, nil
}

func (h *Handlers) scheduleType(r *http.Request, kind, table string, named bool) (names []string, err error) {
	if kind == schema.TaskLoadFiles || kind == schema.TaskMaterializedView {
		return h.Loads.RunNow(r.Context(), kind, table)
	}
	t := tasks.ByName(kind)
	if t == nil || t.Plan == nil {
		return nil, apierr.NotFound("unknown task type %q; valid types: %s", kind, strings.Join(h.taskTypes(), ", "))
	}
	tables := []string{table}
	switch {
	case t.Cluster && (!named || table != ""):
		// A cluster-wide task runs only if the request names its type explicitly and names no
		// table.
		return nil, nil
	case table == "" && !t.Cluster:
		tables = nil
		for tab := range h.Cluster.State().Tables() {
			tables = append(tables, lookup.TypedName(tab))
		}
	}
	for _, name := range tables {
		_, scope, err := h.taskScope(r, kind, name, nil)
		if err != nil {
			return names, err
		}
		if !t.Cluster && scope.Def.Config.Tasks[kind] == nil && (t.Always == nil || !t.Always(scope)) {
			continue
		}
		job, err := tasks.PlanJob(t, scope, httpapi.Requester(r))
		if err == nil && job != nil {
			job, err = h.Jobs.Begin(r.Context(), job)
		}
		switch {
		case errors.Is(err, api.ErrConflict) && table == "":
			continue // another task holds the table's lock
		case err != nil:
			return names, err
		case job != nil:
			names = append(names, PinotTaskName(job))
		}
	}
	return names, nil
}

// adhocTask is the body of POST /tasks/execute, Pinot's request to run a task once with custom
// settings.
type adhocTask struct {
	Type    string            `json:"taskType"`
	Table   string            `json:"tableName"`
	Name    string            `json:"taskName,omitempty"`
	Configs map[string]string `json:"taskConfigs"`
}

func (h *Handlers) executeTask(r *http.Request) (any, error) {
	raw, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var req adhocTask
	if err := json.Unmarshal(raw, &req); err != nil {
		return nil, apierr.Invalid("invalid task in request body: %s", jsontext.Explain(err))
	}
	if req.Name != "" {
		return nil, apierr.Invalid("taskName must be omitted: task names are assigned by the cluster")
	}
	t, scope, err := h.taskScope(r, req.Type, req.Table, req.Configs)
	if err != nil {
		return nil, err
	}
	job, err := tasks.PlanJob(t, scope, httpapi.Requester(r))
	switch {
	case err != nil:
		return nil, api.Errorf(http.StatusUnprocessableEntity, "%v", err)
	case job == nil:
		return nil, apierr.Invalid("task type %s has no work to do for table %q", req.Type, req.Table)
	}
	if job, err = h.Jobs.Begin(r.Context(), job); err != nil {
		return nil, err
	}
	return map[string]string{req.Table: PinotTaskName(job)}, nil
}
