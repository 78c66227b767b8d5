package sqlerr

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"runtime/debug"
)

// panicked is what a recovered panic was, for the log.
type panicked struct {
	what  string
	stack []byte
}

func (p *panicked) Error() string { return p.what }

// Panic returns the internal error that stands for a recovered panic. It must
// be called by the deferred function that recovers. Its message shows an id and
// nothing of the program; whoever reports the error logs Cause under that id.
func Panic(recovered any) *Error {
	raw := make([]byte, 6)
	rand.Read(raw) // crypto/rand.Read never fails
	return &Error{
		Code: InternalError, Message: "internal error " + hex.EncodeToString(raw),
		Hint: "Search for this id in the log of the process that ran the statement.",
		Err:  &panicked{fmt.Sprint(recovered), debug.Stack()},
	}
}

// Cause returns what a recovered panic was and where, "" for other errors.
func Cause(err error) string {
	var p *panicked
	if !errors.As(err, &p) {
		return ""
	}
	return p.what + "\n" + string(p.stack)
}
