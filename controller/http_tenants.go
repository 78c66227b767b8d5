package controller

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/balance"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/jsontext"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// A tenant is a tag: it exists as long as an instance carries it or a table names it.

func (h *placementapiService) tenantRoutes() []route {
	const one = "/tenants/{tenant}"
	role := [][2]string{{"type", "server or broker"}}
	return []route{
		{method: "POST", path: "/tenants", summary: "Create a tenant from untagged instances", body: true, out: change{}, handle: h.postTenant},
		{method: "PUT", path: "/tenants", summary: "Resize a tenant", body: true, out: change{}, handle: h.postTenant},
		{method: "GET", path: one, summary: "List the instances of a tenant", params: role, out: tenantMembers{}, handle: h.tenantInstances},
		{method: "GET", path: one + "/metadata", summary: "List the instances of a tenant by type", params: role, out: map[string]any{}, handle: h.tenantMetadata},
		{method: "GET", path: one + "/tables", summary: "List the tables of a tenant", params: role, out: tableList{}, handle: h.tenantTables},
		{method: "DELETE", path: one, summary: "Delete a tenant by untagging its instances; rejected if a table uses it", params: role, out: change{}, handle: h.deleteTenant},
		{method: "POST", path: one + "/rebalance", summary: "Rebalance all tables of a tenant",
			params: [][2]string{{"degreeOfParallelism", "number of tables to rebalance concurrently; default 1"}, {"dryRun", "if true, only report what would move"}}, out: map[string]any{}, handle: h.rebalanceTenant},
		{method: "GET", path: one + "/rebalanceJobs", summary: "List the rebalances of a tenant", out: []jobInfo{}, handle: h.tenantJobs},
		{method: "GET", path: "/tenants/rebalanceStatus/{job}", word: true, summary: "Get the progress of a tenant rebalance", out: map[string]any{}, handle: h.tenantRebalanceStatus},
		{method: "DELETE", path: "/tenants/rebalance/{job}", summary: "Cancel the rebalance of a tenant", out: change{}, handle: h.cancelTenantRebalance},
	}
}

// tenantDoc is Pinot's document of a tenant.
type tenantDoc struct {
	Role     string `json:"tenantRole"`
	Name     string `json:"tenantName"`
	Number   int    `json:"numberOfInstances"`
	Offline  int    `json:"offlineInstances"`
	Realtime int    `json:"realtimeInstances"`
}

func (h *placementapiService) postTenant(r *http.Request) (any, error) {
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	doc, tunes, err := h.Placement.planTenant(b, nil)
	if err != nil {
		return nil, err
	}
	if err := h.tune(r.Context(), tunes...); err != nil {
		return nil, err
	}
	return changed(fmt.Sprintf("Successfully created or updated tenant %s with %d more instances", doc.Name, len(tunes)), nil), nil
}

// planTenant parses a tenant document and chooses the instances to tag, excluding taken.
func (mgr *placementService) planTenant(b []byte, taken []string) (*tenantDoc, []*pb.TuneInstance, error) {
	doc := &tenantDoc{}
	if err := json.Unmarshal(b, doc); err != nil {
		return nil, nil, invalid("invalid tenant definition: %s", jsontext.Explain(err))
	}
	wanted := map[string]int{}
	role := pb.Role_ROLE_SERVER
	switch strings.ToUpper(doc.Role) {
	case "BROKER":
		role = pb.Role_ROLE_BROKER
		wanted[assign.BrokerTag(doc.Name)] = doc.Number
	case "SERVER":
		if doc.Offline == 0 && doc.Realtime == 0 {
			doc.Offline, doc.Realtime = doc.Number, doc.Number
		}
		wanted[assign.ServerTag(doc.Name, schema.Offline)] = doc.Offline
		wanted[assign.ServerTag(doc.Name, schema.Realtime)] = doc.Realtime
	default:
		return nil, nil, invalid("tenantRole must be SERVER or BROKER, not %q", doc.Role)
	}
	if why := assign.CheckTags(role, []string{doc.Name}); why != "" {
		return nil, nil, invalid("tenantName: %s", why)
	}
	tunes, err := mgr.recruit(role, wanted, max(doc.Number, doc.Offline, doc.Realtime), taken)
	return doc, tunes, err
}

// recruit tags untagged instances until each tag has its wanted count, using at most most instances
// in total.
func (mgr *placementService) recruit(role pb.Role, wanted map[string]int, most int, taken []string) ([]*pb.TuneInstance, error) {
	var free []string
	have := map[string]int{}
	members := 0
	for in := range mgr.Cluster.State().Instances() {
		if in.Role != role {
			continue
		}
		if len(in.Tags) == 0 && in.TagsSet && !slices.Contains(taken, in.Id) {
			free = append(free, in.Id)
		}
		carries := false
		for tag := range wanted {
			if assign.Carries(in, tag) {
				have[tag]++
				carries = true
			}
		}
		if carries {
			members++
		}
	}
	var out []*pb.TuneInstance
	for _, id := range free {
		var tags []string
		for tag, n := range wanted {
			if have[tag] < n && (members < most || len(tags) > 0) {
				tags = append(tags, tag)
				have[tag]++
			}
		}
		if len(tags) > 0 {
			slices.Sort(tags)
			members++
			out = append(out, &pb.TuneInstance{Id: id, Tags: &pb.TagList{Tags: tags}})
		}
	}
	for tag, n := range wanted {
		if have[tag] < n {
			return nil, conflict("%d instances with tag %s were requested, but only %d have that tag or are untagged: untag other instances first (PUT /instances/{id}/updateTags?tags=)", n, tag, have[tag])
		}
	}
	return out, nil
}

// membersOf returns the IDs of the instances of a role that have any of the tags.
func membersOf(st *state.State, role pb.Role, tags ...string) []string {
	out := []string{}
	for in := range st.Instances() {
		if in.Role == role && slices.ContainsFunc(tags, func(tag string) bool { return assign.Carries(in, tag) }) {
			out = append(out, in.Id)
		}
	}
	return out
}

// knownTenant returns the tenant of a request, which must have an instance or a table.
func (rs *resolveService) knownTenant(r *http.Request) (string, error) {
	name := r.PathValue("tenant")
	known := append(tenants(rs.Cluster.State(), pb.Role_ROLE_SERVER), tenants(rs.Cluster.State(), pb.Role_ROLE_BROKER)...)
	if !slices.Contains(known, name) && len(tablesOfTenant(rs.Cluster.State(), name, "")) == 0 {
		return "", notFound("tenant %q does not exist%s", name, didYouMean(name, known))
	}
	return name, nil
}

type tenantMembers struct {
	Name    string   `json:"tenantName"`
	Servers []string `json:"ServerInstances"`
	Brokers []string `json:"BrokerInstances"`
}

func (h *placementapiService) tenantInstances(r *http.Request) (any, error) {
	name, err := h.Resolve.knownTenant(r)
	if err != nil {
		return nil, err
	}
	out := tenantMembers{Name: name, Servers: []string{}, Brokers: []string{}}
	if kind := strings.ToLower(r.URL.Query().Get("type")); kind != "broker" {
		out.Servers = membersOf(h.Cluster.State(), pb.Role_ROLE_SERVER, assign.ServerTag(name, schema.Offline), assign.ServerTag(name, schema.Realtime))
	}
	if kind := strings.ToLower(r.URL.Query().Get("type")); kind != "server" {
		out.Brokers = membersOf(h.Cluster.State(), pb.Role_ROLE_BROKER, assign.BrokerTag(name))
	}
	return out, nil
}

func (h *placementapiService) tenantMetadata(r *http.Request) (any, error) {
	name, err := h.Resolve.knownTenant(r)
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"tenantName": name, "BrokerInstances": membersOf(h.Cluster.State(), pb.Role_ROLE_BROKER, assign.BrokerTag(name)),
		"OfflineServerInstances":  membersOf(h.Cluster.State(), pb.Role_ROLE_SERVER, assign.ServerTag(name, schema.Offline)),
		"RealtimeServerInstances": membersOf(h.Cluster.State(), pb.Role_ROLE_SERVER, assign.ServerTag(name, schema.Realtime)),
	}, nil
}

// tablesOfTenant returns a tenant's tables. kind is "server", "broker", or "" for either.
func tablesOfTenant(st *state.State, name, kind string) []*pb.Table {
	var out []*pb.Table
	for tab := range st.Tables() {
		cfg, _, _, _, err := schema.ParsePinotTable(tab.ConfigJson)
		if err != nil {
			continue
		}
		server := assign.TenantOf(assign.ServerTag(cfg.ServerTenant, schema.Offline)) == name
		broker := assign.TenantOf(assign.BrokerTag(cfg.BrokerTenant)) == name
		if kind != "broker" && server || kind != "server" && broker {
			out = append(out, tab)
		}
	}
	return out
}

func (h *placementapiService) tenantTables(r *http.Request) (any, error) {
	name, err := h.Resolve.knownTenant(r)
	if err != nil {
		return nil, err
	}
	tables := []string{}
	for _, tab := range tablesOfTenant(h.Cluster.State(), name, strings.ToLower(r.URL.Query().Get("type"))) {
		tables = append(tables, typedName(tab))
	}
	return tableList{tables}, nil
}

func (h *placementapiService) deleteTenant(r *http.Request) (any, error) {
	name, err := h.Resolve.knownTenant(r)
	if err != nil {
		return nil, err
	}
	kind := strings.ToLower(r.URL.Query().Get("type"))
	if kind != "server" && kind != "broker" {
		return nil, invalid("parameter type must be server or broker, not %q", kind)
	}
	if used := tablesOfTenant(h.Cluster.State(), name, kind); len(used) > 0 {
		return nil, conflict("tenant %q has %d tables, including %s: move them to another tenant first", name, len(used), typedName(used[0]))
	}
	role := map[string]pb.Role{"server": pb.Role_ROLE_SERVER, "broker": pb.Role_ROLE_BROKER}[kind]
	var tunes []*pb.TuneInstance
	for in := range h.Cluster.State().Instances() {
		if in.Role == role && slices.Contains(assign.Tenants(in), name) {
			rest := slices.DeleteFunc(slices.Clone(in.Tags), func(tag string) bool { return assign.TenantOf(tag) == name })
			tunes = append(tunes, &pb.TuneInstance{Id: in.Id, Tags: &pb.TagList{Tags: rest}})
		}
	}
	if err := h.tune(r.Context(), tunes...); err != nil {
		return nil, err
	}
	return changed("Successfully deleted tenant "+name, nil), nil
}

// tenantParams holds the parameters of a tenant rebalance job.
type tenantParams struct {
	Tables []uint32       `json:"tables"`
	AtOnce int            `json:"atOnce"`
	Each   balance.Params `json:"each"`
}

func (h *placementapiService) rebalanceTenant(r *http.Request) (any, error) {
	name, err := h.Resolve.knownTenant(r)
	if err != nil {
		return nil, err
	}
	req, err := readRebalance(r, 1)
	if err != nil {
		return nil, err
	}
	p := tenantParams{AtOnce: 1, Each: req.params}
	if v := r.URL.Query().Get("degreeOfParallelism"); v != "" {
		if p.AtOnce, err = strconv.Atoi(v); err != nil || p.AtOnce < 1 {
			return nil, invalid("degreeOfParallelism must be a positive integer, not %q", v)
		}
	}
	results := map[string]any{}
	for _, tab := range tablesOfTenant(h.Cluster.State(), name, "server") {
		p.Tables = append(p.Tables, tab.Id)
		one, err := h.previewOf(r.Context(), tab, p.Each.KeepConsuming)
		if err != nil {
			return nil, err
		}
		res := pinotResult(one, 0)
		results[typedName(tab)] = map[string]any{"status": res.Status, "rebalanceSummaryResult": res.Summary, "preChecksResult": res.Checks}
	}
	out := map[string]any{"jobId": nil, "rebalanceTableResults": results, "warnings": req.warnings}
	if req.dryRun {
		return out, nil
	}
	params, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	job, err := h.Jobs.beginJob(r.Context(), &pb.Job{Kind: balance.KindTenant, Subject: name, Owner: requester(r), Parameters: params,
		Total: uint64(len(p.Tables)), Locks: []string{"tenant/" + name}})
	if err != nil {
		return nil, err
	}
	out["jobId"] = job.Id
	return out, nil
}

// tenantStep is the job step that rebalances a tenant's tables, AtOnce at a time.
func (mgr *placementService) tenantStep(ctx context.Context, st *state.State, job *pb.Job) (*pb.AdvanceJob, error) {
	var p tenantParams
	if err := json.Unmarshal(job.Parameters, &p); err != nil {
		return &pb.AdvanceJob{Status: pb.JobStatus_JOB_FAILED, Error: err.Error()}, nil
	}
	parts := map[uint32]*pb.Job{}
	open := 0
	for j := range st.Jobs() {
		if j.Parent == job.Number {
			parts[j.TableId] = j
			if state.JobOpen(j) {
				open++
			}
		}
	}
	next := &pb.AdvanceJob{Total: uint64(len(p.Tables))}
	var failed []string
	for _, id := range p.Tables {
		part, tab := parts[id], st.Table(id)
		switch {
		case part == nil && tab != nil && open < p.AtOnce:
			one := balance.Rebalance(tab, &p.Each, job.Owner)
			one.Parent = job.Number
			if _, err := mgr.startRebalance(ctx, one); err != nil && !errors.Is(err, api.ErrConflict) {
				return nil, err
			}
			open++ // after a lock conflict, a later step retries
		case tab == nil || part != nil && !state.JobOpen(part):
			next.Done++
			if part.GetStatus() == pb.JobStatus_JOB_FAILED || part.GetStatus() == pb.JobStatus_JOB_CANCELLED {
				failed = append(failed, part.Subject+": "+part.Error)
			}
		}
	}
	if next.Done == next.Total {
		if next.Status = pb.JobStatus_JOB_DONE; len(failed) > 0 {
			next.Status, next.Error = pb.JobStatus_JOB_FAILED, strings.Join(failed, "; ")
		}
	} else if next.Done == job.Done {
		return nil, nil
	}
	return next, nil
}

func (h *placementapiService) tenantJobs(r *http.Request) (any, error) {
	name, err := h.Resolve.knownTenant(r)
	if err != nil {
		return nil, err
	}
	out := []jobInfo{}
	for j := range h.Cluster.State().Jobs() {
		if j.Kind == balance.KindTenant && j.Subject == name {
			out = append(out, jobInfoOf(j))
		}
	}
	return out, nil
}

func (h *placementapiService) tenantRebalanceStatus(r *http.Request) (any, error) {
	j, err := h.tenantJob(r)
	if err != nil {
		return nil, err
	}
	tables := map[string]string{}
	for part := range h.Cluster.State().Jobs() {
		if part.Parent == j.Number {
			tables[part.Subject] = pinotStatus(part)
		}
	}
	return map[string]any{
		"timeElapsedSinceStartInSeconds": (h.Now().UnixMicro() - j.CreatedMicros) / 1_000_000,
		"tenantRebalanceProgressStats": map[string]any{
			"tableStatusMap": tables, "totalTables": j.Total, "remainingTables": j.Total - j.Done, "startTimeMs": j.CreatedMicros / 1000,
			"completionStatusMsg": j.Error,
		},
		"job": jobInfoOf(j),
	}, nil
}

// tenantJob returns the rebalance of a tenant that a request names.
func (h *placementapiService) tenantJob(r *http.Request) (*pb.Job, error) {
	j := h.Cluster.State().Job(r.PathValue("job"))
	if j.GetKind() != balance.KindTenant {
		return nil, notFound("tenant rebalance %q does not exist", r.PathValue("job"))
	}
	return j, nil
}

func (h *placementapiService) cancelTenantRebalance(r *http.Request) (any, error) {
	j, err := h.tenantJob(r)
	if err != nil {
		return nil, err
	}
	j, err = h.Jobs.steerJob(r.Context(), j.Id, pb.JobStatus_JOB_CANCELLED, "cancelled by "+requester(r))
	if err != nil {
		return nil, err
	}
	return changed("Successfully cancelled tenant rebalance job "+j.Id, nil), nil
}
