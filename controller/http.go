package controller

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/ui"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/invariants"
)

const (
	// maxBodyBytes limits the body of a request that is not a file upload.
	maxBodyBytes = 8 << 20
	// maxUploadPause is the idle timeout of an upload, which occupies one of a few slots.
	maxUploadPause = time.Minute
)

// route describes one operation. Routing, authorization and the OpenAPI document all derive from
// it.
type route struct {
	method, path string
	// word marks a path with a literal where another route has a wildcard, which ServeMux rejects
	// as a conflict.
	word    bool
	summary string
	// lacks is the message of a Pinot operation that returns 501. Such routes are omitted from
	// OpenAPI.
	lacks string
	// params are query parameters, name and description.
	params [][2]string
	// In and Out are zero values of the request and response types.
	in, out any
	// Body marks an untyped JSON request body, and File an uploaded file.
	body, file bool
	// Download marks a file response, and Redirects a 302 response.
	download, redirects bool
	// Public routes need no credentials. SelfService routes check ownership in the handler.
	// ReadOnly routes have no side effects, whatever their method.
	public, own, asks bool
	// needs overrides the default privilege; see access.go.
	needs access.Action
	// Text marks a plain text response, and Records a JSON Lines response.
	text, records bool
	// Raw writes the response itself. Otherwise the result of Handle is encoded as JSON.
	raw    http.HandlerFunc
	handle func(r *http.Request) (any, error)
}

// changes reports whether an operation changes state, or makes a server use addresses and secrets
// from the request.
func (rt *route) changes() bool { return rt.method != http.MethodGet && !rt.own && !rt.asks }

// httpAPI dispatches requests to routes.
type httpAPI struct {
	srv        *serverService
	mux, words *http.ServeMux // the second mux has the Literal routes
}

func (srv *serverService) mount(routes []route) http.Handler {
	a := &httpAPI{srv: srv, mux: http.NewServeMux(), words: http.NewServeMux()}
	for i := range routes {
		a.add(&routes[i])
	}
	page := ui.Handler()
	a.mux.Handle("GET /{$}", page)
	a.mux.Handle("GET /ui/", page)
	return secureHeaders(auth.SameSite(srv.Gate.Cookies(a)))
}

// add mounts a route behind authentication and metrics.
func (a *httpAPI) add(rt *route) {
	a.srv.onHalves(rt)
	h := a.srv.announced(rt, rt.handler(a.srv.Log))
	switch {
	case rt.public:
	case rt.changes():
		h = a.syncedOnly(a.srv.Gate.Users(a.informed(a.permitted(rt, h))))
	default:
		h = a.syncedOnly(a.srv.Gate.Users(a.latest(a.permitted(rt, h))))
	}
	mux := a.mux
	if rt.word {
		mux = a.words
	}
	mux.Handle(rt.method+" "+rt.path, a.measured(rt.method+" "+rt.path, a.srv.audited(rt, h)))
}

// find returns the mux that matches a request, or nil. A pattern that ends in a literal wins over
// one that ends in a job ID, because a table may have any name.
func (a *httpAPI) find(r *http.Request) *http.ServeMux {
	_, pattern := a.mux.Handler(r)
	if pattern != "" && !strings.HasSuffix(pattern, "}") {
		return a.mux
	}
	if _, word := a.words.Handler(r); word != "" {
		return a.words
	}
	if pattern != "" {
		return a.mux
	}
	return nil
}

// handler returns the route's handler with its body bounded.
func (rt *route) handler(log *slog.Logger) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		limit := int64(maxBodyBytes)
		if rt.file {
			limit = maxSegmentBytes
		}
		r.Body = http.MaxBytesReader(w, r.Body, limit)
		if rt.file {
			r.Body = &moving{ReadCloser: r.Body, conn: http.NewResponseController(w), pause: maxUploadPause}
		}
		if rt.lacks != "" {
			writeError(w, api.Errorf(http.StatusNotImplemented, "%s", rt.lacks))
			return
		}
		if rt.raw != nil {
			rt.raw(w, r)
			return
		}
		v, err := rt.handle(r)
		if err != nil {
			writeError(w, err)
			return
		}
		if _, raw := v.(json.RawMessage); invariants.Enabled && !raw && rt.out != nil && reflect.TypeOf(v) != reflect.TypeOf(rt.out) {
			writeError(w, fmt.Errorf("%s %s returned %T but is documented to return %T", rt.method, rt.path, v, rt.out))
			return
		}
		writeJSON(w, http.StatusOK, v, log)
	}
}

// syncedOnly returns 503 until the controller has caught up, because an incomplete state would
// report existing users and tables as missing.
func (a *httpAPI) syncedOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !a.srv.Cluster.synced() {
			if err := a.srv.Cluster.halted(); err != nil {
				writeError(w, err)
				return
			}
			writeError(w, api.Errorf(http.StatusServiceUnavailable, "this controller is starting or has not reached its peers yet"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// measured counts requests by route and status.
func (a *httpAPI) measured(name string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start := time.Now()
		rec := &statusRecorder{ResponseWriter: w, status: http.StatusOK}
		next.ServeHTTP(rec, r)
		a.srv.Requests.WithLabelValues(name, strconv.Itoa(rec.status)).Inc()
		a.srv.RequestSeconds.WithLabelValues(name).Observe(time.Since(start).Seconds())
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
func (a *httpAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if mux := a.find(r); mux != nil {
		mux.ServeHTTP(w, r)
		return
	}
	if path, slash := strings.CutSuffix(r.URL.Path, "/"); slash && path != "" { // some Pinot clients append a slash
		r = r.Clone(r.Context())
		r.URL.Path, r.URL.RawPath = path, ""
		a.ServeHTTP(w, r)
		return
	}
	var allowed []string
	for _, m := range methods {
		other := *r
		other.Method = m
		if a.find(&other) != nil {
			allowed = append(allowed, m)
		}
	}
	if len(allowed) == 0 {
		writeError(w, api.Errorf(http.StatusNotFound, "path %s not found", r.URL.Path))
		return
	}
	w.Header().Set("Allow", strings.Join(allowed, ", "))
	writeError(w, api.Errorf(http.StatusMethodNotAllowed, "method %s is not allowed for %s; allowed methods: %s", r.Method, r.URL.Path, strings.Join(allowed, ", ")))
}

// secureHeaders sets the content security policy and related headers.
func secureHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h, frames := w.Header(), "'none'"
		if strings.HasPrefix(r.URL.Path, sharedPages) {
			frames = "*" // browsers send no session cookie from a cross-site frame
		}
		h.Set("Content-Security-Policy", "default-src 'none'; script-src 'self'; style-src 'self'; "+
			"img-src 'self' data:; font-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors "+frames)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Referrer-Policy", "no-referrer")
		next.ServeHTTP(w, r)
	})
}

func writeJSON(w http.ResponseWriter, status int, v any, log *slog.Logger) {
	var body []byte
	var err error
	if raw, ok := v.(json.RawMessage); ok {
		body = raw
	} else if body, err = json.Marshal(v); err != nil {
		log.Error("could not encode response", "err", err)
		writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	w.Write(body) // an error means that the client is gone
}

func writeError(w http.ResponseWriter, err error) {
	var e *api.Error
	if !errors.As(err, &e) {
		e = &api.Error{Code: http.StatusInternalServerError, Message: err.Error()}
	}
	body, _ := json.Marshal(Error{Code: e.Code, Error: e.Message}) // cannot fail for these types
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(e.Code)
	w.Write(body)
}

// readBody reads the whole body of a request.
func readBody(r *http.Request) ([]byte, error) {
	b, err := io.ReadAll(r.Body)
	var tooLong *http.MaxBytesError
	switch {
	case errors.As(err, &tooLong):
		return nil, api.Errorf(http.StatusRequestEntityTooLarge, "request body exceeds %d bytes", tooLong.Limit)
	case err != nil:
		return nil, invalid("could not read request body: %v", err)
	case len(b) == 0:
		return nil, invalid("request body is empty")
	}
	return b, nil
}

// boolParam reads a query parameter that is true or false.
func boolParam(r *http.Request, name string, def bool) (bool, error) {
	v := r.URL.Query().Get(name)
	if v == "" {
		return def, nil
	}
	b, err := strconv.ParseBool(strings.ToLower(v))
	if err != nil {
		return def, invalid("parameter %s must be true or false, not %q", name, v)
	}
	return b, nil
}

func invalid(format string, args ...any) error {
	return api.Errorf(http.StatusBadRequest, format, args...)
}

func notFound(format string, args ...any) error {
	return api.Errorf(http.StatusNotFound, format, args...)
}

func conflict(format string, args ...any) error {
	return api.Errorf(http.StatusConflict, format, args...)
}

// change is Pinot's response to a successful change, plus warnings.
type change struct {
	Status       string         `json:"status"`
	Warnings     []string       `json:"warnings"`
	Unrecognized map[string]any `json:"unrecognizedProperties"`
}

func changed(status string, warnings []string) change {
	if warnings == nil {
		warnings = []string{}
	}
	return change{Status: status, Warnings: slices.Compact(warnings), Unrecognized: map[string]any{}}
}
