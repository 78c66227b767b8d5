package authz

import (
	"cmp"
	"maps"
	"slices"

	"github.com/alluviumdb/alluvium/broker/catalog"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/plan"
	"github.com/alluviumdb/alluvium/query/plan/sqltree"
	"github.com/alluviumdb/alluvium/security/access"
)

// A statement can run SQL that other users wrote: dashboard panels, views, function bodies,
// policies, masks, defaults and CHECK constraints. The author of a definition is the owner of its
// object.
//
// INVARIANT: such SQL reads only what its author may read, and has no side effect other than
// nextval on a sequence that its author may use. Administrators and the current user are trusted.
// The invariant holds in every statement, because there are too many ways in which a statement
// can leave a trace for the author: a stored row, a sequence, a lock or its duration.

// authorsOf returns the privileges of the other users whose SQL the session is about to run: the
// statement's author, if any, and the untrusted owners of the given objects, such as views and functions.
func (az *Checker) authorsOf(objects []uint32) []*access.EffectivePrivileges {
	authors := az.untrustedOwners(objects)
	if author := az.Privileges().Author(); author != nil {
		authors = append(authors, author)
	}
	return authors
}

// untrustedOwners returns the privileges of the owners of the given objects, except for administrators, the
// current user and the statement's author.
func (az *Checker) untrustedOwners(objects []uint32) (owners []*access.EffectivePrivileges) {
	privileges := az.Privileges()
	for _, oid := range objects {
		o, ok := az.catalog().Protected(oid)
		if !ok { // skip temporary objects, whose author is this session
			continue
		}
		m := privileges.Model()
		if owner := m.OfRole(m.Owner(o.ID)); !privileges.Trusts(owner) && owner != privileges.Author() && !slices.Contains(owners, owner) {
			owners = append(owners, owner)
		}
	}
	return owners
}

// limitToAuthor handles a read of table o by SQL that another user (author) wrote. It tightens x so
// that the SQL can access only the columns that the author may read. If inView is true, the view
// owner's grants apply instead of the author's, so only the author's policies and masks are
// checked.
//
// If a row policy applies to the author, access to the table is denied. Such a policy can depend on
// the identity and attributes of a session, so it cannot be evaluated for a user who is not logged
// in.
func (g *guard) limitToAuthor(x *plan.Restriction, o access.Object, author *access.EffectivePrivileges, inView bool) error {
	rejected := Denied(o).WithDetail("The statement runs SQL written by another user, who is not allowed to read this data.")
	if !inView && (CheckSchemaUsage(author, o) != nil || !author.OnAnyColumn(o).Has(access.Select)) {
		return rejected
	}
	from, _, err := g.az.catalog().MaterializedSources(catalog.OID(o.ID))
	if err != nil {
		return err
	}
	// Owning a materialized view does not lift the policies of its sources.
	if slices.ContainsFunc(from, func(source access.Object) bool { return author.Restricted(source) && !author.Owns(source) }) {
		return rejected
	}
	var masks map[uint32]*access.Policy
	// Skip policies and masks if the author owns the table. An owner could bypass them anyway, by
	// turning off FORCE ROW LEVEL SECURITY.
	if !author.Owns(o) {
		if author.Rows(o, access.Select) != nil {
			return rejected
		}
		masks = author.Masks(o)
		x.FixedMasks = x.FixedMasks || len(masks) > 0
		shared := g.az.Privileges().Masks(o)
		maps.DeleteFunc(masks, func(id uint32, mask *access.Policy) bool { return shared[id] == mask })
	}
	allColumns := inView || author.On(o, 0).Has(access.Select)
	if allColumns && len(masks) == 0 {
		return nil
	}
	allowed := x.Column
	x.Column = func(id uint32) bool {
		return masks[id] == nil && (allColumns || author.On(o, id).Has(access.Select)) && (allowed == nil || allowed(id))
	}
	return nil
}

// sequencePrivileges lists the sequence functions that SQL written by another user may call. That
// user must have at least one of the listed privileges on the sequence.
var sequencePrivileges = map[string]access.Privileges{
	"nextval": access.Usage | access.Update,
	"currval": access.Usage | access.Select,
}

// SideEffect implements plan.Guard.
func (g *guard) SideEffect(call *plan.Call, within []uint32) error {
	authors, owners := g.az.authorsOf(within), g.az.untrustedOwners(within)
	// Both lists omit the owner of a dropped object. A failed commit would not undo the side effect.
	if slices.ContainsFunc(within, g.isDropped) {
		return concurrentlyDropped()
	}
	if sqltree.ReadsWithPrivileges(call.Fn) {
		// At run time, the function applies the privileges of the statement's author, but of no other author.
		if len(owners) == 0 {
			return nil
		}
		return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for function %s", call.Fn.Name).
			WithDetail("An object that another user owns cannot call this function.")
	}
	need, ofSequence := sequencePrivileges[call.Fn.Name]
	for _, author := range authors {
		if !ofSequence || !g.az.mayUseSequence(author, call.Args[0], need) {
			return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for function %s", call.Fn.Name).
				WithDetail("SQL written by another user cannot modify data, except to advance a sequence that its author is allowed to use.")
		}
	}
	return nil
}

// mayUseSequence reports whether arg is a constant that names a sequence, and author has at least
// one of the given privileges on that sequence.
func (az *Checker) mayUseSequence(author *access.EffectivePrivileges, arg plan.Expr, some access.Privileges) bool {
	for {
		cast, ok := arg.(*plan.Cast)
		if !ok || !cast.Typ.IsText() && cast.Typ.ID != schema.TypeRegclass {
			break
		}
		arg = cast.Arg
	}
	name, ok := arg.(*plan.Const)
	if !ok {
		return false
	}
	oid := uint32(name.Value.I)
	if len(name.Value.B) > 0 {
		if oid, ok = az.catalog().LookupRegclass(az.settings.SearchPath(), string(name.Value.B)); !ok {
			return false
		}
	}
	_, err := az.sequenceFor(author, oid, some)
	return err == nil
}

// CheckTableCalls checks the calls in a table's stored expressions, such as nextval in a DEFAULT. It returns
// an error if the table's owner is not allowed to make one of them.
func (az *Checker) CheckTableCalls(t *schema.Table, calls []plan.UncheckedCall) error {
	g := guard{az: az}
	for _, c := range calls {
		within := append([]uint32{catalog.OID(t.ID)}, c.Within...)
		if c.Call != nil {
			if err := cmp.Or(g.SideEffect(c.Call, within), az.checkWithoutOwner(t, c.Call)); err != nil {
				return err
			}
			continue
		}
		callers := az.authorsOf(within)
		// authorsOf omits the current user, who is also the owner of a temporary table.
		if o, ok := az.catalog().Protected(catalog.OID(t.ID)); !ok || az.Privileges().Owns(o) {
			callers = append(callers, az.Privileges())
		}
		if err := cmp.Or(az.checkCallers(c.Function, callers), az.checkOffPath(t, c)); err != nil {
			return err
		}
	}
	return nil
}

// checkWithoutOwner rejects a side effect, other than the use of a sequence, in a table that has no owner. Any user may
// have written the expressions of such a table, because a clone, a restored backup and the dropped table of a dropped
// role have no owner either.
func (az *Checker) checkWithoutOwner(t *schema.Table, call *plan.Call) error {
	_, ofSequence := sequencePrivileges[call.Fn.Name]
	if o, ok := az.catalog().Protected(catalog.OID(t.ID)); !ok || ofSequence || az.Privileges().Model().Owner(o.ID) != "" {
		return nil
	}
	return sqlerr.New(sqlerr.InsufficientPrivilege, "permission denied for function %s", call.Fn.Name).
		WithDetail("An expression of table %s calls the function, and the table has no owner.", t.Name).
		WithHint("Call the function in the statement instead, or give the table to the role that writes to it.")
}

// checkOffPath rejects a call that has found its function outside the table's search path, unless the function's owner
// could alter the table anyway. A rollback or a restored backup can bring back a call whose function has been dropped,
// and any user with a schema could then supply a function of that name.
func (az *Checker) checkOffPath(t *schema.Table, c plan.UncheckedCall) error {
	if !c.OffPath {
		return nil
	}
	m := az.Privileges().Model()
	f, _ := az.catalog().Protected(c.Function)
	if table, ok := az.catalog().Protected(catalog.OID(t.ID)); !ok || m.OfRole(m.Owner(f.ID)).Owns(table) {
		return nil
	}
	return Denied(f).WithDetail("An expression of table %s does not name the schema of the function, which belongs to %s.", t.Name, m.Owner(f.ID)).
		WithHint("If this is the intended function, write its schema in the expression, or give the function and the table the same owner.")
}

// CheckExecute returns an error unless the session may execute the user-defined functions among the calls
// of a stored expression. As in PostgreSQL, it needs no USAGE on their schemas, because it does not name them.
func (az *Checker) CheckExecute(calls []plan.UncheckedCall) error {
	for _, c := range calls {
		if c.Call != nil {
			continue
		}
		if o, ok := az.catalog().Protected(c.Function); ok && !az.Privileges().On(o, 0).Has(access.Execute) {
			return Denied(o)
		}
	}
	return nil
}

// LimitToOwner treats the session's statements as if the owner of the given object had written
// them, until restore is called. They can then read only what that owner may read. The limit also
// applies to system tables and to functions that check privileges at run time.
func (az *Checker) LimitToOwner(id uint32) (restore func()) {
	privileges := az.Privileges()
	if owner := privileges.Model().Owner(id); !privileges.Trusts(privileges.Model().OfRole(owner)) {
		az.authorRole = owner
	}
	return func() { az.authorRole = "" }
}
