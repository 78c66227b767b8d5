package httpapi

import (
	"cmp"
	"net/http"

	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// By default, a mutating route requires OPERATE and any other route requires MONITOR, on the
// cluster or on the table in its path. A new route is therefore closed to ordinary users.

// readableByAll lists the paths that any user may read: names, columns, broker addresses and the
// user's own objects.
var readableByAll = setOf(
	"/sql", "/version", "/openapi.json", "/cluster/info", "/databases", "/v1/session", "/auth/verify", "/auth/verify/v2", "/queries",
	"/tables", "/tables/{table}/schema", "/tables/livebrokers", "/tables/{table}/livebrokers", "/tables/{table}/instances", "/tableConfigs",
	"/schemas", "/schemas/{schema}", "/schemas/fieldSpec", "/schemas/info", "/brokers/tables", "/brokers/tables/{table}",
	"/v2/brokers/tables", "/v2/brokers/tables/{table}", "/users", "/users/{user}", "/v1/roles", "/v1/roles/{role}", "/v1/policies",
	"/v1/dashboards", "/v1/dashboards/{dashboard}", "/v1/savedQueries", "/v2/brokers/tenants/{tenant}", "/logicalTables",
)

// exposesRows lists the paths that return row values and so require unrestricted SELECT.
var exposesRows = setOf("/segments/{table}/{segment}")

// actions lists the routes that require a privilege other than the default OPERATE, because they
// can bypass row-level security, change privileges or erase data.
var actions = map[string]access.Action{
	"POST /cluster/configs": access.Administer, "DELETE /cluster/configs/{name}": access.Administer, "POST /v1/apply": access.Administer,
	"POST /v1/state/export": access.Administer, "POST /v1/controllers/{id}": access.Administer, "POST /v1/suggest/stream": access.Administer,
	"POST /v1/backups/{backup}/restore": access.Administer, "POST /v1/tables/{table}/clone": access.Administer,
	"POST /v1/tables/{table}/branch": access.Administer, "POST /ingestFromURI": access.Administer,
	"POST /v1/tables/{table}/purge": access.Erase, "POST /v1/wipe": access.Erase,
	"POST /users": access.Administer, "DELETE /users/{user}": access.Roles,
	// These change nothing, but their work can be neither interrupted nor charged.
	"POST /instances/updateTags/validate": access.Operate, "POST /tableConfigs/tune": access.Operate,
}

// tableScoped lists the operations for which OPERATE on the table is enough.
var tableScoped = setOf(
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

// requirePrivilege is middleware that rejects callers who lack the privilege that rt requires.
func (ro *router) requirePrivilege(rt *Route, next http.Handler) http.Handler {
	need := cmp.Or(rt.Needs, actions[rt.Method+" "+rt.Path])
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !auth.IsAdmin(r.Context()) {
			if err := ro.srv.Resolve.CheckAccess(r, rt, need); err != nil {
				WriteError(w, err)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}
