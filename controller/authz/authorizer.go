// Package authz checks the privileges of admin API callers, and converts between role documents and
// commands. The privilege model is in package access; the rules per route are in package httpapi.
package authz

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/lookup"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Authorizer checks privileges against the cluster state, and implements auth.Accounts.
// Set its exported fields before use; options are documented in controller.Config.
type Authorizer struct {
	Cluster *proposer.Proposer

	Demo       bool
	TableNames func(sql string) ([]string, error)

	models modelCache
}

// Account implements auth.Accounts.
func (az *Authorizer) Account(user string) (auth.Account, bool) {
	return access.Account(az.Cluster.State().User(user), time.Now())
}

// IsOpen reports whether loopback requests need no password.
func (az *Authorizer) IsOpen() bool {
	return az.Demo && az.Cluster.Synced() && !hasUsers(az.Cluster.State())
}

func hasUsers(st *state.State) bool {
	for u := range st.Users() {
		if access.RequiresAuth(u) {
			return true
		}
	}
	return false
}

// Require returns a 403 error unless the caller has a cluster privilege.
func (az *Authorizer) Require(ctx context.Context, a access.Action) error {
	switch {
	case auth.IsAdmin(ctx) || az.Privileges(ctx).Can(a):
		return nil
	case a == access.Administer:
		return api.Errorf(http.StatusForbidden, "permission denied: user %q is not an administrator", auth.User(ctx))
	}
	return Forbidden(ctx, "the %s privilege", a)
}

// Forbidden returns a 403 error. The formatted text names the privilege that the caller lacks.
func Forbidden(ctx context.Context, format string, args ...any) error {
	return api.Errorf(http.StatusForbidden, "permission denied: this operation requires "+format+", which user %q does not have",
		append(args, auth.User(ctx))...)
}

// CheckRoleChange returns an error unless the caller may replace old with next. old is nil to create
// a role, and next is nil to drop one.
func (az *Authorizer) CheckRoleChange(ctx context.Context, old, next *pb.User) error {
	if err := az.Privileges(ctx).MayChangeRole(old, next); err != nil && !auth.IsAdmin(ctx) {
		return api.Errorf(http.StatusForbidden, "permission denied for user %q: %v", auth.User(ctx), err)
	}
	return nil
}

// Privileges returns the caller's privileges.
func (az *Authorizer) Privileges(ctx context.Context) *access.EffectivePrivileges {
	return az.models.of(az.Cluster.State()).Of(cmp.Or(auth.PrincipalOf(ctx), &auth.Principal{}))
}

// modelCache caches the roles and grants decoded from the most recently used cluster state.
type modelCache struct {
	mu    sync.Mutex
	state *state.State
	model *access.Model
}

func (m *modelCache) of(st *state.State) *access.Model {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state != st {
		m.state, m.model = st, access.New(st.Users(), st.ObjectsExceptTags(), m.model)
	}
	return m.model
}

// ObjectOfTables returns the object on which privileges are granted for a table. For a hybrid
// table, the caller passes both tables, with the REALTIME table first. For the storage table of a
// materialized view, the object is the view.
func ObjectOfTables(parts []*pb.Table) (o access.Object, ok bool) {
	if len(parts) == 0 {
		return o, false
	}
	space, name := schema.SplitSchema(parts[0].Name)
	o = access.Object{Kind: access.Table, ID: min(parts[0].Id, parts[len(parts)-1].Id), Name: name, Schema: cmp.Or(space, schema.PublicSchema)}
	if view := parts[0].View; view != nil {
		o.ID = view.Id
	} else {
		o.Tenant = summaryOf(parts[0]).tenant
	}
	return o, true
}

// ViewSources returns the tables that a materialized view reads, directly or indirectly. parts are
// the tables that store the view. The security policies of the source tables also apply to the view.
func (az *Authorizer) ViewSources(parts []*pb.Table) (from []access.Object) {
	st, store := az.Cluster.State(), min(parts[0].Id, parts[len(parts)-1].Id)
	self, _ := ObjectOfTables(parts)
	ids := append([]uint32{store}, st.ViewOf(st.Table(store)).GetUses()...)
	tables := lookup.BaseTables(st, ids, 0)
	for i := 0; i < len(tables); i++ {
		if o, ok := ObjectOfTables(st.TablesNamed(tables[i].Name)); ok && o.ID != self.ID {
			from = append(from, o)
		}
		recorded, _ := az.Model(st).Sources(cmp.Or(tables[i].View.GetId(), tables[i].Id))
		for _, id := range recorded {
			if source := st.Table(id); source == nil {
				from = append(from, access.Object{Kind: access.Table, ID: id, Dropped: true})
			} else if !slices.Contains(tables, source) {
				tables = append(tables, source)
			}
		}
		if query := summaryOf(tables[i]).viewQuery; query != "" {
			sources := lookup.SourcesOfQuery(az.TableNames, st, tables[i], query)
			tables = append(tables, slices.DeleteFunc(sources, func(t *pb.Table) bool { return slices.Contains(tables, t) })...)
		}
	}
	return from
}

// RequireAllRows returns an error unless the caller may read all rows and columns of the table that is stored in parts.
// For a materialized view, no policy or mask may restrict the caller on its sources. parts may be empty.
func (az *Authorizer) RequireAllRows(ctx context.Context, parts []*pb.Table) error {
	table, ok := ObjectOfTables(parts)
	if !ok || auth.IsAdmin(ctx) {
		return nil
	}
	if privileges := az.Privileges(ctx); privileges.ReadsAll(table) && !slices.ContainsFunc(az.ViewSources(parts), privileges.Restricted) {
		return nil
	}
	return Forbidden(ctx, "the SELECT privilege on all rows and columns of table %q", table.Name)
}

// OwnerLostBase reports whether tab stores the frozen groups of a live view whose owner may no longer read the
// view's table. The view keeps receiving groups, but SQL refuses to read it.
func (az *Authorizer) OwnerLostBase(tab *pb.Table) bool {
	if tab.View.GetBaseTable() == 0 {
		return false
	}
	st := az.Cluster.State()
	base, ok := ObjectOfTables(st.TablesNamed(st.Table(tab.View.BaseTable).GetName()))
	m := az.Model(st)
	return ok && !m.OfRole(m.Owner(tab.View.Id)).On(base, 0).Has(access.Select)
}

// Superuser implements auth.Accounts.
func (az *Authorizer) Superuser(p *auth.Principal) bool {
	return access.Superuser(az.Cluster.State().User, p)
}

// MayMonitor implements auth.Accounts.
func (az *Authorizer) MayMonitor(p *auth.Principal) bool {
	return az.Model(az.Cluster.State()).Of(p).Can(access.Monitor)
}

// Model returns the roles and grants in st, decoded for privilege checks.
func (az *Authorizer) Model(st *state.State) *access.Model { return az.models.of(st) }

// Disabled implements auth.Accounts.
func (az *Authorizer) Disabled(name string) bool { return az.Cluster.State().User(name).GetNoLogin() }

// SigningKey returns a signing key of a role, or nil.
func (az *Authorizer) SigningKey(role, name string) *auth.SigningKey {
	return access.SigningKey(az.Cluster.State().User, role, name)
}
