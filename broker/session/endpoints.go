package session

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	pg "github.com/sqlc-dev/oliphant"

	"github.com/alluviumdb/alluvium/broker/authz"
	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/broker/internal/syntax"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/internal/lru"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/audit"
)

// Endpoint returns the published function with the given name, which includes the schema unless that
// is public. It fails with SQLSTATE 42883 if there is none. The caller's privileges are checked, and
// a denial is audited, when a call of the function is prepared. The query log attributes the session's
// statements to the endpoint.
func (s *Session) Endpoint(ctx context.Context, name string) (*catalog.Endpoint, error) {
	space, base := schema.SplitSchema(name)
	space = cmp.Or(space, schema.PublicSchema)
	e := s.txn.Catalog().Endpoint(space, base)
	if wait := s.eng.cfg.CatchUp; e == nil && wait != nil {
		// The function may have just been created on another broker.
		if _, err := wait(ctx, stmt.CatchUpDefinitions); err == nil {
			e = s.txn.Catalog().Endpoint(space, base)
		}
	}
	switch {
	case e == nil:
		return nil, sqlerr.New(sqlerr.UndefinedFunction, "endpoint %q does not exist", name).
			WithHint("To publish a function, create it with SET %s = on.", catalog.SettingPublished)
	case e.Overloaded:
		return nil, sqlerr.New(sqlerr.AmbiguousFunction, "endpoint %q is ambiguous, because several functions have that name", name)
	}
	s.endpoint = e.Name()
	return e, nil
}

// CalledEndpoint returns the endpoint f if the only source of the query p is a call of f, and otherwise
// nil. Like Endpoint, it attributes the session's statements to the endpoint.
func (s *Session) CalledEndpoint(p *stmt.Prepared) *catalog.Endpoint {
	query := p.Parsed.Node.GetSelectStmt()
	if p.Query == nil || len(query.GetFromClause()) != 1 || hasSubquery(p.Parsed.Node) {
		return nil
	}
	calls := query.FromClause[0].GetRangeFunction().GetFunctions()
	if len(calls) != 1 {
		return nil
	}
	name := syntax.StringValues(calls[0].GetList().GetItems()[0].GetFuncCall().GetFuncname())
	if path := s.settings.SearchPath(); len(name) == 1 && len(path) > 0 {
		name = []string{path[0], name[0]}
	}
	if len(name) != 2 {
		return nil
	}
	e := s.txn.Catalog().Endpoint(name[0], name[1])
	if e == nil || e.Overloaded {
		return nil
	}
	s.endpoint = e.Name()
	return e
}

func hasSubquery(root *pg.Node) (found bool) {
	sql.Walk(root, func(n *pg.Node) { found = found || n.GetSubLink() != nil })
	return found
}

// Endpoints returns the published functions that the session may execute.
func (s *Session) Endpoints() []*catalog.Endpoint {
	privileges := s.authz.Privileges()
	return slices.DeleteFunc(s.txn.Catalog().Endpoints(), func(e *catalog.Endpoint) bool {
		return !privileges.On(e.Function, 0).Has(access.Execute) || authz.CheckSchemaUsage(privileges, e.Function) != nil
	})
}

// responseCache holds the encoded responses of endpoints for all sessions.
type responseCache = lru.Cache[responseKey, cachedResponse]

// maxResponses is the capacity of the responseCache.
const maxResponses = 100_000

// responseKey is what decides which rows a call of an endpoint may return.
type responseKey struct {
	// caller holds every field of the principal, because a policy or the function can read any of them.
	caller string
	// catalog is the catalog version. It changes with every function, grant, policy, mask, role and
	// stored setting, so the next call sees such a change.
	catalog uint64
	// purges changes with every purge or ERASE of any table, so that no removed row is served.
	purges          uint64
	text, arguments string
}

type cachedResponse struct {
	body    []byte
	rows    int64
	started time.Time // when the query began
}

// ResponseSlot is the place of one call in the cache of endpoint responses.
type ResponseSlot struct {
	session *Session
	call    *stmt.Prepared
	key     responseKey
	now     time.Time
	maxAge  time.Duration
}

// ResponseSlot returns the cache slot for p, which is a call of e, or nil if the call must always run.
// arguments identifies the values of p's parameters, and any settings that the request has changed.
// Because p has been prepared, the session is known to have the privileges for it.
func (s *Session) ResponseSlot(e *catalog.Endpoint, p *stmt.Prepared, arguments string) *ResponseSlot {
	switch {
	case e.CacheTime == 0, s.settings.Parsed().MaxStaleness > 0:
		return nil
	case p.Query.PolicyReads:
		// Deleting a row of another table can revoke access, and does not change the catalog version.
		return nil
	case s.eng.cfg.Audit.Policy().Records(audit.Query, s.opt.User):
		// The audit log records each result that a user receives.
		return nil
	}
	// %#v quotes strings and sorts maps, so different principals never have the same text.
	caller := fmt.Sprintf("%q %t %#v %#v", s.opt.User, s.opt.Reader, s.opt.Principal, s.opt.Author)
	key := responseKey{caller: caller, catalog: p.CatalogVersion, text: p.Text(), arguments: arguments}
	if w := s.txn.Writer; w != nil {
		key.purges = w.Log().State.PurgeVersion
	}
	return &ResponseSlot{session: s, call: p, key: key, now: s.eng.now(), maxAge: e.CacheTime}
}

// Get returns the cached response and its age, or nil if there is no fresh one or slot is nil. The
// response must not be modified. A hit is added to the query log.
func (slot *ResponseSlot) Get() (body []byte, age time.Duration) {
	if slot == nil {
		return nil, 0
	}
	cached := slot.session.eng.responses.Get(slot.key)
	if age = slot.now.Sub(cached.started); age >= slot.maxAge {
		return nil, 0
	}
	slot.session.addToQueryLog(&logEntry{statement: slot.call, start: slot.now, rows: cached.rows, cached: true})
	return cached.body, max(age, 0)
}

// Put caches a complete response, and takes ownership of body.
func (slot *ResponseSlot) Put(body []byte, rows int64) {
	k := slot.key
	slot.session.eng.responses.PutIfSmall(k, cachedResponse{body, rows, slot.now}, entryBytes+int64(cap(body)+len(k.caller)+len(k.text)+len(k.arguments)))
}
