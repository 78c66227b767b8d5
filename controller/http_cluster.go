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
	rs := slices.Concat(
		c.schemaRoutes(),
		c.tableRoutes(),
		c.segmentRoutes(),
		c.instanceRoutes(),
		c.clusterRoutes(),
		c.loadRoutes(),
		c.reloadRoutes(),
		c.jobRoutes(),
		c.taskRoutes(),
		c.backupRoutes(),
		c.rebalanceRoutes(),
		c.tuneRoutes(),
		c.tenantRoutes(),
		c.partsRoutes(),
		c.userRoutes(),
		c.roleRoutes(),
		c.sessionRoutes(),
		c.summaryRoutes(),
		c.eventRoutes(),
		c.auditRoutes(),
		c.activityRoutes(),
		c.suggestRoutes(),
		c.consumptionRoutes(),
		c.versionRoutes(),
		c.applyRoutes(),
		c.adminRoutes(),
		c.statusRoutes(),
		c.boundaryRoutes(),
		c.queryRoutes(),
		c.dashboardRoutes(),
		c.scaleRoutes(),
		c.controllerRoutes(),
		c.disableRoutes(),
		c.keyRoutes(),
		c.careRoutes(),
		c.fileRoutes(),
		c.replaceRoutes(),
		c.ingestRoutes(),
		c.consumerRoutes(),
		c.indexRoutes(),
		c.clusterViewRoutes(),
		c.logicalRoutes(),
		c.announceRoutes(),
		c.tenantPartsRoutes(),
		c.zkRoutes(),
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

func (c *Controller) clusterRoutes() []route {
	return []route{
		{method: "GET", path: "/health", summary: "Readiness check; returns OK", text: true, public: true, raw: obs.Readiness(c.Health)},
		{method: "GET", path: "/health/readiness", summary: "Readiness check; returns OK", text: true, public: true, raw: obs.Readiness(c.Health)},
		{method: "GET", path: "/health/liveness", summary: "Liveness check; returns OK", text: true, public: true, raw: liveness},
		{method: "GET", path: "/version", summary: "Get the version", out: map[string]string{}, handle: c.version},
		{method: "GET", path: "/cluster/info", summary: "Get the cluster name", out: clusterInfo{}, handle: c.clusterInfo},
		{method: "GET", path: "/cluster/configs", summary: "List cluster settings", out: map[string]string{}, handle: c.getSettings},
		{method: "POST", path: "/cluster/configs", summary: "Change cluster settings", in: map[string]string{}, out: change{}, handle: c.postSettings},
		{method: "DELETE", path: "/cluster/configs/{name}", summary: "Reset a cluster setting to its default", out: change{}, handle: c.removeSetting},
		{method: "GET", path: "/sql", summary: "Run a query on a broker",
			params: [][2]string{{"sql", "SQL statement"}, {"queryOptions", "key=value;…"}}, out: json.RawMessage{}, raw: c.proxySQL},
		{method: "POST", path: "/sql", summary: "Run a query on a broker", in: sqlRequest{}, out: json.RawMessage{}, asks: true, raw: c.proxySQL},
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

func liveness(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write([]byte("OK")) // an error means that the client is gone
}

func (c *Controller) version(*http.Request) (any, error) {
	return map[string]string{"alluvium": c.cfg.Version}, nil
}

// clusterName is what Pinot's clients see as the name of the cluster.
const clusterName = "alluvium"

type clusterInfo struct {
	Name   string `json:"clusterName"`
	ID     string `json:"clusterId"`
	Leader string `json:"leader"`
	Index  uint64 `json:"index"`
}

func (c *Controller) clusterInfo(*http.Request) (any, error) {
	st := c.State()
	return clusterInfo{clusterName, st.ClusterID, c.leader(), st.Index}, nil
}

func (c *Controller) getSettings(*http.Request) (any, error) {
	out := map[string]string{
		settingGrace: c.grace(c.State()).String(), settingLoadExpiry: c.cfg.LoadExpiry.String(),
		settingSnapshots: c.cfg.RetiredKeep.String(),
	}
	for k, v := range c.State().Settings() {
		out[k] = v
	}
	maps.DeleteFunc(out, func(name, _ string) bool { return api.InternalSetting(name) }) // clients post this document back
	return out, nil
}

func (c *Controller) postSettings(r *http.Request) (any, error) {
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
	if err := c.proposeAll(r.Context(), cmds); err != nil {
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

func (c *Controller) putSetting(r *http.Request, p *pb.PutSetting) error {
	_, err := c.propose(r.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: p}})
	return err
}

func (c *Controller) removeSetting(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if settingCheck(name) == nil {
		return nil, notFound("unrecognized cluster setting %q", name)
	}
	if err := c.putSetting(r, &pb.PutSetting{Key: name, Deleted: true}); err != nil {
		return nil, err
	}
	return changed("Successfully deleted cluster config: "+name, nil), nil
}
