package authz

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/redact"
)

// RoleDoc is the representation of a role in the API and in `alluvium apply` files.
type RoleDoc struct {
	Name  string `json:"roleName"`
	Login bool   `json:"login,omitempty"`
	// Password is plaintext or a SCRAM-SHA-256 verifier. If it is empty, the password is unchanged.
	Password          string            `json:"password,omitempty"`
	ValidUntil        string            `json:"validUntil,omitempty"` // RFC 3339
	Admin             bool              `json:"admin,omitempty"`
	CreateRoles       bool              `json:"createRoles,omitempty"`
	BypassRowSecurity bool              `json:"bypassRowSecurity,omitempty"`
	NoInherit         bool              `json:"noInherit,omitempty"`
	MemberOf          []string          `json:"memberOf,omitempty"`
	Attributes        map[string]string `json:"attributes,omitempty"`
	// Grants lists the privileges that object owners and administrators have granted to the role.
	// Privileges that other users passed on through WITH GRANT OPTION can be managed only with SQL.
	Grants []GrantDoc `json:"grants,omitempty"`
}

// GrantDoc lists privileges on one object or some of its columns.
type GrantDoc struct {
	On          access.Kind `json:"on" enum:"table,sequence,function,schema,tenant,database"`
	Name        string      `json:"name,omitempty"`
	Columns     []string    `json:"columns,omitempty"`
	Privileges  []string    `json:"privileges"`
	GrantOption bool        `json:"grantOption,omitempty"`
}

// RoleState pairs a state with its access model, to list roles and plan changes.
type RoleState struct {
	*state.State
	Model *access.Model
}

// RoleState returns the roles and grants in st.
func (az *Authorizer) RoleState(st *state.State) RoleState { return RoleState{st, az.Model(st)} }

// Docs returns the API representation of every role, keyed by name. A role's custom attributes are
// included only if attributes(role) returns true.
func (s RoleState) Docs(attributes func(role string) bool) map[string]*RoleDoc {
	out := map[string]*RoleDoc{}
	for _, u := range s.Model.Roles() {
		d := &RoleDoc{
			Name:              u.Name,
			Login:             !u.NoLogin,
			Admin:             u.Admin,
			CreateRoles:       u.CreateRoles,
			BypassRowSecurity: u.BypassRowSecurity,
			NoInherit:         u.NoInherit,
		}
		if u.ScramVerifier != "" {
			d.Password = redact.HiddenSecret
		}
		if u.ValidUntilMicros != 0 {
			d.ValidUntil = time.UnixMicro(u.ValidUntilMicros).UTC().Format(time.RFC3339Nano)
		}
		if attributes(u.Name) {
			d.Attributes = access.UserAttributes(u)
		}
		for _, m := range u.GetMemberOf() {
			d.MemberOf = append(d.MemberOf, m.Role)
		}
		out[u.Name] = d
	}
	for o, acl := range s.Model.ACLs() {
		o, columns := s.Describe(o)
		for _, g := range acl.Grants {
			if d := out[g.Role]; d != nil && g.By == "" && acl.For == "" && (g.Column == 0 || columns[g.Column] != "") {
				d.addGrant(o, columns[g.Column], g.Privileges&^g.Options, false)
				d.addGrant(o, columns[g.Column], g.Options, true)
			}
		}
	}
	return out
}

// addGrant adds privileges on a column, or on the object if column is "". Columns with equal
// privileges share an entry.
func (d *RoleDoc) addGrant(o access.Object, column string, p access.Privileges, option bool) {
	if p == 0 {
		return
	}
	for i := range d.Grants {
		if g := &d.Grants[i]; column != "" && len(g.Columns) > 0 && g.Name == o.Name && g.GrantOption == option && slices.Equal(g.Privileges, p.Names()) {
			g.Columns = append(g.Columns, column)
			return
		}
	}
	g := GrantDoc{On: o.Kind, Name: o.Name, Privileges: p.Names(), GrantOption: option}
	if column != "" {
		g.Columns = []string{column}
	}
	d.Grants = append(d.Grants, g)
}

// Describe fills in the kind and name of an object, and returns its column names by ID.
func (s RoleState) Describe(o access.Object) (access.Object, map[uint32]string) {
	columns := map[uint32]string{}
	if tab := s.Table(o.ID); tab != nil {
		for _, c := range tab.Schema.GetColumns() {
			columns[c.Id] = c.Name
		}
		o.Kind, o.Name = access.Table, tab.Name
	} else if object := s.Object(o.ID); object != nil {
		var view struct{ Columns []struct{ Name string } }
		json.Unmarshal(object.Definition, &view) // an unreadable definition has no columns
		for i, c := range view.Columns {
			columns[uint32(i+1)] = c.Name
		}
		o.Kind, o.Name = state.GrantedKind(object), object.Name
	}
	return o, columns
}

// object resolves the target of a grant.
func (s RoleState) object(g *GrantDoc) (access.Object, error) {
	switch g.On {
	case access.Database:
		return access.Cluster, nil
	case access.Tenant:
		return access.TenantNamed(g.Name), nil
	case access.Schema:
		return s.Model.Schema(g.Name), nil
	case access.Table:
		raw, _ := schema.SplitTableName(g.Name)
		if o, ok := ObjectOfTables(s.TablesNamed(raw)); ok && s.Table(o.ID) != nil { // and not a materialized view
			return o, nil
		}
	}
	for o := range s.Objects() {
		if o.Name == g.Name && g.On != "" && state.GrantedKind(o) == g.On {
			return access.Object{Kind: g.On, ID: o.Id, Name: o.Name}, nil
		}
	}
	return access.Object{}, apierr.Invalid("cannot grant privileges on %s %q: it does not exist", cmp.Or(g.On, `(field "on" is missing)`), g.Name)
}

// grants resolves one grant entry of a role document. It returns the object and the grants to role:
// one per listed column, or a single grant on the whole object.
func (s RoleState) grants(role string, d *GrantDoc) (access.Object, []access.Grant, error) {
	o, err := s.object(d)
	if err != nil {
		return o, nil, err
	}
	g := access.Grant{Role: role}
	for _, name := range d.Privileges {
		p, _ := access.Named(name)
		if p == 0 || !o.Kind.Grantable().Has(p) || len(d.Columns) > 0 && !access.OnColumns.Has(p) {
			return o, nil, apierr.Invalid("invalid privilege %q for a %s; valid privileges: %s", name, o.Kind, o.Kind.Grantable())
		}
		g.Privileges |= p
	}
	if d.GrantOption {
		g.Options = g.Privileges
	}
	if len(d.Columns) == 0 {
		return o, []access.Grant{g}, nil
	}
	var out []access.Grant
	_, columns := s.Describe(o)
	for _, name := range d.Columns {
		ids := slices.Sorted(maps.Keys(columns))
		i := slices.IndexFunc(ids, func(id uint32) bool { return columns[id] == name })
		if i < 0 {
			return o, nil, apierr.Invalid("%s %s has no column %q", o.Kind, d.Name, name)
		}
		g.Column = ids[i]
		out = append(out, g)
	}
	return o, out, nil
}

// ReplaceGrants replaces the grants of a role with list.
func (s RoleState) ReplaceGrants(edits *access.Edits, role string, list []GrantDoc) error {
	wanted := map[*access.ACL][]access.Grant{}
	for o, acl := range s.Model.ACLs() {
		if acl.For == "" && slices.Contains(acl.Roles(), role) {
			wanted[edits.Of(o)] = nil
		}
	}
	for i := range list {
		o, grants, err := s.grants(role, &list[i])
		if err != nil {
			return err
		}
		wanted[edits.Of(o)] = append(wanted[edits.Of(o)], grants...)
	}
	for acl, grants := range wanted {
		acl.Replace(role, grants)
	}
	return nil
}

// RevokeOnDroppedTables returns the commands that complete ReplaceGrants. A list cannot name a dropped table, so the role
// loses those grants. Otherwise UNDROP TABLE would bring back a privilege that the list has taken away.
func (s RoleState) RevokeOnDroppedTables(role string) []*pb.Command {
	for d := range s.DroppedTables() {
		if slices.ContainsFunc(d.Objects, func(o *pb.SQLObject) bool { return access.WithoutGrants(o, role) != o }) {
			return []*pb.Command{{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: role}, Disown: true, OnlyGrants: true}}}}
		}
	}
	return nil
}

// role converts the API document to its stored form. old is the existing role, or nil.
func (d *RoleDoc) role(old *pb.User) (u *pb.User, err error) {
	if err := access.CheckName(d.Name); err != nil && old == nil {
		return nil, apierr.Invalid("%v", err)
	}
	u = &pb.User{Name: d.Name, NoLogin: !d.Login, Admin: d.Admin, CreateRoles: d.CreateRoles, BypassRowSecurity: d.BypassRowSecurity, NoInherit: d.NoInherit}
	if u.ScramVerifier, err = verifierAfter(old, d.Password); err != nil {
		return nil, err
	}
	if d.ValidUntil != "" {
		until, err := time.Parse(time.RFC3339, d.ValidUntil)
		if err != nil {
			return nil, apierr.Invalid("validUntil: %v", err)
		}
		u.ValidUntilMicros = max(until.UnixMicro(), 1)
	}
	u.Attributes = access.Attributes(d.Attributes)
	if err := access.CheckAttributes(u.Attributes); err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	access.KeepInternalAttributes(old, u)
	for _, name := range d.MemberOf {
		access.Join(u, cmp.Or(access.MembershipOf(old, name), &pb.Membership{Role: name}))
	}
	return u, nil
}

// verifierAfter returns the verifier for password, reusing the old one if the password is omitted
// or unchanged.
func verifierAfter(old *pb.User, password string) (string, error) {
	if password == "" || password == redact.HiddenSecret || auth.CheckPassword(old.GetScramVerifier(), password) {
		return old.GetScramVerifier(), nil
	}
	verifier, err := access.Verifier(password)
	if err != nil {
		return "", apierr.Invalid("%v", err)
	}
	return verifier, nil
}

// Commands returns the commands that make roles match docs.
func (s RoleState) Commands(docs ...*RoleDoc) ([]*pb.Command, error) {
	var made, joined, revoked []*pb.Command // create all roles before adding memberships
	edits := s.Model.Edit()
	for _, d := range docs {
		old := s.User(d.Name)
		u, err := d.role(old)
		if err == nil {
			err = s.ReplaceGrants(edits, d.Name, d.Grants)
		}
		if err != nil {
			return nil, err
		}
		if old == nil {
			old = proto.CloneOf(u)
			old.MemberOf, made = nil, append(made, access.PutRole(nil, old))
			access.KeepInternalAttributes(old, u)
		}
		if !proto.Equal(old, u) {
			joined = append(joined, access.PutRole(old, u))
		}
		revoked = append(revoked, s.RevokeOnDroppedTables(d.Name)...)
	}
	return slices.Concat(made, joined, revoked, edits.Commands()), nil
}
