package controller

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
)

func (h *clusterapiService) queryRoutes() []route {
	return []route{
		{method: "GET", path: "/queries", summary: "List running queries by broker and id", out: map[string]map[string]string{}, handle: h.runningQueries},
		{method: "DELETE", path: "/query/{broker}/{query}", summary: "Cancel a query; users can always cancel their own queries", own: true, out: cancelled{}, handle: h.cancelQuery},
		{method: "DELETE", path: "/clientQuery/{broker}/{query}", summary: "Cancel a query by its client query id (option clientQueryId)", own: true, out: cancelled{}, handle: h.cancelQuery},
		{method: "DELETE", path: "/clientQuery/{query}", summary: "Cancel a query by its client query id, on any broker", own: true, out: cancelled{}, handle: h.cancelAnywhere},
		{method: "POST", path: "/validateMultiStageQuery", summary: "Validate statements without running them", asks: true, in: statements{}, out: []validation{}, handle: h.validateQueries},
	}
}

type cancelled struct {
	Status string `json:"status"`
}

// callInstance forwards a request to a broker or controller with the caller's credentials, and
// decodes the response into out.
func (c *proxyService) callInstance(r *http.Request, method string, in *pb.Instance, path string, out any) error {
	req, err := http.NewRequestWithContext(r.Context(), method, "http://"+in.HttpAddr+path, nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", c.Gate.Onward(r))
	req.Header.Set(api.PassedHeader, "1") // the instance must not forward it again
	res, err := c.brokers.Do(req)
	if err != nil {
		return api.Errorf(http.StatusBadGateway, "could not reach %s: %v", in.Id, err)
	}
	defer res.Body.Close()
	raw, err := io.ReadAll(io.LimitReader(res.Body, maxResponseBytes))
	if err != nil {
		return api.Errorf(http.StatusBadGateway, "%s: %v", in.Id, err)
	}
	if res.StatusCode != http.StatusOK {
		var refusal Error
		if json.Unmarshal(raw, &refusal) != nil || refusal.Error == "" {
			refusal.Error = strings.TrimSpace(string(raw))
		}
		return api.Errorf(res.StatusCode, "%s", refusal.Error)
	}
	return json.Unmarshal(raw, out)
}

func (c *proxyService) liveBrokers(ctx context.Context) (out []*pb.Instance) {
	observed := c.Liveness.observed(ctx)
	for in := range c.Cluster.State().Instances() {
		if in.Role == pb.Role_ROLE_BROKER && in.HttpAddr != "" && observed[in.Id].alive {
			out = append(out, in)
		}
	}
	return out
}

func (h *clusterapiService) runningQueries(r *http.Request) (any, error) {
	out := map[string]map[string]string{}
	for _, in := range h.Proxy.liveBrokers(r.Context()) {
		running := map[string]string{}
		if err := h.Proxy.callInstance(r, http.MethodGet, in, "/queries", &running); err != nil {
			return nil, err // a partial list would look complete
		}
		out[in.Id] = running
	}
	return out, nil
}

// cancelPath is where a broker cancels the query of a request.
func cancelPath(r *http.Request) string {
	path := "/query/" + url.PathEscape(r.PathValue("query"))
	if strings.HasPrefix(r.URL.Path, "/clientQuery/") {
		path += "?client=true"
	}
	return path
}

func (h *clusterapiService) cancelQuery(r *http.Request) (any, error) {
	id := r.PathValue("broker")
	in := h.Cluster.State().Instance(id)
	if in.GetRole() != pb.Role_ROLE_BROKER {
		return nil, notFound("broker %q does not exist", id)
	}
	var out cancelled
	err := h.Proxy.callInstance(r, http.MethodDelete, in, cancelPath(r), &out)
	return out, err
}

// cancelAnywhere tries all brokers. An unreachable broker is an error, because it may be running
// the query.
func (h *clusterapiService) cancelAnywhere(r *http.Request) (any, error) {
	missing := notFound("no running query has client query id %q", r.PathValue("query"))
	for _, in := range h.Proxy.liveBrokers(r.Context()) {
		var out cancelled
		err := h.Proxy.callInstance(r, http.MethodDelete, in, cancelPath(r), &out)
		if err == nil {
			return out, nil
		}
		if !errors.Is(err, api.ErrNotFound) {
			missing = err
		}
	}
	return nil, missing
}

const maxResponseBytes = 8 << 20

// nextBrokerIndex returns a counter for round-robin broker selection.
func (c *proxyService) nextBrokerIndex() int { return int(c.nextBroker.Add(1)) }
