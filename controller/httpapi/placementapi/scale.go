package placementapi

import (
	"encoding/json"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/placement"
	"github.com/alluviumdb/alluvium/controller/scale"
)

func (h *Handlers) scaleRoutes() []httpapi.Route {
	return []httpapi.Route{{
		Method:  "GET",
		Path:    "/v1/scale",
		Summary: "Get the recommended number of instances for each component type and tenant, with the reason",
		Params:  [][2]string{{"role", "filter by role: broker, server or minion"}, {"tenant", "filter by tenant"}},
		Out:     placement.ScaleAdvice{},
		Handle:  h.getScale,
	}}
}

func (h *Handlers) getScale(r *http.Request) (any, error) {
	res, err := h.Advisor.Scale(r.Context())
	if err != nil {
		return nil, err
	}
	var all placement.ScaleAdvice
	if err := json.Unmarshal(res.Advice, &all); err != nil {
		return nil, err
	}
	role, tenant := r.URL.Query().Get("role"), r.URL.Query().Get("tenant")
	out := placement.ScaleAdvice{AsOf: all.AsOf, Groups: []scale.Advice{}}
	for _, a := range all.Groups {
		if (role == "" || strings.EqualFold(role, a.Role)) && (tenant == "" || tenant == a.Tenant) {
			out.Groups = append(out.Groups, a)
		}
	}
	if len(out.Groups) == 0 && role+tenant != "" {
		return nil, apierr.NotFound("no scaling group has role %q and tenant %q", role, tenant)
	}
	return out, nil
}
