package authz

import (
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Watch is what a statement was allowed to read when it began.
type Watch struct {
	az     *Checker
	rights *access.Rights
	shared *access.Model
	reads  []uint32 // object ids
	// authorization and role are those settings then: a cursor goes on as who has opened it.
	authorization, role string
	ended               error
}

// Check fails when privileges or policies have changed in a way that matters to a statement whose rows are still being taken.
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
	changed := w.rights.Superuser() != now.Superuser()
	for _, oid := range w.reads {
		o, ok := az.catalog().Protected(oid)
		changed = changed || ok && !now.Superuser() && w.rights.Fingerprint(o) != now.Fingerprint(o)
	}
	if changed {
		w.ended = sqlerr.New(sqlerr.InsufficientPrivilege, "privileges or policies have changed since the statement began").WithHint("Retry the statement.")
	}
	return w.ended
}

// NewWatch records the current privileges on the relations with the given OIDs.
func (az *Checker) NewWatch(reads []uint32) *Watch {
	a := az.Identity()
	return &Watch{az: az, rights: a.Current, shared: az.shared.Access(), reads: reads, authorization: a.authorization, role: a.role}
}
