package clusterapi

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/controller/status"
)

// ClusterStatus is the response to GET /v1/status.
type ClusterStatus struct {
	AsOf      int64        `json:"asOfMillis"`
	ClusterID string       `json:"clusterId"`
	Version   string       `json:"version"`
	Leader    string       `json:"leader"` // ID of the leading controller; "" while there is none
	Roles     []roleStatus `json:"roles"`
	Tenants   int          `json:"tenants"`
	Tables    int          `json:"tables"`
	// Totals holds sums over all tables, except for lag and freshness, which hold the maximum.
	Totals    rest.TableInfo `json:"totals"`
	DiskUsed  uint64         `json:"diskUsedBytes"` // disk usage of all servers; 0 if unknown
	DiskTotal uint64         `json:"diskTotalBytes"`
	// Problems lists up to maxProblems entries, severe ones first. ProblemCount is the total.
	Problems     []problemInfo `json:"problems"`
	ProblemCount int           `json:"problemCount"`
}

type roleStatus struct {
	Role string `json:"role"`
	Up   int    `json:"up"`
	All  int    `json:"all"`
}

// problemInfo is a condition that needs an operator's attention.
type problemInfo struct {
	Kind     string `json:"kind" enum:"cluster,instance,table,job"`
	Subject  string `json:"subject"`
	Text     string `json:"text"`
	Advice   string `json:"advice"`
	Critical bool   `json:"critical"` // queries fail, or rows are missing
}

const maxProblems = 50

func (h *Handlers) getStatus(r *http.Request) (any, error) {
	st, sum, observed := h.Cluster.State(), h.Reporter.Summary(r.Context()), h.Liveness.Observe(r.Context())
	out := ClusterStatus{AsOf: sum.At.UnixMilli(), ClusterID: st.ClusterID, Version: h.Version, Leader: h.Cluster.Leader(),
		Tenants: len(h.tenantInfos()), Tables: len(lookup.TableNames(h.Cluster.State(), "")), Totals: sum.Sum, Problems: []problemInfo{}}
	roles := map[pb.Role]*roleStatus{}
	for _, role := range []pb.Role{pb.Role_ROLE_CONTROLLER, pb.Role_ROLE_BROKER, pb.Role_ROLE_SERVER, pb.Role_ROLE_MINION} {
		roles[role] = &roleStatus{Role: lookup.RoleName(role)}
	}
	for in := range st.Instances() {
		of, o := roles[in.Role], observed[in.Id]
		if of == nil {
			continue
		}
		if of.All++; o.Alive {
			of.Up++
		}
		if use := o.Heartbeat.GetUsage(); in.Role == pb.Role_ROLE_SERVER && o.Alive {
			out.DiskUsed, out.DiskTotal = out.DiskUsed+use.GetDiskUsed(), out.DiskTotal+use.GetDiskTotal()
		}
	}
	for _, role := range []pb.Role{pb.Role_ROLE_CONTROLLER, pb.Role_ROLE_BROKER, pb.Role_ROLE_SERVER, pb.Role_ROLE_MINION} {
		out.Roles = append(out.Roles, *roles[role])
	}
	all := h.problems(st, sum, observed)
	out.ProblemCount = len(all)
	for _, grave := range []bool{true, false} {
		for _, p := range all {
			if p.Critical == grave && len(out.Problems) < maxProblems {
				out.Problems = append(out.Problems, p)
			}
		}
	}
	return out, nil
}

// problems lists the conditions that need an operator's attention, with suggested remedies.
func (h *Handlers) problems(st *state.State, sum *status.Summary, observed map[string]members.Observation) (out []problemInfo) {
	if h.Cluster.Leader() == "" {
		out = append(out, problemInfo{"cluster", st.ClusterID, "no controller is the leader: changes are rejected and instance status is unknown",
			"A majority of the controllers must be running and able to reach each other.", true})
	}
	for in := range st.Instances() {
		out = append(out, instanceProblems(in, observed[in.Id])...)
	}
	for i := range sum.Tables {
		if t := &sum.Tables[i]; t.Problem != "" {
			out = append(out, problemInfo{"table", t.Name, t.Problem, "Open the table to see the affected partition or segment.", true})
		}
	}
	return append(out, h.failedJobs(st)...)
}

// isReportedElsewhere reports whether an entry in an instance's health report is about a table or
// another instance. Such problems are listed under that table or instance instead.
func isReportedElsewhere(part string) bool {
	kind, _, several := strings.Cut(part, " ")
	return several && (kind == "instance" || kind == "table" || kind == "stream" || kind == "copies")
}

// diskAlarm is the disk utilization above which a problem is reported.
const diskAlarm = 0.85

func instanceProblems(in *pb.Instance, o members.Observation) (out []problemInfo) {
	if o.State == clusterstate.InstanceSilent {
		return []problemInfo{{"instance", in.Id, o.UnresponsiveReason(),
			"Check that the process is running and can reach the controllers. If it is permanently lost, remove it so that its segments are reassigned.", true}}
	}
	for part, fault := range o.Heartbeat.GetHealth() {
		if fault != "ok" && !isReportedElsewhere(part) {
			out = append(out, problemInfo{"instance", in.Id, part + ": " + fault, "See the log of this instance for details.", true})
		}
	}
	if use := o.Heartbeat.GetUsage(); use.GetDiskTotal() > 0 && float64(use.DiskUsed) > diskAlarm*float64(use.DiskTotal) {
		out = append(out, problemInfo{"instance", in.Id, fmt.Sprintf("the instance's disk is %.0f%% full", 100*float64(use.DiskUsed)/float64(use.DiskTotal)),
			"Add a server, shorten a retention period, or increase the disk size.", false})
	}
	return out
}

// failedJobs lists the jobs that failed within the last day.
func (h *Handlers) failedJobs(st *state.State) (out []problemInfo) {
	since := h.Now().Add(-24 * time.Hour).UnixMicro()
	for j := range st.Jobs() {
		if j.Status == pb.JobStatus_JOB_FAILED && j.FinishedMicros > since && j.Parent == 0 {
			reason := j.Error
			if clusterstate.JobQuotesValues(j.Kind) {
				reason = "see GET /v1/jobs/" + j.Id
			}
			out = append(out, problemInfo{"job", j.Id, j.Kind + " of " + j.Subject + " failed: " + reason,
				"Fix the reported cause and run the job again.", false})
		}
	}
	return out
}

// summaryRoutes returns the routes whose responses stay small in large clusters.
func (h *Handlers) summaryRoutes() []httpapi.Route {
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    "/v1/status",
			Summary: "Get a cluster summary: instance status, data size and problems",
			Out:     ClusterStatus{},
			Handle:  h.getStatus,
		},
		{Method: "GET", Path: "/v1/tables", Summary: "List tables with their size and problems, one page at a time", Out: TablePage{}, Handle: h.tablePage,
			Params: [][2]string{
				{"name", "filter by exact table name"},
				{"search", "filter by words in the name"},
				{"problem", "if true, list only tables with a problem"},
				{"sort", "sort key: name (default), type, rows, bytes, segments or lag; prefix with - for descending order"},
				{"offset", "number of results to skip"},
				{"limit", "maximum number of results; default 100"},
			}},
		{Method: "GET", Path: "/v1/instances", Summary: "List all instances with their state, health and load", Out: instanceInfos{}, Handle: h.instanceInfos},
		{
			Method:  "GET",
			Path:    "/v1/overview",
			Summary: "Get an overview of the cluster: its instances, tenants, tables and summary counts",
			Out:     rest.Overview{},
			Handle:  h.overview,
		},
	}
}

type instanceInfos struct {
	Instances []rest.InstanceInfo `json:"instances"`
}

func (h *Handlers) instanceInfos(r *http.Request) (any, error) {
	observed, leader := h.Liveness.Observe(r.Context()), h.Cluster.Leader()
	out := instanceInfos{[]rest.InstanceInfo{}}
	for in := range h.Cluster.State().Instances() {
		out.Instances = append(out.Instances, infoOf(in, observed[in.Id], leader))
	}
	return out, nil
}

// TablePage is one page of GET /v1/tables.
type TablePage struct {
	AsOf   int64            `json:"asOfMillis"`
	Total  int              `json:"total"` // number of matching tables across all pages
	Tables []rest.TableInfo `json:"tables"`
}

var tableOrders = map[string]func(a, b *rest.TableInfo) int{
	"name": func(a, b *rest.TableInfo) int { return cmp.Compare(a.Name, b.Name) },
	"type": func(a, b *rest.TableInfo) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Type, b.Type))
	},
	"rows":     func(a, b *rest.TableInfo) int { return cmp.Compare(a.Rows, b.Rows) },
	"bytes":    func(a, b *rest.TableInfo) int { return cmp.Compare(a.Bytes, b.Bytes) },
	"segments": func(a, b *rest.TableInfo) int { return cmp.Compare(a.Segments, b.Segments) },
	"lag":      func(a, b *rest.TableInfo) int { return cmp.Compare(a.Lag, b.Lag) },
}

func (h *Handlers) tablePage(r *http.Request) (any, error) {
	q := r.URL.Query()
	problem, err := httpapi.BoolParam(r, "problem", false)
	if err != nil {
		return nil, err
	}
	sum := h.Reporter.Summary(r.Context())
	words := strings.Fields(strings.ToLower(q.Get("search")))
	found := []rest.TableInfo{}
	for _, t := range sum.Tables {
		if (!problem || t.Problem != "") && httpapi.HasWords(t.Name, words) && (q.Get("name") == "" || q.Get("name") == t.Name) {
			found = append(found, t)
		}
	}
	if err := httpapi.SortBy(found, q.Get("sort"), tableOrders); err != nil {
		return nil, err
	}
	page, err := httpapi.PageOf(r, found, 100)
	return TablePage{AsOf: sum.At.UnixMilli(), Total: len(found), Tables: page}, err
}

func (h *Handlers) activityRoutes() []httpapi.Route {
	return []httpapi.Route{{
		Method:  "GET",
		Path:    "/v1/activity",
		Summary: "Get cluster activity for the last hour, or since the current leader was elected if that is more recent",
		Out:     activityList{},
		Handle:  h.getActivity,
	}}
}

type activityList struct {
	Samples []status.ActivitySample `json:"samples"` // oldest first
}

func (h *Handlers) getActivity(r *http.Request) (any, error) {
	if !h.Cluster.IsLeader() {
		leader := h.Cluster.State().Instance(h.Cluster.Leader())
		if leader.GetHttpAddr() == "" {
			return nil, api.Errorf(http.StatusServiceUnavailable, "no controller is the leader")
		}
		var out activityList
		err := h.Proxy.CallInstance(r, http.MethodGet, leader, "/v1/activity", &out)
		return out, err
	}
	return activityList{h.Reporter.RecentActivity()}, nil
}
