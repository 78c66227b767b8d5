package clusterapi

import (
	"net/http"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/httpapi"
)

func (h *Handlers) controllerRoutes() []httpapi.Route {
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    "/v1/controllers",
			Out:     rest.ControllerList{},
			Summary: "List controllers and their status: leader, voter, catching up or waiting to be added",
			Handle:  h.getControllers,
		},
		{
			Method:  "POST",
			Path:    "/v1/controllers/{id}",
			Out:     rest.ControllerList{},
			Summary: "Add a controller that is waiting to join. It becomes a voting member and can optionally replace another controller",
			Params:  [][2]string{{"replaces", "controller to remove once the new one is a voter"}},
			Handle:  h.postController,
		},
		{
			Method:  "DELETE",
			Path:    "/v1/controllers/{id}",
			Out:     rest.ControllerList{},
			Summary: "Remove a controller; rejected if the remaining controllers would have no quorum",
			Handle:  h.deleteController,
		},
		{Method: "POST", Path: "/v1/state/export", Summary: "Export the cluster state as JSON Lines", Records: true,
			Params: [][2]string{{"secrets", "if true, include stream secrets and password verifiers"}}, Raw: h.exportState},
	}
}

// exportState streams the cluster state to the client as JSON Lines.
func (h *Handlers) exportState(w http.ResponseWriter, r *http.Request) {
	secrets, err := httpapi.BoolParam(r, "secrets", false)
	if err == nil {
		err = h.Cluster.CatchUp(r.Context())
	}
	if err != nil {
		httpapi.WriteError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Cache-Control", "no-store")
	if err := h.Cluster.State().Export(w, secrets); err != nil {
		h.Log.Warn("state export was incomplete", "err", err)
		panic(http.ErrAbortHandler) // a truncated response must not look complete
	}
}

func (h *Handlers) getControllers(r *http.Request) (any, error) {
	return h.controllerList(r, &pb.ControllersRequest{})
}

func (h *Handlers) postController(r *http.Request) (any, error) {
	return h.controllerList(r, &pb.ControllersRequest{Add: r.PathValue("id"), Remove: r.URL.Query().Get("replaces")})
}

func (h *Handlers) deleteController(r *http.Request) (any, error) {
	return h.controllerList(r, &pb.ControllersRequest{Remove: r.PathValue("id")})
}

func (h *Handlers) controllerList(r *http.Request, ask *pb.ControllersRequest) (any, error) {
	res, err := h.Members.Controllers(r.Context(), ask)
	if err != nil {
		return nil, err
	}
	out := rest.ControllerList{Status: res.Status, Controllers: []rest.ControllerInfo{}, Warnings: append([]string{}, res.Warnings...)}
	for _, m := range res.Controllers {
		out.Controllers = append(out.Controllers, rest.ControllerInfo{
			ID:    m.Id,
			State: m.State,
			Alive: m.Alive,
			Index: m.Index,
			Raft:  m.RaftAddr,
			HTTP:  m.HttpAddr,
			Build: m.Build,
		})
	}
	return out, nil
}
