package clusterapi

import (
	"encoding/json"
	"maps"
	"net/http"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/proxy"
	"github.com/alluviumdb/alluvium/controller/settings"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/obs"
)

func (h *Handlers) clusterRoutes() []httpapi.Route {
	return []httpapi.Route{
		{Method: "GET", Path: "/health", Summary: "Readiness check; returns OK", Text: true, Public: true, Raw: obs.Readiness(h.Health)},
		{Method: "GET", Path: "/health/readiness", Summary: "Readiness check; returns OK", Text: true, Public: true, Raw: obs.Readiness(h.Health)},
		{Method: "GET", Path: "/health/liveness", Summary: "Liveness check; returns OK", Text: true, Public: true, Raw: serveLiveness},
		{Method: "GET", Path: "/version", Summary: "Get the version", Out: map[string]string{}, Handle: h.version},
		{Method: "GET", Path: "/cluster/info", Summary: "Get the cluster name", Out: clusterInfo{}, Handle: h.clusterInfo},
		{Method: "GET", Path: "/cluster/configs", Summary: "List cluster settings", Out: map[string]string{}, Handle: h.getSettings},
		{Method: "POST", Path: "/cluster/configs", Summary: "Change cluster settings", In: map[string]string{}, Out: rest.Change{}, Handle: h.postSettings},
		{Method: "DELETE", Path: "/cluster/configs/{name}", Summary: "Reset a cluster setting to its default", Out: rest.Change{}, Handle: h.removeSetting},
		{Method: "GET", Path: "/sql", Summary: "Run a query on a broker", CrossOrigin: true,
			Params: [][2]string{{"sql", "SQL statement"}, {"queryOptions", "key=value;…"}}, Out: json.RawMessage{}, Raw: h.SQL.Serve},
		{Method: "POST", Path: "/sql", Summary: "Run a query on a broker", CrossOrigin: true,
			In: sqlRequest{}, Out: json.RawMessage{}, ReadOnly: true, Raw: h.SQL.Serve},
		{
			Method:  "GET",
			Path:    "/openapi.json",
			Summary: "Get this OpenAPI description",
			Out:     json.RawMessage{},
			Handle:  func(*http.Request) (any, error) { return nil, nil },
		},
	}
}

// sqlRequest is the body of a SQL request. It is a separate type because the OpenAPI document
// derives schema names from Go type names.
type sqlRequest proxy.QueryRequest

func serveLiveness(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Write([]byte("OK")) // an error means that the client is gone
}

func (h *Handlers) version(*http.Request) (any, error) {
	return map[string]string{"alluvium": h.Version}, nil
}

type clusterInfo struct {
	Name   string `json:"clusterName"`
	ID     string `json:"clusterId"`
	Leader string `json:"leader"`
	Index  uint64 `json:"index"`
}

func (h *Handlers) clusterInfo(*http.Request) (any, error) {
	st := h.Cluster.State()
	return clusterInfo{httpapi.ClusterName, st.ClusterID, h.Cluster.Leader(), st.Index}, nil
}

func (h *Handlers) getSettings(*http.Request) (any, error) {
	out := map[string]string{
		settings.ReassignGrace: h.Placement.Grace(h.Cluster.State()).String(), settings.LoadExpiry: settings.DefaultLoadExpiry.String(),
		settings.SnapshotRetention: settings.DefaultSnapshotRetention.String(),
	}
	for k, v := range h.Cluster.State().Settings() {
		out[k] = v
	}
	// Omit internal settings, because clients edit this response and post it back.
	maps.DeleteFunc(out, func(name, _ string) bool { return clusterstate.InternalSetting(name) })
	return out, nil
}

func (h *Handlers) postSettings(r *http.Request) (any, error) {
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var values map[string]string
	if err := json.Unmarshal(b, &values); err != nil {
		return nil, apierr.Invalid("request body must be a JSON object with string values: %s", jsontext.Explain(err))
	}
	for name, v := range values {
		if err := settings.Check(name, v); err != nil {
			return nil, err
		}
	}
	cmds := []*pb.Command{}
	for name, v := range values {
		cmds = append(cmds, &pb.Command{Body: &pb.Command_PutSetting{PutSetting: &pb.PutSetting{Key: name, Value: v}}})
	}
	if err := h.Cluster.ProposeAll(r.Context(), cmds); err != nil {
		return nil, err
	}
	return httpapi.Changed("Updated cluster config", nil), nil
}

func (h *Handlers) putSetting(r *http.Request, p *pb.PutSetting) error {
	_, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_PutSetting{PutSetting: p}})
	return err
}

func (h *Handlers) removeSetting(r *http.Request) (any, error) {
	name := r.PathValue("name")
	if settings.Validator(name) == nil {
		return nil, apierr.NotFound("unrecognized cluster setting %q", name)
	}
	if err := h.putSetting(r, &pb.PutSetting{Key: name, Deleted: true}); err != nil {
		return nil, err
	}
	return httpapi.Changed("Successfully deleted cluster config: "+name, nil), nil
}
