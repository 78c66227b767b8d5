package controller

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/jsontext"
	"github.com/alluviumdb/alluvium/internal/obs"
)

// routes lists the whole HTTP API.
func (c *Controller) routes() []route {
	cfg, resolve := &c.cfg, c.newResolver()
	sqlProxy := &sqlService{Proxy: c.proxy, ReadsOnly: cfg.ReadsOnly}
	rs := slices.Concat(
		(&tableapiService{
			Cluster: c.cluster, Authz: c.authz, Jobs: c.jobs, Placement: c.placement, Reporter: c.reporter,
			Boundaries: c.boundaries, Tables: c.tables, Encryption: c.encryption, Backups: c.backups,
			Resolve: resolve, Log: c.log, UploadDir: c.uploadDir(), DeepStore: cfg.DeepStore, Keys: cfg.Keys,
			KeyCheck: cfg.KeyCheck, TempFS: cfg.TempFS, Now: cfg.Now, PreviewRecord: cfg.PreviewRecord,
			RenameColumns: cfg.RenameColumns, Suggest: cfg.Suggest,
		}).Routes(),
		(&segmentapiService{
			Cluster: c.cluster, Liveness: c.liveness, Proxy: c.proxy, Reporter: c.reporter, Offsets: c.offsets,
			Resolve: resolve, Log: c.log, Now: cfg.Now,
		}).Routes(),
		(&streamapiService{
			Cluster: c.cluster, Liveness: c.liveness, Reporter: c.reporter, Offsets: c.offsets, Resolve: resolve,
			Log: c.log, Now: cfg.Now,
		}).Routes(),
		(&loadapiService{
			Cluster: c.cluster, Proxy: c.proxy, Loads: c.loads, Resolve: resolve, DeepStore: cfg.DeepStore,
		}).Routes(),
		(&placementapiService{
			Cluster: c.cluster, Liveness: c.liveness, Jobs: c.jobs, Placement: c.placement, Advisor: c.advisor,
			Resolve: resolve, Now: cfg.Now,
		}).Routes(),
		(&taskapiService{
			Cluster: c.cluster, Liveness: c.liveness, Authz: c.authz, Proxy: c.proxy, Jobs: c.jobs,
			Boundaries: c.boundaries, Loads: c.loads, GC: c.gc, Subtasks: c.subtasks, Resolve: resolve, Now: cfg.Now,
			CheckCondition: cfg.CheckCondition,
		}).Routes(),
		(&authapiService{Cluster: c.cluster, Authz: c.authz, Log: c.log, Gate: c.gate}).Routes(),
		newdashboardapiService(dashboardapiServiceConfig{
			Cluster: c.cluster, Authz: c.authz, SQL: sqlProxy, Log: c.log, Gate: c.gate, Secret: cfg.Secret,
			Now: cfg.Now, TableNames: cfg.TableNames, ReadsOnly: cfg.ReadsOnly,
		}).Routes(),
		(&clusterapiService{
			Cluster: c.cluster, Liveness: c.liveness, Members: c.members, Authz: c.authz, Proxy: c.proxy,
			Placement: c.placement, Reporter: c.reporter, Tables: c.tables, AuditLog: c.auditLog, Resolve: resolve,
			SQL: sqlProxy, Log: c.log, Started: c.begun, Health: c.Health, PeriodicTasks: c.periodicTasks, ID: cfg.ID,
			DataDir: cfg.DataDir, AdvertiseHTTP: cfg.AdvertiseHTTP, AdvertiseGRPC: cfg.AdvertiseGRPC,
			AdvertiseRaft: cfg.AdvertiseRaft, Demo: cfg.Demo, Version: cfg.Version, Lease: cfg.Lease,
			LoadExpiry: cfg.LoadExpiry, RetiredKeep: cfg.RetiredKeep, Now: cfg.Now, TableNames: cfg.TableNames,
			QueryOffset: cfg.QueryOffset,
		}).Routes(),
		lackingRoutes(),
	)
	document := encodeJSON(openAPI(rs, c.cfg.Version))
	for i := range rs {
		if rs[i].path == "/openapi.json" {
			rs[i].handle = func(*http.Request) (any, error) { return document, nil }
		}
	}
	return rs
}

func (h *clusterapiService) clusterRoutes() []route {
	return []route{
		{method: "GET", path: "/health", summary: "Readiness check; returns OK", text: true, public: true, raw: obs.Readiness(h.Health)},
		{method: "GET", path: "/health/readiness", summary: "Readiness check; returns OK", text: true, public: true, raw: obs.Readiness(h.Health)},
		{method: "GET", path: "/health/liveness", summary: "Liveness check; returns OK", text: true, public: true, raw: serveLiveness},
		{method: "GET", path: "/version", summary: "Get the version", out: map[string]string{}, handle: h.version},
		{method: "GET", path: "/cluster/info", summary: "Get the cluster name", out: clusterInfo{}, handle: h.clusterInfo},
		{method: "GET", path: "/cluster/configs", summary: "List cluster settings", out: map[string]string{}, handle: h.getSettings},
		{method: "POST", path: "/cluster/configs", summary: "Change cluster settings", in: map[string]string{}, out: change{}, handle: h.postSettings},
		{method: "DELETE", path: "/cluster/configs/{name}", summary: "Reset a cluster setting to its default", out: change{}, handle: h.removeSetting},
		{method: "GET", path: "/sql", summary: "Run a query on a broker",
			params: [][2]string{{"sql", "SQL statement"}, {"queryOptions", "key=value;…"}}, out: json.RawMessage{}, raw: h.SQL.proxySQL},
		{method: "POST", path: "/sql", summary: "Run a query on a broker", in: sqlRequest{}, out: json.RawMessage{}, asks: true, raw: h.SQL.proxySQL},
		{method: "GET", path: "/openapi.json", summary: "Get this OpenAPI description", out: json.RawMessage{}, handle: func(*http.Request) (any, error) { return nil, nil }},
	}
}

// sqlRequest gives the type its name in the OpenAPI document.
type sqlRequest queryRequest

// queryRequest is the body of a query to a broker.
type queryRequest struct {
	SQL     string `json:"sql"`
	Options string `json:"queryOptions,omitempty"`
	Trace   bool   `json:"trace,omitempty"`
}

func serveLiveness(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write([]byte("OK")) // an error means that the client is gone
}

func (h *clusterapiService) version(*http.Request) (any, error) {
	return map[string]string{"alluvium": h.Version}, nil
}

// clusterName is what Pinot's clients see as the name of the cluster.
const clusterName = "alluvium"

type clusterInfo struct {
	Name   string `json:"clusterName"`
	ID     string `json:"clusterId"`
	Leader string `json:"leader"`
	Index  uint64 `json:"index"`
}

func (h *clusterapiService) clusterInfo(*http.Request) (any, error) {
	st := h.Cluster.State()
	return clusterInfo{clusterName, st.ClusterID, h.Cluster.leader(), st.Index}, nil
}

func (h *clusterapiService) getSettings(*http.Request) (any, error) {
	out := map[string]string{
		settingGrace: h.Placement.grace(h.Cluster.State()).String(), settingLoadExpiry: h.LoadExpiry.String(),
		settingSnapshots: h.RetiredKeep.String(),
	}
	for k, v := range h.Cluster.State().Settings() {
		out[k] = v
	}
	maps.DeleteFunc(out, func(name, _ string) bool { return api.InternalSetting(name) }) // clients post this document back
	return out, nil
}

func (h *clusterapiService) postSettings(r *http.Request) (any, error) {
	b, err := readBody(r)
	if err != nil {
		return nil, err
	}
	var values map[string]string
	if err := json.Unmarshal(b, &values); err != nil {
		return nil, invalid("request body must be a JSON object with string values: %s", jsontext.Explain(err))
	}
	for name, v := range values {
		if err := checkSetting(name, v); err != nil {
			return nil, err
		}
	}
	cmds := []*pb.Command{}
	for name, v := range values {
		cmds = append(cmds, &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: name, Value: v}}})
	}
	if err := h.Cluster.proposeAll(r.Context(), cmds); err != nil {
		return nil, err
	}
	return changed("Updated cluster config", nil), nil
}

func checkSetting(name, value string) error {
	check := settingCheck(name)
	if check == nil {
		known := make([]string, 0, len(settings))
		for k := range settings {
			known = append(known, k)
		}
		return invalid("unrecognized cluster setting %q%s", name, didYouMean(name, known))
	}
	if err := check(value); err != nil {
		return invalid("%s %v", name, err)
	}
	return nil
}

func (h *clusterapiService) putSetting(r *http.Request, p *pb.PutSetting) error {
	_, err := h.Cluster.propose(r.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: p}})
	return err
}

func (h *clusterapiService) removeSetting(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if settingCheck(name) == nil {
		return nil, notFound("unrecognized cluster setting %q", name)
	}
	if err := h.putSetting(r, &pb.PutSetting{Key: name, Deleted: true}); err != nil {
		return nil, err
	}
	return changed("Successfully deleted cluster config: "+name, nil), nil
}
