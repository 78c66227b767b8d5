package clusterview

import (
	"maps"
	"time"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

var _ auth.Accounts = (*View)(nil)

// Account implements auth.Accounts over the users of the cluster.
func (v *View) Account(user string) (auth.Account, bool) {
	return access.Account(v.State().Users[user], time.Now())
}

// Superuser implements auth.Accounts.
func (v *View) Superuser(p *auth.Principal) bool {
	users := v.State().Users
	return access.Superuser(func(name string) *pb.User { return users[name] }, p)
}

// MayMonitor implements auth.Accounts.
func (v *View) MayMonitor(p *auth.Principal) bool {
	st := v.State()
	m := access.New(maps.Values(st.Users), maps.Values(st.Objects), v.lastModel.Load())
	v.lastModel.Store(m)
	return m.Of(p).Can(access.Monitor)
}

// SigningKey returns a signing key of a role, or nil.
func (v *View) SigningKey(role, name string) *auth.SigningKey {
	users := v.State().Users
	return access.SigningKey(func(name string) *pb.User { return users[name] }, role, name)
}

// Role returns the named user or role, or nil if it does not exist.
func (v *View) Role(name string) *pb.User { return v.State().Users[name] }

// Disabled implements auth.Accounts.
func (v *View) Disabled(name string) bool { return v.Role(name).GetNoLogin() }

// NoUsers reports whether the view is synced and the cluster has no login user.
func (v *View) NoUsers() bool {
	st := v.State()
	for _, u := range st.Users {
		if access.RequiresAuth(u) {
			return false
		}
	}
	return st.Synced
}
