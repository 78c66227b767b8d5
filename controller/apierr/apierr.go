// Package apierr builds the controller's errors. They are *api.Error values, whose HTTP status also
// determines the gRPC code.
package apierr

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

// NotLeader returns the 503 error for a leader-only call on a follower.
func NotLeader() error {
	return api.Errorf(http.StatusServiceUnavailable, "this controller is not the leader")
}

// OneLine joins the lines of an error with semicolons.
func OneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

// DidYouMean returns a message suffix that suggests the candidate closest to name, or "".
func DidYouMean(name string, candidates []string) string {
	if near, ok := sqlerr.Nearest(name, candidates); ok && near != name {
		return ", did you mean " + near + "?"
	}
	return ""
}

// Wrap prefixes an error's message and preserves its status code.
func Wrap(err error, format string, args ...any) error {
	e := &api.Error{Code: http.StatusInternalServerError, Message: err.Error()}
	errors.As(err, &e)
	return api.Errorf(e.Code, "%s: %s", fmt.Sprintf(format, args...), e.Message)
}

// Invalid returns a 400 error.
func Invalid(format string, args ...any) error {
	return api.Errorf(http.StatusBadRequest, format, args...)
}

// NotFound returns a 404 error.
func NotFound(format string, args ...any) error {
	return api.Errorf(http.StatusNotFound, format, args...)
}

// Conflict returns a 409 error.
func Conflict(format string, args ...any) error {
	return api.Errorf(http.StatusConflict, format, args...)
}

// Error is the JSON body of an error response.
type Error struct {
	Code  int    `json:"code"`
	Error string `json:"error"`
}

// FirstOf joins up to n names for a message, with an ellipsis if there are more.
func FirstOf(names []string, n int) string {
	if len(names) > n {
		return strings.Join(names[:n], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}
