package placementapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/state"
)

func (h *Handlers) rebalanceRoutes() []httpapi.Route {
	const one = "/tables/{table}/rebalance"
	params := [][2]string{
		{"type", "realtime or offline"}, {"dryRun", "if true, only report what would move"},
		{"includeConsuming", "if false, do not move consuming segments"},
		{"minAvailableReplicas", "accepted for Pinot compatibility; a replica is removed only when all others are serving"},
		{"batchSizePerServer", "maximum number of segments that a server receives concurrently"},
		{"externalViewStabilizationTimeoutInMs", "how long to wait for a new replica to start serving"},
	}
	return []httpapi.Route{
		{
			Method:  "POST",
			Path:    one,
			Summary: "Rebalance the segments of a table across its servers",
			Params:  params,
			Out:     pinotRebalance{},
			Handle:  h.Resolve.ForTable(h.postRebalance),
		},
		{
			Method:  "DELETE",
			Path:    one,
			Summary: "Cancel the rebalance of a table",
			Params:  params[:1],
			Out:     []string{},
			Handle:  h.Resolve.ForTable(h.cancelRebalance),
		},
		{Method: "GET", Path: "/rebalanceStatus/{job}", Summary: "Get the progress of a rebalance", Out: map[string]any{}, Handle: h.rebalanceStatus},
		{
			Method:  "GET",
			Path:    "/table/{table}/jobs",
			Summary: "List the jobs of a table, keyed by job ID",
			Params:  params[:1],
			Out:     map[string]pinotJob{},
			Handle:  h.Resolve.ForTable(h.tableJobs),
		},
		{
			Method:  "GET",
			Path:    "/v1/tables/{table}/rebalance",
			Summary: "Preview a rebalance and run its pre-checks",
			Out:     rest.Preview{},
			Handle:  h.Resolve.ForTable(h.previewRebalance),
		},
	}
}

// previewOf plans a rebalance of a table and changes nothing.
func (h *Handlers) previewOf(ctx context.Context, tab *pb.Table, keepConsuming bool) (*rest.Preview, error) {
	rules, err := assign.RulesOf(tab)
	if err != nil {
		return nil, err
	}
	st := h.Cluster.State()
	cluster := h.Placement.Survey(ctx, st)
	rules = rules.With(rules.ChangedPartitions(cluster))
	p := cluster.PlanTable(rules, assign.Scope{Balance: true, Consuming: !keepConsuming}, h.Now().UnixMicro())
	out := &rest.Preview{Table: lookup.TypedName(tab), Moves: []rest.MoveInfo{}, Bytes: p.Bytes(), Servers: []rest.ServerPreview{}}
	receives := map[string]*rest.ServerPreview{}
	for in := range st.Instances() {
		if p.Before[in.Id] > 0 || p.After[in.Id] > 0 {
			receives[in.Id] = &rest.ServerPreview{ID: in.Id, Pool: in.Pool, Before: p.Before[in.Id], After: p.After[in.Id]}
		}
	}
	for i := range p.Moves {
		m := &p.Moves[i]
		out.Moves = append(out.Moves, rest.MoveInfo{
			Segment: m.Segment.Name,
			From:    append([]string{}, m.Segment.Replicas...),
			To:      m.To,
			Bytes:   m.Bytes * int64(len(m.Added)),
		})
		for _, id := range m.Added {
			receives[id].Receives++
			receives[id].Bytes += m.Bytes
		}
	}
	for _, s := range receives {
		out.Servers = append(out.Servers, *s)
	}
	slices.SortFunc(out.Servers, func(a, b rest.ServerPreview) int { return cmp.Compare(a.ID, b.ID) })
	out.Checks = checksOf(rules.Check(cluster), p, cluster.LostServers())
	return out, nil
}

func checksOf(rules string, p *assign.Plan, gone []string) []rest.CheckInfo {
	check := func(name string, ok bool, format string, args ...any) rest.CheckInfo {
		if ok {
			return rest.CheckInfo{Name: name, OK: true}
		}
		return rest.CheckInfo{Name: name, Message: fmt.Sprintf(format, args...)}
	}
	return []rest.CheckInfo{
		check("servers", rules == "", "%s", rules),
		check("copies", p.Short == 0, "%d segments would remain under-replicated: no server has capacity for them", p.Short),
		check("placement", p.Stuck == 0, "%d segments would remain misplaced: no other server can host them", p.Stuck),
		check("files", p.Later == 0, "%d segments will move after their files are built", p.Later),
		check("silent servers", len(gone) == 0, "these servers are treated as lost: %s", strings.Join(gone, ", ")),
	}
}

func (h *Handlers) previewRebalance(r *http.Request, tab *pb.Table) (any, error) {
	consuming, err := httpapi.BoolParam(r, "includeConsuming", true)
	if err != nil {
		return nil, err
	}
	p, err := h.previewOf(r.Context(), tab, !consuming)
	if err != nil {
		return nil, err
	}
	return *p, nil
}

type rebalanceRequest struct {
	params   balance.Params
	dryRun   bool
	warnings []string
}

// ignoredOptions lists the Pinot rebalance parameters that have no effect. Each maps to the value
// that is accepted without a warning ("*" for any), and the explanation to give for other values.
var ignoredOptions = map[string][2]string{
	"downtime":                              {"false", "the table always stays available"},
	"bestEfforts":                           {"false", "a replica is removed only after its replacements are serving"},
	"bootstrap":                             {"false", "segments are moved only when necessary"},
	"reassignInstances":                     {"true", "servers are always selected by the table's tags"},
	"minimizeDataMovement":                  {"ENABLE", "segments are moved only when necessary"},
	"updateTargetTier":                      {"*", ""},
	"preChecks":                             {"*", ""},
	"lowDiskMode":                           {"false", "new replicas are added before old ones are removed"},
	"diskUtilizationThreshold":              {"-1", "a tenth of each disk is always kept free"},
	"externalViewCheckIntervalInMs":         {"1000", "servers report when they are ready"},
	"heartbeatIntervalInMs":                 {"*", ""},
	"heartbeatTimeoutInMs":                  {"*", ""},
	"maxAttempts":                           {"*", ""},
	"retryInitialDelayInMs":                 {"*", ""},
	"forceCommit":                           {"false", "consuming segments are moved without being committed"},
	"forceCommitBatchSize":                  {"*", ""},
	"forceCommitBatchStatusCheckIntervalMs": {"*", ""},
	"forceCommitBatchStatusCheckTimeoutMs":  {"*", ""},
}

func readRebalance(r *http.Request, replication int) (*rebalanceRequest, error) {
	q, out := r.URL.Query(), &rebalanceRequest{}
	consuming, err := httpapi.BoolParam(r, "includeConsuming", true)
	if err == nil {
		out.dryRun, err = httpapi.BoolParam(r, "dryRun", false)
	}
	if err != nil {
		return nil, err
	}
	out.params.KeepConsuming = !consuming
	for name, into := range map[string]func(int64){
		"batchSizePerServer":                   func(n int64) { out.params.Moves = int(n) },
		"externalViewStabilizationTimeoutInMs": func(n int64) { out.params.TimeoutMillis = n },
		"minAvailableReplicas": func(n int64) {
			if n > int64(replication) {
				err = apierr.Invalid("minAvailableReplicas is %d, but must not exceed the table's replication of %d", n, replication)
			}
		},
	} {
		if v := q.Get(name); v != "" {
			n, perr := strconv.ParseInt(v, 10, 64)
			if perr != nil {
				return nil, apierr.Invalid("parameter %s must be an integer, not %q", name, v)
			}
			into(max(n, 0))
		}
	}
	out.warnings = ignoredWarnings(q)
	return out, err
}

func ignoredWarnings(q url.Values) []string {
	out := []string{}
	for name := range q {
		idle, known := ignoredOptions[name]
		if v := q.Get(name); known && idle[0] != "*" && !strings.EqualFold(v, idle[0]) {
			out = append(out, fmt.Sprintf("%s=%s has no effect: %s", name, v, idle[1]))
		}
	}
	slices.Sort(out)
	return out
}

func (h *Handlers) postRebalance(r *http.Request, tab *pb.Table) (any, error) {
	rules, err := assign.RulesOf(tab)
	if err != nil {
		return nil, err
	}
	replication := h.Placement.Survey(r.Context(), h.Cluster.State()).Replication(rules)
	req, err := readRebalance(r, replication)
	if err != nil {
		return nil, err
	}
	p, err := h.previewOf(r.Context(), tab, req.params.KeepConsuming)
	if err != nil {
		return nil, err
	}
	res := pinotResult(p, replication)
	res.Warnings = req.warnings
	if req.dryRun {
		res.Status, res.Description = "DONE", "Dry-run mode"
		return *res, nil
	}
	job, err := h.Placement.StartRebalance(r.Context(), balance.Rebalance(tab, &req.params, httpapi.Requester(r)))
	if err != nil {
		return nil, err
	}
	if res.JobID = job.Id; len(p.Moves) == 0 {
		res.Status, res.Description = "NO_OP", "Table is already balanced"
	}
	return *res, nil
}

func (h *Handlers) cancelRebalance(r *http.Request, tab *pb.Table) (any, error) {
	ids := []string{}
	for j := range h.Cluster.State().Jobs() {
		if j.Kind == balance.KindRebalance && j.TableId == tab.Id && state.JobOpen(j) {
			if _, err := h.Jobs.SetStatus(r.Context(), j.Id, pb.JobStatus_JOB_CANCELLED,
				"cancelled by "+cmp.Or(httpapi.Requester(r), "an operator")); err != nil {
				return nil, err
			}
			ids = append(ids, j.Id)
		}
	}
	return ids, nil
}
