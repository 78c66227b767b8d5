package rest

import (
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// Error is an HTTP error response. Text is the server's message.
type Error struct {
	Status int
	Text   string
}

func (e *Error) Error() string { return e.Text }

// NewError returns the error for a response with the given status and body. The message is the
// "error" member of a JSON body, or else the status and the raw body.
func NewError(status int, raw []byte) *Error {
	var e struct {
		Error string `json:"error"`
	}
	if json.Unmarshal(raw, &e) == nil && e.Error != "" {
		return &Error{status, e.Error}
	}
	return &Error{status, fmt.Sprintf("HTTP status %d: %s", status, strings.TrimSpace(string(raw)))}
}

// IsTransient reports whether a retry may succeed: err is a transport error or has status 502 or
// 503. A certificate that fails verification is a permanent error.
func IsTransient(err error) bool {
	var httpErr *Error
	if errors.As(err, &httpErr) {
		return httpErr.Status == http.StatusServiceUnavailable || httpErr.Status == http.StatusBadGateway
	}
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return false
	}
	var urlErr *url.Error
	var netErr net.Error
	return errors.As(err, &urlErr) || errors.As(err, &netErr) || errors.Is(err, io.ErrUnexpectedEOF)
}

// UnavailableError wraps the last transient error when retries have timed out. The request may
// still have taken effect.
type UnavailableError struct{ err error }

func (e *UnavailableError) Error() string { return e.err.Error() }

func (e *UnavailableError) Unwrap() error { return e.err }

// HasStatus reports whether err wraps an *Error with the given HTTP status.
func HasStatus(err error, status int) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Status == status
}
