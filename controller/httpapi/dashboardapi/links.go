package dashboardapi

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/security/auth"
)

// runPanel runs a panel's query with the intersection of the caller's and the dashboard author's
// privileges.
func (h *handlers) runPanel(w http.ResponseWriter, r *http.Request) {
	o, d, err := h.dashboardOf(r)
	if err == nil {
		err = h.bindPanel(r, auth.PrincipalOf(r.Context()), o, d)
	}
	if err != nil {
		httpapi.WriteError(w, err)
		return
	}
	h.SQL.Serve(w, r)
}

// bindPanel rewrites a panel request into a SQL request in the PostgreSQL dialect. Filter values
// are bound as parameters, never interpolated.
func (h *handlers) bindPanel(r *http.Request, p *auth.Principal, o *pb.SQLObject, d *dashboard.Dashboard) error {
	n, err := strconv.Atoi(r.PathValue("panel"))
	if err != nil || n < 0 || n >= len(d.Panels) {
		return apierr.NotFound("the dashboard has no panel %q", r.PathValue("panel"))
	}
	var chosen dashboard.Selection
	if body, err := httpapi.ReadBody(r); err != nil {
		return err
	} else if err := dashboard.Decode(body, &chosen); err != nil {
		return apierr.Invalid("%v", err)
	}
	text, names, err := dashboard.Bind(d.Panels[n].SQL)
	if err != nil {
		return apierr.Invalid("%v", err)
	}
	values, err := d.Values(names, chosen, h.Now())
	if err != nil {
		return apierr.Invalid("%v", err)
	}
	if !h.isReadOnly(r, d.Panels[n].SQL) {
		return apierr.Invalid("dashboard queries must be read-only")
	}
	r.Body = io.NopCloser(bytes.NewReader(jsondoc.Encode(map[string]any{
		"sql":          text,
		"parameters":   values,
		"queryOptions": map[string]string{"dialect": "postgres"},
	})))
	r.URL.RawQuery = ""
	r.Header.Set("Content-Type", "application/json")
	// Have the broker enforce read-only access, because a query can write indirectly through views
	// and functions.
	r.Header.Set(api.ReadsOnlyHeader, h.readsOnlyHeader(p, o))
	return nil
}

// Limits of share links.
const (
	maxLinkHours = 366 * 24
	// maxLinkBodyBytes is enough for the longest values of all filters.
	maxLinkBodyBytes = 64 << 10
	// Links are public, so their queries have a timeout. On each controller, the viewers of a dashboard who
	// have the same identity share a queue, so a slow customer delays only itself.
	linkQueryTimeout         = 30 * time.Second
	maxConcurrentLinkQueries = 8
	maxQueuedLinkQueries     = 128
	linkQueueTimeout         = 30 * time.Second
	// linkAcceptHeader is the Accept header for queries from share links. It makes the broker limit the
	// number of rows and omit the SQL text and row values from errors.
	linkAcceptHeader = "application/vnd.alluvium.rows; rows=20000; statement=hidden"
)

type linkRequest struct {
	Hours int `json:"hours"`
}

// DashboardLink is a newly created share link.
type DashboardLink struct {
	// Path is the link's URL path on this controller. The page may be embedded in other sites.
	Path  string    `json:"path"`
	Token string    `json:"token"`
	Until time.Time `json:"until"`
}

// grantOf returns the scope string that is signed into a share link: the dashboard ID and a digest
// of its current queries.
func grantOf(o *pb.SQLObject, d *dashboard.Dashboard) string {
	return "dashboard " + strconv.FormatUint(uint64(o.Id), 10) + " " + d.Digest()
}

func (h *handlers) linkDashboard(r *http.Request) (any, error) {
	o, d, err := h.dashboardOf(r)
	if err != nil {
		return nil, err
	}
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var req linkRequest
	if err := dashboard.Decode(body, &req); err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	user := auth.User(r.Context())
	_, known := h.Authz.Account(user)
	switch {
	case !h.mayChange(r, o):
		return nil, api.Errorf(http.StatusForbidden, "dashboard %q can be shared only by its owner, %s", o.Name, o.Owner)
	case req.Hours < 1 || req.Hours > maxLinkHours:
		return nil, apierr.Invalid("hours must be between 1 and %d, not %d", maxLinkHours, req.Hours)
	case auth.PrincipalOf(r.Context()).Token:
		return nil, api.Errorf(http.StatusForbidden, "cannot create a link when authenticated with a token, because the link could outlive the token")
	case (!known || auth.LoginOf(r.Context()).Method == auth.ByEmergency) && !h.Authz.IsOpen():
		return nil, apierr.Invalid("cannot create a dashboard link with an external or emergency login: " +
			"log in as a user defined in the cluster, or create a token for the dashboard")
	}
	until := h.Now().Add(time.Duration(req.Hours) * time.Hour).Truncate(time.Second).UTC()
	token := h.grants().token(grant{user: user, what: grantOf(o, d), until: until})
	h.Log.Info("dashboard shared", "dashboard", o.Name, "until", until, "by", user)
	return DashboardLink{httpapi.SharedPages + token, token, until}, nil
}

func (h *handlers) grants() *grantSigner { return &grantSigner{h.Authz, h.Secret, h.Authz.IsOpen} }

type grantKey struct{}

var errLinkBusy = api.Errorf(http.StatusTooManyRequests, "too many concurrent requests for this dashboard: try again shortly")

// verifyLink is the httpapi.Route.VerifyLink of the routes that call shared.
func (h *handlers) verifyLink(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		g, err := h.readLink(r)
		if err == nil && r.ContentLength != 0 {
			// Until AdmitLink, the connection has a timeout and competes by client address. Afterwards, one client
			// could fill the link's share with bodies that never end.
			var body []byte
			r.Body = http.MaxBytesReader(w, r.Body, maxLinkBodyBytes)
			body, err = httpapi.ReadBody(r)
			r.Body = io.NopCloser(bytes.NewReader(body))
		}
		if err != nil {
			httpapi.WriteError(w, err)
			return
		}
		r, ok := auth.AdmitLink(r, g.viewer(), g.audience())
		if !ok {
			httpapi.WriteError(w, errLinkBusy)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), grantKey{}, g)))
	})
}

// viewer returns the principal whose privileges a link uses.
func (g grant) viewer() *auth.Principal {
	if g.login != nil {
		return g.login.Principal
	}
	return &auth.Principal{User: g.user}
}

// audience identifies the viewers who see the same rows of a dashboard. Customers whose tokens act as one user differ
// only in their filters.
func (g grant) audience() string {
	return fmt.Sprintf("%s %q %s", g.viewer().StableID(), g.viewer().Filters, g.what)
}

// shared returns the dashboard that a verified share link refers to. The link is rejected if the dashboard's
// queries have changed since it was created.
func (h *handlers) shared(r *http.Request) (*pb.SQLObject, *dashboard.Dashboard, grant, error) {
	g := r.Context().Value(grantKey{}).(grant)
	if g.login != nil && g.login.Principal.ApplicationSigned() {
		o, d, err := h.embedded(r, g.what, g.login.Principal.Roles[0])
		return o, d, g, err
	}
	id, _, _ := strings.Cut(strings.TrimPrefix(g.what, "dashboard "), " ")
	n, _ := strconv.ParseUint(id, 10, 32)
	o := h.Cluster.State().Object(uint32(n))
	if o.GetKind() == kindDashboard {
		if err := httpapi.Reserve(r, decodedCopies*len(o.Definition)); err != nil {
			return nil, nil, g, err
		}
		if d, err := readDashboard(o); err == nil && grantOf(o, d) == g.what {
			return o, d, g, nil
		}
	}
	return nil, nil, g, api.Errorf(http.StatusForbidden, "the dashboard was deleted or its queries have changed: request a new link")
}

// embedded returns the dashboard that an application token of role names. Unlike a link, the token was not
// created by someone who can see the dashboard, so the dashboard must list the role.
func (h *handlers) embedded(r *http.Request, name, role string) (*pb.SQLObject, *dashboard.Dashboard, error) {
	if o := h.doc(kindDashboard, name); o != nil {
		if err := httpapi.Reserve(r, decodedCopies*len(o.Definition)); err != nil {
			return nil, nil, err
		}
		if d, err := readDashboard(o); err == nil && slices.Contains(d.EmbedRoles, role) {
			return o, d, nil
		}
	}
	return nil, nil, api.Errorf(http.StatusForbidden, "dashboard %q does not exist, or does not have role %q in embedRoles", name, role)
}

// readLink verifies the token in the request path.
func (h *handlers) readLink(r *http.Request) (grant, error) {
	token := r.PathValue("token")
	if strings.HasPrefix(token, grantPrefix) {
		return h.grants().verify(token)
	}
	l, what, err := h.Gate.Linked(r, token)
	if err != nil {
		return grant{}, api.Errorf(http.StatusForbidden, "the link is invalid or has been revoked: request a new link")
	}
	return grant{user: l.Principal.User, what: what, until: l.Until, login: l}, nil
}

// sharedDashboard is a dashboard without its queries.
type sharedDashboard struct {
	Title          string             `json:"title"`
	RefreshSeconds int                `json:"refreshSeconds"`
	TimeRange      string             `json:"timeRange,omitempty"`
	Filters        []dashboard.Filter `json:"filters"`
	Panels         []sharedPanel      `json:"panels"`
	Until          time.Time          `json:"until"`
}

type sharedPanel struct {
	Title string `json:"title"`
	View  string `json:"view"`
	Wide  bool   `json:"wide"`
	dashboard.Display
}

func (h *handlers) getShared(r *http.Request) (any, error) {
	_, d, g, err := h.shared(r)
	if err != nil {
		return nil, err
	}
	out := sharedDashboard{d.Title, d.RefreshSeconds, d.TimeRange, d.Filters, []sharedPanel{}, g.until.UTC()}
	for _, p := range d.Panels {
		out.Panels = append(out.Panels, sharedPanel{p.Title, p.View, p.Wide, p.Display})
	}
	return out, nil
}

// runShared runs a panel's query with the privileges of the user who created the share link.
func (h *handlers) runShared(w http.ResponseWriter, r *http.Request) {
	o, d, g, err := h.shared(r)
	if err == nil {
		err = h.bindPanel(r, &auth.Principal{User: g.user}, o, d)
	}
	if err != nil {
		httpapi.WriteError(w, err)
		return
	}
	leave, err := h.admitLink(r.Context(), g)
	if err != nil {
		httpapi.WriteError(w, errLinkBusy)
		return
	}
	defer leave()
	ctx, cancel := context.WithTimeout(r.Context(), linkQueryTimeout)
	defer cancel()
	r = r.WithContext(ctx)
	r.Header.Set("Authorization", h.credentialsOf(g))
	r.Header.Set("Accept", linkAcceptHeader)
	h.SQL.Serve(w, r)
}

// admitLink waits until a query of a link may run. The caller must call leave when the query has ended.
func (h *handlers) admitLink(ctx context.Context, g grant) (leave func(), err error) {
	lane := &resource.Rule{Name: g.audience(), Slots: maxConcurrentLinkQueries, Queue: maxQueuedLinkQueries}
	ctx, cancel := context.WithTimeout(ctx, linkQueueTimeout)
	defer cancel()
	return h.linkQueue.Enter(ctx, g.viewer().StableID(), lane)
}

// credentialsOf returns the Authorization header for the queries of a link.
func (h *handlers) credentialsOf(g grant) string {
	if g.login != nil {
		return h.Gate.DelegationHeader(g.login)
	}
	token := h.Gate.Session(g.user, time.Now().Add(time.Minute))
	if token == "" && h.Authz.IsOpen() {
		token = h.Secret // authentication is off and there is no session token, so use the cluster secret
	}
	return "Bearer " + token
}
