package authapi

import (
	"cmp"
	"maps"
	"net/http"
	"slices"

	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

func (h *Handlers) roleRoutes() []httpapi.Route {
	const one = "/v1/roles/{role}"
	return []httpapi.Route{
		{Method: "GET", Path: "/v1/roles", Summary: "List users and roles with their grants", Out: roleList{}, Handle: h.listRoles},
		{Method: "GET", Path: one, Summary: "Get a user or role with its grants", Out: authz.RoleDoc{}, Handle: h.getRole},
		{Method: "PUT", Path: one, Summary: "Create or replace a user or role, including its grants", Needs: access.Administer,
			In: authz.RoleDoc{}, Out: rest.Change{}, Handle: h.putRole},
		{Method: "DELETE", Path: one, Summary: "Drop a user or role and its grants. The request is rejected if the role owns objects or is used in a policy",
			Needs: access.Roles, Out: rest.Change{}, Handle: func(r *http.Request) (any, error) { return h.dropRole(r, r.PathValue("role")) }},
		{Method: "GET", Path: "/v1/policies", Summary: "List row policies and column masks by table", Out: policyList{}, Handle: h.listPolicies},
	}
}

type roleList struct {
	Roles      []authz.RoleDoc `json:"roles"`
	Predefined []string        `json:"predefined"`
}

// visibleRoles returns the roles that the caller may see. Only administrators see other roles'
// attributes.
func (h *Handlers) visibleRoles(r *http.Request) map[string]*authz.RoleDoc {
	privileges := h.Authz.Privileges(r.Context())
	docs := h.Authz.RoleState(h.Cluster.State()).Docs(func(role string) bool { return role == privileges.Name() || auth.IsAdmin(r.Context()) })
	maps.DeleteFunc(docs, func(name string, _ *authz.RoleDoc) bool { return !privileges.CanViewRole(name) })
	return docs
}

func (h *Handlers) listRoles(r *http.Request) (any, error) {
	docs, out := h.visibleRoles(r), roleList{Roles: []authz.RoleDoc{}, Predefined: access.PredefinedRoles()}
	for _, name := range slices.Sorted(maps.Keys(docs)) {
		out.Roles = append(out.Roles, *docs[name])
	}
	return out, nil
}

func (h *Handlers) getRole(r *http.Request) (any, error) {
	if d := h.visibleRoles(r)[r.PathValue("role")]; d != nil {
		return *d, nil
	}
	return nil, apierr.NotFound("role %q does not exist", r.PathValue("role"))
}

func (h *Handlers) putRole(r *http.Request) (any, error) {
	d, name := &authz.RoleDoc{}, r.PathValue("role")
	if err := httpapi.ReadJSON(r, d); err != nil {
		return nil, err
	}
	if d.Name = cmp.Or(d.Name, name); d.Name != name {
		return nil, apierr.Invalid("roleName %q differs from the name %q in the path; a role cannot be renamed", d.Name, name)
	}
	cmds, err := h.Authz.RoleState(h.Cluster.State()).Commands(d)
	if err == nil {
		err = h.Cluster.ProposeBatch(r.Context(), cmds)
	}
	if err != nil {
		return nil, err
	}
	h.Log.Info("role changed", "name", name, "by", auth.User(r.Context()))
	return httpapi.Changed("Role "+name+" has been applied", nil), nil
}

// dropRole drops a role with its grants.
func (h *Handlers) dropRole(r *http.Request, name string) (any, error) {
	s := h.Authz.RoleState(h.Cluster.State())
	u, edits := s.User(name), s.Model.Edit()
	if u == nil {
		return nil, apierr.NotFound("user or role %q does not exist", name)
	}
	if err := cmp.Or(h.Authz.CheckRoleChange(r.Context(), u, nil), s.ReplaceGrants(edits, name, nil)); err != nil {
		return nil, err
	}
	if err := h.Cluster.ProposeAll(r.Context(), append(edits.Commands(), access.PutRole(u, nil))); err != nil {
		return nil, err
	}
	h.Log.Info("user deleted", "user", name, "by", auth.User(r.Context()))
	return httpapi.Changed("User: "+name+" has been successfully deleted", nil), nil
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

func (h *Handlers) listPolicies(*http.Request) (any, error) {
	s, out := h.Authz.RoleState(h.Cluster.State()), policyList{Policies: []policyDoc{}, RowSecurity: []string{}}
	for o, acl := range s.Model.ACLs() {
		if o, _ = s.Describe(o); acl.RowSecurity {
			out.RowSecurity = append(out.RowSecurity, o.Name)
		}
	}
	for _, p := range s.Model.Policies(0) {
		o, columns := s.Describe(access.Object{ID: p.Table})
		d := policyDoc{Table: o.Name, Name: p.Name, Active: p.Mask != nil || slices.Contains(out.RowSecurity, o.Name), Roles: p.Roles, Except: p.Except,
			Commands: p.Commands.Names(), Restrictive: p.Restrictive, Using: p.Using, Check: p.Check}
		if p.Mask != nil {
			d.Column, d.Mask = columns[p.Mask.Column], p.Mask.String()
		}
		out.Policies = append(out.Policies, d)
	}
	return out, nil
}
