package loadcmd

import (
	"os"
	"runtime"
)

// ballastBytes is how much additional garbage a segment build may produce between collections.
const ballastBytes = 192 << 20

// ballast allocates a heap ballast to make garbage collection less frequent in a short,
// allocation-heavy command. Its pages are never touched, so it uses only address space. Raising
// GOGC instead would multiply the memory that large segments need. It does nothing if the user has
// tuned the collector.
func ballast() (release func()) {
	if os.Getenv("GOGC") != "" || os.Getenv("GOMEMLIMIT") != "" {
		return func() {}
	}
	b := make([]byte, ballastBytes)
	return func() { runtime.KeepAlive(b) }
}
