package placementapi

import (
	"net/http"
	"slices"
	"strconv"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/tables"
)

func (h *Handlers) instanceRoutes() []httpapi.Route {
	state := [][2]string{{"state", "ONLINE or OFFLINE"}}
	const one = "/instances/{instance}"
	return []httpapi.Route{
		{Method: "GET", Path: "/instances", Summary: "List instance ids", Out: instanceList{}, Handle: h.listInstances},
		{Method: "GET", Path: one, Summary: "Get an instance", Out: instanceDoc{}, Handle: h.getInstance},
		{Method: "DELETE", Path: one, Summary: "Remove an instance that is down and holds no segments", Out: rest.Change{}, Handle: h.removeInstance},
		{Method: "GET", Path: "/tenants", Summary: "List tenants", Out: tenantNames{}, Handle: h.listTenants},
		{Method: "GET", Path: "/brokers", Summary: "List brokers by table and by tenant", Params: state, Out: brokerNamesBy{}, Handle: h.allBrokers},
		{Method: "GET", Path: "/brokers/tables", Summary: "List brokers by table", Params: state, Out: map[string][]string{}, Handle: h.brokersByTable},
		{
			Method:  "GET",
			Path:    "/brokers/tables/{table}",
			Summary: "List the brokers of a table",
			Params:  state,
			Out:     []string{},
			Handle:  h.Resolve.ForTable(h.brokersOfTable),
		},
		{Method: "GET", Path: "/brokers/tenants", Summary: "List brokers by tenant", Params: state, Out: map[string][]string{}, Handle: h.brokersByTenant},
		{Method: "GET", Path: "/brokers/tenants/{tenant}", Summary: "List the brokers of a tenant", Params: state, Out: []string{}, Handle: h.brokersOfTenant},
		{
			Method:  "GET",
			Path:    "/v2/brokers",
			Summary: "List brokers and their addresses by table and by tenant",
			Params:  state,
			Out:     brokersBy{},
			Handle:  h.allBrokersV2,
		},
		{
			Method:  "GET",
			Path:    "/v2/brokers/tables",
			Summary: "List brokers and their addresses by table",
			Params:  state,
			Out:     map[string][]httpapi.Broker{},
			Handle:  h.brokersByTableV2,
		},
		{
			Method:  "GET",
			Path:    "/v2/brokers/tables/{table}",
			Summary: "List the brokers of a table with their addresses",
			Params:  state,
			Out:     []httpapi.Broker{},
			Handle:  h.Resolve.ForTable(h.brokersOfTableV2),
		},
		{
			Method:  "GET",
			Path:    "/v2/brokers/tenants",
			Summary: "List brokers and their addresses by tenant",
			Params:  state,
			Out:     map[string][]httpapi.Broker{},
			Handle:  h.brokersByTenantV2,
		},
		{
			Method:  "GET",
			Path:    "/v2/brokers/tenants/{tenant}",
			Summary: "List the brokers of a tenant with their addresses",
			Params:  state,
			Out:     []httpapi.Broker{},
			Handle:  h.brokersOfTenantV2,
		},
		{
			Method:  "GET",
			Path:    "/tables/livebrokers",
			Summary: "List live brokers by table. Each table name appears both with and without its _OFFLINE or _REALTIME suffix",
			Out:     map[string][]httpapi.Broker{},
			Params:  [][2]string{{"tables", "comma-separated list; default: all"}},
			Handle:  h.liveBrokersByTable,
		},
		{
			Method:  "GET",
			Path:    "/tables/{table}/instances",
			Summary: "List the brokers and servers of a table",
			Params:  [][2]string{{"type", "realtime or offline"}},
			Out:     tableInstances{},
			Handle:  h.Resolve.ForTable(h.tableInstances),
		},
		{Method: "GET", Path: "/liveinstances", Summary: "List the ids of live instances", Out: instanceIDs{}, Handle: h.liveInstances},
	}
}

type instanceList struct {
	Instances []string `json:"instances"`
}

func (h *Handlers) listInstances(*http.Request) (any, error) {
	ids := []string{}
	for in := range h.Cluster.State().Instances() {
		ids = append(ids, in.Id)
	}
	return instanceList{ids}, nil
}

func (h *Handlers) instance(r *http.Request) (*pb.Instance, error) {
	id := r.PathValue("instance")
	in := h.Cluster.State().Instance(id)
	if in == nil {
		return nil, apierr.NotFound("instance %q does not exist", id)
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
	Pools            *map[string]string `json:"pools"` // maps each tag to the instance's pool
	GRPCPort         uint32             `json:"grpcPort"`
	AdminPort        uint32             `json:"adminPort"`
	QueryServicePort int                `json:"queryServicePort"`
	QueryMailboxPort int                `json:"queryMailboxPort"`
	Resources        *map[string]string `json:"systemResourceInfo"`
	Alive            bool               `json:"alive"`
	State            string             `json:"state"`
	Build            string             `json:"build"`
	Joined           int64              `json:"joinedMillis"`
	Draining         bool               `json:"draining"` // segments are being moved off the instance
}

func (h *Handlers) getInstance(r *http.Request) (any, error) {
	in, err := h.instance(r)
	if err != nil {
		return nil, err
	}
	seen := h.Liveness.Observe(r.Context())[in.Id]
	_, grpcPort := lookup.SplitAddr(in.GrpcAddr)
	_, adminPort := lookup.SplitAddr(in.HttpAddr)
	return instanceDoc{
		ID: in.Id, Host: in.Host, Enabled: true, Port: strconv.Itoa(int(in.Port)), Tags: append([]string{}, in.Tags...),
		GRPCPort: grpcPort, AdminPort: adminPort, QueryServicePort: -1, QueryMailboxPort: -1,
		Pools: poolsOf(in), Draining: in.Draining, Alive: seen.Alive, State: seen.State, Build: in.Build, Joined: in.JoinedMicros / 1000,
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

type tenantNames struct {
	Servers []string `json:"SERVER_TENANTS"`
	Brokers []string `json:"BROKER_TENANTS"`
}

func (h *Handlers) listTenants(*http.Request) (any, error) {
	return tenantNames{lookup.Tenants(h.Cluster.State(), pb.Role_ROLE_SERVER), lookup.Tenants(h.Cluster.State(), pb.Role_ROLE_BROKER)}, nil
}

func brokerNames(list []httpapi.Broker) []string {
	out := []string{}
	for _, b := range list {
		out = append(out, b.Instance)
	}
	return out
}

func (h *Handlers) byTable(r *http.Request) map[string][]httpapi.Broker {
	out := map[string][]httpapi.Broker{}
	for t := range h.Cluster.State().Tables() {
		out[t.Name] = h.Resolve.BrokersOf(r, clusterstate.BrokerTenant(t))
	}
	for name, tenant := range h.logicalTenants() {
		out[name] = h.Resolve.BrokersOf(r, tenant)
	}
	return out
}

func (h *Handlers) byTenant(r *http.Request) map[string][]httpapi.Broker {
	out := map[string][]httpapi.Broker{}
	for _, t := range lookup.Tenants(h.Cluster.State(), pb.Role_ROLE_BROKER) {
		out[t] = h.Resolve.BrokersOf(r, t)
	}
	return out
}

func named(m map[string][]httpapi.Broker) map[string][]string {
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
	Tables  map[string][]httpapi.Broker `json:"tables"`
	Tenants map[string][]httpapi.Broker `json:"tenants"`
}

func (h *Handlers) allBrokers(r *http.Request) (any, error) {
	return brokerNamesBy{named(h.byTable(r)), named(h.byTenant(r))}, nil
}

func (h *Handlers) brokersByTable(r *http.Request) (any, error) {
	return named(h.byTable(r)), nil
}
func (h *Handlers) brokersByTenant(r *http.Request) (any, error) {
	return named(h.byTenant(r)), nil
}

func (h *Handlers) allBrokersV2(r *http.Request) (any, error) {
	return brokersBy{h.byTable(r), h.byTenant(r)}, nil
}

func (h *Handlers) brokersByTableV2(r *http.Request) (any, error) {
	return h.byTable(r), nil
}
func (h *Handlers) brokersByTenantV2(r *http.Request) (any, error) {
	return h.byTenant(r), nil
}

func (h *Handlers) brokersOfTableV2(r *http.Request, t *pb.Table) (any, error) {
	return h.Resolve.BrokersOf(r, clusterstate.BrokerTenant(t)), nil
}

func (h *Handlers) brokersOfTable(r *http.Request, t *pb.Table) (any, error) {
	return brokerNames(h.Resolve.BrokersOf(r, clusterstate.BrokerTenant(t))), nil
}

func (h *Handlers) tenant(r *http.Request) (string, error) {
	t := r.PathValue("tenant")
	if known := lookup.Tenants(h.Cluster.State(), pb.Role_ROLE_BROKER); !slices.Contains(known, t) {
		return "", apierr.NotFound("broker tenant %q does not exist%s", t, apierr.DidYouMean(t, known))
	}
	return t, nil
}

func (h *Handlers) brokersOfTenant(r *http.Request) (any, error) {
	t, err := h.tenant(r)
	if err != nil {
		return nil, err
	}
	return brokerNames(h.Resolve.BrokersOf(r, t)), nil
}

func (h *Handlers) brokersOfTenantV2(r *http.Request) (any, error) {
	t, err := h.tenant(r)
	if err != nil {
		return nil, err
	}
	return h.Resolve.BrokersOf(r, t), nil
}

// logicalTenants returns the broker tenant of each logical table. Clients look up brokers by the
// table names in a query.
func (h *Handlers) logicalTenants() map[string]string {
	out, st := map[string]string{}, h.Cluster.State()
	for _, t := range tables.LogicalTables(st) {
		for _, id := range t.Object.Uses {
			if tab := st.Table(id); tab != nil {
				out[t.Config.Name] = clusterstate.BrokerTenant(tab)
			}
		}
	}
	return out
}

func (h *Handlers) liveBrokersByTable(r *http.Request) (any, error) {
	wanted := httpapi.SplitList(r.URL.Query().Get("tables"))
	observed := h.Liveness.Observe(r.Context())
	out := map[string][]httpapi.Broker{}
	add := func(tenant string, names ...string) {
		if len(wanted) > 0 && !slices.ContainsFunc(names, func(name string) bool { return slices.Contains(wanted, name) }) {
			return
		}
		live := slices.DeleteFunc(h.Resolve.BrokersOf(r, tenant), func(b httpapi.Broker) bool { return !observed[b.Instance].Alive })
		for _, name := range names {
			out[name] = live
		}
	}
	for t := range h.Cluster.State().Tables() {
		add(clusterstate.BrokerTenant(t), t.Name, lookup.TypedName(t))
	}
	for name, tenant := range h.logicalTenants() {
		add(tenant, name)
	}
	return out, nil
}

// instancesOfType is Pinot's list of instances by table type.
type instancesOfType struct {
	Type      string   `json:"tableType"`
	Instances []string `json:"instances"`
}

type tableInstances struct {
	Table   string            `json:"tableName"`
	Brokers []instancesOfType `json:"brokers"`
	Servers []instancesOfType `json:"server"`
}

func (h *Handlers) tableInstances(r *http.Request, tab *pb.Table) (any, error) {
	servers := []string{}
	for s := range h.Cluster.State().TableSegments(tab.Id) {
		servers = append(servers, s.Replicas...)
	}
	slices.Sort(servers)
	return tableInstances{tab.Name, []instancesOfType{{tab.Type, brokerNames(h.Resolve.BrokersOf(r, clusterstate.BrokerTenant(tab)))}},
		[]instancesOfType{{tab.Type, slices.Compact(servers)}}}, nil
}

type instanceIDs struct {
	Instances []string `json:"instances"`
}

func (h *Handlers) liveInstances(r *http.Request) (any, error) {
	out := instanceIDs{[]string{}}
	observed := h.Liveness.Observe(r.Context())
	for in := range h.Cluster.State().Instances() {
		if observed[in.Id].Alive {
			out.Instances = append(out.Instances, in.Id)
		}
	}
	return out, nil
}
