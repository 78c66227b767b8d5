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

// Policy says which rows of a table some roles see and write, or, with Mask, what they see of a column. The first of
// the Uses of its object is the table.
type Policy struct {
	Name string `json:"name"`
	// Roles are those that it is for, with their members, but for members of Except.
	Roles  []string `json:"roles"`
	Except []string `json:"except,omitempty"`
	// Commands are some of Select, Insert, Update and Delete.
	Commands Privileges `json:"commands,omitempty"`
	// Restrictive tells that rows must fulfil it beside one of the other policies.
	Restrictive bool `json:"restrictive,omitempty"`
	// Using is the condition for rows that are there, Check for those that are written; SQL, "" for none.
	Using string `json:"using,omitempty"`
	Check string `json:"check,omitempty"`
	Mask  *Mask  `json:"mask,omitempty"`
	// Reads are the columns that its SQL names: the names that they had then, by their ids.
	Reads map[uint32]string `json:"reads,omitempty"`

	// ID and Table are those of its object and its table.
	ID    uint32 `json:"-"`
	Table uint32 `json:"-"`
}

// AllCommands are those of a policy FOR ALL.
const AllCommands = Select | Insert | Update | Delete

// Mask is what stands in the place of the values of a column.
type Mask struct {
	Column uint32   `json:"column"`
	Kind   MaskKind `json:"kind"`
	// Length is how many characters MaskTruncate leaves.
	Length int `json:"length,omitempty"`
	// SQL is the expression of MaskExpression.
	SQL string `json:"sql,omitempty"`
	// Salt is the secret of MaskHash: without it anybody could hash all likely values and compare.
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

// maskOrder says which of several masks of a column counts: the first.
var maskOrder = []MaskKind{MaskNull, MaskHash, MaskTruncate, MaskExpression}

// String is the mask as CREATE MASK has it behind AS.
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

// before tells whether a mask goes before another one of the same column.
func (m *Mask) before(o *Mask) bool {
	a, b := slices.Index(maskOrder, m.Kind), slices.Index(maskOrder, o.Kind)
	return a < b || a == b && m.Length < o.Length
}

// PolicyName returns the name of a policy's object: those of each table have names of their own.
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

// RolesOf returns the roles that an object of the state names; those of other kinds than this package's name none.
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

// Moved returns the ACL or a policy of a table as that of another with the same columns.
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
