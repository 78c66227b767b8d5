package authz

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/compiler"
	"github.com/alluviumdb/alluvium/security/access"
)

// Watch detects changes to privileges and policies between the planning of a query and the end of its
// result. A query takes its snapshot after it was planned, so it can find rows that only a newer policy hides.
type Watch struct {
	az         *Checker
	privileges *access.EffectivePrivileges
	version    uint64            // of the committed catalog at the last check without uncommitted DDL
	reads      []uint32          // OIDs of the relations that the statement reads
	planned    map[uint32]string // see compiler.Query.Access
	// authorization and role are the values of the settings session_authorization and role when the
	// statement began. A cursor keeps the identity that opened it, even after SET ROLE.
	authorization, role string
	ended               error
	dropped             bool // the last check missed a relation that the user did not own
}

// Check fails if the privileges or policies on the watched relations have changed, or if the transaction's DDL
// has been overtaken, because that DDL could hide such a change. w may be nil.
func (w *Watch) Check(ctx context.Context) error {
	if w == nil {
		return nil
	}
	az, version := w.az, w.az.shared.Version()
	if w.ended != nil || version == w.version {
		return w.ended
	}
	now := az.identityFor(az.catalog().Access(), w.authorization, w.role).Current
	changed := w.privileges.Superuser() != now.Superuser()
	for _, action := range []access.Action{access.Monitor, access.Operate, access.Keys, access.Audit, access.Erase} { // they open system tables
		changed = changed || w.privileges.Can(action) && !now.Can(action)
	}
	w.dropped = false
	for _, oid := range w.reads {
		o, ok := az.catalog().Protected(oid)
		changed = changed || ok && !now.Superuser() && w.privileges.Fingerprint(o) != now.Fingerprint(o)
		if planned, checked := w.planned[oid]; ok && checked {
			changed = changed || planned != az.planFingerprint(now, oid, o)
		} else if checked && !w.privileges.Owns(access.Object{ID: catalog.ObjectID(oid)}) {
			w.dropped = true
		}
	}
	changed = changed || w.viewOwnerLostAccess(now.Model())
	if err := az.txn.RecheckDDL(ctx); err != nil {
		return err
	}
	if !az.txn.Writes.HasDDL() { // a rollback can undo an uncommitted grant without changing the version
		w.version = version
	}
	if changed {
		w.ended = sqlerr.New(sqlerr.InsufficientPrivilege, "privileges or policies have changed since the statement began").WithHint("Retry the statement.")
	}
	return w.ended
}

// CheckFetch is like Check, for a cursor or a stored result. It also fails if another user's relation has been dropped,
// because no REVOKE could end the result after that. A running statement may finish, so that views can be replaced under load.
func (w *Watch) CheckFetch(ctx context.Context) error {
	if err := w.Check(ctx); err != nil || w == nil || !w.dropped {
		return err
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "a table or view has been dropped since the statement began")
}

// viewOwnerLostAccess reports whether the owner of a watched view, with whose privileges the view reads, may
// have lost the right to read a watched relation since the statement began.
func (w *Watch) viewOwnerLostAccess(now *access.Model) bool {
	c, before := w.az.catalog(), w.privileges.Model()
	owners := map[[2]string]bool{}
	for _, oid := range w.reads {
		if view, ok := c.Protected(oid); ok && c.Object(view.ID).GetKind() == catalog.KindView {
			owners[[2]string{before.Owner(view.ID), now.Owner(view.ID)}] = true
		}
	}
	for owner := range owners {
		had, has := before.OfRole(owner[0]), now.OfRole(owner[1])
		for _, oid := range w.reads {
			o, ok := c.Protected(oid)
			if ok && had.OnAnyColumn(o).Has(access.Select) && !has.On(o, 0).Has(access.Select) && had.Fingerprint(o) != has.Fingerprint(o) {
				return true
			}
		}
	}
	return false
}

// NewWatch returns a Watch for the relations that q reads.
func (az *Checker) NewWatch(q *compiler.Query) *Watch {
	a := az.Identity()
	return &Watch{az: az, privileges: a.Current, version: q.AccessVersion, reads: q.Reads, planned: q.Access, authorization: a.authorization, role: a.role}
}

// WatchPrivilege returns a function that fails if another session has since taken a privilege on a table from the
// current role. It returns nil if there is nothing to watch.
func (az *Checker) WatchPrivilege(table uint32, need access.Privileges) func() error {
	return az.watchRight(table, func(p *access.EffectivePrivileges, o access.Object) bool { return p.On(o, 0).Has(need) })
}

// WatchOwnership is like WatchPrivilege, for the ownership of a relation.
func (az *Checker) WatchOwnership(relation uint32) func() error {
	return az.watchRight(relation, (*access.EffectivePrivileges).Owns)
}

func (az *Checker) watchRight(relation uint32, has func(*access.EffectivePrivileges, access.Object) bool) func() error {
	o, ok := az.shared.Protected(catalog.OID(relation))
	if !ok {
		return nil
	}
	lost := az.watchLoss(func(p *access.EffectivePrivileges) bool { return has(p, o) })
	return func() error {
		if _, exists := az.shared.Protected(catalog.OID(relation)); exists && lost() { // the commit reports a dropped relation
			return Denied(o)
		}
		return nil
	}
}

// WatchActions is like WatchPrivilege, for those administrative privileges of the current role that DDL can need.
func (az *Checker) WatchActions() func() error {
	var losses []func() bool
	for _, action := range []access.Action{access.Operate, access.Keys, access.Erase} {
		if own := az.Privileges(); own.Can(action) && !own.Superuser() { // the expectations of the commands cover SUPERUSER
			losses = append(losses, az.watchLoss(func(p *access.EffectivePrivileges) bool { return p.Can(action) }))
		}
	}
	return func() error {
		if slices.ContainsFunc(losses, func(lost func() bool) bool { return lost() }) {
			return sqlerr.New(sqlerr.SerializationFailure, "a privilege on the database was revoked concurrently")
		}
		return nil
	}
}

// watchLoss returns a function that reports whether the current role has lost a right in the committed catalog. The
// predicate "has" defines that right. The transaction's own DDL does not count as a loss.
func (az *Checker) watchLoss(has func(*access.EffectivePrivileges) bool) (lost func() bool) {
	authorization, role := az.settings.Roles()
	holds := func(m *access.Model) bool { return has(az.identityFor(m, authorization, role).Current) }
	if committed, own := az.shared.Access(), az.Privileges(); !holds(committed) && has(own) {
		// The right comes from uncommitted DDL. The expectations of that DDL protect a grant or a membership,
		// but not the privileges of a role that the user has joined.
		holds = func(m *access.Model) bool {
			return slices.ContainsFunc(own.Roles(), func(name string) bool { return has(m.OfRole(name)) })
		}
		if !holds(committed) {
			return func() bool { return false }
		}
	}
	return func() bool { return !holds(az.shared.Access()) }
}

// Checked implements plan.Guard.
func (g *guard) Checked() (map[uint32]string, uint64, error) {
	if slices.ContainsFunc(g.definitions, g.isDropped) {
		return nil, 0, concurrentlyDropped()
	}
	return maps.Clone(g.checked), g.version, nil
}

// recordCheck must precede the guard's decisions about a relation, so that a Watch notices a concurrent change.
func (g *guard) recordCheck(privileges *access.EffectivePrivileges, oid uint32, o access.Object) {
	if g.checked == nil {
		g.checked = map[uint32]string{}
	}
	if _, ok := g.checked[oid]; !ok {
		g.checked[oid] = g.az.planFingerprint(privileges, oid, o)
	}
}

// planFingerprint identifies the access rules of a relation, also those of the statement's author. For a materialized
// view, they include the sources that can hide its stored rows.
func (az *Checker) planFingerprint(privileges *access.EffectivePrivileges, oid uint32, o access.Object) string {
	from, _, _ := az.catalog().MaterializedSources(oid) // returns the sources even with an error
	var restricted []uint32
	for _, source := range from {
		if privileges.Restricted(source) || len(privileges.Filters()) > 0 {
			restricted = append(restricted, source.ID)
		}
	}
	slices.Sort(restricted)
	rules := fmt.Sprint(privileges.PlanFingerprint(o), restricted)
	if author := privileges.Author(); author != nil { // a refresh stores its rows for the author
		rules += az.planFingerprint(author, oid, o)
	}
	return rules
}
