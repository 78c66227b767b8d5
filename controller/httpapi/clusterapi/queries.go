package clusterapi

import (
	"errors"
	"net/http"
	"net/url"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
)

func (h *Handlers) queryRoutes() []httpapi.Route {
	return []httpapi.Route{
		{
			Method:  "GET",
			Path:    "/queries",
			Summary: "List running queries, keyed by broker and query ID",
			Out:     map[string]map[string]string{},
			Handle:  h.runningQueries,
		},
		{
			Method:      "DELETE",
			Path:        "/query/{broker}/{query}",
			Summary:     "Cancel a query; users can always cancel their own queries",
			SelfService: true,
			Out:         cancelled{},
			Handle:      h.cancelQuery,
		},
		{
			Method:      "DELETE",
			Path:        "/clientQuery/{broker}/{query}",
			Summary:     "Cancel a query by its client query id (option clientQueryId)",
			SelfService: true,
			Out:         cancelled{},
			Handle:      h.cancelQuery,
		},
		{
			Method:      "DELETE",
			Path:        "/clientQuery/{query}",
			Summary:     "Cancel a query by its client query id, on any broker",
			SelfService: true,
			Out:         cancelled{},
			Handle:      h.cancelAnywhere,
		},
		{
			Method:   "POST",
			Path:     "/validateMultiStageQuery",
			Summary:  "Validate statements without running them",
			ReadOnly: true,
			In:       statements{},
			Out:      []validation{},
			Handle:   h.validateQueries,
		},
	}
}

type cancelled struct {
	Status string `json:"status"`
}

func (h *Handlers) runningQueries(r *http.Request) (any, error) {
	out := map[string]map[string]string{}
	for _, in := range h.Proxy.LiveBrokers(r.Context()) {
		running := map[string]string{}
		if err := h.Proxy.CallInstance(r, http.MethodGet, in, "/queries", &running); err != nil {
			return nil, err // a partial list would look complete
		}
		out[in.Id] = running
	}
	return out, nil
}

// cancelPath returns the path of the broker endpoint that cancels the query named in the request.
func cancelPath(r *http.Request) string {
	path := "/query/" + url.PathEscape(r.PathValue("query"))
	if strings.HasPrefix(r.URL.Path, "/clientQuery/") {
		path += "?client=true"
	}
	return path
}

func (h *Handlers) cancelQuery(r *http.Request) (any, error) {
	id := r.PathValue("broker")
	in := h.Cluster.State().Instance(id)
	if in.GetRole() != pb.Role_ROLE_BROKER {
		return nil, apierr.NotFound("broker %q does not exist", id)
	}
	var out cancelled
	err := h.Proxy.CallInstance(r, http.MethodDelete, in, cancelPath(r), &out)
	return out, err
}

// cancelAnywhere asks each live broker in turn to cancel the query. If no broker has the query but
// one was unreachable, it returns that error instead of 404, because the query may still be running
// there.
func (h *Handlers) cancelAnywhere(r *http.Request) (any, error) {
	missing := apierr.NotFound("no running query has client query id %q", r.PathValue("query"))
	for _, in := range h.Proxy.LiveBrokers(r.Context()) {
		var out cancelled
		err := h.Proxy.CallInstance(r, http.MethodDelete, in, cancelPath(r), &out)
		if err == nil {
			return out, nil
		}
		if !errors.Is(err, api.ErrNotFound) {
			missing = err
		}
	}
	return nil, missing
}
