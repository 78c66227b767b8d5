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
func Panic(recovered any) *Error {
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
