package access

import (
	"cmp"
	"iter"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Model is an immutable snapshot of a cluster's roles, privileges and policies. It is safe for
// concurrent use.
type Model struct {
	roles    map[string]*pb.User
	acls     map[string]*entry // the ACL of each object, indexed by Object.key
	policies map[uint32][]*entry
	schemas  map[string]uint32 // schema name to object ID, for schemas created with SQL
	named    map[string]bool   // set of roles that any ACL or policy refers to
	read     map[*pb.SQLObject]*entry

	mu          sync.Mutex // guards the fields below
	privileges  map[privilegesKey]*EffectivePrivileges
	cachedRoles int // the size of privileges; see maxCachedRoles
}

// entry is a decoded ACL or policy. If decoding failed, it is marked broken and access checks fail
// closed for everyone but administrators.
type entry struct {
	object *pb.SQLObject
	acl    *ACL
	byRole map[string][]Grant
	policy *Policy
	roles  []string // those that the ACL or policy refers to, without duplicates
	broken bool
}

// New builds a Model. It reuses unchanged decoded objects from earlier, which may be nil.
func New(roles iter.Seq[*pb.User], objects iter.Seq[*pb.SQLObject], earlier *Model) *Model {
	m := &Model{
		roles: map[string]*pb.User{}, acls: map[string]*entry{}, policies: map[uint32][]*entry{}, schemas: map[string]uint32{},
		named: map[string]bool{}, read: map[*pb.SQLObject]*entry{}, privileges: map[privilegesKey]*EffectivePrivileges{},
	}
	for u := range roles {
		m.roles[u.Name] = u
	}
	for o := range objects {
		switch o.Kind {
		case "schema":
			m.schemas[o.Name] = o.Id
		case KindACL, KindPolicy:
			m.add(earlier.entryOf(o))
		}
	}
	for _, list := range m.policies {
		slices.SortFunc(list, func(a, b *entry) int { return cmp.Compare(a.policy.Name, b.policy.Name) })
	}
	return m
}

func (m *Model) entryOf(o *pb.SQLObject) *entry {
	if m != nil && m.read[o] != nil {
		return m.read[o]
	}
	e := &entry{object: o}
	var err error
	if o.Kind == KindPolicy {
		e.policy, err = ReadPolicy(o)
	} else if e.acl, err = ReadACL(o); err == nil {
		e.byRole = map[string][]Grant{}
		for _, g := range e.acl.Grants {
			e.byRole[g.Role] = append(e.byRole[g.Role], g)
		}
	}
	if e.policy != nil {
		e.roles = slices.Concat(e.policy.Roles, e.policy.Except)
	} else {
		e.roles = e.acl.Roles()
	}
	slices.Sort(e.roles)
	e.roles, e.broken = slices.Clone(slices.Compact(e.roles)), err != nil
	return e
}

func (m *Model) add(e *entry) {
	m.read[e.object] = e
	if e.policy != nil {
		m.policies[e.policy.Table] = append(m.policies[e.policy.Table], e)
	} else {
		m.acls[e.object.Name] = e
	}
	for _, r := range e.roles {
		m.named[r] = true
	}
}

// Role returns a stored role, or nil. The caller must not modify it.
func (m *Model) Role(name string) *pb.User { return m.roles[name] }

// Exists reports whether name is a stored or predefined role.
func (m *Model) Exists(name string) bool { return m.roles[name] != nil || Predefined(name) }

// Roles returns the stored roles, sorted by name.
func (m *Model) Roles() []*pb.User {
	return slices.SortedFunc(maps.Values(m.roles), func(a, b *pb.User) int { return strings.Compare(a.Name, b.Name) })
}

// PredefinedRoles returns the names of the roles that every cluster has, sorted.
func PredefinedRoles() []string { return slices.Sorted(maps.Keys(predefined)) }

// Schema returns a schema as an object.
func (m *Model) Schema(name string) Object {
	return Object{Kind: Schema, ID: m.schemas[name], Name: name}
}

// ACL returns a copy of the ACL of an object; stored is false if nothing was ever granted or revoked there.
func (m *Model) ACL(o Object) (a ACL, stored bool) {
	e := m.acls[o.key()]
	if e == nil {
		return initial(o), false
	}
	a = *e.acl
	a.Grants = slices.Clone(a.Grants)
	return a, true
}

// Owners returns the roles that own an object or have default privileges for their future objects.
// The list is unordered and can contain duplicates and "".
func (m *Model) Owners() (owners []string) {
	for _, e := range m.acls {
		owners = append(owners, e.acl.Owner, e.acl.For)
	}
	return owners
}

// Owner returns the owner of a table or other object, or "" if administrators own it.
func (m *Model) Owner(id uint32) string {
	if e := m.acls[Object{ID: id}.key()]; e != nil {
		return e.acl.Owner
	}
	return ""
}

// ACLs yields a copy of each stored ACL in key order. Each Object has either only ID, or only Kind
// and Name set.
func (m *Model) ACLs() iter.Seq2[Object, ACL] {
	return func(yield func(Object, ACL) bool) {
		for _, key := range slices.Sorted(maps.Keys(m.acls)) {
			kind, name, _ := strings.Cut(key, ":")
			o := Object{Kind: Kind(kind), Name: name}
			if e := m.acls[key]; len(e.object.Uses) > 0 && e.acl.For == "" {
				o = Object{ID: e.object.Uses[0]}
			}
			if a, _ := m.ACL(o); !yield(o, a) {
				return
			}
		}
	}
}

// DefaultsSchema returns the schema name that was passed to Defaults.
func DefaultsSchema(o Object) string { return o.Name[strings.LastIndex(o.Name, `":`)+2:] }

// putACL returns a compare-and-swap command that replaces an ACL, or nil if it is unchanged.
func (m *Model) putACL(o Object, a ACL) *pb.Command {
	var old *pb.SQLObject
	if e := m.acls[o.key()]; e != nil {
		old = e.object
	}
	next, plain := a.object(o, old), initial(o)
	if plain.For = a.For; a.For != "" {
		// Default privileges name their schema, so they must be dropped with it, or the next schema of that name would get them.
		if id := m.schemas[DefaultsSchema(o)]; id != 0 {
			next.Uses = []uint32{id}
		}
	}
	switch unneeded := string(next.Definition) == string(plain.object(o, nil).Definition); {
	case old == nil && unneeded, old != nil && string(next.Definition) == string(old.Definition):
		return nil
	case (unneeded || a.dropped) && a.For != "": // leftover default privileges would block DROP ROLE
		return &pb.Command{Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: old.Id}}}
	}
	return &pb.Command{Body: &pb.Command_PutObject{PutObject: &pb.PutObject{Object: next, ExpectedVersion: old.GetVersion()}}}
}

// Policies returns a table's policies and masks, sorted by name. Table 0 means all tables.
func (m *Model) Policies(table uint32) (out []*Policy) {
	tables := []uint32{table}
	if table == 0 {
		tables = slices.Sorted(maps.Keys(m.policies))
	}
	for _, id := range tables {
		for _, e := range m.policies[id] {
			out = append(out, e.policy)
		}
	}
	return out
}

// HasRestrictions reports whether a table has row-level security or column masks.
func (m *Model) HasRestrictions(table uint32) bool {
	e := m.acls[Object{ID: table}.key()]
	return e != nil && (e.acl.RowSecurity || e.broken) ||
		slices.ContainsFunc(m.policies[table], func(e *entry) bool { return e.broken || e.policy.Mask != nil })
}

// Sources returns ACL.Sources and ACL.LostSources of a relation. The caller must not modify the list.
func (m *Model) Sources(id uint32) (tables []uint32, lost bool) {
	if e := m.acls[Object{Kind: Table, ID: id}.key()]; e != nil {
		return e.acl.Sources, e.acl.LostSources
	}
	return nil, false
}

// Empty reports whether there are no stored roles.
func (m *Model) Empty() bool { return len(m.roles) == 0 }

// Edits collects ACL changes to be applied together.
type Edits struct {
	m       *Model
	objects []Object
	acls    map[string]*ACL
}

// Edit returns an empty set of ACL changes.
func (m *Model) Edit() *Edits { return &Edits{m: m, acls: map[string]*ACL{}} }

// Of returns the mutable working copy of an object's ACL.
func (e *Edits) Of(o Object) *ACL {
	if e.acls[o.key()] == nil {
		a, _ := e.m.ACL(o)
		e.objects, e.acls[o.key()] = append(e.objects, o), &a
	}
	return e.acls[o.key()]
}

// Commands returns compare-and-swap commands that apply the changes.
func (e *Edits) Commands() (out []*pb.Command) {
	for _, o := range e.objects {
		if cmd := e.m.putACL(o, *e.acls[o.key()]); cmd != nil {
			out = append(out, cmd)
		}
	}
	return out
}
