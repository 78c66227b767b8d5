package httpapi

import (
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/assign"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/members"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
)

// Resolver finds the objects that a request names. Missing objects are 404 errors.
// Set its exported fields before use; options are documented in controller.Config.
type Resolver struct {
	Cluster  *proposer.Proposer
	Liveness *members.Tracker
	Authz    *authz.Authorizer
}

// CheckAccess returns an error if the caller, who is not an administrator, lacks the privilege that
// route rt requires. If the parameter need is nonzero, that privilege is required instead of the
// route's default.
func (rs *Resolver) CheckAccess(r *http.Request, rt *Route, need access.Action) error {
	privileges := rs.Authz.Privileges(r.Context())
	// The name must resolve as it does in Tables, or a handler could reach a table that was not checked.
	raw, _ := schema.SplitTableName(r.PathValue("table"))
	parts := rs.Cluster.State().TablesNamed(raw)
	table, ofTable := authz.ObjectOfTables(parts)
	switch reads := !rt.mutates(); {
	case need != 0:
	case rt.SelfService && len(privileges.Filters()) > 0:
		need = access.Administer
	case rt.SelfService, rt.ReadOnly, reads && readableByAll[rt.Path]:
		return nil
	case rt.Ingests:
		if !ofTable || privileges.On(table, 0).Has(access.Insert) {
			return nil
		}
		return authz.Forbidden(r.Context(), "the INSERT privilege on table %q", table.Name)
	case reads && ofTable && rs.Authz.OwnerLostBase(parts[0]) && (exposesRows[rt.Path] || !privileges.Can(access.Monitor)):
		return api.Errorf(http.StatusForbidden, "permission denied: the owner of view %q may no longer read its table", table.Name)
	case reads && exposesRows[rt.Path]:
		if ofTable && !privileges.Owns(table) {
			return authz.Forbidden(r.Context(), "ownership of table %q", table.Name)
		}
		return rs.Authz.RequireAllRows(r.Context(), parts)
	case reads && ofTable:
		hidden := func(from access.Object) bool { return privileges.Restricted(from) && !privileges.CanViewStats(from) }
		if privileges.CanViewStats(table) && !slices.ContainsFunc(rs.Authz.ViewSources(parts), hidden) {
			return nil
		}
		return authz.Forbidden(r.Context(), "the SELECT privilege on all rows and columns of table %q (or MONITOR, if no policy hides its rows)", table.Name)
	case reads:
		need = access.Monitor
	case ofTable && tableScoped[rt.Path[strings.LastIndex(rt.Path, "/")+1:]] && len(privileges.Filters()) == 0 && privileges.On(table, 0).Has(access.Operate):
		return nil
	default:
		need = access.Operate
	}
	return rs.Authz.Require(r.Context(), need)
}

// Tables returns the table in the request path, or both tables of a hybrid pair, REALTIME first.
func (rs *Resolver) Tables(r *http.Request) ([]*pb.Table, error) {
	name := r.PathValue("table")
	raw, typ := schema.SplitTableName(name)
	list := rs.Cluster.State().TablesNamed(raw)
	if typ != "" {
		list = ofType(list, string(typ))
	}
	if len(list) == 0 {
		return nil, apierr.NotFound("table %q does not exist%s", name, apierr.DidYouMean(raw, lookup.TableNames(rs.Cluster.State(), "")))
	}
	if want := r.URL.Query().Get("type"); want != "" {
		if list = ofType(list, want); len(list) == 0 {
			return nil, apierr.NotFound("table %q of type %s does not exist", name, strings.ToUpper(want))
		}
	}
	return list, nil
}

func ofType(list []*pb.Table, typ string) (out []*pb.Table) {
	for _, tab := range list {
		if strings.EqualFold(tab.Type, typ) {
			out = append(out, tab)
		}
	}
	return out
}

// Table returns the table in the request path. If the request names a hybrid table without a type,
// Table returns the REALTIME table, unless HybridRules selects the OFFLINE table for the route.
func (rs *Resolver) Table(r *http.Request) (*pb.Table, error) {
	list, err := rs.Tables(r)
	if err != nil {
		return nil, err
	}
	return list[0], nil
}

// ForTable adapts a handler that needs the table in the request path.
func (rs *Resolver) ForTable(f func(*http.Request, *pb.Table) (any, error)) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		tab, err := rs.Table(r)
		if err != nil {
			return nil, err
		}
		return f(r, tab)
	}
}

// HybridTable returns the OFFLINE table of the hybrid table in the request path.
func (rs *Resolver) HybridTable(r *http.Request) (*pb.Table, *schema.Table, error) {
	if _, err := rs.Tables(r); err != nil {
		return nil, nil, err
	}
	raw, _ := schema.SplitTableName(r.PathValue("table"))
	list := rs.Cluster.State().TablesNamed(raw)
	if len(list) < 2 {
		return nil, nil, apierr.NotFound("table %s isn't a hybrid table: it has no %s table",
			raw, map[string]string{"REALTIME": "OFFLINE", "OFFLINE": "REALTIME"}[list[0].Type])
	}
	def, err := clusterstate.DecodeTable(list[1])
	return list[1], def, err
}

// Segment returns the segment that a request names.
func (rs *Resolver) Segment(r *http.Request) (*pb.Table, *pb.Segment, error) {
	list, err := rs.Tables(r)
	if err != nil {
		return nil, nil, err
	}
	name := r.PathValue("segment")
	for _, tab := range list {
		if s := loads.FindSegment(rs.Cluster.State(), tab, name); s != nil {
			return tab, s, nil
		}
	}
	return nil, nil, apierr.NotFound("table %q has no segment %q", list[0].Name, name)
}

// RealtimeTable returns the REALTIME table in the request path. For a disabled table, only GET is
// allowed.
func (rs *Resolver) RealtimeTable(r *http.Request) (*pb.Table, error) {
	tab, err := rs.Table(r)
	switch {
	case err != nil:
	case tab.Type != string(schema.Realtime):
		err = apierr.Invalid("table %q has no stream", tab.Name)
	case tab.Disabled != nil && r.Method != http.MethodGet:
		err = apierr.Invalid("%s: enable the table first", clusterstate.Paused(tab.Name, tab.Disabled))
	}
	return tab, err
}

// Broker is a broker's address in Pinot's format.
type Broker struct {
	Instance string `json:"instanceName"`
	Host     string `json:"host"`
	Port     uint32 `json:"port"`
}

// BrokersOf returns the brokers of a tenant in the state that the request asks
// for: ONLINE, OFFLINE, or any.
func (rs *Resolver) BrokersOf(r *http.Request, tenant string) []Broker {
	want := r.URL.Query().Get("state")
	observed := rs.Liveness.Observe(r.Context())
	out := []Broker{}
	for in := range rs.Cluster.State().Instances() {
		if in.Role != pb.Role_ROLE_BROKER || !assign.HasTag(in, assign.BrokerTag(tenant)) {
			continue
		}
		// An operator can announce any host, but only a process with the cluster secret can register its address.
		// Clients send their passwords to the brokers in this list.
		if in.HttpAddr == "" {
			continue
		}
		if up := observed[in.Id].Serves(); want == "ONLINE" && !up || want == "OFFLINE" && up {
			continue
		}
		out = append(out, Broker{in.Id, in.Host, in.Port})
	}
	return out
}

// KnownTenant returns the tenant named in the request path. It returns a 404 error if the tenant
// has no instances and no tables.
func (rs *Resolver) KnownTenant(r *http.Request) (string, error) {
	name := r.PathValue("tenant")
	known := append(lookup.Tenants(rs.Cluster.State(), pb.Role_ROLE_SERVER), lookup.Tenants(rs.Cluster.State(), pb.Role_ROLE_BROKER)...)
	if !slices.Contains(known, name) && len(lookup.TablesOfTenant(rs.Cluster.State(), name, "")) == 0 {
		return "", apierr.NotFound("tenant %q does not exist%s", name, apierr.DidYouMean(name, known))
	}
	return name, nil
}
