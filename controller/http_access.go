package controller

import (
	"cmp"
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

// Who may call what. A route that says nothing takes OPERATE if it changes something, and else MONITOR, on the cluster or
// on the table in its path. So a new route shows nothing to who was only granted rows.

// forEverybody are the paths that all users may read: names, columns, where the brokers are, and what is their own.
var forEverybody = setOf(
	"/sql", "/version", "/openapi.json", "/cluster/info", "/databases", "/v1/session", "/auth/verify", "/auth/verify/v2", "/queries",
	"/tables", "/tables/{table}/schema", "/tables/livebrokers", "/tables/{table}/livebrokers", "/tables/{table}/instances", "/tableConfigs",
	"/schemas", "/schemas/{schema}", "/schemas/fieldSpec", "/schemas/info", "/brokers/tables", "/brokers/tables/{table}",
	"/v2/brokers/tables", "/v2/brokers/tables/{table}", "/users", "/users/{user}", "/v1/roles", "/v1/roles/{role}", "/v1/policies",
	"/v1/dashboards", "/v1/dashboards/{dashboard}", "/v1/savedQueries", "/v2/brokers/tenants/{tenant}", "/logicalTables",
)

// withValues are the paths that give values of a table's rows: they are for who may read all of them.
var withValues = setOf("/segments/{table}/{segment}")

// actions are what some changes take in the place of OPERATE: those that copy rows past their policies or show
// them, and those that change who may do what.
var actions = map[string]access.Action{
	"POST /cluster/configs": access.Administer, "DELETE /cluster/configs/{name}": access.Administer, "POST /v1/apply": access.Administer,
	"POST /v1/state/export": access.Administer, "POST /v1/controllers/{id}": access.Administer, "POST /v1/suggest/stream": access.Administer,
	"POST /v1/backups/{backup}/restore": access.Administer, "POST /v1/tables/{table}/clone": access.Administer,
	"POST /v1/tables/{table}/branch": access.Administer, "POST /ingestFromURI": access.Administer,
	"POST /v1/tables/{table}/purge": access.Erase, "POST /v1/wipe": access.Erase,
	"POST /users": access.Administer, "DELETE /users/{user}": access.Roles,
}

// ofOneTable are the changes for which OPERATE on their table is enough: they reach nothing outside of it.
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

// permitted refuses the callers of a route who lack what it needs.
func (a *httpAPI) permitted(rt *route, next http.Handler) http.Handler {
	need := cmp.Or(rt.needs, actions[rt.method+" "+rt.path])
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !auth.IsAdmin(r.Context()) {
			if err := a.c.refusal(r, rt, need); err != nil {
				writeError(w, err)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// refusal returns why a caller who is no administrator may not call a route.
func (c *Controller) refusal(r *http.Request, rt *route, need access.Action) error {
	rights := c.rights(r)
	table, ofTable := c.protected(r.PathValue("table"))
	switch reads := !rt.changes(); {
	case need != 0:
	case rt.own && len(rights.Filters()) > 0:
		need = access.Administer
	case rt.own, rt.asks, reads && forEverybody[rt.path]:
		return nil
	case reads && withValues[rt.path]:
		if !ofTable || rights.ReadsWholly(table) && !slices.ContainsFunc(c.madeOf(table.ID), rights.Restricted) {
			return nil
		}
		return forbidden(r, "the SELECT privilege on all rows and columns of table %q", table.Name)
	case reads && ofTable:
		hidden := func(from access.Object) bool { return rights.Restricted(from) && !rights.SeesFigures(from) }
		if rights.SeesFigures(table) && !slices.ContainsFunc(c.madeOf(table.ID), hidden) {
			return nil
		}
		return forbidden(r, "the SELECT privilege on all rows and columns of table %q (or MONITOR, if no policy hides its rows)", table.Name)
	case reads:
		need = access.Monitor
	case ofTable && ofOneTable[rt.path[strings.LastIndex(rt.path, "/")+1:]] && len(rights.Filters()) == 0 && rights.On(table, 0).Has(access.Operate):
		return nil
	default:
		need = access.Operate
	}
	return c.require(r, need)
}

// require refuses a caller who may not do something to the cluster.
func (c *Controller) require(r *http.Request, a access.Action) error {
	switch {
	case auth.IsAdmin(r.Context()) || c.rights(r).Can(a):
		return nil
	case a == access.Administer:
		return api.Errorf(http.StatusForbidden, "permission denied: user %q is not an administrator", auth.User(r.Context()))
	}
	return forbidden(r, "the %s privilege", a)
}

func forbidden(r *http.Request, format string, args ...any) error {
	return api.Errorf(http.StatusForbidden, "permission denied: this operation requires "+format+", which user %q does not have", append(args, auth.User(r.Context()))...)
}

// mayChangeRole refuses a caller who must not replace a role by another; old is nil for a new one, next for one that goes.
func (c *Controller) mayChangeRole(r *http.Request, old, next *pb.User) error {
	if err := c.rights(r).MayChangeRole(old, next); err != nil && !auth.IsAdmin(r.Context()) {
		return api.Errorf(http.StatusForbidden, "permission denied for user %q: %v", auth.User(r.Context()), err)
	}
	return nil
}

// rights returns what the caller may do.
func (c *Controller) rights(r *http.Request) *access.Rights {
	return c.models.of(c.State()).Of(cmp.Or(auth.PrincipalOf(r.Context()), &auth.Principal{}))
}

// models keeps the model of the latest state that was asked about.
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

// protected returns a table, by its name with or without a type, as what privileges are granted on.
func (c *Controller) protected(name string) (access.Object, bool) {
	raw, _ := schema.SplitTableName(name)
	return protectedTable(c.State().TablesNamed(raw))
}

// protectedTable is protected for the halves of a table, the REALTIME one first.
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

// madeOf returns the tables that the rows of a table come from, if it has those of a materialized view. Their policies count.
func (c *Controller) madeOf(store uint32) (from []access.Object) {
	st, ids := c.State(), []uint32{store}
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
			sources := c.sourcesOfQuery(st, tables[i], viewQuery(def.Config))
			tables = append(tables, slices.DeleteFunc(sources, func(t *pb.Table) bool { return slices.Contains(tables, t) })...)
		}
	}
	return from
}

// Superuser implements auth.Accounts.
func (c *Controller) Superuser(p *auth.Principal) bool { return access.Superuser(c.State().User, p) }
