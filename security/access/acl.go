package access

import (
	"cmp"
	"encoding/json"
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
)

// The values of pb.SQLObject.Kind under which the cluster state stores ACLs and policies.
const (
	KindACL    = "grants"
	KindPolicy = "policy"
)

// Object is something that privileges are granted on.
type Object struct {
	Kind Kind
	// ID is the object's ID in the cluster state. A hybrid table uses the lower of the IDs of its
	// OFFLINE and REALTIME tables. ID is 0 for the database, tenants and schemas not created by
	// SQL.
	ID uint32
	// Name appears in messages and identifies objects that have no ID.
	Name string
	// Schema is the schema that the table, sequence or function belongs to. Tenant is the group of
	// servers that hosts the table.
	Schema, Tenant string
	// Dropped marks a table of ACL.Sources that no longer exists. Its policies are unknown, so it hides
	// all rows from everyone but administrators.
	Dropped bool
}

// Cluster is the object on which cluster-wide privileges, such as Operate, are granted. In SQL it
// appears as the database.
var Cluster = Object{Kind: Database}

// TenantNamed returns the object for a tenant. The name is case-insensitive because SQL folds it.
func TenantNamed(name string) Object { return Object{Kind: Tenant, Name: strings.ToLower(name)} }

// key returns the name under which the object's ACL is stored.
func (o Object) key() string {
	switch {
	case o.ID != 0:
		return strconv.FormatUint(uint64(o.ID), 10)
	case o.Kind == Database:
		return string(Database)
	}
	return string(o.Kind) + ":" + o.Name
}

// Defaults returns the pseudo-object under which ALTER DEFAULT PRIVILEGES is stored. Its ACL
// applies to objects of the given kind that role later creates in schemaName, or in any schema if
// schemaName is empty.
func Defaults(role, schemaName string, kind Kind) Object {
	return Object{Kind: kind, Name: defaultsMark + strconv.Quote(role) + ":" + schemaName}
}

const defaultsMark = "of "

// aclBit is ORed into an object's ID to form the ID of its ACL. Because the ACL's ID is derived
// rather than allocated, it is the same before and after the ACL is committed.
const aclBit = 1 << 31

// ACLID returns the id of the ACL of a table or object.
func ACLID(id uint32) uint32 { return id | aclBit }

// Grant is a set of privileges that one role granted to another.
type Grant struct {
	Role string `json:"role"`
	// By is the grantor that used a grant option, or "" for the owner and administrators.
	By string `json:"by,omitempty"`
	// Column is the id of a column, 0 for the whole object.
	Column     uint32     `json:"column,omitempty"`
	Privileges Privileges `json:"privileges"`
	// Options are the privileges held WITH GRANT OPTION.
	Options Privileges `json:"options,omitempty"`
}

// ACL is the access control list of one object.
type ACL struct {
	// Owner is the role that may alter and drop the object. If it is "", only administrators may.
	Owner  string  `json:"owner,omitempty"`
	Grants []Grant `json:"grants,omitempty"`
	// Waived are privileges that the owner has revoked from itself.
	Waived Privileges `json:"waived,omitempty"`
	// RowSecurity enables row-level security. Forced applies it to the owner too.
	RowSecurity bool `json:"rowSecurity,omitempty"`
	Forced      bool `json:"forced,omitempty"`
	// Sources has the IDs of the tables from which the stored rows of a materialized view have been
	// computed, in ascending order. Their policies protect those rows, whatever the view's query reads
	// now. A table stays listed for the sake of older snapshots, until the first refresh after it was
	// dropped, which sets LostSources.
	Sources     []uint32 `json:"sources,omitempty"`
	LostSources bool     `json:"lostSources,omitempty"`
	// For is set for default privileges, and names the role whose new objects get them. See
	// Defaults.
	For string `json:"for,omitempty"`

	// dropped marks default privileges that must be deleted because their role (For) is being
	// dropped.
	dropped bool
}

// initial returns the ACL of an object on which nothing was granted or revoked.
func initial(o Object) ACL {
	var public Privileges
	switch defaults := strings.HasPrefix(o.Name, defaultsMark) && o.ID == 0; {
	case o.Kind == Database:
		public = Connect | Temporary
	case o.Kind == Function && (!defaults || strings.HasSuffix(o.Name, `":`)):
		public = Execute
	case o.Kind == Schema && (o.Name == "public" || o.Name == "system"):
		public = Usage
	default:
		return ACL{}
	}
	return ACL{Grants: []Grant{{Role: Public, Privileges: public}}}
}

// Add grants privileges.
func (a *ACL) Add(g Grant) {
	if g.Role == a.Owner && g.Column == 0 {
		a.Waived &^= g.Privileges
		if g.Privileges &= Operate | Monitor; g.Privileges == 0 {
			return
		}
	}
	i := slices.IndexFunc(a.Grants, func(x Grant) bool { return x.Role == g.Role && x.By == g.By && x.Column == g.Column })
	if i < 0 {
		a.Grants = append(a.Grants, g)
		return
	}
	a.Grants[i].Privileges |= g.Privileges
	a.Grants[i].Options |= g.Options
}

// ErrDependent is returned when other grants depend on a grant option being revoked.
var ErrDependent = errors.New("dependent privileges exist")

// Remove revokes g.Privileges and the grant options g.Options that g.By granted to g.Role. Revoking
// on a table also revokes on its columns. Dependent grants are revoked if cascade is set; otherwise
// Remove returns ErrDependent and the caller must discard the ACL.
func (a *ACL) Remove(g Grant, cascade bool) error {
	if g.Role == a.Owner && g.By == "" && g.Column == 0 {
		a.Waived |= g.Privileges &^ (Operate | Monitor)
	}
	for i := range a.Grants {
		if x := &a.Grants[i]; x.Role == g.Role && x.By == g.By && (g.Column == 0 || x.Column == g.Column) {
			x.Privileges &^= g.Privileges
			x.Options &^= g.Privileges | g.Options
		}
	}
	if a.dropOrphanedGrants() && !cascade {
		return ErrDependent
	}
	return nil
}

// dropOrphanedGrants removes privileges that no chain of grant options connects to the owner, and
// reports whether there were any.
func (a *ACL) dropOrphanedGrants() (found bool) {
	founded := make([]Privileges, len(a.Grants))
	type holder struct {
		role   string
		column uint32
	}
	options := map[holder]Privileges{} // the grant options that are known to be connected to the owner
	for more := true; more; {
		more = false
		for i, g := range a.Grants {
			by := g.Privileges
			if g.By != "" {
				by &= options[holder{g.By, 0}] | options[holder{g.By, g.Column}]
			}
			if by == founded[i] {
				continue
			}
			if founded[i] = by; g.Options&by != 0 {
				options[holder{g.Role, g.Column}] |= g.Options & by
				more = true
			}
		}
	}
	for i := range a.Grants {
		g := &a.Grants[i]
		found = found || g.Privileges != founded[i]
		g.Privileges, g.Options = founded[i], g.Options&founded[i]
	}
	a.Grants = slices.DeleteFunc(a.Grants, func(g Grant) bool { return g.Privileges == 0 })
	return found
}

// RemoveRole revokes all privileges of a role and the grants that depend on them.
func (a *ACL) RemoveRole(role string) {
	if a.Owner == role {
		a.Owner = ""
	}
	if a.For == role {
		*a = ACL{For: role, dropped: true}
	}
	a.Grants = slices.DeleteFunc(a.Grants, func(g Grant) bool { return g.Role == role })
	a.dropOrphanedGrants()
}

// Replace replaces the owner's grants to a role, preserving the order of existing entries.
func (a *ACL) Replace(role string, grants []Grant) {
	for i := range a.Grants {
		if g := &a.Grants[i]; g.Role == role && g.By == "" {
			g.Privileges, g.Options = 0, 0
		}
	}
	for _, g := range grants {
		a.Add(g)
	}
	a.dropOrphanedGrants()
}

// SetOwner makes role the owner. Grants to role that ownership implies are removed, and grants made
// by role become grants made by the owner.
func (a *ACL) SetOwner(role string) {
	grants := a.Grants
	a.Owner, a.Grants = role, nil
	for _, g := range grants {
		if g.By == role {
			g.By = ""
		}
		a.Add(g)
	}
}

// Roles returns the roles that the ACL references, possibly with duplicates.
func (a *ACL) Roles() []string {
	out := []string{a.Owner, a.For}
	for _, g := range a.Grants {
		out = append(out, g.Role, g.By)
	}
	return slices.DeleteFunc(out, func(r string) bool { return r == "" || r == Public })
}

// Items formats the grants on a column (0 for the object) as PostgreSQL aclitems. admin is shown as
// the owner if there is none.
func (a *ACL) Items(kind Kind, column uint32, admin string, quote func(string) string) (out []string) {
	owner := cmp.Or(a.Owner, admin)
	list := a.Grants
	if column == 0 && a.For == "" {
		list = append([]Grant{{Role: owner, Privileges: kind.All() &^ a.Waived}}, list...)
	}
	for _, g := range list {
		if g.Column != column {
			continue
		}
		letters := ""
		for i, letter := range privilegeLetters {
			if g.Privileges.Has(1 << i) {
				letters += string(letter)
			}
			if g.Options.Has(1 << i) {
				letters += "*"
			}
		}
		role := ""
		if g.Role != Public {
			role = quote(g.Role)
		}
		if letters != "" {
			out = append(out, role+"="+letters+"/"+quote(cmp.Or(g.By, owner)))
		}
	}
	return out
}

// object encodes the ACL for the cluster state. old is the stored version, or nil.
func (a *ACL) object(o Object, old *pb.SQLObject) *pb.SQLObject {
	definition, _ := json.Marshal(a) // cannot fail for this type
	out := &pb.SQLObject{Id: old.GetId(), Version: old.GetVersion(), Kind: KindACL, Name: o.key(), Definition: definition}
	if o.ID != 0 {
		out.Id, out.Uses = ACLID(o.ID), []uint32{o.ID}
	}
	return out
}

// ReadACL decodes an object of the kind KindACL.
func ReadACL(o *pb.SQLObject) (*ACL, error) {
	a := &ACL{}
	return a, json.Unmarshal(o.Definition, a)
}

// ReadOwner returns ACL.Owner of a valid ACL, or "" if o is nil. It does not decode the grants, which can take megabytes.
func ReadOwner(o *pb.SQLObject) (owner string) {
	jsontext.EachMember(o.GetDefinition(), func(key, value []byte) (more bool) {
		if string(key) == `"owner"` {
			owner = string(jsontext.Unquote(value))
		}
		return owner == ""
	})
	return owner
}

// Initial returns the ACL of a new object, or nil if none needs storing. maker is the creating
// role; owner is the same role, or "" for an administrator. find looks up a stored ACL by name and
// may return nil.
func Initial(o Object, maker, owner string, find func(name string) *pb.SQLObject) *pb.SQLObject {
	a, needed := initial(o), owner != ""
	a.Owner = owner
	for _, in := range slices.Compact([]string{"", o.Schema}) {
		stored := find(Defaults(maker, in, o.Kind).key())
		if stored == nil {
			continue
		}
		d, err := ReadACL(stored)
		// find is case-insensitive, so it may return the default privileges of a role whose name
		// differs from maker only in case.
		if err != nil || d.For != maker {
			continue
		}
		// Default privileges for all schemas replace the built-in grants. Those for one schema only
		// add grants.
		if needed = true; in == "" {
			a.Grants = nil
		}
		for _, g := range d.Grants {
			a.Add(g)
		}
	}
	if !needed {
		return nil
	}
	return a.object(o, nil)
}
