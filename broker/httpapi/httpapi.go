// Package httpapi implements Pinot's broker HTTP API: /query/sql with Pinot's response format,
// cursors, and listing and canceling queries. It can also stream results as CSV, JSON Lines, Arrow
// or Parquet, and ingest rows. Each request runs in its own session.
package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/broker/txn"
	"github.com/alluviumdb/alluvium/internal/column"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/sql"
	"github.com/alluviumdb/alluvium/security/auth"
	"github.com/alluviumdb/alluvium/security/certs"
)

// Config configures a Handler.
type Config struct {
	Engine   *session.Engine
	BrokerID string
	Database string
	// User returns the authenticated user of a request.
	User func(*http.Request) string
	// Reader reports whether the user is not an administrator. If nil, all users are
	// administrators.
	Reader func(*http.Request) bool
	Logger *slog.Logger
	// Memory is the pool that request bodies and buffered responses are charged to; nil means unlimited.
	Memory *resource.Pool
	// MaxBodyBytes bounds a request; 0 means 16 MiB.
	MaxBodyBytes int64
	// DefaultLimit is the LIMIT of statements without one; 0 means Pinot's 10.
	DefaultLimit int64
	// MaxRows bounds the rows of a JSON response, which is built in memory; 0 means 1,000,000.
	MaxRows int64
	// Boundary returns the time boundary of a hybrid table, which is the time value that splits
	// queries between its OFFLINE and REALTIME tables. ok is false if there is none or the caller
	// may not see it. Boundary may be nil.
	Boundary func(r *http.Request, table string) (column, value string, ok bool)
	// Host and Port identify this broker in cursor responses.
	Host string
	Port int
	// PeerAddrs returns the HTTP addresses of the other brokers that may own session pid, or of all
	// others if pid is negative. It may be nil.
	PeerAddrs func(pid int32) []string
	// Dial opens connections to other brokers; nil means plain TCP.
	Dial certs.Dialer
	// ForwardAuth returns the Authorization header for a forwarded request. If nil, the original
	// header is used.
	ForwardAuth func(*http.Request) string
	// DecodeRecords decodes the bodies of POST /v1/tables/{table}/rows. Nil disables the endpoint.
	DecodeRecords bulk.RecordDecoder
	// Rejected counts the records that the endpoint rejects.
	Rejected *prometheus.CounterVec
}

// timeBoundary serves Pinot's GET /debug/timeBoundary/{table}.
func (h *Handler) timeBoundary(w http.ResponseWriter, r *http.Request) {
	name := r.PathValue("table")
	if h.cfg.Boundary != nil {
		if column, value, ok := h.cfg.Boundary(r, name); ok {
			w.Header().Set("Content-Type", "application/json")
			json.NewEncoder(w).Encode(map[string]string{"timeColumn": column, "timeValue": value}) // an error means that the client is gone
			return
		}
	}
	httpError(w, http.StatusNotFound, "Cannot find time boundary for table: "+name)
}

// Handler serves the query endpoints.
type Handler struct {
	cfg   Config
	mux   *http.ServeMux
	store responseStore
	peers *http.Client
	// ingestBytes is the memory that ingestion requests hold, up to maxIngestBytes.
	ingestBytes atomic.Int64
}

// New returns a handler.
func New(cfg Config) *Handler {
	if cfg.MaxBodyBytes == 0 {
		cfg.MaxBodyBytes = 16 << 20
	}
	if cfg.DefaultLimit == 0 {
		cfg.DefaultLimit = 10
	}
	if cfg.MaxRows == 0 {
		cfg.MaxRows = 1_000_000
	}
	h := &Handler{cfg: cfg, mux: http.NewServeMux(), peers: newPeerClient(cfg.Dial)}
	for _, path := range []string{"/query/sql", "/query"} {
		h.mux.HandleFunc("POST "+path, h.withMemory(h.post))
		h.mux.HandleFunc("GET "+path, h.withMemory(h.get))
	}
	if cfg.DecodeRecords != nil {
		h.mux.HandleFunc("POST /v1/tables/{table}/rows", h.postRows)
	}
	h.mux.HandleFunc("GET /queries", h.list)
	h.mux.HandleFunc("GET /debug/timeBoundary/{table}", h.timeBoundary)
	h.mux.HandleFunc("DELETE /query/{id}", h.cancel)
	h.mux.HandleFunc("GET /responseStore/{id}/results", h.withMemory(h.withStored(h.getStoredPage)))
	for _, end := range []string{"", "/{$}"} { // Pinot's Java client adds a trailing slash
		h.mux.HandleFunc("GET /responseStore"+end, h.listStored)
		h.mux.HandleFunc("GET /responseStore/{id}"+end, h.withStored(h.getStoredMetadata))
		h.mux.HandleFunc("DELETE /responseStore/{id}"+end, h.withStored(h.deleteStored))
	}
	return h
}

// ServeHTTP implements http.Handler. Queries, the most common requests, bypass the mux.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodPost && r.URL.Path == "/query/sql" {
		h.withMemory(h.post)(w, r)
		return
	}
	h.mux.ServeHTTP(w, r)
}

// withMemory returns a handler that calls f with an httpmemory.Request in the request's context.
func (h *Handler) withMemory(f http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) { httpmemory.Serve(h.cfg.Memory, h.cfg.User(r), w, r, f) }
}

// request is the body of POST /query/sql.
type request struct {
	SQL          string          `json:"sql"`
	Trace        flexibleBool    `json:"trace"`
	QueryOptions json.RawMessage `json:"queryOptions"`
	// Parameters are the values of $1, $2, …
	Parameters []json.RawMessage `json:"parameters"`
}

// flexibleBool reads true, "true", false and "false", since Pinot's clients
// send both forms.
type flexibleBool bool

// UnmarshalJSON implements json.Unmarshaler.
func (b *flexibleBool) UnmarshalJSON(raw []byte) error {
	v, err := strconv.ParseBool(strings.Trim(string(raw), `"`))
	if err != nil {
		return fmt.Errorf("%s must be true or false", raw)
	}
	*b = flexibleBool(v)
	return nil
}

func (h *Handler) get(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	text := q.Get("sql")
	if text == "" {
		httpError(w, http.StatusBadRequest, `parameter "sql" is missing`)
		return
	}
	params, err := readParameters(q.Get("parameters"))
	if err != nil {
		httpError(w, http.StatusBadRequest, err.Error())
		return
	}
	opts, _ := json.Marshal(q.Get("queryOptions"))
	h.run(w, r, request{SQL: text, Trace: q.Get("trace") == "true", QueryOptions: opts, Parameters: params})
}

func (h *Handler) post(w http.ResponseWriter, r *http.Request) {
	const copies = 4 // the growing buffer, the decoded SQL and the decoded parameters
	memory := httpmemory.Of(r.Context())
	body, err := io.ReadAll(memory.Body(http.MaxBytesReader(w, r.Body, h.cfg.MaxBodyBytes), func(b []byte) int64 {
		return int64(copies*len(b) + fn.ParsedBytes(b))
	}))
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		httpError(w, http.StatusRequestEntityTooLarge, fmt.Sprintf("request body is larger than %d bytes", large.Limit))
		return
	case sqlerr.Code(err) == sqlerr.OutOfMemory:
		httpError(w, statusOf(err), errorText(err))
		return
	case err != nil:
		httpError(w, http.StatusBadRequest, "could not read request body: "+err.Error())
		return
	}
	var req request
	if !parseRequestFast(body, &req) {
		req = request{}
		if err := json.Unmarshal(body, &req); err != nil {
			h.reject(w, r, "request body is not a valid JSON query: "+jsontext.Explain(err))
			return
		}
	}
	if strings.TrimSpace(req.SQL) == "" {
		h.reject(w, r, `field "sql" is missing or empty`)
		return
	}
	h.run(w, r, req)
}

// reject responds to a malformed request. Like Pinot it uses status 200, except for streaming
// clients, which check only the status.
func (h *Handler) reject(w http.ResponseWriter, r *http.Request, why string) {
	if f, err := streamFormat(r); f != nil || err != nil {
		httpError(w, http.StatusBadRequest, why)
		return
	}
	h.write(w, failure(errorJSONParsing, why))
}

// run executes the statements of a request. Like Pinot, it reports query errors in "exceptions"
// with status 200.
func (h *Handler) run(w http.ResponseWriter, r *http.Request, req request) {
	f, err := streamFormat(r)
	switch {
	case err != nil:
		httpError(w, http.StatusNotAcceptable, err.Error())
		return
	case f != nil && !wantsCursor(r):
		h.stream(w, r, req, f)
		return
	}
	start := time.Now()
	resp, err := h.execute(r.Context(), r, req)
	if err != nil {
		resp = failed(err)
	}
	if resp.internalCause != "" {
		h.cfg.Logger.Error("internal error", "user", h.cfg.User(r), "sql", h.cfg.Engine.LoggedSQL(req.SQL), "cause", resp.internalCause)
	}
	resp.TimeUsedMs = time.Since(start).Milliseconds()
	resp.BrokerID = h.cfg.BrokerID
	h.write(w, resp)
}

// failed builds the response for a request that failed.
func failed(err error) *response {
	var oe *optionError
	if errors.As(err, &oe) {
		return failure(errorQueryValidation, oe.Error())
	}
	resp := failure(pinotCode(err), errorText(err))
	resp.internalCause = sqlerr.Cause(err)
	return resp
}

func (h *Handler) execute(ctx context.Context, r *http.Request, req request) (*response, error) {
	opts, err := parseOptions(req.QueryOptions)
	if err != nil {
		return nil, err
	}
	s, err := h.open(r, h.cfg.DefaultLimit)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	o := defaultOptions(r)
	if err := o.apply(s, opts); err != nil {
		return nil, err
	}
	if req.Trace {
		o.warn("trace has no effect; use EXPLAIN ANALYZE for execution statistics")
	}
	resp, err := h.statements(ctx, r, s, &o, req)
	if err != nil {
		resp = failed(withCaret(err, req.SQL))
	}
	resp.Warnings, resp.ClientRequestID = append(o.warnings, resp.Warnings...), o.clientID
	return resp, nil
}

// open opens the session in which a request runs.
func (h *Handler) open(r *http.Request, limit int64) (*session.Session, error) {
	return h.openInDialect(r, fn.Pinot, limit)
}

func (h *Handler) openInDialect(r *http.Request, dialect fn.Dialect, limit int64) (*session.Session, error) {
	if err := checkDatabase(r.Header.Get("Database")); err != nil {
		return nil, err
	}
	var author *auth.Principal
	header := r.Header.Get(api.ReadsOnlyHeader)
	if strings.HasPrefix(header, "{") {
		// The header holds the principal who wrote the SQL, as JSON. A value that is not JSON, such
		// as "1", makes the session read-only without naming a separate author.
		if err := json.Unmarshal([]byte(header), &author); err != nil {
			return nil, sqlerr.New(sqlerr.InvalidParameter, "invalid header %s: %w", api.ReadsOnlyHeader, err)
		}
	}
	s, err := h.cfg.Engine.Open(session.Options{
		User: h.cfg.User(r), Principal: auth.PrincipalOf(r.Context()), Reader: h.reader(r), Database: h.cfg.Database, Remote: r.RemoteAddr,
		TLS: r.TLS, Dialect: dialect, DefaultLimit: limit, SingleRequest: true, ReadsOnly: header != "", Author: author,
		Params: map[string]string{"application_name": r.UserAgent()},
	})
	if m := httpmemory.Of(r.Context()); m != nil && err == nil {
		s.OnTermination(m.Abort)
	}
	return s, err
}

// statements runs the request's SQL and returns the result of the last statement.
func (h *Handler) statements(ctx context.Context, r *http.Request, s *session.Session, o *requestOptions, req request) (*response, error) {
	stmts, err := s.Parse(req.SQL)
	if err != nil {
		return nil, err
	}
	if len(stmts) == 0 {
		return failure(errorSQLParsing, "the statement is empty"), nil
	}
	stmts = sql.WithTrailingOptions(stmts)
	if err := session.CheckRequest(stmts); err != nil {
		return nil, err
	}
	var resp *response
	for i := range stmts {
		s.BeginImplicit(&stmts[i], scopeOf(stmts))
		p, params, err := h.prepare(ctx, s, o, &stmts[i], req.Parameters)
		if err != nil {
			return nil, err
		}
		if i == len(stmts)-1 && o.cursor {
			resp, err = h.storeResult(ctx, r, s, o, p, params)
		} else {
			resp, err = h.statement(ctx, s, p, params)
		}
		if err != nil {
			return nil, err
		}
	}
	return resp, s.CommitImplicit(ctx)
}

// scopeOf returns whether a request's implicit transaction covers a single statement or a script of
// several.
func scopeOf(stmts []sql.Statement) txn.Scope {
	if len(stmts) > 1 {
		return txn.ScriptScope
	}
	return txn.StatementScope
}

// begin prepares and starts a statement whose rows will be streamed.
func (h *Handler) begin(ctx context.Context, s *session.Session, o *requestOptions, stmt *sql.Statement, given []json.RawMessage) (*session.Result, error) {
	p, params, err := h.prepare(ctx, s, o, stmt, given)
	if err != nil {
		return nil, err
	}
	if o.cursor {
		return nil, &optionError{`query option "getCursor" cannot be used with a streaming response format`}
	}
	return s.Execute(ctx, p, params, session.ExecuteOptions{})
}

// prepare plans a statement and reads its parameters.
func (h *Handler) prepare(
	ctx context.Context, s *session.Session, o *requestOptions, stmt *sql.Statement, given []json.RawMessage,
) (*stmt.Prepared, []column.Value, error) {
	if err := o.apply(s, stmt.Options); err != nil {
		return nil, nil, err
	}
	s.ApplyPinotOptions(stmt, o.rules)
	p, err := s.Prepare(ctx, stmt, nil)
	if err != nil || len(given)+len(p.ParamTypes) == 0 {
		return p, nil, err
	}
	decoding, done := s.ParameterContext(ctx)
	defer done()
	params, err := parameters(decoding, p, given)
	return p, params, err
}

func (h *Handler) statement(ctx context.Context, s *session.Session, p *stmt.Prepared, params []column.Value) (*response, error) {
	res, err := s.Execute(ctx, p, params, session.ExecuteOptions{})
	if err != nil {
		return nil, err
	}
	defer res.Close()
	resp := newResponse(res.QueryID())
	if err := resp.addRows(res, h.cfg.MaxRows, newRowBlocks(ctx, s.MemoryLimit())); err != nil {
		return nil, err
	}
	resp.addStats(res.Stats())
	resp.Warnings = append(resp.Warnings, res.Stale()...)
	return resp, nil
}

func (h *Handler) reader(r *http.Request) bool { return h.cfg.Reader != nil && h.cfg.Reader(r) }

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.Encode(v)
}

func httpError(w http.ResponseWriter, status int, text string) {
	writeJSON(w, status, map[string]any{"code": status, "error": text})
}
