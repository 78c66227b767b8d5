package state

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/security/access"
)

// grantedKinds are the kinds of objects that privileges are granted on.
var grantedKinds = map[string]access.Kind{
	"view": access.Table, "materialized view": access.Table, "sequence": access.Sequence, "function": access.Function, "schema": access.Schema,
}

// GrantedKind returns the kind under which privileges on a SQL object are granted; for example, a
// view is treated as a table. It returns "" if the object does not support grants.
func GrantedKind(o *pb.SQLObject) access.Kind { return grantedKinds[o.Kind] }

// checkExpectations fails if a table name, an owner, a role or a schema has changed since the broker authorized cmd.
func (s *State) checkExpectations(cmd *pb.Command) error {
	if len(cmd.ExpectedTables)+len(cmd.ExpectedOwners)+len(cmd.ExpectedRoles)+len(cmd.ExpectedSchemas) == 0 {
		return nil
	}
	if c := cmd.GetCommitWrites(); c != nil && s.IsRepeated(c) {
		return nil // a conflict would make the broker write the rows a second time
	}
	for _, name := range slices.Sorted(maps.Keys(cmd.ExpectedTables)) { // all replicas must report the same error
		// If the table is gone and no other has its name, the command itself reports that.
		tab := s.Table(cmd.ExpectedTables[name])
		if tab.GetName() != name && (tab != nil || len(s.TablesNamed(name)) > 0) {
			return apierr.Conflict("table %q was renamed or replaced concurrently", name)
		}
	}
	for id, owner := range cmd.ExpectedOwners {
		actual, exists := s.Owner(id), s.Table(id) != nil || s.Object(id) != nil
		if parts := s.DroppedParts(id); parts != nil {
			actual, exists = s.TableOwner(parts[0].Table), true
		}
		if exists && actual != owner {
			return apierr.Conflict("the owner of an object that the statement changes was changed concurrently")
		}
	}
	for _, want := range cmd.ExpectedRoles {
		if !access.Meets(s.User(want.Name), want) {
			return apierr.Conflict("role %q was dropped or lost rights concurrently", want.Name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(cmd.ExpectedSchemas)) {
		var id uint32
		if o := s.objects.Named("schema", name); o.GetName() == name { // Named ignores case
			id = o.Id
		}
		if id != cmd.ExpectedSchemas[name] {
			return apierr.Conflict("schema %q was dropped or replaced concurrently", name)
		}
	}
	return nil
}

// CheckSchemaName keeps a user other than an administrator from giving a table the name of a Pinot table schema that
// an operator has stored with POST /schemas. The user would overwrite it, and also own the operator's later table of that name.
func (s *State) CheckSchemaName(cmd *pb.Command, name string) error {
	if cmd.Owner == "" || s.Schema(name) == nil || len(s.TablesNamed(name)) > 0 {
		return nil
	}
	return apierr.Conflict("the name %q is reserved by a stored table schema; an operator can free it with DELETE /schemas/%s", name, name)
}

// maskedColumn returns the ID of the column that o masks, or 0 if o is not a mask.
func maskedColumn(o *pb.SQLObject) uint32 {
	if o.Kind == access.KindPolicy {
		if p, err := access.ReadPolicy(o); err == nil && p.Mask != nil {
			return p.Mask.Column
		}
	}
	return 0
}

// CheckUnmasked rejects replacing a masked column, because its values would lose the mask. Brokers check that
// too, but two transactions can each make one of the changes. checkNewMask handles the other order of their commits.
func (s *State) CheckUnmasked(tab *pb.Table, replaced []uint32) error {
	if len(replaced) == 0 {
		return nil
	}
	holder := s.aclHolder(tab)
	for o := range s.objects.dependents(holder) {
		if id := maskedColumn(o); o.Uses[0] == holder && slices.Contains(replaced, id) {
			return apierr.Conflict("cannot replace column %q of table %q, because it would lose its mask", clusterstate.ColumnOf(tab.Schema, id).GetName(), tab.Name)
		}
	}
	return nil
}

// checkNewMask rejects a new mask for a column that is gone. old is the object that next replaces, or nil.
func (s *State) checkNewMask(old, next *pb.SQLObject) error {
	id := maskedColumn(next)
	if old != nil || id == 0 || clusterstate.ColumnOf(s.Table(next.Uses[0]).GetSchema(), id) != nil {
		return nil
	}
	return apierr.Conflict("the masked column was dropped or changed concurrently")
}

// Members returns the direct members of a role.
func (s *State) Members(role string) []*pb.User { return s.roles.Members(role) }

// putUser creates, alters or drops a role, or makes it give up its dropped tables. The grants and policies of
// dropped tables do not prevent dropping a role. They lose it instead, so that a new role of that name inherits nothing.
func (t *tx) putUser(c *pb.PutUser) (proto.Message, error) {
	if !c.Disown {
		if res, err := t.roles.Put(t.entry(), c, &t.objects); err != nil || !c.Deleted {
			return res, err
		}
	}
	edit := func(o *pb.SQLObject) *pb.SQLObject { return access.WithoutRole(o, c.User.GetName()) }
	if c.Heir != "" {
		edit = func(o *pb.SQLObject) *pb.SQLObject { return access.Reassigned(o, c.User.GetName(), c.Heir) }
	}
	if c.OnlyGrants {
		edit = func(o *pb.SQLObject) *pb.SQLObject { return access.WithoutGrants(o, c.User.GetName()) }
	}
	for key, d := range entriesWithPrefix(t.dropped, "") { // the map is copy-on-write, so the loop may modify it
		for i, o := range d.Objects {
			if next := edit(o); next != o {
				if c.Heir != "" && !t.roles.Exists(c.Heir) {
					return nil, apierr.NotFound("role %q does not exist", c.Heir)
				}
				d = clone(d)
				d.Objects[i] = next
				t.dropped.Set(key, d)
			}
		}
	}
	return nil, nil
}

// transferAccess moves grants and policies to the remaining table when one table of a hybrid table
// is dropped.
func (t *tx) transferAccess(tab *pb.Table) {
	other := t.Counterpart(tab)
	if other == nil {
		return
	}
	for _, o := range slices.Collect(t.Objects()) {
		if access.IsACLOrPolicy(o) && slices.Index(o.Uses, tab.Id) == 0 {
			t.objects.Set(t.entry(), access.Moved(o, other.Id))
		}
	}
}

// hasSecurityPolicies reports whether policies may hide rows or values of a table. That is always so for the rows
// of a materialized view, which are subject to the policies of the view's sources.
func (s *State) hasSecurityPolicies(tab *pb.Table) bool {
	if tab.View != nil {
		return true
	}
	id, m := s.aclHolder(tab), access.New(s.Users(), s.Objects(), nil)
	sources, lost := m.Sources(id) // only a refresh records sources, so they identify a Pinot materialized view
	return len(sources) > 0 || lost || m.HasRestrictions(id)
}

// aclHolder returns the ID to which the grants, policies and masks of tab refer. That is the lower ID of a hybrid table.
func (s *State) aclHolder(tab *pb.Table) uint32 {
	return min(tab.Id, cmp.Or(s.Counterpart(tab), tab).Id)
}

// TableOwner returns the owner of a table or a dropped table, or "" if only administrators own it.
func (s *State) TableOwner(tab *pb.Table) string {
	parts := s.DroppedParts(tab.Id)
	if parts == nil {
		return s.Owner(s.aclHolder(tab))
	}
	d := slices.MinFunc(parts, func(a, b *pb.DroppedTable) int { return cmp.Compare(a.Table.Id, b.Table.Id) })
	for _, o := range d.Objects {
		if o.Id == access.ACLID(d.Table.Id) {
			return access.ReadOwner(o)
		}
	}
	return ""
}

// enableRowSecurity enables row-level security without policies (default deny), so that a copy of a
// protected table does not expose its rows.
func (t *tx) enableRowSecurity(tab *pb.Table) {
	o, edits := access.Object{Kind: access.Table, ID: t.aclHolder(tab)}, access.New(t.Users(), t.Objects(), nil).Edit()
	edits.Of(o).RowSecurity = true
	for _, cmd := range edits.Commands() {
		acl := cmd.GetPutObject().Object
		acl.Version++
		t.objects.Set(t.entry(), acl)
	}
}
