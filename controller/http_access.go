package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/schema"
)

// By default, a mutating route requires OPERATE and any other route requires MONITOR, on the
// cluster or on the table in its path. A new route is therefore closed to ordinary users.

// forEverybody lists the paths that any user may read: names, columns, broker addresses and the
// user's own objects.
var forEverybody = setOf(
	"/sql", "/version", "/openapi.json", "/cluster/info", "/databases", "/v1/session", "/auth/verify", "/auth/verify/v2", "/queries",
	"/tables", "/tables/{table}/schema", "/tables/livebrokers", "/tables/{table}/livebrokers", "/tables/{table}/instances", "/tableConfigs",
	"/schemas", "/schemas/{schema}", "/schemas/fieldSpec", "/schemas/info", "/brokers/tables", "/brokers/tables/{table}",
	"/v2/brokers/tables", "/v2/brokers/tables/{table}", "/users", "/users/{user}", "/v1/roles", "/v1/roles/{role}", "/v1/policies",
	"/v1/dashboards", "/v1/dashboards/{dashboard}", "/v1/savedQueries", "/v2/brokers/tenants/{tenant}", "/logicalTables",
)

// withValues lists the paths that return row values and so require unrestricted SELECT.
var withValues = setOf("/segments/{table}/{segment}")

// actions overrides OPERATE for routes that can bypass row-level security or change privileges.
var actions = map[string]access.Action{
	"POST /cluster/configs": access.Administer, "DELETE /cluster/configs/{name}": access.Administer, "POST /v1/apply": access.Administer,
	"POST /v1/state/export": access.Administer, "POST /v1/controllers/{id}": access.Administer, "POST /v1/suggest/stream": access.Administer,
	"POST /v1/backups/{backup}/restore": access.Administer, "POST /v1/tables/{table}/clone": access.Administer,
	"POST /v1/tables/{table}/branch": access.Administer, "POST /ingestFromURI": access.Administer,
	"POST /v1/tables/{table}/purge": access.Erase, "POST /v1/wipe": access.Erase,
	"POST /users": access.Administer, "DELETE /users/{user}": access.Roles,
}

// ofOneTable lists the operations for which OPERATE on the table is enough.
var ofOneTable = setOf(
	"pauseConsumption", "resumeConsumption", "pauseTopicConsumption", "resumeTopicConsumption", "forceCommit", "offsets", "rebalance",
	"reload", "reset", "state", "timeBoundary", "backup",
)

func setOf(items ...string) map[string]bool {
	set := make(map[string]bool, len(items))
	for _, item := range items {
		set[item] = true
	}
	return set
}

// permitted rejects callers who lack a route's privilege.
func (a *httpAPI) permitted(rt *route, next http.Handler) http.Handler {
	need := cmp.Or(rt.needs, actions[rt.method+" "+rt.path])
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !auth.IsAdmin(r.Context()) {
			if err := a.srv.Resolve.refusal(r, rt, need); err != nil {
				writeError(w, err)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// refusal returns an error if a non-administrator may not call a route. A nonzero need overrides
// the default privilege.
func (rs *resolveService) refusal(r *http.Request, rt *route, need access.Action) error {
	rights := rs.Authz.rights(r.Context())
	table, ofTable := protected(rs.Cluster.State(), r.PathValue("table"))
	switch reads := !rt.changes(); {
	case need != 0:
	case rt.own && len(rights.Filters()) > 0:
		need = access.Administer
	case rt.own, rt.asks, reads && forEverybody[rt.path]:
		return nil
	case reads && withValues[rt.path]:
		if !ofTable || rights.ReadsWholly(table) && !slices.ContainsFunc(rs.Authz.madeOf(table.ID), rights.Restricted) {
			return nil
		}
		return forbidden(r.Context(), "the SELECT privilege on all rows and columns of table %q", table.Name)
	case reads && ofTable:
		hidden := func(from access.Object) bool { return rights.Restricted(from) && !rights.SeesFigures(from) }
		if rights.SeesFigures(table) && !slices.ContainsFunc(rs.Authz.madeOf(table.ID), hidden) {
			return nil
		}
		return forbidden(r.Context(), "the SELECT privilege on all rows and columns of table %q (or MONITOR, if no policy hides its rows)", table.Name)
	case reads:
		need = access.Monitor
	case ofTable && ofOneTable[rt.path[strings.LastIndex(rt.path, "/")+1:]] && len(rights.Filters()) == 0 && rights.On(table, 0).Has(access.Operate):
		return nil
	default:
		need = access.Operate
	}
	return rs.Authz.require(r.Context(), need)
}

// require returns a 403 error unless the caller has a cluster privilege.
func (az *authzService) require(ctx context.Context, a access.Action) error {
	switch {
	case auth.IsAdmin(ctx) || az.rights(ctx).Can(a):
		return nil
	case a == access.Administer:
		return api.Errorf(http.StatusForbidden, "permission denied: user %q is not an administrator", auth.User(ctx))
	}
	return forbidden(ctx, "the %s privilege", a)
}

func forbidden(ctx context.Context, format string, args ...any) error {
	return api.Errorf(http.StatusForbidden, "permission denied: this operation requires "+format+", which user %q does not have", append(args, auth.User(ctx))...)
}

// mayChangeRole returns an error unless the caller may replace old with next. old is nil to create
// a role, and next is nil to drop one.
func (az *authzService) mayChangeRole(ctx context.Context, old, next *pb.User) error {
	if err := az.rights(ctx).MayChangeRole(old, next); err != nil && !auth.IsAdmin(ctx) {
		return api.Errorf(http.StatusForbidden, "permission denied for user %q: %v", auth.User(ctx), err)
	}
	return nil
}

// rights returns the caller's privileges.
func (az *authzService) rights(ctx context.Context) *access.Rights {
	return az.models.of(az.Cluster.State()).Of(cmp.Or(auth.PrincipalOf(ctx), &auth.Principal{}))
}

// models caches the access model of the most recently used state.
type models struct {
	mu    sync.Mutex
	state *state.State
	model *access.Model
}

func (m *models) of(st *state.State) *access.Model {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state != st {
		m.state, m.model = st, access.New(st.Users(), st.Objects(), m.model)
	}
	return m.model
}

// protected returns the object on which a table's privileges are granted. name may have a type
// suffix.
func protected(st *state.State, name string) (access.Object, bool) {
	raw, _ := schema.SplitTableName(name)
	return protectedTable(st.TablesNamed(raw))
}

// protectedTable returns the privilege object of a table or hybrid pair, REALTIME first.
func protectedTable(halves []*pb.Table) (o access.Object, ok bool) {
	if len(halves) == 0 {
		return o, false
	}
	space, name := schema.SplitSchema(halves[0].Name)
	o = access.Object{Kind: access.Table, ID: min(halves[0].Id, halves[len(halves)-1].Id), Name: name, Schema: cmp.Or(space, schema.PublicSchema)}
	if def, err := api.DecodeTable(halves[0]); err == nil {
		o.Tenant = cmp.Or(def.Config.ServerTenant, schema.DefaultTenant)
	}
	return o, true
}

// madeOf returns the transitive source tables of the materialized view in table store. Their
// policies also apply to it.
func (az *authzService) madeOf(store uint32) (from []access.Object) {
	st, ids := az.Cluster.State(), []uint32{store}
	for o := range st.Objects() {
		var view struct{ Store uint32 }
		if state.GrantedKind(o) == access.Table && slices.Contains(o.Uses, store) && json.Unmarshal(o.Definition, &view) == nil && view.Store == store {
			ids = append(ids, o.Uses...)
		}
	}
	tables := tablesBelow(st, ids, 0)
	for i := 0; i < len(tables); i++ {
		if o, ok := protectedTable(st.TablesNamed(tables[i].Name)); ok && o.ID != store {
			from = append(from, o)
		}
		if def, err := api.DecodeTable(tables[i]); err == nil && viewQuery(def.Config) != "" {
			sources := sourcesOfQuery(az.TableNames, st, tables[i], viewQuery(def.Config))
			tables = append(tables, slices.DeleteFunc(sources, func(t *pb.Table) bool { return slices.Contains(tables, t) })...)
		}
	}
	return from
}

// Superuser implements auth.Accounts.
func (az *authzService) Superuser(p *auth.Principal) bool {
	return access.Superuser(az.Cluster.State().User, p)
}

// model returns the access model of st.
func (az *authzService) model(st *state.State) *access.Model { return az.models.of(st) }
