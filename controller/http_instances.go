package controller

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/state"
)

func (h *placementapiService) instanceRoutes() []route {
	state := [][2]string{{"state", "ONLINE or OFFLINE"}}
	const one = "/instances/{instance}"
	return []route{
		{method: "GET", path: "/instances", summary: "List instance ids", out: instanceList{}, handle: h.listInstances},
		{method: "GET", path: one, summary: "Get an instance", out: instanceDoc{}, handle: h.getInstance},
		{method: "DELETE", path: one, summary: "Remove an instance that is down and holds no segments", out: change{}, handle: h.removeInstance},
		{method: "GET", path: "/tenants", summary: "List tenants", out: tenantNames{}, handle: h.listTenants},
		{method: "GET", path: "/brokers", summary: "List brokers by table and by tenant", params: state, out: brokerNamesBy{}, handle: h.allBrokers},
		{method: "GET", path: "/brokers/tables", summary: "List brokers by table", params: state, out: map[string][]string{}, handle: h.brokersByTable},
		{method: "GET", path: "/brokers/tables/{table}", summary: "List the brokers of a table", params: state, out: []string{}, handle: h.brokersOfTable},
		{method: "GET", path: "/brokers/tenants", summary: "List brokers by tenant", params: state, out: map[string][]string{}, handle: h.brokersByTenant},
		{method: "GET", path: "/brokers/tenants/{tenant}", summary: "List the brokers of a tenant", params: state, out: []string{}, handle: h.brokersOfTenant},
		{method: "GET", path: "/v2/brokers", summary: "List brokers and their addresses by table and by tenant", params: state, out: brokersBy{}, handle: h.allBrokersV2},
		{method: "GET", path: "/v2/brokers/tables", summary: "List brokers and their addresses by table", params: state, out: map[string][]broker{}, handle: h.brokersByTableV2},
		{method: "GET", path: "/v2/brokers/tables/{table}", summary: "List the brokers of a table with their addresses", params: state, out: []broker{}, handle: h.brokersOfTableV2},
		{method: "GET", path: "/v2/brokers/tenants", summary: "List brokers and their addresses by tenant", params: state, out: map[string][]broker{}, handle: h.brokersByTenantV2},
		{method: "GET", path: "/v2/brokers/tenants/{tenant}", summary: "List the brokers of a tenant with their addresses", params: state, out: []broker{}, handle: h.brokersOfTenantV2},
		{method: "GET", path: "/tables/livebrokers", summary: "List live brokers by table, with and without the type suffix", out: map[string][]broker{},
			params: [][2]string{{"tables", "comma-separated list; default: all"}}, handle: h.liveBrokersByTable},
		{method: "GET", path: "/tables/{table}/instances", summary: "List the brokers and servers of a table", params: [][2]string{{"type", "realtime or offline"}}, out: tableInstances{}, handle: h.tableInstances},
		{method: "GET", path: "/liveinstances", summary: "List the ids of live instances", out: instanceIDs{}, handle: h.liveInstances},
	}
}

type instanceList struct {
	Instances []string `json:"instances"`
}

func (h *placementapiService) listInstances(*http.Request) (any, error) {
	ids := []string{}
	for in := range h.Cluster.State().Instances() {
		ids = append(ids, in.Id)
	}
	return instanceList{ids}, nil
}

func (h *placementapiService) instance(r *http.Request) (*pb.Instance, error) {
	id := r.PathValue("instance")
	in := h.Cluster.State().Instance(id)
	if in == nil {
		return nil, notFound("instance %q does not exist", id)
	}
	return in, nil
}

// instanceDoc is Pinot's instance document plus liveness.
type instanceDoc struct {
	ID               string             `json:"instanceName"`
	Host             string             `json:"hostName"`
	Enabled          bool               `json:"enabled"`
	Port             string             `json:"port"`
	Tags             []string           `json:"tags"`
	Pools            *map[string]string `json:"pools"` // by tag
	GRPCPort         uint32             `json:"grpcPort"`
	AdminPort        uint32             `json:"adminPort"`
	QueryServicePort int                `json:"queryServicePort"`
	QueryMailboxPort int                `json:"queryMailboxPort"`
	Resources        *map[string]string `json:"systemResourceInfo"`
	Alive            bool               `json:"alive"`
	State            string             `json:"state"`
	Build            string             `json:"build"`
	Joined           int64              `json:"joinedMillis"`
	Draining         bool               `json:"draining"` // its segments are being moved away
}

func (h *placementapiService) getInstance(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	seen := h.Liveness.observed(r.Context())[in.Id]
	_, grpcPort := splitAddr(in.GrpcAddr)
	_, adminPort := splitAddr(in.HttpAddr)
	return instanceDoc{
		ID: in.Id, Host: in.Host, Enabled: true, Port: strconv.Itoa(int(in.Port)), Tags: append([]string{}, in.Tags...),
		GRPCPort: grpcPort, AdminPort: adminPort, QueryServicePort: -1, QueryMailboxPort: -1,
		Pools: poolsOf(in), Draining: in.Draining, Alive: seen.alive, State: seen.state, Build: in.Build, Joined: in.JoinedMicros / 1000,
	}, nil
}

// poolsOf returns an instance's pool by tag, as Pinot reports it.
func poolsOf(in *pb.Instance) *map[string]string {
	if in.Pool == "" {
		return nil
	}
	out := map[string]string{}
	for _, tag := range in.Tags {
		out[tag] = in.Pool
	}
	return &out
}

// tenants returns the names of the tenants that instances of a role serve.
func tenants(st *state.State, role pb.Role) []string {
	out := []string{}
	for in := range st.Instances() {
		if in.Role == role {
			out = append(out, assign.Tenants(in)...)
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

type tenantNames struct {
	Servers []string `json:"SERVER_TENANTS"`
	Brokers []string `json:"BROKER_TENANTS"`
}

func (h *placementapiService) listTenants(*http.Request) (any, error) {
	return tenantNames{tenants(h.Cluster.State(), pb.Role_ROLE_SERVER), tenants(h.Cluster.State(), pb.Role_ROLE_BROKER)}, nil
}

// broker is a broker's address in Pinot's format.
type broker struct {
	Instance string `json:"instanceName"`
	Host     string `json:"host"`
	Port     uint32 `json:"port"`
}

// brokersOf returns the brokers of a tenant in the state that the request asks
// for: ONLINE, OFFLINE, or any.
func (rs *resolveService) brokersOf(r *http.Request, tenant string) []broker {
	want := r.URL.Query().Get("state")
	observed := rs.Liveness.observed(r.Context())
	out := []broker{}
	for in := range rs.Cluster.State().Instances() {
		if in.Role != pb.Role_ROLE_BROKER || !assign.Carries(in, assign.BrokerTag(tenant)) {
			continue
		}
		if up := observed[in.Id].serves(); want == "ONLINE" && !up || want == "OFFLINE" && up {
			continue
		}
		out = append(out, broker{in.Id, in.Host, in.Port})
	}
	return out
}

func brokerNames(list []broker) []string {
	out := []string{}
	for _, b := range list {
		out = append(out, b.Instance)
	}
	return out
}

func (h *placementapiService) byTable(r *http.Request) map[string][]broker {
	out := map[string][]broker{}
	for t := range h.Cluster.State().Tables() {
		out[t.Name] = h.Resolve.brokersOf(r, api.BrokerTenant(t))
	}
	for name, tenant := range h.logicalTenants() {
		out[name] = h.Resolve.brokersOf(r, tenant)
	}
	return out
}

func (h *placementapiService) byTenant(r *http.Request) map[string][]broker {
	out := map[string][]broker{}
	for _, t := range tenants(h.Cluster.State(), pb.Role_ROLE_BROKER) {
		out[t] = h.Resolve.brokersOf(r, t)
	}
	return out
}

func named(m map[string][]broker) map[string][]string {
	out := map[string][]string{}
	for k, v := range m {
		out[k] = brokerNames(v)
	}
	return out
}

type brokerNamesBy struct {
	Tables  map[string][]string `json:"tables"`
	Tenants map[string][]string `json:"tenants"`
}

type brokersBy struct {
	Tables  map[string][]broker `json:"tables"`
	Tenants map[string][]broker `json:"tenants"`
}

func (h *placementapiService) allBrokers(r *http.Request) (any, error) {
	return brokerNamesBy{named(h.byTable(r)), named(h.byTenant(r))}, nil
}

func (h *placementapiService) brokersByTable(r *http.Request) (any, error) {
	return named(h.byTable(r)), nil
}
func (h *placementapiService) brokersByTenant(r *http.Request) (any, error) {
	return named(h.byTenant(r)), nil
}

func (h *placementapiService) allBrokersV2(r *http.Request) (any, error) {
	return brokersBy{h.byTable(r), h.byTenant(r)}, nil
}

func (h *placementapiService) brokersByTableV2(r *http.Request) (any, error) {
	return h.byTable(r), nil
}
func (h *placementapiService) brokersByTenantV2(r *http.Request) (any, error) {
	return h.byTenant(r), nil
}

func (h *placementapiService) brokersOfTableV2(r *http.Request) (any, error) {
	t, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	return h.Resolve.brokersOf(r, api.BrokerTenant(t)), nil
}

func (h *placementapiService) brokersOfTable(r *http.Request) (any, error) {
	t, err := h.Resolve.table(r)
	if err != nil {
		return nil, err
	}
	return brokerNames(h.Resolve.brokersOf(r, api.BrokerTenant(t))), nil
}

func (h *placementapiService) tenant(r *http.Request) (string, error) {
	t := r.PathValue("tenant")
	if known := tenants(h.Cluster.State(), pb.Role_ROLE_BROKER); !slices.Contains(known, t) {
		return "", notFound("broker tenant %q does not exist%s", t, didYouMean(t, known))
	}
	return t, nil
}

func (h *placementapiService) brokersOfTenant(r *http.Request) (any, error) {
	t, err := h.tenant(r)
	if err != nil {
		return nil, err
	}
	return brokerNames(h.Resolve.brokersOf(r, t)), nil
}

func (h *placementapiService) brokersOfTenantV2(r *http.Request) (any, error) {
	t, err := h.tenant(r)
	if err != nil {
		return nil, err
	}
	return h.Resolve.brokersOf(r, t), nil
}
