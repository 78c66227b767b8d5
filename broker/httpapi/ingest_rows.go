package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/klauspost/compress/gzip"
	"github.com/klauspost/compress/zstd"

	"github.com/alluviumdb/alluvium/broker/session"
	"github.com/alluviumdb/alluvium/broker/stmt/bulk"
	"github.com/alluviumdb/alluvium/internal/interruptible"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
	"github.com/alluviumdb/alluvium/internal/sqlquote"
	"github.com/alluviumdb/alluvium/query/fn"
	"github.com/alluviumdb/alluvium/security/auth"
)

const (
	// maxIngestBody limits a request body before and after decompression.
	maxIngestBody = 64 << 20
	// maxIngestBytes limits the memory of all ingestion requests on a broker. A request holds its
	// memory until its commit, so slow commits cause backpressure too. Each request counts
	// ingestOverhead in addition to its body, which limits the number of small requests.
	maxIngestBytes = 256 << 20
	ingestOverhead = 128 << 10
	// maxZstdWindow is the limit that RFC 9659 sets for the zstd content coding.
	maxZstdWindow     = 8 << 20
	ingestReadTimeout = time.Minute
	maxIdempotencyKey = 255
	// maxReportBytes limits the lists in a response. Fluent Bit reads at most 4 KiB, including the headers.
	// It takes a longer response for a failure, and keeps resending rows that are already committed.
	maxReportBytes = 3 << 10
)

// ingestFormats maps media types to the formats of bulk.RecordDecoder.
var ingestFormats = map[string]string{
	"application/x-ndjson": "ndjson", "application/jsonl": "ndjson", "application/json": "json",
	"text/csv": "csv", "application/vnd.apache.arrow.stream": "arrow",
}

// statusError is an error in the HTTP request itself.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return e.text }

var (
	errIngestBusy   = &statusError{http.StatusTooManyRequests, "too many ingestion requests are in progress; retry later"}
	errBodyTooLarge = &statusError{http.StatusRequestEntityTooLarge,
		fmt.Sprintf("the uncompressed request body is larger than %d MiB; split it", maxIngestBody>>20)}
)

// postRows serves POST /v1/tables/{table}/rows.
func (h *Handler) postRows(w http.ResponseWriter, r *http.Request) {
	req := ingestRequest{h: h, w: w, r: r}
	if !auth.IsAdmin(r.Context()) {
		req.user = h.cfg.User(r)
	}
	defer func() { h.ingestBytes.Release(req.user, req.reserved) }()
	report, err := req.run()
	shorten(&report)
	if err == nil {
		writeJSON(w, http.StatusOK, report)
		return
	}
	status := ingestStatus(err)
	if status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	writeJSON(w, status, struct {
		Code   int              `json:"code"`
		Error  string           `json:"error"`
		Errors []bulk.LineError `json:"errors,omitempty"`
	}{status, errorText(err), report.Errors})
}

// shorten removes the last elements of a report's lists, so that their JSON fits in maxReportBytes.
func shorten(r *bulk.RecordsReport) {
	size := 0
	fit := func(element any, limit int) bool {
		text, _ := json.Marshal(element) // cannot fail
		if size+len(text) >= limit {
			return false
		}
		size += len(text) + 1
		return true
	}
	if i := slices.IndexFunc(r.IgnoredFields, func(name string) bool { return !fit(name, maxReportBytes/3) }); i >= 0 {
		r.IgnoredFields = r.IgnoredFields[:i]
	}
	if i := slices.IndexFunc(r.Errors, func(e bulk.LineError) bool { return !fit(e, maxReportBytes) }); i >= 0 {
		r.Errors = r.Errors[:i]
	}
}

func ingestStatus(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	if errors.Is(err, sqlerr.ErrQuota) {
		return http.StatusTooManyRequests
	}
	if errors.Is(err, sqlerr.ErrDisabled) { // log shippers would discard the batch after a 400
		return http.StatusServiceUnavailable
	}
	switch sqlerr.Code(err) {
	case sqlerr.OutOfMemory:
		return http.StatusTooManyRequests
	case sqlerr.InvalidAuthorization:
		return http.StatusUnauthorized
	case sqlerr.InsufficientPrivilege, sqlerr.ReadOnlyTransaction:
		return http.StatusForbidden
	case sqlerr.UndefinedTable, sqlerr.InvalidSchemaName:
		return http.StatusNotFound
	case sqlerr.TokenReused:
		return http.StatusConflict
	case sqlerr.SerializationFailure, sqlerr.TransactionUnknown, sqlerr.IOError, sqlerr.ConnectionFailure, sqlerr.QueryCanceled:
		return http.StatusServiceUnavailable
	case sqlerr.InternalError, sqlerr.DataCorrupted:
		return http.StatusInternalServerError
	}
	switch code := sqlerr.Code(err); {
	case bulk.IsDataError(err):
		return http.StatusUnprocessableEntity
	case strings.HasPrefix(code, "57"), strings.HasPrefix(code, "53"): // shutting down, or out of resources
		return http.StatusServiceUnavailable
	}
	return http.StatusBadRequest
}

// ingestRequest runs one request as a COPY statement, so that privileges, row policies, quotas and
// the audit log apply exactly as they do in SQL.
type ingestRequest struct {
	h        *Handler
	w        http.ResponseWriter
	r        *http.Request
	user     string // "" for an administrator, who may use all of Handler.ingestBytes
	reserved int64  // the request's share of Handler.ingestBytes
}

func (ir *ingestRequest) reserve(n int64) error {
	if !ir.h.ingestBytes.Take(ir.user, n) {
		return errIngestBusy
	}
	ir.reserved += n
	return nil
}

// parse returns the request's options and its COPY statement.
func (ir *ingestRequest) parse() (in bulk.Records, statement string, _ error) {
	mediaType, _, _ := mime.ParseMediaType(ir.r.Header.Get("Content-Type"))
	in = bulk.Records{Decode: ir.h.cfg.DecodeRecords, Rejected: ir.h.cfg.Rejected, Format: ingestFormats[mediaType], Key: ir.r.Header.Get("Idempotency-Key")}
	if id := ir.r.Header.Get(firehoseRequestID); id != "" {
		in.Format, in.Key = firehoseFormat, id
	}
	if p := auth.PrincipalOf(ir.r.Context()); p != nil && in.Key != "" {
		in.Client = p.StableID()
	}
	if in.Format == "" {
		return in, "", &statusError{http.StatusUnsupportedMediaType,
			"Content-Type must be application/x-ndjson, application/json, text/csv or application/vnd.apache.arrow.stream"}
	}
	if len(in.Key) > maxIdempotencyKey {
		return in, "", &statusError{http.StatusBadRequest, fmt.Sprintf("Idempotency-Key is longer than %d bytes", maxIdempotencyKey)}
	}
	columns := ""
	for name, values := range ir.r.URL.Query() {
		switch value := strings.Join(values, ","); {
		case name == "columns":
			columns = " (" + quoteNames(value, ",") + ")"
		case name == "on_error" && (value == "skip" || value == "abort"):
			in.AbortOnError = value == "abort"
		case name == "exported" && value == "true" && in.Format == "ndjson":
			in.Format = "exported"
		default:
			return in, "", &statusError{http.StatusBadRequest, fmt.Sprintf("invalid parameter %s=%s; "+
				"valid parameters are columns=LIST, on_error=skip, on_error=abort and, for NDJSON, exported=true", name, value)}
		}
	}
	return in, "COPY " + quoteNames(ir.r.PathValue("table"), ".") + columns + " FROM STDIN", nil
}

func quoteNames(list, separator string) string {
	names := strings.Split(list, separator)
	for i, name := range names {
		names[i] = sqlquote.Ident(name)
	}
	return strings.Join(names, separator)
}

func (ir *ingestRequest) run() (report bulk.RecordsReport, _ error) {
	records, statement, err := ir.parse()
	if err != nil {
		return report, err
	}
	if err := ir.reserve(ingestOverhead); err != nil {
		return report, err
	}
	s, err := ir.h.open(ir.r, fn.Postgres, 0)
	if err != nil {
		return report, err
	}
	defer s.Close()
	stmts, err := s.Parse(statement)
	if err != nil {
		return report, err
	}
	p, err := s.Prepare(ir.r.Context(), &stmts[0], nil)
	if err != nil {
		return report, err
	}
	res, err := s.Execute(ir.r.Context(), p, nil, session.ExecuteOptions{})
	if err != nil {
		return report, err
	}
	defer res.Close()
	in := res.CopyIn()
	defer in.Close()
	if records.Body, err = ir.readBody(in); err == nil && records.Format == firehoseFormat {
		records.Body, err = firehoseRecords(records.Body)
	}
	if err != nil {
		// Fail is called only to record the cause in the logs.
		_ = in.Fail(sqlerr.New(sqlerr.QueryCanceled, "COPY from stdin failed: %w", err))
		return report, err
	}
	if report, err = in.LoadRecords(records); err != nil {
		return report, in.Fail(err)
	}
	return report, res.Finish()
}

// readBody reads the whole request body and returns it decompressed. There are two reasons not to
// stream the body into the table. The hash of the whole body, which identifies retries, is needed
// even if the rows are rejected. And a slow client must not make servers hold uncommitted rows for
// a long time.
func (ir *ingestRequest) readBody(in *bulk.CopyIn) ([]byte, error) {
	if ir.r.ContentLength > maxIngestBody {
		return nil, errBodyTooLarge
	}
	// Errors from SetReadDeadline are ignored. It fails only if the connection does not support
	// deadlines.
	control := http.NewResponseController(ir.w)
	_ = control.SetReadDeadline(time.Now().Add(ingestReadTimeout))
	src, err := ir.openBody(in)
	if err != nil {
		return nil, err
	}
	defer src.Close()
	// The buffer grows as data arrives, so a false Content-Length cannot exhaust the budget.
	body := make([]byte, 0, min(max(ir.r.ContentLength+1, 512), ingestOverhead))
	for {
		n, err := src.Read(body[len(body):cap(body)])
		switch body = body[:len(body)+n]; {
		case len(body) > maxIngestBody:
			return nil, errBodyTooLarge
		case err == io.EOF: //nolint:errorlint // a wrapped io.EOF means truncated input
			_ = control.SetReadDeadline(time.Time{})
			return body, nil
		case err != nil:
			return nil, ir.unreadableBody(err)
		case len(body) == cap(body):
			more := min(len(body), maxIngestBody+1-len(body))
			if err := ir.reserve(int64(more)); err != nil {
				return nil, err
			}
			if err := in.Reserve(int64(more)); err != nil {
				return nil, err
			}
			body = append(make([]byte, 0, len(body)+more), body...)
		}
	}
}

func (ir *ingestRequest) openBody(in *bulk.CopyIn) (io.ReadCloser, error) {
	raw := interruptible.NewReader(http.MaxBytesReader(ir.w, ir.r.Body, maxIngestBody), in.Canceled)
	switch strings.ToLower(strings.Join(ir.r.Header.Values("Content-Encoding"), ",")) {
	case "", "identity":
		return io.NopCloser(raw), nil
	case "gzip":
		r, err := gzip.NewReader(raw)
		if err != nil {
			return nil, ir.unreadableBody(err)
		}
		return r, nil
	case "zstd":
		if err := ir.reserve(maxZstdWindow); err != nil {
			return nil, err
		}
		if err := in.Reserve(maxZstdWindow); err != nil {
			return nil, err
		}
		r, err := zstd.NewReader(raw, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxZstdWindow))
		if err != nil {
			return nil, ir.unreadableBody(err)
		}
		return r.IOReadCloser(), nil
	}
	return nil, &statusError{http.StatusUnsupportedMediaType, "Content-Encoding must be gzip or zstd"}
}

func (ir *ingestRequest) unreadableBody(err error) error {
	if why, aborted := errors.AsType[*sqlerr.Error](context.Cause(ir.r.Context())); aborted {
		return why // the body is not at fault, so the client must send it again
	}
	if canceled, ok := errors.AsType[*sqlerr.Error](err); ok {
		return canceled
	}
	if _, ok := errors.AsType[*http.MaxBytesError](err); ok {
		return errBodyTooLarge
	}
	return &statusError{http.StatusBadRequest, "could not read the request body: " + err.Error()}
}
