// Package httpapi implements the broker's HTTP API. The native API runs PostgreSQL's dialect and
// ingests rows. Pinot's API has /query/sql with Pinot's response format, cursors, and listing and
// canceling queries. Both can stream results as CSV, JSON Lines, Arrow or Parquet. Each request runs
// in its own session.
package httpapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/json/jsontext"
	"github.com/alluviumdb/alluvium/internal/obs"
	"github.com/alluviumdb/alluvium/internal/resource"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/query/plan"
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
	Rejected *obs.RejectionCounter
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
	ingestBytes resource.SharedLimit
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
	h := &Handler{cfg: cfg, mux: http.NewServeMux(), peers: newPeerClient(cfg.Dial), ingestBytes: resource.SharedLimit{Limit: maxIngestBytes}}
	for _, path := range []string{"/query/sql", "/query"} {
		h.mux.HandleFunc("POST "+path, h.withMemory(h.post))
		h.mux.HandleFunc("GET "+path, h.withMemory(h.get))
	}
	h.mux.HandleFunc("POST /v1/query", h.nativeRoute(h.postQuery))
	h.mux.HandleFunc("GET "+endpointsPath+"{name}", h.nativeRoute(h.getEndpoint))
	h.mux.HandleFunc("GET /v1/openapi.json", h.nativeRoute(h.getOpenAPI))
	if cfg.DecodeRecords != nil {
		h.mux.HandleFunc("POST /v1/tables/{table}/rows", h.withMemory(h.postRows))
	}
	h.mux.HandleFunc("GET /queries", h.withMemory(h.list))
	h.mux.HandleFunc("GET /debug/timeBoundary/{table}", h.timeBoundary)
	h.mux.HandleFunc("DELETE /query/{id}", h.cancel)
	h.mux.HandleFunc("GET /responseStore/{id}/results", h.withMemory(h.withStored(h.getStoredPage)))
	for _, end := range []string{"", "/{$}"} { // Pinot's Java client adds a trailing slash
		h.mux.HandleFunc("GET /responseStore"+end, h.withMemory(h.listStored))
		h.mux.HandleFunc("GET /responseStore/{id}"+end, h.withMemory(h.withStored(h.getStoredMetadata)))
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
		return fmt.Errorf("%.100s must be true or false", raw)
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

// readBody reads the body of a query and charges the request for it.
func (h *Handler) readBody(w http.ResponseWriter, r *http.Request) ([]byte, error) {
	const copies = 4 // the growing buffer, the decoded SQL and the decoded parameters
	memory := httpmemory.Of(r.Context())
	body, err := io.ReadAll(memory.Body(http.MaxBytesReader(w, r.Body, h.cfg.MaxBodyBytes), func(b []byte) int64 {
		return int64(copies*len(b) + fn.ParsedBytes(b))
	}))
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return nil, &statusError{http.StatusRequestEntityTooLarge, fmt.Sprintf("request body is larger than %d bytes", large.Limit)}
	case err != nil && sqlerr.Code(err) != sqlerr.OutOfMemory:
		return nil, &statusError{http.StatusBadRequest, "could not read request body: " + err.Error()}
	case err == nil && !utf8.Valid(body): // decoding would silently replace each invalid byte with three others
		return nil, &statusError{http.StatusBadRequest, "request body is not valid UTF-8"}
	}
	return body, err
}

func (h *Handler) post(w http.ResponseWriter, r *http.Request) {
	body, err := h.readBody(w, r)
	if err != nil {
		httpError(w, statusOf(err), errorText(err))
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
	h.write(w, failure(errorJSONParsing, httpmemory.ShortenError(why)))
}

// run executes a request to one of Pinot's routes.
func (h *Handler) run(w http.ResponseWriter, r *http.Request, req request) {
	f, err := streamFormat(r)
	if err != nil {
		httpError(w, statusOf(err), err.Error())
		return
	}
	sc := &script{options: defaultOptions(r), sql: req.SQL, parameters: req.Parameters, pinot: true}
	if f != nil && !wantsCursor(r) {
		if f.hideSQL {
			sc.confinement = plan.NewConfinement(make([]bool, len(req.Parameters)))
		}
		if err := h.streamPinot(w, r, req, sc, f); err != nil {
			h.logInternal(r, req.SQL, err)
			err = sc.redact(err)
			doc, quoted := newErrorDocument(err), f.quotes(req.SQL)
			doc.Error, doc.Position = errorText(withCaret(err, quoted)), errorPosition(err, quoted)
			writeFailure(w, err, doc)
		}
		return
	}
	start := time.Now()
	resp, err := h.collectPinot(r, req, sc)
	if err != nil {
		h.logInternal(r, req.SQL, err)
		resp = failed(withCaret(err, req.SQL))
	}
	resp.Warnings, resp.ClientRequestID = append(sc.options.warnings, resp.Warnings...), sc.options.clientID
	resp.TimeUsedMs, resp.BrokerID = time.Since(start).Milliseconds(), h.cfg.BrokerID
	if err != nil && sc.options.postgres {
		writeFailure(w, err, resp)
		return
	}
	h.write(w, resp) // Pinot's clients expect status 200, and look for errors in "exceptions"
}

// failed builds the response for a request that failed.
func failed(err error) *response {
	var oe *optionError
	if errors.As(err, &oe) {
		return failure(errorQueryValidation, errorText(oe))
	}
	return failure(pinotCode(err), errorText(err))
}

// advancePinot opens the session of sc, applies the query options and calls sc.advance. The caller
// must close sc. limit is the LIMIT of queries without one, or 0.
func (h *Handler) advancePinot(r *http.Request, req request, sc *script, limit int64) error {
	opts, err := parseOptions(req.QueryOptions)
	if err != nil {
		return err
	}
	sc.options.postgres = selectsPostgres(opts)
	if sc.session, err = h.open(r, fn.Pinot, limit); err != nil {
		return err
	}
	if err := sc.options.apply(sc.session, opts); err != nil {
		return err
	}
	if req.Trace {
		sc.options.warn("trace has no effect; use EXPLAIN ANALYZE for execution statistics")
	}
	return sc.advance(r.Context())
}

// streamPinot runs a script and streams the result.
func (h *Handler) streamPinot(w http.ResponseWriter, r *http.Request, req request, sc *script, f *rowFormat) error {
	defer sc.close()
	// Do not replace NULLs with Pinot's default null values. Exports should keep NULLs, and Pinot
	// has no streaming formats to be compatible with.
	sc.options.rules.Defaults = false
	if err := h.advancePinot(r, req, sc, 0); err != nil {
		return err
	}
	if sc.options.cursor {
		return &optionError{`query option "getCursor" cannot be used with a streaming response format`}
	}
	sc.slot = panelSlot(r, req, sc, f)
	if body, age := sc.slot.Get(); body != nil {
		return sendCached(w, r, linesType, body, age)
	}
	return h.stream(w, r, sc, f)
}

// collectPinot runs a script and returns the result in Pinot's format.
func (h *Handler) collectPinot(r *http.Request, req request, sc *script) (*response, error) {
	defer sc.close()
	if err := h.advancePinot(r, req, sc, h.cfg.DefaultLimit); err != nil {
		return nil, err
	}
	ctx := r.Context()
	if sc.options.cursor {
		resp, err := h.storeResult(ctx, r, sc.session, &sc.options, sc.current, sc.values)
		if err != nil {
			return nil, err
		}
		return resp, sc.session.CommitImplicit(ctx)
	}
	res, err := sc.start(ctx)
	if err != nil {
		return nil, err
	}
	defer res.Close()
	resp, rows := newResponse(res.QueryID()), newRowBlocks(ctx, sc.session.MemoryLimit())
	if resp.NumRowsResultSet, err = rows.addResult(res, h.cfg.MaxRows); err != nil {
		return nil, err
	}
	if cols := res.Columns(); cols != nil {
		resp.table = &resultTable{schema: describe(cols), rows: rows}
	}
	resp.addStats(res.Stats())
	resp.Warnings = append(resp.Warnings, res.Stale()...)
	return resp, sc.commit(ctx, res)
}

func (h *Handler) reader(r *http.Request) bool { return h.cfg.Reader != nil && h.cfg.Reader(r) }

func writeJSON(w http.ResponseWriter, status int, v any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	enc.Encode(v)
}

// writeCharged sends v, which contains the given number of bytes of users' text, with status 200. It first
// charges the request for the encoding, and responds with an error if that does not fit.
func writeCharged(w http.ResponseWriter, r *http.Request, v any, textBytes int) {
	// An escape takes up to six bytes, in a buffer that doubles and that stays until the client has read it.
	const bytesPerCharacter = 12
	if err := httpmemory.Of(r.Context()).Account().Reserve(bytesPerCharacter * int64(textBytes)); err != nil {
		httpError(w, statusOf(err), errorText(err))
		return
	}
	writeJSON(w, http.StatusOK, v)
}

func httpError(w http.ResponseWriter, status int, text string) {
	writeJSON(w, status, map[string]any{"code": status, "error": httpmemory.ShortenError(text)})
}
