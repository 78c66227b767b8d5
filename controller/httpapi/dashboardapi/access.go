package dashboardapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/controller/state"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// docAuthor identifies the author of a dashboard or saved query. It is stored as part of the
// document's definition.
type docAuthor struct {
	// Author is the identity with which the owner last saved the dashboard or query. It is stored
	// only if the owner has no role in the cluster state, such as a user from an external identity
	// provider.
	Author *auth.Principal `json:"author,omitempty"`
	// RoleID is the access.ID of the owner. A later role of the same name does not own the document.
	RoleID string `json:"roleId,omitempty"`
	// Token is the auth.Principal.SessionOwner of the token that saved the document. Tokens of different tenants
	// can have the same subject.
	Token string `json:"token,omitempty"`
}

// storedDashboard is the definition of a dashboard in the cluster state.
type storedDashboard struct {
	dashboard.Dashboard
	docAuthor
}

// storedQuery is the definition of a saved query in the cluster state.
type storedQuery struct {
	dashboard.Panel
	docAuthor
}

// readDashboard decodes a dashboard, which was validated when it was saved.
func readDashboard(o *pb.SQLObject) (*dashboard.Dashboard, error) {
	d := &dashboard.Dashboard{}
	return d, json.Unmarshal(o.Definition, d)
}

func storedAuthor(o *pb.SQLObject) docAuthor {
	var stored docAuthor
	// The error can be ignored: if the definition cannot be decoded, none of its queries can run
	// either.
	_ = json.Unmarshal(o.Definition, &stored)
	return stored
}

// ownsDoc reports whether p, which may be nil, owns a document. A token with row filters has fewer rights than
// its user, and owns nothing.
func (h *handlers) ownsDoc(p *auth.Principal, o *pb.SQLObject) bool {
	if p == nil || p.User == "" || p.User != o.Owner || len(p.Filters) > 0 {
		return false
	}
	author := storedAuthor(o)
	return author.RoleID == access.ID(h.Cluster.State().User(p.User)) && cmp.Or(author.Token, p.User) == p.SessionOwner()
}

// authorOf returns the author of a dashboard or saved query, whose privileges limit what its
// queries can read. If the owner has been dropped, it returns a principal without any privileges.
func (h *handlers) authorOf(o *pb.SQLObject) *auth.Principal {
	switch author := storedAuthor(o).Author; {
	case author != nil:
		return author
	case h.ownsDoc(&auth.Principal{User: o.Owner}, o):
		return &auth.Principal{User: o.Owner}
	}
	return &auth.Principal{}
}

// nextAuthor returns the author to store when the caller replaces old, which may be nil. An edit by
// an administrator keeps the author, because the document still contains the owner's SQL.
func (h *handlers) nextAuthor(r *http.Request, old *pb.SQLObject) docAuthor {
	p := auth.PrincipalOf(r.Context())
	if old != nil && !h.ownsDoc(p, old) {
		return storedAuthor(old)
	}
	next := docAuthor{RoleID: access.ID(h.Cluster.State().User(p.User))}
	if owner := p.SessionOwner(); owner != p.User {
		next.Token = owner
	}
	if p.Trusted || p.External {
		next.Author = &auth.Principal{User: p.User, Trusted: p.Trusted, External: p.External, Roles: p.Roles, RoleIDs: p.RoleIDs}
	}
	return next
}

// readsOnlyHeader returns the value of api.ReadsOnlyHeader for running the queries of o as p.
// Unless p owns o, the value identifies o's author, so that the broker also enforces the
// author's privileges.
func (h *handlers) readsOnlyHeader(p *auth.Principal, o *pb.SQLObject) string {
	if h.ownsDoc(p, o) {
		return "1"
	}
	return strings.TrimSpace(string(jsondoc.Encode(h.authorOf(o))))
}

// maySee reports whether the caller may list and open a dashboard or saved query with the given
// panels. The owner and users with the MONITOR privilege always may. Any other user may only if an
// administrator wrote the document and the user can read every table that it references.
func (h *handlers) maySee(r *http.Request, o *pb.SQLObject, panels ...dashboard.Panel) bool {
	privileges := h.Authz.Privileges(r.Context())
	if h.mayChange(r, o) || privileges.Can(access.Monitor) {
		return true
	}
	if h.TableNames == nil || !privileges.Model().Of(h.authorOf(o)).Superuser() {
		return false
	}
	namesTable := false
	for _, p := range panels {
		text, _, err := dashboard.Bind(p.SQL)
		if err != nil {
			return false
		}
		names, err := h.TableNames(text)
		if err != nil || slices.ContainsFunc(names, func(name string) bool { return !readsNamed(h.Cluster.State(), privileges, name) }) {
			return false
		}
		namesTable = namesTable || len(names) > 0
	}
	return namesTable
}

// readsNamed reports whether at least one table or view has the given unqualified name, and rights
// includes SELECT on every relation with that name, in any schema.
func readsNamed(st *state.State, privileges *access.EffectivePrivileges, name string) bool {
	name, _ = schema.SplitTableName(name)
	matches := func(raw string) bool {
		_, own := schema.SplitSchema(raw)
		return strings.EqualFold(own, name)
	}
	var found []access.Object
	for tab := range st.Tables() {
		if matches(tab.Name) && tab.View == nil {
			o, _ := authz.ObjectOfTables(st.TablesNamed(tab.Name))
			found = append(found, o)
		}
	}
	for o := range st.Objects() {
		if state.GrantedKind(o) == access.Table && matches(o.Name) {
			found = append(found, access.Object{Kind: access.Table, ID: o.Id})
		}
	}
	return len(found) > 0 && !slices.ContainsFunc(found, func(o access.Object) bool { return !privileges.OnAnyColumn(o).Has(access.Select) })
}

// visibleOwner returns the owner of o for use in an error message, or "another user" if the caller
// may not see that role.
func (h *handlers) visibleOwner(r *http.Request, o *pb.SQLObject) string {
	if h.Authz.Privileges(r.Context()).CanViewRole(o.Owner) {
		return o.Owner
	}
	return "another user"
}
