package httpapi

import (
	"errors"
	"net/http"
	"strings"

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
	errorQueryPlanning      = 720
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
		return err.Error()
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

// withCaret returns a copy of err whose message also quotes the offending line of sql, with a caret
// under the error position. An error without a position is returned unchanged.
func withCaret(err error, sql string) error {
	var e *sqlerr.Error
	if !errors.As(err, &e) || e.Position <= 0 || e.Position > len(sql)+1 || sql == "" {
		return err
	}
	at := e.Position - 1
	from := strings.LastIndexByte(sql[:at], '\n') + 1
	line := sql[from:]
	if i := strings.IndexByte(line, '\n'); i >= 0 {
		line = line[:i]
	}
	c := *e
	c.Message += "\n" + line + "\n" + strings.Repeat(" ", len([]rune(sql[from:at]))) + "^"
	return &c
}

// statusOf returns the HTTP status for err.
func statusOf(err error) int {
	var oe *optionError
	if errors.As(err, &oe) {
		return http.StatusBadRequest
	}
	switch code := sqlerr.Code(err); {
	case code == sqlerr.InsufficientPrivilege:
		return http.StatusForbidden
	case errors.Is(err, sqlerr.ErrQuota):
		return http.StatusTooManyRequests
	case code == sqlerr.QueryCanceled:
		return http.StatusRequestTimeout
	case strings.HasPrefix(code, "53"), strings.HasPrefix(code, "08"), strings.HasPrefix(code, "57"):
		return http.StatusServiceUnavailable
	case strings.HasPrefix(code, "XX"), strings.HasPrefix(code, "58"):
		return http.StatusInternalServerError
	}
	return http.StatusBadRequest
}
