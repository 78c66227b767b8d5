package dashboardapi

import (
	"cmp"
	"encoding/json"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/api/clusterstate"
	"github.com/alluviumdb/alluvium/api/pb"
	"github.com/alluviumdb/alluvium/api/rest"
	"github.com/alluviumdb/alluvium/controller/apierr"
	"github.com/alluviumdb/alluvium/controller/dashboard"
	"github.com/alluviumdb/alluvium/controller/httpapi"
	"github.com/alluviumdb/alluvium/controller/jsondoc"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/auth"
)

// The object kinds of dashboards and saved queries, which this package calls documents. Storing one
// requires the DASHBOARD privilege, and only its owner and administrators may change it.
const (
	kindDashboard = clusterstate.KindDashboard
	kindQuery     = clusterstate.KindSavedQuery
)

// Limits on the dashboards, and separately on the saved queries, that users other than administrators
// can add to the cluster state, which is held in memory.
const (
	maxDocumentsPerOwner = 500
	maxBytesPerOwner     = 4 << 20
	// maxFullQuotas is how many owners can use their whole quota. Tokens can name any number of owners.
	maxFullQuotas = 32
)

// decodedCopies is the number of copies of a document that decoding it and encoding a response make.
const decodedCopies = 3

func (h *handlers) dashboardRoutes() []httpapi.Route {
	const (
		one     = "/v1/dashboards/{dashboard}"
		queries = "/v1/savedQueries"
	)
	version := [][2]string{{"version", "expected current version; 0 means that the object must not exist; default: overwrite any version"}}
	return []httpapi.Route{
		{Method: "GET", Path: "/v1/dashboards", Summary: "List dashboards, without their queries", Out: dashboardList{}, CrossOrigin: true, Handle: h.listDashboards},
		{Method: "GET", Path: one, Summary: "Get a dashboard", Out: dashboardResponse{}, CrossOrigin: true, Handle: h.getDashboard},
		{Method: "PUT", Path: one, Summary: "Create a dashboard, or update one that you own", SelfService: true, Params: version,
			Needs: access.Dashboard, In: dashboard.Dashboard{}, Out: dashboardResponse{}, Handle: h.putDashboard},
		{
			Method:      "DELETE",
			Path:        one,
			Summary:     "Delete a dashboard that you own",
			SelfService: true,
			Out:         rest.Change{},
			Handle:      h.deleteDoc(kindDashboard, "dashboard"),
		},
		{
			Method: "POST",
			Path:   one + "/panels/{panel}",
			Summary: "Run the query of a dashboard panel with the given filter values. Panels are numbered from 0. " +
				"The response is the same as for POST /sql, and the Accept header selects its format",
			ReadOnly:    true,
			CrossOrigin: true,
			In:          dashboard.Selection{},
			Records:     true,
			Raw:         h.runPanel,
		},
		{Method: "POST", Path: one + "/links", Summary: "Create an expiring link that gives read-only access to a dashboard without a login", SelfService: true,
			In: linkRequest{}, Out: DashboardLink{}, Handle: h.linkDashboard},
		{Method: "GET", Path: "/v1/shared/{token}", Summary: "Get a shared dashboard", Public: true, VerifyLink: h.verifyLink,
			Out: sharedDashboard{}, CrossOrigin: true, Handle: h.getShared},
		{
			Method:      "POST",
			Path:        "/v1/shared/{token}/panels/{panel}",
			Summary:     "Run a panel's query on a shared dashboard",
			Public:      true,
			VerifyLink:  h.verifyLink,
			CrossOrigin: true,
			In:          dashboard.Selection{},
			Records:     true,
			Raw:         h.runShared,
		},
		{Method: "GET", Path: queries, Summary: "List saved queries", Out: queryList{}, Handle: h.listQueries},
		{Method: "PUT", Path: queries + "/{name}", Summary: "Save a query, or update one that you own", SelfService: true, Params: version,
			Needs: access.Dashboard, In: dashboard.Panel{}, Out: savedQuery{}, Handle: h.putQuery},
		{
			Method:      "DELETE",
			Path:        queries + "/{name}",
			Summary:     "Delete a saved query that you own",
			SelfService: true,
			Out:         rest.Change{},
			Handle:      h.deleteDoc(kindQuery, "name"),
		},
		{
			Method:      "POST",
			Path:        "/v1/tokens",
			Summary:     "Create a short-lived token for a service or an embedded dashboard. The token cannot have more privileges than the caller",
			SelfService: true,
			In:          tokenRequest{},
			Out:         createdToken{},
			Handle:      h.createToken,
		},
	}
}

// docInfo is the metadata common to all documents.
type docInfo struct {
	Name    string `json:"name"`
	Owner   string `json:"owner"`
	Version uint32 `json:"version"`
	// Editable is true if the caller may change the document.
	Editable bool `json:"editable"`
}

func (h *handlers) infoOfDoc(r *http.Request, o *pb.SQLObject) docInfo {
	return docInfo{o.Name, o.Owner, o.Version, h.mayChange(r, o)}
}

func (h *handlers) mayChange(r *http.Request, o *pb.SQLObject) bool {
	return auth.IsAdmin(r.Context()) || h.ownsDoc(auth.PrincipalOf(r.Context()), o)
}

type dashboardResponse struct {
	docInfo
	dashboard.Dashboard
}

type listedDashboard struct {
	docInfo
	Title  string `json:"title"`
	Panels int    `json:"panels"`
}

type dashboardList struct {
	Dashboards []listedDashboard `json:"dashboards"`
}

type savedQuery struct {
	docInfo
	dashboard.Panel
}

type queryList struct {
	Queries []savedQuery `json:"queries"`
}

// docs returns all dashboards or all saved queries, depending on kind, sorted by name.
func (h *handlers) docs(kind string) (out []*pb.SQLObject) {
	for o := range h.Cluster.State().Objects() {
		if o.Kind == kind {
			out = append(out, o)
		}
	}
	slices.SortFunc(out, func(a, b *pb.SQLObject) int { return cmp.Compare(strings.ToLower(a.Name), strings.ToLower(b.Name)) })
	return out
}

// doc returns a dashboard or saved query, or nil if it does not exist.
func (h *handlers) doc(kind, name string) *pb.SQLObject {
	for o := range h.Cluster.State().Objects() {
		if o.Kind == kind && strings.EqualFold(o.Name, name) {
			return o
		}
	}
	return nil
}

// docName matches valid names of dashboards and saved queries. Dots are not allowed, because the
// part before a dot would be taken for a SQL schema name.
var docName = regexp.MustCompile(`^[\pL\pN](?:[\pL\pN _-]{0,78}[\pL\pN_-])?$`)

// putDoc creates or replaces a dashboard or saved query. The optional version parameter makes the
// write conditional on the current version.
func (h *handlers) putDoc(r *http.Request, kind, name string, doc func(docAuthor) any) (*pb.SQLObject, error) {
	if !docName.MatchString(name) {
		return nil, apierr.Invalid("invalid %s name %q: use up to 80 letters, digits, spaces, hyphens and underscores", kind, name)
	}
	if err := h.Cluster.LimitRate(r.Context(), len(jsondoc.Encode(doc(docAuthor{})))); err != nil {
		return nil, err
	}
	if err := h.saving.Acquire(r.Context(), 1); err != nil {
		return nil, api.Errorf(http.StatusServiceUnavailable, "could not save %s %q: %v", kind, name, err)
	}
	defer h.saving.Release(1)
	old := h.doc(kind, name)
	next := &pb.SQLObject{Kind: kind, Name: name, Owner: auth.User(r.Context()), Definition: jsondoc.Encode(doc(h.nextAuthor(r, old)))}
	put := &pb.PutObject{Object: next}
	switch {
	case old != nil && !h.mayChange(r, old):
		return nil, api.Errorf(http.StatusForbidden,
			"cannot overwrite %s %q because it belongs to %s: save it under another name",
			kind, old.Name, h.visibleOwner(r, old))
	case old != nil:
		next.Id, next.Owner, next.CreatedMicros = old.Id, old.Owner, old.CreatedMicros
		put.ExpectedVersion = old.Version
	}
	if !auth.IsAdmin(r.Context()) {
		if err := checkQuota(h.docs(kind), next); err != nil {
			return nil, err
		}
	}
	if text := r.URL.Query().Get("version"); text != "" {
		version, err := strconv.ParseUint(text, 10, 32)
		if err != nil {
			return nil, apierr.Invalid("version must be a number, not %q", text)
		}
		if uint32(version) != old.GetVersion() {
			return nil, apierr.Conflict("%s %q was modified concurrently (version %d, expected %d)", kind, name, old.GetVersion(), version)
		}
	}
	res, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_PutObject{PutObject: put}})
	if err != nil {
		return nil, err
	}
	out := &pb.SQLObject{}
	err = proto.Unmarshal(res.Result, out)
	out.Definition = next.Definition
	return out, err
}

// checkQuota fails if there is no room for next among the stored documents of its kind.
func checkQuota(stored []*pb.SQLObject, next *pb.SQLObject) error {
	ownCount, ownBytes, allBytes := 0, len(next.Definition), len(next.Definition)
	for _, o := range stored {
		if o.Id == next.Id {
			continue
		}
		if allBytes += len(o.Definition); o.Owner == next.Owner {
			ownCount, ownBytes = ownCount+1, ownBytes+len(o.Definition)
		}
	}
	switch isNew := next.Id == 0; {
	case ownBytes > maxBytesPerOwner || isNew && ownCount >= maxDocumentsPerOwner:
		return apierr.Conflict("a user cannot save more than %d bytes or %d objects of type %s: delete some first", maxBytesPerOwner, maxDocumentsPerOwner, next.Kind)
	case allBytes > maxFullQuotas*maxBytesPerOwner || isNew && len(stored) >= maxFullQuotas*maxDocumentsPerOwner:
		return apierr.Conflict("the cluster has no room for more objects of type %s: ask an administrator to delete some", next.Kind)
	}
	return nil
}

// deleteDoc returns a handler that deletes a dashboard or saved query. part is the path parameter
// that holds its name.
func (h *handlers) deleteDoc(kind, part string) func(*http.Request) (any, error) {
	return func(r *http.Request) (any, error) {
		o := h.doc(kind, r.PathValue(part))
		switch {
		case o == nil:
			return nil, apierr.NotFound("%s %q does not exist", kind, r.PathValue(part))
		case !h.mayChange(r, o):
			return nil, api.Errorf(http.StatusForbidden, "permission denied: %s %q belongs to %s", kind, o.Name, h.visibleOwner(r, o))
		}
		if err := h.Cluster.LimitRate(r.Context(), 0); err != nil {
			return nil, err
		}
		if _, err := h.Cluster.Propose(r.Context(), &pb.Command{Body: &pb.Command_DeleteObject{DeleteObject: &pb.DeleteObject{Id: o.Id}}}); err != nil {
			return nil, err
		}
		return httpapi.Changed("Deleted "+kind+" "+o.Name, nil), nil
	}
}

func (h *handlers) listDashboards(r *http.Request) (any, error) {
	out := dashboardList{[]listedDashboard{}}
	for _, o := range h.docs(kindDashboard) {
		d, err := readDashboard(o)
		if err != nil {
			return nil, err
		}
		if h.maySee(r, o, d.Panels...) {
			out.Dashboards = append(out.Dashboards, listedDashboard{h.infoOfDoc(r, o), d.Title, len(d.Panels)})
		}
	}
	return out, nil
}

// dashboardOf returns the dashboard that a path names, if the caller may see it.
func (h *handlers) dashboardOf(r *http.Request) (*pb.SQLObject, *dashboard.Dashboard, error) {
	if o := h.doc(kindDashboard, r.PathValue("dashboard")); o != nil {
		if err := httpapi.Reserve(r, decodedCopies*len(o.Definition)); err != nil {
			return nil, nil, err
		}
		if d, err := readDashboard(o); err != nil || h.maySee(r, o, d.Panels...) {
			return o, d, err
		}
	}
	return nil, nil, apierr.NotFound("dashboard %q does not exist", r.PathValue("dashboard"))
}

func (h *handlers) getDashboard(r *http.Request) (any, error) {
	o, d, err := h.dashboardOf(r)
	if err != nil {
		return nil, err
	}
	return dashboardResponse{h.infoOfDoc(r, o), *d}, nil
}

func (h *handlers) putDashboard(r *http.Request) (any, error) {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	d, err := dashboard.Parse(body)
	if err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	for i, p := range d.Panels {
		if !h.isReadOnly(r, p.SQL) {
			return nil, apierr.Invalid("panel %d (%s): dashboard queries must be read-only", i+1, p.Title)
		}
	}
	o, err := h.putDoc(r, kindDashboard, r.PathValue("dashboard"), func(a docAuthor) any { return storedDashboard{*d, a} })
	if err != nil {
		return nil, err
	}
	return dashboardResponse{h.infoOfDoc(r, o), *d}, nil
}

// isReadOnly reports whether a panel's query is known to be read-only.
func (h *handlers) isReadOnly(r *http.Request, sql string) (readOnly bool) {
	text, _, err := dashboard.Bind(sql)
	if err != nil || h.ReadsOnly == nil {
		return false
	}
	err = h.SQL.Proxy.RunParser(r.Context(), func() { readOnly = h.ReadsOnly(text) })
	return err == nil && readOnly
}

func (h *handlers) listQueries(r *http.Request) (any, error) {
	out := queryList{[]savedQuery{}}
	for _, o := range h.docs(kindQuery) {
		q := savedQuery{docInfo: h.infoOfDoc(r, o)}
		if err := json.Unmarshal(o.Definition, &q.Panel); err != nil {
			return nil, err
		}
		if !h.maySee(r, o, q.Panel) {
			continue
		}
		if err := httpapi.Reserve(r, decodedCopies*len(o.Definition)); err != nil {
			return nil, err
		}
		out.Queries = append(out.Queries, q)
	}
	return out, nil
}

func (h *handlers) putQuery(r *http.Request) (any, error) {
	body, err := httpapi.ReadBody(r)
	if err != nil {
		return nil, err
	}
	var p dashboard.Panel
	if err = dashboard.Decode(body, &p); err == nil {
		err = p.Check()
	}
	if err != nil {
		return nil, apierr.Invalid("%v", err)
	}
	o, err := h.putDoc(r, kindQuery, r.PathValue("name"), func(a docAuthor) any { return storedQuery{p, a} })
	if err != nil {
		return nil, err
	}
	return savedQuery{h.infoOfDoc(r, o), p}, nil
}
