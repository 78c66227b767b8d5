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

// maxBodyBytes bounds the body of a request, maxSegmentBytes an uploaded
// segment: the deep store takes that much in one request.
const (
	maxBodyBytes    = 8 << 20
	maxSegmentBytes = 5 << 30
)

// route is one operation of the HTTP API. The OpenAPI document is made from
// the same list, so that no operation is missing there.
type route struct {
	method, path string
	// word tells that the path has a word where others have a parameter, which
	// ServeMux would refuse beside them: see find.
	word    bool
	summary string
	// lacks says in a sentence why one of Pinot's operations is answered with 501, and
	// what to do instead. It is not in the OpenAPI document.
	lacks string
	// params are query parameters, name and description.
	params [][2]string
	// in and out are zero values of the documents that the operation takes and
	// answers: the OpenAPI document describes their types.
	in, out any
	// body tells that the operation takes a JSON body of no type of ours, file that
	// it takes the bytes of a segment file.
	body, file bool
	// download tells that the answer is a file, redirects that it sends a browser elsewhere.
	download, redirects bool
	// public operations need no credentials; those that are own look themselves
	// whether a user who is no administrator may change what is its own; those that
	// ask change nothing whatever their method, and make no other process do a thing.
	public, own, asks bool
	// needs is what the caller must be allowed to do, where that is not what http_access.go says.
	needs access.Action
	// text tells that the answer is a line for people or load balancers, records that
	// it is a JSON document on each line.
	text, records bool
	// raw operations write their answer themselves; the others return a value
	// that becomes JSON.
	raw    http.HandlerFunc
	handle func(r *http.Request) (any, error)
}

// changes tells whether an operation changes something, or makes a server talk
// to addresses and use secrets that the request names.
func (rt *route) changes() bool { return rt.method != http.MethodGet && !rt.own && !rt.asks }

// httpAPI serves the routes.
type httpAPI struct {
	c          *Controller
	mux, words *http.ServeMux // words has the routes of that kind
}

func (c *Controller) newHandler() http.Handler {
	a := &httpAPI{c: c, mux: http.NewServeMux(), words: http.NewServeMux()}
	routes := c.routes()
	for i := range routes {
		a.add(&routes[i])
	}
	page := ui.Handler()
	a.mux.Handle("GET /{$}", page)
	a.mux.Handle("GET /ui/", page)
	return secureHeaders(auth.SameSite(c.gate.Cookies(a)))
}

// add mounts a route behind authentication and metrics.
func (a *httpAPI) add(rt *route) {
	a.c.onHalves(rt)
	h := a.c.announced(rt, rt.handler(a.c.log))
	switch {
	case rt.public:
	case rt.changes():
		h = a.syncedOnly(a.c.gate.Users(a.informed(a.permitted(rt, h))))
	default:
		h = a.syncedOnly(a.c.gate.Users(a.latest(a.permitted(rt, h))))
	}
	mux := a.mux
	if rt.word {
		mux = a.words
	}
	mux.Handle(rt.method+" "+rt.path, a.measured(rt.method+" "+rt.path, a.c.audited(rt, h)))
}

// find returns the mux that has the route for a request, nil if none has. A path that
// ends in a word which a route has there is no id of a job: tables may have any name.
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

// syncedOnly puts requests off while this controller starts: what it does not
// know yet, users among it, is not known to be missing.
func (a *httpAPI) syncedOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !a.c.synced() {
			if err := a.c.halted(); err != nil {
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
		a.c.metrics.requests.WithLabelValues(name, strconv.Itoa(rec.status)).Inc()
		a.c.metrics.requestSeconds.WithLabelValues(name).Observe(time.Since(start).Seconds())
	})
}

// statusRecorder remembers the status of an answer.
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

// ServeHTTP implements http.Handler. What no route matches is answered in JSON.
func (a *httpAPI) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if mux := a.find(r); mux != nil {
		mux.ServeHTTP(w, r)
		return
	}
	if path, slash := strings.CutSuffix(r.URL.Path, "/"); slash && path != "" { // as some of Pinot's clients write it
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

// secureHeaders sets what keeps a browser from running or embedding anything
// that is not ours.
func secureHeaders(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h, frames := w.Header(), "'none'"
		if strings.HasPrefix(r.URL.Path, sharedPages) {
			frames = "*" // a browser sends no session from there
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
	body, _ := json.Marshal(Error{e.Code, e.Message}) // cannot fail for these types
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

// change is the answer to an operation that changed something, in Pinot's
// shape plus warnings.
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
