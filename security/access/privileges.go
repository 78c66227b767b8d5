// Package access implements authorization: roles, privileges, row-level security policies and
// column masks. It is independent of SQL parsing and HTTP.
//
// The cluster state stores roles (pb.User), ACLs and policies. A Model is a snapshot of them, and
// Rights are the effective privileges of one login. The rules follow the PostgreSQL manual
// ("Privileges", "Database Roles", "Row Security Policies"); docs/security/authorization.md lists
// the differences.
package access

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// Privileges is a bit set of privileges. Its JSON form is a string of comma-separated names.
type Privileges uint32

// The privileges that PostgreSQL has, in the order in which it shows them.
const (
	Insert Privileges = 1 << iota
	Select
	Update
	Delete
	Truncate
	References
	Trigger
	Execute
	Usage
	Create
	Temporary
	Connect

	// Operate allows managing the cluster, tables, streams and tasks, but not reading rows.
	Operate
	// Monitor allows viewing instances, tasks, configs, sizes and costs.
	Monitor
	// Keys allows managing the encryption keys of tables.
	Keys
	// Audit allows reading and verifying the audit log.
	Audit
	// Erase allows erasing rows permanently.
	Erase
	// Dashboard allows storing dashboards and saved queries.
	Dashboard
	// Roles allows creating roles. It comes from the CREATEROLE attribute and cannot be granted.
	Roles
	// Administer is reserved for administrators and cannot be granted.
	Administer
)

// Action is a privilege on the cluster as a whole: Operate, Monitor, Keys, Audit, Erase, Dashboard, Roles or
// Administer.
type Action = Privileges

// OnColumns are the privileges that can be granted on single columns.
const OnColumns = Select | Insert | Update | References

var (
	privilegeNames = []string{
		"INSERT", "SELECT", "UPDATE", "DELETE", "TRUNCATE", "REFERENCES", "TRIGGER", "EXECUTE", "USAGE", "CREATE", "TEMPORARY", "CONNECT",
		"OPERATE", "MONITOR", "KEYS", "AUDIT", "ERASE", "DASHBOARD", "CREATEROLE", "SUPERUSER",
	}
	// privilegeLetters are PostgreSQL's aclitem abbreviations.
	privilegeLetters = "arwdDxtXUCTc"
)

// Named looks up a privilege by case-insensitive name.
func Named(name string) (p Privileges, ok bool) {
	if name = strings.ToUpper(strings.TrimSpace(name)); name == "TEMP" {
		return Temporary, true
	}
	i := slices.Index(privilegeNames, name)
	if i < 0 {
		return 0, false
	}
	return 1 << i, true
}

// Has reports whether p includes every privilege in some.
func (p Privileges) Has(some Privileges) bool { return p&some == some }

// Each returns the privileges of the set one by one.
func (p Privileges) Each() (out []Privileges) {
	for ; p != 0; p &= p - 1 {
		out = append(out, p&-p)
	}
	return out
}

// Names returns the names of the privileges, as SQL writes them.
func (p Privileges) Names() []string {
	out := []string{}
	for _, one := range p.Each() {
		out = append(out, privilegeNames[bits.TrailingZeros32(uint32(one))])
	}
	return out
}

// String returns the names with commas between them.
func (p Privileges) String() string { return strings.Join(p.Names(), ", ") }

// MarshalText implements encoding.TextMarshaler.
func (p Privileges) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *Privileges) UnmarshalText(text []byte) error {
	*p = 0
	for name := range strings.SplitSeq(string(text), ",") {
		one, ok := Named(name)
		if !ok && name != "" {
			return fmt.Errorf("unknown privilege %q", strings.TrimSpace(name))
		}
		*p |= one
	}
	return nil
}

// Kind is a type of grantable object, spelled as in error messages.
type Kind string

// Object kinds. Views and materialized views have kind Table.
const (
	Table    Kind = "table"
	Sequence Kind = "sequence"
	Function Kind = "function"
	Schema   Kind = "schema"
	Database Kind = "database"
	// Tenant covers all current and future tables on a tenant's servers.
	Tenant Kind = "tenant"
)

const onTables = Insert | Select | Update | Delete | Truncate | References | Trigger

// All returns the privileges that ALL PRIVILEGES grants on this kind of object. An owner has the
// same set.
func (k Kind) All() Privileges {
	switch k {
	case Table, Tenant:
		return onTables
	case Sequence:
		return Select | Update | Usage
	case Function:
		return Execute
	case Schema:
		return Usage | Create
	}
	return Create | Temporary | Connect
}

// Grantable returns all privileges that can be granted on this kind of object. Unlike All, it
// includes cluster-wide actions such as Operate, which must be granted by name.
func (k Kind) Grantable() Privileges {
	switch k {
	case Table, Tenant:
		return k.All() | Operate | Monitor
	case Database:
		return k.All() | Operate | Monitor | Keys | Audit | Erase | Dashboard
	}
	return k.All()
}

// Public is the pseudo-role that includes every user.
const Public = "public"

// The predefined roles. They cannot log in, and membership in them is granted as for any other
// role.
const (
	// Administrator makes its members superusers. It exists for identity provider groups, which
	// have no role attributes.
	Administrator = "alluvium_admin"
	// Analyst reads all tables, subject to policies, and monitors the cluster.
	Analyst = "alluvium_analyst"
	// Auditor reads the audit log and monitors the cluster.
	Auditor = "alluvium_auditor"
	// KeyAdministrator manages the encryption keys of tables.
	KeyAdministrator = "alluvium_key_admin"
	// Operator manages the cluster but cannot read rows.
	Operator = "alluvium_operator"
	// ReadAll and WriteAll are PostgreSQL's predefined roles for reading and writing all tables.
	ReadAll  = "pg_read_all_data"
	WriteAll = "pg_write_all_data"
)

// builtIn holds the privileges of a predefined role: cluster-wide actions, and privileges on all
// tables.
type builtIn struct{ actions, tables Privileges }

var predefined = map[string]builtIn{
	Administrator:    {},
	Analyst:          {Monitor | Dashboard, Select},
	Auditor:          {Monitor | Audit, 0},
	KeyAdministrator: {Monitor | Keys, 0},
	Operator:         {Monitor | Operate | Dashboard, 0},
	ReadAll:          {0, Select},
	WriteAll:         {0, Insert | Update | Delete},
}

// Predefined reports whether a role is built in.
func Predefined(role string) bool { _, ok := predefined[role]; return ok }
