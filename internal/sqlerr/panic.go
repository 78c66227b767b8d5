package sqlerr

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"runtime/debug"
)

// panicError holds a recovered panic's value and stack for logging.
type panicError struct {
	what  string
	stack []byte
}

func (p *panicError) Error() string { return p.what }

// Panic converts a recovered panic to an internal error. Call it from the deferred function, so
// that it captures the stack. The message reveals only an ID, under which the caller logs Cause.
// For a panic of Abort, it returns the error that Abort was given.
func Panic(recovered any) *Error {
	if a, ok := recovered.(abort); ok {
		return a.err
	}
	raw := make([]byte, 6)
	rand.Read(raw) // crypto/rand.Read never fails
	return &Error{
		Code: InternalError, Message: "internal error " + hex.EncodeToString(raw),
		Hint: "Search for this id in the log of the process that ran the statement.",
		Err:  &panicError{fmt.Sprint(recovered), debug.Stack()},
	}
}

// Cause returns a recovered panic's value and stack, or "" for other errors.
func Cause(err error) string {
	var p *panicError
	if !errors.As(err, &p) {
		return ""
	}
	return p.what + "\n" + string(p.stack)
}

// abort is the value with which Abort panics.
type abort struct{ err *Error }

// Abort ends the current statement with err by panicking. It is only for inner loops that return no
// errors, such as those that grow or compare vectors. Panic and RecoverAbort return the error.
func Abort(err error) {
	var e *Error
	if !errors.As(err, &e) {
		e = New(InternalError, "%w", err)
	}
	panic(abort{e})
}

// RecoverAbort stores the error of an Abort in *err. Other panics continue. It must be deferred.
func RecoverAbort(err *error) {
	switch p := recover().(type) {
	case nil:
	case abort:
		*err = p.err
	default:
		panic(p)
	}
}
