package placementapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/httpapi"
)

func (h *Handlers) registerRoutes() []httpapi.Route {
	return []httpapi.Route{{
		Method:  "POST",
		Path:    "/instances",
		Summary: "Register an instance before it starts. The registered tags and pool override the instance's startup flags",
		In:      announced{},
		Out:     rest.Change{},
		Handle:  h.registerInstance,
	}}
}

// announced is Pinot's request to register an instance before it starts.
type announced struct {
	Host  string                     `json:"host"`
	Port  uint32                     `json:"port"`
	Type  string                     `json:"type" enum:"SERVER,BROKER,MINION"`
	Tags  []string                   `json:"tags,omitempty"`
	Pools map[string]json.RawMessage `json:"pools,omitempty"` // the instance's pool (failure domain) for each tag
	// The following ports are accepted for compatibility with Pinot with a warning, because the
	// instance reports its ports at startup.
	GRPCPort         int  `json:"grpcPort,omitempty"`
	AdminPort        int  `json:"adminPort,omitempty"`
	QueryServicePort int  `json:"queryServicePort,omitempty"`
	QueryMailboxPort int  `json:"queryMailboxPort,omitempty"`
	QueriesDisabled  bool `json:"queriesDisabled,omitempty"`
}

// instance validates the registration request and converts it to a pb.Instance.
func (a *announced) instance() (*pb.Instance, error) {
	kinds := map[string]pb.Role{"SERVER": pb.Role_ROLE_SERVER, "BROKER": pb.Role_ROLE_BROKER, "MINION": pb.Role_ROLE_MINION}
	kind := strings.ToUpper(a.Type)
	role := kinds[kind]
	const ports = 1 << 16
	switch {
	case kind == "CONTROLLER":
		return nil, apierr.Invalid("type must not be CONTROLLER: add a controller with POST /v1/controllers/{id}")
	case role == pb.Role_ROLE_UNSPECIFIED:
		return nil, apierr.Invalid("type must be SERVER, BROKER or MINION, not %q", a.Type)
	case a.Host == "" || strings.ContainsAny(a.Host, "/ \\%?#"):
		return nil, apierr.Invalid("host: %q is not a valid host name or address", a.Host)
	case a.Port == 0 || a.Port >= ports:
		return nil, apierr.Invalid("port: %d is not a valid port", a.Port)
	case a.QueriesDisabled:
		return nil, api.Errorf(http.StatusUnprocessableEntity, "queriesDisabled is not supported: to keep queries off an instance, leave it untagged")
	}
	if why := assign.CheckTags(role, a.Tags); why != "" {
		return nil, apierr.Invalid("tags: %s", why)
	}
	pool, err := onePool(nil, a.Pools)
	if err != nil {
		return nil, err
	}
	in := &pb.Instance{Id: fmt.Sprintf("%s%s_%s_%d", kind[:1], strings.ToLower(kind[1:]), a.Host, a.Port), Role: role, Host: a.Host, Port: a.Port,
		Tags: a.Tags, TagsSet: a.Tags != nil}
	if pool != nil {
		in.Pool, in.PoolSet = *pool, true
	}
	return in, nil
}

func (h *Handlers) registerInstance(r *http.Request) (any, error) {
	var doc announced
	if err := httpapi.ReadJSON(r, &doc); err != nil {
		return nil, err
	}
	in, err := doc.instance()
	if err != nil {
		return nil, err
	}
	if h.Cluster.State().Instance(in.Id) != nil {
		return nil, apierr.Conflict("instance %s already exists", in.Id)
	}
	if _, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: in}}}); err != nil {
		return nil, err
	}
	var warnings []string
	if max(doc.GRPCPort, doc.AdminPort, doc.QueryServicePort, doc.QueryMailboxPort) > 0 {
		warnings = []string{"grpcPort, adminPort, queryServicePort and queryMailboxPort have no effect: an instance reports its own ports when it starts"}
	}
	return httpapi.Changed("Added instance: "+in.Id, warnings), nil
}
