package api

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

// Error is a controller error with an HTTP-like code. errors.Is compares it with the sentinels
// below by code. ToStatus and FromStatus carry the code across gRPC.
type Error struct {
	Code    int
	Message string
}

func (e *Error) Error() string { return e.Message }

// Is matches errors of the same code.
func (e *Error) Is(target error) bool {
	t, ok := target.(*Error)
	return ok && t.Code == e.Code
}

// Errorf returns an Error with a formatted message.
func Errorf(code int, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// Sentinels for errors.Is.
var (
	// ErrInvalid is returned for a malformed request.
	ErrInvalid = &Error{http.StatusBadRequest, "invalid request"}
	// ErrNotFound is returned if the named object does not exist, such as a segment of a dropped
	// table.
	ErrNotFound = &Error{http.StatusNotFound, "not found"}
	// ErrConflict is returned if the request conflicts with the state, for example because a name
	// is taken.
	ErrConflict = &Error{http.StatusConflict, "conflict"}
	// ErrFenced is returned to an instance that has lost ownership, for example of a reassigned
	// segment. It must abandon the work.
	ErrFenced = &Error{http.StatusPreconditionFailed, "fenced"}
	// ErrUnavailable is returned if no leader responded in time. The request may or may not have
	// been applied, and can be retried.
	ErrUnavailable = &Error{http.StatusServiceUnavailable, "no controller is available"}
	// ErrUnsupported is returned for an unimplemented feature or a newer protocol version.
	ErrUnsupported = &Error{http.StatusUnprocessableEntity, "not supported"}
)

// codePairs maps Error codes to gRPC codes, both ways.
var codePairs = []struct {
	http int
	grpc codes.Code
}{
	{http.StatusBadRequest, codes.InvalidArgument},
	{http.StatusUnauthorized, codes.Unauthenticated},
	{http.StatusNotFound, codes.NotFound},
	{http.StatusConflict, codes.AlreadyExists},
	{http.StatusPreconditionFailed, codes.FailedPrecondition},
	{http.StatusUnprocessableEntity, codes.Unimplemented},
	{http.StatusServiceUnavailable, codes.Unavailable},
	{http.StatusInternalServerError, codes.Internal},
}

// ToStatus converts err to a gRPC status error.
func ToStatus(err error) error {
	var e *Error
	if !errors.As(err, &e) {
		return err
	}
	for _, p := range codePairs {
		if p.http == e.Code {
			return status.Error(p.grpc, e.Message)
		}
	}
	// A code without a gRPC counterpart travels as a detail.
	s := status.New(codes.Unknown, e.Message)
	if detailed, err := s.WithDetails(wrapperspb.Int32(int32(e.Code))); err == nil {
		s = detailed
	}
	return s.Err()
}

// FromStatus is the inverse of ToStatus. Errors without a matching code, such as a canceled
// context, are not converted to an *Error.
func FromStatus(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	for _, p := range codePairs {
		if p.grpc == s.Code() {
			return &Error{Code: p.http, Message: plain(s.Message())}
		}
	}
	for _, detail := range s.Details() {
		if code, ok := detail.(*wrapperspb.Int32Value); ok {
			return &Error{Code: int(code.Value), Message: s.Message()}
		}
	}
	return err
}

// Plain wraps a gRPC error with a readable message, preserving its status.
func Plain(err error) error {
	s, ok := status.FromError(err)
	if err == nil || !ok {
		return err
	}
	return &plainError{err, plain(s.Message())}
}

type plainError struct {
	error
	text string
}

func (e *plainError) Error() string { return e.text }

// Unwrap returns the original gRPC error.
func (e *plainError) Unwrap() error { return e.error }

var dialing = regexp.MustCompile(`(?i)(?:last )?(?:connection error: )+desc = "(?:transport: )?(?:error while dialing: )?(?:dial )?(.*)"$`)

// plain strips gRPC's boilerplate from an error message.
func plain(text string) string {
	if strings.Contains(text, "keepalive ping failed") {
		return "not responding"
	}
	return dialing.ReplaceAllString(text, "$1")
}

// CheckVersion rejects a request of a newer protocol version than ours.
func CheckVersion(version uint32) error {
	if version > ProtocolVersion {
		return Errorf(http.StatusUnprocessableEntity,
			"the request uses protocol version %d, but this instance supports only versions up to %d: upgrade this instance", version, ProtocolVersion)
	}
	return nil
}
