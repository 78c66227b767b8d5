package keyring

import (
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

// State is what a key is to this process.
type State string

// The states of keys.
const (
	Usable      State = "USABLE"
	Disabled    State = "DISABLED"
	Deleted     State = "DELETED"     // or about to be, or never there
	Denied      State = "DENIED"      // this process may not use it
	Replaced    State = "REPLACED"    // it does not open what a key of its name has wrapped
	Unreachable State = "UNREACHABLE" // its keeper does not answer, or nothing that tells
)

// Locks tells whether the keeper has said no, so that nothing may be read or written by the key.
func (s State) Locks() bool { return s == Disabled || s == Deleted || s == Denied || s == Replaced }

// Status is what was last heard of a key.
type Status struct {
	Key   string
	State State
	Err   error // nil for Usable
	// Since is when the state was first seen, Checked when last.
	Since, Checked time.Time
}

// Error tells why a key cannot be used. It is a vfs.ErrLocked.
type Error struct {
	Key   string
	State State
	Err   error
}

var words = map[State]string{
	Disabled: "is disabled", Deleted: "does not exist or is pending deletion", Denied: "cannot be used because access is denied",
	Replaced: "is not the key that the data was encrypted with", Unreachable: "cannot be reached",
}

// Error implements error.
func (e *Error) Error() string { return fmt.Sprintf("key %s %s: %v", e.Key, words[e.State], e.Err) }

// Unwrap returns the class of the error. The keeper's own is left out: a file of a key that is missing
// must not look like a missing file of those that it encrypts.
func (e *Error) Unwrap() error { return vfs.ErrLocked }

// explain makes the error of a keeper one of the key; nil stays nil.
func (k *key) explain(err error) *Error {
	if err == nil {
		return nil
	}
	if e := new(Error); errors.As(err, &e) {
		return &Error{Key: k.name, State: e.State, Err: e.Err}
	}
	return &Error{Key: k.name, State: Unreachable, Err: err}
}

// Health adds the keys that are in use to the components of a role's health.
func (r *Ring) Health(components map[string]string) {
	for _, s := range r.Statuses() {
		components["key "+s.Key] = "ok"
		if s.Err != nil {
			components["key "+s.Key] = s.Err.Error()
		}
	}
}
