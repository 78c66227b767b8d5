package controller

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
)

func (h *placementapiService) announceRoutes() []route {
	return []route{{method: "POST", path: "/instances", summary: "Register an instance before it starts; its tags and pool override its startup flags",
		in: announced{}, out: change{}, handle: h.announceInstance}}
}

// announced is Pinot's request to register an instance before it starts.
type announced struct {
	Host  string                     `json:"host"`
	Port  uint32                     `json:"port"`
	Type  string                     `json:"type" enum:"SERVER,BROKER,MINION"`
	Tags  []string                   `json:"tags,omitempty"`
	Pools map[string]json.RawMessage `json:"pools,omitempty"` // by tag
	// The other ports are ignored; the instance reports them at startup.
	GRPCPort         int  `json:"grpcPort,omitempty"`
	AdminPort        int  `json:"adminPort,omitempty"`
	QueryServicePort int  `json:"queryServicePort,omitempty"`
	QueryMailboxPort int  `json:"queryMailboxPort,omitempty"`
	QueriesDisabled  bool `json:"queriesDisabled,omitempty"`
}

// instance validates and converts the request.
func (a *announced) instance() (*pb.Instance, error) {
	kinds := map[string]pb.Role{"SERVER": pb.Role_ROLE_SERVER, "BROKER": pb.Role_ROLE_BROKER, "MINION": pb.Role_ROLE_MINION}
	kind := strings.ToUpper(a.Type)
	role := kinds[kind]
	const ports = 1 << 16
	switch {
	case kind == "CONTROLLER":
		return nil, invalid("type must not be CONTROLLER: add a controller with POST /v1/controllers/{id}")
	case role == pb.Role_ROLE_UNSPECIFIED:
		return nil, invalid("type must be SERVER, BROKER or MINION, not %q", a.Type)
	case a.Host == "" || strings.ContainsAny(a.Host, "/ \\%?#"):
		return nil, invalid("host: %q is not a valid host name or address", a.Host)
	case a.Port == 0 || a.Port >= ports:
		return nil, invalid("port: %d is not a valid port", a.Port)
	case a.QueriesDisabled:
		return nil, api.Errorf(http.StatusUnprocessableEntity, "queriesDisabled is not supported: to keep queries off an instance, leave it untagged")
	}
	if why := assign.CheckTags(role, a.Tags); why != "" {
		return nil, invalid("tags: %s", why)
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

// neverStarted reports whether an instance was registered by an operator but has never run, and so
// has no data or version.
func neverStarted(in *pb.Instance) bool {
	return in.Build == "" && in.CommandVersion == 0 && in.SegmentFormat == 0
}

func (h *placementapiService) announceInstance(r *http.Request) (any, error) {
	var doc announced
	if err := readJSON(r, &doc); err != nil {
		return nil, err
	}
	in, err := doc.instance()
	if err != nil {
		return nil, err
	}
	if h.Cluster.State().Instance(in.Id) != nil {
		return nil, conflict("instance %s already exists", in.Id)
	}
	if _, err := h.Cluster.propose(r.Context(), &pb.Command{Body: &pb.Command_PutInstance{PutInstance: &pb.PutInstance{Instance: in}}}); err != nil {
		return nil, err
	}
	return changed("Added instance: "+in.Id, nil), nil
}
