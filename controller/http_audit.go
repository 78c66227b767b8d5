package controller

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/access"
	"github.com/alluviumdb/alluvium/internal/audit"
	"github.com/alluviumdb/alluvium/internal/auth"
	"github.com/alluviumdb/alluvium/internal/schema"
)

const auditEntriesPath = "/v1/audit/entries"

func (h *clusterapiService) auditRoutes() []route {
	return []route{
		{method: "GET", path: "/v1/audit", summary: "Get the audit log status: policy, first and last entry, and receivers",
			needs: access.Audit, out: auditStatus{}, handle: h.getAudit},
		{method: "GET", path: auditEntriesPath, summary: "Read a page of the audit log, one hash-chained entry per line; empty after the last entry",
			params: [][2]string{{"from", "number of the first entry; default: the oldest retained entry"}}, needs: access.Audit, records: true, raw: h.getAuditEntries},
	}
}

type auditStatus struct {
	Events []string `json:"events"` // empty if auditing is off
	Mode   string   `json:"mode"`
	// First and Last are 0 without entries; Hash is that of the last.
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
	Hash  string `json:"hash"`
	// HeldBytes are in the controllers' state, StoredBytes in the deep store.
	HeldBytes     uint64          `json:"heldBytes"`
	StoredBytes   uint64          `json:"storedBytes"`
	MaxBytes      int64           `json:"maxBytes"`
	RetentionDays float64         `json:"retentionDays"`
	Fault         string          `json:"fault,omitempty"`
	Receivers     []auditReceiver `json:"receivers"`
}

type auditReceiver struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Sent    uint64 `json:"sent"` // last delivered entry
	Fault   string `json:"fault,omitempty"`
}

func (h *clusterapiService) getAudit(r *http.Request) (any, error) {
	if err := h.Cluster.catchUp(r.Context()); err != nil {
		return nil, err
	}
	st := h.Cluster.State()
	p, head, faults := audit.Read(st.Setting), st.AuditHead(), h.leaderHealth(r.Context())
	out := auditStatus{
		Events: []string{}, Mode: cmp.Or(st.Setting(audit.SettingMode), "strict"), Last: head.GetLast(), Hash: head.GetHash(),
		HeldBytes: head.GetHeldBytes(), StoredBytes: head.GetStoredBytes(), MaxBytes: p.MaxBytes, RetentionDays: p.Retention.Hours() / 24,
		Fault: faults[auditStore], Receivers: []auditReceiver{},
	}
	for _, k := range p.Kinds {
		out.Events = append(out.Events, string(k))
	}
	for b := range st.AuditBlocks(0) {
		out.First = b.First
		break
	}
	receivers := auditReceivers(st)
	for _, name := range slices.Sorted(maps.Keys(receivers)) {
		out.Receivers = append(out.Receivers, auditReceiver{name, receivers[name], head.GetSent()[name], faults[receiverComponent(name)]})
	}
	return out, nil
}

// leaderHealth returns the leader's last health report, or nil if the leader is unreachable.
func (h *clusterapiService) leaderHealth(ctx context.Context) map[string]string {
	return h.Liveness.observed(ctx)[h.Cluster.node.Leader()].beat.GetHealth()
}

func (h *clusterapiService) getAuditEntries(w http.ResponseWriter, r *http.Request) {
	from, err := strconv.ParseUint(cmp.Or(r.URL.Query().Get("from"), "0"), 10, 64)
	if err != nil {
		writeError(w, invalid(`parameter "from" must be an entry number`))
		return
	}
	var lines [][]byte
	if err = h.Cluster.catchUp(r.Context()); err == nil {
		_, lines, err = h.AuditLog.auditLines(r.Context(), from)
	}
	if err != nil {
		writeError(w, err)
		return
	}
	w.Header().Set("Content-Type", "application/x-ndjson")
	w.Header().Set("Cache-Control", "no-store")
	for _, line := range lines {
		w.Write(append(line, '\n')) // an error means that the client is gone
	}
}

// kind returns a route's audit category and whether permitted calls are recorded.
func (rt *route) kind() (kind audit.Kind, recorded bool) {
	has := func(words ...string) bool {
		return slices.ContainsFunc(strings.Split(rt.path, "/"), func(part string) bool { return slices.Contains(words, part) })
	}
	changes := rt.method != http.MethodGet && !rt.asks && !rt.public || rt.path == "/periodictask/run"
	switch {
	case has("audit"):
		return audit.Trail, rt.path == auditEntriesPath
	case has("users", "roles", "grants", "policies", "tokens", "links"):
		return audit.Rights, changes
	case has("purge", "wipe", "erase", "erasures"):
		return audit.Erasure, changes
	case definitionPaths[rt.path] || rt.path == "/v1/apply":
		return audit.DDL, changes
	}
	return audit.Admin, changes
}

// steers reports whether a route can change the audit settings. Such calls are recorded whatever
// the policy selects.
func (rt *route) steers() bool {
	return rt.method != http.MethodGet && (strings.HasPrefix(rt.path, "/cluster/configs") || rt.path == "/v1/apply")
}

// definitionPaths lists the HTTP equivalents of CREATE, ALTER and DROP TABLE.
var definitionPaths = map[string]bool{
	"/tables": true, "/tables/{table}": true, "/schemas": true, "/schemas/{schema}": true, "/tableConfigs": true, "/tableConfigs/{table}": true,
}

// call is the audit state of a request.
type call struct {
	entry audit.Entry
	begun bool // authorized; entry lacks only the outcome
}

type callKey struct{}

// witness audits an authentication attempt. Without a leader it queues the entry instead of
// blocking, so that operators can log in to diagnose the outage.
func (c *Controller) witness(a auth.Attempt) error {
	_ = c.recorder.Attempt(a, c.cluster.node != nil && c.cluster.node.Leader() != "")
	return nil
}

// audited records the outcome of a call before the response is sent. It wraps authentication, so
// that it sees rejections.
func (srv *serverService) audited(rt *route, next http.Handler) http.Handler {
	kind, _ := rt.kind()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if auditPolicy(srv.Cluster.State()) == nil && !rt.steers() {
			next.ServeHTTP(w, r)
			return
		}
		at := &call{entry: audit.Entry{At: time.Now(), Kind: kind, Action: rt.method + " " + rt.path, Client: r.RemoteAddr, Application: r.UserAgent()}}
		if name := r.PathValue("table"); name != "" {
			at.entry.Tables = []string{name}
		}
		answer := &answerHook{ResponseWriter: w, before: func(status int) { srv.conclude(at, r, status) }}
		next.ServeHTTP(answer, r.WithContext(context.WithValue(auth.Expect(r.Context(), &at.entry.User), callKey{}, at)))
		answer.once(http.StatusOK)
	})
}

// conclude records the outcome of a call.
func (srv *serverService) conclude(at *call, r *http.Request, status int) {
	e := at.entry
	e.Code, e.Outcome, e.At, e.Micros = strconv.Itoa(status), audit.OK, time.Now(), time.Since(e.At).Microseconds()
	switch {
	case status == http.StatusForbidden:
		e.Outcome = audit.Refused
	case status >= http.StatusBadRequest:
		e.Outcome = audit.Failed
	}
	switch {
	case at.begun && (e.ID != "" || auditPolicy(srv.Cluster.State()) != nil): // the call may have turned the audit on, or off
		_ = srv.Recorder.Keep(e) // the call has already run; the entry stays queued
	case !at.begun && status == http.StatusForbidden && e.User != "":
		e.Statement = audit.Clip(shownAddress(r.URL), maxRefusedAddress)
		srv.Recorder.Turned(e)
	}
}

const maxRefusedAddress = 512

// announced makes an audit entry durable before the handler runs, so that no change goes
// unrecorded.
func (srv *serverService) announced(rt *route, next http.Handler) http.Handler {
	if _, recorded := rt.kind(); !recorded {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		at, ok := r.Context().Value(callKey{}).(*call)
		p := auditPolicy(srv.Cluster.State())
		if !ok || !rt.steers() && !p.Records(at.entry.Kind, at.entry.User) {
			next.ServeHTTP(w, r)
			return
		}
		at.entry.Statement = shownAddress(r.URL)
		if !rt.file && at.entry.Kind != audit.Erasure { // an erasure's predicate identifies the data subject
			at.entry.Statement += shownBody(r)
		}
		if p != nil && at.entry.Kind != audit.Trail {
			at.entry.ID, at.entry.Outcome = srv.Recorder.NewID(), audit.Begun
			if err := srv.Recorder.Require(at.entry); err != nil {
				writeError(w, api.Errorf(http.StatusServiceUnavailable, "request was not executed: %v", err))
				return
			}
		}
		at.begun = true
		next.ServeHTTP(w, r)
	})
}

// shownAddress returns the path and query without secrets.
func shownAddress(u *url.URL) string {
	query := u.Query()
	for name, values := range query {
		if slices.ContainsFunc(values, func(v string) bool { return audit.IsSecret(name, v) }) {
			query.Set(name, "hidden")
		}
	}
	return (&url.URL{Path: u.Path, RawQuery: query.Encode()}).String()
}

// maxShownBody limits the body that is scanned for secrets.
const maxShownBody = 256 << 10

// shownBody returns the request body without secrets, and leaves r.Body readable. A non-JSON body
// cannot be redacted and is omitted.
func shownBody(r *http.Request) string {
	body, err := io.ReadAll(io.LimitReader(r.Body, maxShownBody))
	r.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(body), r.Body), r.Body}
	if len(body) == 0 {
		return ""
	}
	shown, _, bad := schema.HideSecrets(body)
	var short bytes.Buffer
	if errors.Join(err, bad) != nil || json.Compact(&short, shown) != nil {
		return " (body is too long or is not JSON)"
	}
	return " " + short.String()
}

// answerHook calls a function before the first byte of the response.
type answerHook struct {
	http.ResponseWriter
	before func(status int)
}

func (h *answerHook) once(status int) {
	if f := h.before; f != nil {
		h.before = nil
		f(status)
	}
}

// WriteHeader implements http.ResponseWriter.
func (h *answerHook) WriteHeader(status int) {
	h.once(status)
	h.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (h *answerHook) Write(b []byte) (int, error) {
	h.once(http.StatusOK)
	return h.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController reach the connection.
func (h *answerHook) Unwrap() http.ResponseWriter { return h.ResponseWriter }
