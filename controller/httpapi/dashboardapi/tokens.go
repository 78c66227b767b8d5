package dashboardapi

import (
	"cmp"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/authz"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/internal/schema"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

const defaultTokenSeconds = 900

type tokenRequest struct {
	Seconds int32 `json:"seconds,omitempty"`
	// Subject, Roles and Attributes give the token its own identity. Only administrators may set
	// them.
	Subject    string            `json:"subject,omitempty"`
	Roles      []string          `json:"roles,omitempty"`
	Attributes map[string]string `json:"attributes,omitempty"`
	// Filters maps table names to SQL predicates that restrict the rows the token can read.
	Filters map[string]string `json:"filters,omitempty"`
	// Dashboard restricts the token to viewing one dashboard.
	Dashboard string `json:"dashboard,omitempty"`
	// Endpoints restricts the token to calling these endpoints, each with its fixed parameters.
	Endpoints auth.EndpointScope `json:"endpoints,omitempty"`
}

type createdToken struct {
	Token string    `json:"token"`
	User  string    `json:"user"`
	Until time.Time `json:"until"`
	// Path is the address of the dashboard at this controller. It may be embedded in other pages.
	Path string `json:"path,omitempty"`
}

func (h *handlers) createToken(r *http.Request) (any, error) {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var doc tokenRequest
	// Reject unknown fields. Otherwise a typo in "filters" would yield an unrestricted token.
	if err := dashboard.Decode(body, &doc); err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	req := auth.TokenRequest{Life: time.Duration(cmp.Or(doc.Seconds, defaultTokenSeconds)) * time.Second,
		Subject: doc.Subject, Roles: doc.Roles, Attributes: access.Attributes(doc.Attributes), Filters: doc.Filters, Endpoints: doc.Endpoints}
	if req.FilteredTables, err = h.tableIDs(doc.Filters); err != nil {
		return nil, err
	}
	req.RoleIDs = map[string]string{}
	for _, role := range doc.Roles {
		req.RoleIDs[role] = access.ID(h.Cluster.State().User(role))
	}
	if doc.Dashboard != "" {
		r.SetPathValue("dashboard", doc.Dashboard)
		o, d, err := h.dashboardOf(r)
		if err != nil {
			return nil, err
		}
		req.Only = grantOf(o, d)
	}
	token, l, err := h.Gate.Mint(auth.LoginOf(r.Context()), req)
	if errors.Is(err, auth.ErrNotAllowed) {
		return nil, api.Errorf(http.StatusForbidden, "%v", err)
	} else if err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	// Validate the roles only after Mint has authorized the caller, so that non-administrators
	// cannot probe for role names.
	for _, role := range doc.Roles {
		if !h.Authz.Privileges(r.Context()).Model().Exists(role) {
			return nil, apierr.Invalid("role %q does not exist", role)
		}
	}
	out := createdToken{Token: token, User: l.Principal.User, Until: l.Until.UTC()}
	if req.Only != "" {
		out.Path = httpapi.SharedPages + token
	}
	h.Log.Info("token created", "for", out.User, "until", out.Until, "by", auth.User(r.Context()))
	return out, nil
}

// tableIDs returns the IDs of the tables that filters name.
func (h *handlers) tableIDs(filters map[string]string) (map[string]uint32, error) {
	ids := map[string]uint32{}
	for name := range filters {
		raw, _ := schema.SplitTableName(strings.TrimPrefix(name, schema.PublicSchema+"."))
		table, ok := authz.ObjectOfTables(h.Cluster.State().TablesNamed(raw))
		if !ok {
			return nil, apierr.Invalid("a row filter refers to %q, which is not a table", name)
		}
		ids[name] = table.ID
	}
	return ids, nil
}
