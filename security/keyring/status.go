package keyring

import (
	"errors"
	"fmt"
	"time"

	"github.com/alluviumdb/alluvium/internal/vfs"
)

// State is a key's availability to this process.
type State string

// The states of keys.
const (
	Usable      State = "USABLE"
	Disabled    State = "DISABLED"
	Deleted     State = "DELETED"     // deleted, pending deletion, or never created
	Denied      State = "DENIED"      // this process lacks permission to use the key
	Replaced    State = "REPLACED"    // the name now refers to a different master key
	Unreachable State = "UNREACHABLE" // no conclusive response from the provider
)

// Locks reports whether the provider rejected the key, which blocks reads and writes.
func (s State) Locks() bool { return s == Disabled || s == Deleted || s == Denied || s == Replaced }

// Status is a key's last known state.
type Status struct {
	Key   string
	State State
	Err   error // why the key cannot be used; nil if State is Usable
	// Since is when the key entered this state, and Checked is when the state was last confirmed.
	Since, Checked time.Time
}

// Error explains why a key is unusable. It wraps vfs.ErrLocked.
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

// Unwrap returns vfs.ErrLocked. It hides the cause so that a missing key file is not mistaken for a
// missing data file.
func (e *Error) Unwrap() error { return vfs.ErrLocked }

// wrapError converts a provider error to an *Error. Nil stays nil.
func (k *key) wrapError(err error) *Error {
	if err == nil {
		return nil
	}
	if e := new(Error); errors.As(err, &e) {
		return &Error{Key: k.name, State: e.State, Err: e.Err}
	}
	return &Error{Key: k.name, State: Unreachable, Err: err}
}

// Health adds one entry per key in use to the components of a health report. The value is "ok" or
// the key's error.
func (r *Ring) Health(components map[string]string) {
	for _, s := range r.Statuses() {
		components["key "+s.Key] = "ok"
		if s.Err != nil {
			components["key "+s.Key] = s.Err.Error()
		}
	}
}
