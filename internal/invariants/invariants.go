// Package invariants provides assertions that are active only in test binaries.
//
// The switch is a variable instead of a build tag so that `make run` and `make test` share their
// compiled packages. A tag would recompile every package that depends on this one.
package invariants

import (
	"fmt"
	"testing"
)

// Enabled reports whether the process is a test binary. Guard expensive checks with it.
var Enabled = testing.Testing()

// Violated reports a broken invariant that the caller can survive. It panics in a test binary and
// does nothing in production.
func Violated(format string, args ...any) {
	if Enabled {
		panic("invariant violated: " + fmt.Sprintf(format, args...))
	}
}
