package apierr

import (
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/alluviumdb/alluvium/api"
	"github.com/alluviumdb/alluvium/internal/sqlerr"
)

func ErrNotLeader() error {
	return api.Errorf(http.StatusServiceUnavailable, "this controller is not the leader")
}

// OneLine joins the lines of an error with semicolons.
func OneLine(err error) string { return strings.ReplaceAll(err.Error(), "\n", "; ") }

func DidYouMean(name string, candidates []string) string {
	if near, ok := sqlerr.Nearest(name, candidates); ok && near != name {
		return ", did you mean " + near + "?"
	}
	return ""
}

func ErrNoDeepStore() error {
	return api.Errorf(http.StatusServiceUnavailable, "this controller has no deep store: start it with --deep-store")
}

// WithContext prefixes an error's message and preserves its status code.
func WithContext(err error, format string, args ...any) error {
	e := &api.Error{Code: http.StatusInternalServerError, Message: err.Error()}
	errors.As(err, &e)
	return api.Errorf(e.Code, "%s: %s", fmt.Sprintf(format, args...), e.Message)
}

func Invalid(format string, args ...any) error {
	return api.Errorf(http.StatusBadRequest, format, args...)
}

func NotFound(format string, args ...any) error {
	return api.Errorf(http.StatusNotFound, format, args...)
}

func Conflict(format string, args ...any) error {
	return api.Errorf(http.StatusConflict, format, args...)
}

// Error is the JSON body of an error response.
type Error struct {
	Code  int    `json:"code"`
	Error string `json:"error"`
}

func FirstOf(names []string, n int) string {
	if len(names) > n {
		return strings.Join(names[:n], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}
