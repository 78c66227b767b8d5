package authapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/redact"
)

func (h *Handlers) userRoutes() []httpapi.Route {
	const one = "/users/{user}"
	component := [2]string{"component", "accepted for Pinot compatibility; users apply to all components"}
	return []httpapi.Route{
		{Method: "GET", Path: "/users", Summary: "List users and their roles", Out: userList{}, Handle: h.listUsers},
		{
			Method: "POST",
			Path:   "/users",
			Summary: "Create a user with a username, password and role. The role is ADMIN or USER. " +
				"USER gives read access, which you can limit to a list of tables",
			In:     userDoc{},
			Out:    rest.Change{},
			Handle: h.postUser,
		},
		{Method: "GET", Path: one, Summary: "Get a user's role", Params: [][2]string{component}, Out: map[string]userResponse{}, Handle: h.getUser},
		{
			Method:      "PUT",
			Path:        one,
			Summary:     "Change a user's password or role; users can always change their own password",
			SelfService: true,
			Params: [][2]string{
				component,
				{"passwordChanged", "accepted for Pinot compatibility; a supplied password is always applied"},
			},
			In:     userDoc{},
			Out:    rest.Change{},
			Handle: h.putUser,
		},
		{Method: "DELETE", Path: one, Summary: "Delete a user", Params: [][2]string{component}, Out: rest.Change{}, Handle: h.removeUser},
	}
}

// Names of the roles in Pinot's API.
const (
	roleAdmin = "ADMIN"
	roleUser  = "USER"
)

// userDoc is a user in the format of Pinot's API. Pinot has separate users for each component
// (controller, broker, server), whereas an Alluvium user applies to all of them.
type userDoc struct {
	Name        string   `json:"username,omitempty"`
	Password    string   `json:"password,omitempty"`
	Component   string   `json:"component,omitempty"`
	Role        string   `json:"role,omitempty"`
	Tables      []string `json:"tables,omitempty"`
	Excluded    []string `json:"excludeTables,omitempty"`
	Permissions []string `json:"permissions,omitempty"`
}

func readUser(r *http.Request) (*userDoc, error) {
	b, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	keys := map[string]json.RawMessage{}
	u := &userDoc{}
	if json.Unmarshal(b, &keys) != nil || json.Unmarshal(b, u) != nil {
		return nil, apierr.Invalid("request body must be JSON with string fields (username, password, role, " +
			"component) and string array fields (tables, permissions)")
	}
	known := []string{"username", "password", "component", "role", "tables", "excludeTables", "permissions", "usernameWithComponent"}
	for _, k := range slices.Sorted(maps.Keys(keys)) {
		if !slices.Contains(known, k) && string(keys[k]) != "null" {
			return nil, apierr.Invalid("unknown user field %q%s", k, apierr.DidYouMean(k, known))
		}
	}
	if u.Role = strings.ToUpper(u.Role); u.Role != "" && u.Role != roleAdmin && u.Role != roleUser {
		return nil, apierr.Invalid("role must be %s or %s, not %q", roleAdmin, roleUser, u.Role)
	}
	for _, p := range u.Permissions {
		if permissions[strings.ToUpper(p)] == 0 {
			return nil, apierr.Invalid("permissions must be READ, CREATE, UPDATE or DELETE, not %q", p)
		}
	}
	return u, nil
}

// permissions maps Pinot's permissions to privileges. In Pinot the write permissions cover tables
// and segments; here they cover rows.
var permissions = map[string]access.Privileges{"READ": access.Select, "CREATE": access.Insert, "UPDATE": access.Update, "DELETE": access.Delete}

// privileges returns the table privileges that the document grants to the user.
func (u *userDoc) privileges() (p access.Privileges) {
	for _, name := range u.Permissions {
		p |= permissions[strings.ToUpper(name)]
	}
	return cmp.Or(p, access.Select)
}

// allTables reports whether the user has no table restriction.
func (u *userDoc) allTables() bool {
	return len(u.Excluded) == 0 && !slices.ContainsFunc(u.Tables, func(s string) bool { return !strings.EqualFold(s, "ALL") && s != "*" })
}

// grants converts the table list to grants. An exclusion list expands to the other tables that
// exist now.
func (u *userDoc) grants(st *state.State) (out []authz.GrantDoc) {
	names := u.Tables
	if (&userDoc{Tables: names}).allTables() {
		names = nil
		for tab := range st.Tables() {
			names = append(names, tab.Name)
		}
	}
	for _, name := range names {
		raw, _ := schema.SplitTableName(name)
		if slices.ContainsFunc(u.Excluded, func(x string) bool { x, _ = schema.SplitTableName(x); return strings.EqualFold(x, raw) }) {
			continue
		}
		out = append(out, authz.GrantDoc{On: access.Table, Name: raw, Privileges: u.privileges().Names()})
		if space, _ := schema.SplitSchema(raw); space != "" {
			out = append(out, authz.GrantDoc{On: access.Schema, Name: space, Privileges: access.Usage.Names()})
		}
	}
	return out
}

// restrictionCommands returns the commands that store the user next, restricted to the tables and permissions
// listed in u.
func (u *userDoc) restrictionCommands(s authz.RoleState, old, next *pb.User) ([]*pb.Command, error) {
	next = proto.CloneOf(next)
	access.Leave(next, access.Analyst)
	access.Leave(next, access.WriteAll)
	var grants []authz.GrantDoc
	switch p := u.privileges(); {
	case u.allTables() && p == access.AllCommands:
		access.Join(next, &pb.Membership{Role: access.WriteAll})
		fallthrough
	case u.allTables() && p == access.Select:
		access.Join(next, &pb.Membership{Role: access.Analyst})
	default:
		grants = u.grants(s.State)
	}
	edits := s.Model.Edit()
	if err := s.ReplaceGrants(edits, next.Name, grants); err != nil {
		return nil, err
	}
	return slices.Concat([]*pb.Command{access.PutRole(old, next)}, s.RevokeOnDroppedTables(next.Name), edits.Commands()), nil
}

// userResponse is a user as the API shows it.
type userResponse struct {
	Name     string `json:"username"`
	Password string `json:"password"`
	Role     string `json:"role" enum:"ADMIN,USER"`
}

type userList struct {
	Users map[string]userResponse `json:"users"`
}

func userInfo(u *pb.User) userResponse {
	role := roleUser
	if u.Admin {
		role = roleAdmin
	}
	return userResponse{u.Name, redact.HiddenSecret, role}
}

func (h *Handlers) listUsers(r *http.Request) (any, error) {
	out, privileges := map[string]userResponse{}, h.Authz.Privileges(r.Context())
	for u := range h.Cluster.State().Users() {
		if !u.NoLogin && privileges.CanViewRole(u.Name) {
			out[u.Name] = userInfo(u)
		}
	}
	return userList{out}, nil
}

func (h *Handlers) userOf(r *http.Request) (*pb.User, error) {
	name := r.PathValue("user")
	u := h.Cluster.State().User(name)
	if u == nil || !h.Authz.Privileges(r.Context()).CanViewRole(name) {
		return nil, apierr.NotFound("user %q does not exist", name)
	}
	return u, nil
}

func (h *Handlers) getUser(r *http.Request) (any, error) {
	u, err := h.userOf(r)
	if err != nil {
		return nil, err
	}
	return map[string]userResponse{u.Name: userInfo(u)}, nil
}

func (h *Handlers) postUser(r *http.Request) (any, error) {
	doc, err := readUser(r)
	if err != nil {
		return nil, err
	}
	if err := access.CheckName(doc.Name); err != nil {
		return nil, apierr.Invalid("username: %v", err)
	}
	u := &pb.User{Name: doc.Name, Admin: doc.Role == roleAdmin}
	if old := h.Cluster.State().User(doc.Name); old != nil {
		if doc.Component != "" && old.Admin == u.Admin && auth.CheckPassword(old.ScramVerifier, doc.Password) {
			// Scripts written for Pinot create the same user once per component, so this is not a
			// conflict.
			return httpapi.Changed("User "+u.Name+" already exists for all components", nil), nil
		}
		return nil, apierr.Conflict("user %q already exists", doc.Name)
	}
	if u.ScramVerifier, err = auth.NewVerifier(doc.Password); err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	var warnings []string
	if h.Authz.IsOpen() {
		warnings = append(warnings, "authentication is now required for all connections, including local ones")
	}
	return h.storeUser(r, doc, nil, u, "User "+u.Name+" has been successfully added!", warnings)
}

func (h *Handlers) putUser(r *http.Request) (any, error) {
	doc, err := readUser(r)
	if err != nil {
		return nil, err
	}
	admin := auth.IsAdmin(r.Context())
	if !admin && auth.PrincipalOf(r.Context()).Token {
		return nil, api.Errorf(http.StatusForbidden, "cannot change a password when authenticated with a token")
	}
	if !admin && (h.Authz.Privileges(r.Context()).Name() != r.PathValue("user") || doc.Role != "" || doc.hasRestrictions()) {
		return nil, api.Errorf(http.StatusForbidden, "permission denied: user %q can change only their own password", auth.User(r.Context()))
	}
	if err := h.Cluster.LimitRate(r.Context(), 0); err != nil {
		return nil, err
	}
	old, err := h.userOf(r)
	if err != nil {
		return nil, err
	}
	if doc.Name != "" && doc.Name != old.Name {
		return nil, apierr.Invalid("username %q differs from the name %q in the path; a user cannot be renamed", doc.Name, old.Name)
	}
	u := proto.CloneOf(old)
	if doc.Role != "" {
		u.Admin = doc.Role == roleAdmin
	}
	if doc.Password != "" && doc.Password != redact.HiddenSecret {
		if u.ScramVerifier, err = auth.NewVerifier(doc.Password); err != nil {
			return nil, apierr.Invalid("%v", err)
		}
	}
	return h.storeUser(r, doc, old, u, "User "+u.Name+" has been successfully updated", nil)
}

// hasRestrictions reports whether the document sets tables or permissions.
func (u *userDoc) hasRestrictions() bool {
	return u.Tables != nil || u.Excluded != nil || u.Permissions != nil
}

func (h *Handlers) storeUser(r *http.Request, doc *userDoc, old, u *pb.User, status string, warnings []string) (any, error) {
	var err error
	switch {
	case u.Admin && !doc.allTables():
		err = apierr.Invalid("cannot restrict an administrator to specific tables: use role %s with permissions instead", roleUser)
	case doc.hasRestrictions() && !u.Admin:
		var cmds []*pb.Command
		if cmds, err = doc.restrictionCommands(h.Authz.RoleState(h.Cluster.State()), old, u); err == nil {
			err = h.Cluster.ProposeBatch(r.Context(), cmds)
		}
	default:
		if old == nil {
			// As in Pinot, a new user without a list of tables may read all of them. An
			// administrator keeps this membership after a demotion, which itself grants nothing.
			access.Join(u, &pb.Membership{Role: access.Analyst})
		}
		_, err = h.Cluster.Propose(r.Context(), access.PutRole(old, u))
	}
	if err != nil {
		return nil, err
	}
	h.Log.Info("user changed", "user", u.Name, "admin", u.Admin, "by", auth.User(r.Context()))
	return httpapi.Changed(status, warnings), nil
}

func (h *Handlers) removeUser(r *http.Request) (any, error) {
	return h.dropRole(r, r.PathValue("user"))
}
