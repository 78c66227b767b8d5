package httpapi

import (
	"cmp"
	"io"
	"net/http"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/proposer"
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

// exposesRows lists the paths that return stored rows. They require unrestricted SELECT, and also ownership, because
// a segment's file can still hold deleted rows and dropped columns.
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

// requirePrivilege is middleware that rejects callers who lack the privilege that rt requires. A client decides how long
// its request takes, so the login and the privilege are checked again while the body arrives, and before each change.
func (ro *router) requirePrivilege(rt *Route, next http.Handler) http.Handler {
	need := cmp.Or(rt.Needs, actions[rt.Method+" "+rt.Path])
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		login := auth.LoginOf(r.Context())
		check := func() error {
			if err := ro.srv.Gate.Recheck(login); err != nil {
				return api.Errorf(http.StatusUnauthorized, "%v", err)
			}
			if login.Admin {
				return nil
			}
			return ro.srv.Resolve.CheckAccess(r, rt, need)
		}
		if err := check(); err != nil {
			WriteError(w, err)
			return
		}
		checked := r.WithContext(proposer.WithAuthority(r.Context(), check))
		if r.Body != http.NoBody {
			checked.Body = &authorizedBody{ReadCloser: r.Body, check: check, checked: time.Now()}
		}
		next.ServeHTTP(w, checked)
	})
}

// authorizedBody is a request body that fails once its sender has lost the right to make the request.
type authorizedBody struct {
	io.ReadCloser
	check   func() error
	checked time.Time
}

// Read implements io.Reader.
func (b *authorizedBody) Read(p []byte) (int, error) {
	const checkInterval = 400 * time.Millisecond
	n, err := b.ReadCloser.Read(p)
	if time.Since(b.checked) >= checkInterval {
		if denied := b.check(); denied != nil {
			return 0, denied
		}
		b.checked = time.Now()
	}
	return n, err
}
