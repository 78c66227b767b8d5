package clusterapi

import (
	"fmt"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

func (h *Handlers) adminRoutes() []httpapi.Route {
	access := [][2]string{{"tableName", "the table for which READ is checked"}, {"accessType", "READ (default), CREATE, UPDATE or DELETE"},
		{"endpointUrl", "accepted for Pinot compatibility; does not affect the result"}}
	task := [][2]string{
		{"taskname", "one of /periodictask/names"},
		{"tableName", "accepted for Pinot compatibility; all tables are processed"},
		{"type", "accepted for Pinot compatibility"},
	}
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    "/pinot-controller/admin",
			Summary: "Liveness check; returns GOOD",
			Text:    true,
			Public:  true,
			Raw:     plainText(func() string { return "GOOD" }),
		},
		{
			Method:  "GET",
			Path:    "/uptime",
			Summary: "Get the uptime of this controller in seconds",
			Text:    true,
			Raw:     plainText(func() string { return fmt.Sprint(int64(time.Since(h.Started).Seconds())) }),
		},
		{
			Method:  "GET",
			Path:    "/start-time",
			Summary: "Get the start time of this controller",
			Text:    true,
			Raw:     plainText(func() string { return h.Started.UTC().Format(time.RFC3339Nano) }),
		},
		{Method: "GET", Path: "/appconfigs", Summary: "Get the host, build and configuration of this controller", Out: appConfigs{}, Handle: h.appConfigs},
		{Method: "GET", Path: "/auth/info", Summary: "Get the authentication method", Out: authInfo{}, Public: true, Handle: h.authInfo},
		{Method: "GET", Path: "/auth/verify", Summary: "Check whether the caller has a permission", Out: false, Params: access, Handle: h.verifyAccess},
		{Method: "GET", Path: "/auth/verify/v2", Summary: "Check whether the caller has a permission", Out: false, Params: access, Handle: h.verifyAccess},
		{
			Method:  "GET",
			Path:    "/loggers",
			Summary: "List the loggers of this process",
			Out:     []string{},
			Handle:  func(*http.Request) (any, error) { return []string{rootLogger}, nil },
		},
		{Method: "GET", Path: "/loggers/{logger}", Summary: "Get the level of a logger", Out: loggerInfo{}, Handle: h.getLogger},
		{Method: "PUT", Path: "/loggers/{logger}", Summary: "Set the level of a logger in this process", Out: loggerInfo{},
			Params: [][2]string{{"level", "DEBUG, INFO, WARN or ERROR"}}, Handle: h.putLogger},
		{Method: "GET", Path: "/periodictask/names", Summary: "List the leader's periodic tasks", Out: []string{}, Handle: func(*http.Request) (any, error) {
			return slices.Sorted(maps.Keys(h.PeriodicTasks())), nil
		}},
		{
			Method:  "GET",
			Path:    "/periodictask/run",
			Summary: "Run a periodic task now (administrators only)",
			Out:     taskRun{},
			Params:  task,
			Handle:  h.runPeriodic,
		},
		{Method: "POST", Path: "/periodictask/run", Summary: "Run a periodic task now", Out: taskRun{}, Params: task, Handle: h.runPeriodic},
		{
			Method:   "POST",
			Path:     "/query/tableNames",
			Summary:  "List the tables that a statement reads",
			In:       sqlRequest{},
			Out:      []string{},
			ReadOnly: true,
			Handle:   h.queryTables,
		},
		{
			Method:  "GET",
			Path:    "/databases",
			Summary: "List databases",
			Out:     []string{},
			Handle:  func(*http.Request) (any, error) { return []string{"default"}, nil },
		},
	}
}

// plainText returns a handler that responds with the result of f.
func plainText(f func() string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Write([]byte(f())) // an error means that the client is gone
	}
}

// appConfigs is Pinot's description of a process, without the JVM-specific fields.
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

func (h *Handlers) appConfigs(*http.Request) (any, error) {
	out := appConfigs{Alluvium: map[string]string{
		"version": h.Version, "instance": h.ID, "http": h.AdvertiseHTTP, "grpc": h.AdvertiseGRPC, "raft": h.AdvertiseRaft,
		"dataDir": h.DataDir, "lease": h.Lease.String(), "demo": fmt.Sprint(h.Demo),
	}}
	out.System.Arch, out.System.Name, out.System.Processors = runtime.GOARCH, runtime.GOOS, runtime.NumCPU()
	out.Runtime.Go, out.Runtime.Memory, out.Runtime.Routine = runtime.Version(), obs.ResidentBytes(), runtime.NumGoroutine()
	return out, nil
}

// queryTables lists the tables that a SQL statement references. Names of existing tables are
// returned in the letter case used by the catalog.
func (h *Handlers) queryTables(r *http.Request) (any, error) {
	var req sqlRequest
	if err := httpapi.ReadJSON(r, &req); err != nil {
		return nil, err
	}
	if h.TableNames == nil {
		return nil, api.Errorf(http.StatusUnprocessableEntity, "cannot extract table names from the query: no SQL parser is configured on this controller")
	}
	var names []string
	var err error
	if ended := h.Proxy.RunParser(r.Context(), func() { names, err = h.TableNames(req.SQL) }); ended != nil {
		return nil, ended
	}
	if err != nil {
		return nil, apierr.Invalid("%v", err)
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

func (h *Handlers) authInfo(*http.Request) (any, error) {
	if h.Authz.IsOpen() {
		return authInfo{"NONE"}, nil
	}
	return authInfo{"BASIC"}, nil
}

// verifyAccess reports whether the caller may read a table or change tables.
func (h *Handlers) verifyAccess(r *http.Request) (any, error) {
	switch kind := strings.ToUpper(r.URL.Query().Get("accessType")); kind {
	case "", "READ":
		name, _ := schema.SplitTableName(r.URL.Query().Get("tableName"))
		table, named := authz.ObjectOfTables(h.Cluster.State().TablesNamed(name))
		return !named || auth.IsAdmin(r.Context()) || h.Authz.Privileges(r.Context()).OnAnyColumn(table).Has(access.Select), nil
	case "CREATE", "UPDATE", "DELETE":
		return h.Authz.Require(r.Context(), access.Operate) == nil, nil
	default:
		return nil, apierr.Invalid("parameter accessType must be READ, CREATE, UPDATE or DELETE, not %q", kind)
	}
}

// rootLogger is the only logger: all parts of a process write to it.
const rootLogger = "root"

type loggerInfo struct {
	Name  string `json:"name"`
	Level string `json:"level"`
}

func (h *Handlers) getLogger(r *http.Request) (any, error) {
	if name := r.PathValue("logger"); name != rootLogger {
		return nil, apierr.NotFound("logger %q does not exist; the only logger is %s", name, rootLogger)
	}
	return loggerInfo{rootLogger, obs.LogLevel()}, nil
}

func (h *Handlers) putLogger(r *http.Request) (any, error) {
	if _, err := h.getLogger(r); err != nil {
		return nil, err
	}
	if err := obs.SetLogLevel(r.URL.Query().Get("level")); err != nil {
		return nil, apierr.Invalid("parameter level: %v", err)
	}
	h.Log.Info("log level changed", "level", obs.LogLevel(), "by", auth.User(r.Context()))
	return h.getLogger(r)
}

// taskRun is Pinot's response to running a periodic task.
type taskRun struct {
	ID       string `json:"Log Request Id"`
	Notified bool   `json:"Controllers notified"`
}

func (h *Handlers) runPeriodic(r *http.Request) (any, error) {
	if err := h.Authz.Require(r.Context(), access.Operate); err != nil {
		return nil, err
	}
	name := r.URL.Query().Get("taskname")
	task := h.PeriodicTasks()[name]
	if task == nil {
		names := slices.Sorted(maps.Keys(h.PeriodicTasks()))
		return nil, apierr.NotFound("periodic task %q does not exist%s; available tasks: %s", name, apierr.DidYouMean(name, names), strings.Join(names, ", "))
	}
	run := taskRun{"api-" + uuid.NewString()[:8], true}
	h.Log.Info("periodic task triggered manually", "task", name, "id", run.ID, "by", auth.User(r.Context()))
	if err := task(r.Context()); err != nil {
		return nil, err
	}
	return run, nil
}
