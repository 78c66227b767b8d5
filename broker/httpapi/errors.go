package httpapi

import (
	"errors"
	"net/http"
	"strings"
	"unicode/utf8"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/httpmemory"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// Pinot's error codes (QueryErrorCode of its public interface).
const (
	errorJSONParsing        = 100
	errorSQLParsing         = 150
	errorAccessDenied       = 180
	errorTableDoesNotExist  = 190
	errorTableIsDisabled    = 191
	errorQueryExecution     = 200
	errorResourceLimit      = 245
	errorExecutionTimeout   = 250
	errorSegmentUnavailable = 305
	errorBrokerMissing      = 410
	errorServerNotResponse  = 427
	errorTooManyRequests    = 429
	errorInternal           = 450
	errorCancelled          = 503
	errorQueryValidation    = 700
	errorUnknownColumn      = 710
)

// codeBySQLState gives Pinot's error code for the SQLSTATEs whose two-character class is not enough
// to determine it.
var codeBySQLState = map[string]int{
	sqlerr.SyntaxError:           errorSQLParsing,
	sqlerr.UndefinedTable:        errorTableDoesNotExist,
	sqlerr.UndefinedColumn:       errorUnknownColumn,
	sqlerr.AmbiguousColumn:       errorUnknownColumn,
	sqlerr.InsufficientPrivilege: errorAccessDenied,
	sqlerr.OutOfMemory:           errorResourceLimit,
	sqlerr.StatementTooComplex:   errorSQLParsing,
	sqlerr.ConfigLimitExceeded:   errorResourceLimit,
	sqlerr.ConnectionFailure:     errorServerNotResponse,
	sqlerr.DataCorrupted:         errorSegmentUnavailable,
	sqlerr.IOError:               errorSegmentUnavailable,
	sqlerr.InternalError:         errorInternal,
	sqlerr.FeatureNotSupported:   errorQueryValidation,
}

func pinotCode(err error) int {
	code := sqlerr.Code(err)
	switch {
	case errors.Is(err, sqlerr.ErrQuota):
		return errorTooManyRequests
	case errors.Is(err, sqlerr.ErrDisabled):
		return errorTableIsDisabled
	}
	if errors.Is(err, sqlerr.ErrTenant) {
		return errorBrokerMissing
	}
	if c, ok := codeBySQLState[code]; ok {
		return c
	}
	switch {
	case code == sqlerr.QueryCanceled && strings.Contains(err.Error(), "timeout"):
		return errorExecutionTimeout
	case code == sqlerr.QueryCanceled:
		return errorCancelled
	case strings.HasPrefix(code, "42"):
		return errorQueryValidation
	}
	return errorQueryExecution
}

// errorText combines an error's message, detail, hint and SQLSTATE.
func errorText(err error) string {
	var e *sqlerr.Error
	if !errors.As(err, &e) {
		return httpmemory.ShortenError(err.Error())
	}
	text := e.Message
	if e.Detail != "" {
		text += "\nDETAIL: " + e.Detail
	}
	if e.Hint != "" {
		text += "\nHINT: " + e.Hint
	}
	return text + "\nSQLSTATE: " + e.Code
}

// caretContextBytes limits the SQL that an error quotes on each side of its position.
const caretContextBytes = 500

// withCaret returns a copy of err whose message also quotes the offending line of sql, with a caret
// under the error position. An error without a position is returned unchanged.
func withCaret(err error, sql string) error {
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Position <= 0 || e.Position > len(sql)+1 || sql == "" {
		return err
	}
	at := e.Position - 1
	before := sql[strings.LastIndexByte(sql[:at], '\n')+1 : at]
	after, _, _ := strings.Cut(sql[at:], "\n")
	if len(before) > caretContextBytes {
		before = "…" + strings.ToValidUTF8(before[len(before)-caretContextBytes:], "")
	}
	if len(after) > caretContextBytes {
		after = strings.ToValidUTF8(after[:caretContextBytes], "") + "…"
	}
	c := *e
	c.Message += "\n" + before + after + "\n" + strings.Repeat(" ", utf8.RuneCountInString(before)) + "^"
	return &c
}

// notFoundError wraps the error for an object that the URL's path names and that does not exist.
type notFoundError struct{ error }

func (e *notFoundError) Unwrap() error { return e.error }

// sqlStateOf is like sqlerr.Code, but also knows the errors for malformed requests.
func sqlStateOf(err error) string {
	if _, ok := errors.AsType[*optionError](err); ok {
		return sqlerr.InvalidParameter
	}
	if _, ok := errors.AsType[*statusError](err); ok {
		return sqlerr.ProtocolViolation
	}
	return sqlerr.Code(err)
}

// statusOf returns the HTTP status for err. It never returns 408, after which browsers repeat even a POST.
func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	if _, ok := errors.AsType[*notFoundError](err); ok {
		return http.StatusNotFound
	}
	switch code := sqlStateOf(err); {
	case code == sqlerr.InvalidAuthorization:
		return http.StatusUnauthorized
	case code == sqlerr.InsufficientPrivilege:
		return http.StatusForbidden
	case errors.Is(err, sqlerr.ErrQuota):
		return http.StatusTooManyRequests
	case pinotCode(err) == errorExecutionTimeout:
		return http.StatusGatewayTimeout
	case code == sqlerr.QueryCanceled, code == sqlerr.ConfigLimitExceeded: // the client should not retry
		return http.StatusBadRequest
	case strings.HasPrefix(code, "23"), strings.HasPrefix(code, "40"):
		return http.StatusConflict
	case strings.HasPrefix(code, "53"), strings.HasPrefix(code, "08"), strings.HasPrefix(code, "57"), code == sqlerr.PartialResult:
		return http.StatusServiceUnavailable
	case strings.HasPrefix(code, "XX"), strings.HasPrefix(code, "58"):
		return http.StatusInternalServerError
	}
	return http.StatusBadRequest
}

// errorDocument is the response to a query that failed, in every format except Pinot's JSON.
type errorDocument struct {
	Code     int    `json:"code"` // the HTTP status
	Error    string `json:"error"`
	SQLState string `json:"sqlstate"`
	Detail   string `json:"detail,omitempty"`
	Hint     string `json:"hint,omitempty"`
	Position int    `json:"position,omitempty"` // see errorPosition
}

func newErrorDocument(err error) errorDocument {
	doc := errorDocument{Code: statusOf(err), Error: httpmemory.ShortenError(err.Error()), SQLState: sqlStateOf(err)}
	if e, ok := errors.AsType[*sqlerr.Error](err); ok {
		doc.Error, doc.Detail, doc.Hint = e.Message, e.Detail, e.Hint
	}
	return doc
}

// writeFailure sends body with the status and the headers for a query that failed with err.
func writeFailure(w http.ResponseWriter, err error, body any) {
	w.Header().Set(api.SQLStateHeader, sqlStateOf(err))
	writeJSON(w, statusOf(err), body)
}

// logInternal logs the cause of an internal error, which the client does not receive.
func (h *Handler) logInternal(r *http.Request, sql string, err error) {
	if cause := sqlerr.Cause(err); cause != "" {
		h.cfg.Logger.Error("internal error", "user", h.cfg.User(r), "sql", h.cfg.Engine.LoggedSQL(sql), "err", err, "cause", cause)
	}
}
