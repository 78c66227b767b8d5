package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/schema"
)

func (h *authapiService) roleRoutes() []route {
	const one = "/v1/roles/{role}"
	return []route{
		{method: "GET", path: "/v1/roles", summary: "List users and roles with their grants", out: roleList{}, handle: h.listRoles},
		{method: "GET", path: one, summary: "Get a user or role with its grants", out: roleDoc{}, handle: h.getRole},
		{method: "PUT", path: one, summary: "Create or replace a user or role, including its grants", needs: access.Administer,
			in: roleDoc{}, out: change{}, handle: h.putRole},
		{method: "DELETE", path: one, summary: "Drop a user or role and its grants; rejected if it owns objects or a policy refers to it",
			needs: access.Roles, out: change{}, handle: func(r *http.Request) (any, error) { return h.dropRole(r, r.PathValue("role")) }},
		{method: "GET", path: "/v1/policies", summary: "List row policies and column masks by table", out: policyList{}, handle: h.listPolicies},
	}
}

// roleDoc is the representation of a role in the API and in `alluvium apply` files.
type roleDoc struct {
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
	// Grants lists the grants by owners and administrators. Grants made through a grant option are
	// managed only with SQL.
	Grants []grantDoc `json:"grants,omitempty"`
}

// grantDoc lists privileges on one object or some of its columns.
type grantDoc struct {
	On          access.Kind `json:"on" enum:"table,sequence,function,schema,tenant,database"`
	Name        string      `json:"name,omitempty"`
	Columns     []string    `json:"columns,omitempty"`
	Privileges  []string    `json:"privileges"`
	GrantOption bool        `json:"grantOption,omitempty"`
}

type roleList struct {
	Roles      []roleDoc `json:"roles"`
	Predefined []string  `json:"predefined"`
}

// roleState pairs a state with its access model, to list roles and plan changes.
type roleState struct {
	*state.State
	model *access.Model
}

func (az *authzService) roleState(st *state.State) roleState { return roleState{st, az.model(st)} }

// docs returns all roles by name. attributes selects the roles whose attributes are included.
func (s roleState) docs(attributes func(role string) bool) map[string]*roleDoc {
	out := map[string]*roleDoc{}
	for _, u := range s.model.Roles() {
		d := &roleDoc{Name: u.Name, Login: !u.NoLogin, Admin: u.Admin, CreateRoles: u.CreateRoles, BypassRowSecurity: u.BypassRowSecurity, NoInherit: u.NoInherit}
		if u.ScramVerifier != "" {
			d.Password = schema.HiddenSecret
		}
		if u.ValidUntilMicros != 0 {
			d.ValidUntil = time.UnixMicro(u.ValidUntilMicros).UTC().Format(time.RFC3339Nano)
		}
		if attributes(u.Name) {
			d.Attributes = access.UserAttributes(u)
		}
		for _, m := range access.Memberships(u) {
			d.MemberOf = append(d.MemberOf, m.Role)
		}
		out[u.Name] = d
	}
	for o, acl := range s.model.ACLs() {
		o, columns := s.describe(o)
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
func (d *roleDoc) addGrant(o access.Object, column string, p access.Privileges, option bool) {
	if p == 0 {
		return
	}
	for i := range d.Grants {
		if g := &d.Grants[i]; column != "" && len(g.Columns) > 0 && g.Name == o.Name && g.GrantOption == option && slices.Equal(g.Privileges, p.Names()) {
			g.Columns = append(g.Columns, column)
			return
		}
	}
	g := grantDoc{On: o.Kind, Name: o.Name, Privileges: p.Names(), GrantOption: option}
	if column != "" {
		g.Columns = []string{column}
	}
	d.Grants = append(d.Grants, g)
}

// describe fills in the kind and name of an object, and returns its column names by ID.
func (s roleState) describe(o access.Object) (access.Object, map[uint32]string) {
	columns := map[uint32]string{}
	if tab := s.Table(o.ID); tab != nil {
		for _, c := range tab.ColumnIds {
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
func (s roleState) object(g *grantDoc) (access.Object, error) {
	switch g.On {
	case access.Database:
		return access.Cluster, nil
	case access.Tenant:
		return access.TenantNamed(g.Name), nil
	case access.Schema:
		return s.model.Schema(g.Name), nil
	case access.Table:
		raw, _ := schema.SplitTableName(g.Name)
		if o, ok := protectedTable(s.TablesNamed(raw)); ok {
			return o, nil
		}
	}
	for o := range s.Objects() {
		if o.Name == g.Name && g.On != "" && state.GrantedKind(o) == g.On {
			return access.Object{Kind: g.On, ID: o.Id, Name: o.Name}, nil
		}
	}
	return access.Object{}, invalid("cannot grant privileges on %s %q: it does not exist", cmp.Or(g.On, `(field "on" is missing)`), g.Name)
}

// grants returns what a document grants to a role.
func (s roleState) grants(role string, d *grantDoc) (access.Object, []access.Grant, error) {
	o, err := s.object(d)
	if err != nil {
		return o, nil, err
	}
	g := access.Grant{Role: role}
	for _, name := range d.Privileges {
		p, _ := access.Named(name)
		if p == 0 || !o.Kind.Grantable().Has(p) || len(d.Columns) > 0 && !access.OnColumns.Has(p) {
			return o, nil, invalid("invalid privilege %q for a %s; valid privileges: %s", name, o.Kind, o.Kind.Grantable())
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
	_, columns := s.describe(o)
	for _, name := range d.Columns {
		ids := slices.Sorted(maps.Keys(columns))
		i := slices.IndexFunc(ids, func(id uint32) bool { return columns[id] == name })
		if i < 0 {
			return o, nil, invalid("%s %s has no column %q", o.Kind, d.Name, name)
		}
		g.Column = ids[i]
		out = append(out, g)
	}
	return o, out, nil
}

// regrant replaces the grants of a role with list.
func (s roleState) regrant(edits *access.Edits, role string, list []grantDoc) error {
	wanted := map[*access.ACL][]access.Grant{}
	for o, acl := range s.model.ACLs() {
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

// role converts the document. old is the existing role, or nil.
func (d *roleDoc) role(old *pb.User) (u *pb.User, err error) {
	if err := access.CheckName(d.Name); err != nil && old == nil {
		return nil, invalid("%v", err)
	}
	u = &pb.User{Name: d.Name, Limited: true, NoLogin: !d.Login, Admin: d.Admin, CreateRoles: d.CreateRoles, BypassRowSecurity: d.BypassRowSecurity, NoInherit: d.NoInherit}
	if u.ScramVerifier, err = verifierAfter(old, d.Password); err != nil {
		return nil, err
	}
	if d.ValidUntil != "" {
		until, err := time.Parse(time.RFC3339, d.ValidUntil)
		if err != nil {
			return nil, invalid("validUntil: %v", err)
		}
		u.ValidUntilMicros = max(until.UnixMicro(), 1)
	}
	u.Attributes = access.Attributes(d.Attributes)
	if err := access.CheckAttributes(u.Attributes); err != nil {
		return nil, invalid("%v", err)
	}
	access.KeepID(old, u)
	for _, name := range d.MemberOf {
		access.Join(u, cmp.Or(access.MembershipOf(old, name), &pb.Membership{Role: name}))
	}
	return u, nil
}

// verifierAfter returns the verifier for password, reusing the old one if the password is omitted
// or unchanged.
func verifierAfter(old *pb.User, password string) (string, error) {
	if password == "" || password == schema.HiddenSecret || auth.CheckPassword(old.GetScramVerifier(), password) {
		return old.GetScramVerifier(), nil
	}
	verifier, err := access.Verifier(password)
	if err != nil {
		return "", invalid("%v", err)
	}
	return verifier, nil
}

// commands returns the commands that make roles match docs.
func (s roleState) commands(docs ...*roleDoc) ([]*pb.Command, error) {
	var made, joined []*pb.Command // create all roles before adding memberships
	edits := s.model.Edit()
	for _, d := range docs {
		old := s.User(d.Name)
		u, err := d.role(old)
		if err == nil {
			err = s.regrant(edits, d.Name, d.Grants)
		}
		if err != nil {
			return nil, err
		}
		if old == nil {
			old = proto.CloneOf(u)
			old.MemberOf, made = nil, append(made, access.PutRole(nil, old))
			access.KeepID(old, u)
		}
		if !proto.Equal(access.Editable(old), u) {
			joined = append(joined, access.PutRole(old, u))
		}
	}
	return slices.Concat(made, joined, edits.Commands()), nil
}

// proposeTogether proposes cmds atomically. Unlike proposeAll, it wraps even a single command in a
// Batch.
func (p *clusterService) proposeTogether(ctx context.Context, cmds []*pb.Command) error {
	if len(cmds) == 0 {
		return nil
	}
	_, err := p.propose(ctx, &pb.Command{Key: newKey(), Body: &pb.Command_Batch{Batch: &pb.Batch{Commands: cmds}}})
	return err
}

// shownRoles returns the roles that the caller may see. Only administrators see other roles'
// attributes.
func (h *authapiService) shownRoles(r *http.Request) map[string]*roleDoc {
	rights := h.Authz.rights(r.Context())
	docs := h.Authz.roleState(h.Cluster.State()).docs(func(role string) bool { return role == rights.Name() || auth.IsAdmin(r.Context()) })
	maps.DeleteFunc(docs, func(name string, _ *roleDoc) bool { return !rights.SeesRole(name) })
	return docs
}

func (h *authapiService) listRoles(r *http.Request) (any, error) {
	docs, out := h.shownRoles(r), roleList{Roles: []roleDoc{}, Predefined: access.PredefinedRoles()}
	for _, name := range slices.Sorted(maps.Keys(docs)) {
		out.Roles = append(out.Roles, *docs[name])
	}
	return out, nil
}

func (h *authapiService) getRole(r *http.Request) (any, error) {
	if d := h.shownRoles(r)[r.PathValue("role")]; d != nil {
		return *d, nil
	}
	return nil, notFound("role %q does not exist", r.PathValue("role"))
}

func (h *authapiService) putRole(r *http.Request) (any, error) {
	d, name := &roleDoc{}, r.PathValue("role")
	if err := readJSON(r, d); err != nil {
		return nil, err
	}
	if d.Name = cmp.Or(d.Name, name); d.Name != name {
		return nil, invalid("roleName %q differs from the name %q in the path; a role cannot be renamed", d.Name, name)
	}
	cmds, err := h.Authz.roleState(h.Cluster.State()).commands(d)
	if err == nil {
		err = h.Cluster.proposeTogether(r.Context(), cmds)
	}
	if err != nil {
		return nil, err
	}
	h.Log.Info("role changed", "name", name, "by", auth.User(r.Context()))
	return changed("Role "+name+" has been applied", nil), nil
}

// dropRole drops a role with its grants.
func (h *authapiService) dropRole(r *http.Request, name string) (any, error) {
	s := h.Authz.roleState(h.Cluster.State())
	u, edits := s.User(name), s.model.Edit()
	if u == nil {
		return nil, notFound("user or role %q does not exist", name)
	}
	if err := cmp.Or(h.Authz.mayChangeRole(r.Context(), u, nil), s.regrant(edits, name, nil)); err != nil {
		return nil, err
	}
	drop := &pb.Command{Body: &pb.Command_PutUser{PutUser: &pb.PutUser{User: &pb.User{Name: name}, Deleted: true}}}
	var err error
	if cmds := edits.Commands(); len(cmds) > 0 {
		err = h.Cluster.proposeTogether(r.Context(), append(cmds, drop))
	} else { // the form that all controller versions support
		_, err = h.Cluster.propose(r.Context(), drop)
	}
	if err != nil {
		return nil, err
	}
	h.Log.Info("user deleted", "user", name, "by", auth.User(r.Context()))
	return changed("User: "+name+" has been successfully deleted", nil), nil
}

// policyDoc is a row policy or a mask.
type policyDoc struct {
	Table string `json:"table"`
	Name  string `json:"name"`
	// Active is false for a row policy of a table whose row security is not enabled.
	Active      bool     `json:"active"`
	Roles       []string `json:"roles"`
	Except      []string `json:"except,omitempty"`
	Commands    []string `json:"commands,omitempty"`
	Restrictive bool     `json:"restrictive,omitempty"`
	Using       string   `json:"using,omitempty"`
	Check       string   `json:"check,omitempty"`
	// Column and Mask are set for column masks.
	Column string `json:"column,omitempty"`
	Mask   string `json:"mask,omitempty"`
}

type policyList struct {
	Policies []policyDoc `json:"policies"`
	// RowSecurity lists the tables with row-level security enabled.
	RowSecurity []string `json:"rowSecurity"`
}

func (h *authapiService) listPolicies(*http.Request) (any, error) {
	s, out := h.Authz.roleState(h.Cluster.State()), policyList{Policies: []policyDoc{}, RowSecurity: []string{}}
	for o, acl := range s.model.ACLs() {
		if o, _ = s.describe(o); acl.RowSecurity {
			out.RowSecurity = append(out.RowSecurity, o.Name)
		}
	}
	for _, p := range s.model.Policies(0) {
		o, columns := s.describe(access.Object{ID: p.Table})
		d := policyDoc{Table: o.Name, Name: p.Name, Active: p.Mask != nil || slices.Contains(out.RowSecurity, o.Name), Roles: p.Roles, Except: p.Except,
			Commands: p.Commands.Names(), Restrictive: p.Restrictive, Using: p.Using, Check: p.Check}
		if p.Mask != nil {
			d.Column, d.Mask = columns[p.Mask.Column], p.Mask.String()
		}
		out.Policies = append(out.Policies, d)
	}
	return out, nil
}
