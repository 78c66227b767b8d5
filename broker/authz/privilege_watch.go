package authz

import (
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/security/access"
)

// Watch detects changes to privileges and policies while a result is still being read, for example
// through a cursor.
type Watch struct {
	az         *Checker
	privileges *access.EffectivePrivileges
	shared     *access.Model
	reads      []uint32 // OIDs of the relations that the statement reads
	// authorization and role are the values of the settings session_authorization and role when the
	// statement began. A cursor keeps the identity that opened it, even after SET ROLE.
	authorization, role string
	ended               error
}

// Check fails if the privileges or policies on the watched relations have changed. w may be nil.
func (w *Watch) Check() error {
	if w == nil {
		return nil
	}
	az := w.az
	if w.ended != nil || az.shared.Access() == w.shared {
		return w.ended
	}
	w.shared = az.shared.Access()
	now := az.identityFor(az.catalog().Access(), w.authorization, w.role).Current
	changed := w.privileges.Superuser() != now.Superuser()
	for _, oid := range w.reads {
		o, ok := az.catalog().Protected(oid)
		changed = changed || ok && !now.Superuser() && w.privileges.Fingerprint(o) != now.Fingerprint(o)
	}
	if changed {
		w.ended = sqlerr.New(sqlerr.InsufficientPrivilege, "privileges or policies have changed since the statement began").WithHint("Retry the statement.")
	}
	return w.ended
}

// NewWatch records the current privileges on the relations with the given OIDs.
func (az *Checker) NewWatch(reads []uint32) *Watch {
	a := az.Identity()
	return &Watch{az: az, privileges: a.Current, shared: az.shared.Access(), reads: reads, authorization: a.authorization, role: a.role}
}
