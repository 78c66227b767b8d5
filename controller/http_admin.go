package controller

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/obs"
)

func (h *clusterapiService) adminRoutes() []route {
	access := [][2]string{{"tableName", "table name; does not affect the result"}, {"accessType", "READ (default), CREATE, UPDATE or DELETE"},
		{"endpointUrl", "accepted for Pinot compatibility; does not affect the result"}}
	task := [][2]string{{"taskname", "one of /periodictask/names"}, {"tableName", "accepted for Pinot compatibility; all tables are processed"}, {"type", "accepted for Pinot compatibility"}}
	return []route{
		{method: "GET", path: "/pinot-controller/admin", summary: "Liveness check; returns GOOD", text: true, public: true, raw: plainText(func() string { return "GOOD" })},
		{method: "GET", path: "/uptime", summary: "Get the uptime of this controller in seconds", text: true, raw: plainText(func() string { return fmt.Sprint(int64(time.Since(h.Started).Seconds())) })},
		{method: "GET", path: "/start-time", summary: "Get the start time of this controller", text: true, raw: plainText(func() string { return h.Started.UTC().Format(time.RFC3339Nano) })},
		{method: "GET", path: "/appconfigs", summary: "Get the host, build and configuration of this controller", out: appConfigs{}, handle: h.appConfigs},
		{method: "GET", path: "/auth/info", summary: "Get the authentication method", out: authInfo{}, public: true, handle: h.authInfo},
		{method: "GET", path: "/auth/verify", summary: "Check whether the caller has a permission", out: false, params: access, handle: h.verifyAccess},
		{method: "GET", path: "/auth/verify/v2", summary: "Check whether the caller has a permission", out: false, params: access, handle: h.verifyAccess},
		{method: "GET", path: "/loggers", summary: "List the loggers of this process", out: []string{}, handle: func(*http.Request) (any, error) { return []string{rootLogger}, nil }},
		{method: "GET", path: "/loggers/{logger}", summary: "Get the level of a logger", out: loggerInfo{}, handle: h.getLogger},
		{method: "PUT", path: "/loggers/{logger}", summary: "Set the level of a logger in this process", out: loggerInfo{},
			params: [][2]string{{"level", "DEBUG, INFO, WARN or ERROR"}}, handle: h.putLogger},
		{method: "GET", path: "/periodictask/names", summary: "List the leader's periodic tasks", out: []string{}, handle: func(*http.Request) (any, error) {
			return slices.Sorted(maps.Keys(h.PeriodicTasks())), nil
		}},
		{method: "GET", path: "/periodictask/run", summary: "Run a periodic task now (administrators only)", out: taskRun{}, params: task, handle: h.runPeriodic},
		{method: "POST", path: "/periodictask/run", summary: "Run a periodic task now", out: taskRun{}, params: task, handle: h.runPeriodic},
		{method: "POST", path: "/query/tableNames", summary: "List the tables that a statement reads", in: sqlRequest{}, out: []string{}, asks: true, handle: h.queryTables},
		{method: "GET", path: "/databases", summary: "List databases", out: []string{}, handle: func(*http.Request) (any, error) { return []string{"default"}, nil }},
	}
}

// plainText returns a handler that responds with the result of f.
func plainText(f func() string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Write([]byte(f())) // an error means that the client is gone
	}
}

// appConfigs is Pinot's document of a process, without what only a JVM has.
type appConfigs struct {
	System struct {
		Arch       string `json:"arch"`
		Name       string `json:"name"`
		Processors int    `json:"availableProcessors"`
	} `json:"systemConfig"`
	Runtime struct {
		Go      string `json:"goVersion"`
		Memory  uint64 `json:"residentBytes"`
		Routine int    `json:"goroutines"`
	} `json:"runtimeConfig"`
	Alluvium map[string]string `json:"alluviumConfig"`
}

func (h *clusterapiService) appConfigs(*http.Request) (any, error) {
	out := appConfigs{Alluvium: map[string]string{
		"version": h.Version, "instance": h.ID, "http": h.AdvertiseHTTP, "grpc": h.AdvertiseGRPC, "raft": h.AdvertiseRaft,
		"dataDir": h.DataDir, "lease": h.Lease.String(), "demo": fmt.Sprint(h.Demo),
	}}
	out.System.Arch, out.System.Name, out.System.Processors = runtime.GOARCH, runtime.GOOS, runtime.NumCPU()
	out.Runtime.Go, out.Runtime.Memory, out.Runtime.Routine = runtime.Version(), obs.ResidentBytes(), runtime.NumGoroutine()
	return out, nil
}

// queryTables lists the tables of a statement, using the stored spelling of those that exist.
func (h *clusterapiService) queryTables(r *http.Request) (any, error) {
	var req sqlRequest
	if err := readJSON(r, &req); err != nil {
		return nil, err
	}
	if h.TableNames == nil {
		return nil, api.Errorf(http.StatusUnprocessableEntity, "this controller cannot parse SQL")
	}
	names, err := h.TableNames(req.SQL)
	if err != nil {
		return nil, invalid("%v", err)
	}
	out := []string{}
	for _, n := range names {
		if tab := h.Cluster.State().TableByName(n); tab != nil {
			n = tab.Name
		}
		out = append(out, n)
	}
	return out, nil
}

type authInfo struct {
	Workflow string `json:"workflow" enum:"NONE,BASIC"`
}

func (h *clusterapiService) authInfo(*http.Request) (any, error) {
	if h.Authz.open() {
		return authInfo{"NONE"}, nil
	}
	return authInfo{"BASIC"}, nil
}

// verifyAccess reports whether the caller may read a table or change tables.
func (h *clusterapiService) verifyAccess(r *http.Request) (any, error) {
	switch kind := strings.ToUpper(r.URL.Query().Get("accessType")); kind {
	case "", "READ":
		table, named := protected(h.Cluster.State(), r.URL.Query().Get("tableName"))
		return !named || auth.IsAdmin(r.Context()) || h.Authz.rights(r.Context()).OnAnyColumn(table).Has(access.Select), nil
	case "CREATE", "UPDATE", "DELETE":
		return h.Authz.require(r.Context(), access.Operate) == nil, nil
	default:
		return nil, invalid("parameter accessType must be READ, CREATE, UPDATE or DELETE, not %q", kind)
	}
}

// rootLogger is the only logger: all parts of a process write to it.
const rootLogger = "root"

type loggerInfo struct {
	Name  string `json:"name"`
	Level string `json:"level"`
}

func (h *clusterapiService) getLogger(r *http.Request) (any, error) {
	if name := r.PathValue("logger"); name != rootLogger {
		return nil, notFound("logger %q does not exist; the only logger is %s", name, rootLogger)
	}
	return loggerInfo{rootLogger, obs.LogLevel()}, nil
}

func (h *clusterapiService) putLogger(r *http.Request) (any, error) {
	if _, err := h.getLogger(r); err != nil {
		return nil, err
	}
	if err := obs.SetLogLevel(r.URL.Query().Get("level")); err != nil {
		return nil, invalid("parameter level: %v", err)
	}
	h.Log.Info("log level changed", "level", obs.LogLevel(), "by", auth.User(r.Context()))
	return h.getLogger(r)
}

// periodicTasks returns the leader's recurring tasks by Pinot name. Most can run on any controller.
func (c *Controller) periodicTasks() map[string]func(context.Context) error {
	return map[string]func(context.Context) error{
		"RetentionManager":          func(ctx context.Context) error { return errors.Join(c.gc.expire(ctx), c.gc.keepHorizons(ctx)) },
		"SegmentReplacementManager": c.keepLoads,
		"StorageQuotaChecker":       c.usage.keepQuotas,
		"RealtimeSegmentValidationManager": func(context.Context) error {
			if !c.cluster.leads() { // only the leader receives heartbeats
				return api.Errorf(http.StatusServiceUnavailable, "this operation requires the leader: send the request to %s", c.State().Instance(c.cluster.node.Leader()).GetHttpAddr())
			}
			c.wakeReconciler()
			return nil
		},
	}
}

// taskRun is Pinot's response to running a periodic task.
type taskRun struct {
	ID       string `json:"Log Request Id"`
	Notified bool   `json:"Controllers notified"`
}

func (h *clusterapiService) runPeriodic(r *http.Request) (any, error) {
	if err := h.Authz.require(r.Context(), access.Operate); err != nil {
		return nil, err
	}
	name := r.URL.Query().Get("taskname")
	task := h.PeriodicTasks()[name]
	if task == nil {
		names := slices.Sorted(maps.Keys(h.PeriodicTasks()))
		return nil, notFound("periodic task %q does not exist%s; available tasks: %s", name, didYouMean(name, names), strings.Join(names, ", "))
	}
	run := taskRun{"api-" + uuid.NewString()[:8], true}
	h.Log.Info("periodic task triggered manually", "task", name, "id", run.ID, "by", auth.User(r.Context()))
	if err := task(r.Context()); err != nil {
		return nil, err
	}
	return run, nil
}
