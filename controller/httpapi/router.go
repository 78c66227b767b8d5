// Package httpapi is the framework of the admin API: routing, authentication, authorization,
// auditing, OpenAPI, and helpers for requests and responses. Its subpackages declare the routes,
// grouped by resource.
package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/loads"
	"github.com/alluviumdb/alluvium/controller/proposer"
	"github.com/alluviumdb/alluvium/controller/ui"
	"github.com/alluviumdb/alluvium/internal/invariants"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/security/access"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/auth"
)

// Server holds the dependencies of the middleware that wraps every route.
// Set its exported fields before use; options are documented in controller.Config.
type Server struct {
	Cluster *proposer.Proposer
	Resolve *Resolver

	Log            *slog.Logger
	Gate           *auth.Gate
	Recorder       *audit.Recorder
	Requests       *prometheus.CounterVec   // request counts by route and HTTP status
	RequestSeconds *prometheus.HistogramVec // request latency by route
	Memory         *resource.Pool

	reads resource.KeyedSlots // by user; see respond
}

const (
	// concurrentReads is the number of responses that a controller builds at a time for a user other than an
	// administrator. Some handlers wait for servers, so it allows as many requests as a browser sends.
	concurrentReads = 6
	// MaxBodyBytes limits the body of a request that is not a file upload.
	MaxBodyBytes = 8 << 20
	// uploadIdleTimeout aborts an upload that stops sending data. Only a few uploads may run at
	// once, so a stalled upload would block others.
	uploadIdleTimeout = time.Minute
)

// Route describes one operation. Routing, authorization and the OpenAPI document all derive from
// it.
type Route struct {
	Method, Path string
	// Literal marks a route whose path has a literal element where another route has a wildcard.
	// http.ServeMux would reject the two patterns as conflicting, so Literal routes are registered
	// on a separate mux.
	Literal bool
	Summary string
	// Unsupported, if set, marks a Pinot operation that Alluvium does not implement. The route
	// returns 501 with this message and is omitted from the OpenAPI document.
	Unsupported string
	// Params lists the query parameters as pairs of name and description.
	Params [][2]string
	// In and Out are zero values of the request and response types.
	In, Out any
	// Body marks an untyped JSON request body, and File an uploaded file.
	Body, File bool
	// Download marks a file response, and Redirects a 302 response.
	Download, Redirects bool
	// Public routes need no credentials. SelfService routes check ownership in the handler.
	// ReadOnly routes have no side effects, whatever their method.
	Public, SelfService, ReadOnly bool
	// CrossOrigin lets the pages of other origins call the route with a bearer token. If the route is
	// also Public, it must have VerifyLink, and its handler must ignore all other credentials.
	CrossOrigin bool
	// VerifyLink is middleware for a Public route that verifies a token in the path and calls auth.AdmitLink.
	VerifyLink func(next http.Handler) http.Handler
	// Ingests marks a route whose body has values of input records. It requires INSERT on the table in
	// its path, and the audit log omits the body.
	Ingests bool
	// Needs overrides the default privilege; see access.go.
	Needs access.Action
	// Text marks a plain text response, and Records a JSON Lines response.
	Text, Records bool
	// Raw writes the response itself. Otherwise the result of Handle is encoded as JSON.
	Raw    http.HandlerFunc
	Handle func(r *http.Request) (any, error)
}

// mutates reports whether an operation changes state, or makes a server use addresses and secrets
// from the request.
func (rt *Route) mutates() bool {
	return rt.Method != http.MethodGet && !rt.SelfService && !rt.ReadOnly
}

// router dispatches requests to routes.
type router struct {
	srv *Server
	// literals has the routes whose patterns would conflict with a wildcard pattern (see
	// Route.Literal). mux has all other routes.
	mux, literals *http.ServeMux
}

// Mount returns a handler for routes and the console. It takes ownership of routes.
func (srv *Server) Mount(routes []Route) http.Handler {
	srv.reads.PerKey = concurrentReads
	ro := &router{srv: srv, mux: http.NewServeMux(), literals: http.NewServeMux()}
	origins := auth.CrossOrigin{Origins: func() string { return srv.Cluster.State().Setting(auth.SettingOrigins) }}
	for i := range routes {
		rt := &routes[i]
		ro.add(rt)
		switch pattern := rt.Method + " " + rt.Path; {
		case rt.CrossOrigin && rt.Public:
			origins.LinkRoutes = append(origins.LinkRoutes, pattern)
		case rt.CrossOrigin:
			// ServeHTTP accepts a trailing slash, which must not bypass the check of a GET.
			origins.BearerRoutes = append(origins.BearerRoutes, pattern, pattern+"/{$}")
		}
	}
	page := ui.Handler()
	ro.mux.Handle("GET /{$}", page)
	ro.mux.Handle("GET /ui/", page)
	return secureHeaders(limitPath(origins.Handler(srv.Gate.Cookies(ro))))
}

// maxPathBytes limits the path of a request. The router matches a path without a route dozens of times, before any login.
const maxPathBytes = 4 << 10

// limitPath answers a request whose path is longer than maxPathBytes with status 414.
func limitPath(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.URL.Path) > maxPathBytes {
			WriteError(w, api.Errorf(http.StatusRequestURITooLong, "the path is longer than %d bytes", maxPathBytes))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// add mounts a route behind authentication and metrics.
func (ro *router) add(rt *Route) {
	ro.srv.applyHybridRule(rt)
	h := ro.srv.chargeRequest(rt, ro.srv.auditIntent(rt, ro.srv.handler(rt)))
	switch {
	case rt.VerifyLink != nil:
		h = ro.syncedOnly(rt.VerifyLink(h))
	case rt.Public:
	case rt.mutates():
		h = ro.syncedOnly(ro.srv.Gate.Users(ro.catchUpForWrite(ro.requirePrivilege(rt, h))))
	default:
		h = ro.syncedOnly(ro.srv.Gate.Users(ro.catchUpForRead(rt, ro.requirePrivilege(rt, h))))
	}
	mux := ro.mux
	if rt.Literal {
		mux = ro.literals
	}
	mux.Handle(rt.Method+" "+rt.Path, ro.withMetrics(rt.Method+" "+rt.Path, ro.srv.auditOutcome(rt, h)))
}

// find returns the mux that matches a request, or nil. If both match, a pattern in the main mux
// wins provided that it ends in a literal element. For example,
// /segments/segmentReloadStatus/servers lists the servers of a table named segmentReloadStatus,
// rather than the status of a job named servers.
func (ro *router) find(r *http.Request) *http.ServeMux {
	_, pattern := ro.mux.Handler(r)
	if pattern != "" && !strings.HasSuffix(pattern, "}") {
		return ro.mux
	}
	if _, word := ro.literals.Handler(r); word != "" {
		return ro.literals
	}
	if pattern != "" {
		return ro.mux
	}
	return nil
}

// handler returns the route's HTTP handler, which limits the size of the request body and encodes
// the result.
func (srv *Server) handler(rt *Route) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		limit := int64(MaxBodyBytes)
		if rt.File {
			limit = loads.MaxSegmentBytes
		}
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		if rt.File {
			r.Body = &idleTimeoutBody{ReadCloser: r.Body, conn: http.NewResponseController(w), timeout: uploadIdleTimeout}
		}
		if rt.Unsupported != "" {
			WriteError(w, api.Errorf(http.StatusNotImplemented, "%s", rt.Unsupported))
			return
		}
		if rt.Raw != nil {
			rt.Raw(w, r)
			return
		}
		v, err := srv.respond(rt, r)
		if err != nil {
			writeChargedError(w, r, err)
			return
		}
		WriteJSON(w, http.StatusOK, v, srv.Log)
	}
}

// respond calls the route's Handle function, and returns the value to send.
func (srv *Server) respond(rt *Route, r *http.Request) (any, error) {
	reads := rt.Method == http.MethodGet || rt.ReadOnly
	if reads && (!rt.Public || rt.VerifyLink != nil) && !auth.IsAdmin(r.Context()) {
		// A handler cannot be interrupted, and its response is charged only once it is complete.
		release, err := srv.reads.Acquire(r.Context(), auth.ResourceUser(r.Context()), 1)
		if err != nil {
			return nil, api.Errorf(http.StatusServiceUnavailable, "%v", err)
		}
		defer release()
		// The user's other requests decide how long this one has waited.
		if err := proposer.RecheckAuthority(r.Context()); err != nil {
			return nil, err
		}
	}
	v, err := rt.Handle(r)
	if errors.Is(err, context.Canceled) && r.Context().Err() != nil { // for example, to reclaim the request's memory
		return nil, api.Errorf(http.StatusServiceUnavailable, "request was canceled, but may have taken effect: %v", context.Cause(r.Context()))
	}
	if err != nil {
		return nil, err
	}
	body, encoded := v.(json.RawMessage)
	if invariants.Enabled && !encoded && rt.Out != nil && reflect.TypeOf(v) != reflect.TypeOf(rt.Out) {
		return nil, fmt.Errorf("the handler of %s %s returned type %T, but the API specification declares %T", rt.Method, rt.Path, v, rt.Out)
	}
	if !reads {
		return v, nil
	}
	if !encoded {
		if body, err = json.Marshal(v); err != nil {
			return nil, fmt.Errorf("could not encode the response: %w", err)
		}
	}
	// The encoded response stays in memory for as long as the client takes to read it.
	return body, Reserve(r, cap(body))
}

// syncedOnly returns 503 until the controller has caught up, because an incomplete state would
// report existing users and tables as missing.
func (ro *router) syncedOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !ro.srv.Cluster.Synced() {
			if err := ro.srv.Cluster.Halted(); err != nil {
				WriteError(w, err)
				return
			}
			WriteError(w, api.Errorf(http.StatusServiceUnavailable, "this controller is starting or has not reached its peers yet"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// withMetrics counts requests by route and status.
func (ro *router) withMetrics(name string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		rec := &statusRecorder{ResponseWriter: w, status: http.StatusOK}
		next.ServeHTTP(rec, r)
		ro.srv.Requests.WithLabelValues(name, strconv.Itoa(rec.status)).Inc()
		ro.srv.RequestSeconds.WithLabelValues(name).Observe(time.Since(start).Seconds())
	})
}

// statusRecorder captures the response status.
type statusRecorder struct {
	http.ResponseWriter
	status int
}

// WriteHeader implements http.ResponseWriter.
func (r *statusRecorder) WriteHeader(status int) {
	r.status = status
	r.ResponseWriter.WriteHeader(status)
}

// Unwrap lets http.ResponseController reach the connection.
func (r *statusRecorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }

var methods = []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete, http.MethodPatch}

// ServeHTTP implements http.Handler. Unmatched requests get a JSON error.
func (ro *router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if mux := ro.find(r); mux != nil {
		mux.ServeHTTP(w, r)
		return
	}
	if path := strings.TrimRight(r.URL.Path, "/"); path != r.URL.Path && path != "" { // some Pinot clients append a slash
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = path, ""
		ro.ServeHTTP(w, r)
		return
	}
	var allowed []string
	for _, m := range methods {
		other := *r
		other.Method = m
		if ro.find(&other) != nil {
			allowed = append(allowed, m)
		}
	}
	if len(allowed) == 0 {
		WriteError(w, api.Errorf(http.StatusNotFound, "path %s not found", r.URL.Path))
		return
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	WriteError(w, api.Errorf(http.StatusMethodNotAllowed, "method %s is not allowed for %s; allowed methods: %s",
		r.Method, r.URL.Path, strings.Join(allowed, ", ")))
}

// secureHeaders sets the content security policy and related headers.
func secureHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h, frames := w.Header(), "'none'"
		if strings.HasPrefix(r.URL.Path, SharedPages) {
			// Any site may embed a shared dashboard. That is safe because browsers do not send the
			// session cookie from a cross-site frame.
			frames = "*"
		}
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; "+
			"img-src 'self' data:; font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors "+frames)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		next.ServeHTTP(w, r)
	})
}

// idleTimeoutBody is a request body whose reads fail after an idle period.
type idleTimeoutBody struct {
	io.ReadCloser
	conn    *http.ResponseController
	timeout time.Duration
}

// Read implements io.Reader. It clears the deadline at the end of the body, because an expired
// deadline would cancel the request context.
func (b *idleTimeoutBody) Read(p []byte) (int, error) {
	b.conn.SetReadDeadline(time.Now().Add(b.timeout)) // fails only if the connection does not support deadlines
	n, err := b.ReadCloser.Read(p)
	if err != nil {
		b.conn.SetReadDeadline(time.Time{})
	}
	return n, err
}

// SharedPages is the path prefix of shared dashboards, the only pages that may be framed.
const SharedPages = "/ui/shared/"
