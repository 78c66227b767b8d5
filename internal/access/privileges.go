// Package access decides who may do what: roles and their members, privileges on tables, columns, schemas,
// tenants and the cluster, and the policies by which a role sees some rows only, or masked values.
//
// The cluster's state holds roles (pb.User), and objects of two kinds: an ACL for each thing that something
// was granted on, and policies. A Model is all of that at one moment, Rights are what follows from it for one
// login. Where PostgreSQL has a rule (chapters "Privileges", "Database Roles" and "Row Security Policies" of its
// manual) it holds here; docs/security/authorization.md lists the differences. The package knows no SQL and no HTTP.
package access

import (
	"fmt"
	"math/bits"
	"slices"
	"strings"
)

// Privileges is a set of things that may be done. In JSON it is a list of their names in one text.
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

	// Operate is to change the cluster, tables, their streams and tasks. It is not to read their rows.
	Operate
	// Monitor is to look at the cluster: instances, tasks, configs, sizes and costs.
	Monitor
	// Keys is to say by which keys tables are encrypted.
	Keys
	// Audit is to read and verify the audit log.
	Audit
	// Erase is to take rows away for good.
	Erase
	// Roles is to make roles. It is not granted: roles have it as their attribute CREATEROLE.
	Roles
	// Administer is what only administrators may do. It is not granted either.
	Administer
)

// Action is a privilege on the cluster as a whole: Operate, Monitor, Keys, Audit, Erase, Roles or Administer.
type Action = Privileges

// OnColumns are the privileges that can be granted on single columns.
const OnColumns = Select | Insert | Update | References

var (
	privilegeNames = []string{
		"INSERT", "SELECT", "UPDATE", "DELETE", "TRUNCATE", "REFERENCES", "TRIGGER", "EXECUTE", "USAGE", "CREATE", "TEMPORARY", "CONNECT",
		"OPERATE", "MONITOR", "KEYS", "AUDIT", "ERASE", "CREATEROLE", "SUPERUSER",
	}
	// privilegeLetters are those of PostgreSQL's type aclitem.
	privilegeLetters = "arwdDxtXUCTc"
)

// Named returns the privilege with a name in any case; ok is false if there is none.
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

// Has tells whether the set has all of some privileges.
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

// Kind is a kind of things that privileges are granted on, as messages name it.
type Kind string

// The kinds. Views, materialized ones too, are of the kind Table.
const (
	Table    Kind = "table"
	Sequence Kind = "sequence"
	Function Kind = "function"
	Schema   Kind = "schema"
	Database Kind = "database"
	// Tenant stands for all tables, also future ones, that the servers of a tenant hold.
	Tenant Kind = "tenant"
)

const onTables = Insert | Select | Update | Delete | Truncate | References | Trigger

// All returns what ALL PRIVILEGES means for a kind, and what an owner has.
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

// Grantable returns what can be granted on a kind. Actions are no part of All: they are only granted by name.
func (k Kind) Grantable() Privileges {
	switch k {
	case Table, Tenant:
		return k.All() | Operate | Monitor
	case Database:
		return k.All() | Operate | Monitor | Keys | Audit | Erase
	}
	return k.All()
}

// Public is the role that everybody has.
const Public = "public"

// The roles that every cluster has. They cannot log in, and are granted like others.
const (
	// Administrator makes who has it a superuser: for groups of a provider, which have no attributes.
	Administrator = "alluvium_admin"
	// Analyst reads all tables, as far as their policies allow, and looks at the cluster.
	Analyst = "alluvium_analyst"
	// Auditor reads the audit log and looks at the cluster.
	Auditor = "alluvium_auditor"
	// KeyAdministrator says by which keys tables are encrypted.
	KeyAdministrator = "alluvium_key_admin"
	// Operator runs the cluster and reads no rows.
	Operator = "alluvium_operator"
	// ReadAll and WriteAll are PostgreSQL's.
	ReadAll  = "pg_read_all_data"
	WriteAll = "pg_write_all_data"
)

// builtIn is what a predefined role gives: actions, and privileges on all tables.
type builtIn struct{ actions, tables Privileges }

var predefined = map[string]builtIn{
	Administrator:    {},
	Analyst:          {Monitor, Select},
	Auditor:          {Monitor | Audit, 0},
	KeyAdministrator: {Monitor | Keys, 0},
	Operator:         {Monitor | Operate, 0},
	ReadAll:          {0, Select},
	WriteAll:         {0, Insert | Update | Delete},
}

// Predefined tells whether a role is one that every cluster has.
func Predefined(role string) bool { _, ok := predefined[role]; return ok }
