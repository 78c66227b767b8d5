package placementapi

import (
	"encoding/json"
	"fmt"
	"net/http"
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
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/internal/plural"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// Tenants are not stored separately. A tenant exists as long as an instance has its tag or a table
// config refers to it.

func (h *Handlers) tenantRoutes() []httpapi.Route {
	const one = "/tenants/{tenant}"
	role := [][2]string{{"type", "server or broker"}}
	return []httpapi.Route{
		{Method: "POST", Path: "/tenants", Summary: "Create a tenant from untagged instances", Body: true, Out: rest.Change{}, Handle: h.postTenant},
		{Method: "PUT", Path: "/tenants", Summary: "Resize a tenant", Body: true, Out: rest.Change{}, Handle: h.postTenant},
		{Method: "GET", Path: one, Summary: "List the instances of a tenant", Params: role, Out: tenantMembers{}, Handle: h.tenantInstances},
		{
			Method:  "GET",
			Path:    one + "/metadata",
			Summary: "List the instances of a tenant by type",
			Params:  role,
			Out:     map[string]any{},
			Handle:  h.tenantMetadata,
		},
		{Method: "GET", Path: one + "/tables", Summary: "List the tables of a tenant", Params: role, Out: httpapi.TableList{}, Handle: h.tenantTables},
		{
			Method:  "DELETE",
			Path:    one,
			Summary: "Delete a tenant by untagging its instances. The request is rejected if a table uses the tenant",
			Params:  role,
			Out:     rest.Change{},
			Handle:  h.deleteTenant,
		},
		{
			Method:  "POST",
			Path:    one + "/rebalance",
			Summary: "Rebalance all tables of a tenant",
			Params: [][2]string{
				{"degreeOfParallelism", "number of tables to rebalance concurrently; default 1"},
				{"dryRun", "if true, only report what would move"},
			},
			Out:    map[string]any{},
			Handle: h.rebalanceTenant,
		},
		{Method: "GET", Path: one + "/rebalanceJobs", Summary: "List the rebalances of a tenant", Out: []rest.JobInfo{}, Handle: h.tenantJobs},
		{
			Method:  "GET",
			Path:    "/tenants/rebalanceStatus/{job}",
			Literal: true,
			Summary: "Get the progress of a tenant rebalance",
			Out:     map[string]any{},
			Handle:  h.tenantRebalanceStatus,
		},
		{Method: "DELETE", Path: "/tenants/rebalance/{job}", Summary: "Cancel the rebalance of a tenant", Out: rest.Change{}, Handle: h.cancelTenantRebalance},
	}
}

func (h *Handlers) postTenant(r *http.Request) (any, error) {
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	doc, tunes, err := h.Placement.PlanTenant(b, nil)
	if err != nil {
		return nil, err
	}
	if err := h.updateInstances(r.Context(), tunes...); err != nil {
		return nil, err
	}
	return httpapi.Changed(fmt.Sprintf("Successfully created or updated tenant %s with %s", doc.Name, plural.Count(len(tunes), "more instance")), nil), nil
}

type tenantMembers struct {
	Name    string   `json:"tenantName"`
	Servers []string `json:"ServerInstances"`
	Brokers []string `json:"BrokerInstances"`
}

func (h *Handlers) tenantInstances(r *http.Request) (any, error) {
	name, err := h.Resolve.KnownTenant(r)
	if err != nil {
		return nil, err
	}
	out := tenantMembers{Name: name, Servers: []string{}, Brokers: []string{}}
	if kind := strings.ToLower(r.URL.Query().Get("type")); kind != "broker" {
		out.Servers = lookup.InstancesWithTag(h.Cluster.State(), pb.Role_ROLE_SERVER,
			assign.ServerTag(name, schema.Offline), assign.ServerTag(name, schema.Realtime))
	}
	if kind := strings.ToLower(r.URL.Query().Get("type")); kind != "server" {
		out.Brokers = lookup.InstancesWithTag(h.Cluster.State(), pb.Role_ROLE_BROKER, assign.BrokerTag(name))
	}
	return out, nil
}

func (h *Handlers) tenantMetadata(r *http.Request) (any, error) {
	name, err := h.Resolve.KnownTenant(r)
	if err != nil {
		return nil, err
	}
	return map[string]any{
		"tenantName": name, "BrokerInstances": lookup.InstancesWithTag(h.Cluster.State(), pb.Role_ROLE_BROKER, assign.BrokerTag(name)),
		"OfflineServerInstances":  lookup.InstancesWithTag(h.Cluster.State(), pb.Role_ROLE_SERVER, assign.ServerTag(name, schema.Offline)),
		"RealtimeServerInstances": lookup.InstancesWithTag(h.Cluster.State(), pb.Role_ROLE_SERVER, assign.ServerTag(name, schema.Realtime)),
	}, nil
}

func (h *Handlers) tenantTables(r *http.Request) (any, error) {
	name, err := h.Resolve.KnownTenant(r)
	if err != nil {
		return nil, err
	}
	tables := []string{}
	for _, tab := range lookup.TablesOfTenant(h.Cluster.State(), name, strings.ToLower(r.URL.Query().Get("type"))) {
		tables = append(tables, lookup.TypedName(tab))
	}
	return httpapi.TableList{Tables: tables}, nil
}

func (h *Handlers) deleteTenant(r *http.Request) (any, error) {
	name, err := h.Resolve.KnownTenant(r)
	if err != nil {
		return nil, err
	}
	kind := strings.ToLower(r.URL.Query().Get("type"))
	if kind != "server" && kind != "broker" {
		return nil, apierr.Invalid("parameter type must be server or broker, not %q", kind)
	}
	if used := lookup.TablesOfTenant(h.Cluster.State(), name, kind); len(used) > 0 {
		return nil, apierr.Conflict("tenant %q has %s, including %s: move them to another tenant first",
			name, plural.Count(len(used), "table"), lookup.TypedName(used[0]))
	}
	role := map[string]pb.Role{"server": pb.Role_ROLE_SERVER, "broker": pb.Role_ROLE_BROKER}[kind]
	var tunes []*pb.InstanceUpdate
	for in := range h.Cluster.State().Instances() {
		if in.Role == role && slices.Contains(assign.Tenants(in), name) {
			rest := slices.DeleteFunc(slices.Clone(in.Tags), func(tag string) bool { return assign.TenantOf(tag) == name })
			tunes = append(tunes, &pb.InstanceUpdate{Id: in.Id, Tags: &pb.TagList{Tags: rest}})
		}
	}
	if err := h.updateInstances(r.Context(), tunes...); err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully deleted tenant "+name, nil), nil
}

func (h *Handlers) rebalanceTenant(r *http.Request) (any, error) {
	name, err := h.Resolve.KnownTenant(r)
	if err != nil {
		return nil, err
	}
	req, err := readRebalance(r, 1)
	if err != nil {
		return nil, err
	}
	p := placement.TenantParams{AtOnce: 1, Each: req.params}
	if v := r.URL.Query().Get("degreeOfParallelism"); v != "" {
		if p.AtOnce, err = strconv.Atoi(v); err != nil || p.AtOnce < 1 {
			return nil, apierr.Invalid("degreeOfParallelism must be a positive integer, not %q", v)
		}
	}
	results := map[string]any{}
	for _, tab := range lookup.TablesOfTenant(h.Cluster.State(), name, "server") {
		p.Tables = append(p.Tables, tab.Id)
		one, err := h.previewOf(r.Context(), tab, p.Each.KeepConsuming)
		if err != nil {
			return nil, err
		}
		res := pinotResult(one, 0)
		results[lookup.TypedName(tab)] = map[string]any{"status": res.Status, "rebalanceSummaryResult": res.Summary, "preChecksResult": res.Checks}
	}
	out := map[string]any{"jobId": nil, "rebalanceTableResults": results, "warnings": req.warnings}
	if req.dryRun {
		return out, nil
	}
	params, err := json.Marshal(p)
	if err != nil {
		return nil, err
	}
	job, err := h.Jobs.Begin(r.Context(), &pb.Job{Kind: balance.KindTenant, Subject: name, Owner: httpapi.Requester(r), Parameters: params,
		Total: uint64(len(p.Tables)), Locks: []string{"tenant/" + name}})
	if err != nil {
		return nil, err
	}
	out["jobId"] = job.Id
	return out, nil
}

func (h *Handlers) tenantJobs(r *http.Request) (any, error) {
	name, err := h.Resolve.KnownTenant(r)
	if err != nil {
		return nil, err
	}
	out := []rest.JobInfo{}
	for j := range h.Cluster.State().Jobs() {
		if j.Kind == balance.KindTenant && j.Subject == name {
			out = append(out, httpapi.JobInfoOf(j))
		}
	}
	return out, nil
}

func (h *Handlers) tenantRebalanceStatus(r *http.Request) (any, error) {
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
		"job": httpapi.JobInfoOf(j),
	}, nil
}

// tenantJob returns the tenant rebalance job named in the request.
func (h *Handlers) tenantJob(r *http.Request) (*pb.Job, error) {
	j := h.Cluster.State().Job(r.PathValue("job"))
	if j.GetKind() != balance.KindTenant {
		return nil, apierr.NotFound("tenant rebalance %q does not exist", r.PathValue("job"))
	}
	return j, nil
}

func (h *Handlers) cancelTenantRebalance(r *http.Request) (any, error) {
	j, err := h.tenantJob(r)
	if err != nil {
		return nil, err
	}
	j, err = h.Jobs.SetStatus(r.Context(), j.Id, pb.JobStatus_JOB_CANCELLED, "cancelled by "+httpapi.Requester(r))
	if err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully cancelled tenant rebalance job "+j.Id, nil), nil
}
