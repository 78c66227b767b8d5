package httpapi

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/controller/auditlog"
	"github.com/alluviumdb/alluvium/security/audit"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/redact"
)

// AuditEntriesPath is the route that reads the audit log. Reading it is audited too.
const AuditEntriesPath = "/v1/audit/entries"

// auditKind returns a route's audit category and whether permitted calls are recorded.
func (rt *Route) auditKind() (kind audit.Kind, recorded bool) {
	has := func(words ...string) bool {
		return slices.ContainsFunc(strings.Split(rt.Path, "/"), func(part string) bool { return slices.Contains(words, part) })
	}
	changes := rt.Method != http.MethodGet && !rt.ReadOnly && !rt.Public || rt.Path == "/periodictask/run"
	switch {
	case has("audit"):
		return audit.AuditLog, rt.Path == AuditEntriesPath
	case has("users", "roles", "grants", "policies", "tokens", "links"):
		return audit.Privileges, changes
	case has("purge", "wipe", "erase", "erasures"):
		return audit.Erasure, changes
	case definitionPaths[rt.Path] || rt.Path == "/v1/apply":
		return audit.DDL, changes
	}
	return audit.Admin, changes
}

// mayChangeAudit reports whether a route can change the audit settings. Calls to such a route are
// audited even if the audit policy excludes their category or user.
func (rt *Route) mayChangeAudit() bool {
	return rt.Method != http.MethodGet && (strings.HasPrefix(rt.Path, "/cluster/configs") || rt.Path == "/v1/apply")
}

// definitionPaths lists the HTTP equivalents of CREATE, ALTER and DROP TABLE.
var definitionPaths = map[string]bool{
	"/tables": true, "/tables/{table}": true, "/schemas": true, "/schemas/{schema}": true, "/tableConfigs": true, "/tableConfigs/{table}": true,
}

// auditedCall is the audit state of a request.
type auditedCall struct {
	entry audit.Entry
	begun bool // the request was authorized, and entry is complete except for the outcome
}

type callKey struct{}

// auditOutcome records the outcome of a call before the response is sent. It wraps authentication, so
// that it sees rejections.
func (srv *Server) auditOutcome(rt *Route, next http.Handler) http.Handler {
	kind, _ := rt.auditKind()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if auditlog.Policy(srv.Cluster.State()) == nil && !rt.mayChangeAudit() {
			next.ServeHTTP(w, r)
			return
		}
		at := &auditedCall{entry: audit.Entry{At: time.Now(), Kind: kind, Action: rt.Method + " " + rt.Path, Client: r.RemoteAddr, Application: r.UserAgent()}}
		if name := r.PathValue("table"); name != "" {
			at.entry.Tables = []string{name}
		}
		answer := &responseHook{ResponseWriter: w, before: func(status int) { srv.recordOutcome(at, r, status) }}
		next.ServeHTTP(answer, r.WithContext(context.WithValue(auth.CaptureUser(r.Context(), &at.entry.User), callKey{}, at)))
		answer.once(http.StatusOK)
	})
}

// recordOutcome records the outcome of a call.
func (srv *Server) recordOutcome(at *auditedCall, r *http.Request, status int) {
	e := at.entry
	e.Code, e.Outcome, e.At, e.Micros = strconv.Itoa(status), audit.OK, time.Now(), time.Since(e.At).Microseconds()
	switch {
	case status == http.StatusForbidden:
		e.Outcome = audit.Denied
	case status >= http.StatusBadRequest:
		e.Outcome = audit.Failed
	}
	switch {
	// Record the outcome if auditing was on before the call or is on now. The call itself may have
	// changed the setting.
	case at.begun && (e.ID != "" || auditlog.Policy(srv.Cluster.State()) != nil):
		// The handler has already run, so it is too late to fail the request. If the write fails,
		// the audit entry stays queued.
		_ = srv.Recorder.AddSync(e)
	case !at.begun && status == http.StatusForbidden && e.User != "":
		e.Statement = audit.Clip(redactedURL(r.URL), maxRejectedURL)
		srv.Recorder.RecordRejection(e)
	}
}

const maxRejectedURL = 512

// auditIntent makes an audit entry durable before the handler runs, so that no change goes
// unrecorded.
func (srv *Server) auditIntent(rt *Route, next http.Handler) http.Handler {
	if _, recorded := rt.auditKind(); !recorded {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at, ok := r.Context().Value(callKey{}).(*auditedCall)
		p := auditlog.Policy(srv.Cluster.State())
		if !ok || !rt.mayChangeAudit() && !p.Records(at.entry.Kind, at.entry.User) {
			next.ServeHTTP(w, r)
			return
		}
		at.entry.Statement = redactedURL(r.URL)
		// Omit the body of an erasure request, because its predicate identifies the person being
		// erased.
		if !rt.File && !rt.Ingests && at.entry.Kind != audit.Erasure {
			at.entry.Statement += redactedBody(r)
		}
		if p != nil && at.entry.Kind != audit.AuditLog {
			at.entry.ID, at.entry.Outcome = srv.Recorder.NewID(), audit.Begun
			if err := srv.Recorder.Require(at.entry); err != nil {
				WriteError(w, api.Errorf(http.StatusServiceUnavailable, "request was not executed: %v", err))
				return
			}
		}
		at.begun = true
		next.ServeHTTP(w, r)
	})
}

// redactedURL returns the path and query without secrets.
func redactedURL(u *url.URL) string {
	query := u.Query()
	for name, values := range query {
		if slices.ContainsFunc(values, func(v string) bool { return audit.IsSecret(name, v) }) {
			query.Set(name, "hidden")
		}
	}
	return (&url.URL{Path: u.Path, RawQuery: query.Encode()}).String()
}

// maxAuditedBody limits the body that is scanned for secrets.
const maxAuditedBody = 256 << 10

// redactedBody returns the request body without secrets, and leaves r.Body readable. A non-JSON body
// cannot be redacted and is omitted.
func redactedBody(r *http.Request) string {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxAuditedBody))
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(body), r.Body), r.Body}
	if len(body) == 0 {
		return ""
	}
	shown, _, bad := redact.HideSecrets(body)
	var short bytes.Buffer
	if errors.Join(err, bad) != nil || json.Compact(&short, shown) != nil {
		return " (body is too long or is not JSON)"
	}
	return " " + short.String()
}

// responseHook calls a function before the first byte of the response.
type responseHook struct {
	http.ResponseWriter
	before func(status int)
}

func (h *responseHook) once(status int) {
	if f := h.before; f != nil {
		h.before = nil
		f(status)
	}
}

// WriteHeader implements http.ResponseWriter.
func (h *responseHook) WriteHeader(status int) {
	h.once(status)
	h.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (h *responseHook) Write(b []byte) (int, error) {
	h.once(http.StatusOK)
	return h.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController reach the connection.
func (h *responseHook) Unwrap() http.ResponseWriter { return h.ResponseWriter }
