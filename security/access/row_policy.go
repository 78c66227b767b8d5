package access

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
)

// Policy is a row-level security policy or, if Mask is set, a column mask. It is stored as a
// pb.SQLObject whose Uses[0] is the ID of the table.
type Policy struct {
	Name string `json:"name"`
	// The policy applies to members of Roles that are not members of Except.
	Roles  []string `json:"roles"`
	Except []string `json:"except,omitempty"`
	// Commands is a subset of Select, Insert, Update and Delete.
	Commands Privileges `json:"commands,omitempty"`
	// Restrictive policies are ANDed with the OR of the permissive policies.
	Restrictive bool `json:"restrictive,omitempty"`
	// Using is the SQL predicate for existing rows and Check for new rows. Either may be empty.
	Using string `json:"using,omitempty"`
	Check string `json:"check,omitempty"`
	Mask  *Mask  `json:"mask,omitempty"`
	// Reads maps the IDs of referenced columns to their names when the SQL was written.
	Reads map[uint32]string `json:"reads,omitempty"`
	// Qualifier is the stored name of the table when the SQL was written, which the SQL may use to
	// qualify columns.
	Qualifier string `json:"qualifier,omitempty"`

	// ID is the ID of the stored policy object, and Table is the ID of the table that it protects.
	ID    uint32 `json:"-"`
	Table uint32 `json:"-"`
}

// AllCommands is the command set of a FOR ALL policy.
const AllCommands = Select | Insert | Update | Delete

// Mask describes how a column's values are masked.
type Mask struct {
	Column uint32   `json:"column"`
	Kind   MaskKind `json:"kind"`
	// Length is how many characters MaskTruncate leaves.
	Length int `json:"length,omitempty"`
	// SQL is the expression of MaskExpression.
	SQL string `json:"sql,omitempty"`
	// Salt is the secret that protects MaskHash against dictionary attacks.
	Salt string `json:"salt,omitempty"`
}

// MaskKind says how a value is masked.
type MaskKind string

// The kinds of masks.
const (
	MaskNull       MaskKind = "null"
	MaskHash       MaskKind = "hash"
	MaskTruncate   MaskKind = "truncate"
	MaskExpression MaskKind = "expression"
)

// maskOrder lists mask kinds by descending precedence.
var maskOrder = []MaskKind{MaskNull, MaskHash, MaskTruncate, MaskExpression}

// String returns the AS clause of CREATE MASK.
func (m *Mask) String() string {
	switch m.Kind {
	case MaskHash:
		return "HASH"
	case MaskTruncate:
		return "TRUNCATE " + strconv.Itoa(m.Length)
	case MaskExpression:
		return "(" + m.SQL + ")"
	}
	return "NULL"
}

// before reports whether m takes precedence over o.
func (m *Mask) before(o *Mask) bool {
	a, b := slices.Index(maskOrder, m.Kind), slices.Index(maskOrder, o.Kind)
	return a < b || a == b && m.Length < o.Length
}

// PolicyName returns the stored name of a policy. Policy names are scoped to their table.
func PolicyName(table uint32, name string) string { return fmt.Sprintf("%d:%s", table, name) }

// ReadPolicy decodes an object of the kind KindPolicy.
func ReadPolicy(o *pb.SQLObject) (*Policy, error) {
	p := &Policy{ID: o.Id}
	if len(o.Uses) == 0 {
		return p, fmt.Errorf("policy %s does not belong to a table", o.Name)
	}
	p.Table = o.Uses[0]
	return p, json.Unmarshal(o.Definition, p)
}

// RolesOf returns the roles that an ACL or policy references, and nil for other objects.
func RolesOf(o *pb.SQLObject) ([]string, error) {
	switch o.Kind {
	case KindACL:
		a, err := ReadACL(o)
		return a.Roles(), err
	case KindPolicy:
		p, err := ReadPolicy(o)
		return slices.DeleteFunc(slices.Concat(p.Roles, p.Except), func(r string) bool { return r == Public }), err
	}
	return nil, nil
}

// Moved returns a copy of an ACL or policy attached to another table with the same columns.
func Moved(o *pb.SQLObject, table uint32) *pb.SQLObject {
	out := proto.CloneOf(o)
	out.Uses[0] = table
	out.Version++
	if o.Kind == KindACL {
		out.Id, out.Name = ACLID(table), Object{ID: table}.key()
		return out
	}
	_, name, _ := strings.Cut(o.Name, ":")
	out.Name = PolicyName(table, name)
	return out
}

// IsACLOrPolicy reports whether o holds grants or a policy. o may be nil.
func IsACLOrPolicy(o *pb.SQLObject) bool { return o.GetKind() == KindACL || o.GetKind() == KindPolicy }

// WithoutRole returns a copy of an ACL or policy that does not name a role, or o itself if o does not
// name it. A policy that loses all its roles applies to nobody.
func WithoutRole(o *pb.SQLObject, role string) *pb.SQLObject {
	if roles, err := RolesOf(o); err != nil || !slices.Contains(roles, role) {
		return o
	}
	// RolesOf has decoded the definition, so the errors below cannot occur.
	out := proto.CloneOf(o)
	if o.Kind == KindACL {
		a, _ := ReadACL(o)
		a.RemoveRole(role)
		out.Definition, _ = json.Marshal(a)
		return out
	}
	var fields map[string]any // brokers store more fields than Policy has
	_ = json.Unmarshal(o.Definition, &fields)
	p, _ := ReadPolicy(o)
	named := func(r string) bool { return r == role }
	fields["roles"], fields["except"] = slices.DeleteFunc(p.Roles, named), slices.DeleteFunc(p.Except, named)
	out.Definition, _ = json.Marshal(fields)
	return out
}

// WithoutGrants returns a copy of o without the owner's grants to role if o is an ACL that has any, and otherwise o itself.
func WithoutGrants(o *pb.SQLObject, role string) *pb.SQLObject {
	if o.Kind != KindACL {
		return o
	}
	a, err := ReadACL(o)
	if err != nil || !slices.ContainsFunc(a.Grants, func(g Grant) bool { return g.Role == role && g.By == "" }) {
		return o
	}
	a.Replace(role, nil)
	out := proto.CloneOf(o)
	out.Definition, _ = json.Marshal(a) // an ACL has only plain fields
	return out
}

// Reassigned returns a copy of o with heir as the owner if o is an ACL whose owner is role, and otherwise o itself.
func Reassigned(o *pb.SQLObject, role, heir string) *pb.SQLObject {
	if o.Kind != KindACL {
		return o
	}
	a, err := ReadACL(o)
	if err != nil || a.Owner != role {
		return o
	}
	a.SetOwner(heir)
	out := proto.CloneOf(o)
	out.Definition, _ = json.Marshal(a) // an ACL has only plain fields
	return out
}

// Denying returns a copy of a policy that depends on nothing but its table and allows nothing: its
// predicates are false, and a mask shows NULL. It stands in for a policy that can no longer be evaluated.
func Denying(o *pb.SQLObject) (*pb.SQLObject, error) {
	p, err := ReadPolicy(o)
	if err != nil {
		return nil, err
	}
	if p.Using != "" {
		p.Using = "false"
	}
	if p.Check != "" {
		p.Check = "false"
	}
	if p.Mask != nil {
		p.Mask = &Mask{Column: p.Mask.Column, Kind: MaskNull}
	}
	p.Reads = nil
	out := proto.CloneOf(o)
	out.Uses = out.Uses[:1]
	out.Definition, err = json.Marshal(p)
	return out, err
}
